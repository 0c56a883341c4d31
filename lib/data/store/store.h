/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store: ordered key-value tables with one writer and many snapshot readers. There are two
 * implementations, LMDB and an in-memory store for the simulator. Both pass the same test suite
 * (tests/conform).
 *
 * Only one write transaction can be open at a time, and it must begin and end on the same thread.
 * Any number of read transactions can be open, but each may be used by only one thread at a time.
 * Returned keys and values are valid until the transaction ends. In a write transaction, the next
 * put or delete also invalidates them. A loop that reads much must call msy_store_release().
 */
#ifndef MSY_STORE_STORE_H
#define MSY_STORE_STORE_H

#include <stdbool.h>

#include <meshsync/types.h>

#include "base/alloc.h"

/* Format versions of the tables (docs/internals/storage.md), and the keys of MSY_TABLE_META that
 * the store itself reads. */
enum {
    MSY_SCHEMA_VERSION = 4,    /* The layout to which store/format_upgrade.h converts. */
    MSY_SCHEMA_VERSION_MAX = 5 /* The same layout with MSY_META_NEEDS. */
};
#define MSY_META_FORMAT "format" /* be32 */
#define MSY_META_NEEDS "needs"   /* be32: enum msy_need, in log/store_version.h. */
#define MSY_META_FORKS "forks"   /* be64: number of forks found; see log/lookup_forks.c. */
#define MSY_META_TIMED                                                                             \
    "timed" /* u8, set to 1 if any value has an expiry time; see log/ttl_queue.h. */
enum { MSY_META_NEEDS_COMPACTED = 1, MSY_META_NEEDS_EXCLUDED = 2, MSY_META_NEEDS_ENCRYPTED = 256 };
enum { MSY_STORE_SECRET_BYTES = 32 };

/* The table numbers are part of the disk format, so add new tables only at the end. META, SPACES,
 * CLOCK, HEADS, DIGEST and RECENT are called the small tables. Their rows are stored together in
 * one B-tree. */
enum msy_table {
    MSY_TABLE_META = 0,     /* name -> value */
    MSY_TABLE_SPACES = 1,   /* space number -> descriptor */
    MSY_TABLE_NAMES = 2,    /* collection names and auxiliary rows; see log/schema.h */
    MSY_TABLE_LOG = 3,      /* log sequence number (LSN) -> log record */
    MSY_TABLE_BY_ACTOR = 4, /* (space, actor, seq, hash prefix) -> LSN */
    MSY_TABLE_STATE = 5,    /* (space, collection, path) -> current state of the path */
    MSY_TABLE_CLOCK = 6,    /* (space, actor) -> the actor's latest change */
    MSY_TABLE_HEADS = 7,    /* (space, actor) -> a change that no other change depends on */
    MSY_TABLE_KILLS = 8,    /* ids of ops that were overwritten before they arrived */
    MSY_TABLE_DIGEST = 9,   /* (space, collection) -> digest of the current ops */
    MSY_TABLE_PEERS = 10,   /* (space, device) -> version vectors last shared with the peer */
    MSY_TABLE_RECENT = 11,  /* format 3 only: the newest rows of BY_ACTOR */
    MSY_TABLE_COUNT = 12
};

/* Maximum number of corrupt log records that the store tracks. */
#define MSY_STORE_DAMAGED_MAX 16u

enum msy_txn_mode { MSY_TXN_READ = 0, MSY_TXN_WRITE = 1 };
enum msy_put_mode {
    MSY_PUT_ANY = 0,
    MSY_PUT_APPEND = 1 /* The key must sort last in the table, or the put fails with E_INVALID. Not
                          for small tables. */
};

struct msy_store;      /* Opaque. */
struct msy_store_txn;  /* Opaque. */
struct msy_store_iter; /* Opaque. */

struct msy_store_stats {
    uint64_t map_bytes;  /* Address space reserved. */
    uint64_t used_bytes; /* Pages in use, in bytes. */
    uint64_t bytes_max;  /* Limit that the writer enforces. */
    uint64_t entries[MSY_TABLE_COUNT];
    uint64_t readers_count; /* Reader slots in use, including those kept for reuse. */
    uint64_t last_txn_id;
    /* Encrypted stores: the size of the page cache, and the most that a transaction has pinned. */
    uint64_t cached_bytes, pinned_bytes_peak;
    bool usage_only; /* Set by msy_store_get_usage(), to skip counting entries. */
};

