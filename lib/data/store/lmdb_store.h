/* SPDX-License-Identifier: Apache-2.0 */
/* Internal structures and functions shared by the files of the LMDB store. */
#ifndef MSY_STORE_LMDB_STORE_H
#define MSY_STORE_LMDB_STORE_H

#include <pthread.h>
#include <sys/types.h>

#include <lmdb.h>

#include "fs/lease.h"
#include "store/lmdb_page_check.h"
#include "store/prefetch.h"
#include "store/store_ops.h"

#define MSY_LMDB_DATA_NAME "data.mdb"
#define MSY_LMDB_LOCK_NAME "writer.lock"
/* Temporary name of a data file while a store is being created or shrunk. */
#define MSY_LMDB_NEW_NAME "new.mdb"
/* Temporary folder of the copy while a store is being converted. */
#define MSY_LMDB_CONVERT_NAME "converting"
/* Maximum number of read transactions kept for reuse. Each occupies a slot in LMDB's reader table.
 * Keeping more than one per reading thread would not help. */
#define MSY_LMDB_IDLE_MAX 32
/* Size of the writer's cache of validated pages. */
#define MSY_LMDB_VALIDATED 1024
/* Returned by a wrapped LMDB call if one of LMDB's assertions failed (lmdb_assert_recovery.c). */
#define MSY_LMDB_ASSERTED (-31999)
/* A damaged key may have misled a read. Unlike a damaged page, it does not break a transaction. */
#define MSY_LMDB_BAD_KEY (-31998)
/* LMDB's built-in tables: the free list and the main tree. The main tree holds the roots of the
 * other tables and the rows of the small tables (lmdb_small_tables.h). */
enum { MSY_LMDB_FREE = 0, MSY_LMDB_MAIN = 1 };

/* A reader's position in a B-tree: one page and index per level. Used by lmdb_checked_btree.c. */
struct msy_lmdb_position {
    struct msy_lmdb_txn *txn; /* Borrowed. NULL if the iterator uses an LMDB cursor. */
    uint64_t root;
    uint32_t table; /* MSY_TABLE_COUNT for the main tree. Also set with an LMDB cursor. */
    uint32_t depth;
    uint32_t cold_levels; /* This many of the lowest levels are too large to stay in the cache. */
    bool placed;          /* True if the cursor is on an entry. */
    uint32_t indexes[MSY_PAGE_DEPTH_MAX];
    const uint8_t *pages[MSY_PAGE_DEPTH_MAX];
};

struct msy_lmdb_iter {
    struct msy_store_iter head;
    MDB_cursor *cursor; /* Owned. NULL if the iterator is unused, or tracks its position in the
                           `way` member. */
    struct msy_lmdb_position way;
    struct msy_lmdb_iter *next; /* Next in its transaction's idle or spare list. */
    /* During a forward scan, the part of the next leaf page that is still to be prefetched, and the
     * share of each step. */
    const uint8_t *ahead;
    uint32_t ahead_bytes, step_bytes;
    uint64_t leaves_count; /* Leaf pages entered since the last seek. */
    uint64_t disk_reads;   /* For msy_store_reads_disk(). */
    bool steps;            /* True if `way` is on an entry of a table that has its own tree. */
};

/* The B-tree leaf page that the writer validated last, together with its ancestors. */
struct msy_lmdb_checked {
    const uint8_t *leaf; /* Address in the map, or NULL. */
    meshsync_bytes end;  /* The first key of the next leaf page's range, or NULL after the last. */
    uint32_t index;      /* The position of the last key in the leaf. */
    bool beside;         /* True if the adjacent leaves were validated too. */
    bool unordered;      /* True if an append after this leaf has failed. */
};

/* The branch entries that lead to the leaf pages of msy_store_prefetch_keys(). */
struct msy_lmdb_hints {
    const uint8_t *parents[MSY_STORE_PREFETCH_KEYS_MAX];
    uint32_t indexes[MSY_STORE_PREFETCH_KEYS_MAX];
    uint32_t next, count; /* The range that is still unused. */
    uint32_t warm_count;  /* Number of hints since a read from the disk was noticed. */
    uint64_t disk_reads;  /* For msy_store_reads_disk(). */
    /* The verified keys around the last missing key of STATE. `before` is NULL if there is none,
     * and `after` at the end of the table. */
    meshsync_bytes before, after;
};

