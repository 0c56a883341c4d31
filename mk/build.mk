# SPDX-License-Identifier: Apache-2.0
# Sources, and how they become the library, meshnode, the small programs, tests and fuzzers.

SIM_SOURCES := $(sort $(wildcard lib/sim/*.c))
# libmeshsync-ml calls only the core's public API. It has its own copy of a few utilities.
ML_SOURCES := $(sort $(wildcard lib/ml/*/*.c))
ML_UTILITIES := $(addprefix lib/foundation/base/,bytes.c base64.c dead_letter.c error.c \
    glob.c json_scan.c sized.c)
# The file reader is part of both meshnode and the Python extension.
READER_SOURCES := $(sort $(wildcard lib/tables/reader/*.c))
MESHNODE_SOURCES := $(sort $(wildcard programs/meshnode/*.c programs/meshnode/*/*.c)) \
    $(READER_SOURCES)
# HTTP=0 replaces the server with functions that report its absence.
HTTP_OMITTED := $(if $(filter 0,$(HTTP)),$(filter-out %/disabled.c %/syntax.c, \
    $(wildcard programs/meshnode/http/*.c)),programs/meshnode/http/disabled.c)
EXAMPLE_SOURCES := $(sort $(wildcard examples/*.c))
BENCH_SOURCES := $(sort $(wildcard bench/bench_*.c))
BENCH_SUPPORT_SOURCES := $(sort $(filter-out $(BENCH_SOURCES),$(wildcard bench/*.c)))
FUZZ_SOURCES := $(sort $(wildcard tests/fuzz/fuzz_*.c))
FUZZ_REPLAY_SOURCE := $(wildcard tests/fuzz/replay.c)
FUZZ_SUPPORT_SOURCES := $(sort $(filter-out $(FUZZ_SOURCES) $(FUZZ_REPLAY_SOURCE), \
    $(wildcard tests/fuzz/*.c)))
PUBLIC_HEADERS := $(sort $(wildcard include/meshsync/*.h include/meshsync/*.hpp))
# Each subject of libmeshsync-ml has a folder and a public header of the same name.
ML_HEADERS := $(wildcard $(patsubst lib/ml/%,include/meshsync/%.h,$(wildcard lib/ml/*)))

LIB_OBJECTS := $(call objects,$(LIB_SOURCES))
SIM_OBJECTS := $(call objects,$(SIM_SOURCES))
ML_OBJECTS := $(call objects,$(ML_SOURCES) $(ML_UTILITIES))
ML_LIBS = $(JANSSON_LIBS) $(LIBPCRE2_8_LIBS) $(DEP_LIBS) $(ICONV_LIBS) -lm
MESHNODE_OBJECTS := $(call objects,$(MESHNODE_SOURCES)) \
    $(addprefix $(O)/obj/programs/meshnode/,ui_assets.o shapes.o)
MESHNODE_LIBS = $(INIH_LIBS) $(SQLITE3_LIBS) $(ZLIB_LIBS) $(ML_LIBS)
EXAMPLES := $(patsubst examples/%.c,$(O)/examples/%,$(EXAMPLE_SOURCES))
BENCHES := $(patsubst bench/%.c,$(O)/bench/%,$(BENCH_SOURCES))
TEST_PROGRAMS := $(patsubst %.c,$(O)/%,$(TESTS))
TEST_PROGRAMS_CXX := $(patsubst %.cpp,$(O)/%,$(sort $(wildcard tests/unit/*/*.cpp)))
FUZZERS := $(patsubst %.c,$(O)/%,$(FUZZ_SOURCES))
FUZZ_REPLAYS := $(if $(FUZZ_REPLAY_SOURCE),\
    $(patsubst tests/fuzz/%.c,$(O)/tests/replay/%,$(FUZZ_SOURCES)))

STATIC := $(O)/libmeshsync.a
SIM_STATIC := $(if $(SIM_SOURCES),$(O)/libmeshsync-sim.a)
SHARED_FILE := libmeshsync.so.$(SOVERSION).$(VERSION:0.%=%)
SONAME := libmeshsync.so.$(SOVERSION)
SHARED := $(O)/libmeshsync.so
ML_STATIC := $(O)/libmeshsync-ml.a
ML_SHARED_FILE := $(SHARED_FILE:libmeshsync%=libmeshsync-ml%)
ML_SONAME := libmeshsync-ml.so.$(SOVERSION)
ML_SHARED := $(O)/libmeshsync-ml.so

