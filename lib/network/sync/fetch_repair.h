/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches replacements for damaged log records from peers, and serves such requests
 * (docs/internals/protocol.md, section 13). */
#ifndef MSY_SYNC_FETCH_REPAIR_H
#define MSY_SYNC_FETCH_REPAIR_H

#include "peer/peer.h"

/* Schedules a repair if a reader has found new damage. */
void msy_fetch_repair_check(struct msy_mesh *mesh);
/* Schedules a request for the space's first change with an unproven redaction, if it has one. */
void msy_fetch_repair_unproven(struct msy_mesh *mesh, const struct msy_mesh_space *space);
/* Returns true until a synced peer has answered that request. */
bool msy_fetch_repair_is_busy(const struct msy_mesh_space *space, const struct msy_mesh_link *link,
                              const struct msy_channel *channel);
void msy_fetch_repair_due(struct msy_mesh *mesh);
meshsync_status msy_fetch_repair_on_request(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                            meshsync_bytes content);
meshsync_status msy_fetch_repair_on_reply(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                          meshsync_bytes content);

#endif
