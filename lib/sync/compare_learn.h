/* SPDX-License-Identifier: Apache-2.0 */
/* Learns what a peer holds durably (docs/internals/protocol.md, sections 6 and 8). */
#ifndef MSY_SYNC_COMPARE_LEARN_H
#define MSY_SYNC_COMPARE_LEARN_H

#include "peer/peer.h"

struct msy_store_txn;

/* Writes an ASK: for the peer's whole vector, or for what changed since one that both had. */
meshsync_status msy_learn_put_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  struct msy_channel *channel, enum msy_clock_rung rung);
/* Asks the peer for its whole vector. */
meshsync_status msy_learn_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              struct msy_channel *channel);
/* Asks for the whole vector if we wait for the peer to compare. */
meshsync_status msy_learn_unwait(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 struct msy_channel *channel);
/* Call this when channel->durable has first become the peer's whole vector in a session. */
meshsync_status msy_learn_told(struct msy_mesh *mesh, struct msy_store_txn *txn,
                               const struct msy_mesh_link *link, struct msy_channel *channel,
                               const struct msy_mesh_space *space);
/* Call this after learning what a peer holds. */
void msy_learn_heard(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Handlers of VECTOR and NOTE. */
meshsync_status msy_learn_on_vector(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);
meshsync_status msy_learn_on_note(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);

#endif
