/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Installs signed snapshots that this node cannot compute from its own changes
 * (docs/internals/installing.md). IMAGE events store an image in a staging area. A background job
 * then builds a hidden copy of the space from the staged images and the current copy, checks it,
 * and swaps it in. Until the swap, everything else uses the current copy.
 */
#ifndef MSY_REPLICA_INSTALL_H
#define MSY_REPLICA_INSTALL_H

#include "replica/compact_trim.h"

/* Handles an IMAGE event. */
meshsync_status msy_install_stage(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event);
/* The step function of MSY_JOB_INSTALL. */
meshsync_status msy_install_work(struct msy_replica *replica, const struct msy_replica_event *event,
                                 bool *more);
/* Deletes staged images that have waited too long or are no longer needed. Call on each tick. */
meshsync_status msy_install_tick(struct msy_replica *replica);
/* Deletes the staged images and the hidden copy of a space. With `erase`, also deletes a copy that
 * was kept for export, and the mapping of the space's first number. */
meshsync_status msy_install_leave(struct msy_replica *replica, struct msy_space_state *space,
                                  bool erase);
/* Deletes the copy of a space that was kept for export, if there is one. */
meshsync_status msy_install_drop_kept(struct msy_replica *replica, struct msy_space_state *space);
/* The progress of an erasure outside the current copy. Set the first three members, and zero the
 * others. */
struct msy_scrub {
    meshsync_status (*choose)(const struct msy_trim_op *op, enum msy_op_form *form);
    void *user;
    bool redacted; /* True if the erasure has redacted a value in the current copy. */
    uint32_t work; /* Of the last call, in the units of struct msy_trim. */
    uint32_t number;
    uint8_t from[48];
    size_t from_len;
};
/* Does one unit of the work that removes erased values from staged images and from hidden, kept and
 * replaced copies. Returns E_END once none is left. */
meshsync_status msy_install_scrub(struct msy_replica *replica, struct msy_space_state *space,
                                  struct msy_scrub *scrub);
/* Requests the job if the store shows unfinished work. Writes nothing. */
meshsync_status msy_install_open(struct msy_replica *replica);
void msy_install_close(struct msy_replica *replica);

#endif
