/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compresses messages with zstd. Each space of a session has its own stream in each direction, so
 * that the sizes of a space's messages reveal nothing about another space's content. A unit is one
 * message:
 *
 *     0 u8, the message                                      plain, the stream does not see it
 *     1 u8, length of the message varint, zstd bytes         up to and with a flush of the stream
 *
 * The stream is one zstd frame that never ends. Each side is one block of memory of a size that is
 * known before it is allocated. No sockets, clocks or threads.
 */
#ifndef MSY_WIRE_COMPRESS_H
#define MSY_WIRE_COMPRESS_H

#include "base/buf.h"

enum {
    /* Allowed levels. Higher ones use matchers with a known bug in zstd 1.5.4. */
    MSY_PRESS_LEVEL_MIN = 1,
    MSY_PRESS_LEVEL_MAX = 3,
    /* Window of a stream: 2 to the power of this, in bytes. A peer may not require more. */
    MSY_PRESS_WINDOW_LOG = 16,
    /* Smaller messages gain nothing. With larger ones a few bytes could demand much memory. */
    MSY_PRESS_PLAIN_BYTES_MIN = 32,
    MSY_PRESS_PLAIN_BYTES_MAX = 1 << 20,
    /* A trial lasts this many bytes. If they did not shrink by a sixteenth, the next
     * MSY_PRESS_REST_BYTES are sent uncompressed before the next trial. */
    MSY_PRESS_TRIAL_BYTES = 64 << 10,
    MSY_PRESS_REST_BYTES = 1 << 20,
};

struct msy_press;   /* The sending side. */
struct msy_unpress; /* The receiving side. */

/* Memory that one side allocates; 0 when the level is out of range. */
size_t msy_press_bytes(int level);
size_t msy_unpress_bytes(void);

/* *out is NULL on failure. E_INVALID: wrong level; E_NO_MEMORY. alloc must outlive *out. */
meshsync_status msy_press_new(struct msy_alloc *alloc, int level, struct msy_press **out);
void msy_press_free(struct msy_press *press);
/* Compresses one message and appends it to unit. E_NO_MEMORY and E_LIMIT change nothing.
 * E_INTERNAL: the stream is broken for good; close the session. */
meshsync_status msy_press_put(struct msy_press *press, meshsync_bytes message,
                              struct msy_buf *unit);
/* True if a unit is compressed, which its first byte says. */
bool msy_press_is_packed(const uint8_t *unit);

meshsync_status msy_unpress_new(struct msy_alloc *alloc, struct msy_unpress **out);
void msy_unpress_free(struct msy_unpress *unpress);
/* Decompresses one unit and appends the result to message. Never allocates more than message's max
 * or MSY_PRESS_PLAIN_BYTES_MAX. E_NO_MEMORY and E_LIMIT change nothing. E_PROTOCOL: the peer broke
 * the format; the stream stays broken, and message is unchanged. */
meshsync_status msy_unpress_take(struct msy_unpress *unpress, meshsync_bytes unit,
                                 struct msy_buf *message);

#endif
