/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Installs signed snapshots that this node cannot compute from its own changes
 * (docs/internals/installing.md). IMAGE events store an image in a staging area. A background job
 * then builds a hidden copy of the space from the staged images and the current copy, checks it,
 * and swaps it in. Until the swap, everything else uses the current copy.
 */
#ifndef MSY_REPLICA_INSTALL_H
#define MSY_REPLICA_INSTALL_H

#include "replica/machine.h"

/* The step function of MSY_JOB_INSTALL. */
meshsync_status msy_install_work(struct msy_replica *replica, const struct msy_replica_event *event,
                                 bool *more);
/* Deletes the staged images and the hidden copy of a space. With `erase`, also deletes a copy that
 * was kept for export, and the mapping of the space's first number. */
meshsync_status msy_install_leave(struct msy_replica *replica, struct msy_space_state *space,
                                  bool erase);
/* Handles a COMPACT event with MSY_COPY_DROP_PREVIOUS. */
meshsync_status msy_install_drop_previous(struct msy_replica *replica,
                                          struct msy_space_state *space,
                                          const struct msy_replica_event *event);
/* Requests the job if the store shows unfinished work. Writes nothing. */
meshsync_status msy_install_open(struct msy_replica *replica);
void msy_install_close(struct msy_replica *replica);

#endif
