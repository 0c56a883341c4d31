/* SPDX-License-Identifier: Apache-2.0 */
/* Answers WANT requests by streaming changes, within the flow-control and rate limits
 * (docs/internals/protocol.md, section 7). */
#ifndef MSY_SYNC_SERVE_CATCH_UP_H
#define MSY_SYNC_SERVE_CATCH_UP_H

#include "peer/peer.h"
#include "sync/pace_rate_limit.h"

struct msy_store_txn;

meshsync_status msy_serve_on_want(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);
meshsync_status msy_serve_on_credit(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);
/* Verifies that a record holds the change `tip`. Returns E_STORE_CORRUPT if it does not. */
meshsync_status msy_serve_check(struct msy_mesh *mesh, const struct msy_record *record,
                                const struct msy_tip *tip);
/* Replans the stream once the peer's vector is known, so that it holds only changes that the peer
 * lacks. */
meshsync_status msy_serve_replan(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_link *link, struct msy_channel *channel);
/* Replans the streams of a space whose copy has been replaced. */
void msy_serve_swapped(struct msy_mesh *mesh, struct msy_store_txn *txn,
                       struct msy_mesh_space *space);
/* Call this when the space has a new change of critical priority, because the channel's stream may
 * need reordering. */
void msy_serve_urgent(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      struct msy_channel *channel);
/* Returns the index of the link to serve first. Under a node-wide rate limit, links take turns: the
 * link that sent most recently is served last. */
uint32_t msy_serve_first_link(const struct msy_mesh *mesh);
/* Sends the next portion of the streams on a link's channels. */
void msy_serve_turn(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Returns true if the quota and the rate limits of the link and the node allow sending changes
 * now. */
bool msy_serve_may(struct msy_mesh *mesh, struct msy_mesh_link *link,
                   enum msy_rate_class rate_class);
void msy_serve_spend(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t bytes);
/* Returns the tips at which the channel's stream ends. */
struct msy_vector *msy_serve_served(const struct msy_channel *channel);
/* Fills in the bytes sent today, and the reason why sending is paused. */
void msy_serve_get_stats(const struct msy_mesh *mesh, struct msy_mesh_stats *stats);
/* Ends the channel's stream early, if it has one. */
void msy_serve_stop(struct msy_mesh *mesh, struct msy_mesh_link *link, struct msy_channel *channel);

#endif
