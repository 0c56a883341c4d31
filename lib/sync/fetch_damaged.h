/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches replacements for damaged log records from peers, and serves such requests
 * (docs/internals/protocol.md, section 13). */
#ifndef MSY_SYNC_FETCH_DAMAGED_H
#define MSY_SYNC_FETCH_DAMAGED_H

#include "peer/peer.h"

/* Schedules a repair if a reader has found new damage. */
void msy_mend_look(struct msy_mesh *mesh);
void msy_mend_due(struct msy_mesh *mesh);
meshsync_status msy_mend_on_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                meshsync_bytes content);
meshsync_status msy_mend_on_answer(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);

#endif
