/* SPDX-License-Identifier: Apache-2.0 */
/* Converts values between msgpack (docs/internals/format.md, section 6) and meshsync_value. */
#ifndef MSY_WIRE_VALUE_H
#define MSY_WIRE_VALUE_H

#include "wire/msgpack_check.h"

/* Appends the msgpack form of a value. JSON syntax is not checked. Returns E_LIMIT if the value
 * exceeds MESHSYNC_VALUE_BYTES_MAX. Returns E_INVALID for a type that cannot be written, a STRING
 * or JSON that is not UTF-8, or a malformed MSGPACK, ARRAY or ROW. */
meshsync_status msy_value_encode(const meshsync_value *value, struct msy_buf *out,
                                 meshsync_error *error);
/* Decodes an op's payload. Never fails on canonical msgpack. *value points into `payload`. */
void msy_value_decode(meshsync_bytes payload, meshsync_value *value);
/* Like msy_value_decode(), for the payload of a data op, which may include an expiry time. Returns
 * the expiry time in Unix ms, or 0 if the value never expires. */
uint64_t msy_value_decode_timed(meshsync_bytes payload, meshsync_value *value);

/* An edited row is stored with stamps (docs/internals/merging-rows.md), which
 * msy_value_decode_timed() leaves out. This flag in their first byte marks a cell in conflict. */
enum { MSY_STAMPS_CONFLICT = 1 };
/* Appends the payload for the bytes of a valid MSGPACK value and its stamps, which are not empty.
 * Returns E_LIMIT if they exceed MESHSYNC_VALUE_BYTES_MAX together. */
meshsync_status msy_value_encode_stamped(meshsync_bytes row, meshsync_bytes stamps,
                                         struct msy_buf *out, meshsync_error *error);
/* Returns the stamps of a value that was decoded from `payload`, or empty bytes. */
static inline meshsync_bytes msy_value_stamps(meshsync_bytes payload, const meshsync_value *value)
{
    if (value->type != MESHSYNC_VALUE_MSGPACK) {
        return msy_bytes(NULL, 0);
    }
    const uint8_t *end = value->bytes.data + value->bytes.len;
    return msy_bytes(end, (size_t)(payload.data + payload.len - end));
}
static inline bool msy_value_hides_cells(meshsync_bytes payload, const meshsync_value *value)
{
    const meshsync_bytes stamps = msy_value_stamps(payload, value);
    return stamps.len > 0 && (stamps.data[0] & MSY_STAMPS_CONFLICT) != 0;
}

/* msy_value_front() gets the stored encoding of an ARRAY, ROW or OPAQUE value in two parts. The
 * function writes the first bytes to `front` and returns their count. *rest points to the remaining
 * bytes. */
enum { MSY_VALUE_FRONT_BYTES = 6 };
size_t msy_value_front(const meshsync_value *value, uint8_t front[MSY_VALUE_FRONT_BYTES],
                       meshsync_bytes *rest);

#endif
