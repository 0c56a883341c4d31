# SPDX-License-Identifier: Apache-2.0
# Sources, and how they become the library, meshnode, the small programs, tests and fuzzers.

LIB_SOURCES := $(sort $(filter-out lib/sim/% lib/reader/%,$(wildcard lib/*/*.c)))
SIM_SOURCES := $(sort $(wildcard lib/sim/*.c))
# libmeshsync-ml calls only the core's public API. It has its own copy of a few utilities.
ML_SOURCES := $(sort $(wildcard lib/ml/*/*.c))
ML_UTILITIES := $(addprefix lib/base/,bytes.c base64.c error.c glob.c sized.c)
# The file reader is part of both meshnode and the Python extension.
READER_SOURCES := $(sort $(wildcard lib/reader/*.c))
MESHNODE_SOURCES := $(sort $(wildcard examples/meshnode/*.c examples/meshnode/*/*.c)) \
    $(READER_SOURCES)
# HTTP=0 replaces the server with functions that report its absence.
HTTP_OMITTED := $(if $(filter 0,$(HTTP)),$(filter-out %/disabled.c %/syntax.c, \
    $(wildcard examples/meshnode/http/*.c)),examples/meshnode/http/disabled.c)
MESHNODE_SOURCES := $(filter-out $(HTTP_OMITTED),$(MESHNODE_SOURCES))
EXAMPLE_SOURCES := $(sort $(wildcard examples/*.c))
BENCH_SOURCES := $(sort $(wildcard bench/bench_*.c))
BENCH_SUPPORT_SOURCES := $(sort $(filter-out $(BENCH_SOURCES),$(wildcard bench/*.c)))
FUZZ_SOURCES := $(sort $(wildcard tests/fuzz/fuzz_*.c))
FUZZ_REPLAY_SOURCE := $(wildcard tests/fuzz/replay.c)
FUZZ_SUPPORT_SOURCES := $(sort $(filter-out $(FUZZ_SOURCES) $(FUZZ_REPLAY_SOURCE), \
    $(wildcard tests/fuzz/*.c)))
E2E_SOURCES := $(sort $(wildcard tests/e2e/*.c))
PUBLIC_HEADERS := $(sort $(wildcard include/meshsync/*.h include/meshsync/*.hpp))
# Each subject of libmeshsync-ml has a folder and a public header of the same name.
ML_HEADERS := $(wildcard $(patsubst lib/ml/%,include/meshsync/%.h,$(wildcard lib/ml/*)))

# Hot files, which are optimized for speed. Each has at least 0.5% of the instructions of a row of
# bench/profile.py, or reads TTL values, or limits the simulator. The others are optimized for size.
FAST_SOURCES := $(wildcard lib/clock/*.c) \
    $(filter-out $(addprefix lib/table/,arrow_schema.c causal_past.c drop.c inspect.c \
        layout_records.c load_commit.c load_plan.c records_write.c undo_columns.c), \
        $(wildcard lib/table/*.c)) \
    $(addprefix lib/api/,check_arguments.c read.c txn.c) \
    $(addprefix lib/base/,alloc.c arena.c buf.c bytes.c callback_wrappers.c crc32c.c \
        dynamic_array.c entropy.c file_owner.c path_encoding.c) \
    lib/content/chunker.c lib/wire/content_codec.c \
    $(addprefix lib/leaf/,commit_request.c counter.c leaf.c) \
    $(addprefix lib/node/,handle_table.c txn.c writer_inbox.c) \
    $(addprefix lib/replica/,access_check.c apply.c commit.c common.c intent.c step.c \
        supersede.c writeset.c) \
    $(addprefix lib/secure/,blake2b_avx2.c crypto.c lthash.c lthash_avx2.c) \
    $(addprefix lib/state/,merge_rules.c point_read.c rules_filter.c scan.c ttl_read_filter.c) \
    $(addprefix lib/store/,adjacent_rows.c lmdb_assert_recovery.c lmdb_checked_btree.c \
        lmdb_page_check.c lmdb_scan.c lmdb_small_tables.c memtable.c store.c store_lmdb.c \
        journaled_flush.c journaled_open.c journaled_read.c journaled_write.c \
        store_journaled.c store_memory.c treap.c encrypted_node.c encrypted_pages.c \
        encrypted_read.c page_cache.c journaled_checkpoint.c journaled_syncer.c) \
    $(addprefix lib/wire/,change_build.c change_hash.c change_parse.c msgpack_check.c \
        msgpack_put.c value.c value_ttl.c)
ifneq ($(filter-out $(LIB_SOURCES),$(FAST_SOURCES)),)
$(error FAST_SOURCES names files that do not exist: $(filter-out $(LIB_SOURCES),$(FAST_SOURCES)))
endif

objects = $(patsubst %.c,$(O)/obj/%.o,$(1))
LIB_OBJECTS := $(call objects,$(LIB_SOURCES))
SIM_OBJECTS := $(call objects,$(SIM_SOURCES))
ML_OBJECTS := $(call objects,$(ML_SOURCES) $(ML_UTILITIES))
ML_LIBS = $(JANSSON_LIBS) $(LIBPCRE2_8_LIBS) $(DEP_LIBS) -lm
MESHNODE_OBJECTS := $(call objects,$(MESHNODE_SOURCES)) $(O)/obj/ui_assets.o $(O)/obj/shapes.o
MESHNODE_LIBS = $(INIH_LIBS) $(ML_LIBS)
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

.PHONY: lib meshnode examples tests test-list fuzzers fuzz-list fuzz-replays replay-list benches \
    bench-list example-list ml
lib: $(STATIC) $(SIM_STATIC) $(if $(filter plain,$(FLAVOUR)),$(SHARED))
ml: $(ML_STATIC) $(if $(filter plain,$(FLAVOUR)),$(ML_SHARED))
meshnode: $(if $(MESHNODE_SOURCES),$(O)/meshnode)
examples: $(EXAMPLES)
tests: $(TEST_PROGRAMS) $(TEST_PROGRAMS_CXX)
test-list:
	@printf '%s\n' $(TEST_PROGRAMS) $(TEST_PROGRAMS_CXX)
fuzzers: $(FUZZERS)
fuzz-list:
	@printf '%s\n' $(FUZZERS)
fuzz-replays: $(FUZZ_REPLAYS)
replay-list:
	@printf '%s\n' $(FUZZ_REPLAYS)
benches: $(BENCHES) $(O)/unaudited/meshnode
bench-list:
	@printf '%s\n' $(BENCHES)
example-list:
	@printf '%s\n' $(EXAMPLES)

# Prints the step and the target, or the full command with V=1.
say = $(if $(filter 1,$(V)),,@printf '  %-3s %s\n' $(1) $@; )

# Objects. The rule for the longest stem's folder wins, so each kind of source has its own flags.
ALL_FLAGS = $(COMPILE) $(CC_FASTEST) | $(COMPILE_SMALL) but $(FAST_SOURCES) | $(LINK)
$(O)/flags: FORCE
	@mkdir -p $(@D)
	@echo '$(subst ','\'',$(ALL_FLAGS))' | cmp -s - $@ || \
	    echo '$(subst ','\'',$(ALL_FLAGS))' >$@

# These copy every transferred byte. For size, gcc would use "rep movsb", which can be much slower.
$(call objects,lib/files/worker.c lib/net/inbox.c lib/sync/serve_content.c \
    lib/sync/fetch_submit.c lib/store/journal.c lib/store/memtable_flush.c \
    lib/content_store/read.c lib/relay/mailbox.c lib/node/bundle_envelope.c): \
    private LIB_CFLAGS += -fno-builtin-memcpy

$(O)/obj/lib/%.o: lib/%.c $(O)/flags
	@mkdir -p $(@D)
	$(call say,CC)$(if $(filter $<,$(FAST_SOURCES)),$(COMPILE) $(CC_FASTEST),$(COMPILE_SMALL)) \
	    $(if $(filter lib/base/callback_wrappers.c,$<),$(CALL_CFLAGS)) \
	    $(LIB_CFLAGS) $(LIB_STACK) -Iinclude -Ilib $(DEP_CFLAGS) $(DEPFLAGS) -c $< -o $@

$(O)/obj/lib/ml/%.o: lib/ml/%.c $(O)/flags
	@mkdir -p $(@D)
	$(call say,CC)$(COMPILE) $(CC_FASTEST) $(LIB_CFLAGS) -Iinclude -Ilib $(DEP_CFLAGS) \
	    $(JANSSON_CFLAGS) $(LIBPCRE2_8_CFLAGS) $(DEPFLAGS) -c $< -o $@

$(O)/obj/lib/reader/%.o: lib/reader/%.c $(O)/flags
	@mkdir -p $(@D)
	$(call say,CC)$(COMPILE) -Iinclude -Ilib $(JANSSON_CFLAGS) $(DEPFLAGS) -c $< -o $@

$(O)/obj/examples/%.o: examples/%.c $(O)/flags
	@mkdir -p $(@D)
	$(call say,CC)$(COMPILE) -Iinclude -Iexamples -Iexamples/meshnode -Ilib $(DEP_CFLAGS) \
	    $(JANSSON_CFLAGS) $(INIH_CFLAGS) $(DEPFLAGS) -c $< -o $@

# The dashboard's files. The folder is a prerequisite, so that deleting a file removes it too.
UI_FILES := $(sort $(wildcard $(addprefix examples/meshnode/ui/web/*.,html css js svg)))
$(O)/obj/ui_assets.o: mk/embed.sh examples/meshnode/ui/web $(UI_FILES) $(O)/flags
	@mkdir -p $(@D)
	@sh mk/embed.sh $(UI_FILES) >$(@:.o=.c)
	$(call say,CC)$(COMPILE) -Iexamples/meshnode $(DEPFLAGS) -c $(@:.o=.c) -o $@

# The JSON samples for the OpenAPI document. Through the stamp, changing HTTP relinks meshnode.
$(O)/obj/shapes.o: mk/shapes.awk docs/reference/cli.md $(O)/flags $(O)/http-setting
	@mkdir -p $(@D)
	@awk -f mk/shapes.awk docs/reference/cli.md >$(@:.o=.c)
	$(call say,CC)$(COMPILE) -Iinclude -Iexamples -Iexamples/meshnode -Ilib $(DEPFLAGS) \
	    -c $(@:.o=.c) -o $@
$(O)/http-setting: FORCE
	@echo $(HTTP) | cmp -s - $@ || echo $(HTTP) >$@
$(O)/obj/examples/meshnode/http/%.o: private DEP_CFLAGS += $(LIBMICROHTTPD_CFLAGS)

$(O)/obj/bench/%.o: bench/%.c $(O)/flags
	@mkdir -p $(@D)
	$(call say,CC)$(COMPILE) -Iinclude -Ilib -Ibench $(DEP_CFLAGS) $(DEPFLAGS) -c $< -o $@

$(O)/obj/tests/%.o: tests/%.c $(O)/flags
	@mkdir -p $(@D)
	$(call say,CC)$(COMPILE_TEST) -Iinclude -Ilib -Itests -Iexamples -Iexamples/meshnode \
	    $(DEP_CFLAGS) $(CMOCKA_CFLAGS) $(JANSSON_CFLAGS) $(DEPFLAGS) -c $< -o $@

$(O)/obj/tests/%.o: tests/%.cpp $(O)/flags
	@mkdir -p $(@D)
	$(call say,CXX)$(COMPILE_CXX) -Iinclude $(JANSSON_CFLAGS) $(DEPFLAGS) -c $< -o $@

# Libraries.
$(STATIC): $(LIB_OBJECTS)
$(ML_STATIC): $(ML_OBJECTS)
$(O)/libmeshsync-sim.a: $(SIM_OBJECTS)
$(O)/tests/libsupport.a: $(call objects,$(TEST_SUPPORT))
$(O)/bench/libsupport.a: $(call objects,$(BENCH_SUPPORT_SOURCES))
$(O)/tests/fuzz/libsupport.a: $(call objects,$(FUZZ_SUPPORT_SOURCES))
# meshnode as a library, for the fuzz targets of its parsers.
$(O)/libmeshnode.a: $(filter-out %/main.o,$(MESHNODE_OBJECTS))
$(O)/%.a:
	@mkdir -p $(@D)
	@rm -f $@
	$(call say,AR)$(AR) rcsD $@ $^

$(O)/$(SHARED_FILE): $(LIB_OBJECTS) lib/api/meshsync.map
	$(call say,LD)$(LINK) -shared -Wl,-soname,$(SONAME) -Wl,--version-script=lib/api/meshsync.map \
	    -Wl,-z,defs -Wl,--as-needed -Wl,--gc-sections -Wl,-Bsymbolic-functions $(LD_PACKED) \
	    -o $@ $(LIB_OBJECTS) $(DEP_LIBS)
$(SHARED): $(O)/$(SHARED_FILE)
	@ln -sf $(SHARED_FILE) $(O)/$(SONAME)
	@ln -sf $(SONAME) $@

$(O)/$(ML_SHARED_FILE): $(ML_OBJECTS) $(SHARED) lib/ml/meshsync-ml.map
	$(call say,LD)$(LINK) -shared -Wl,-soname,$(ML_SONAME) \
	    -Wl,--version-script=lib/ml/meshsync-ml.map -Wl,-z,defs -Wl,--as-needed -Wl,--gc-sections \
	    -Wl,-Bsymbolic-functions $(LD_PACKED) -o $@ $(ML_OBJECTS) $(SHARED) $(ML_LIBS)
$(ML_SHARED): $(O)/$(ML_SHARED_FILE)
	@ln -sf $(ML_SHARED_FILE) $(O)/$(ML_SONAME)
	@ln -sf $(ML_SONAME) $@

# Programs. All link the static library, so that they run where they are.
# meshnode loads libmicrohttpd on demand. linked/meshnode links it, for the tools that bundle a
# binary's libraries.
$(O)/linked/meshnode: HTTP_LIBS = \
    -Wl,--no-as-needed $(if $(filter 0,$(HTTP)),,$(LIBMICROHTTPD_LIBS))
# unaudited/meshnode is the baseline of bench/monitored.py.
$(O)/unaudited/meshnode: HTTP_LIBS = $(O)/obj/bench/unaudited.o -Wl,--wrap=audit_wants
$(O)/unaudited/meshnode: $(O)/obj/bench/unaudited.o
$(O)/meshnode $(O)/linked/meshnode $(O)/unaudited/meshnode: $(MESHNODE_OBJECTS) $(ML_STATIC) \
    $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -o $@ $(MESHNODE_OBJECTS) $(ML_STATIC) $(STATIC) $(MESHNODE_LIBS) \
	    $(HTTP_LIBS)

$(EXAMPLES): $(O)/examples/%: $(O)/obj/examples/%.o $(ML_STATIC) $(SIM_STATIC) $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -o $@ $^ $(ML_LIBS)

# bench_steps times internal functions, which it lists in WRAP() lines.
$(O)/bench/bench_steps: BENCH_WRAPS = \
    $(shell sed -n 's/^WRAP(\(.*\));/-Wl,--wrap=msy_\1/p' bench/bench_steps.c)
$(BENCHES): $(O)/bench/%: $(O)/obj/bench/%.o $(O)/bench/libsupport.a $(ML_STATIC) $(SIM_STATIC) \
    $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -o $@ $^ $(BENCH_WRAPS) $(ML_LIBS)

# The folder tests replace the calls that their shim lists in WRAP() lines.
$(O)/tests/unit/folder/test_folder%: TEST_WRAPS = \
    $(shell sed -n 's/^WRAP.[a-z]*, \([a-z_]*\),.*/-Wl,--wrap=\1/p' tests/unit/folder/folder_shim.c)
$(O)/tests/sim/test_relays: TEST_WRAPS = \
    $(shell sed -n 's/^WRAP.\([a-z_]*\),.*/-Wl,--wrap=msy_mailbox_\1/p' tests/sim/fake_mailbox.c)
$(O)/tests/unit/ml/test_federated: TEST_WRAPS = -Wl,--wrap=renameat,--wrap=meshsync_txn_commit
$(O)/tests/unit/api/test_encrypted_reads: TEST_WRAPS = -Wl,--wrap=msy_aead_open
$(O)/tests/unit/content_store/test_content_store: TEST_WRAPS = \
    -Wl,--wrap=msy_cs_file_read,--wrap=msy_cs_disk_sync
$(TEST_PROGRAMS): $(O)/tests/%: $(O)/obj/tests/%.o $(O)/tests/libsupport.a $(ML_STATIC) \
    $(SIM_STATIC) $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) $(LD_TESTS) $(TEST_WRAPS) -o $@ $^ $(CMOCKA_LIBS) $(ML_LIBS)

$(TEST_PROGRAMS_CXX): $(O)/tests/%: $(O)/obj/tests/%.o $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK_CXX) -o $@ $^ $(JANSSON_LIBS) $(DEP_LIBS)

$(patsubst %.c,$(O)/%,$(TESTS_INTERPOSED)): $(call objects,$(TEST_INTERPOSE))
ifeq ($(FLAVOUR),tsan)
$(filter-out $(patsubst %.c,$(O)/%,$(TESTS_INTERPOSED)),$(TEST_PROGRAMS)) $(TEST_PROGRAMS_CXX): \
    $(call objects,$(TEST_TSAN))
$(O)/meshnode: $(call objects,$(TEST_TSAN))
$(O)/meshnode: HTTP_LIBS = $(call objects,$(TEST_TSAN))
endif

$(FUZZERS): $(O)/tests/%: $(O)/obj/tests/%.o $(O)/tests/fuzz/libsupport.a $(O)/libdrivers.a \
    $(O)/libmeshnode.a $(ML_STATIC) $(SIM_STATIC) $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -fsanitize=fuzzer -o $@ $^ $(MESHNODE_LIBS)

# The same targets without the fuzzer: they replay the corpus once.
$(FUZZ_REPLAYS): $(O)/tests/replay/%: $(O)/obj/tests/fuzz/%.o $(O)/obj/tests/fuzz/replay.o \
    $(O)/tests/fuzz/libsupport.a $(O)/libdrivers.a $(O)/libmeshnode.a $(ML_STATIC) $(SIM_STATIC) \
    $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -o $@ $^ $(MESHNODE_LIBS)

# Test programs of more than one process bring a helper binary of their own.
E2E_HELPERS := $(patsubst %.c,$(O)/%,$(E2E_SOURCES))
tests: $(E2E_HELPERS)
$(E2E_HELPERS): $(O)/tests/%: $(O)/obj/tests/%.o $(STATIC)
	@mkdir -p $(@D)
	$(call say,LD)$(LINK) -o $@ $< $(STATIC) $(DEP_LIBS)

# Keep intermediate objects, so that relinking a test does not recompile them.
.SECONDARY:

-include $(patsubst %.o,%.d,$(LIB_OBJECTS) $(SIM_OBJECTS) $(ML_OBJECTS) $(MESHNODE_OBJECTS) \
    $(call objects,$(EXAMPLE_SOURCES) $(BENCH_SOURCES) $(BENCH_SUPPORT_SOURCES) $(TESTS) \
    $(TEST_SUPPORT) $(TEST_INTERPOSE) $(FUZZ_SOURCES) $(FUZZ_SUPPORT_SOURCES) \
    $(FUZZ_REPLAY_SOURCE) $(E2E_SOURCES)) $(TEST_PROGRAMS_CXX:$(O)/%=$(O)/obj/%.o))

# This test replaces pthread_create(), and finds the sanitizer's version with RTLD_NEXT.
$(O)/tests/fault/test_syscalls: private SAN_STATIC_gcc :=
