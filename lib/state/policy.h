/* SPDX-License-Identifier: Apache-2.0 */
/* The policy of a collection: a control record of its own, so that no change of a view and no older
 * node drops it (docs/format.md, section 7). Pure functions of a store transaction. */
#ifndef MSY_STATE_POLICY_H
#define MSY_STATE_POLICY_H

#include "store/store.h"

/* How much may go without being meant. */
struct msy_policy_guard {
    uint64_t keys; /* 0: there is no guard. */
    uint64_t percent;
};

struct msy_policy {
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* Of the collection. */
    uint64_t ttl_ms;                        /* Of values that are put from now on; 0: no end. */
    struct msy_policy_guard guard;
    uint32_t count;       /* Of elements. What is not named above is kept as it is: */
    meshsync_bytes first; /* those before the time to live, but for the version, */
    meshsync_bytes last;  /* and those behind the guard. Lent by the transaction. */
};

/* E_NOT_FOUND: the collection has none. */
meshsync_status msy_policy_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_policy *policy);
/* Gets the policy after that of the collection `after`, in order of names; begin with an empty one.
 * E_END. */
meshsync_status msy_policy_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                struct msy_policy *policy);

#endif
