# SPDX-License-Identifier: Apache-2.0
"""The rule tables of tidy.py."""

CORE = ("base", "fs", "clock", "wire", "secure", "store", "log", "leaf", "access", "state", "undo",
        "verify", "replica", "peer", "presence", "sync", "mesh", "couple", "content", "transfer",
        "outlook")
TOOLS = ("base", "clock", "wire", "secure")
# Outside a module, only its module header may be included. TOOLS are open to all.
DATA = (*TOOLS, "store/store.h", "log/log.h")
STATE = (*DATA, "state/state.h", "state/rules_filter.h", "state/cache_facts.h", "state/read_set.h",
         "state/tag_scope.h")
# Code outside the core library uses the public API, and its own copy of these utilities.
OUTSIDE = ("ml", "reader")
UTILITIES = ("base/all_values.h",
             "base/buf.h", "base/error.h", "base/glob.h", "base/sized.h", "base/calendar.h",
             "base/byte_size.h", "base/deadline.h", "bucket/protocol.h", "bucket/url.h",
             "base/duration.h", "base/json_scan.h", "base/utf8.h", "base/cell_kinds.h",
             "base/link_walk.h", "base/branch_records.h", "base/text_note.h", "base/date.h",
             "base/internal_collections.h", "base/dead_letter.h", "base/same_data.h",
             "base/erase_pending.h", "base/share_copy.h", "base/list_order.h",
             "base/removed_words.h")
# meshnode links the static library, and writes its own files through the same layer.
MESHNODE_UTILITIES = ("fs/fs.h", "fs/kernel.h", "fs/tree.h", "secure/ticket_format.h",
                      "base/moved_path.h", "secure/ticket_flags.h", "workcopy/lookup.h",
                      "sharer/source.h", "sharer/watch.h",
                      "workcopy/session.h", "base/hide_keys.h", "storage/storage.h",
                      "workcopy/erased_tag.h", "workcopy/new_space.h", "folder/secrets.h",
                      "workcopy/data_set.h", "workcopy/manifest.h", "workcopy/revision.h",
                      "files/api_read.h", "files/backup_record.h",
                      "workcopy/recovery_file.h", "workcopy/report.h",
                      "workcopy/git_hooks.h", "workcopy/pin.h", "workcopy/pin_merge.h",
                      "workcopy/record.h",
                      "bucket/bucket.h", "bucket/program.h", "bucket/worker.h",
                      "system/pulse.h", "system/thread.h", "table/erased_letter.h",
                      "files/shared_file.h", "folder/names.h", "system/file_writers.h",
                      "fs/identity.h", "fs/range_lock.h", "node/git_ignore.h", "folder/installed.h",
                      "api/backup.h", "archive/backup_place.h", "store/earlier_readers.h",
                      "table/row_batch.h", "table/column_event.h", "table/column_traits.h",
                      "table/load_base.h", "table/retype.h", "folder/folder.h", "node/git_run.h",
                      "table/late_ttl.h", "patch/patch.h")
# So does the Python extension.
PYTHON_UTILITIES = ("confined/confined.h", "folder/names.h")

