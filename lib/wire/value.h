/* SPDX-License-Identifier: Apache-2.0 */
/* Converts values between msgpack (docs/internals/format.md, section 6) and meshsync_value. */
#ifndef MSY_WIRE_VALUE_H
#define MSY_WIRE_VALUE_H

#include "wire/msgpack_check.h"

/* Appends the msgpack form of a value. E_INVALID: the type is wrong, STRING or JSON is not UTF-8,
 * or MSGPACK is not one canonical value. Does not check JSON syntax. E_LIMIT: over
 * MESHSYNC_VALUE_BYTES_MAX. */
meshsync_status msy_value_encode(const meshsync_value *value, struct msy_buf *out,
                                 meshsync_error *error);
/* Never fails on canonical bytes. value points into payload. */
void msy_value_decode(meshsync_bytes payload, meshsync_value *value);
/* The same for the payload of an op on data, which may be a timed value. Returns the Unix ms at
 * which it is due; 0: never. */
uint64_t msy_value_show(meshsync_bytes payload, meshsync_value *value);

/* Gets the stored form of an ARRAY, ROW or OPAQUE value in two parts: its first bytes, whose number
 * is returned, and the rest. */
enum { MSY_VALUE_FRONT_BYTES = 6 };
size_t msy_value_front(const meshsync_value *value, uint8_t front[MSY_VALUE_FRONT_BYTES],
                       meshsync_bytes *rest);

#endif
