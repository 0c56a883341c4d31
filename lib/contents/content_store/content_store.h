/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The content store holds the contents of one space (docs/internals/content-store.md).
 *
 * Any thread may call any function. A writer, reader or tree belongs to one thread at a time. Other
 * processes may open the store read-only; their updates fail with E_READ_ONLY.
 *
 * An update is visible in this process at once. It becomes durable, and visible to other processes,
 * at the next msy_cstore_sync(), which the store also calls by itself when a batch is full. A crash
 * loses only the latest updates, so an update never survives without those before it.
 *
 * A content is named by its whole root. A reference with a true id but a false size or level thus
 * names another content, which never completes. Inline contents do not belong in the store.
 *
 * E_NOT_FOUND means that bytes are not here (any more), and E_STORE_FULL that the budget or the
 * disk is used up. Iterating functions return E_END after the last item, hold nothing between
 * calls, and allow updates meanwhile.
 */
#ifndef MSY_CONTENT_STORE_CONTENT_STORE_H
#define MSY_CONTENT_STORE_CONTENT_STORE_H

#include "content/content.h"
#include "store/health.h"

enum {
    MSY_CSTORE_PACKED_BYTES_MAX = 1 << 20, /* A larger content has a plain file of its own. */
    MSY_CSTORE_MOVED_BYTES_MIN = 16 << 10, /* A smaller one is cheaper to copy than to move. */
    MSY_CSTORE_PRIORITIES = 5,             /* 0 to 3 as on the wire; 4 for tagged versions. */
    MSY_CSTORE_KEY_BYTES_MAX = 500         /* Keys of the rows of upper layers. */
};

struct msy_clock;
struct msy_cstore;      /* Opaque. */
struct msy_cstore_disk; /* Opaque: files and an index in memory, which outlive a store. */

struct msy_cstore_range {
    uint64_t first, end;
};

/* Reads bytes that have extents (cold_index.h), on any thread and without a lock. If `waits`, it
 * may wait for a moment. Returns E_TIMEOUT while the bytes are on their way, E_UNREACHABLE if the
 * tier fails, and E_NOT_FOUND if it lacks them. */
typedef meshsync_status (*msy_cstore_cold_fn)(void *user, const struct msy_content_root *root,
                                              struct msy_cstore_range range, void *buffer,
                                              bool waits);

/* Opening and syncing. */

struct msy_cstore_options {
    struct msy_alloc *alloc;
    const char *path;              /* The space's directory. Created with its parents. */
    struct msy_cstore_disk *disk;  /* If set, the store lives there and `path` is ignored. */
    const struct msy_clock *clock; /* Borrowed. NULL selects the system's clock. */
    uint64_t bytes_max;            /* 0 selects half of the free space at creation. */
    bool read_only;                /* Opening fails with E_NOT_FOUND if there is no store yet. */
    /* The node's store key, or NULL for a plain store, and the id of the space. They are used only
     * while opening, which fails with E_SECRET unless the store was created with the same. */
    const uint8_t *key;
    meshsync_bytes space;
    /* Optional. Called on any thread, without a lock, after bytes were found damaged or gone. The
     * writing process has already dropped them, and has queued the content if it is kept. A
     * read-only process should ask the writing one to call msy_cstore_verify(). */
    void (*on_damage)(void *user, const struct msy_content_root *root);
    msy_cstore_cold_fn read_cold; /* Optional. */
    void *user;
};
/* If the index is lost or corrupt, this rebuilds it from the files. Uses, pins, in-place copies and
 * the rows of upper layers are then gone, so their owners must rescan. */
meshsync_status msy_cstore_open(const struct msy_cstore_options *options, struct msy_cstore **store,
                                meshsync_error *error);
