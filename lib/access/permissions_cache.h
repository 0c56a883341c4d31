/* SPDX-License-Identifier: Apache-2.0 */
/* A cache of permission snapshots for a node's version 2 spaces. Each snapshot is kept until the
 * space's access records change. Intended for a thread that makes frequent queries in its own
 * transactions. */
#ifndef MSY_ACCESS_PERMISSIONS_CACHE_H
#define MSY_ACCESS_PERMISSIONS_CACHE_H

#include "access/permissions.h"

struct msy_judges_space;

/* Used by one thread. */
struct msy_judges {
    struct msy_alloc *alloc;         /* Borrowed. */
    struct msy_verified *verified;   /* Borrowed; may be NULL. */
    struct msy_judges_space *spaces; /* Owned, including the snapshots. */
    uint32_t count, cap;
};

void msy_judges_init(struct msy_judges *cache, struct msy_alloc *alloc,
                     struct msy_verified *verified);
/* Also accepts a zero-initialized cache. */
void msy_judges_fini(struct msy_judges *cache);
/* Gets the snapshot of a space, borrowed until the next call. *perms is NULL for a version 1
 * space. */
meshsync_status msy_judges_get(struct msy_judges *cache, struct msy_store_txn *txn, uint32_t number,
                               struct msy_judge **perms);
/* Builds a separate snapshot of a version 2 space. The caller frees it. */
meshsync_status msy_judges_copy(struct msy_judges *cache, struct msy_store_txn *txn, uint32_t space,
                                struct msy_judge **perms);
/* Like msy_access_may(), using the cached snapshot. */
meshsync_status msy_judges_may(struct msy_judges *cache, struct msy_store_txn *txn, uint32_t space,
                               const uint8_t device[32], struct msy_access *access);
/* Checks whether a join claim would admit the device. */
meshsync_status msy_judges_may_join(struct msy_judges *cache, struct msy_store_txn *txn,
                                    uint32_t space, const struct msy_join_claim *claim, bool *may);

#endif
