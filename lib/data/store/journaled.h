/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Internals of the journaled store. This store writes each commit to a journal and a memtable.
 * Later it flushes many commits to the B-tree (LMDB) at once. A commit thus needs one contiguous
 * write and one sync instead of one write per changed page. If many commits change the same page,
 * the page is written only once.
 *
 * A full memtable is frozen, and a thread flushes it in several B-tree transactions while a new one
 * takes the commits. A snapshot lays the active memtable over the frozen one, and both over a
 * B-tree snapshot. It does not matter which of their rows the B-tree has already.
 *
 * A complete flush runs on the writer's thread. It leaves every row in the B-tree, and ends the
 * journal's series. All other B-tree commits have a checkpoint, which says where replay starts.
 */
#ifndef MSY_STORE_JOURNALED_H
#define MSY_STORE_JOURNALED_H

#include <limits.h>
#include <pthread.h>
#include <sys/stat.h>

#include "fs/identity.h"
#include "store/background_flush.h"
#include "store/health.h"
#include "store/journal.h"
#include "store/memtable.h"
#include "store/replayed_rows.h"
#include "store/store_ops.h"

#define MSY_META_JOURNAL "journal" /* Five be64: struct msy_journal_checkpoint. */

/* Maximum size of the memtable of a store that does not flush in the background. */
enum { JOURNALED_BYTES_MAX = 16 << 20 };
/* A complete flush commits whenever it has changed this much of the B-tree. */
enum { JOURNALED_DIRTY_BYTES_MAX = 32 << 20 };
/* Larger transactions go directly to the B-tree, where their pages are close together. */
enum { JOURNALED_LARGE_BYTES = MSY_JOURNAL_RECORD_BYTES_MAX / 2 };

struct journaled_store;

/* The next entry from one of a cursor's two sources, the B-tree or the memtable. */
struct journaled_side {
    meshsync_status status; /* E_END if the source is exhausted. */
    struct msy_memtable_row row;
    bool taken;   /* True if the cursor returned this entry last. */
    bool checked; /* True if the key of the B-tree's entry has been verified. */
};

struct journaled_iter {
    struct msy_store_iter head;
    struct msy_store_iter *tree; /* Owned B-tree cursor, or NULL until the first move. */
    struct journaled_side in_tree;
    struct journaled_side in_memory;
    meshsync_bytes key; /* Key of the current entry. */
    bool back;          /* True if the cursor is moving backward. */
    struct journaled_iter *next;
};

struct journaled_txn {
    struct msy_store_txn head;
    struct journaled_store *store; /* Borrowed; outlives the transaction. */
    /* Owned. A B-tree transaction, or a reader of the frozen memtable that lies over one. */
    struct msy_store_txn *tree;
    struct msy_store_txn *before;  /* Owned. If a writer has switched to writing the B-tree
                                      directly, this is the snapshot that it read until then. */
    struct msy_memtable *memtable; /* Counted reference, or NULL if the B-tree has every row. */
    uint64_t snapshot;             /* Memtable version that this transaction reads. */
    uint64_t bytes;                /* Bytes that a writer has changed. */
    struct journaled_iter *idle;   /* Owned. Closed cursors, kept for reuse. */
    uint64_t *ticket;              /* Not NULL if the commit may be deferred. */
    uint32_t iters_open;
    struct journaled_txn *next; /* Next in the store's idle list. */
};

/* The flush of the frozen memtable. */
struct journaled_flusher {
    msy_store_thread_fn start; /* NULL if the store has only complete flushes. */
    pthread_t thread;
    bool running; /* True until the writer has joined the thread. */
    struct msy_journal_checkpoint during, after;
    struct msy_journal_position unprotected; /* The end of the records that need a parity. */
    uint64_t slice_bytes;                    /* Limit on the changed pages of one transaction. */
    uint64_t work;                           /* An upper bound; see msy_write_back_work(). */
    /* The store's `lock` guards these members. */
    pthread_cond_t progress;
    uint64_t work_done, work_awaited; /* work_done is UINT64_MAX once `status` is set. */
    meshsync_status status;
};