/* Returns the errno value for which opening has left a data file hard-linked, or 0. */
int msy_cstore_unshare_errno(const struct msy_cstore *store);
/* Syncs and closes the store. Accepts NULL. */
void msy_cstore_close(struct msy_cstore *store);
/* Closes the store without syncing, as a crash would. */
void msy_cstore_abandon(struct msy_cstore *store);
/* Makes all updates so far durable. Costs nothing if there are none. */
meshsync_status msy_cstore_sync(struct msy_cstore *store, meshsync_error *error);
/* Like msy_store_health(). It does not wait. Without `checks`, it gives the last result. */
enum msy_health msy_cstore_health(struct msy_cstore *store, bool checks);
/* The same, but first recovers from a failed sync of a data file, which stops all updates. */
meshsync_status msy_cstore_resume(struct msy_cstore *store);
/* From now on, keeps few pages of the index mapped. Lookups in random order become slower. */
void msy_cstore_limit_resident(struct msy_cstore *store);
/* Copies all rows and bytes into a new store with another key, and syncs that. No other thread may
 * use either store. */
meshsync_status msy_cstore_convert(struct msy_cstore *from, struct msy_cstore *to,
                                   meshsync_error *error);
/* Removes the directory of a closed store, with all that it holds. It need not exist. */
meshsync_status msy_cstore_destroy(const char *path, meshsync_error *error);
meshsync_status msy_cstore_disk_new(struct msy_alloc *alloc, struct msy_cstore_disk **disk);
void msy_cstore_disk_free(struct msy_cstore_disk *disk);
/* Copies the synced index, and optionally the data files. */
meshsync_status msy_cstore_disk_clone(const struct msy_cstore_disk *disk, bool with_files,
                                      struct msy_cstore_disk **copy);
/* A frozen disk accepts no sync, so closing its store loses what a crash would. */
void msy_cstore_disk_freeze(struct msy_cstore_disk *disk, bool is_frozen);

/* While LISTING, contents from before the cold tier may be missing from the list of uploads. */
enum { MSY_CSTORE_COLD_OFF, MSY_CSTORE_COLD_LISTING, MSY_CSTORE_COLD_ON };
/* The totals of the cold tier. Stored as varints in this order. */
struct msy_cstore_cold {
    uint64_t state;
    uint64_t count, bytes;               /* Cold contents. */
    uint64_t unsent_count, unsent_bytes; /* Contents that await their upload. */
    uint64_t damaged_count, found_count; /* Contents with bad extents, and with `is_found`. */
    uint64_t object_count, object_bytes;
    uint64_t purges, purged; /* The latest purge that was requested, and that has finished. */
    uint64_t erasing_purge;  /* The latest that an erasure has requested. */
    /* These only increase: bytes ever listed for upload, updates of objects with garbage or damage,
     * and objects that were found. */
    uint64_t offered_bytes, waste_changes, found_objects;
};
#define MSY_CSTORE_COLD_FAILURE                                                                    \
    "a file is only in the cold tier, which fails or is not attached: check its status"

struct msy_cstore_totals {
    struct msy_cstore_cold cold;
    uint64_t complete_count, complete_bytes; /* Including in-place copies. */
    uint64_t queued_count, queued_bytes;     /* The fetch queue, and the bytes that it lacks. */
    uint64_t missing_count, missing_bytes;   /* The part of the queue that has MSY_CSTORE_KEEP. */
    uint64_t cached_bytes;                   /* Stored without MSY_CSTORE_KEEP. */
    uint64_t unread_bytes;                   /* The part of the cache that was never read. */
    uint64_t disk_bytes, garbage_bytes;      /* All files, and the unused parts of packs. */
    uint64_t bytes_max, free_bytes;          /* The budget, and what fits after eviction. */
    uint64_t kept_bytes;                     /* The part of disk_bytes that cannot be evicted. */
    uint64_t spare_bytes;                    /* What fits on the disk, whatever the budget. */
    uint64_t refused_bytes; /* The largest write refused since space was last freed. */
    uint64_t queue_changes; /* Increases whenever a content enters the queue or moves in it. */
    uint64_t splits;        /* Increases whenever a content has been split or patched. */
    bool has_unsynced;
};
meshsync_status msy_cstore_totals(struct msy_cstore *store, struct msy_cstore_totals *totals);

/* The state of a content. */

