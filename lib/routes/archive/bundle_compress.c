/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes a message as the units of a compression stream of its own. */
#include "archive/bundle_compress.h"

#include <meshsync/options.h>

#include "wire/compress.h"
#include "wire/message.h"

/* The compressor judges after each unit whether the data shrinks. */
enum { PACKING_UNIT_BYTES = 256 << 10, PACKING_LENGTH_BYTES = 4 };

int msy_bundle_level(uint64_t compression)
{
    return compression == MESHSYNC_COMPRESS_AUTO || compression == MESHSYNC_COMPRESS_NONE
               ? MSY_COMPRESS_LEVEL_MIN
               : (int)compression;
}

static void packing_swap(struct msy_buf *buf, struct msy_buf *result)
{
    const struct msy_buf old = *buf;
    *buf = *result;
    *result = old;
}

meshsync_status msy_bundle_compress(struct msy_buf *message, int level)
{
    static const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {BUNDLE_MESSAGE_COMPRESSED};
    struct msy_compressor *compressor = NULL;
    struct msy_buf out;
    msy_buf_init(&out, message->alloc, message->max);
    meshsync_status status = msy_compress_new(message->alloc, level, &compressor);
    status = status == MESHSYNC_OK ? msy_buf_append(&out, head, sizeof head) : status;
    for (size_t at = 0; at < message->len && status == MESHSYNC_OK; at += PACKING_UNIT_BYTES) {
        const size_t left = message->len - at;
        const size_t start = out.len;
        const meshsync_bytes part = {message->data + at,
                                     left < PACKING_UNIT_BYTES ? left : PACKING_UNIT_BYTES};
        status = msy_buf_append_be32(&out, 0);
        status = status == MESHSYNC_OK ? msy_compress_put(compressor, part, &out) : status;
        if (status == MESHSYNC_OK) {
            msy_put_be32(out.data + start, (uint32_t)(out.len - start - PACKING_LENGTH_BYTES));
        }
    }
    if (status == MESHSYNC_OK && out.len < message->len) {
        msy_put_be32(out.data + 1, (uint32_t)(out.len - sizeof head));
        packing_swap(message, &out);
    }
    msy_compress_free(compressor);
    msy_buf_fini(&out);
    return status;
}

meshsync_status msy_bundle_decompress(struct msy_buf *content, uint8_t *type)
{
    struct msy_decompressor *decompressor = NULL;
    struct msy_cursor in;
    struct msy_buf out;
    uint32_t len = 0;
    msy_buf_init(&out, content->alloc, content->max);
    msy_cursor_init(&in, msy_buf_bytes(content));
    meshsync_status status = msy_decompress_new(content->alloc, &decompressor);
    while (status == MESHSYNC_OK && msy_cursor_left(&in) > 0) {
        meshsync_bytes unit;
        status = msy_cursor_be32(&in, &len) && msy_cursor_bytes(&in, len, &unit)
                     ? msy_decompress_take(decompressor, unit, &out)
                     : MESHSYNC_E_PROTOCOL;
    }
    bool good = status == MESHSYNC_OK && out.len >= MSY_MESSAGE_HEAD_BYTES;
    if (good) {
        msy_message_head(out.data, type, &len);
        msy_buf_consume(&out, MSY_MESSAGE_HEAD_BYTES);
        good = len == out.len && len <= MSY_MESSAGE_BYTES_MAX && *type != BUNDLE_MESSAGE_COMPRESSED;
        packing_swap(content, &out);
    }
    msy_decompress_free(decompressor);
    msy_buf_fini(&out);
    return good || status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_E_PROTOCOL;
}
