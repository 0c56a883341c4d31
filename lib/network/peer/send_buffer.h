/* SPDX-License-Identifier: Apache-2.0 */
/* Sends messages to the peer of a session. */
#ifndef MSY_PEER_SEND_BUFFER_H
#define MSY_PEER_SEND_BUFFER_H

#include "peer/machine.h"

/* Frees an empty buffer that has grown large during a burst. */
void msy_buf_trim(struct msy_buf *buf);
/* Returns the number of bytes waiting to be sent to the peer. */
uint64_t msy_session_backlog(const struct msy_mesh_link *link);
/* Checks the result of writing a message; call it after each write. Closes the link if `status` is
 * an error or the send backlog exceeds its limit. */
void msy_session_wrote(struct msy_mesh *mesh, struct msy_mesh_link *link, meshsync_status status);
void msy_session_numbers(struct msy_mesh *mesh, struct msy_mesh_link *link,
                         enum msy_message_type type, const uint64_t *numbers, uint32_t count);
/* Appends a change to the channel's last CHANGES message if possible, or starts a new message. */
meshsync_status msy_session_change(struct msy_mesh_link *link, const struct msy_channel *channel,
                                   uint32_t flags, meshsync_bytes change);
void msy_session_ping(struct msy_mesh *mesh, struct msy_mesh_link *link);
/* Sends a new PING as a barrier, and returns its number. Any message that arrives before the
 * matching PONG was sent before the peer saw the PING. */
uint64_t msy_session_fence(struct msy_mesh *mesh, struct msy_mesh_link *link);

#endif