enum msy_cstore_flag {
    /* This node is responsible for the content while it is live, tagged or in retained history.
     * Without this flag or a pin, it is cache. Adding sets it. Set it when the rules want the
     * content, and clear it only after a hand-over. */
    MSY_CSTORE_KEEP = 1,
    /* A user's file does not suffice, so the store does not give up its own copy for one. Adding a
     * copy sets it. Set it before promising a peer to retain the content. */
    MSY_CSTORE_OWN_COPY = 2,
    MSY_CSTORE_HANDED_OVER = 4, /* Without KEEP: enough peers retain it to free a folder's file. */
    /* Replaced, and kept only while space allows. Adding or using the content clears it. */
    MSY_CSTORE_EXPENDABLE = 8,
    /* On its way to a folder. While it is live, it is outside the budget and is not evicted. */
    MSY_CSTORE_PASSING = 16,
    /* Makes msy_cstore_copy_in() verify the store's copy, which it then marks as VERIFIED at
     * touched_ms. */
    MSY_CSTORE_VERIFY = 32,
    MSY_CSTORE_VERIFIED = 64,
    /* Fetched to become a user's file. If it arrives whole, it gets a plain file to move out. */
    MSY_CSTORE_OUTBOUND = 128
};
static inline bool msy_cstore_needs_outbound(uint64_t size)
{
    return size >= MSY_CSTORE_MOVED_BYTES_MIN && size <= MSY_CSTORE_PACKED_BYTES_MAX;
}

struct msy_cstore_info {
    struct msy_content_root root;
    uint64_t present_bytes; /* Readable here. */
    uint64_t local_bytes;   /* The same without the cold tier. */
    uint64_t disk_bytes;    /* In the store's own files, without holes. */
    uint64_t added_ms;      /* Unix time of the last local add, or 0 once a live use followed. */
    uint64_t touched_ms;    /* Unix time when it was last stored or read. */
    uint32_t flags;
    uint8_t priority;  /* If queued. */
    bool is_complete;  /* In the store, in a user's file or in the cold tier. */
    bool is_local;     /* Complete without the cold tier. */
    bool is_cold;      /* Complete in the cold tier. */
    bool has_extents;  /* At least a part is, or was, in the cold tier. */
    bool is_unsent;    /* It, or a window of it, awaits its upload. */
    bool is_found;     /* It was found in the cold tier, and no reference to it has been seen. */
    bool is_stored;    /* Complete in the store's own files. */
    bool is_secured;   /* It needs no copy into the store to outlive its in-place copies. */
    bool has_copies;   /* In users' files, even ones that have changed or gone. */
    bool is_tentative; /* All adds that await a commit are tentative. */
    bool has_lost_add; /* An erasure dropped the bytes while an add awaited its commit. */
    bool was_replaced; /* Some use is not live. */
    /* It shares stored bytes with other versions, as pieces, as a patch or as the base of one. All
     * of them count in `disk_bytes`. */
    bool is_split;
    bool is_needed; /* Another content is stored as a patch, and cannot do without this one. */
    bool is_patch;  /* It has no use, and is the patch of a link (links.h). */
    bool is_old;    /* Marked as MSY_CSTORE_OLD within the last MSY_CSTORE_OLD_MS. */
    bool was_given; /* Fetched and given away just now, so late duplicates may still arrive. */
    bool is_used, is_live, is_queued, is_pinned, is_held, was_read;
};
/* Succeeds for an unknown content too, with zero in all but `root`. */
meshsync_status msy_cstore_info(struct msy_cstore *store, const struct msy_content_root *root,
                                struct msy_cstore_info *info);
/* Gets the content after info->root. Start with a zeroed `info`. */
meshsync_status msy_cstore_next(struct msy_cstore *store, struct msy_cstore_info *info);
/* Finds the content with this id that the space uses, or returns E_NOT_FOUND. If references
 * disagree about the root, one that stored bytes or lists have confirmed wins. */
meshsync_status msy_cstore_find(struct msy_cstore *store, const uint8_t id[MSY_CONTENT_ID_BYTES],
                                struct msy_cstore_info *info);
