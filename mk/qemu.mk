# SPDX-License-Identifier: Apache-2.0
# With CROSS=aarch64: scripts that run the build's programs under emulation.

# usage: run PROGRAM [ARGUMENT...]
# qemu keeps a record for each page of a mapping. The limit makes a store choose a small map.
$(O)/qemu/run: mk/qemu.mk
	@mkdir -p $(@D) && ln -sfnr $(SYSROOT) $(@D)/root
	@printf '%s\n' '#!/bin/sh' \
	    'export QEMU_LD_PREFIX="$$(realpath "$${0%/*}/root")"' \
	    'exec prlimit --as=8000000000 qemu-aarch64 "$$@"' >$@ && chmod +x $@

# The meshnode of the tests. Only the core library is optimized, which saves a minute.
QEMU_OBJECTS := $(patsubst %/unity.o,%/unity-O0.o,$(MESHNODE_OBJECTS) $(ML_OBJECTS))
$(O)/qemu/meshnode.elf: $(QEMU_OBJECTS) $(STATIC) | $(O)/qemu/run
	$(call say,LD)$(LINK) $^ $(MESHNODE_LIBS) -o $(PUBLISH)
$(O)/qemu/meshnode: $(O)/qemu/meshnode.elf
	@printf '%s\n' '#!/bin/sh' 'exec "$${0%/*}/run" "$$0.elf" "$$@"' >$@ && chmod +x $@

ifneq ($(EMULATOR),)
TEST_LEVEL := -O0 -w
$(TEST_PROGRAMS): | $(EMULATOR)
endif

-include $(patsubst %.o,%.d,$(filter %-O0.o,$(QEMU_OBJECTS)))
