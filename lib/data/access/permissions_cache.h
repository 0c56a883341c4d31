/* SPDX-License-Identifier: Apache-2.0 */
/* A cache of permission snapshots for a node's version 2 spaces. Each snapshot is kept until the
 * space's access records change. The cache is meant for a thread that makes frequent queries in its
 * own transactions. */
#ifndef MSY_ACCESS_PERMISSIONS_CACHE_H
#define MSY_ACCESS_PERMISSIONS_CACHE_H

#include "access/permissions_snapshot.h"

struct msy_perms_cache_space;

/* A cache is used by only one thread. */
struct msy_perms_cache {
    struct msy_alloc *alloc;              /* Borrowed. */
    struct msy_sig_cache *verified;       /* Borrowed; may be NULL. */
    struct msy_perms_cache_space *spaces; /* Owned, including the snapshots. */
    uint32_t count, cap;
};

void msy_perms_cache_init(struct msy_perms_cache *cache, struct msy_alloc *alloc,
                          struct msy_sig_cache *verified);
/* Also accepts a zero-initialized cache. */
void msy_perms_cache_fini(struct msy_perms_cache *cache);
/* Gets the snapshot of a space, borrowed until the next call. *perms is NULL for a version 1
 * space. */
meshsync_status msy_perms_cache_get(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                    uint32_t number, struct msy_perms **perms);
/* Builds a permission snapshot of a version 2 space outside the cache. The caller frees it. */
meshsync_status msy_perms_cache_copy(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                     uint32_t space, struct msy_perms **perms);
/* Like msy_access_may(), using the cached snapshot. */
meshsync_status msy_perms_cache_may(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                    uint32_t space, const uint8_t device[32],
                                    struct msy_access *access);
/* Checks whether the ticket in a join claim would admit the claiming device. */
meshsync_status msy_perms_cache_may_join(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                         uint32_t space, const struct msy_join_claim *claim,
                                         bool *may);

#endif
