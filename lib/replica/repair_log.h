/* SPDX-License-Identifier: Apache-2.0 */
/* Damaged records of the log that come back from a peer. */
#ifndef MSY_REPLICA_REPAIR_LOG_H
#define MSY_REPLICA_REPAIR_LOG_H

#include "replica/machine.h"

/* A change that is here already came again, and its record at lsn was found damaged: is it the very
 * one, the record is written anew. Where that cannot be known nothing is changed. */
meshsync_status msy_mend_record(struct msy_replica *replica, struct msy_space_state *space,
                                uint64_t lsn, const struct msy_tip *tip, meshsync_bytes bytes);
/* The same for a change of which the peer has only the name. That helps where the damaged record
 * was one, too: what a whole change had killed is in no name. */
meshsync_status msy_mend_name(struct msy_replica *replica, const struct msy_space_state *space,
                              uint64_t lsn, const struct msy_tip *tip);

#endif