/* Finds the local content with this id, even if it has no use. Never pass it a peer's id. */
meshsync_status msy_cstore_find_local(struct msy_cstore *store,
                                      const uint8_t id[MSY_CONTENT_ID_BYTES],
                                      struct msy_cstore_info *info);
meshsync_status msy_cstore_set_flags(struct msy_cstore *store, const struct msy_content_root *root,
                                     uint32_t set, uint32_t clear);
/* Tells the cache that an application, or a peer that it was fetched for, read the content. */
meshsync_status msy_cstore_touch(struct msy_cstore *store, const struct msy_content_root *root);
/* A hold protects a content from collection, but not from erasure, while a handle or transfer uses
 * it. Holds are counted and live in memory. */
meshsync_status msy_cstore_hold(struct msy_cstore *store, const struct msy_content_root *root);
void msy_cstore_release(struct msy_cstore *store, const struct msy_content_root *root);
/* A pin is a persistent hold by a named owner, such as a checkout. Both calls are idempotent. With
 * a NULL root, unpinning removes all pins of the owner. */
meshsync_status msy_cstore_pin(struct msy_cstore *store, const struct msy_content_root *root,
                               meshsync_bytes owner);
meshsync_status msy_cstore_unpin(struct msy_cstore *store, const struct msy_content_root *root,
                                 meshsync_bytes owner);

/* Receiving and serving. */

/* Each content has its own list nodes. To reuse a node of a base, get it there and put it here. */
meshsync_status msy_cstore_list_get(struct msy_cstore *store, const struct msy_content_root *root,
                                    const uint8_t hash[MSY_CONTENT_ID_BYTES], struct msy_buf *node);
/* The caller has checked the node with msy_list_verify(). */
meshsync_status msy_cstore_list_put(struct msy_cstore *store, const struct msy_content_root *root,
                                    const uint8_t hash[MSY_CONTENT_ID_BYTES], meshsync_bytes node);
/* A cursor over the stored lists. It must not move. End it with msy_tree_cursor_fini(). */
struct msy_cstore_tree {
    struct msy_tree_cursor cursor;
    struct msy_cstore *store;
};
void msy_cstore_tree_init(struct msy_cstore_tree *tree, struct msy_cstore *store,
                          const struct msy_content_root *root);

/* Stores one or more whole, adjacent chunks that the caller has verified, `repeats` times in a row.
 * Chunks may come in any order, and twice. Zeros take neither space nor time. With its last chunk,
 * a content leaves the fetch queue. `is_complete` may be NULL. */
meshsync_status msy_cstore_write(struct msy_cstore *store, const struct msy_content_root *root,
                                 uint64_t offset, meshsync_bytes chunks, uint64_t repeats,
                                 bool *is_complete);
/* Keeps a content's one remnant: the unverified start of the absent chunks in `chunks`. It does not
 * count as present, and goes when those chunks arrive. Empty `bytes` only forget the last one. */
meshsync_status msy_cstore_remnant_put(struct msy_cstore *store,
                                       const struct msy_content_root *root,
                                       struct msy_cstore_range chunks, meshsync_bytes bytes);
/* Replaces what `bytes` holds, or returns E_NOT_FOUND. */
meshsync_status msy_cstore_remnant_get(struct msy_cstore *store,
                                       const struct msy_content_root *root, uint64_t *offset,
                                       struct msy_buf *bytes);
/* Gets the first maximal range of present bytes that ends after `offset`, or returns E_END. */
meshsync_status msy_cstore_present(struct msy_cstore *store, const struct msy_content_root *root,
                                   uint64_t offset, struct msy_cstore_range *range);
/* Reads exactly `len` bytes without hashing them, for a peer or caller that verifies them. It never
 * waits for the cold tier, so it can fail like `read_cold`. */
meshsync_status msy_cstore_read_raw(struct msy_cstore *store, const struct msy_content_root *root,
                                    uint64_t offset, void *buffer, size_t len);
