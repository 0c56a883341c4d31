/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync/catch_up.h, and takes the reports of relays and bundles. */
#ifndef MSY_NODE_CATCH_UP_H
#define MSY_NODE_CATCH_UP_H

#include "node/common.h"

meshsync_status msy_catch_up_get(meshsync_space *space, meshsync_catch_up *state,
                                 meshsync_error *error);
/* Adds `unheard`, which takes a search of the version vector. */
meshsync_status msy_catch_up_find_unheard(meshsync_space *space, meshsync_catch_up *state,
                                          meshsync_error *error);
/* Blocks until the report is stored. It writes nothing if the report changes nothing. */
meshsync_status msy_catch_up_report(meshsync_space *space, const struct msy_gap_report *report,
                                    meshsync_error *error);
/* Returns the gap that a join opens. A node that has lost data may have been a member before. */
meshsync_gap msy_catch_up_join_cause(const meshsync_node *node);

#endif
