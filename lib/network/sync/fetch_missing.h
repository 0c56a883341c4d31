/* SPDX-License-Identifier: Apache-2.0 */
/* Requests missing changes from peers (docs/internals/protocol.md, section 7). A "want" is a tip
 * that this node lacks and intends to fetch. */
#ifndef MSY_SYNC_FETCH_MISSING_H
#define MSY_SYNC_FETCH_MISSING_H

#include "peer/peer.h"
#include "sync/fetch_flow_control.h"

/* A wanted tip is requested from another peer when its stream has made no progress for this
 * long. */
#define MSY_WANT_PROGRESS_MS 3000u
/* Further time in the middle of a message. The peer has sent the rest, so the network is slow. */
#define MSY_WANT_PARTIAL_MS 7000u
/* Initial backoff for a wanted tip that was not delivered. It doubles with each failure. */
#define MSY_WANT_BACKOFF_MS_MIN 50u

/* Maximum backoff for a wanted tip that was not delivered. */
#define MSY_WANT_BACKOFF_MS_MAX 30000u
struct msy_store_txn;

/* Schedules a request for `tip` at at_ms, unless we already have the change. `cause` must be true
 * if the tip is known only as a dependency of another change. */
meshsync_status msy_want_add(struct msy_mesh *mesh, struct msy_store_txn *txn,
                             struct msy_mesh_space *space, const struct msy_tip *tip,
                             uint64_t at_ms, bool cause);
/* Like msy_want_add(), but keeps the tip separate from the actor's highest wanted tip. Use it if
 * the two tips may be on different branches of a fork. */
meshsync_status msy_want_also(struct msy_mesh *mesh, struct msy_store_txn *txn,
                              struct msy_mesh_space *space, const struct msy_tip *tip,
                              uint64_t at_ms, bool cause);
/* Returns true if the actor has a wanted tip, and no request for that tip has failed yet. */
bool msy_want_is_underway(struct msy_mesh_space *space, const struct msy_actor *actor);
/* Removes the wanted tips that we have now that `tip` is committed. */
meshsync_status msy_want_committed(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                   struct msy_mesh_space *space, const struct msy_tip *tip);
/* Call when the replica has accepted pushed changes. It reports their commit later, and a request
 * before that would fetch them again. */
void msy_want_accepted(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                       const struct msy_actor *actor);
/* Call this for a streamed change that we already have. Drops the want for it under another chain
 * id. Nodes with different floors can give the same branch of a fork different ids. */
void msy_want_duplicate(struct msy_mesh *mesh, struct msy_mesh_space *space,
                        struct msy_channel *channel, const struct msy_tip *tip);
/* Requests the wanted tips whose timers have expired. */
void msy_want_due(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Immediately requests the wanted tips that the peer has advertised, unless they are assigned to a
 * peer already. */
void msy_want_again(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Unassigns the wanted tips that are assigned to the channel, and schedules new requests for
 * at_ms. */
void msy_want_release(struct msy_mesh *mesh, struct msy_mesh_link *link,
                      struct msy_channel *channel, uint64_t at_ms);
meshsync_status msy_want_on_end(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                meshsync_bytes content);
/* Updates the sync status of the space's channels. Emits a SYNCED effect for each channel that has
 * just caught up. */
void msy_want_update_status(struct msy_mesh *mesh, struct msy_mesh_space *space);
void msy_want_missing(struct msy_mesh *mesh, const struct msy_mesh_event *event);
void msy_want_later(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Sends a WANT or FETCH message. Before the first request on a channel, also sends the initial
 * flow-control credit. */
meshsync_status msy_want_put(struct msy_mesh *mesh, struct msy_mesh_link *link,
                             struct msy_channel *channel, enum msy_message_type type,
                             const struct msy_tip *tips, uint32_t count);
/* Returns how long a single peer streams before a parallel fetch may start. */
uint64_t msy_want_alone_ms(const struct msy_mesh *mesh, uint64_t rtt_us);
/* Schedules all wanted tips of the space to be requested now. `avoid` is a link that failed to
 * deliver the tips, or 0. */
void msy_want_now(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t avoid);
/* Call this when the space has replaced its copy with the number `old`. */
void msy_want_swapped(struct msy_mesh *mesh, struct msy_mesh_space *space, uint32_t old);
/* Returns true if the channel has caught up, as of the last msy_want_update_status(). */
bool msy_want_is_synced(const struct msy_channel *channel);
/* Returns true while a snapshot or a tag is on its way from the peer into the store. */
bool msy_want_is_busy(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                      const struct msy_mesh_link *link, const struct msy_channel *channel);
/* Returns true if the peer has said the same of itself. Only a metered node is told. */
bool msy_want_peer_is_busy(const struct msy_channel *channel);
/* Returns true if the space has no wanted tips, and the replica is not processing any batch of the
 * space. */
bool msy_want_is_idle(const struct msy_mesh_space *space);
/* Makes the next msy_want_update_status() emit SYNCED again. Call this when this device has just
 * been admitted to the space. Callers that wait for the initial sync ignore any SYNCED from before
 * the admission. */
void msy_want_admitted(struct msy_mesh *mesh, const struct msy_mesh_space *space);

#endif
