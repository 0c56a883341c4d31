/* SPDX-License-Identifier: Apache-2.0 */
/* Accessors for the state in fetch.h that several of the fetch_*.c files share. */
#ifndef MSY_SYNC_FETCH_STATE_H
#define MSY_SYNC_FETCH_STATE_H

#include "sync/fetch.h"

/* Returns true if a certificate id has an entry. Sets *at to its index, or to where it belongs. */
bool msy_offers_position(const struct msy_fetch_space *fetch, const uint8_t *id, uint32_t *at);
/* Returns the entry for a certificate id, or NULL. */
struct msy_offer *msy_offers_find(const struct msy_mesh_space *space, const uint8_t id[32]);
/* Returns the set of the replica's answers for the snapshots that the peer holds. */
uint32_t msy_offers_answers(const struct msy_mesh_space *space, const struct msy_channel *channel);
/* Returns true while an image is being downloaded or installed. */
bool msy_fetch_image_is_pending(const struct msy_mesh_space *space);
/* Forgets the channel's gap, so that the peer is asked for changes again. */
void msy_gap_clear(struct msy_channel *channel);
/* Returns when the peer's stream counts as stalled, unless more bytes arrive. */
uint64_t msy_fetch_stall_ms(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                            const struct msy_channel *channel);
/* Returns the time before which the peer must not be asked for changes, or 0. */
uint64_t msy_gap_ask_ms(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                        const struct msy_channel *channel);

#endif