/* Counts those reads, for all contents if `root` is NULL. Contents may share a counter. */
uint32_t msy_cstore_raw_reads(struct msy_cstore *store, const struct msy_content_root *root);
/* Hashes the local chunks that overlap `range` (NULL for all), and drops the damaged ones. */
meshsync_status msy_cstore_verify(struct msy_cstore *store, const struct msy_content_root *root,
                                  const struct msy_cstore_range *range, uint64_t *damaged_bytes);

/* Adding. An added content is safe from collection until it is used, for at most a day. Sync before
 * committing its reference. */

/* Optional for long calls. A status other than OK ends the call with that status. */
struct msy_cstore_progress {
    meshsync_status (*report)(void *user, uint64_t done_bytes, uint64_t total_bytes);
    void *user;
    /* Optional. Gets each E_TIMEOUT and E_UNREACHABLE of `read_cold`, and returns OK to wait on.
     * Without it, a read fails with E_UNREACHABLE, at the latest after half a minute. */
    meshsync_status (*stalled)(void *user, meshsync_status cause);
};
/* A user's file is trusted only while these stay the same. */
struct msy_cstore_stamp {
    uint64_t size, inode;
    int64_t mtime_ns;
};
struct msy_cstore_added {
    struct msy_content_root root;               /* The id is zero if the content is inline. */
    uint8_t data[MSY_CONTENT_INLINE_BYTES_MAX]; /* The bytes of an inline content. */
    struct msy_cstore_stamp stamp;              /* Of a regular file. */
};
/* A file that meshsync_spool_write() has encrypted. */
struct msy_cstore_spool {
    uint8_t key[32];
    uint64_t size;
};
struct msy_cstore_source {
    const struct msy_cstore_spool *spool; /* Set if the file is one. */
    int fd; /* A regular file is read from its start, anything else until it ends. */
    /* The file's absolute path, to register it as an in-place copy. NULL copies the bytes. */
    const char *in_place;
    bool is_tentative; /* The caller does not know yet whether it will commit the file. */
    /* With `in_place`: the file must hold this content, and serves only as a base for deltas until
     * msy_cstore_end_loan(). A content that this node must retain is refused. */
    const struct msy_content_root *borrowed;
    /* With `in_place`: all chunks of the file, if the caller has hashed it. It is then not read. */
    const struct msy_list_entry *chunks;
    size_t chunks_count;
    bool is_cache;  /* Without `in_place`: the copy is only cache, and counts as no add. */
    bool hash_only; /* Computes the root and stores nothing. */
    struct msy_cstore_progress progress;
};
/* Returns E_BUSY if the file changed while it was read. */
meshsync_status msy_cstore_add_file(struct msy_cstore *store,
                                    const struct msy_cstore_source *source,
                                    struct msy_cstore_added *added, meshsync_error *error);
/* Like `hash_only`, without a store. */
meshsync_status msy_cstore_hash_file(struct msy_alloc *alloc, int fd,
                                     const struct msy_cstore_progress *progress,
                                     struct msy_cstore_added *added, meshsync_error *error);
/* The same, and passes on each list node, as struct msy_tree_builder does. */
struct msy_cstore_lists {
    meshsync_status (*emit)(void *user, const struct msy_content_root *root, meshsync_bytes node);
    void *user;
};
meshsync_status msy_cstore_hash_lists(struct msy_alloc *alloc, int fd,
                                      const struct msy_cstore_progress *progress,
                                      const struct msy_cstore_lists *lists,
                                      struct msy_cstore_added *added, meshsync_error *error);
meshsync_status msy_cstore_add_bytes(struct msy_cstore *store, meshsync_bytes bytes,
                                     struct msy_cstore_added *added, meshsync_error *error);
struct msy_cstore_writer;
meshsync_status msy_cstore_writer_new(struct msy_cstore *store, struct msy_cstore_writer **writer);
/* If the store is full, the writer calls `wait`, and tries again if that returns OK. */
typedef meshsync_status (*msy_cstore_wait_fn)(void *user, uint64_t needed_bytes);
void msy_cstore_writer_on_full(struct msy_cstore_writer *writer, msy_cstore_wait_fn wait,
                               void *user);
