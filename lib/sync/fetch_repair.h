/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches replacements for damaged log records from peers, and serves such requests
 * (docs/internals/protocol.md, section 13). */
#ifndef MSY_SYNC_FETCH_REPAIR_H
#define MSY_SYNC_FETCH_REPAIR_H

#include "peer/peer.h"

/* Schedules a repair if a reader has found new damage. */
void msy_fetch_repair_check(struct msy_mesh *mesh);
void msy_fetch_repair_due(struct msy_mesh *mesh);
meshsync_status msy_fetch_repair_on_request(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content);
meshsync_status msy_fetch_repair_on_reply(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                          meshsync_bytes content);

#endif