# Which folders of lib/, or single headers of them, a folder may include besides its own. The
# folders are listed from the bottom up, and none may call a function of a later one.
MAY_INCLUDE = {
    "base": (),
    "fs": ("base",),
    "clock": ("base",),
    "wire": ("base", "clock"),
    "secure": ("base", "fs", "clock", "wire"),
    "system": ("base", "fs"),
    "bucket": ("base",),
    "store": ("base", "fs", "clock", "secure"),
    "log": (*TOOLS, "store/store.h", "store/shortcuts.h"),
    "leaf": (*DATA, "store/shortcuts.h"),
    "access": (*DATA, "leaf"),
    "state": (*DATA, "log/peer_row.h", "leaf", "access", "store/shortcuts.h"),
    "undo": (*DATA, "leaf", "state"),
    "verify": STATE,
    "replica": (*STATE, "store/deferred_commit.h", "store/prefetch.h",
                "access/relay_record.h", "access/storage_record.h", "access/replaced_ticket.h",
                "access/permissions_index.h", "access/permissions_append.h",
                "access/recent_changes.h", "access/suspended_ticket.h", "leaf/stored_spans.h",
                "leaf/ttl_origin.h", "access/write_key.h",
                "verify"),
    "peer": DATA,
    "presence": (*DATA, "log/peer_row.h", "peer/peer.h"),
    "sync": (*DATA, "peer/peer.h"),
    # mesh.h re-exports three headers of plain data, but no internals of the state machine.
    "mesh": (*DATA, "peer/peer.h", "peer/events.h", "presence/presence.h", "presence/peer_time.h",
             "sync/sync.h", "sync/pace_metered.h"),
    "couple": (*STATE, "replica/replica.h", "mesh/mesh.h"),
    "net": (*STATE, "replica/replica.h", "mesh/mesh.h", "couple/couple.h", "system", "fs"),
    "outlook": ("base",),
    "node": (*STATE, "replica/replica.h", "mesh/mesh.h", "couple/couple.h", "system", "net/net.h",
             "replica/step.h", "store/background_flush.h", "store/deferred_commit.h",
             "store/journal_wipe.h", "store/journal_damage.h", "state/version_name.h",
             "store/replayed_rows.h", "store/health.h", "store/reader_watch.h", "leaf/ttl_origin.h",
             "state/kept_lineage.h", "access/relay_record.h", "store/scrub.h",
             "access/revoked_key.h", "access/write_key.h", "bucket/program.h",
             "outlook/outlook.h", "fs", "ipc/client.h", "ipc/protocol.h", "ipc/server.h"),
    "ipc": (*STATE, "replica/replica.h", "access/relay_record.h", "access/storage_record.h",
            "system", "fs", "node"),
    "api": ("base", "system", "state/state.h", "undo/undo.h", "replica/replica.h", "mesh/mesh.h",
            "state/rules_filter.h", "node/key_rotation.h", "node/private_files.h", "node/sampler.h",
            "node/protection.h", "node/salvage.h", "net/net.h", "node/node.h", "node/files_hooks.h",
            "ipc/server.h", "node/keep_lineage.h", "net/proxy.h", "bucket/bucket.h",
            "node/courier_hooks.h", "node/portable_version.h", "state/version_name.h",
            "node/report_record.h", "node/storage_hooks.h", "node/table_hooks.h",
            "state/feed_row.h", "state/merge_missing.h", "state/tag_scope.h",
            "wire/value_content.h", "node/decision_exchange.h", "node/write_key.h",
            "state/feed_resume.h", "state/cache_facts.h", "state/read_set.h", "node/only_copy.h"),
    "content": TOOLS,
    "patch": (*TOOLS, "content/content.h", "system"),
    "content_store": (*TOOLS, "store/store.h", "store/memtable.h", "store/resident.h",
                      "store/health.h", "store/lmdb_map_size.h", "content/content.h",
                      "patch/patch.h", "system", "fs"),
    "transfer": (*TOOLS, "content/content.h", "content_store/content_store.h",
                 "content_store/links.h"),
    "cold": (*TOOLS, "bucket/bucket.h", "content_store/cold_index.h", "system", "fs"),
    "files": (*STATE, "system", "net/net.h", "node", "ipc", "api", "content/content.h",
              "content_store/content_store.h", "transfer/transfer.h", "fs", "patch/patch.h",
              "access/relay_record.h", "cold/cold.h", "content_store/cold_index.h",
              "content_store/deleted.h", "content_store/migrate.h", "content_store/read.h",
              "content_store/links.h", "patch/patch.h"),
    "archive": (*STATE, "access/recipients.h", "fs", "node", "ipc", "api/options.h", "files",
                "api/access_excluded.h", "api/backup.h", "content_store/cold_index.h",
                "content_store/links.h",
                "content_store/content_store.h", "access/suspended_ticket.h",
                "access/refusal_reasons.h", "access/revoked_key.h", "access/record_history.h"),
    "relay": (*DATA, "system", "net", "node", "api", "content_store/disk.h", "fs",
              "content_store/content_store.h", "store/lmdb_carve.h"),
    "courier": (*STATE, "system", "node", "ipc", "api", "access/relay_record.h",
                "relay/mailbox.h", "relay/partial.h", "presence/address_book.h",
                "access/recipients.h", "access/storage_record.h",
                "sync/pace_daily_quota.h", "sync/pace_rate_limit.h", "archive", "files"),
    "storage": (*STATE, "system", "fs", "node", "api", "access", "archive", "courier", "files",
                "cold", "bucket/bucket.h", "content/content.h", "content_store", "net/net.h",
                "patch/patch.h"),
    "confined": ("base", "fs"),
    "folder": ("content_store/deleted.h", "confined",
               *STATE, "system", "node", "ipc", "api", "content/content.h", "store/resident.h",
               "content_store/content_store.h", "files/files.h", "files/ignore.h", "fs",
               "log/compact_collections.h", "state/erasure_list.h",
               "state/key_history.h", "files/holders_poll.h", "files/tag_risks.h",
               "files/wait_installed.h", "log/history_gap.h"),
    "sharer": ("base", "system", "node", "api", "files/shared_file.h", "folder/conclude.h",
               "folder/secrets.h"),
    "workcopy": ("storage", "bucket/bucket.h", "archive/working_files.h",
                 *STATE, "system", "fs", "net/address.h", "node", "api", "content/content.h",
                 "net/net.h", "folder/names.h", "folder/secrets.h", "confined",
                 "content_store/content_store.h", "files", "state/erasure_list.h",
                 "patch/patch.h"),
    # Tables are built on the public API. Only their catalog reads the state directly.
    "table": (*STATE, "leaf", "state", "store/commit_count.h", "undo/rows.h", "system", "node",
              "api"),
    "reader": (*UTILITIES, "table/arrow_builder.h", "table/arrow_input.h", "table/cell_convert.h",
               "table/load_lines.h", "table/number.h"),
    "ml": UTILITIES,
    "sim": (*STATE, "replica/replica.h", "mesh/mesh.h", "couple/couple.h", "node/node.h",
            "node/files_hooks.h", "node/sampler.h", "content_store/content_store.h",
            "files/files.h"),
}

