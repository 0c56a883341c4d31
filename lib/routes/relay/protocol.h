/* SPDX-License-Identifier: Apache-2.0 */
/* The requests and replies of a mailbox session (docs/internals/relay.md). Decoders allocate
 * nothing, and their results point into the input. */
#ifndef MSY_RELAY_PROTOCOL_H
#define MSY_RELAY_PROTOCOL_H

#include "relay/mailbox.h"

/* Maximum size of a mailbox message: a piece, and room for the fields around it. */
#define MSY_MAILBOX_MESSAGE_BYTES_MAX (MSY_MAILBOX_PIECE_BYTES_MAX + 4096u)
/* Maximum size of a message from a device that is on no allow list. A join request fits. */
#define MSY_MAILBOX_GUEST_BYTES_MAX 8192u
/* A relay answers a waiting device after this time at the latest, which serves as a heartbeat. */
#define MSY_MAILBOX_HEARTBEAT_MS 30000u
/* Shortest interval of the heartbeats that a device can ask of a relay. */
#define MSY_MAILBOX_HEARTBEAT_MS_MIN 4000u

enum {
    MSY_MAILBOX_PUT = 160,
    MSY_MAILBOX_LIST = 161,
    MSY_MAILBOX_READ = 162,
    MSY_MAILBOX_DATA = 163,
    MSY_MAILBOX_DROP = 164,
    MSY_MAILBOX_ALLOW = 165
};

/* The message type, followed by the first byte of the content. */
enum msy_mailbox_op {
    MSY_PUT_PIECE = MSY_MAILBOX_PUT << 8,
    MSY_PUT_ABORT,
    MSY_PUT_JOIN,
    MSY_PUT_BLOBS,
    MSY_PUT_ANSWER,
    MSY_LIST_STATE = MSY_MAILBOX_LIST << 8,
    MSY_LIST_HAVE,
    MSY_LIST_NAMES,
    MSY_READ_ITEMS = MSY_MAILBOX_READ << 8,
    MSY_READ_WAIT,
    MSY_READ_RANGE,
    MSY_READ_BLOBS,
    MSY_DROP_ITEMS = MSY_MAILBOX_DROP << 8,
    MSY_DROP_BLOBS,
    MSY_ALLOW_CLAIM = MSY_MAILBOX_ALLOW << 8,
    MSY_ALLOW_ADD,
    MSY_ALLOW_REPLACE,
    MSY_ALLOW_FORWARD,
    MSY_LIST_UPLOADS = MSY_MAILBOX_LIST << 8 | 16,
    MSY_READ_PART = MSY_MAILBOX_READ << 8 | 16
};
enum { MSY_MAILBOX_RESET = 1, MSY_MAILBOX_SKIPPED = 2, MSY_MAILBOX_MORE = 4 };

/* The numbers of a request or reply. The specification gives their meaning for each operation. */
struct msy_mailbox_fields {
    struct msy_mailbox_position at;
    uint64_t number, flags;
};
struct msy_mailbox_request {
    uint32_t op;
    const uint8_t *id;
    struct msy_mailbox_fields fields;
    meshsync_bytes data;
};
struct msy_mailbox_reply {
    meshsync_status status;
    struct msy_mailbox_state state;
    struct msy_mailbox_fields fields;
    meshsync_bytes data;
};

/* Returns the nearest valid interval of heartbeats. */
static inline uint64_t msy_mailbox_beat_ms(uint64_t wanted_ms)
{
    return wanted_ms < MSY_MAILBOX_HEARTBEAT_MS_MIN ? MSY_MAILBOX_HEARTBEAT_MS_MIN
           : wanted_ms > MSY_MAILBOX_HEARTBEAT_MS   ? MSY_MAILBOX_HEARTBEAT_MS
                                                    : wanted_ms;
}

/* Encode and decode `size` bytes of a struct whose members are all uint64_t, as varints. Encoders
 * without a result belong between msy_buf_begin() and msy_buf_end(). */
void msy_mailbox_numbers_put(struct msy_buf *out, const void *numbers, size_t size);
bool msy_mailbox_numbers_get(meshsync_bytes in, void *numbers, size_t size, meshsync_bytes *rest);

/* A message includes its head. */
meshsync_status msy_mailbox_request_put(struct msy_buf *out,
                                        const struct msy_mailbox_request *request);
bool msy_mailbox_request_get(meshsync_bytes message, struct msy_mailbox_request *request);
meshsync_status msy_mailbox_reply_put(struct msy_buf *out, const struct msy_mailbox_reply *reply);
bool msy_mailbox_reply_get(meshsync_bytes message, struct msy_mailbox_reply *reply);

void msy_mailbox_item_put(struct msy_buf *out, const struct msy_mailbox_item *item);
bool msy_mailbox_item_get(struct msy_mailbox_page *page, struct msy_mailbox_item *item);
/* Returns false unless the items are well formed, ascend, and follow `after`. */
bool msy_mailbox_page_get(const struct msy_mailbox_reply *reply, uint64_t after,
                          struct msy_mailbox_page *page);
/* Reads a varint, and that many bytes. */
bool msy_mailbox_sized_get(struct msy_cursor *cursor, meshsync_bytes *bytes);

#endif
