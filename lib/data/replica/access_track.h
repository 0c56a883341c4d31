/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the new changes and control records of a batch that may affect authorization.
 * replica/access_update.h evaluates them at the end of the batch. */
#ifndef MSY_REPLICA_ACCESS_TRACK_H
#define MSY_REPLICA_ACCESS_TRACK_H

#include "replica/machine.h"

/* Returns the newest permission snapshot of the space, or NULL if none has been built. */
struct msy_perms *msy_track_latest_perms(const struct msy_space_state *space);
/* Marks the permission snapshot as stale if the control record at `path` can affect permissions.
 * Call whenever a control op is applied. */
void msy_track_control(struct msy_space_state *space, meshsync_bytes path, uint64_t lsn);
/* Switches the space to a higher version. Call when the founder's "upgrade" record is applied. */
meshsync_status msy_track_upgrade(struct msy_replica *replica, struct msy_space_state *space,
                                  uint32_t version);
/* Marks the permission snapshot as stale. Call when a fork is detected, because a fork splits an
 * actor's history into chains with new ids. */
void msy_track_fork(struct msy_space_state *space);
/* Queues replica->change for an authorization check, unless the change is known to be authorized.
 * Call after applying the change. `device` is its author. */
meshsync_status msy_track_change(struct msy_replica *replica, struct msy_space_state *space,
                                 const uint8_t device[32], uint64_t lsn);

#endif