meshsync_status msy_cstore_writer_append(struct msy_cstore_writer *writer, meshsync_bytes bytes,
                                         meshsync_error *error);
meshsync_status msy_cstore_writer_finish(struct msy_cstore_writer *writer,
                                         struct msy_cstore_added *added, meshsync_error *error);
/* Always call this. It discards an unfinished content. Accepts NULL. */
void msy_cstore_writer_free(struct msy_cstore_writer *writer);
/* Cancels one add whose reference will not be committed. A content without other adds or any use
 * becomes expendable. */
meshsync_status msy_cstore_withdraw(struct msy_cstore *store, const struct msy_content_root *root);

/* Verified reading. Damaged bytes are reported to on_damage, and then count as absent. */

struct msy_cstore_reader; /* Holds its content, which need not be present yet. */
meshsync_status msy_cstore_reader_new(struct msy_cstore *store, const struct msy_content_root *root,
                                      struct msy_cstore_reader **reader);
void msy_cstore_reader_free(struct msy_cstore_reader *reader);
/* Sets how the reader waits for the cold tier. With NULL, it reads only local bytes. */
void msy_cstore_reader_await(struct msy_cstore_reader *reader,
                             const struct msy_cstore_progress *progress);
/* Reads `len` bytes, or fewer at the end. On E_NOT_FOUND, *got bytes precede the first absent
 * chunk. */
meshsync_status msy_cstore_read(struct msy_cstore_reader *reader, uint64_t offset, void *buffer,
                                size_t len, size_t *got);
/* Like msy_cstore_verify() for all bytes, but can be cancelled. Returns E_NOT_FOUND unless the
 * content is complete and intact. */
meshsync_status msy_cstore_check(struct msy_cstore *store, const struct msy_content_root *root,
                                 const struct msy_cstore_progress *progress);
/* Copies a cold content into the store's own files. */
meshsync_status msy_cstore_cold_fetch(struct msy_cstore *store, const struct msy_content_root *root,
                                      const struct msy_cstore_progress *progress);
/* Writes a complete content to an empty file (with a reflink or holes) or a pipe. Does not sync. */
meshsync_status msy_cstore_save(struct msy_cstore *store, const struct msy_content_root *root,
                                int fd, const struct msy_cstore_progress *progress,
                                meshsync_error *error);
/* Appends the zero-terminated path of the store's read-only plain file, to map it.
 * Returns E_NOT_FOUND if the content is packed, incomplete, only in place, encrypted, in memory,
 * or stored as pieces or a patch. */
meshsync_status msy_cstore_path(struct msy_cstore *store, const struct msy_content_root *root,
                                struct msy_buf *path);
/* Verifies a file that was written to since msy_cstore_path() gave it out. Returns E_STORE_CORRUPT
 * if it was damaged. Call this before giving a path out again. */
meshsync_status msy_cstore_recheck(struct msy_cstore *store, const struct msy_content_root *root);
/* Gets a persistent number that increases whenever a content stops being stored and kept. Counting
 * starts with the first call. */
meshsync_status msy_cstore_losses(struct msy_cstore *store, uint64_t *losses);
/* Returns false if msy_cstore_recheck() would verify no file. It looks at each plain file. */
bool msy_cstore_needs_recheck(struct msy_cstore *store);

/* In-place copies: users' files that hold a content. Paths are absolute and may exceed PATH_MAX.
 * The store never changes these files, and ignores one while its stamp differs. These calls accept
 * and ignore inline roots. */

/* Registers a file, or updates its stamp. For a rename, add the new path and then forget the old
 * one. Returns E_NOT_FOUND if the lists are not here, or the content was erased; use
 * msy_cstore_add_file() then. */
meshsync_status msy_cstore_copy_add(struct msy_cstore *store, const struct msy_content_root *root,
                                    const char *path, const struct msy_cstore_stamp *stamp);
meshsync_status msy_cstore_copy_forget(struct msy_cstore *store,
                                       const struct msy_content_root *root, const char *path);
