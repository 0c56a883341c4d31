# SPDX-License-Identifier: Apache-2.0
# CROSS=PLATFORM builds for another platform, in build/PLATFORM. It first installs the
# compiler, and unpacks the platform's libraries in $(SYSROOTS).

WHEEL_PLATFORMS := manylinux_2_28_x86_64 manylinux_2_28_aarch64
SYSROOTS ?= build/sysroots
# Other build systems export variables of these names, so the environment does not count.
CROSS :=
SYSROOT :=
EMULATOR :=
STRIP ?= strip

ifneq ($(CROSS),)
ifeq ($(filter aarch64 $(WHEEL_PLATFORMS),$(CROSS)),)
$(error CROSS=$(CROSS) is none of aarch64 $(WHEEL_PLATFORMS))
endif
O := build/$(CROSS)
MACHINE := $(CROSS:manylinux_2_28_%=%)
TRIPLET := $(MACHINE)-linux-gnu
TOOLCHAIN := $(SYSROOTS)/$(CROSS)
SYSROOT := $(TOOLCHAIN)/root
override AR := $(TRIPLET)-ar
override STRIP := $(TRIPLET)-strip
override PKG_CONFIG := env PKG_CONFIG_PATH= PKG_CONFIG_SYSROOT_DIR=$(SYSROOT) \
    PKG_CONFIG_SYSTEM_LIBRARY_PATH=$(SYSROOT)/usr/lib:$(SYSROOT)/usr/lib/$(TRIPLET) \
    PKG_CONFIG_LIBDIR=$(subst $() ,:,$(patsubst %,$(SYSROOT)/usr/%/pkgconfig, \
    lib/$(TRIPLET) lib share)) pkg-config

ifeq ($(CROSS),aarch64)
# The compiler would mix in the headers of its own C library, whose structs differ.
override CC := $(TRIPLET)-gcc --sysroot=$(SYSROOT) -B$(SYSROOT)/usr/lib/$(TRIPLET) \
    -isystem $(SYSROOT)/usr/include/$(TRIPLET) -isystem $(SYSROOT)/usr/include
EMULATOR := $(O)/qemu/run
TOOLCHAIN_KIND := sysroot
UNSUPPORTED := python wheel
SYSROOT_PACKAGES := $(shell sh mk/deps.sh libraries check)
else
override CC := $(TOOLCHAIN)/cc
TOOLCHAIN_KIND := manylinux
UNSUPPORTED := image
SYSROOT_PACKAGES := $(shell sh mk/deps.sh libraries meshnode) libcurl4-openssl-dev libexpat1-dev
# The wheel has Nettle anyway, so meshnode-s3 takes MD5 from there instead of OpenSSL.
override CLIENT_s3 := libcurl expat nettle
endif
UNSUPPORTED := $(filter $(UNSUPPORTED) deb demo check campaign soak packaging,$(MAKECMDGOALS))
ifneq ($(UNSUPPORTED),)
$(error CROSS=$(CROSS) cannot make $(UNSUPPORTED); see docs/guides/deploying.md)
endif

# The name changes with the packages and the scripts, and then the libraries are prepared again.
TOOLCHAIN_READY := $(TOOLCHAIN)/ready-$(firstword $(shell echo $(sort $(SYSROOT_PACKAGES)) | \
    cat - mk/sysroot.sh mk/$(TOOLCHAIN_KIND).sh | cksum))
$(O)/config.mk $(O)/flags: $(TOOLCHAIN_READY)
$(TOOLCHAIN_READY):
	@rm -f $(TOOLCHAIN)/ready-*
	@sh mk/deps.sh $(TOOLCHAIN_KIND)
	@JOBS=$(JOBS) sh mk/$(TOOLCHAIN_KIND).sh $(MACHINE) $(TOOLCHAIN) $(SYSROOT_PACKAGES) && touch $@
endif

.PHONY: aarch64 images wheels
aarch64:
	@+$(SUBMAKE) CROSS=aarch64 lib ml meshnode drivers build/aarch64/qemu/run
images:
	@+$(SUBMAKE) image && $(SUBMAKE) CROSS=aarch64 image
wheels:
	@+for platform in $(WHEEL_PLATFORMS); do $(SUBMAKE) CROSS=$$platform wheel || exit; done
	@rm -rf build/wheels && mkdir build/wheels
	@cp $(WHEEL_PLATFORMS:%=build/%/wheel/*.whl) build/wheels

# The system that tests/platforms/arm.py boots.
.PHONY: aarch64-guest
aarch64-guest: $(SYSROOTS)/guest/ready
$(SYSROOTS)/guest/ready: mk/sysroot.sh
	@sh mk/sysroot.sh aarch64 $(@D) linux-image-6.12-arm64-16k busybox-static python3 && touch $@
