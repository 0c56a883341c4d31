/* SPDX-License-Identifier: Apache-2.0 */
/* The judges of a node's spaces of version 2, each kept until the records that it is made of
 * change. For a thread that asks often in transactions of its own. */
#ifndef MSY_ACCESS_PERMISSIONS_CACHE_H
#define MSY_ACCESS_PERMISSIONS_CACHE_H

#include "access/permissions.h"

struct msy_judges_space;

/* Used by one thread. */
struct msy_judges {
    struct msy_alloc *alloc;         /* Lent, */
    struct msy_verified *verified;   /* and this, too; may be NULL. */
    struct msy_judges_space *spaces; /* Owned, with their judges. */
    uint32_t count, cap;
};

void msy_judges_init(struct msy_judges *judges, struct msy_alloc *alloc,
                     struct msy_verified *verified);
/* Also of zeros. */
void msy_judges_fini(struct msy_judges *judges);
/* Borrows the judge of a space until the next call. *judge is NULL for a space of version 1. */
meshsync_status msy_judges_get(struct msy_judges *judges, struct msy_store_txn *txn,
                               uint32_t number, struct msy_judge **judge);
/* A judge of a space of version 2, which the caller frees. */
meshsync_status msy_judges_copy(struct msy_judges *judges, struct msy_store_txn *txn,
                                uint32_t space, struct msy_judge **judge);
/* The same as msy_access_may(). */
meshsync_status msy_judges_may(struct msy_judges *judges, struct msy_store_txn *txn, uint32_t space,
                               const uint8_t device[32], struct msy_access *access);
/* Would a device that claims to be invited be let in? */
meshsync_status msy_judges_may_join(struct msy_judges *judges, struct msy_store_txn *txn,
                                    uint32_t space, const struct msy_join_claim *claim, bool *may);

#endif
