/* SPDX-License-Identifier: Apache-2.0 */
/* The table of a node's spaces. It keeps one object for each space that the store has or had, until
 * the node closes. */
#ifndef MSY_NODE_SPACES_H
#define MSY_NODE_SPACES_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <meshsync/space.h>

#include "state/state.h"

/* Place of a caller that asks for one collection after the other. */
struct msy_space_cursor {
    uint64_t moment;                        /* The state of the schemas for which the cursor is
                                               valid; 0: never. */
    uint32_t next;                          /* Index of the collection after */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* this one. */
};

struct meshsync_space {
    meshsync_node *node; /* Lent. */
    void *handle;        /* The handle that the application has. */
    uint32_t number;     /* Local number of the space. */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    _Atomic bool synced; /* This node has, or once had, all that one peer had. */
    _Atomic bool gone;   /* The space was erased. Its object stays, so that late calls get an
                          error. */
    struct msy_space_cursor cursor; /* Guarded by the table's lock. */
};

struct msy_spaces {
    pthread_mutex_t lock;          /* Guards the table. */
    struct meshsync_space **items; /* Owned, in ascending number. */
    uint32_t count, cap;
    uint64_t lsn_opened;     /* Last LSN when the node was opened. */
    uint64_t generation;     /* The node's schema_generation of which this table is; 0: none yet. */
    pthread_mutex_t judging; /* Guards the judges, for callers on any thread. */
    struct msy_judges judges; /* Owned. */
};

meshsync_status msy_spaces_init(struct msy_spaces *spaces);
void msy_spaces_fini(struct msy_spaces *spaces, struct msy_alloc *alloc);
/* Finds a space by name. E_NOT_FOUND. Reads the store first if spaces may have changed. */
meshsync_status msy_spaces_by_name(meshsync_node *node, const char *name, meshsync_space **space,
                                   meshsync_error *error);
meshsync_status msy_spaces_by_number(meshsync_node *node, uint32_t number, meshsync_space **space,
                                     meshsync_error *error);
/* The same as msy_access_may(), but what decisions say is kept until there are others. */
meshsync_status msy_spaces_may(meshsync_node *node, struct msy_store_txn *txn, uint32_t number,
                               const uint8_t device[32], struct msy_access *access);
/* The same for msy_judge_new(). */
meshsync_status msy_spaces_judge(meshsync_node *node, struct msy_store_txn *txn, uint32_t number,
                                 struct msy_judge **judge);
/* Borrows the cached judge; *judge is NULL in a space of version 1. Call msy_spaces_return_judge()
 * afterwards, also after a failure, and no other function that judges in between. */
meshsync_status msy_spaces_borrow_judge(meshsync_node *node, struct msy_store_txn *txn,
                                        uint32_t number, struct msy_judge **judge);
void msy_spaces_return_judge(meshsync_node *node);
/* A peer has nothing more for this node: a space that was joined has its first data now. */
void msy_spaces_synced(meshsync_node *node, uint32_t number);
/* Finds a space by its index among those not erased. E_END. */
meshsync_status msy_spaces_at(meshsync_node *node, uint32_t index, meshsync_space **space,
                              meshsync_error *error);

#endif
