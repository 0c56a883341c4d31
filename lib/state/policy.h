/* SPDX-License-Identifier: Apache-2.0 */
/* The policy of a collection: a control record of its own, so that no change of a view and no older
 * node drops it (docs/internals/format.md, section 7). Pure functions of a store transaction. */
#ifndef MSY_STATE_POLICY_H
#define MSY_STATE_POLICY_H

#include <meshsync/space.h>

#include "store/store.h"

/* How much may go without being meant. */
struct msy_policy_guard {
    uint64_t keys; /* 0: there is no guard. */
    uint64_t percent;
};

struct msy_policy {
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* Of the collection. */
    uint64_t ttl_ms;                        /* Of values that are put from now on; 0: no end. */
    uint64_t history_ms;                    /* As in meshsync_policy. */
    struct msy_policy_guard guard;
    uint32_t count;       /* Of elements. What is not changed is kept as it is: */
    meshsync_bytes first; /* the two of the history, */
    meshsync_bytes last;  /* and those behind the guard. Lent by the transaction. */
};

/* The element "history". All others keep everything. */
enum msy_policy_history {
    MSY_HISTORY_UNSAID = 0,
    MSY_HISTORY_LIVE = 1,
    MSY_HISTORY_SPAN = 2,
    MSY_HISTORY_ALL = 4
};

/* E_NOT_FOUND: the collection has none. */
meshsync_status msy_policy_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_policy *policy);
/* Gets the policy after that of the collection `after`, in order of names; begin with an empty one.
 * E_END. */
meshsync_status msy_policy_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                struct msy_policy *policy);
/* Goes from *policy to the next one that says how much history to keep; begin with an empty name.
 * *collection: its local number. E_END. */
meshsync_status msy_policy_next_history(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_policy *policy, uint32_t *collection);

#endif
