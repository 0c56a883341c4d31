/* SPDX-License-Identifier: Apache-2.0 */
/* Permission checks for local commits. A write for which this device lacks permission is refused
 * before it has any effect. In a version 1 space, every member may write anything. */
#ifndef MSY_REPLICA_ACCESS_CHECK_H
#define MSY_REPLICA_ACCESS_CHECK_H

#include "replica/machine.h"

/* Loads this device's current permissions into `at`. Call before the first op of a change. */
meshsync_status msy_permit_begin(struct msy_commit *at);
/* Returns E_REFUSED with an error message if this device lacks permission for the intent.
 * at->collection must be the intent's collection. */
meshsync_status msy_permit_check(const struct msy_commit *at, const struct msy_intent *intent,
                                 meshsync_error *error);

#endif
