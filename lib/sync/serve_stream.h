/* SPDX-License-Identifier: Apache-2.0 */
/* Streams the changes that peers want (docs/internals/protocol.md, section 7). */
#ifndef MSY_SYNC_SERVE_STREAM_H
#define MSY_SYNC_SERVE_STREAM_H

#include "peer/peer.h"
#include "sync/pace_rate.h"

struct msy_store_txn;

meshsync_status msy_serve_on_want(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);
meshsync_status msy_serve_on_credit(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);
/* Checks that a record is the change tip, so that damage is not passed on. */
meshsync_status msy_serve_check(struct msy_mesh *mesh, const struct msy_record *record,
                                const struct msy_tip *tip);
/* Leaves in the stream only what the peer lacks, after the peer told what it holds. */
meshsync_status msy_serve_replan(struct msy_store_txn *txn, struct msy_channel *channel);
/* Call this when a space has a new urgent change: the channel's stream may need another order. */
void msy_serve_urgent(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      struct msy_channel *channel);
/* Index of the link to serve first. Where peers share a rate, the link that used it last comes
 * last. */
uint32_t msy_serve_first_link(const struct msy_mesh *mesh);
/* Serves the channels of a link for one turn. */
void msy_serve_turn(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* May changes go to a peer now, by its rate and the node's? */
bool msy_serve_may(struct msy_mesh *mesh, struct msy_mesh_link *link,
                   enum msy_rate_class rate_class);
void msy_serve_spend(struct msy_mesh *mesh, struct msy_mesh_link *link, uint64_t bytes);
/* Tips that the peer's stream leads to. */
struct msy_vector *msy_serve_served(const struct msy_channel *channel);
/* Fills in what was sent today, and why nothing goes now. */
void msy_serve_get_stats(const struct msy_mesh *mesh, struct msy_mesh_stats *stats);

#endif