/* What a writer does if the journal has lost acknowledged commits. See store/journal_damage.h. */
enum msy_store_loss {
    MSY_LOSS_REFUSE = 0, /* Return E_STORE_CORRUPT. For an index that can be rebuilt. */
    MSY_LOSS_AT_END = 1, /* Record the loss and go on, unless intact records follow the damage. */
    MSY_LOSS_SALVAGE = 2 /* Give up those records too. */
};

struct msy_store_options {
    struct msy_alloc *alloc;
    const char *path;     /* Folder. Created with mode 0700 if missing, unless read_only. */
    uint64_t map_bytes;   /* Address space to reserve. */
    uint64_t bytes_max;   /* Size limit. When the store is over 95% full, puts return E_STORE_FULL
                             but deletes work. */
    uint32_t readers_max; /* Reader slots. */
    /* Number of small commits before the store creates a journal. Creating the journal takes as
     * long as several commits, so a process that writes only once is faster without one. */
    uint32_t direct_count;
    bool read_only;
    /* The key of an encrypted store (MSY_STORE_SECRET_BYTES), or NULL for a plain one. It is used
     * only while opening, and several stores may share it. */
    const uint8_t *key;
    /* See msy_store_check_pins(). The page cache takes a quarter as much. 0 selects 256 MiB. */
    uint64_t pinned_bytes_max;
    enum msy_store_loss loss;
    /* Sleeps for about 10 ms, while a reader that cannot open the journal waits for a flush. If it
     * is NULL, such a reader fails at once. */
    void (*pause)(void);
    bool has_leaves; /* Each value of STATE starts with a CRC32C of its key and its other bytes. */
};

/* Gets the version of the LMDB library. */
void msy_store_library(int *major, int *minor, int *patch);
/* Returns E_UNSUPPORTED if that version has another file format. Opening a store checks it too. */
meshsync_status msy_store_check_library(meshsync_error *error);

/*
 * Opens a store on disk. Returns E_STORE_LOCKED if another writer, in this or another process, has
 * the store open. Writers hold an advisory lock on a file next to the data. Any number of read-only
 * stores can be open alongside the writer. Returns E_STORE_CORRUPT if the files are not a valid
 * store. Returns E_SECRET if the key is missing or wrong, or is given for a plain store with rows.
 */
meshsync_status msy_store_open_lmdb(const struct msy_store_options *options,
                                    struct msy_store **store, meshsync_error *error);
/* Returns true if a writer has the store in this folder open. Sets *pid to its process id, or to 0
 * if the writer is of release 0.1 or 0.2. */
bool msy_store_find_writer(int folder_fd, int32_t *pid);
/* True in a gVisor sandbox if a writer outside it has the store open, or ended without closing it.
 * The sandbox sees no locks of the host, so it cannot tell which. */
bool msy_store_may_have_host_writer(int folder_fd);
/* Shrinks a store's file by removing its free pages. Returns E_STORE_LOCKED if a writer or a reader
 * has the store open. `key` is as in the options. */
meshsync_status msy_store_shrink(struct msy_alloc *alloc, const char *folder, const uint8_t *key,
                                 uint64_t *freed_bytes, meshsync_error *error);
/* Replaces the data file of a writable store in `folder` by a compact copy that is encrypted with
 * `key`, or is plain if `key` is NULL. Takes bounded memory. After a crash the folder has the old
 * file or the new one. Afterwards, even on failure, the store may only be closed; until then it
 * keeps other writers out. Returns E_STORE_LOCKED if a reader has the store open. */
meshsync_status msy_store_convert(struct msy_store *store, const char *folder, const uint8_t *key,
                                  meshsync_error *error);
typedef meshsync_status (*msy_store_edit_fn)(void *user, struct msy_store *store);
/* Like msy_store_shrink(), but first calls `edit` with the store, and refills all pages. */
meshsync_status msy_store_rewrite(struct msy_alloc *alloc, const char *folder, const uint8_t *key,
                                  msy_store_edit_fn edit, void *user, meshsync_error *error);
bool msy_store_is_encrypted(const struct msy_store *store);
/* Opens a store in memory, for the simulator. A simulated crash aborts any open transaction, but
 * committed data survives. */
meshsync_status msy_store_open_memory(struct msy_alloc *alloc, struct msy_store **store,
                                      meshsync_error *error);