struct msy_lmdb_txn {
    struct msy_store_txn head;
    struct msy_lmdb_store *store; /* Borrowed; outlives the transaction. */
    MDB_txn *txn;                 /* Owned. Reset while a read transaction is idle. */
    struct msy_lmdb_txn *pin;     /* The transaction that owns the shared `txn`, or NULL if this one
                                     owns it. */
    uint32_t users;               /* Atomic. Number of readers using `txn`, including this one. */
    struct msy_lmdb_txn *next;    /* Next in one of the store's lists. */
    struct msy_lmdb_iter *idle[MSY_TABLE_COUNT]; /* Owned. Closed iterators, kept for reuse. */
    struct msy_lmdb_iter *spare; /* Owned. Iterator objects without a cursor, left from write
                                    transactions. */
    uint32_t iters_open;
    /* Readers only. The meta page of the commit being read, and the cached roots of the trees used
     * so far. */
    struct msy_page_root root;
    struct msy_page_tree trees[MSY_TABLE_COUNT + 1];
    uint32_t trees_known;
    struct msy_lmdb_hints hints;
    struct msy_lmdb_checked checked[MSY_TABLE_COUNT + 1]; /* Writer only. Indexed like `trees`. */
    uint32_t puts_count; /* Writer only. Number of puts in STATE. */
    bool deleted;        /* Writer only. True once a row has been deleted. */
    uint64_t room_bytes; /* Writer only. Bytes that can be put before the used pages are
                            recounted. */
};

/* LMDB name of each table, or NULL if the table never has its own tree. */
extern const char *const msy_lmdb_table_names[MSY_TABLE_COUNT];

/* A copy of the LMDB meta page that the next commit will overwrite. */
struct msy_lmdb_root {
    uint8_t bytes[MSY_PAGE_ROOT_BYTES];
    uint64_t commit; /* The number of that commit. */
};

struct msy_lmdb_store {
    struct msy_store head;
    struct msy_alloc *alloc;         /* Borrowed. */
    MDB_env *env;                    /* Owned. */
    MDB_dbi tables[MSY_TABLE_COUNT]; /* The small tables have handles only if `apart` is true. */
    bool apart;                      /* True if each small table has its own tree (formats 1 and
                                        2). */
    uint64_t bytes_max;
    uint64_t page_bytes;
    struct msy_fs_lease lease;
    int lock_fd;        /* Holds the writer lock; -1 in a read-only store. */
    const uint8_t *map; /* Address of LMDB's map, or NULL if all reads go through LMDB. */
    /* The data file. A writer borrows LMDB's descriptor. A read-only store owns a separate one,
     * which holds its locks (lmdb_readers.c). */
    int data_fd;
    int barring_fd; /* Owned by a read-only store, or -1. Keeps writers before 0.6 out. */
    int readers_fd; /* Holds the writer's locks on lock.mdb; -1 in a read-only store. */
    struct msy_lmdb_txn *kept; /* Owned by the writer, newest first. These snapshots stop LMDB from
                                  reusing pages that other processes are reading. */

    pthread_mutex_t lock;       /* Guards the members from `shown` to `unmapped`. */
    struct msy_lmdb_txn *shown; /* Open snapshots that were announced to the writer with file
                                   locks. */
    struct msy_lmdb_txn *idle;  /* Owned. */
    uint32_t idle_count;
    uint32_t active_count; /* Number of open read transactions. */
    bool writing;
    bool unmapped; /* True if resizing the memory map failed. LMDB then has no map and must not be
                      used. */

    struct msy_lmdb_txn writer;    /* Used only by the writing thread. */
    _Atomic uint64_t reserved_end; /* Disk space is preallocated up to this file offset. */
    uint8_t *covered;              /* Owned. Scratch memory for page checks; NULL in a read-only
                                   store. */
    uint64_t validated[MSY_LMDB_VALIDATED]; /* Pages validated in the current write transaction. */
    struct msy_lmdb_root root_before;       /* Writer only. */
    atomic_bool root_failed;                /* True until `root_before` is on the disk again. */
    /* The low 32 bits of the last commit's number above its meta page's checksum, or 0. */
    _Atomic uint64_t own_commit;
    _Atomic uint64_t own_bytes; /* The length of the data file after that commit. */
    atomic_bool overwritten;
    bool has_private_table; /* True if LMDB's reader table is in memory instead of lock.mdb. */
    bool broken; /* Atomic. True if a write was interrupted, so the store must never write again. */

    struct msy_lmdb_checksum_cache
        *checksums; /* Atomic, owned. Checksum cache; NULL until first used. */

    bool lacked_lock; /* True if the writer had to create its lock file. */
    bool opened;      /* True if the store was opened successfully. */
    bool unsure; /* Atomic. If true, no clean-shutdown marker is written, so the next open checks
                    every page. */
};

