/* SPDX-License-Identifier: Apache-2.0 */
/* Timed values (docs/internals/format.md, section 6): a value together with the time at which it is
 * due. */
#ifndef MSY_WIRE_TIMED_H
#define MSY_WIRE_TIMED_H

#include "base/buf.h"

/* A due time is at least 1, and has no more bits than the milliseconds of a stamp. */
#define MSY_DUE_MS_MAX ((UINT64_C(1) << 48) - 1)
/* What a due time adds to a value, at the most. */
enum { MSY_TIMED_BYTES = 14 };

/* For msy_timed_open(). */
uint64_t msy_timed_read(meshsync_bytes *payload);

/* Gets the Unix ms at which a value is due, and makes *payload the value within. 0: it is no timed
 * value, and stays as it is. Every read comes here, so the first byte decides for most. */
static inline uint64_t msy_timed_open(meshsync_bytes *payload)
{
    const uint8_t first = payload->len > 0 ? payload->data[0] : 0;
    return (first >= 0xc7 && first <= 0xc9) || first == 0xd8 ? msy_timed_read(payload) : 0;
}

/* Turns the one value in a buffer into a timed one. */
meshsync_status msy_timed_wrap(struct msy_buf *value, uint64_t due_ms);

#endif
