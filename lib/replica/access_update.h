/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which changes count in spaces of version 2: at the end of a batch what the log notes of each
 * change (log/excluded.h) is what the judge of the space says (access/permissions.h). Only changes
 * are looked at whose answer may be another one than before: those behind the cut of a new
 * decision, and new ones of devices that may not do everything.
 */
#ifndef MSY_REPLICA_ACCESS_UPDATE_H
#define MSY_REPLICA_ACCESS_UPDATE_H

#include "replica/machine.h"

/* Before a batch: each space has a judge that says what the log notes. */
meshsync_status msy_standing_begin(struct msy_replica *replica);
/* What a device may do now, with all that the batch has brought. */
meshsync_status msy_standing_now(struct msy_replica *replica, struct msy_space_state *space,
                                 const uint8_t device[32], struct msy_access *access);
/* Raises the alarm "DEVICE joined SPACE " + how. */
meshsync_status msy_standing_alarm_guest(struct msy_replica *replica, struct msy_space_state *space,
                                         const uint8_t device[32], const char *how);
/* Behind a batch, before its leaves are written for the last time. */
meshsync_status msy_standing_end(struct msy_replica *replica);
void msy_standing_fini(struct msy_replica *replica, struct msy_space_state *space);
/* The space has turned out to be of version 1: nobody judges there. */
meshsync_status msy_standing_drop(struct msy_replica *replica, struct msy_space_state *space);

#endif
