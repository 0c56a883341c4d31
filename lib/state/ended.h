/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Values whose time to live is over. They stay in the state until a change removes them
 * (replica/expire.h), so that no clock decides a digest. Until then readers and conditions pass
 * over them.
 */
#ifndef MSY_STATE_ENDED_H
#define MSY_STATE_ENDED_H

#include "state/leaf.h"
#include "store/store.h"

/* Whether an entry is a value that is due at or before a Unix time. */
meshsync_status msy_entry_ended(struct msy_store_txn *txn, const struct msy_leaf_entry *entry,
                                uint64_t now_ms, bool *ended);
/* Takes all of these out of a leaf in memory. */
meshsync_status msy_leaf_drop_ended(struct msy_store_txn *txn, struct msy_leaf *leaf,
                                    uint64_t now_ms);
/* The leaf, or where some of its values have ended a copy without these, made in scratch. */
meshsync_status msy_leaf_lasting(struct msy_store_txn *txn, const struct msy_leaf **leaf,
                                 uint64_t now_ms, struct msy_leaf *scratch);

struct msy_view;
/* Adds to *count how many values of a collection a view of now passes over. */
meshsync_status msy_ended_count(const struct msy_view *view, meshsync_bytes collection,
                                uint64_t *count);

#endif
