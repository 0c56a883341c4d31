/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A store that writes commits to a journal and keeps them in memory, and later writes many of them
 * to a tree of pages together. So a commit needs only one write in one place and a sync, while a
 * tree needs a write for each page. A page that many commits change is written only once.
 *
 * A snapshot consists of a snapshot of the tree, and one of the memory with the commits after it.
 * Once the tree has a newer commit, it has everything from that memory, and a snapshot of the tree
 * is enough.
 */
#ifndef MSY_STORE_JOURNALED_H
#define MSY_STORE_JOURNALED_H

#include <pthread.h>

#include "store/journal.h"
#include "store/memtable.h"
#include "store/store_ops.h"

struct journaled_store;

/* The next entry of a cursor on one side: from the tree, or from memory. */
struct journaled_side {
    meshsync_status status; /* E_END: no entry is left. */
    struct msy_memtable_row row;
    bool taken; /* The cursor returned this entry last. */
};

struct journaled_iter {
    struct msy_store_iter head;
    struct msy_store_iter *tree; /* Owned; NULL: not opened yet. */
    struct journaled_side in_tree;
    struct journaled_side in_memory;
    meshsync_bytes key; /* Key of the current entry. */
    bool back;          /* The sides are before the current entry. */
    struct journaled_iter *next;
};

struct journaled_txn {
    struct msy_store_txn head;
    struct journaled_store *store; /* Borrowed: outlives it. */
    struct msy_store_txn *tree;    /* Owned: a snapshot of the tree, or a writer's transaction. */
    struct msy_store_txn *before;  /* Owned: the earlier snapshot of a writer that continued in the
                                      tree. */
    struct msy_memtable *memtable; /* A counted reference; NULL: the tree has everything. */
    uint64_t snapshot;             /* Snapshot of the memtable. */
    uint64_t bytes;                /* Bytes that a writer has changed. */
    struct journaled_iter *idle;   /* Owned: closed by their users. */
    uint32_t iters_open;
    struct journaled_txn *next; /* In the store's idle list. */
};

struct journaled_store {
    struct msy_store head;
    struct msy_alloc *alloc;     /* Borrowed. */
    struct msy_store *tree;      /* Owned: of LMDB. */
    struct msy_journal journal;  /* Of the writer. */
    pthread_mutex_t turn;        /* Held by the writing thread. */
    struct msy_memtable *spare;  /* Owned, empty; NULL: none. */
    struct journaled_txn writer; /* For one write transaction after the other. */
    uint64_t room_bytes;         /* Bytes that memory may take before the room in the tree is
                                    checked again. */
    uint64_t commits_count;      /* Atomic: commits so far. */
    uint64_t aside_bytes;        /* Of memory, for which the disk has room. */
    uint64_t direct_count;       /* The first commits, if small, go to the tree. */
    uint64_t gone_count;         /* Atomic: deleted rows that cursors had to skip. */
    bool large;                  /* The last transaction was large, so the next probably is too. */
    bool distrusted;             /* The outcome of a commit is unknown. */

    pthread_mutex_t lock;          /* Guards the rest. */
    struct msy_memtable *memtable; /* Owned: changes that the tree does not have. */
    uint64_t base;                 /* The commit of the tree after which the memtable begins. */
    struct journaled_txn *idle;    /* Owned: ended readers, for reuse. */
    uint32_t readers_count;
    bool writing;
};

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
                                   struct msy_store_beside *beside);
bool msy_journaled_is_sound(struct msy_store_txn *txn, const struct msy_store_part *part);
meshsync_status msy_journaled_share(struct msy_store_txn *txn, struct msy_store_txn **out);
bool msy_journaled_is_newest(struct msy_store_txn *txn);

/* Adds a journal to a tree. Always takes ownership of tree. Changes that a crash left in the
 * folder's journal go into the tree, or into memory if the store is opened for reading. */
meshsync_status msy_store_open_journaled(struct msy_store *tree,
                                         const struct msy_store_options *options, int folder_fd,
                                         struct msy_store **store, meshsync_error *error);

#endif
