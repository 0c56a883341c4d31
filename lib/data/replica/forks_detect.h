/* SPDX-License-Identifier: Apache-2.0 */
/* Determines where a change belongs in its actor's history, and records a fork if its sequence
 * number is already used. */
/* The position of a change among the changes of its actor. */
#ifndef MSY_REPLICA_FORKS_DETECT_H
#define MSY_REPLICA_FORKS_DETECT_H

#include "replica/machine.h"

struct msy_place {
    struct msy_actor path; /* Id under which the change is indexed (its index path). */
    bool has_before;
    struct msy_actor before; /* Id under which the preceding change is indexed. */
    uint64_t before_seq;     /* Sequence number of the preceding change. */
};
/* Computes the position of the change `tip` in its actor's history. All dependencies of the change
 * must be stored. If its sequence number is already used, records a fork and raises an alarm. */
meshsync_status msy_forks_place(struct msy_replica *replica, uint32_t space,
                                const struct msy_change_header *header, const struct msy_tip *tip,
                                uint32_t flags, struct msy_place *place);
/* Sets *contradicts if `tip` is at or below its actor's floor, and this node knows that it had a
 * different change there. Such a fork cannot be recorded, because the history that it branches from
 * is gone. */
meshsync_status msy_forks_below_floor(struct msy_replica *replica, uint32_t space,
                                      const struct msy_tip *tip, bool *contradicts);
/* Raises the alarm for a fork that msy_forks_below_floor() found. */
meshsync_status msy_forks_alarm_lost(struct msy_replica *replica, uint32_t space,
                                     const struct msy_tip *tip);

#endif
