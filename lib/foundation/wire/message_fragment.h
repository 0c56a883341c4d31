/* SPDX-License-Identifier: Apache-2.0 */
/* The messages FRAGMENT and RESUME, with which a large message crosses a link in several attempts
 * (docs/internals/fragments.md). Decoded bytes point into the input. */
#ifndef MSY_WIRE_MESSAGE_FRAGMENT_H
#define MSY_WIRE_MESSAGE_FRAGMENT_H

#include "wire/message.h"

enum {
    MSY_FRAGMENT_FIRST = 1,
    MSY_FRAGMENT_PACED = 2,
    MSY_FRAGMENT_FLAG = 64, /* Marks the first byte of a FRAGMENT, which PACKED may carry. */
    MSY_FRAGMENT_BYTES = 16384,
    MSY_RESUME_MARKS_MAX = 8
};

/* Describes the first `len` bytes of a payload. This is also its encoding. */
struct msy_resume_mark {
    uint8_t id[8];
    uint8_t len[4]; /* be32 */
    uint8_t digest[16];
};

struct msy_fragment {
    uint32_t channel;
    bool paced; /* True if other messages may come between the fragments. */
    bool first;
    meshsync_bytes bytes; /* Empty if the sender stops before the end. */
    /* Only in the first fragment. The message's content is `head`, followed by the payload. */
    uint8_t type;
    struct msy_resume_mark skipped;
    uint32_t payload_len;
    meshsync_bytes head;
};

struct msy_resume {
    uint32_t channel;
    bool missed; /* True if the sender of RESUME lacks bytes that a fragment has skipped. */
    meshsync_bytes marks;
};

meshsync_status msy_message_put_fragment(struct msy_buf *out, const struct msy_fragment *fragment);
bool msy_message_get_fragment(meshsync_bytes content, struct msy_fragment *fragment);
meshsync_status msy_message_put_resume(struct msy_buf *out, const struct msy_resume *resume);
bool msy_message_get_resume(meshsync_bytes content, struct msy_resume *resume);

#endif
