/* SPDX-License-Identifier: Apache-2.0 */
/* Which spaces two peers have in common, and whether a peer is let in (docs/internals/protocol.md,
 * section 5). */
#ifndef MSY_MESH_SPACES_H
#define MSY_MESH_SPACES_H

#include "peer/peer.h"

/* Reads the list of spaces, or only that one; *changed: what is offered is no longer the same. */
meshsync_status msy_spaces_load(struct msy_mesh *mesh, uint32_t only, bool *changed);
void msy_spaces_free(struct msy_mesh *mesh);
/* Offers all spaces to a peer. */
void msy_spaces_offer(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Membership in a space changed; 0: the list of spaces, by only one or, with 0, by several. */
void msy_spaces_event(struct msy_mesh *mesh, uint32_t number, uint32_t only);
void msy_spaces_recheck(struct msy_mesh *mesh, struct msy_mesh_space *space);
meshsync_status msy_spaces_on_list(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_spaces_on_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
meshsync_status msy_spaces_on_shut(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content);
/* Opens the spaces that both had when they last met. True: the list of all can wait. */
bool msy_spaces_reopen(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Tells all peers the list of spaces, when it changed and is due. */
void msy_spaces_offer_due(struct msy_mesh *mesh);

#endif
