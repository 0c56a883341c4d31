/* SPDX-License-Identifier: Apache-2.0 */
/* Receives a peer's version vector and its later updates (docs/internals/protocol.md, sections 6
 * and 8). */
#ifndef MSY_SYNC_COMPARE_VECTOR_RECEIVE_H
#define MSY_SYNC_COMPARE_VECTOR_RECEIVE_H

#include "peer/peer.h"

/* Minimum time to wait for an announced change to be pushed before we request it. The normal wait
 * is two round trips, plus jitter. */
#define MSY_PUSH_WAIT_MS_MIN 20u
/* Maximum time to wait for an announced change to be pushed, not counting jitter. */
#define MSY_PUSH_WAIT_MS_MAX 200u
/* Maximum jitter added to the wait for a push, as a multiple of the wait. The jitter differs for
 * each node and change. */
#define MSY_PUSH_WAIT_SPREAD 3u

struct msy_store_txn;

/* Sends ASK, to request either the peer's full vector or its delta from a common base. */
meshsync_status msy_learn_put_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  struct msy_channel *channel, enum msy_ask_level level);
/* Requests the peer's full vector. */
meshsync_status msy_learn_ask(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              struct msy_channel *channel);
/* If we are waiting for the peer to run a sketch comparison, stops waiting and requests the peer's
 * full vector. */
meshsync_status msy_learn_stop_waiting(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       struct msy_channel *channel);
/* Call this when channel->durable has become the peer's complete vector. */
meshsync_status msy_learn_complete(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_link *link, struct msy_channel *channel,
                                   const struct msy_mesh_space *space);
/* Call this after a peer's vector has changed. Updates the sync status and wakes waiting
 * callers. */
void msy_learn_updated(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Handlers for VECTOR and NOTE. */
meshsync_status msy_learn_on_vector(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);
meshsync_status msy_learn_on_note(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);

#endif
