/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses what this device may not write, before it has any effect. In spaces of version 1 whoever
 * is in may write everything. */
#ifndef MSY_REPLICA_ACCESS_CHECK_H
#define MSY_REPLICA_ACCESS_CHECK_H

#include "replica/machine.h"

/* Before the first op of a change: what this device may do now. */
meshsync_status msy_rights_begin(struct msy_commit *at);
/* at->collection is that of the intent. E_REFUSED, with words. */
meshsync_status msy_rights_check(const struct msy_commit *at, const struct msy_intent *intent,
                                 meshsync_error *error);

#endif
