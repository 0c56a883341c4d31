/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Admission to a version 2 space. A device that joins with a limited-use ticket must be admitted by
 * a member with the invite permission.
 *
 * The ticket's issuer admits the device immediately. Each other member waits a few seconds, with a
 * different delay per member, and admits the device only if no member has done so yet.
 *
 * An unlimited ticket needs no access decision, so a backdated member record admits a device even
 * after the ticket was withdrawn. The node of the administrator who withdrew the ticket revokes
 * such a device when its record arrives.
 */
#ifndef MSY_REPLICA_ACCESS_ADMIT_H
#define MSY_REPLICA_ACCESS_ADMIT_H

#include "replica/machine.h"

/* Finds the waiting guests and admits those whose delay has elapsed. Call at the end of a batch. */
meshsync_status msy_admit_pass(struct msy_replica *replica);

#endif
