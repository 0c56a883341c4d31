/* SPDX-License-Identifier: Apache-2.0 */
/* Writing to the peer of a session. */
#ifndef MSY_PEER_WRITE_H
#define MSY_PEER_WRITE_H

#include "peer/machine.h"

/* Memory that a burst needed is given back when the burst is over. */
void msy_buf_trim(struct msy_buf *buf);
/* Bytes that wait to be sent to the peer. */
uint64_t msy_session_backlog(const struct msy_mesh_link *link);
/* Closes the link when a message could not be written. */
void msy_session_wrote(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_status status);
void msy_session_numbers(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         enum msy_message_type type, const uint64_t *numbers, uint32_t count);
/* Appends a change to a CHANGES message of the channel. */
meshsync_status msy_session_change(struct msy_mesh_link *link, const struct msy_channel *channel,
                                   uint32_t flags, meshsync_bytes change);
void msy_session_ping(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* A new ping, and its number: what the peer sends before the answer it sent before it had read what
 * follows here. */
uint64_t msy_session_fence(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