# The files that an earlier module of the same layer may call, and why.
CALLED_FROM_BELOW = {
    "lib/runtime/ipc/client.c": "a node that is a client forwards its work to the folder's owner",
    "lib/runtime/ipc/server.c": "a node that closes stops serving its clients",
}

# For each subsystem of the mesh state machine, the files that may access its state directly.
SYNC_SHARED = ("lib/network/sync/sync.c", "lib/network/sync/replication_lag.c")
OWNERS = {
    "compare": ("lib/network/sync/compare_", *SYNC_SHARED),
    "fetch": ("lib/network/sync/fetch_", *SYNC_SHARED),
    "serve": ("lib/network/sync/serve_", *SYNC_SHARED),
    "pace": ("lib/network/sync/pace_", *SYNC_SHARED),
    "presence": ("lib/network/presence/",),
}

# The largest allowed call cycle, in files.
CIRCLE_FILES_MAX = 3

# Headers of other libraries, and the folders that may include each.
FOREIGN = {
    "uv.h": ("net", "node"), "uv": ("net", "node"),
    "lmdb.h": "store",
    "msgpack.h": "wire", "msgpack": "wire",
    "zstd.h": ("wire", "patch", "folder"), "zstd_errors.h": ("wire", "patch", "folder"),
    "sodium.h": ("base", "secure", "ml"), "sodium": ("secure", "ml"),
    "jansson.h": OUTSIDE, "pcre2.h": "ml",
    # Both are loaded, not linked: see net/port_mapping_protocols.h.
    "natpmp.h": "net", "miniupnpc": "net", "dlfcn.h": ("net", "bucket"),
    "signal.h": ("system", "fs", "bucket", "node"),  # To shield our threads, and to end a child.
}
# Headers that lib/ must never include, and headers that the core must not include.
FOREIGN_NEVER = ("cmocka.h", "assert.h", "locale.h", "alloca.h")
NOT_IN_CORE = ("pthread.h", "threads.h", "time.h", "sys/time.h", "sys/socket.h", "netinet/in.h",
               "arpa/inet.h", "poll.h", "sys/epoll.h", "netdb.h")
# Files of the core that are ports to the system, or guard it, and why.
CORE_PORTS = {
    "lib/foundation/fs/private_table.c":
        "threads open the user's files, which no state machine reads",
    "lib/foundation/fs/private_table.h": "descriptors reach those threads through sockets",
    "lib/foundation/fs/range_lock.c": "threads share the thread that holds a descriptor's locks",
    "lib/foundation/fs/lease.c": "a lease is a lock that needs a clock",
    "lib/foundation/fs/lease.h": "a thread renews the lease",
    "lib/foundation/base/entropy.c": "the entropy port",
    "lib/data/store/lmdb_store.h": "readers of many threads share one environment",
    "lib/data/store/background_flush.h": "a store on disk flushes on a thread that the node starts",
    "lib/data/store/journaled.h": "readers of many threads share what is in memory",
    "lib/data/store/page_cache.h": "readers of many threads share decrypted pages",
    "lib/data/store/store_memory.c": "readers of many threads share one map",
}
PUBLIC_MAY_INCLUDE = ("stddef.h", "stdint.h")

