/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync/salvage.h, and reacts to commits that the journal has lost. */
#ifndef MSY_NODE_SALVAGE_H
#define MSY_NODE_SALVAGE_H

#include <meshsync/salvage.h>

#include "node/protection.h"

/* Logs any damage. After a new loss, a writer marks its history as incomplete. */
meshsync_status msy_salvage_notice(meshsync_node *node, meshsync_error *error);
meshsync_status msy_salvage_report(meshsync_node *node, meshsync_journal_damage *report,
                                   meshsync_error *error);
meshsync_status msy_salvage_run(struct msy_protection_call *call);

#endif
