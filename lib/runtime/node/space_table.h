/* SPDX-License-Identifier: Apache-2.0 */
/* The table of a node's spaces. It has one object for each space. The object of an erased space is
 * kept until the node closes. */
#ifndef MSY_NODE_SPACE_TABLE_H
#define MSY_NODE_SPACE_TABLE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <meshsync/space.h>

#include "state/state.h"

/* Cached position that speeds up iterating over the collections by index. */
struct msy_space_cursor {
    uint64_t generation;                    /* The schema generation for which the cursor is valid,
                                               or 0 if invalid. */
    uint32_t next;                          /* Index of the next collection. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* Name of the previous collection. */
};

struct meshsync_space {
    meshsync_node *node; /* Borrowed. */
    void *handle;        /* The application's handle. */
    uint32_t number;     /* First number of the space. To read the store, use msy_space_in(). */
    uint8_t id[MESHSYNC_SPACE_ID_BYTES];
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    bool local;          /* True for a local space, which lookups by name and index skip. */
    _Atomic bool synced; /* True if the initial sync is complete, that is, this node has caught up
                            with a peer once. */
    _Atomic bool heard;  /* True once this process has synced the space. */
    _Atomic bool erased; /* True if the space was erased. The object is kept, so that later calls
                            get an error. */
    _Atomic bool is_new; /* True if this process has founded the space. */
    _Atomic bool expects_folder;    /* See meshsync_folder_expect(). */
    _Atomic bool has_new_erasure;   /* True if no call has waited for the last erasure. */
    _Atomic uint64_t awaited_lsn;   /* The last erasure that a call has waited for. */
    uint64_t derived_lsns[2];       /* The writer's last handled erasures: unfinished, finished. */
    _Atomic int derived_status;     /* See msy_derived_check(). */
    struct msy_space_cursor cursor; /* Guarded by the table's lock. */
};

struct msy_spaces {
    pthread_mutex_t lock;          /* Guards the table. */
    struct meshsync_space **items; /* Owned, sorted by number. */
    uint32_t count, cap;
    uint64_t lsn_opened;        /* Last LSN when the node was opened. */
    uint64_t generation;        /* The schema_generation that the table reflects, or 0 initially. */
    pthread_mutex_t perms_lock; /* Guards the permission cache, which any thread may use. */
    struct msy_perms_cache perms_cache; /* Owned. */
};

meshsync_status msy_spaces_init(struct msy_spaces *spaces);
void msy_spaces_fini(struct msy_spaces *spaces, struct msy_alloc *alloc);
/* Finds a space by name, or returns E_NOT_FOUND. Refreshes the table first if spaces may have
 * changed. */
meshsync_status msy_spaces_by_name(meshsync_node *node, const char *name, meshsync_space **space,
                                   meshsync_error *error);
/* Like msy_spaces_by_name(), among the local spaces. */
meshsync_status msy_spaces_local_by_name(meshsync_node *node, const char *name,
                                         meshsync_space **space, meshsync_error *error);
meshsync_status msy_spaces_by_number(meshsync_node *node, uint32_t number, meshsync_space **space,
                                     meshsync_error *error);
/* Like msy_access_may(), but uses cached permissions. The cache is valid until a grant or
 * revocation changes. */
meshsync_status msy_spaces_may(meshsync_node *node, struct msy_store_txn *txn, uint32_t number,
                               const uint8_t device[32], struct msy_access *access);
/* Like msy_perms_new(), but copies the cached permissions. The caller frees the copy. */
meshsync_status msy_spaces_copy_perms(meshsync_node *node, struct msy_store_txn *txn,
                                      uint32_t number, struct msy_perms **perms);
/* Locks the permission cache and sets *perms to the space's cached permissions, or to NULL for a
 * version 1 space. Call msy_spaces_return_perms() afterwards, even on failure. Until then, do not
 * call any other function that uses the cache. */
meshsync_status msy_spaces_borrow_perms(meshsync_node *node, struct msy_store_txn *txn,
                                        uint32_t number, struct msy_perms **perms);
void msy_spaces_return_perms(meshsync_node *node);
/* Marks the initial sync of a joined space as complete. Called when a peer has nothing more to
 * send. */
void msy_spaces_synced(meshsync_node *node, uint32_t number);
/* Finds a space by its index among the spaces that are not erased. Returns E_END past the last
 * one. */
meshsync_status msy_spaces_at(meshsync_node *node, uint32_t index, meshsync_space **space,
                              meshsync_error *error);
/* Like msy_spaces_at(), among the local spaces. */
meshsync_status msy_spaces_local_at(meshsync_node *node, uint32_t index, meshsync_space **space,
                                    meshsync_error *error);

#endif
