/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the new changes and control records of a batch that may affect authorization. They are
 * evaluated at the end of the batch (replica/access_update.h). */
#ifndef MSY_REPLICA_ACCESS_TRACK_H
#define MSY_REPLICA_ACCESS_TRACK_H

#include "replica/machine.h"

/* Returns the newest permission snapshot of the space, or NULL if none has been built. */
struct msy_perms *msy_track_latest_perms(const struct msy_space_state *space);
/* Call when a control op at `path` is applied. Marks the permission snapshot as stale if the record
 * can affect permissions. */
void msy_track_control(struct msy_space_state *space, meshsync_bytes path);
/* Call when the founder's "upgrade" record is applied. Switches the space to version 2. */
meshsync_status msy_track_upgrade(struct msy_replica *replica, struct msy_space_state *space);
/* Call when a fork is detected. The permission snapshot must be rebuilt, because a fork splits an
 * actor's history into chains with new ids. */
void msy_track_fork(struct msy_space_state *space);
/* Call after applying replica->change, which `device` signed. Queues the change for evaluation
 * unless it is known to be authorized. */
meshsync_status msy_track_change(struct msy_replica *replica, struct msy_space_state *space,
                                 const uint8_t device[32], uint64_t lsn);

#endif
