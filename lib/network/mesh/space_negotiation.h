/* SPDX-License-Identifier: Apache-2.0 */
/* Negotiates shared spaces and access to them with each peer, through SPACES, OPEN and SHUT
 * (docs/internals/protocol.md, section 5). */
#ifndef MSY_MESH_SPACE_NEGOTIATION_H
#define MSY_MESH_SPACE_NEGOTIATION_H

#include "peer/peer.h"

/* Reloads the list of spaces from the store, or just the space `only` if that is not 0. Sets
 * *changed if a space was added or removed. */
meshsync_status msy_spaces_load(struct msy_mesh *mesh, uint32_t only, bool *changed);
void msy_spaces_free(struct msy_mesh *mesh);
/* Sends the peer the blinded ids of all our spaces. */
void msy_spaces_offer(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Handles a change in the membership of the space `number`. If `number` is 0, a space was added,
 * removed or modified instead. `only` is then the number of that space, or 0 if there may be
 * several. */
void msy_spaces_event(struct msy_mesh *mesh, uint32_t number, uint32_t only);
void msy_spaces_recheck(struct msy_mesh *mesh, struct msy_mesh_space *space);
meshsync_status msy_spaces_on_list(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_spaces_on_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_spaces_on_shut(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
/* Opens the spaces that both sides shared in their last session. Returns true if the full list of
 * spaces can be sent later. */
bool msy_spaces_reopen(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Resends the list of spaces to all peers, if the list has changed and its timer has expired. */
void msy_spaces_offer_due(struct msy_mesh *mesh);

#endif