/* True if the store was not closed cleanly, or if its file has changed since it was closed. */
bool msy_store_is_suspect(const struct msy_store *store);
/* Closes a store. All transactions must have ended. Accepts NULL. */
void msy_store_close(struct msy_store *store);

/* Begins a transaction. For a write transaction, returns E_BUSY if another one is open, and
 * E_READ_ONLY if the store is read-only. */
meshsync_status msy_store_begin(struct msy_store *store, enum msy_txn_mode mode,
                                struct msy_store_txn **txn);
/* Commits a transaction. The transaction ends even on failure. The changes are durable when this
 * returns MESHSYNC_OK. */
meshsync_status msy_store_commit(struct msy_store_txn *txn);
/* The same, while no process of a release before 0.6 can open the store. Commits nothing and
 * returns E_STORE_VERSION if one has it open. */
meshsync_status msy_store_commit_alone(struct msy_store_txn *txn);
/* Aborts a transaction. Accepts NULL. */
void msy_store_abort(struct msy_store_txn *txn);

/* Lets the transaction's later puts use the reserve, which is the last 5% of the size limit. Meant
 * for transactions that remove more than they add, so that a full store can be emptied. */
void msy_store_use_reserve(struct msy_store_txn *txn);
/* Estimates how many bytes a transaction can add. The estimate includes half of the space that is
 * reserved for deleting data. */
uint64_t msy_store_spare(struct msy_store_txn *txn);
/* Returns the bytes that ordinary writes can add before they reach the size limit or fill the disk.
 * The reserve is not included. Returns UINT64_MAX for a store in memory. */
uint64_t msy_store_free_bytes(struct msy_store_txn *txn);
/* Hints that a write transaction will change many adjacent rows. The store then bypasses the
 * memtable and writes the rows directly to the B-tree. This is cheaper per row, and leaves nothing
 * to flush later. */
void msy_store_expect_many(struct msy_store_txn *txn);
/* Makes a read transaction poll the thread's interrupt handler, so that its reads may fail with
 * E_CANCELLED. The caller must hold no lock while it reads. */
void msy_store_allow_interrupt(struct msy_store_txn *txn);
/* A read normally fails if a damaged row may have misled it. Code that counts, repairs or deletes
 * such rows turns that off. Returns the previous setting. */
bool msy_store_accept_damage(struct msy_store_txn *txn, bool accepts);
/* Makes all later calls on the transaction fail with `status`. */
void msy_store_fail(struct msy_store_txn *txn, meshsync_status status);
/* For the backends: counts a read, and returns true if it must fail with txn->failed. */
bool msy_store_read_fails(struct msy_store_txn *txn);

/* Gets a value. Returns E_NOT_FOUND if the key does not exist. Corruption is never reported as
 * E_NOT_FOUND. */
meshsync_status msy_store_get(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes *value);

/* Gets range->len bytes from offset range->at of a value in LOG or STATE, or as many as it has. An
 * encrypted store decrypts only those. */
struct msy_store_range {
    size_t at, len;
    size_t total; /* Receives the length of the whole value. */
};
meshsync_status msy_store_get_range(struct msy_store_txn *txn, enum msy_table table,
                                    meshsync_bytes key, struct msy_store_range *range,
                                    meshsync_bytes *bytes);

/*
 * A transaction of an encrypted store pins the pages that it has decrypted. To bound them:
 *
 *     const uint32_t mark = msy_store_mark(txn);
 *     while (...) {
 *         msy_store_release(txn, mark);
 *
 * A release ends the validity of all that was read after the mark, except the current rows of open
 * cursors. Mark 0 is the start of the transaction. Both calls are cheap enough for every row, and
 * do nothing on a plain store.
 */
uint32_t msy_store_mark(const struct msy_store_txn *txn);
void msy_store_release(struct msy_store_txn *txn, uint32_t mark);
/* Changes whenever a release frees pages. A cache of pointers into the store compares it. */
uint64_t msy_store_releases(const struct msy_store_txn *txn);
/* Returns E_LIMIT if the transaction pins more than pinned_bytes_max. Call it before a read whose
 * release is up to the application. No operation thus fails halfway for this limit. */
meshsync_status msy_store_check_pins(const struct msy_store_txn *txn, meshsync_error *error);
/* True if the transaction's store is encrypted, so that a read costs in proportion to its size. */
bool msy_store_decrypts(const struct msy_store_txn *txn);

