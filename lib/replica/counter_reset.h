/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the payload of counter resets, and recomputes counters after a reset. */
#ifndef MSY_REPLICA_COUNTER_RESET_H
#define MSY_REPLICA_COUNTER_RESET_H

#include "replica/machine.h"

/* Encodes the payload of a RESET op: the amounts that each actor has added to the counter at
 * `path`. The amounts come from the path's history and from the change being built. */
meshsync_status msy_commit_reset_payload(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                         meshsync_bytes path, struct msy_buf *payload);

/*
 * Recomputes the counters that `change` resets, if their sums may omit excluded or undone
 * increments (docs/internals/format.md). Reads the history of each path. Call after the change is
 * in the log. Set `own` for a local commit, which has already handled all resets except undos.
 */
meshsync_status msy_reset_recompute(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_change *change, bool own);

#endif
