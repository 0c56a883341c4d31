/* SPDX-License-Identifier: Apache-2.0 */
/* Resets of counters. */
#ifndef MSY_REPLICA_RESET_H
#define MSY_REPLICA_RESET_H

#include "replica/machine.h"

/* What each actor added to the counter at path so far, from the path's history in the log and the
 * change being built. */
meshsync_status msy_commit_reset_payload(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                         meshsync_bytes path, struct msy_buf *payload);

/*
 * After a change with RESETs has come into the log: makes these counters anew where some increments
 * are not in the sums, since they do not count or an undo took them back
 * (docs/internals/format.md). That reads the path's history. own: the change was committed here,
 * which has done so for all but undos.
 */
meshsync_status msy_reset_settle(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change, bool own);

#endif