/* The state of deferred commits (store/deferred_commit.h). Guarded by `turn`. */
struct journaled_deferred {
    struct journaled_syncer *syncer; /* Owned. NULL unless its thread is running. */
    uint64_t version;                /* Memtable version of the commit that is syncing, or 0. */
    uint64_t durable_count; /* Also the ticket of the last deferred commit that succeeded. */
    meshsync_status failed; /* Fails every write until msy_store_await() has reported it. */
    bool suspended; /* True from a failure until the journal works again. Meanwhile commits are not
                       deferred, so they can fall back to the B-tree. */
};

/* The lock by which the owner shows its durable records to other processes. */
struct journaled_shown {
    int fd;         /* Owned, or -1. */
    uint64_t base;  /* The series that the lock names, or 0 if there is no lock. */
    bool unnoticed; /* True if readers will not look for the lock until the B-tree commits. */
    bool behind;    /* True if the lock could not be extended to the last record. */
};

/* How far a read-only store has replayed the journal. Guarded by `turn`. */
struct journaled_tail {
    enum {
        TAIL_UNKNOWN,   /* The memtable must be rebuilt. */
        TAIL_FOLLOWING, /* An owner may add records. */
        TAIL_COMPLETE   /* No record is added before the next B-tree commit. */
    } state;
    uint64_t commit; /* The B-tree commit that has this checkpoint. */
    struct msy_journal_checkpoint checkpoint;
    struct msy_journal_position at;
    uint64_t missing_count; /* As of the last replay, which may have raced with the owner. */
    msy_store_replayed_fn on_replayed; /* May be NULL. */
    void *user;
    bool trimming; /* True while msy_store_trim_replayed() is called periodically. */
    bool used;     /* True if a snapshot has needed many rows since the last such call. */
};

/* This much of a record's header identifies it. */
enum { JOURNALED_WATCHED_BYTES = 32 };

/* What the owner expects to find in its folder. Changed under `turn`. */
struct journaled_watch {
    _Atomic(enum msy_health) loss;
    struct msy_fs_identity root; /* The root directory in which `path` is valid. */
    bool has_last;               /* True while the last record is needed. */
    uint64_t last_at;
    uint8_t first[JOURNALED_WATCHED_BYTES], last[JOURNALED_WATCHED_BYTES];
    char path[PATH_MAX]; /* Of the folder, or empty. */
};

/* What a read-only store expects to find; see reader_watch.c. Guarded by `turn`. */
struct journaled_reader {
    uint64_t (*now_ms)(void); /* NULL if nothing is checked. */
    const char *id_key;
    uint64_t id; /* The start of the store's random id, or 0. */
    uint64_t due_ms;
    uint64_t commit, commit_id; /* Of the last snapshot. */
    bool counts_links;          /* Some file systems always report 0. */
    bool is_lost;
};

/* Who can read the journal; see journaled_access.c. Guarded by `turn`. */
struct journaled_access {
    struct stat matched; /* Owner: the data file when the journal last got its permissions. */
    /* The other members are for a reader. */
    void (*pause)(void);
    int count_fd;       /* Owned, or -1. The owner's lock file. */
    int failure;        /* Why the journal could not be opened; 0 if it is open or missing. */
    bool is_privileged; /* The process may give up its right to open the journal. */
    bool wants_flushes; /* It has asked the owner to flush each commit. */
    bool gets_flushes;  /* The B-tree has also been complete at some time since then. */
    _Atomic uint64_t missing_count; /* Acknowledged records that the journal lacks. */
};

