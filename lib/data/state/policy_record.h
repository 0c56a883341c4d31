/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Reads the policy of a collection: its retention, TTL and deletion guard. The policy has its own
 * control record, separate from the schema. The policy therefore survives when the schema is
 * rewritten, even by an older release (docs/internals/format.md, section 7). These functions only
 * read a store transaction.
 */
#ifndef MSY_STATE_POLICY_RECORD_H
#define MSY_STATE_POLICY_RECORD_H

#include <meshsync/space.h>

#include "store/store.h"

/* Thresholds above which a deletion must be explicitly confirmed. */
struct msy_policy_guard {
    uint64_t keys; /* 0 disables the guard. */
    uint64_t percent;
};

struct msy_policy {
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /* Collection name. */
    uint64_t ttl_ms;                        /* TTL of newly written values; 0 if they do not
                                               expire. */
    uint64_t history_ms;                    /* As in meshsync_policy. */
    struct msy_policy_guard guard;
    uint64_t lsn;         /* Of the change that wrote the record. */
    uint32_t count;       /* Number of elements in the record. */
    meshsync_bytes first; /* The encoded retention elements, kept for rewriting the record. */
    meshsync_bytes last;  /* The encoded elements that follow the deletion guard's thresholds. The
                             `first` and `last` fields are borrowed from the transaction. */
};

/* Values of the record's "history" element. Any other value retains all history. */
enum msy_policy_history {
    MSY_HISTORY_UNSET = 0,
    MSY_HISTORY_LIVE = 1,
    MSY_HISTORY_SPAN = 2,
    MSY_HISTORY_ALL = 4
};

/* Gets the policy of a collection. Returns E_NOT_FOUND if it has none. */
meshsync_status msy_policy_find(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                struct msy_policy *policy);
/* Gets the first policy whose collection name sorts after `after`. Start with an empty name.
 * Returns E_END after the last. */
meshsync_status msy_policy_next(struct msy_store_txn *txn, uint32_t space, meshsync_bytes after,
                                struct msy_policy *policy);
/* Advances *policy to the next policy that specifies retention. Start with an empty policy->name.
 * *collection receives the collection's local number. Returns E_END after the last. */
meshsync_status msy_policy_next_history(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_policy *policy, uint32_t *collection);

#endif
