/* SPDX-License-Identifier: Apache-2.0 */
/* A doubted state is compared with its log, a part at a time. */
#ifndef MSY_REPLICA_REPAIR_STATE_H
#define MSY_REPLICA_REPAIR_STATE_H

#include "replica/machine.h"

/* The next part of comparing a doubted state with its log; nothing may be left in the write set. */
meshsync_status msy_repair_tick(struct msy_replica *replica);
void msy_repair_drop(struct msy_replica *replica);

#endif