struct journaled_store {
    struct msy_store head;
    struct msy_alloc *alloc;     /* Borrowed. */
    struct msy_store *tree;      /* Owned. The LMDB store. */
    struct msy_store *rows;      /* The encrypted store above `tree` (owned), or else `tree`. */
    struct msy_journal journal;  /* Used only by the writer. */
    pthread_mutex_t turn;        /* Held by the writing thread. */
    struct msy_memtable *spare;  /* Owned. An empty memtable for the next flush, or NULL. */
    struct journaled_txn writer; /* Reused by every write transaction. */
    uint64_t room_bytes;     /* Limit on both memtables, given the free space at the last flush. */
    uint64_t commits_count;  /* Atomic. Number of commits so far. */
    uint64_t reserved_bytes; /* Memtable size for which disk space is reserved. */
    uint64_t trimmed_end;    /* End of the reserved disk space after it was last trimmed. */
    uint32_t early_flushes;  /* Atomic. How many more times to flush a small memtable. */
    uint64_t memtable_bytes_max;
    uint64_t dirty_bytes_max;
    struct journaled_flusher flusher;
    struct journaled_shown shown;
    struct journaled_tail tail;
    struct journaled_access access;
    enum msy_store_loss loss;
    struct journaled_deferred deferred;
    bool checkpointed; /* True if the B-tree may have a checkpoint, or the journal two halves. */
    _Atomic uint64_t generation;  /* Counts the replacements of `memtable`. */
    _Atomic uint64_t complete_at; /* B-tree commits from this one on supersede the memtables. */
    uint64_t direct_count;        /* Number of initial small commits that bypass the journal. */
    uint64_t skips_count;         /* Atomic. Number of deleted rows that cursors had to skip. */
    bool large;                   /* True if the last transaction was large. The next one is then
                                    probably large too. */
    /* True if an I/O error left a commit's outcome unknown. The journal is not used again until a
     * complete flush has made all its records obsolete. */
    bool distrusted;
    atomic_bool failing; /* The same, unless that flush only lacks space. */
    struct journaled_watch watch;
    struct journaled_reader reader;

    pthread_mutex_t lock;          /* Guards the members below. */
    struct msy_memtable *memtable; /* Owned. Changes that are not in the B-tree yet. */
    struct msy_memtable *frozen;   /* Owned, or NULL. Changes before those of `memtable`. */
    struct journaled_txn *idle;    /* Owned. Finished read transactions, kept for reuse. */
    uint32_t readers_count;
    bool writing;
};

static inline struct journaled_store *journaled_store(struct msy_store *store)
{
    return (struct journaled_store *)store;
}

static inline struct journaled_txn *journaled_txn(struct msy_store_txn *txn)
{
    return (struct journaled_txn *)txn;
}

/* store_journaled.c */
void msy_journaled_free(struct journaled_store *store);
extern const struct msy_store_ops msy_journaled_ops;

/* The next two are for the writer. True if a complete flush would have nothing to do. */
static inline bool journaled_is_flushed(const struct journaled_store *store)
{
    return !store->checkpointed && !store->distrusted &&
           msy_memtable_committed(store->memtable) == 0;
}

static inline uint64_t journaled_bytes(const struct journaled_store *store)
{
    return msy_memtable_bytes(store->memtable) +
           (store->frozen != NULL ? msy_memtable_bytes(store->frozen) : 0);
}

/* Records the result of a write to the disk. */
static inline void journaled_note(struct journaled_store *store, meshsync_status status)
{
    if (status == MESHSYNC_E_IO) {
        store->distrusted = true;
        store->failing = true;
    } else if (status == MESHSYNC_E_DISK_FULL) {
        store->failing = false;
    }
}

static inline bool journaled_is_lost(const struct journaled_store *store)
{
    return store->watch.loss != MSY_HEALTH_GOOD;
}

/* journaled_place.c */
bool msy_journaled_is_moved(const struct journaled_store *store);
void msy_journaled_watch(struct journaled_store *store, const char *path);
/* True if the names of the store's files, or its path, no longer lead to this store. */
bool msy_journaled_is_misplaced(const struct journaled_store *store);

