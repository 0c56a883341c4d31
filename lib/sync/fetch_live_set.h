/* SPDX-License-Identifier: Apache-2.0 */
/* Roll calls: learns from a peer which values a forgotten change had killed
 * (docs/internals/protocol.md, section 18). */
#ifndef MSY_SYNC_FETCH_LIVE_SET_H
#define MSY_SYNC_FETCH_LIVE_SET_H

#include "peer/peer.h"

struct msy_store_txn;
struct msy_submit;

/* Looks whether answers are owed for names in the space: after new records, and when it is new. */
void msy_roll_look(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_space *space);
/* The same after a debt began or ended without a new record; draws the conclusions, too. */
void msy_roll_look_again(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Begins a roll call, or goes on with it. */
void msy_roll_due(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Is one held with this peer, so that its session should go on? */
bool msy_roll_is_under_way(struct msy_mesh *mesh, const struct msy_mesh_link *link);
meshsync_status msy_roll_on_answer(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
/* The replica has dealt with what followed from an answer. */
void msy_roll_received(struct msy_mesh *mesh, struct msy_mesh_space *space,
                       const struct msy_submit *submit, const struct msy_mesh_event *event);
void msy_roll_free(struct msy_mesh *mesh, struct msy_mesh_space *space);

#endif
