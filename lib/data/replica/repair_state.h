/* SPDX-License-Identifier: Apache-2.0 */
/* Incrementally compares the state of a space with its log and repairs the differences. */
#ifndef MSY_REPLICA_REPAIR_STATE_H
#define MSY_REPLICA_REPAIR_STATE_H

#include "replica/machine.h"

/* Continues the repair for a limited amount of work. The write set must have been flushed. */
meshsync_status msy_repair_tick(struct msy_replica *replica);
void msy_repair_drop(struct msy_replica *replica);

#endif