.PHONY: lib ml meshnode examples tests fuzzers fuzz-replays benches
lib: $(STATIC) $(SIM_STATIC) $(if $(filter plain,$(FLAVOUR)),$(SHARED))
ml: $(ML_STATIC) $(if $(filter plain,$(FLAVOUR)),$(ML_SHARED))
meshnode: $(if $(MESHNODE_SOURCES),$(O)/meshnode)
examples: $(EXAMPLES)
tests: $(TEST_PROGRAMS) $(TEST_PROGRAMS_CXX)
fuzzers: $(FUZZERS)
fuzz-replays: $(FUZZ_REPLAYS)
benches: $(BENCHES)

# The dashboard's files. The folder is a prerequisite, so that deleting a file removes it too.
UI_FILES := $(sort $(wildcard $(addprefix programs/meshnode/ui/web/*.,html css js svg)))
$(O)/obj/programs/meshnode/ui_assets.c: mk/embed.sh programs/meshnode/ui/web $(UI_FILES)
	@mkdir -p $(@D)
	@sh mk/embed.sh $(UI_FILES) >$(PUBLISH)

# The JSON samples for the OpenAPI document and the manual page.
$(O)/obj/programs/meshnode/shapes.c: mk/samples.awk programs/meshnode/output_samples.txt
	@mkdir -p $(@D)
	@awk -f $^ >$(PUBLISH)

# Libraries.
$(STATIC): $(LIB_OBJECTS)
$(ML_STATIC): $(ML_OBJECTS)
$(O)/libmeshsync-sim.a: $(SIM_OBJECTS)
$(O)/tests/libsupport.a: $(call objects,$(TEST_SUPPORT))
$(O)/bench/libsupport.a: $(call objects,$(BENCH_SUPPORT_SOURCES))
$(O)/tests/fuzz/libsupport.a: $(call objects,$(FUZZ_SUPPORT_SOURCES))
# meshnode as a library, for the fuzz targets of its parsers.
$(O)/libmeshnode.a: $(filter-out %/main.o,$(MESHNODE_OBJECTS))
$(O)/%.a: $(O)/members
	@mkdir -p $(@D)
	@rm -f $@.tmp
	$(call say,AR)$(AR) rcsD $@.tmp $(filter %.o,$^) && mv -f $@.tmp $@
# Deleting a source makes no object newer, so the libraries also depend on this list.
MEMBERS := $(LIB_OBJECTS) $(ML_OBJECTS) $(MESHNODE_OBJECTS) $(TEST_SUPPORT) \
    $(BENCH_SUPPORT_SOURCES) $(FUZZ_SUPPORT_SOURCES) $(sort $(wildcard programs/drivers/*/*.c))
MEMBERS := $(MEMBERS:$(O)/%=%)
$(eval $(call stamp,$(O)/members,MEMBERS))

$(O)/$(SHARED_FILE): $(LIB_OBJECTS) $(O)/members lib/runtime/api/meshsync.map
	$(call say,LD)$(LINK) -shared -Wl,-soname,$(SONAME) \
	    -Wl,--version-script=lib/runtime/api/meshsync.map -Wl,-z,defs -Wl,--as-needed \
	    -Wl,--gc-sections -Wl,-Bsymbolic-functions $(LIB_OBJECTS) $(DEP_LIBS) -o $(PUBLISH)
$(SHARED): $(O)/$(SHARED_FILE)
	@ln -sf $(SHARED_FILE) $(O)/$(SONAME)
	@ln -sf $(SONAME) $@

$(O)/$(ML_SHARED_FILE): $(ML_OBJECTS) $(SHARED) lib/ml/meshsync-ml.map
	$(call say,LD)$(LINK) -shared -Wl,-soname,$(ML_SONAME) \
	    -Wl,--version-script=lib/ml/meshsync-ml.map -Wl,-z,defs -Wl,--as-needed -Wl,--gc-sections \
	    -Wl,-Bsymbolic-functions $(ML_OBJECTS) $(SHARED) $(ML_LIBS) -o $(PUBLISH)
$(ML_SHARED): $(O)/$(ML_SHARED_FILE)
	@ln -sf $(ML_SHARED_FILE) $(O)/$(ML_SONAME)
	@ln -sf $(ML_SONAME) $@

# Programs. All link the static library, so that they run where they are.
# meshnode loads libmicrohttpd on demand. linked/meshnode links it, for the tools that bundle a
# binary's libraries.
$(O)/linked/meshnode: HTTP_LIBS = \
    -Wl,--no-as-needed $(if $(filter 0,$(HTTP)),,$(LIBMICROHTTPD_LIBS))
$(O)/meshnode $(O)/linked/meshnode: $(MESHNODE_OBJECTS) $(ML_STATIC) $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) $(MESHNODE_OBJECTS) $(ML_STATIC) $(STATIC) $(MESHNODE_LIBS) \
	    $(HTTP_LIBS) $(THREAD_STACKS) -o $(PUBLISH)

