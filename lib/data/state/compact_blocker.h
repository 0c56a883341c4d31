/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out who must act before this node gets the signed snapshot that compaction needs. These
 * functions only read a store transaction. */
#ifndef MSY_STATE_COMPACT_BLOCKER_H
#define MSY_STATE_COMPACT_BLOCKER_H

#include "state/compact_safe_limit.h"

struct msy_blocker_query {
    struct msy_checkpoints in;
    const struct msy_limit_params *params; /* `keep_ms`, `collection` and `before` are unused. */
    const uint8_t *self;                   /* This device. */
    bool force;                            /* True if this node signs even if it is unreconciled. */
    /* Set to true if a signer that can be reached is probably computing the snapshot. */
    bool expected;
};

/* Lowers the limit in *keep to the first change that is not sealed, and that this node cannot seal
 * by itself. If that change lies before `wanted`, also sets the reason. */
meshsync_status msy_blocker_limit(struct msy_blocker_query *query, uint64_t wanted,
                                  struct msy_limit *keep);
/* Like msy_blocker_limit(), for the changes for which some member has requested a snapshot. Also
 * reports the conditions that need an operator. Sets keep->held_by to NOTHING if there are none. */
meshsync_status msy_blocker_current(struct msy_blocker_query *query, struct msy_limit *keep);

#endif