/* A row next to a missing key. key.data is NULL if there is no such row. */
struct msy_store_row {
    meshsync_bytes key, value;
};
struct msy_store_neighbours {
    struct msy_store_row before, after; /* The adjacent rows on disk, whose keys may be corrupt. */
    /* The memtable's first row at or after the key. This is a put or delete that has not been
     * flushed yet. */
    struct msy_store_row newer;
};
/* Like msy_store_get(), but on E_NOT_FOUND also gets the rows next to the key, at almost no extra
 * cost. Returns E_INVALID for tables other than LOG and STATE. */
meshsync_status msy_store_look(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                               meshsync_bytes *value, struct msy_store_neighbours *beside);

/* A range of missing keys that a lookup has found. Its owner must clear `verified` before using
 * it with another transaction or table. */
enum { MSY_STORE_GAP_KEY_BYTES = 96 };
struct msy_store_gap {
    uint8_t from[MSY_STORE_GAP_KEY_BYTES];
    size_t from_len;
    meshsync_bytes to; /* The next key that exists, or NULL. */
    uint64_t changes_count, releases;
    struct msy_store_neighbours beside;
    bool verified; /* Cleared by each search. The owner sets it if the neighbours are intact. */
};
/* Like msy_store_look(), but answers from `gap` if it is verified and has the key, and otherwise
 * updates `gap`. A run of new keys in ascending order thus costs one search. */
meshsync_status msy_store_look_ahead(struct msy_store_txn *txn, enum msy_table table,
                                     meshsync_bytes key, meshsync_bytes *value,
                                     struct msy_store_gap *gap);

/*
 * Puts a row. Keys have 1 to 511 bytes, but at most 500 in small tables and 490 in BY_ACTOR. Values
 * have up to 16 MiB and must not point into this transaction's data.
 *
 * E_STORE_FULL leaves the transaction unchanged, so it can still delete and commit. After a failure
 * that breaks the transaction, all later calls return the same error. That includes the commit,
 * which then writes nothing.
 */
meshsync_status msy_store_put(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes value, enum msy_put_mode mode);
/* Like msy_store_put(), for a value that consists of two parts. */
meshsync_status msy_store_put_parts(struct msy_store_txn *txn, enum msy_table table,
                                    meshsync_bytes key, meshsync_bytes head, meshsync_bytes tail,
                                    enum msy_put_mode mode);
/* Puts a row with an uninitialized value of value_len bytes. The caller must fill the value before
 * the next call. Works only for the LOG and STATE tables, whose values have their own checksums.
 * Returns E_INVALID for other tables. */
meshsync_status msy_store_reserve(struct msy_store_txn *txn, enum msy_table table,
                                  meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                  uint8_t **value);
/* Deletes a row. Returns E_NOT_FOUND if it does not exist. */
meshsync_status msy_store_del(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key);

/*
 * Opens a cursor, which must be closed before its transaction ends. The keys and values that it
 * returns point into the store. On a new cursor, msy_store_next() gets the first entry and
 * msy_store_prev() the last. A seek or step past either end returns E_END, and so do all further
 * steps until the next seek. After a put or delete, seek again before stepping, or the step returns
 * E_STATE.
 */
meshsync_status msy_store_iter_open(struct msy_store_txn *txn, enum msy_table table,
                                    struct msy_store_iter **iter);
void msy_store_iter_close(struct msy_store_iter *iter);
/* Promises that the caller verifies each leaf that a step returns, so the store need not. */
void msy_store_skip_step_checks(struct msy_store_iter *iter);
/* Moves to the first entry at or after `key`. An empty key means the start of the table. */
meshsync_status msy_store_seek(struct msy_store_iter *iter, meshsync_bytes key,
                               meshsync_bytes *found_key, meshsync_bytes *value);
/* Moves to the last entry before `key`. An empty key means the end of the table. */
meshsync_status msy_store_seek_before(struct msy_store_iter *iter, meshsync_bytes key,
                                      meshsync_bytes *found_key, meshsync_bytes *value);
meshsync_status msy_store_next(struct msy_store_iter *iter, meshsync_bytes *key,
                               meshsync_bytes *value);
meshsync_status msy_store_prev(struct msy_store_iter *iter, meshsync_bytes *key,
                               meshsync_bytes *value);

/* A scan of the rows whose keys start with a prefix. Set txn, table, prefix and optionally `from`,
 * and zero the other members. */
