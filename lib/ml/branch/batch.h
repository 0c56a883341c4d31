/* SPDX-License-Identifier: Apache-2.0 */
/* Writes any number of items to a collection, in transactions of a limited size. */
#ifndef MSY_ML_BRANCH_BATCH_H
#define MSY_ML_BRANCH_BATCH_H

#include "ml/branch/side.h"

/* Set the first group of members, and the rest to zero. */
struct msy_branch_batch {
    struct msy_branch_call *call;
    const char *name;
    const char *job, *why, *source,
        *source_version; /* The lineage. `why` and the version may be NULL. */
    meshsync_rules_use rules;
    bool mass;
    bool default_ttl; /* True if values that never expire get the collection's time to live. */
    bool rehearses;   /* True if full transactions are discarded. */
    bool marks;       /* True if each commit gets a mark of the copy. */

    bool discarded;  /* True if the rehearsal's transaction lacks some writes. */
    bool has_values; /* True if the transaction has more than records. */
    meshsync_txn *txn;
    size_t ops, bytes;
    bool keeps_due;
    uint64_t due_ms, flushes;
    meshsync_token version; /* Of the last commit of values. */
};

/* Creates the hidden map of branches if it is missing. A rehearsal can do without. */
meshsync_status msy_branch_batch_start(struct msy_branch_batch *batch);
/* Ends the transaction if it is large. Call it between keys, to keep each key in one commit. */
meshsync_status msy_branch_batch_between(struct msy_branch_batch *batch);
/* Prepares batch->txn for a write of the item, with its expiry time. */
meshsync_status msy_branch_batch_prepare(struct msy_branch_batch *batch,
                                         const struct msy_side_item *item);
/* The condition may be NULL. It does not apply to set elements. */
meshsync_status msy_branch_batch_put(struct msy_branch_batch *batch,
                                     const struct msy_side_item *item,
                                     const meshsync_condition *condition);
/* Deletes an item of the collection, with the item's context and this kind of condition. */
meshsync_status msy_branch_batch_delete(struct msy_branch_batch *batch,
                                        const struct msy_side_item *item,
                                        meshsync_condition_kind kind);
/* Writes to the hidden map of branches. */
meshsync_status msy_branch_batch_record(struct msy_branch_batch *batch, const meshsync_path *path,
                                        meshsync_bytes record);
meshsync_status msy_branch_batch_flush(struct msy_branch_batch *batch);
void msy_branch_batch_abort(struct msy_branch_batch *batch);

#endif