/* journaled_watch.c. All need `turn`. Notes a durable record before the journal advances. */
void msy_journaled_watch_record(struct journaled_store *store);
/* True if the store's files were overwritten or, with `checks_names`, deleted or replaced. */
bool msy_journaled_check_lost(struct journaled_store *store, bool checks_names);
/* For a lost store: saves its commits in its own data file if that is intact, and removes its
 * journal if that would keep a replacement from opening. */
void msy_journaled_retire(struct journaled_store *store, bool closes);

/* journaled_access.c. Gives the journal the permissions of the data file, if that has changed. */
void msy_journaled_match_access(struct journaled_store *store);
void msy_journaled_share_journal(struct journaled_store *store);
/* Deletes or empties the journal of a flushed store that is being closed. */
void msy_journaled_end_journal(struct journaled_store *store);
/* For a reader: opens the journal again, or else keeps its descriptor or asks for flushes. */
void msy_journaled_attach(struct journaled_store *store);

/* journaled_checkpoint.c */
meshsync_status msy_journaled_last_commit(struct journaled_store *store, uint64_t *commit);
/* Gets the checkpoint of a snapshot of `rows`. If it has none, from.salt is 0 and
 * from.base identifies its commit, provided that this is still one of the last two. */
meshsync_status msy_journaled_checkpoint(struct journaled_store *store, struct msy_store_txn *tree,
                                         struct msy_journal_checkpoint *checkpoint);
meshsync_status msy_journaled_put_checkpoint(struct msy_store_txn *tree,
                                             const struct msy_journal_checkpoint *checkpoint);

/* journaled_flush.c. These need `turn`. A complete flush may be done in two steps. The first
 * returns a B-tree transaction with all rows, committed or not, to which the caller may add
 * `bytes`. */
meshsync_status msy_journaled_flush(struct journaled_store *store);
meshsync_status msy_journaled_flush_begin(struct journaled_store *store,
                                          struct msy_store_txn **out);
meshsync_status msy_journaled_flush_commit(struct journaled_store *store,
                                           struct msy_store_txn *tree, uint64_t bytes);
/* Before a write transaction: starts a flush if one is due, or waits if one is falling behind. */
meshsync_status msy_journaled_make_room(struct journaled_store *store);
/* For an idle store: continues in the background. Returns false if a complete flush is due. */
bool msy_journaled_flush_continue(struct journaled_store *store);
/* Waits for the background flush. If it has failed, the frozen memtable remains. */
void msy_journaled_flush_wait(struct journaled_store *store);

/* journaled_read.c */
meshsync_status msy_journaled_begin_read(struct journaled_store *store, struct msy_store_txn **out);
/* Replaces *tree by a reader that lays a memtable's committed rows over it. Takes over a reference
 * to the memtable. On failure, ends *tree and sets it to NULL, which later calls leave as it is. */
meshsync_status msy_journaled_overlay(struct journaled_store *store, struct msy_memtable *memtable,
                                      struct msy_store_txn **tree);
void msy_journaled_end_read(struct journaled_txn *txn);
meshsync_status msy_journaled_get(struct msy_store_txn *base, enum msy_table table,
                                  meshsync_bytes key, meshsync_bytes *value);

/* journaled_syncer.c. The caller must hold `turn`. */
/* Starts writing the record that was just built. Returns false if the caller must write it. */
bool msy_journaled_defer(struct journaled_store *store);
/* Waits for the commit that is syncing, if any, and publishes it. If it failed, discards its rows
 * and those of the open transaction. Call before changing the journal or replacing the memtable. */
meshsync_status msy_journaled_settle(struct journaled_store *store);
/* Makes a sealed commit visible, after msy_journal_write() has succeeded. */
void msy_journaled_publish(struct journaled_store *store, uint64_t version);
void msy_journaled_stop_syncer(struct journaled_store *store);

