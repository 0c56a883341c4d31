/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the peer from which a wanted tip is requested (docs/internals/protocol.md, section 7). */
#ifndef MSY_SYNC_FETCH_CHOOSE_H
#define MSY_SYNC_FETCH_CHOOSE_H

#include "sync/fetch.h"

/* Returns the best peer to ask for the tip, or NULL if there is none. */
struct msy_channel *msy_want_choose(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                                    const struct msy_want *want, struct msy_mesh_link **chosen);
/* Returns the time from which the peer may be asked for changes. */
uint64_t msy_want_ask_ms(const struct msy_mesh *mesh, const struct msy_mesh_space *space,
                         const struct msy_mesh_link *link, const struct msy_channel *channel);
/* Returns true if a request to `chosen` might repeat changes that another peer is sending. */
bool msy_want_is_arriving(struct msy_mesh *mesh, const struct msy_mesh_space *space,
                          const struct msy_want *want, const struct msy_mesh_link *chosen);

#endif