struct msy_store_each {
    struct msy_store_txn *txn;
    enum msy_table table;
    meshsync_bytes prefix;     /* Borrowed until the scan ends. */
    meshsync_bytes from;       /* First key to visit, or empty to start at the prefix. Borrowed. */
    meshsync_bytes key, value; /* The current row. */
    meshsync_status status;    /* Set by the loop body. Any status but OK ends the scan. */
    struct msy_store_iter *iter;
    bool releases; /* Set it to call msy_store_release() before each row. */
    uint32_t mark;
};
/*
 * Advances a scan to its next row. Typical use:
 *
 *     while (msy_store_each(&row)) {
 *         row.status = use(row.key, row.value);
 *     }
 *     return row.status;
 *
 * Do not leave the loop with break or return, because the call that returns false closes the
 * cursor. To stop early, set row.status to E_END, which is then reset to OK.
 */
bool msy_store_each(struct msy_store_each *row);

/* The log record from which a reader last took a payload. See log/record_slices.c. */
struct msy_store_recent {
    uint64_t lsn;          /* 0 if there is none. */
    meshsync_bytes change; /* Only its start, if the store is encrypted. */
    size_t change_len;
};
/* Returns NULL for a writer. The store clears the record when its bytes become invalid. */
struct msy_store_recent *msy_store_recent(struct msy_store_txn *txn);
/* Starts reading mapped bytes, but only if the thread has lately read from a disk. */
void msy_store_prefetch_cold(struct msy_store_txn *txn, meshsync_bytes bytes);

meshsync_status msy_store_get_stats(struct msy_store *store, struct msy_store_stats *stats);
/* Like msy_store_get_stats(), but does not set `entries`. This is faster, because counting the
 * entries visits every row of the memtable. */
meshsync_status msy_store_get_usage(struct msy_store *store, struct msy_store_stats *stats);
/* Writes a consistent, compact copy of the store to an open file while writers continue. Returns
 * E_UNSUPPORTED for an in-memory store, E_READ_ONLY for a read-only store, and E_STORE_CORRUPT if a
 * page is corrupt. */
meshsync_status msy_store_copy(struct msy_store *store, int fd, meshsync_error *error);
/* Frees the reader slots of dead processes, and sets *freed to the number of slots freed. */
meshsync_status msy_store_sweep_readers(struct msy_store *store, uint32_t *freed);

/* Returns a view of a read transaction that omits the memtable. The view shows only the data on
 * disk, which is the data that can be corrupt. It is valid until txn ends. */
struct msy_store_txn *msy_store_on_disk(struct msy_store_txn *txn);

/*
 * Begins another read transaction on the same snapshot as txn, for use by another thread. No other
 * thread may use txn during the call. The two transactions may end in either order. Returns
 * E_UNSUPPORTED for an in-memory store, or if the store's pages are larger than the system's.
 */
meshsync_status msy_store_share(struct msy_store_txn *txn, struct msy_store_txn **out);
/* True if a read transaction sees all commits. Returns false if the store cannot tell. */
bool msy_store_is_newest(struct msy_store_txn *txn);

/* Starts reading a part of a value from the disk, if it spans many pages. Does not wait. */
void msy_store_prefetch(meshsync_bytes bytes);

/* Does one short step of refilling sparse pages, if enough rows were deleted to make that worth it.
 * If it sets *worked, commit the transaction and call it again. After an error, only abort. */
meshsync_status msy_store_repack(struct msy_store_txn *txn, struct msy_alloc *alloc, bool *worked);

/* Lowers the size at which a store from msy_store_open_lmdb() flushes its memtable. This also
 * bounds the pages that a flush holds in memory. Call it before the first write. */
void msy_store_limit_memtable(struct msy_store *store, uint64_t bytes);

/* Flushes the memtable to the B-tree, which speeds up reads. Call this when there have been no
 * writes for a while. */
meshsync_status msy_store_flush(struct msy_store *store);

/* If status is E_STORE_CORRUPT, adds the log record at lsn to the list of corrupt records. Returns
 * status. Safe on any thread. If the list is full, the record is added when it is next read. */
meshsync_status msy_store_suspect(struct msy_store_txn *txn, uint64_t lsn, meshsync_status status);
/* Gets the LSNs of the corrupt records and returns their number. Safe on any thread. */
uint32_t msy_store_damaged(struct msy_store *store, uint64_t lsns[MSY_STORE_DAMAGED_MAX]);
bool msy_store_is_damaged(struct msy_store *store, uint64_t lsn);
/* Part of the log record at lsn, with its expected CRC32C. */
struct msy_store_part {
    uint64_t lsn;
    meshsync_bytes bytes;
    uint32_t crc;
};
/* True if a part of a log record has a valid checksum. For a large part on disk, the result is
 * cached. The checksum is then computed on the first read after the store is opened, and on one
 * read in 64 afterwards. */
