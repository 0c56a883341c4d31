/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The store: named ordered tables of bytes under one writer and many snapshot readers. Two
 * implementations pass the same suite (tests/conform): LMDB, and memory for the simulator.
 *
 * One write transaction at a time, begun and ended on one thread. Any number of read transactions,
 * each used by one thread at a time. Bytes that get and cursors return are valid until the
 * transaction ends; in a write transaction until its next put or del.
 */
#ifndef MSY_STORE_STORE_H
#define MSY_STORE_STORE_H

#include <stdbool.h>

#include <meshsync/types.h>

#include "base/alloc.h"

/* The format of the tables (docs/internals/storage.md), and rows of MSY_TABLE_META that the store
 * itself reads. */
enum {
    MSY_SCHEMA_VERSION = 4,    /* Of new stores. */
    MSY_SCHEMA_VERSION_MAX = 5 /* Of stores that need more; see log/excluded.h. */
};
#define MSY_META_FORMAT "format" /* be32 */
#define MSY_META_NEEDS "needs"   /* be32: enum msy_need, in log/excluded.h. */
#define MSY_META_FORKS "forks"   /* be64: branches found; see log/forks.c. */
#define MSY_META_TIMED "timed"   /* u8 1: some values have a due time; see log/ttl_queue.h. */
enum { MSY_META_NEEDS_FORGOTTEN = 1, MSY_META_NEEDS_HOLES = 2 };

/* Part of the disk format: only append. META, SPACES, CLOCK, HEADS, DIGEST and RECENT are the small
 * tables, which share pages. */
enum msy_table {
    MSY_TABLE_META = 0,     /* name -> value */
    MSY_TABLE_SPACES = 1,   /* space number -> descriptor */
    MSY_TABLE_NAMES = 2,    /* names of collections to numbers and back */
    MSY_TABLE_LOG = 3,      /* LSN -> record */
    MSY_TABLE_BY_ACTOR = 4, /* (space, actor, seq, hash prefix) -> LSN */
    MSY_TABLE_STATE = 5,    /* (space, collection, path) -> leaf */
    MSY_TABLE_CLOCK = 6,    /* (space, actor) -> tip */
    MSY_TABLE_HEADS = 7,    /* (space, actor) -> head that no other change builds on */
    MSY_TABLE_KILLS = 8,    /* kills whose dot has not arrived */
    MSY_TABLE_DIGEST = 9,   /* (space, collection) -> sum over the live dots */
    MSY_TABLE_PEERS = 10,   /* notes about peers: addresses, last vectors */
    MSY_TABLE_RECENT = 11,  /* Of format 3: the newest of BY_ACTOR */
    MSY_TABLE_COUNT = 12
};

/* Most damaged records of the log that the store remembers. */
#define MSY_STORE_DAMAGED_MAX 16u

enum msy_txn_mode { MSY_TXN_READ = 0, MSY_TXN_WRITE = 1 };
enum msy_put_mode {
    MSY_PUT_ANY = 0,
    MSY_PUT_APPEND = 1 /* The key is greater than all in the table, else E_INVALID; not in small
                          tables. */
};

struct msy_store;      /* Opaque: an implementation. */
struct msy_store_txn;  /* Opaque. */
struct msy_store_iter; /* Opaque. */

struct msy_store_stats {
    uint64_t map_bytes;  /* Address space reserved. */
    uint64_t used_bytes; /* Pages in use, in bytes. */
    uint64_t bytes_max;  /* Limit that the writer enforces. */
    uint64_t entries[MSY_TABLE_COUNT];
    uint64_t readers_count; /* Reader slots in use, those kept for reuse included. */
    uint64_t last_txn_id;
    bool room_only; /* Asked for by msy_store_get_room(). */
};

struct msy_store_options {
    struct msy_alloc *alloc;
    const char *path;     /* Folder, made when missing (mode 0700) unless read_only. */
    uint64_t map_bytes;   /* Address space to reserve. */
    uint64_t bytes_max;   /* Limit of used pages. From 95 % puts give E_STORE_FULL; deletes work. */
    uint32_t readers_max; /* Reader slots. */
    /* Number of small commits before the store creates a journal. Creating it takes as long as some
     * commits, so a process that writes only once is faster without. */
    uint32_t direct_count;
    bool read_only;
};

