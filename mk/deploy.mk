# SPDX-License-Identifier: Apache-2.0
# The Debian packages and the container image. Both reuse the build in $(O).

.PHONY: deb image
deb: lib ml meshnode drivers
	@rm -f $(O)/deb/*.deb
	@sh deploy/debian/build.sh $(O) $(O)/deb

IMAGE_DRIVERS ?= $(DRIVERS_BUILT)
image: $(O)/linked/meshnode drivers $(IMAGE_DRIVERS:%=$(O)/meshnode-%) $(EMULATOR)
	@CC='$(CC)' STRIP='$(STRIP)' SYSROOT='$(abspath $(SYSROOT))' EMULATOR='$(EMULATOR)' \
	    sh deploy/image/build.sh $(O) $(O)/image $(IMAGE_DRIVERS)
