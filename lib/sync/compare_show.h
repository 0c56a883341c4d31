/* SPDX-License-Identifier: Apache-2.0 */
/* Shows peers what we hold durably: whole vectors, and notes (docs/internals/protocol.md, sections
 * 6 and 8). */
#ifndef MSY_SYNC_COMPARE_SHOW_H
#define MSY_SYNC_COMPARE_SHOW_H

#include "peer/peer.h"

/* Sends our whole vector. */
void msy_show_vector(struct msy_mesh *mesh, struct msy_mesh_link *link,
                     struct msy_channel *channel);
/* Sends the whole vectors that we owe the peer, as far as there is room. */
void msy_show_vectors(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Makes all peers get the whole vector instead of notes. */
void msy_show_whole(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Queues a note of a tip that became durable here. */
void msy_show_fresh(struct msy_mesh *mesh, struct msy_mesh_space *space, const struct msy_tip *tip);
/* Drop the queued note of an epoch's end, which the epoch after it implies. */
void msy_show_imply_fresh(struct msy_mesh_space *space, const struct msy_tip *before);
void msy_show_imply_owed(struct msy_channel *channel, const struct msy_tip *before);
/* Sends the notes that are due. */
void msy_show_notes(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Sends at once the notes that the peer would get later. */
void msy_show_owed(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
