/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding of timed values (docs/internals/format.md, section 6). A timed value is a value with
 * an expiry time (TTL). */
#ifndef MSY_WIRE_VALUE_TTL_H
#define MSY_WIRE_VALUE_TTL_H

#include "base/buf.h"

/* An expiry time is at least 1 and fits in 48 bits, like the milliseconds of an HLC timestamp. */
#define MSY_EXPIRY_MS_MAX ((UINT64_C(1) << 48) - 1)
/* Maximum number of bytes that an expiry time adds to a value. */
enum { MSY_TIMED_BYTES = 14 };

/* The slow path of msy_timed_open(). */
uint64_t msy_timed_read(meshsync_bytes *payload);

/* Unwraps a value that has an expiry time. Sets *payload to the inner value and returns the expiry
 * time in Unix ms. If the value has no expiry time, returns 0 and leaves *payload unchanged. Every
 * read calls this function, so the test of the first byte is inline. */
static inline uint64_t msy_timed_open(meshsync_bytes *payload)
{
    const uint8_t first = payload->len > 0 ? payload->data[0] : 0;
    return (first >= 0xc7 && first <= 0xc9) || first == 0xd8 ? msy_timed_read(payload) : 0;
}

/* Adds an expiry time to the single msgpack value in `value`, in place. */
meshsync_status msy_timed_wrap(struct msy_buf *value, uint64_t expiry_ms);

#endif
