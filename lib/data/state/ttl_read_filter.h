/* SPDX-License-Identifier: Apache-2.0 */
/* Hides values whose time to live (TTL) has expired. An expired value stays in the state until a
 * change deletes it (replica/ttl_delete_expired.h), so that digests never depend on a clock. Until
 * then, reads and write conditions ignore the value. */
#ifndef MSY_STATE_TTL_READ_FILTER_H
#define MSY_STATE_TTL_READ_FILTER_H

#include "leaf/leaf.h"
#include "store/store.h"

/* Sets *expired if an entry of the leaf at a state key expires at or before now_ms (Unix time). An
 * edited row does not expire at a time that a sibling has replaced. */
meshsync_status msy_leaf_entry_expired(struct msy_store_txn *txn, meshsync_bytes key,
                                       const struct msy_leaf *leaf, uint32_t index, uint64_t now_ms,
                                       bool *expired);
/* Removes such values from a leaf in memory. */
meshsync_status msy_leaf_drop_expired(struct msy_store_txn *txn, meshsync_bytes key,
                                      struct msy_leaf *leaf, uint64_t now_ms);
/* Points *leaf at a version of the leaf without expired values. The original leaf is not modified.
 * If the store has values with a TTL, the result is a filtered copy in `scratch`. */
meshsync_status msy_leaf_unexpired(struct msy_store_txn *txn, meshsync_bytes key,
                                   const struct msy_leaf **leaf, uint64_t now_ms,
                                   struct msy_leaf *scratch);

struct msy_view;
/* Adds to *count the number of values in a collection that have expired by view->now_ms but are
 * still stored. */
meshsync_status msy_ttl_count_expired(const struct msy_view *view, meshsync_bytes collection,
                                      uint64_t *count);

#endif
