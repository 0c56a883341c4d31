/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the effects of unauthorized changes from the state (excludes them), or restores the
 * effects (reinstates them). The log keeps excluded changes, so the affected leaves can always be
 * rebuilt from the log. replica/access_update.h decides which changes are authorized. */
#ifndef MSY_REPLICA_REBUILD_LEAVES_H
#define MSY_REPLICA_REBUILD_LEAVES_H

#include "replica/machine.h"

struct msy_exclusion {
    uint64_t lsn;
    bool authorized; /* True if the change is now authorized. */
};

/*
 * Excludes or reinstates changes of `space` and updates the state, within the step's transaction.
 * `marks` must be sorted by LSN. A change that is already in the requested state costs one lookup.
 * Changes applied earlier in the batch are taken into account.
 *
 * Time and memory depend on the number of affected paths and the length of their histories. The
 * call invalidates all pointers into the write set, including copies made by msy_writeset_keep().
 * Returns E_NOT_FOUND if the space has no change at one of the LSNs.
 */
meshsync_status msy_exclude(struct msy_replica *replica, struct msy_space_state *space,
                            const struct msy_exclusion *marks, uint32_t count);
/* Rebuilds the leaves written by the changes in `marks`, without excluding or reinstating anything.
 * Only the LSNs in `marks` are used. Call after a fork, which can alter the effect of range deletes
 * and counter resets. */
meshsync_status msy_exclude_rebuild(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_exclusion *marks, uint32_t count);

#endif
