/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the payload of counter resets, and recomputes counters after a reset. */
#ifndef MSY_REPLICA_COUNTER_RESET_H
#define MSY_REPLICA_COUNTER_RESET_H

#include "replica/machine.h"

/* Encodes the payload of a RESET op: the amounts that each actor has added to the counter at
 * `path`. The amounts come from the path's history and from the change being built. */
meshsync_status msy_commit_reset_payload(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                         meshsync_bytes path, struct msy_buf *payload);
/* Frees at->history, which msy_commit_reset_payload() allocates. */
void msy_commit_reset_end(struct msy_commit *at);

/*
 * Recomputes each counter that `change` resets, using the counter's history
 * (docs/internals/format.md). Does nothing if no increment can have been excluded or undone. Call
 * after the change is in the log. Pass true for `own` if the change is a local commit. In that
 * case, only resets that undo increments cause a recomputation.
 */
meshsync_status msy_reset_recompute(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_change *change, bool own);

#endif
