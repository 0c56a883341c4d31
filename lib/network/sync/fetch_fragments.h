/* SPDX-License-Identifier: Apache-2.0 */
/* Reassembles messages from fragments, and keeps the received part of an interrupted message
 * (docs/internals/fragments.md). */
#ifndef MSY_SYNC_FETCH_FRAGMENTS_H
#define MSY_SYNC_FETCH_FRAGMENTS_H

#include "peer/peer.h"

/* Handles FRAGMENT, and passes a complete message to the entry of `handlers` for its type. */
meshsync_status msy_fetch_on_fragment(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                      meshsync_bytes content, const msy_on_message *handlers);
/* Call this before a request. It sends RESUME if the stored prefixes have changed. */
void msy_fetch_offer_resume(struct msy_mesh *mesh, struct msy_mesh_link *link,
                            struct msy_channel *channel);
/* Returns when data last arrived that may be a reply, or that a reply may be queued behind. */
uint64_t msy_fetch_arrived_ms(const struct msy_mesh_link *link);
/* Stores what has arrived of the link's unfinished messages. Frees those that have stopped. */
void msy_fetch_fragments_save(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Frees the unfinished messages of a channel. */
void msy_fetch_fragments_free(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              const struct msy_channel *channel);

#endif
