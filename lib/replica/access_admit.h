/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The door of a space of version 2: who comes by a ticket for a number of devices is let in by a
 * decision of a member that may invite. The maker of the ticket does that at once. Others wait a
 * few seconds, each for another time, and do it if nobody has.
 *
 * An unlimited ticket needs no decision, so a backdated member record admits even after the ticket
 * was withdrawn. The withdrawing administrator's node revokes such a device on arrival.
 */
#ifndef MSY_REPLICA_ACCESS_ADMIT_H
#define MSY_REPLICA_ACCESS_ADMIT_H

#include "replica/machine.h"

/* At the end of a batch: looks who waits, and lets in whose time has come. */
meshsync_status msy_door_pass(struct msy_replica *replica);

#endif
