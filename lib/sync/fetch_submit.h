/* SPDX-License-Identifier: Apache-2.0 */
/* Hands lists of changes to the replica, and remembers those that it has not answered. */
#ifndef MSY_SYNC_FETCH_SUBMIT_H
#define MSY_SYNC_FETCH_SUBMIT_H

#include "sync/fetch.h"

/* Is there no room for another list, here or in the store? */
bool msy_submit_is_full(const struct msy_mesh *mesh);
/* Hands over a list that has come from a peer just now. submit says what is known of the list. */
meshsync_status msy_submit_put(struct msy_mesh *mesh, struct msy_mesh_link *link,
                               struct msy_channel *channel, struct msy_mesh_space *space,
                               const struct msy_submit *submit, meshsync_bytes list);
/* Hands over a list that a peer sent earlier. The peer's session may be over. */
meshsync_status msy_submit_late(struct msy_mesh *mesh, uint32_t link, struct msy_mesh_space *space,
                                meshsync_bytes list);
/* Hands over what a roll call has shown. *id: the number of the answer. */
meshsync_status msy_submit_load(struct msy_mesh *mesh, uint32_t link, struct msy_mesh_space *space,
                                const struct msy_submit *about, meshsync_bytes list, uint64_t *id);
/* Takes a list out of the table once the replica has answered. False: it is unknown. */
bool msy_submit_take(struct msy_mesh *mesh, uint64_t id, struct msy_submit *out);
/* Has the replica answered all that the channel streamed? */
bool msy_submit_is_idle(const struct msy_channel *channel);

#endif