/* Renames the store's plain file to `path`, which becomes a synced in-place copy with mode 0600.
 * Returns E_UNSUPPORTED if there is no such file, retention needs it, or `path` is on another file
 * system; use msy_cstore_save() then. */
meshsync_status msy_cstore_move_out(struct msy_cstore *store, const struct msy_content_root *root,
                                    const char *path);
/* True if the data files are on this file system. */
bool msy_cstore_is_on(const struct msy_cstore *store, uint64_t device);
/* Gives up an OUTBOUND content that is only cache, and registers no copy. With a name, its plain
 * file is renamed to that, unsynced, and gets `mode`. Returns E_UNSUPPORTED if it stays. */
meshsync_status msy_cstore_give_away(struct msy_cstore *store, const struct msy_content_root *root,
                                     int dir_fd, const char *name, uint32_t mode);
meshsync_status msy_cstore_end_loan(struct msy_cstore *store, const struct msy_content_root *root);
/* Drops the store's own copy if an in-place copy exists and retention allows it. Call this once a
 * saved file is durable and registered. */
meshsync_status msy_cstore_drop_duplicate(struct msy_cstore *store,
                                          const struct msy_content_root *root);
/* Reflinks or copies a content that is only in place into the store, and sets OWN_COPY. A cold
 * content needs no copy. */
meshsync_status msy_cstore_copy_in(struct msy_cstore *store, const struct msy_content_root *root,
                                   const struct msy_cstore_progress *progress,
                                   meshsync_error *error);

/* Uses: where the space references a content. */

struct msy_cstore_place {
    meshsync_bytes collection; /* Its name. */
    meshsync_bytes path;       /* Encoded as in base/path_encoding.h. */
};
/* Sets the live contents of a place, one per sibling. Its other uses become replaced, and a content
 * whose last live use ends leaves the fetch queue unless it is pinned or held. `previous` may be
 * NULL. It gets the latest replaced content of the place that is complete (a base), or zeros. */
meshsync_status msy_cstore_uses_set(struct msy_cstore *store, const struct msy_cstore_place *place,
                                    const struct msy_content_root *live, size_t count,
                                    struct msy_content_root *previous);
/* Records a reference in a tag or in history as a replaced use, unless the use is known. */
meshsync_status msy_cstore_use_add(struct msy_cstore *store, const struct msy_cstore_place *place,
                                   const struct msy_content_root *root);
meshsync_status msy_cstore_use_drop(struct msy_cstore *store, const struct msy_cstore_place *place,
                                    const struct msy_content_root *root);
struct msy_cstore_use {
    struct msy_content_root root;
    struct msy_cstore_place place; /* Points into `bytes`. */
    uint64_t replaced_ms;          /* Unix time, or 0 while live. */
    uint8_t place_hash[16];
    uint8_t bytes[1024];
};
/* Gets the next use of `root`, or of any content if it is NULL. Start with a zeroed `use`. */
meshsync_status msy_cstore_use_next(struct msy_cstore *store, const struct msy_content_root *root,
                                    struct msy_cstore_use *use);

/* The persistent fetch queue. Each priority has a queue of packed and one of large contents. */

struct msy_cstore_queued {
    struct msy_content_root root;
    struct msy_content_root base; /* Its size is 0 if there is none. */
    uint64_t position;            /* Increases in the order of queueing, across all queues. */
    uint8_t priority;
};
/* Queues a content unless it is complete, and sets `flags`. A complete one does not get OUTBOUND. A
 * pinned content must also be local. A queued content only moves to a more urgent priority. `base`
 * may be NULL. */
meshsync_status msy_cstore_enqueue(struct msy_cstore *store, const struct msy_content_root *root,
                                   uint8_t priority, const struct msy_content_root *base,
                                   uint32_t flags);
meshsync_status msy_cstore_dequeue(struct msy_cstore *store, const struct msy_content_root *root);
/* Gets the entry of one queue after queued->position. Start with 0. */
meshsync_status msy_cstore_queue_next(struct msy_cstore *store, uint8_t priority, bool is_large,
                                      struct msy_cstore_queued *queued);

