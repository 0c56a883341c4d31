/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Automatic admission to a version 2 space. A device that joins with a limited-use ticket must be
 * admitted by a member with the invite permission.
 *
 * The ticket's issuer admits the device immediately. Each other member waits a few seconds, with a
 * different delay per member, and admits the device only if no member has done so yet.
 *
 * An unlimited ticket admits a device without any action by a member. A device can therefore use a
 * withdrawn unlimited ticket by backdating its member record. If an administrator withdrew the
 * ticket, that administrator's node revokes the device as soon as the record arrives.
 */
#ifndef MSY_REPLICA_ACCESS_ADMIT_H
#define MSY_REPLICA_ACCESS_ADMIT_H

#include "replica/machine.h"

/* Finds the devices that await admission, and admits each device whose delay has elapsed. Call at
 * the end of a batch. */
meshsync_status msy_admit_pass(struct msy_replica *replica);

#endif
