/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Carries out erasures, which destroy all past values of a key (docs/guides/erasure.md). An erasure
 * is a change that contains an "erased" control record. The change deletes the values with ordinary
 * CLEAR ops. Once all administrators have acknowledged the change, each node also removes (redacts)
 * the values from its log (replica/compact_trim.h). The values are already deleted, so redaction
 * does not change the state.
 *
 * A flag is stored for each finished erasure (state/erasure_list.h). Partial progress is not
 * stored, so unfinished erasures start over after a restart.
 */
#ifndef MSY_REPLICA_ERASURE_H
#define MSY_REPLICA_ERASURE_H

#include "replica/machine.h"

/* Frees the state of the erasures in progress. */
void msy_erasure_drop(struct msy_replica *replica);
/* Requests the checkpoints that unfinished erasures are waiting for. Call on each tick. */
meshsync_status msy_erasure_request_checkpoint(struct msy_replica *replica);
/* Starts new erasures and, if `ticks` is set, continues unfinished erasures. Takes a few
 * milliseconds at most. Call at the end of a batch, after msy_authz_end(). */
meshsync_status msy_erasure_pass(struct msy_replica *replica, bool ticks);
/* Handles an ERASURE event. */
meshsync_status msy_erasure_event(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event);
/* Redacts the record at `lsn` again after it was repaired from a peer. The peer's copy may contain
 * values that were erased on this node. */
meshsync_status msy_erasure_reapply(struct msy_replica *replica, struct msy_space_state *space,
                                    uint64_t lsn);

#endif