/* Freeing space. The store evicts cache and expendable contents by itself when a write needs room.
 * Everything else is decided by garbage collection (files/collect.h). */

enum { MSY_CSTORE_ADDED_SAFE_MS = 24 * 3600 * 1000 };
/* Marks a content as expendable, unless it is live or newly added. */
meshsync_status msy_cstore_demote(struct msy_cstore *store, const struct msy_content_root *root);
/* Drops a content's bytes and extents, unless it is newly added, pinned, held, needed, or live and
 * kept. */
meshsync_status msy_cstore_remove(struct msy_cstore *store, const struct msy_content_root *root);
/* Drops the chunks of an incomplete content, even if it is held. It stays in the fetch queue. */
meshsync_status msy_cstore_drop_partial(struct msy_cstore *store,
                                        const struct msy_content_root *root);
/* Drops a content even if it is held, and forgets its in-place copies, unless it was added again
 * after `replaced_ms` and awaits a commit. Packed bytes remain until compaction. Its dependants
 * first get files of their own, and its links and their patches go with it. */
meshsync_status msy_cstore_erase(struct msy_cstore *store, const struct msy_content_root *root,
                                 uint64_t replaced_ms);
/* Rewrites one pack that is half garbage, or with `all` has any. Returns E_END if there is none. */
meshsync_status msy_cstore_compact(struct msy_cstore *store, bool all);
/* Removes the packs that hold only garbage, or with `may_copy` those that are half garbage. */
meshsync_status msy_cstore_release_packs(struct msy_cstore *store, bool may_copy);
/* Evicts until the store is within its budget and the disk has its reserve. */
meshsync_status msy_cstore_trim(struct msy_cstore *store);
/* Compares the stamps of the in-place copies again, since a disk may have been remounted. */
meshsync_status msy_cstore_check_copies(struct msy_cstore *store,
                                        const struct msy_content_root *root);

/* Similar versions of a place are split into pieces, which they share. Reading works as before. */

enum {
    MSY_CSTORE_SPLIT_BYTES_MIN = 64 << 10, /* A smaller content has hardly a chunk to share. */
    MSY_CSTORE_OLD_MS = 7 * 24 * 3600 * 1000
};
enum msy_cstore_mark {
    MSY_CSTORE_OLD, /* A folder keeps this version, and gives up its file once it is split. */
    MSY_CSTORE_NOT_OLD,
    MSY_CSTORE_SNAPSHOT /* Of a folder's changing file. It may be split even while it is live. */
};
meshsync_status msy_cstore_mark(struct msy_cstore *store, const struct msy_content_root *root,
                                enum msy_cstore_mark mark);
/* Does a bounded amount of splitting, on one thread at a time. Returns E_END if there is none to
 * do, and E_BUSY if the rest must wait. `finished` gets a content that is now split, or zeros. */
meshsync_status msy_cstore_split(struct msy_cstore *store, struct msy_content_root *finished);

/* The same for keeping new versions as patches (links.h), which replaces splitting where it is
 * enabled. Both run on the same thread. */
meshsync_status msy_cstore_patch_step(struct msy_cstore *store, struct msy_content_root *finished);

/* Ordered rows for upper layers, batched with all other updates. A key starts with its owner's
 * byte: 'w' for the worker, 'f' and 's' for folders, 't' for transfers, 'k' for the cold tier and
 * 'c' for garbage collection. The getters replace what their buffers hold. */

meshsync_status msy_cstore_row_get(struct msy_cstore *store, meshsync_bytes key,
                                   struct msy_buf *value);
meshsync_status msy_cstore_row_put(struct msy_cstore *store, meshsync_bytes key,
                                   meshsync_bytes value);
/* Succeeds if the row does not exist. */
meshsync_status msy_cstore_row_delete(struct msy_cstore *store, meshsync_bytes key);
/* Gets the first row with `prefix` after `key`, which starts empty. `value` may be NULL. */
meshsync_status msy_cstore_row_next(struct msy_cstore *store, meshsync_bytes prefix,
                                    struct msy_buf *key, struct msy_buf *value);

#endif