/* Version of LMDB. */
void msy_store_library(int *major, int *minor, int *patch);

/* Opens a store on disk. E_STORE_LOCKED when another writer has it open, in this process or
 * another: writers hold an advisory lock on a file beside the data. Stores for reading can be open
 * beside it, and beside each other. E_STORE_CORRUPT when the files are not a store of this
 * library. */
meshsync_status msy_store_open_lmdb(const struct msy_store_options *options,
                                    struct msy_store **store, meshsync_error *error);
/* Makes the file of a store as small as the pages in use. E_STORE_LOCKED while a writer or a
 * reader has the store open. */
meshsync_status msy_store_shrink(struct msy_alloc *alloc, const char *folder, uint64_t *freed_bytes,
                                 meshsync_error *error);
/* Opens a store in memory, for the simulator. The store survives a simulated crash, which aborts an
 * uncommitted transaction. */
meshsync_status msy_store_open_memory(struct msy_alloc *alloc, struct msy_store **store,
                                      meshsync_error *error);
/* True if the store was not closed properly the last time, or its file has changed since. */
bool msy_store_is_suspect(const struct msy_store *store);
/* Closes a store. All transactions must have ended. NULL is allowed. */
void msy_store_close(struct msy_store *store);

/* Begins a transaction. E_BUSY: another write transaction is open. E_READ_ONLY: a write transaction
 * in a store opened for reading.
 * */
meshsync_status msy_store_begin(struct msy_store *store, enum msy_txn_mode mode,
                                struct msy_store_txn **txn);
/* Commits and ends a transaction, whatever the result is. The changes are durable when this returns
 * MESHSYNC_OK. */
meshsync_status msy_store_commit(struct msy_store_txn *txn);
/* NULL allowed. */
void msy_store_abort(struct msy_store_txn *txn);

/* Lets later puts of a write transaction also use the last 5 % of the limit. For changes that
 * remove more than they add, so that a full store can be emptied. */
void msy_store_use_reserve(struct msy_store_txn *txn);
/* About how many bytes a write transaction that uses the reserve can add, so that half of the
 * reserve is left. */
uint64_t msy_store_spare(struct msy_store_txn *txn);
/* Tells that a write transaction will change many rows that lie close together. They then go to
 * their place at once, which costs less for each, and leaves no work for the commits of others. */
void msy_store_expect_many(struct msy_store_txn *txn);

/* Gets a value. E_NOT_FOUND when the key does not exist. Damage never gives E_NOT_FOUND. */
meshsync_status msy_store_get(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes *value);

/* The rows beside a key that does not exist; key.data NULL: there is none. */
struct msy_store_row {
    meshsync_bytes key, value;
};
struct msy_store_beside {
    struct msy_store_row before, behind; /* On disk, where keys can be damaged. */
    /* The first row from the key on that was written or deleted in memory only. */
    struct msy_store_row newer;
};
/* Like msy_store_get(), but E_NOT_FOUND comes with the rows beside the key, at hardly any cost. For
 * the tables log and state, else E_INVALID. */
meshsync_status msy_store_look(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                               meshsync_bytes *value, struct msy_store_beside *beside);

/* Puts a row. Keys have 1 to 511 bytes, in small tables at most 500, in BY_ACTOR at most 490.
 * Values have up to 16 MiB, and must not point into data of this transaction. E_STORE_FULL leaves
 * the transaction unchanged: it may still delete and commit. After a failure that breaks the
 * transaction, all its later calls return the same error, and so does its commit, which changes
 * nothing. */
meshsync_status msy_store_put(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key,
                              meshsync_bytes value, enum msy_put_mode mode);
/* Puts a row with room for value_len bytes, which the caller must fill before the next call. Only
 * for the tables log and state, whose values have their own checksum; else E_INVALID. */
meshsync_status msy_store_reserve(struct msy_store_txn *txn, enum msy_table table,
                                  meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                  uint8_t **value);