$(EXAMPLES): $(O)/examples/%: $(O)/obj/examples/%.o $(ML_STATIC) $(SIM_STATIC) $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) $^ $(ML_LIBS) -o $(PUBLISH)

# The example node with only the first four layers. Every object of them is linked, so any use of a
# higher layer is an undefined symbol.
$(O)/tests/core/mesh_node: $(call objects,examples/mesh_node.c tests/core/absent_layers.c \
    $(call layer_sources,$(wordlist 1,4,$(LAYERS))))
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) $^ $(DEP_LIBS) -o $(PUBLISH)
-include $(O)/obj/tests/core/absent_layers.d

# bench_steps times internal functions, which it lists in WRAP() lines.
$(O)/bench/bench_steps: BENCH_WRAPS = \
    $(shell sed -n 's/^WRAP(\(.*\));/-Wl,--wrap=msy_\1/p' bench/bench_steps.c)
$(BENCHES): $(O)/bench/%: $(O)/obj/bench/%.o $(O)/bench/libsupport.a $(ML_STATIC) $(SIM_STATIC) \
    $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) $^ $(BENCH_WRAPS) $(ML_LIBS) -o $(PUBLISH)

# The folder tests replace the calls that their shim lists in WRAP() lines.
$(O)/tests/unit/folder/test_folder%: TEST_WRAPS = \
    $(shell sed -n 's/^WRAP.[a-z]*, \([a-z_]*\),.*/-Wl,--wrap=\1/p' tests/unit/folder/folder_shim.c)
$(O)/tests/unit/files/test_archive: TEST_WRAPS = -Wl,--wrap=msy_references_show_all
$(O)/tests/sim/test_relays: TEST_WRAPS = \
    $(shell sed -n 's/^WRAP.\([a-z_]*\),.*/-Wl,--wrap=msy_mailbox_\1/p' tests/sim/fake_mailbox.c)
$(O)/tests/unit/storage/test_key_rules: TEST_WRAPS = -Wl,--wrap=msy_message_put_change
$(O)/tests/unit/storage/test_log: TEST_WRAPS = -Wl,--wrap=clock_gettime
$(O)/tests/unit/ml/test_federated: TEST_WRAPS = -Wl,--wrap=renameat,--wrap=meshsync_txn_commit
$(O)/tests/unit/ml/test_query: TEST_WRAPS = -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc
$(O)/tests/unit/replica/test_bulk_cost: TEST_WRAPS = \
    -Wl,--wrap=msy_aead_open,--wrap=msy_crc32c,--wrap=msy_hash_short
$(O)/tests/unit/api/test_history_cost: TEST_WRAPS = -Wl,--wrap=msy_aead_open,--wrap=msy_crc32c
$(O)/tests/unit/files/test_tag_cost: TEST_WRAPS = -Wl,--wrap=msy_store_get
$(O)/tests/unit/replica/test_tag_series: TEST_WRAPS = \
    -Wl,--wrap=msy_archive_row_read,--wrap=msy_leaf_read \
    -Wl,--wrap=msy_writers_build_some
$(O)/tests/unit/api/test_erase: TEST_WRAPS = -Wl,--wrap=msy_fs_each
$(O)/tests/unit/api/test_share: TEST_WRAPS = -Wl,--wrap=fstatat
$(O)/tests/unit/api/test_encrypted_reads: TEST_WRAPS = -Wl,--wrap=msy_aead_open
$(O)/tests/unit/content_store/test_content_store: TEST_WRAPS = \
    -Wl,--wrap=msy_cs_file_read,--wrap=msy_cs_disk_sync
