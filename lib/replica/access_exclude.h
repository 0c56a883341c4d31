/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes of the log begin or cease to count. The log keeps them all, so the leaves that they
 * touched are made anew from it, and the digests follow. Who may write is decided elsewhere.
 */
#ifndef MSY_REPLICA_ACCESS_EXCLUDE_H
#define MSY_REPLICA_ACCESS_EXCLUDE_H

#include "replica/machine.h"

struct msy_exclusion {
    uint64_t lsn;
    bool counts; /* From now on. */
};

/* Marks changes of the space, ascending by LSN, within the transaction of the step; those that are
 * marked so already cost a look each. Whatever the batch has applied is seen. Time and memory
 * follow the paths that the changes touched, and their history. Nothing that the write set lent, or
 * kept, may be used afterwards. E_NOT_FOUND: the space has no change at an LSN. */
meshsync_status msy_exclude(struct msy_replica *replica, struct msy_space_state *space,
                            const struct msy_exclusion *marks, uint32_t count);
/* Makes the leaves that some changes touched anew, all of which count as before: what removals mean
 * has changed. Of the marks only the LSNs are used. All else is as above. */
meshsync_status msy_exclude_anew(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_exclusion *marks, uint32_t count);

#endif