/* Deletes a row. E_NOT_FOUND when it does not exist. */
meshsync_status msy_store_del(struct msy_store_txn *txn, enum msy_table table, meshsync_bytes key);

/* Opens a cursor. Close it before its transaction ends. After a put or del in a write transaction,
 * seek again before the next step, or the step returns E_STATE. Key and value of seeks and steps
 * point into the store. After the last entry a seek or step returns E_END, and so do all further
 * steps until the next seek. The first step of a new cursor begins at the matching end of the
 * table. */
meshsync_status msy_store_iter_open(struct msy_store_txn *txn, enum msy_table table,
                                    struct msy_store_iter **iter);
void msy_store_iter_close(struct msy_store_iter *iter);
/* Goes to the first entry with a key >= key. An empty key means the beginning of the table. */
meshsync_status msy_store_seek(struct msy_store_iter *iter, meshsync_bytes key,
                               meshsync_bytes *found_key, meshsync_bytes *value);
/* Goes to the last entry with a key < key. An empty key means the end of the table. */
meshsync_status msy_store_seek_before(struct msy_store_iter *iter, meshsync_bytes key,
                                      meshsync_bytes *found_key, meshsync_bytes *value);
meshsync_status msy_store_next(struct msy_store_iter *iter, meshsync_bytes *key,
                               meshsync_bytes *value);
meshsync_status msy_store_prev(struct msy_store_iter *iter, meshsync_bytes *key,
                               meshsync_bytes *value);

/* A scan of the rows whose keys begin with a prefix. Set the first members, zero the others. */
struct msy_store_each {
    struct msy_store_txn *txn;
    enum msy_table table;
    meshsync_bytes prefix;     /* Borrowed until the scan ends. */
    meshsync_bytes from;       /* The first key that counts, borrowed too; empty: the prefix. */
    meshsync_bytes key, value; /* The row. */
    meshsync_status status;    /* Set by the loop: another status than OK ends the scan. */
    struct msy_store_iter *iter;
};
/*
 * Goes to the next row:
 *
 *     while (msy_store_each(&row)) {
 *         row.status = use(row.key, row.value);
 *     }
 *     return row.status;
 *
 * The loop must run until this is false, which closes the cursor: no break, no return. E_END in
 * status ends the scan as the last row does, which leaves OK.
 */
bool msy_store_each(struct msy_store_each *row);

meshsync_status msy_store_get_stats(struct msy_store *store, struct msy_store_stats *stats);
/* The same without `entries`, which take a look at each row that waits in memory. */
meshsync_status msy_store_get_room(struct msy_store *store, struct msy_store_stats *stats);
/* Writes a consistent and compact copy of the whole store to an open file, while writers continue.
 * E_UNSUPPORTED for a store in memory, E_READ_ONLY for one opened for reading. E_STORE_CORRUPT: a
 * page is damaged. */
meshsync_status msy_store_copy(struct msy_store *store, int fd, meshsync_error *error);
/* Frees the reader slots of dead processes. *freed is their number. */
meshsync_status msy_store_sweep_readers(struct msy_store *store, uint32_t *freed);

/* Gets the part of a read transaction that reads the disk, where data can be damaged. It ends with
 * txn. */
struct msy_store_txn *msy_store_on_disk(struct msy_store_txn *txn);

/* Begins another read transaction that sees exactly what txn sees, for another thread. No other
 * thread may use txn meanwhile. It may end before or after txn. E_UNSUPPORTED: a store in memory,
 * and one whose pages are larger than those of this machine. */
meshsync_status msy_store_share(struct msy_store_txn *txn, struct msy_store_txn **out);
/* True if a read transaction sees all commits. False also where that is not known. */
bool msy_store_is_newest(struct msy_store_txn *txn);

/* Writes data that is only in memory to its place in the store, so that reads become faster. Call
 * this when no writes have come for a while. */
meshsync_status msy_store_rest(struct msy_store *store);

/* Notes that the log's record at lsn is damaged if status is E_STORE_CORRUPT, and returns status.
 * Any thread. If the list is full, the next reader of the record notes it. */