/* journaled_write.c */
/* Call before acknowledging a commit, with no uncommitted rows in the memtable. */
void msy_journaled_flush_for_readers(struct journaled_store *store);
meshsync_status msy_journaled_begin_write(struct journaled_store *store,
                                          struct msy_store_txn **out);
meshsync_status msy_journaled_commit(struct msy_store_txn *base);
void msy_journaled_abort(struct msy_store_txn *base);
meshsync_status msy_journaled_reserve(struct msy_store_txn *base, enum msy_table table,
                                      meshsync_bytes key, size_t value_len, enum msy_put_mode mode,
                                      uint8_t **value);
meshsync_status msy_journaled_del(struct msy_store_txn *base, enum msy_table table,
                                  meshsync_bytes key);

/* journaled_tail.c, for the owner. Announces a series before its first record. Returns false if the
 * commit must go to the B-tree instead. */
bool msy_journaled_show_series(struct journaled_store *store, uint64_t base);
/* Announces that all written records are durable. Returns false if it cannot. */
bool msy_journaled_show_records(const struct journaled_store *store);
void msy_journaled_show_nothing(struct journaled_store *store);
/* For a read-only store. Begins a snapshot that has every acknowledged commit. */
meshsync_status msy_journaled_tail_begin(struct journaled_store *store, struct msy_store_txn **out,
                                         meshsync_error *error);
/* Does the first replay. Returns E_BUSY if it may succeed after the owner's next flush. */
meshsync_status msy_journaled_tail_open(struct journaled_store *store, meshsync_error *error);
/* True if there is no record to replay, provided that the B-tree has not changed. */
bool msy_journaled_tail_is_current(struct journaled_store *store);
/* Frees the replayed rows if the owner has flushed since the last snapshot. */
void msy_journaled_tail_trim(struct journaled_store *store);
/* The same for a caller that holds `turn`. */
void msy_journaled_tail_trim_locked(struct journaled_store *store);
/* An msy_journal_fn that puts the row into the memtable `user`. */
meshsync_status msy_journaled_replay_row(void *user, const struct msy_memtable_row *row);

/* journaled_iter.c */
meshsync_status msy_journaled_iter_open(struct msy_store_txn *txn, enum msy_table table,
                                        struct msy_store_iter **iter);
void msy_journaled_iter_close(struct msy_store_iter *iter);
meshsync_status msy_journaled_move(struct msy_store_iter *iter, enum msy_store_move move,
                                   meshsync_bytes key, meshsync_bytes *found_key,
                                   meshsync_bytes *value);
void msy_journaled_free_iters(struct journaled_txn *txn);

/* journaled_snapshot.c */
meshsync_status msy_journaled_look(struct msy_store_txn *txn, enum msy_table table,
                                   meshsync_bytes key, meshsync_bytes *value,
                                   struct msy_store_neighbours *beside);
meshsync_status msy_journaled_get_range(struct msy_store_txn *txn, enum msy_table table,
                                        meshsync_bytes key, struct msy_store_range *range,
                                        meshsync_bytes *bytes);
meshsync_status msy_journaled_get_stats(struct msy_store *store, struct msy_store_stats *stats);
bool msy_journaled_checksum_ok(struct msy_store_txn *txn, const struct msy_store_part *part);
meshsync_status msy_journaled_share(struct msy_store_txn *txn, struct msy_store_txn **out);
bool msy_journaled_is_newest(struct msy_store_txn *txn);

/* Wraps a B-tree store in a journaled store. Takes ownership of `tree`, even on failure. If a crash
 * left commits in the journal, they are replayed into the B-tree. A read-only store replays them
 * only into the memtable. */
meshsync_status msy_store_open_journaled(struct msy_store *tree,
                                         const struct msy_store_options *options, int folder_fd,
                                         struct msy_store **store, meshsync_error *error);

#endif
