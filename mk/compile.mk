# SPDX-License-Identifier: Apache-2.0
# How sources become objects. Every goal shares the objects in $(O)/obj.

# The layers of the library, from the bottom up. Each is compiled with the include paths of itself
# and the layers before it, so the compiler rejects a header of a higher one.
LAYERS := foundation data network runtime contents routes directories tables
layer_sources = $(sort $(filter-out lib/tables/reader/%,$(wildcard $(1:%=lib/%/*/*.c))))
LIB_SOURCES := $(call layer_sources,$(LAYERS))
LIB_INCLUDES :=
$(foreach layer,$(LAYERS),$(eval LIB_INCLUDES += -Ilib/$(layer)) \
    $(eval $(O)/obj/lib/$(layer)/%.o: private INCLUDES := $(LIB_INCLUDES)))
# lib/ml and lib/sim are modules themselves.
INCLUDES := $(LIB_INCLUDES) -Ilib
$(O)/obj/lib/ml/%.o: private INCLUDES := -Ilib/foundation -Ilib

# The files of a folder are compiled as one translation unit, so their headers are parsed once.
# Their static names must therefore differ.
UNITY := lib/% programs/meshnode/% bindings/python/core/%
# The exceptions: files that some program links without the rest of their folder,
SEPARATE := lib/foundation/base/% lib/foundation/fs/% lib/tables/reader/json_% \
    programs/meshnode/main.c $(addprefix lib/foundation/bucket/,protocol.c url.c)
# a file whose kernel header conflicts with the C library's,
SEPARATE += lib/network/net/link_pacing.c
# files with a "flatten" function, which would inline much of the unit,
SEPARATE += lib/runtime/api/read.c lib/data/state/point_read.c lib/data/store/lmdb_checked_btree.c
# and functions that a test or benchmark intercepts with --wrap, which misses calls within a unit.
SEPARATE += lib/contents/content_store/disk.c \
    $(addprefix lib/data/store/,memtable_flush.c store.c) \
    $(addprefix lib/data/replica/,compact_discard.c compact_sweep.c snapshot_build.c tag_pin.c) \
    programs/meshnode/audit/audit.c

united = $(filter-out $(SEPARATE),$(filter $(UNITY),$(1)))
objects = $(addprefix $(O)/obj/,$(addsuffix unity.o,$(sort $(dir $(call united,$(1))))) \
    $(patsubst %.c,%.o,$(filter-out $(call united,$(1)),$(1))))

# Prints the step and its target, or the full command with V=1. STEPS is their number, if known.
STEPS_BEGUN :=
step = $(if $(STEPS),$(eval STEPS_BEGUN += x)[$(words $(STEPS_BEGUN))/$(STEPS)] )
say = $(if $(filter 1,$(V)),,@printf '  %s%-3s %s\n' '$(step)' $(1) \
    $(patsubst %/unity.o,%/,$(@:$(O)/obj/%=%)); )

# $(call stamp,FILE,VARIABLE) keeps the variable's value in a file that changes only when it does.
define stamp
ifneq ($$(strip $$($(2))),$$(shell cat $(1) 2>/dev/null))
$(1): FORCE
endif
$(1):
	@mkdir -p $$(@D) && printf '%s\n' '$$(subst ','\'',$$(strip $$($(2))))' >$$@
endef
ALL_FLAGS := $(COMPILE) | $(LINK) | $(SEPARATE)
$(eval $(call stamp,$(O)/flags,ALL_FLAGS))
$(eval $(call stamp,$(O)/http-setting,HTTP))

# -Werror does not change an object, so it is not in the stamp. Each object keeps its warnings in a
# file instead, and WERROR=1 compiles only the objects that had some again.
ifneq ($(ERRORS),)
$(patsubst %.warnings,%.o,$(shell find $(O)/obj -name '*.warnings' -size +0 2>/dev/null)): FORCE
endif

# A target appears by a rename, because a killed make cannot delete a half-written one.
PUBLISH = $@.tmp && mv -f $@.tmp $@

# Without the checkout's path in the objects, ccache can serve every clone. In its depend mode, a
# miss needs no second run of the preprocessor. That mode notices system headers only with -MD.
export CCACHE_DEPEND ?= 1
define compile
@mkdir -p $(@D)
$(call say,CC)$(CCACHE) $(1) $(ERRORS) -Iinclude $(OWN_FLAGS) $(INCLUDES) $(DEP_CFLAGS) \
    $(JANSSON_CFLAGS) -fdebug-prefix-map="$$PWD"=. -MD -MP -MT $@ -MF $(@:.o=.d) -c $< \
    2>$(@:.o=.warnings) -o $@.tmp $(GROUP_HOT) && mv -f $@.tmp $@; \
    status=$$?; cat $(@:.o=.warnings) >&2; exit $$status
endef

# Linkers place the .text.hot.* sections together. A commit after a pause then touches a quarter as
# many pages of code. bench/hot_functions.py writes the list; an outdated one only costs speed.
ifeq ($(FLAVOUR)$(CC_KIND)$(findstring -flto,$(CFLAGS)),plaingcc)
HOT_OBJECTS := $(call objects,$(LIB_SOURCES))
$(HOT_OBJECTS): $(O)/hot-sections
$(HOT_OBJECTS): private GROUP_HOT = \
    && "$$($(CC) -print-prog-name=objcopy)" @$(O)/hot-sections $@.tmp
$(O)/hot-sections: mk/hot-functions.txt
	@mkdir -p $(@D)
	@sed 's/.*/--rename-section .text.&=.text.hot.&/' $< >$(PUBLISH)
endif

$(O)/obj/lib/%.o: private OWN_FLAGS = $(LIB_STACK)
$(O)/obj/lib/ml/%.o $(O)/obj/lib/tables/reader/%.o: private OWN_FLAGS = $(LIBPCRE2_8_CFLAGS)
$(O)/obj/lib/foundation/base/callback_wrappers.o: private OWN_FLAGS = $(LIB_STACK) $(CALL_CFLAGS)
$(O)/obj/examples/%.o: private INCLUDES :=
$(O)/obj/programs/%.o: private OWN_FLAGS = -Iprograms -Iprograms/meshnode $(INIH_CFLAGS) \
    $(LIBMICROHTTPD_CFLAGS) $(SQLITE3_CFLAGS) $(ZLIB_CFLAGS) $(PROGRAM_LEVEL)
$(O)/obj/bench/%.o: private OWN_FLAGS = -Ibench
$(O)/obj/tests/%.o: private OWN_FLAGS = -Itests -Iprograms -Iprograms/meshnode $(CMOCKA_CFLAGS) \
    $(TEST_LEVEL)

$(O)/obj/%.o: %.c $(O)/flags
	$(call compile,$(COMPILE))
$(O)/obj/%.o: %.cpp $(O)/flags
	$(call compile,$(COMPILE_CXX))
$(O)/obj/%.o: $(O)/obj/%.c $(O)/flags
	$(call compile,$(COMPILE))
# Without optimization, gcc has false warnings.
$(O)/obj/%/unity-O0.o: $(O)/obj/%/unity.c $(O)/flags
	$(call compile,$(COMPILE) -O0 -g0 -w)

# The files are copied, because gcc reports unused macros and constants only in the main file. The
# folder is a prerequisite, so that deleting a file removes it from the unit.
members = $(call united,$(filter-out $(HTTP_OMITTED),$(sort $(wildcard $(1)/*.c))))
.SECONDEXPANSION:
$(O)/obj/%/unity.c: $$(call members,$$*) %/. $(O)/flags
	@mkdir -p $(@D)
	@awk 'FNR == 1 { print "#line 1 \"" FILENAME "\"" } { print }' $(filter %.c,$^) >$(PUBLISH)
$(O)/obj/programs/meshnode/http/unity.c: $(O)/http-setting
.PRECIOUS: $(O)/obj/%/unity.c