meshsync_status msy_store_suspect(struct msy_store_txn *txn, uint64_t lsn, meshsync_status status);
/* Gets the damaged records and returns their number. Any thread. */
uint32_t msy_store_damaged(struct msy_store *store, uint64_t lsns[MSY_STORE_DAMAGED_MAX]);
bool msy_store_is_damaged(struct msy_store *store, uint64_t lsn);
/* Bytes of the log's record at lsn, with the CRC32C that they must have. */
struct msy_store_part {
    uint64_t lsn;
    meshsync_bytes bytes;
    uint32_t crc;
};
/* True if the checksum is right. That of a large part on disk is computed when the part is first
 * read since the store was opened, and then at one read in 64. */
bool msy_store_is_sound(struct msy_store_txn *txn, const struct msy_store_part *part);
/* Removes a record from the list, because it was repaired or is not damaged. */
void msy_store_mended(struct msy_store *store, uint64_t lsn);

/* True if the store has forked actors (log/history.h). The store is read only once for this. */
bool msy_store_forked(struct msy_store_txn *txn);
/* Call this when a write transaction is about to write the first fork. */
void msy_store_set_forked(struct msy_store_txn *txn);

/* The same for changes that do not count (log/excluded.h). */
bool msy_store_holed(struct msy_store_txn *txn);
void msy_store_set_holed(struct msy_store_txn *txn);

/* The same for values with a due time (log/ttl_queue.h). */
bool msy_store_timed(struct msy_store_txn *txn);
void msy_store_set_timed(struct msy_store_txn *txn);
/* As far as the writing process has learned. */
bool msy_store_known_timed(struct msy_store *store);

/* The same for changes of which only the name is left (log/compact_watermark.h). */
bool msy_store_forgot(struct msy_store_txn *txn);
void msy_store_set_forgot(struct msy_store_txn *txn);

/* Looks up all four, so that the writing process has their answers, and none can fail unseen. */
meshsync_status msy_store_learn(struct msy_store_txn *txn);
/* Grows with each write transaction that forgets something; also when that is aborted. */
uint64_t msy_store_forgets(const struct msy_store *store);

/* Notes that the state of a space may differ from its log. The writer then compares them. Any
 * thread. Only one space is noted at a time; others are noted when the doubt comes up again. */
void msy_store_doubt(struct msy_store *store, uint32_t space);
/* The same for the space of a leaf, if status is E_STORE_CORRUPT. Returns status. */
meshsync_status msy_store_doubt_leaf(struct msy_store_txn *txn, meshsync_bytes key,
                                     meshsync_status status);
/* Gets the noted space; 0: none. */
uint32_t msy_store_doubted(struct msy_store *store);
void msy_store_doubt_ends(struct msy_store *store, uint32_t space);
/* Is the space the noted one? */
bool msy_store_doubts(const struct msy_store_txn *txn, uint32_t space);

/* Faults that a memory store can simulate. */
enum msy_store_fault {
    MSY_STORE_FAULT_NONE = 0,
    MSY_STORE_FAULT_FULL = 1,      /* Puts give E_STORE_FULL. */
    MSY_STORE_FAULT_COMMIT_IO = 2, /* Commits give E_IO and change nothing. */
};
void msy_store_memory_fault(struct msy_store *store, enum msy_store_fault fault);
/* For tests: simulates the end of the process at one of the next actions that change data,
 * including the commit. This action and all later ones return E_IO. 0: never. */
void msy_store_memory_fail_at(struct msy_store *store, uint64_t actions);
/* True if this action was reached. */
bool msy_store_memory_failed(struct msy_store *store);
/* Memory store only: delays the next commit, as if the disk was still syncing. The commit is
 * invisible, and no other can follow, until msy_store_memory_land() completes it, or it is lost
 * with the process. */
void msy_store_memory_hold(struct msy_store *store);
void msy_store_memory_land(struct msy_store *store);
void msy_store_memory_lose(struct msy_store *store);
/* Makes a second memory store with the content of the last commit, as a clone or a backup. */
meshsync_status msy_store_memory_clone(struct msy_store *store, struct msy_store **clone);

#endif
