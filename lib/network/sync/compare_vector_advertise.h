/* SPDX-License-Identifier: Apache-2.0 */
/* Sends our version vector and its updates (VECTOR and NOTE) to peers (docs/internals/protocol.md,
 * sections 6 and 8). */
#ifndef MSY_SYNC_COMPARE_VECTOR_ADVERTISE_H
#define MSY_SYNC_COMPARE_VECTOR_ADVERTISE_H

#include "peer/peer.h"

/* Minimum time for which new tips are batched into one NOTE. */
#define MSY_NOTE_MS 5u

/* Delay of a NOTE message if the announced changes already reached the peer before they were
 * durable here. The peer then needs the NOTE only as an acknowledgement. */
#define MSY_NOTE_EARLY_MS 250u

/* Sends our full vector. */
void msy_advertise_vector(struct msy_mesh *mesh, struct msy_mesh_link *link,
                          struct msy_channel *channel);
/* Sends the link's pending full vectors, as far as the send backlog allows. */
void msy_advertise_vectors(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Schedules our full vector to be sent to all peers of the space, in place of NOTE messages. */
void msy_advertise_all(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Queues a NOTE for a tip that has become durable here. */
void msy_advertise_tip(struct msy_mesh *mesh, struct msy_mesh_space *space,
                       const struct msy_tip *tip);
/* These two functions cancel the queued announcement of `before`, the last change of an epoch.
 * Announcing the next epoch tells the peer that we have `before` too. */
void msy_advertise_drop_fresh(struct msy_mesh_space *space, const struct msy_tip *before);
void msy_advertise_drop_pending(struct msy_channel *channel, const struct msy_tip *before);
/* Sends the NOTEs that are due. */
void msy_advertise_notes(struct msy_mesh *mesh, struct msy_mesh_space *space);
/* Sends the peer all queued NOTEs immediately. */
void msy_advertise_flush(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
