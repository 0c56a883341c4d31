/* SPDX-License-Identifier: Apache-2.0 */
/* Excludes changes from the state, or reinstates them. The log keeps excluded changes, so the
 * leaves that they touched can be rebuilt from it and the digests adjusted. replica/access_update.h
 * decides which changes are authorized. */
#ifndef MSY_REPLICA_ACCESS_EXCLUDE_H
#define MSY_REPLICA_ACCESS_EXCLUDE_H

#include "replica/machine.h"

struct msy_exclusion {
    uint64_t lsn;
    bool authorized; /* True if the change is now authorized. */
};

/*
 * Sets the exclusion marks of changes of `space` and updates the state, within the step's
 * transaction. `marks` must be sorted by LSN. A change that already has the given mark costs one
 * lookup. Changes applied earlier in the batch are taken into account.
 *
 * Time and memory depend on the number of touched paths and the length of their histories. The call
 * invalidates all memory borrowed from or copied into the write set. Returns E_NOT_FOUND if the
 * space has no change at one of the LSNs.
 */
meshsync_status msy_exclude(struct msy_replica *replica, struct msy_space_state *space,
                            const struct msy_exclusion *marks, uint32_t count);
/* Like msy_exclude(), but changes no marks and uses only the LSNs in `marks`. Rebuilds the leaves
 * that these changes touched, because a fork has changed the meaning of range deletes and
 * resets. */
meshsync_status msy_exclude_rebuild(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_exclusion *marks, uint32_t count);

#endif
