/* SPDX-License-Identifier: Apache-2.0 */
/* Writes msgpack with msgpack-c, which chooses the shortest encodings. The functions are declared
 * in wire/msgpack_check.h. */
#include "wire/msgpack_check.h"

#include <msgpack.h>

/* Keeps the status of a failed write, because msgpack-c's write callback cannot return a status
 * code. */
struct put_target {
    struct msy_buf *buf;
    meshsync_status status;
};

static int put_write(void *data, const char *bytes, size_t len)
{
    struct put_target *target = (struct put_target *)data;
    target->status = len == 1 ? msy_buf_append_u8(target->buf, (uint8_t)bytes[0])
                              : msy_buf_append(target->buf, bytes, len);
    return target->status == MESHSYNC_OK ? 0 : -1;
}

static void put_init(struct put_target *target, msgpack_packer *packer, struct msy_buf *buf)
{
    target->buf = buf;
    target->status = MESHSYNC_OK;
    msgpack_packer_init(packer, target, put_write);
}

meshsync_status msy_mp_put_nil(struct msy_buf *buf)
{
    struct put_target target;
    msgpack_packer packer;
    put_init(&target, &packer, buf);
    (void)msgpack_pack_nil(&packer);
    return target.status;
}

meshsync_status msy_mp_put_bool(struct msy_buf *buf, bool value)
{
    struct put_target target;
    msgpack_packer packer;
    put_init(&target, &packer, buf);
    (void)(value ? msgpack_pack_true(&packer) : msgpack_pack_false(&packer));
    return target.status;
}

meshsync_status msy_mp_put_uint(struct msy_buf *buf, uint64_t value)
{
    struct put_target target;
    msgpack_packer packer;
    if (value < 0x80) {
        return msy_buf_append_u8(buf, (uint8_t)value);
    }
    put_init(&target, &packer, buf);
    (void)msgpack_pack_uint64(&packer, value);
    return target.status;
}

meshsync_status msy_mp_put_int(struct msy_buf *buf, int64_t value)
{
    struct put_target target;
    msgpack_packer packer;
    if (value >= 0) {
        return msy_mp_put_uint(buf, (uint64_t)value);
    }
    put_init(&target, &packer, buf);
    (void)msgpack_pack_int64(&packer, value);
    return target.status;
}

meshsync_status msy_mp_put_float(struct msy_buf *buf, double value)
{
    static const uint8_t nan_bytes[] = {0xcb, 0x7f, 0xf8, 0, 0, 0, 0, 0, 0};
    struct put_target target;
    msgpack_packer packer;
    if (value != value) { /* All NaNs share one encoding. */
        return msy_buf_append(buf, nan_bytes, sizeof nan_bytes);
    }
    put_init(&target, &packer, buf);
    (void)msgpack_pack_double(&packer, value);
    return target.status;
}

meshsync_status msy_mp_put_str(struct msy_buf *buf, meshsync_bytes value)
{
    struct put_target target;
    msgpack_packer packer;
    size_t before = buf->len;
    put_init(&target, &packer, buf);
    (void)msgpack_pack_str(&packer, value.len);
    if (target.status == MESHSYNC_OK && value.len > 0) {
        (void)msgpack_pack_str_body(&packer, value.data, value.len);
    }
    buf->len = target.status == MESHSYNC_OK ? buf->len : before;
    return target.status;
}

meshsync_status msy_mp_put_bin(struct msy_buf *buf, meshsync_bytes value)
{
    struct put_target target;
    msgpack_packer packer;
    size_t before = buf->len;
    if (value.len > 0 && value.len <= UINT8_MAX && value.len + 2 <= buf->cap - before) {
        uint8_t *at = buf->data + before;
        buf->len += value.len + 2;
        at[0] = 0xc4;
        at[1] = (uint8_t)value.len;
        memcpy(at + 2, value.data, value.len);
        return MESHSYNC_OK;
    }
    put_init(&target, &packer, buf);
    (void)msgpack_pack_bin(&packer, value.len);
    if (target.status == MESHSYNC_OK && value.len > 0) {
        (void)msgpack_pack_bin_body(&packer, value.data, value.len);
    }
    buf->len = target.status == MESHSYNC_OK ? buf->len : before;
    return target.status;
}

meshsync_status msy_mp_put_ext(struct msy_buf *buf, int8_t type, meshsync_bytes value)
{
    struct put_target target;
    msgpack_packer packer;
    size_t before = buf->len;
    put_init(&target, &packer, buf);
    (void)msgpack_pack_ext(&packer, value.len, type);
    if (target.status == MESHSYNC_OK && value.len > 0) {
        (void)msgpack_pack_ext_body(&packer, value.data, value.len);
    }
    buf->len = target.status == MESHSYNC_OK ? buf->len : before;
    return target.status;
}

size_t msy_mp_ext_head(uint8_t *head, int8_t type, size_t len)
{
    const bool fixed = len == 1 || len == 2 || len == 4 || len == 8 || len == 16;
    const unsigned size = len <= UINT8_MAX ? 1 : (len <= UINT16_MAX ? 2 : 4);
    const unsigned log = len <= 1 ? 0 : (unsigned)__builtin_ctzll(len);
    size_t at = 0;
    head[at++] = (uint8_t)(fixed ? 0xd4 + log : 0xc7 + size / 2);
    for (unsigned i = fixed ? 0 : size; i > 0; i--) {
        head[at++] = (uint8_t)(len >> (8 * (i - 1)));
    }
    head[at++] = (uint8_t)type;
    return at;
}

meshsync_status msy_mp_put_array(struct msy_buf *buf, uint32_t count)
{
    struct put_target target;
    msgpack_packer packer;
    if (count < 16) {
        return msy_buf_append_u8(buf, (uint8_t)(0x90 | count));
    }
    put_init(&target, &packer, buf);
    (void)msgpack_pack_array(&packer, count);
    return target.status;
}

meshsync_status msy_mp_put_map(struct msy_buf *buf, uint32_t count)
{
    struct put_target target;
    msgpack_packer packer;
    put_init(&target, &packer, buf);
    (void)msgpack_pack_map(&packer, count);
    return target.status;
}

const char *msy_mp_library(void)
{
    return MSGPACK_VERSION; /* Only the headers of msgpack-c are used. */
}
