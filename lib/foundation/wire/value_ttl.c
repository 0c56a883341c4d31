/* SPDX-License-Identifier: Apache-2.0 */
/* Wraps a value together with its expiry time in a msgpack ext value, and unwraps it. */
#include "wire/value_ttl.h"

#include <string.h>

#include "wire/msgpack_check.h"

enum { TIMED_EXT = 4, TIMED_EXPIRY_BYTES = 8 };

uint64_t msy_timed_read(meshsync_bytes *payload)
{
    struct msy_cursor cursor;
    struct msy_msgpack_head head;
    msy_cursor_init(&cursor, *payload);
    if (!msy_mp_read(&cursor, &head) || head.ext_type != TIMED_EXT ||
        head.data.len <= TIMED_EXPIRY_BYTES) {
        return 0;
    }
    const uint64_t expiry_ms = msy_get_be64(head.data.data);
    const meshsync_bytes inner = {head.data.data + TIMED_EXPIRY_BYTES,
                                  head.data.len - TIMED_EXPIRY_BYTES};
    if (expiry_ms == 0 || expiry_ms > MSY_EXPIRY_MS_MAX || msy_msgpack_check(inner) != inner.len) {
        return 0;
    }
    *payload = inner;
    return expiry_ms;
}

meshsync_status msy_timed_wrap(struct msy_buf *value, uint64_t expiry_ms)
{
    uint8_t front[MSY_TIMED_BYTES];
    size_t len = msy_mp_ext_head(front, TIMED_EXT, value->len + TIMED_EXPIRY_BYTES);
    msy_put_be64(front + len, expiry_ms);
    len += TIMED_EXPIRY_BYTES;
    meshsync_status status = msy_buf_reserve(value, len);
    if (status == MESHSYNC_OK) {
        memmove(value->data + len, value->data, value->len);
        memcpy(value->data, front, len);
        value->len += len;
    }
    return status;
}