bool msy_store_checksum_ok(struct msy_store_txn *txn, const struct msy_store_part *part);
/* Removes a record from the list of corrupt records, because it was repaired or proved intact. */
void msy_store_repaired(struct msy_store *store, uint64_t lsn);

/* True if any actor's history in this store has forked (log/history.h). This flag is cached after
 * the first read, as are the three flags below. */
bool msy_store_forked(struct msy_store_txn *txn);
/* Sets the flag that msy_store_forked() reads. Call this before writing the first fork. */
void msy_store_set_forked(struct msy_store_txn *txn);

/* Get and set the flag "the store has excluded changes" (log/excluded.h). */
bool msy_store_has_excluded(struct msy_store_txn *txn);
void msy_store_set_excluded(struct msy_store_txn *txn);

/* Get and set the flag "some values have an expiry time" (log/ttl_queue.h). */
bool msy_store_timed(struct msy_store_txn *txn);
void msy_store_set_timed(struct msy_store_txn *txn);
/* Returns the writing process's cached msy_store_timed() flag, without a transaction. */
bool msy_store_known_timed(struct msy_store *store);

/* Get and set the flag "the store has compacted changes" (log/compact_progress.h). */
bool msy_store_has_compacted(struct msy_store_txn *txn);
void msy_store_set_compacted(struct msy_store_txn *txn);

/* Reads the store's four feature flags into the writing process's cache. A read error is thus
 * reported here, instead of going unnoticed in a later query of a flag. */
meshsync_status msy_store_load_flags(struct msy_store_txn *txn);
/* Returns a counter that increases with every write transaction that compacts, even an aborted
 * one. */
uint64_t msy_store_compactions(const struct msy_store *store);

/* Adds to the statistic `damage`, and returns its new value. Safe on any thread. */
uint64_t msy_store_count_damage(struct msy_store *store, uint64_t count);
/* Asks the writer to verify a space, because its state may not match its log. Safe on any thread.
 * Only one space can be flagged at a time. A request for a second space is dropped, and is repeated
 * when the problem is next detected. */
void msy_store_flag_space(struct msy_store *store, uint32_t space);
/* If status is E_STORE_CORRUPT, asks the writer to verify the space that `key` belongs to. `key` is
 * a key of the STATE table. Returns status. */
meshsync_status msy_store_flag_leaf(struct msy_store_txn *txn, meshsync_bytes key,
                                    meshsync_status status);
/* Returns the space that is flagged for verification, or 0 if there is none. */
uint32_t msy_store_flagged_space(struct msy_store *store);
void msy_store_unflag_space(struct msy_store *store, uint32_t space);
/* True if this space is flagged for verification. */
bool msy_store_is_flagged(const struct msy_store_txn *txn, uint32_t space);

/* Faults that a memory store can simulate. */
enum msy_store_fault {
    MSY_STORE_FAULT_NONE = 0,
    MSY_STORE_FAULT_FULL = 1,      /* Puts return E_STORE_FULL. */
    MSY_STORE_FAULT_COMMIT_IO = 2, /* Commits return E_IO and change nothing. */
};
void msy_store_memory_fault(struct msy_store *store, enum msy_store_fault fault);
/* For tests: simulates a crash after a countdown. `actions` counts puts, deletes and commits. The
 * operation that reaches the count, and all later ones, return E_IO. A count of 0 disables the
 * crash. */
void msy_store_memory_fail_at(struct msy_store *store, uint64_t actions);
/* True if the simulated crash has happened. */
bool msy_store_memory_failed(struct msy_store *store);
/* Memory store only: delays the next commit, as if the disk were still syncing. The delayed commit
 * is invisible and blocks further writes. msy_store_memory_land() completes it, and
 * msy_store_memory_lose() discards it. */
void msy_store_memory_hold(struct msy_store *store);
void msy_store_memory_land(struct msy_store *store);
void msy_store_memory_lose(struct msy_store *store);
/* Creates a second memory store with the content of the last commit, to simulate a clone or a
 * backup. */
meshsync_status msy_store_memory_clone(struct msy_store *store, struct msy_store **clone);

#endif
