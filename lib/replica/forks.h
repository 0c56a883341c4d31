/* SPDX-License-Identifier: Apache-2.0 */
/* Where a change stands among those of its actor. */
#ifndef MSY_REPLICA_FORKS_H
#define MSY_REPLICA_FORKS_H

#include "replica/machine.h"

struct msy_place {
    struct msy_actor path; /* Under which it is indexed. */
    bool has_before;
    struct msy_actor before; /* Path of the change that it follows, */
    uint64_t before_seq;     /* and its number. */
};
/* tip: actor, seq and hash of a change that has all its causes. A number that is taken begins a
 * fork line, and is told. */
meshsync_status msy_forks_place(struct msy_replica *replica, uint32_t space,
                                const struct msy_change_header *header, const struct msy_tip *tip,
                                uint32_t flags, struct msy_place *place);

#endif
