/* SPDX-License-Identifier: Apache-2.0 */
/* Sends a large message in fragments, without the bytes that the peer has from an earlier attempt
 * (docs/internals/fragments.md). The end of the message, a change or rows, is its payload. */
#ifndef MSY_SYNC_SERVE_FRAGMENTS_H
#define MSY_SYNC_SERVE_FRAGMENTS_H

#include "peer/peer.h"
#include "wire/message_fragment.h"

/* A message that is being sent in fragments. */
struct msy_outgoing {
    struct msy_buf message;
    struct msy_fragment next;
    size_t at; /* Bytes of the payload that the peer has, or will have. */
    /* For a change: its record. `lsn` is 0 for rows of an image. */
    uint64_t lsn;
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    struct msy_image_position position; /* The end of the rows. */
};

/* Returns true if a payload clearly exceeds one message or `room`, and the peer takes fragments. */
bool msy_fragments_needed(size_t payload_len, uint64_t room);
/* Returns true if the peer may have the beginning of the payload. */
bool msy_fragments_begun(const struct msy_channel *channel, uint8_t type, meshsync_bytes payload);
/* Replaces the last message in link->plain, which begins at `start`, by fragments of about `room`
 * bytes at most. *bytes is the payload's length, and becomes the number of bytes sent. Returns
 * E_BUSY if `room` was too small. */
meshsync_status msy_fragments_split(struct msy_mesh_link *link, struct msy_channel *channel,
                                    size_t start, uint64_t room, uint64_t *bytes);

/* Streams and images are paced: each call of msy_fragments_next() sends one fragment. A link has
 * one such message at a time, so starting one stops the other. This function moves the last message
 * in link->plain to channel->serve->outgoing. */
meshsync_status msy_fragments_start(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    struct msy_channel *channel, size_t start, size_t payload_len);
/* Returns E_END after the last fragment. The caller then frees the message. */
meshsync_status msy_fragments_next(struct msy_mesh_link *link, struct msy_channel *channel,
                                   uint64_t room, uint64_t *bytes);
/* Interrupts the channel's message if it has this type. A later attempt continues it. */
void msy_fragments_stop(struct msy_mesh *mesh, struct msy_mesh_link *link,
                        struct msy_channel *channel, uint8_t type);
void msy_fragments_free(struct msy_mesh *mesh, struct msy_channel *channel);

/* Handler for RESUME. */
meshsync_status msy_serve_on_resume(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content);

#endif