/* Minimum map size. In a smaller map, the tables and the free list leave almost no pages for
 * data. */
enum { MSY_LMDB_MAP_BYTES_MIN = 1 << 18 };

/* True if the table's rows are in LMDB's main tree. */
static inline bool msy_lmdb_is_row(const struct msy_lmdb_store *store, enum msy_table table)
{
    return (msy_table_is_small(table) && !store->apart) || table == MSY_TABLE_RECENT;
}

/* True if the transaction reads pages with lmdb_checked_btree.c, not with LMDB. */
static inline bool msy_lmdb_walks(const struct msy_lmdb_txn *txn)
{
    return txn->head.mode == MSY_TXN_READ && txn->store->map != NULL;
}

/* LMDB 0.9 accesses its meta pages and reader table without barriers, so Arm may reorder those
 * accesses. gcc's thread sanitizer rejects atomic_thread_fence(). */
static inline void msy_lmdb_fence(void)
{
    __sync_synchronize();
}

/* Converts an LMDB result or errno value to a status. Success becomes MESHSYNC_OK. */
meshsync_status msy_lmdb_status(int result);

/*
 * Wrappers for the LMDB calls that touch pages. A corrupt store can make an LMDB assertion fail,
 * which normally aborts the process. The wrappers return MSY_LMDB_ASSERTED instead. After that
 * result a read transaction may continue or end, but a write transaction must never be used again.
 */
void msy_lmdb_guard_install(MDB_env *env);
int msy_lmdb_get(MDB_txn *txn, MDB_dbi table, MDB_val *key, MDB_val *value);
int msy_lmdb_put(MDB_txn *txn, MDB_dbi table, MDB_val *key, MDB_val *value, unsigned flags);
int msy_lmdb_del(MDB_txn *txn, MDB_dbi table, MDB_val *key);
int msy_lmdb_cursor_open(MDB_txn *txn, MDB_dbi table, MDB_cursor **cursor);
int msy_lmdb_cursor_renew(MDB_txn *txn, MDB_cursor *cursor);
int msy_lmdb_cursor_get(MDB_cursor *cursor, MDB_val *key, MDB_val *value, MDB_cursor_op op);
int msy_lmdb_cursor_put(MDB_cursor *cursor, MDB_val *key, MDB_val *value, unsigned flags);
int msy_lmdb_stat(MDB_txn *txn, MDB_dbi table, MDB_stat *stat);
int msy_lmdb_table_open(MDB_txn *txn, const char *name, unsigned flags, MDB_dbi *table);
/* Removes a table with all its rows. */
int msy_lmdb_drop(MDB_txn *txn, MDB_dbi table);
int msy_lmdb_commit(MDB_txn *txn);

/* lmdb_meta_page.c. Commits or aborts the writer's transaction. Returns an LMDB result, which is
 * EIO if the commit may be on the disk although it failed. */
int msy_lmdb_commit_checked(struct msy_lmdb_txn *txn);
/* Durably undoes such a commit, if there is one. No transaction may write until this returns 0. */
int msy_lmdb_root_restore(struct msy_lmdb_store *store);
/* Makes LMDB accept transactions again after it has failed to write a meta page. */
void msy_lmdb_clear_panic(struct msy_lmdb_store *store);
/* lmdb_page_buffers.c. Zeroes LMDB's spare page buffers. Needs a write transaction without changes.
 * Returns false if LMDB's structures are not the expected ones. */
bool msy_lmdb_wipe_buffers(struct msy_lmdb_store *store);
/* Records the data file's state after the writer has opened or changed it. */
void msy_lmdb_remember_file(struct msy_lmdb_store *store, uint64_t commit);
/* True if another program has changed that state. Safe on any thread, and reads no mapped page.
 * Without `checks_length`, it misses a truncation that spares the meta page. */
bool msy_lmdb_is_overwritten(struct msy_lmdb_store *store, bool checks_length);

/* Opens all tables in a transaction of its own. Sets *apart if the small tables have their own
 * trees. */
int msy_lmdb_open_tables(MDB_env *env, unsigned txn_flags, MDB_dbi *tables, bool *apart);

/* Preallocates disk space for `need` bytes in addition to the `used` bytes. Returns how many more
 * bytes fit in the preallocated space. If `removes` is set, the result includes the space set aside
 * for deleting data. */
uint64_t msy_lmdb_disk_reserve(struct msy_lmdb_store *store, uint64_t used, uint64_t need,
                               bool removes);
