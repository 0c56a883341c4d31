/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Values whose time to live is over. They stay in the state until a change removes them
 * (replica/ttl.h), so that no clock decides a digest. Until then readers and conditions pass
 * over them.
 */
#ifndef MSY_STATE_TTL_H
#define MSY_STATE_TTL_H

#include "leaf/leaf.h"
#include "store/store.h"

/* Takes the values that are due at or before a Unix time out of a leaf in memory. */
meshsync_status msy_leaf_drop_ended(struct msy_store_txn *txn, struct msy_leaf *leaf,
                                    uint64_t now_ms);
/* Makes *leaf one without these values: in a store that has timed values, a copy in scratch. */
meshsync_status msy_leaf_lasting(struct msy_store_txn *txn, const struct msy_leaf **leaf,
                                 uint64_t now_ms, struct msy_leaf *scratch);

struct msy_view;
/* Adds to *count how many values of a collection a view of now passes over. */
meshsync_status msy_ended_count(const struct msy_view *view, meshsync_bytes collection,
                                uint64_t *count);

#endif
