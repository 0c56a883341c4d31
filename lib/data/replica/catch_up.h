/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the opening and the closing of a gap in a space's history (access/catch_up.h). */
#ifndef MSY_REPLICA_CATCH_UP_H
#define MSY_REPLICA_CATCH_UP_H

#include "replica/machine.h"

/* See msy_gap_open(). */
meshsync_status msy_replica_open_gap(struct msy_replica *replica,
                                     const struct msy_space_state *space, meshsync_gap cause,
                                     bool keeps_data);
/* Handles a CAUGHT_UP event. */
meshsync_status msy_replica_caught_up(struct msy_replica *replica,
                                      const struct msy_space_state *space,
                                      const struct msy_replica_event *event);
/* Reopens the gap of a node that took itself for the only member, if it has received a new change
 * from before the gap. `dated_ms` is 0 for a change whose dependency is missing. */
meshsync_status msy_replica_doubt_alone(struct msy_replica *replica,
                                        const struct msy_space_state *space, uint64_t dated_ms);
/* Records that the last change of the log arrived with redactions. */
meshsync_status msy_replica_note_redacted(struct msy_replica *replica,
                                          struct msy_space_state *space);
/* Looks for the proofs of those redactions. Call at the end of a batch, after msy_authz_end(). */
meshsync_status msy_replica_prove_redacted(struct msy_replica *replica,
                                           struct msy_space_state *space);
/* Restores unproven redactions from the duplicates in a delivery. Like msy_exclude(), it
 * invalidates all pointers into the write set. */
meshsync_status msy_replica_restore_redacted(struct msy_replica *replica,
                                             struct msy_space_state *space, meshsync_bytes changes);

#endif