/* Returns how many more bytes fit on the disk. Nothing is preallocated, so other programs may still
 * take the space. If `removes` is set, the result includes half of the space set aside for deleting
 * data. */
uint64_t msy_lmdb_disk_left(const struct msy_lmdb_store *store, uint64_t used, bool removes);
/* Diagnoses a commit that failed before its meta page was written. LMDB reports a full disk as EIO,
 * so this function returns ENOSPC if little space is free. */
int msy_lmdb_disk_why(struct msy_lmdb_store *store, int result);
/* Returns excess preallocated space to the disk. No thread may write to the B-tree meanwhile. */
void msy_lmdb_disk_trim(struct msy_lmdb_store *store, bool closes);

/* Like msy_store_reserve(), for a writer that fills a large table in key order. No tree search is
 * needed if the row directly follows the previous one. */
meshsync_status msy_lmdb_put_next(struct msy_store_iter *iter, meshsync_bytes key, size_t value_len,
                                  enum msy_put_mode mode, uint8_t **value);

/* Removes a table that has its own tree, with all its rows. */
meshsync_status msy_lmdb_remove(struct msy_store_txn *txn, enum msy_table table);
/* Gets the size of all used pages, as the transaction sees it. */
meshsync_status msy_lmdb_used_bytes(struct msy_lmdb_txn *txn, uint64_t *used);

/* Removes the copies that an interrupted shrink or conversion has left. */
void msy_lmdb_remove_copies(int folder_fd);

/* Copies the store and checks each page. `turn` keeps writers out, and is unlocked as soon as the
 * copy has its snapshot. */
meshsync_status msy_lmdb_copy(struct msy_store *store, int fd, pthread_mutex_t *turn,
                              meshsync_error *error);

/* lmdb_checked_btree.c: replacements for LMDB's read functions that do not trust the pages. */
int msy_tree_get(struct msy_lmdb_iter *iter, MDB_val *key, MDB_val *value, MDB_cursor_op op);
int msy_tree_seek(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *key,
                  meshsync_bytes *value);
/* Implements msy_store_prefetch_keys(). */
void msy_lmdb_prefetch(struct msy_store_txn *txn, const meshsync_bytes *keys, size_t count);
/* Implements msy_store_look(). */
meshsync_status msy_lmdb_look(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes *value, struct msy_store_neighbours *beside);
/* Positions `way` at the root of a table, or of the main tree if `table` is MSY_TABLE_COUNT. */
int msy_tree_enter(struct msy_lmdb_txn *txn, unsigned table, struct msy_lmdb_position *way);
const struct msy_page_tree *msy_tree_of(struct msy_lmdb_txn *txn, unsigned table);
/*
 * The writer reads through LMDB, which trusts its pages. Before a key is changed,
 * msy_tree_validate() therefore validates the committed pages that lead to it. If `beside` is set,
 * it also validates the neighbouring pages, which a delete may merge. Call msy_tree_begin_write()
 * at the start of the transaction.
 */
int msy_tree_begin_write(struct msy_lmdb_txn *txn);
int msy_tree_validate(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *key, bool beside);
/* lmdb_map_address.c. Finds the address of LMDB's map. Call it whenever the map has changed. */
void msy_tree_map(struct msy_lmdb_store *store);
/* Reads the root page of a snapshot that just began. */
int msy_tree_begin(struct msy_lmdb_txn *txn);

/* Verifies the key of the row at `way`. */
int msy_tree_check_key(struct msy_lmdb_txn *txn, const struct msy_lmdb_position *way,
                       const struct msy_store_row *row);
/* Repeats a search in the committed tree with all checks. Returns `result` if they pass. */
int msy_tree_check_search(struct msy_lmdb_txn *txn, unsigned table, const MDB_val *key, int result);
/* These verify the current row, which the caller skips. The second then moves to the one before. */
int msy_lmdb_iter_check(struct msy_lmdb_iter *iter, const MDB_val *key, const MDB_val *value);
int msy_lmdb_iter_back(struct msy_lmdb_iter *iter, MDB_val *key, MDB_val *value);
/* Moves an iterator, through either its LMDB cursor or lmdb_checked_btree.c. */
int msy_lmdb_iter_get(struct msy_lmdb_iter *iter, MDB_val *key, MDB_val *value, MDB_cursor_op op);

/* lmdb_checksum_cache.c */
bool msy_lmdb_checksum_ok(struct msy_store_txn *txn, const struct msy_store_part *part);
void msy_lmdb_checksum_cache_free(struct msy_lmdb_store *store);

