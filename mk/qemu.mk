# SPDX-License-Identifier: Apache-2.0
# With CROSS=aarch64: scripts that run the build's programs under emulation.

# usage: run PROGRAM [ARGUMENT...]
# qemu keeps a record for each page of a mapping. The limit makes a store choose a small map.
$(O)/qemu/run: mk/qemu.mk
	@mkdir -p $(@D) && ln -sfnr $(SYSROOT) $(@D)/root
	@printf '%s\n' '#!/bin/sh' \
	    'export QEMU_LD_PREFIX="$$(realpath "$${0%/*}/root")"' \
	    'exec prlimit --as=8000000000 qemu-aarch64 "$$@"' >$@ && chmod +x $@

# Under the emulator, only formats and cryptography are optimized, which saves minutes.
QEMU_OPTIMIZED := $(patsubst %,$(O)/obj/lib/%/unity.o,foundation/clock foundation/secure \
    foundation/wire data/leaf contents/content tables/table)
QEMU_LIB_OBJECTS := $(QEMU_OPTIMIZED) $(patsubst %/unity.o,%/unity-O0.o, \
    $(filter-out $(QEMU_OPTIMIZED),$(LIB_OBJECTS) $(ML_OBJECTS) $(SIM_OBJECTS)))
$(O)/qemu/libmeshsync.a: $(QEMU_LIB_OBJECTS)
QEMU_OBJECTS := $(patsubst %/unity.o,%/unity-O0.o,$(MESHNODE_OBJECTS))
$(O)/qemu/meshnode.elf: $(QEMU_OBJECTS) $(O)/qemu/libmeshsync.a | $(O)/qemu/run
	$(call say,LD)$(LINK) $^ $(MESHNODE_LIBS) -o $(PUBLISH)
$(O)/qemu/meshnode: $(O)/qemu/meshnode.elf
	@printf '%s\n' '#!/bin/sh' 'exec "$${0%/*}/run" "$$0.elf" "$$@"' >$@ && chmod +x $@

ifneq ($(EMULATOR),)
TEST_LEVEL := -O0 -w
$(TEST_PROGRAMS): | $(EMULATOR)
endif

-include $(patsubst %.o,%.d,$(filter %-O0.o,$(QEMU_OBJECTS) $(QEMU_LIB_OBJECTS)))