TEST_LIBRARIES := $(if $(EMULATOR),$(O)/qemu/libmeshsync.a,$(ML_STATIC) $(SIM_STATIC) $(STATIC))
TEST_INPUTS = $^
# With ASan the libraries take 50 MB of each program, and longer to link than most tests run. So
# the tests share one copy, except those that replace a function: they define more than main().
ifeq ($(FLAVOUR),asan)
TEST_SHARED := $(O)/tests/libmeshsync-tests.so
TEST_SHARED_OBJECTS := $(sort $(LIB_OBJECTS) $(ML_OBJECTS) $(SIM_OBJECTS))
$(TEST_SHARED_OBJECTS): private MSY_CFLAGS += -fvisibility=default -fno-semantic-interposition
$(TEST_SHARED): $(TEST_SHARED_OBJECTS) $(O)/members
	@mkdir -p $(@D)
	$(call say,LD)$(CC) $(LDFLAGS) -pthread -shared -Wl,-Bsymbolic \
	    $(TEST_SHARED_OBJECTS) $(ML_LIBS) -o $(PUBLISH)
$(TEST_PROGRAMS) $(FUZZ_REPLAYS): $(TEST_SHARED)
TEST_REPLACES = $(TEST_WRAPS)$(shell nm $(filter %.o,$^) 2>/dev/null | grep ' T ' | \
    grep -vE ' (main|LLVMFuzzer.*)$$')
TEST_INPUTS = $(filter-out $(TEST_SHARED) $(TEST_LIBRARIES),$^) \
    $(if $(TEST_REPLACES),$(TEST_LIBRARIES),"$(abspath $(TEST_SHARED))" $(TEST_OWN_STRIP))
# Most of the rest is the debug information of the sanitizer's runtime.
$(TEST_PROGRAMS): TEST_OWN_STRIP := -Wl,--strip-debug
endif
$(TEST_PROGRAMS): $(O)/tests/%: $(O)/obj/tests/%.o $(O)/tests/libsupport.a $(TEST_LIBRARIES)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK_TEST) $(TEST_WRAPS) $(TEST_INPUTS) $(CMOCKA_LIBS) $(ML_LIBS) -o $(PUBLISH)

$(TEST_PROGRAMS_CXX): $(O)/tests/%: $(O)/obj/tests/%.o $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK_CXX) $^ $(JANSSON_LIBS) $(DEP_LIBS) -o $(PUBLISH)

$(patsubst %.c,$(O)/%,$(TESTS_INTERPOSED)): $(call objects,$(TEST_INTERPOSE))
ifeq ($(FLAVOUR),tsan)
$(filter-out $(patsubst %.c,$(O)/%,$(TESTS_INTERPOSED)),$(TEST_PROGRAMS)) $(TEST_PROGRAMS_CXX): \
    $(call objects,$(TEST_TSAN))
$(O)/meshnode: $(call objects,$(TEST_TSAN))
$(O)/meshnode: HTTP_LIBS = $(call objects,$(TEST_TSAN))
endif

$(O)/tests/%/fuzz_git_output: private MESHNODE_LIBS += -Wl,--wrap=msy_git_run,--wrap=msy_git_ask
$(FUZZERS): $(O)/tests/%: $(O)/obj/tests/%.o $(O)/tests/fuzz/libsupport.a $(O)/libdrivers.a \
    $(O)/libmeshnode.a $(ML_STATIC) $(SIM_STATIC) $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -fsanitize=fuzzer $^ $(MESHNODE_LIBS) -o $(PUBLISH)

# The same targets without the fuzzer: they replay the corpus once.
$(FUZZ_REPLAYS): $(O)/tests/replay/%: $(O)/obj/tests/fuzz/%.o $(O)/obj/tests/fuzz/replay.o \
    $(O)/tests/fuzz/libsupport.a $(O)/libdrivers.a $(O)/libmeshnode.a $(ML_STATIC) $(SIM_STATIC) \
    $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK_TEST) $(TEST_INPUTS) $(MESHNODE_LIBS) -o $(PUBLISH)

-include $(patsubst %.o,%.d,$(LIB_OBJECTS) $(SIM_OBJECTS) $(ML_OBJECTS) $(MESHNODE_OBJECTS) \
    $(call objects,$(EXAMPLE_SOURCES) $(BENCH_SOURCES) $(BENCH_SUPPORT_SOURCES) $(TESTS) \
    $(TEST_SUPPORT) $(TEST_INTERPOSE) $(FUZZ_SOURCES) $(FUZZ_SUPPORT_SOURCES) \
    $(FUZZ_REPLAY_SOURCE)) $(TEST_PROGRAMS_CXX:$(O)/%=$(O)/obj/%.o))

# This test replaces pthread_create(), and finds the sanitizer's version with RTLD_NEXT.
$(O)/tests/fault/test_syscalls: private SAN_STATIC_gcc :=
