/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a space again from its signed changes and snapshots. */
#ifndef MSY_REPLICA_INSTALL_REBUILD_H
#define MSY_REPLICA_INSTALL_REBUILD_H

#include "replica/install_job.h"

/* Handles a COMPACT event with MSY_COPY_REBUILD or MSY_COPY_POLL. If its `bytes` name a member,
 * that member's snapshot replaces those of this node. `lsn` is then the timeout in milliseconds,
 * and `force` allows changes to be lost. */
meshsync_status msy_install_rebuild(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_replica_event *event);
/* Returns the space whose rebuild has not ended, or NULL. */
struct msy_space_state *msy_install_rebuilding(struct msy_replica *replica);
/* Decides whether a new job serves the requested rebuild. */
void msy_install_claim(struct msy_install_job *job);
/* Ends a rebuild whose copy is complete. Sets job->problem unless the copy is to be swapped in. */
meshsync_status msy_install_rebuilt(struct msy_install_job *job);

#endif