FILE_LINES_MAX = 800
TEST_LINES_MAX = 1000
LINE_COLUMNS_MAX = 100
FUNCTION_LINES_MAX = 70
PARAMETERS_MAX = 6
# Callbacks whose parameters another library prescribes.
FOREIGN_SIGNATURES = ("listener_step",)
LEVELS_MAX = 4

# Calls that nothing in the tree makes, in any folder.
BANNED_ANYWHERE = {
    "gets": "has no bound", "sprintf": "has no bound", "vsprintf": "has no bound",
    "strcpy": "has no bound", "strcat": "has no bound", "alloca": "has no bound",
    "strtok": "keeps global state", "tmpnam": "races", "mktemp": "races",
}
# Calls that the library does not make, because the process belongs to the application.
BANNED_IN_LIB = {
    "malloc": "memory comes from base/alloc", "calloc": "memory comes from base/alloc",
    "realloc": "memory comes from base/alloc", "free": "memory goes to base/alloc",
    "strdup": "memory comes from base/alloc", "strndup": "memory comes from base/alloc",
    "aligned_alloc": "memory comes from base/alloc",
    "posix_memalign": "memory comes from base/alloc",
    "printf": "the library never prints", "vprintf": "the library never prints",
    "fprintf": "the library never prints", "vfprintf": "the library never prints",
    "puts": "the library never prints", "fputs": "the library never prints",
    "putchar": "the library never prints", "perror": "the library never prints",
    "dprintf": "the library never prints", "syslog": "the library never prints",
    "abort": "the library never ends its host", "exit": "the library never ends its host",
    "_exit": "the library never ends its host", "assert": "a bug is MSY_ASSERT",
    "atexit": "belongs to the host", "signal": "belongs to the host",
    "sigaction": "belongs to the host", "raise": "belongs to the host",
    "setlocale": "belongs to the host", "setenv": "belongs to the host",
    "uv_replace_allocator": "belongs to the host",
    "randombytes_set_implementation": "belongs to the host",
    "getenv": "options are the only input", "system": "belongs to the host",
    "rand": "randomness is base/prng or the entropy port",
    "random": "randomness is base/prng or the entropy port",
    "srand": "randomness is base/prng or the entropy port",
    "strerror": "is not safe among threads", "localtime": "is not safe among threads",
    "gmtime": "is not safe among threads",
    "strerror_r": "differs among C libraries: use msy_errno_text",
    "faccessat": "fails in older containers: use msy_fs_access",
    "realpath": "fails in older containers: use msy_fs_realpath",
    "statx": "fails in older containers: use fs/identity.h",
    "msgpack_unpack_next": "trusts unchecked lengths",
}
# Calls that would make the core depend on something besides its events.
BANNED_IN_CORE = {
    "time": "time comes in the event", "clock_gettime": "time comes in the event",
    "gettimeofday": "time comes in the event", "clock": "time comes in the event",
    "nanosleep": "the core never waits", "usleep": "the core never waits",
    "sleep": "the core never waits", "qsort_r": "order must be total: use qsort",
}
# Files that exist to make a banned call.
MAY_CALL = {
    "lib/foundation/bucket/program.c": ("getenv",),
    "lib/directories/workcopy/key_node.c": ("getenv",),
    "lib/routes/storage/log_tags.c": ("getenv",),
    "lib/runtime/api/options.c": ("getenv",),
    "lib/contents/patch/enabled.c": ("getenv",),
    "lib/contents/files/user_cache.c": ("getenv",),
    "lib/directories/workcopy/place.c": ("getenv",),
    "lib/directories/workcopy/recovery_file.c": ("getenv",),
    "lib/directories/folder/secrets.c": ("getenv",),
    "lib/foundation/base/errno_text.h": ("strerror_r",),
    "lib/foundation/fs/kernel.c": ("faccessat", "realpath"),
    "lib/foundation/fs/private_table.c": ("clock_gettime",),
    "lib/foundation/fs/lease.c": ("clock_gettime", "nanosleep"),
    "lib/foundation/base/alloc.c": ("free", "realloc"),
    # Reached in test and simulator builds alone.
    "lib/foundation/base/error.c": ("fprintf", "abort"),
}
# Calls that sync a file or give it a name. In lib/, only lib/foundation/fs makes them.
FILE_CALLS = ("fsync", "fdatasync", "syncfs", "sync", "msync", "rename", "renameat", "renameat2",
              "link", "linkat")