/*
 * lmdb_readers.c: support for readers in other processes. A reader calls
 * msy_lmdb_announce_opening() to protect all commits with a file lock while it opens the store. The
 * function returns false if locking fails. msy_lmdb_announce_opened() then keeps only the lock that
 * shows that a reader exists.
 */
bool msy_lmdb_announce_opening(struct msy_lmdb_store *store, int folder_fd);
void msy_lmdb_announce_opened(const struct msy_lmdb_store *store);
/* Asks the writer to flush each commit, or withdraws the request. Returns false if it cannot. */
bool msy_lmdb_want_flushes(const struct msy_lmdb_store *store, bool wants);
/* msy_lmdb_announce() sets a file lock that tells the writer which commit a snapshot reads. It
 * returns false if a newer commit was made in the meantime. msy_lmdb_withdraw() releases the
 * lock. */
bool msy_lmdb_announce(struct msy_lmdb_txn *txn);
void msy_lmdb_withdraw(struct msy_lmdb_txn *txn);
/* msy_lmdb_pin_readers() stops LMDB from reusing pages that other processes are reading. The writer
 * calls it before each write transaction. msy_lmdb_unpin_all() allows the pages to be reused
 * again. */
meshsync_status msy_lmdb_pin_readers(struct msy_lmdb_store *store);
void msy_lmdb_unpin_all(struct msy_lmdb_store *store);
/* Replaces LMDB's process locks on its reader table with open file description locks. Call this
 * after the first transaction. */
bool msy_lmdb_hold_table(struct msy_lmdb_store *store, int folder_fd);
/* Keeps all users of lock.mdb out until the store closes. Returns false if there is one. */
bool msy_lmdb_bar_table(struct msy_lmdb_store *store, int folder_fd);
/* True if another process has a snapshot of this commit. */
bool msy_lmdb_is_read(const struct msy_lmdb_store *store, uint64_t commit);
/* True if another process has the store open for reading. */
bool msy_lmdb_has_any_readers(const struct msy_store *store);
/* True if such a process needs each commit in the B-tree. */
bool msy_lmdb_has_readers(const struct msy_store *store);
/* True if a reader of an earlier release does, as all of releases 0.1 and 0.2 do. */
bool msy_lmdb_has_oldest_readers(const struct msy_store *store);
/* Prevents readers from opening this data file until the store is closed. Returns 0 on success,
 * EAGAIN if a reader has the file open, or another errno value. Readers of release 0.1 are
 * detected but cannot be locked out. */
int msy_lmdb_bar_readers(const struct msy_lmdb_store *store);
/* True if a reader of releases 0.2 to 0.5 holds its lock on this data file. */
bool msy_lmdb_has_earlier_locks(int data_fd);
/* Implements msy_store_commit_alone(). `txn` belongs to the journaled store above this one. */
meshsync_status msy_lmdb_commit_alone(struct msy_store *store, struct msy_store_txn *txn);

/* Returns the number of the commit that a transaction reads. Used by the journaled store. */
uint64_t msy_lmdb_txn_id(const struct msy_store_txn *txn);
/* Creates another read transaction that shares the same MDB_txn. */
meshsync_status msy_lmdb_share(struct msy_store_txn *txn, struct msy_store_txn **out);
/* True if there was no commit since the transaction began. */
bool msy_lmdb_is_newest(const struct msy_store_txn *txn);
/* Returns an identifier for a commit, or 0 if its meta page cannot be read. Unlike the commit
 * number, the identifier differs between stores. */
uint64_t msy_lmdb_commit_id(struct msy_store *store, uint64_t commit);
/* Gets the statistics of this snapshot. */
meshsync_status msy_lmdb_snapshot_stats(struct msy_store_txn *txn, struct msy_store_stats *stats);

/* Implements `move` for any cursor. */
meshsync_status msy_lmdb_move_slowly(struct msy_store_iter *iter, enum msy_store_move move,
                                     meshsync_bytes key, meshsync_bytes *found_key,
                                     meshsync_bytes *value);
/* lmdb_scan.c: the same, with a fast path for a reader's forward steps. */
meshsync_status msy_lmdb_move(struct msy_store_iter *iter, enum msy_store_move move,
                              meshsync_bytes key, meshsync_bytes *found_key, meshsync_bytes *value);

extern const struct msy_store_ops msy_lmdb_ops;
/* Closes the store and frees its resources. Also accepts a store without an environment. */
void msy_lmdb_close(struct msy_store *store);

#endif
