/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a feed deliver what a read returns after each op, instead of the op's own value. */
#ifndef MSY_STATE_FEED_ROW_H
#define MSY_STATE_FEED_ROW_H

#include "state/state.h"

struct msy_feed_rows_params {
    struct msy_merge_port merge;
    struct msy_rules_port *rules; /* Borrowed. */
    msy_extreme_fn extreme;
    bool unmerged; /* As in struct msy_view. */
    bool resumed;  /* True if the reader may have read under earlier rules. */
};

/* Sets feed->rows, which msy_feed_fini() frees even after a failure. */
meshsync_status msy_feed_rows_new(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                  const struct msy_feed_rows_params *params);
void msy_feed_rows_free(struct msy_feed_reader *feed);
/* Sets feed->outdated if an op of the current change alters the rules of a watched collection. */
meshsync_status msy_feed_rows_note(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                   meshsync_bytes collection, meshsync_bytes path);
/* Replaces the type and the value of an event. The value is valid until the next call. */
meshsync_status msy_feed_rows_show(struct msy_feed_reader *feed, struct msy_store_txn *txn,
                                   meshsync_event *event, meshsync_error *error);

#endif
