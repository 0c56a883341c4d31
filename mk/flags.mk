# SPDX-License-Identifier: Apache-2.0
# Compiler flags: warnings, and what each flavour adds.

WARNINGS := -Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion \
    -Wstrict-prototypes -Wmissing-prototypes -Wundef -Wvla -Wcast-qual -Wcast-align \
    -Wwrite-strings -Wformat=2 -Wnull-dereference -Wswitch-enum -Wimplicit-fallthrough \
    -Wunused-macros -Wdate-time
WARNINGS_gcc := -Wlogical-op -Wduplicated-cond -Wduplicated-branches
WARNINGS_clang := -Wcomma -Wunreachable-code -Wassign-enum -Wshorten-64-to-32 \
    -Wno-enum-float-conversion
# A fused multiply-add would round differently on Arm nodes. For gcc, an ISO -std implies it.
FLOATS_clang := -ffp-contract=off
# Frames are bounded where the library may run on a small stack of the application's.
# On aarch64, they hold up to 13 more saved registers.
STACK_gcc := -Wstack-usage=$(if $(filter aarch64-%,$(CC_MACHINE)),4208,4096)
STACK_clang :=

# Each flavour is a build of its own, in a folder of its own. In all but the plain one, which is
# what users get, an assertion that does not hold aborts.
SAN_COMMON := -fno-omit-frame-pointer -fno-sanitize-recover=all -DMSY_ASSERT_ABORTS
FLAVOUR_CFLAGS_plain := -fstack-protector-strong
FLAVOUR_CFLAGS_asan := -fsanitize=address,undefined $(SAN_COMMON)
FLAVOUR_CFLAGS_ubsan := -fsanitize=undefined $(SAN_COMMON)
FLAVOUR_CFLAGS_tsan := -fsanitize=thread $(SAN_COMMON)
FLAVOUR_CFLAGS_coverage := --coverage -DMSY_ASSERT_ABORTS
FLAVOUR_CFLAGS_fuzz := -fsanitize=fuzzer-no-link,address,undefined $(SAN_COMMON)
FLAVOUR_LDFLAGS_plain := -Wl,-z,relro,-z,now
# Linked this way, instrumented programs start twice as fast and run a quarter faster.
SAN_STATIC_gcc := -no-pie -static-libasan -static-libubsan -static-libtsan
FLAVOUR_LDFLAGS_asan = -fsanitize=address,undefined $(SAN_STATIC_$(CC_KIND))
FLAVOUR_LDFLAGS_ubsan := -fsanitize=undefined
FLAVOUR_LDFLAGS_tsan = -fsanitize=thread $(SAN_STATIC_$(CC_KIND))
FLAVOUR_LDFLAGS_coverage := --coverage
FLAVOUR_LDFLAGS_fuzz := -fsanitize=address,undefined
ifeq ($(filter plain asan ubsan tsan coverage fuzz,$(FLAVOUR)),)
$(error FLAVOUR=$(FLAVOUR) is none of plain asan ubsan tsan coverage fuzz)
endif

# The default CFLAGS. Backtraces and profiles need only line numbers, hence -g1.
ifeq ($(origin CFLAGS),undefined)
LEVEL_plain := -O2
LEVEL_coverage := -O0
LEVEL_asan := -Og
CFLAGS := $(or $(LEVEL_$(FLAVOUR)),-O1) -g1
# Tests spend their time in the library: optimizing a test program takes longer than running it.
TEST_LEVEL = $(if $(filter test_%,$(notdir $<)),-O0, \
    $(if $(filter plain fuzz,$(FLAVOUR)),-O1,-Og))
# The same holds for meshnode and its drivers under a sanitizer.
PROGRAM_LEVEL := $(if $(filter asan tsan,$(FLAVOUR)),-O0)
TEST_STRIP_plain := -Wl,--strip-debug
endif

# c2x is C23, by the name that Debian's cross compilers and clang know too.
MSY_CFLAGS = -pipe -std=c2x -D_GNU_SOURCE -fPIC -fvisibility=hidden -pthread \
    $(SECTIONS_$(FLAVOUR)) $(CC_TUNING) $(WARNINGS) $(WARNINGS_$(CC_KIND)) $(FLOATS_$(CC_KIND)) \
    $(FLAVOUR_CFLAGS_$(FLAVOUR))
# These let the linker drop what only tests and the simulator use.
SECTIONS_plain := -ffunction-sections -fdata-sections
# Instrumentation causes false warnings, so they are errors only in the plain build.
ifeq ($(FLAVOUR),plain)
ERRORS := $(if $(filter 1,$(WERROR)),-Werror)
LIB_STACK = $(STACK_$(CC_KIND))
else
MSY_CFLAGS += -Wno-null-dereference
endif
# Exceptions end at the calls of the application's functions: see base/callback_wrappers.h.
CALL_CFLAGS := -fno-exceptions -fno-unwind-tables -fno-asynchronous-unwind-tables \
    -fno-optimize-sibling-calls -fno-lto
# musl takes the size of a program's thread stacks from this. Its default is only 128 KiB.
THREAD_STACKS := -Wl,-z,stack-size=8388608
MSY_LDFLAGS = -pthread $(FLAVOUR_LDFLAGS_$(FLAVOUR))

# Only the tests of the C++ headers need a C++ compiler.
ifneq ($(filter undefined default,$(origin CXX)),)
CXX = $(patsubst %cc,%c++,$(subst gcc,g++,$(subst clang,clang++,$(CC))))
endif
CXX_WARNINGS := -Wall -Wextra -Wpedantic -Wshadow -Wold-style-cast -Wconversion -Wsign-conversion
COMPILE_CXX = $(CXX) -std=c++23 -pthread $(CXX_WARNINGS) $(FLAVOUR_CFLAGS_$(FLAVOUR)) \
    $(CPPFLAGS) $(CFLAGS)

COMPILE = $(CC) $(MSY_CFLAGS) $(CPPFLAGS) $(CFLAGS)
LINK = $(CC) $(MSY_LDFLAGS) $(CFLAGS) $(LDFLAGS)
LINK_TEST = $(LINK) $(LD_TESTS) $(TEST_STRIP_$(FLAVOUR))
LINK_CXX = $(CXX) $(MSY_LDFLAGS) $(CFLAGS) $(LDFLAGS)