# The other files that may make some of these calls, and why.
FILE_CALL_EXCEPTIONS = {
    "lib/data/store/journal.c": (("fdatasync",), "the journal's commit path"),
    "lib/data/store/lmdb_open.c": (("renameat",), "LMDB writes and syncs the new data file"),
    "lib/data/store/shrink.c":
        (("renameat",), "removes the journal between the sync and the rename"),
    "lib/runtime/node/set_aside.c": (("renameat",), "moves existing files, and replaces none"),
    "lib/routes/relay/rebuild.c": (("rename",), "LMDB writes and syncs the new index"),
    "lib/contents/content_store/disk.c":
        (("renameat",), "moves a stored file into a synced folder"),
    "lib/contents/files/cold_link.c":
        (("rename",), "moves an existing file, and syncs its directory"),
    "lib/contents/files/bulk_fetch.c":
        (("renameat",), "names a staged file, which is synced later"),
    "lib/contents/files/user_cache.c": (("renameat",), "a cached file need not be durable"),
    "lib/directories/workcopy/update_install.c":
        (("linkat",), "holds a replaced file for the cache, and may lose it"),
    "lib/contents/files/api_read.c":
        (("rename",), "saves a user's file, with its own mode and owner"),
    "lib/routes/storage/directory.c":
        (("renameat",), "writes shared files, with the mode of the root"),
    "lib/directories/workcopy/project.c":
        (("renameat",), "a record follows its path, again after a crash"),
    "lib/directories/workcopy/differences.c": (("renameat",), "arranges temporary copies"),
    "lib/directories/confined/confined.c":
        (("linkat", "renameat", "renameat2", "syncfs"), "installs the user's files"),
    "lib/directories/folder/work.c":
        (("renameat", "syncfs"), "moves old files out of a synced folder"),
    "lib/directories/folder/disk.c":
        (("linkat", "syncfs"), "a synced folder holds lingering files, and syncs whole batches"),
}
# Like Jansson and PCRE2, the code outside the core library takes its memory from the C library.
OUTSIDE_MAY_CALL = ("malloc", "calloc", "realloc", "free", "strdup", "strndup")
# Variables that outlive a call, in the core; each is known to be harmless.
MAY_KEEP = {
    # POSIX locks belong to the process, not to a node.
    "lib/foundation/fs/private_table.c": ("table_threads", "table_users"),
    "lib/foundation/fs/range_lock.c": ("range_served", "range_turns"),
    "lib/foundation/fs/user_file.c": ("user_has_no_locks",),
    "lib/foundation/base/crc32c.c": ("crc32c_features",),
    "lib/foundation/base/error.c": ("assert_failures",),
    # Set by the application for its own threads, and never polled by a state machine.
    "lib/foundation/base/interrupt.c": ("interrupt",),
    # A forked child has nothing else by which it could find what to close.
    "lib/foundation/base/close_on_fork.c": ("inherit_noted", "inherit_pid"),
}
# Names of the implementation that the language or the compilers give us.
RESERVED_OK = (r"__(atomic|builtin|sync)_\w+", r"__attribute__", r"__FILE__", r"__LINE__",
               r"__func__", r"__cplusplus", r"__GNUC__", r"__clang__", r"__linux__", r"__x86_64__",
               r"__aarch64__", r"__SSE4_2__", r"__AES__", r"__has_\w+", r"__SANITIZE_\w+__",
               r"__ATOMIC_\w+", r"__BYTE_ORDER__", r"__ORDER_\w+", r"__VA_ARGS__", r"__extension__",
               r"__int128", r"_Static_assert", r"_Bool", r"_Alignas", r"_Alignof", r"_Atomic",
               r"_Noreturn", r"_Thread_local", r"_Generic", r"_GNU_SOURCE", r"_FORTIFY_SOURCE",
               r"RD_KAFKA_RESP_ERR__\w+", r"_private",  # Declared by librdkafka.
               r"_pdep_u64", r"__OPTIMIZE__",
               r"_mm\d*_\w+", r"__m\d+i?", r"_exit", r"_SC_\w+", r"_IO\w*", r"__SIZEOF_\w+__",
               r"__typeof__", r"__thread", r"__asm__", r"__GLIBC__")
