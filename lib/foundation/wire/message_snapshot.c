/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the messages SNAPSHOT, GET_IMAGE and IMAGE. */
#include "wire/message_snapshot.h"

#include <string.h>

#include "wire/msgpack_check.h"

meshsync_status msy_message_put_snapshot(struct msy_buf *out,
                                         const struct msy_snapshot_message *message)
{
    const size_t start = msy_message_begin(out, MSY_MESSAGE_SNAPSHOT, 3);
    (void)msy_mp_put_uint(out, message->channel);
    (void)msy_mp_put_bin(out, message->ids);
    (void)msy_mp_put_bin(out, message->certificate);
    return msy_message_finish(out, start);
}

meshsync_status msy_message_put_get_image(struct msy_buf *out, const struct msy_get_image *message)
{
    const size_t start = msy_message_begin(out, MSY_MESSAGE_GET_IMAGE, 5);
    (void)msy_mp_put_uint(out, message->channel);
    (void)msy_mp_put_uint(out, message->serial);
    (void)msy_mp_put_uint(out, message->kind);
    (void)msy_mp_put_bin(out, msy_bytes(message->name, MSY_IMAGE_DIGEST_BYTES));
    (void)msy_mp_put_bin(out, message->after);
    return msy_message_finish(out, start);
}

meshsync_status msy_message_put_image(struct msy_buf *out, const struct msy_image_message *message)
{
    const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {MSY_MESSAGE_IMAGE};
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, head, sizeof head);
    (void)msy_buf_append_u8(out, (uint8_t)(MSY_CHANGES_IMAGE + (unsigned)message->status));
    (void)msy_buf_append_be32(out, message->channel);
    (void)msy_buf_append_be32(out, message->serial);
    (void)msy_buf_append_u8(out, (uint8_t)message->after.len);
    (void)msy_buf_append(out, message->after.data, message->after.len);
    (void)msy_buf_append(out, message->rows.data, message->rows.len);
    return msy_message_finish(out, start);
}

/* Skips the elements that later releases may append. */
static bool snapshot_close(struct msy_cursor *cursor, uint32_t more)
{
    meshsync_bytes skipped;
    for (uint32_t i = 0; i < more && !cursor->failed; i++) {
        (void)msy_mp_raw(cursor, &skipped);
    }
    return !cursor->failed && msy_cursor_left(cursor) == 0;
}

bool msy_message_get_snapshot(meshsync_bytes content, struct msy_snapshot_message *message)
{
    struct msy_cursor cursor;
    uint32_t have = 0;
    msy_cursor_init(&cursor, content);
    if (!msy_mp_array(&cursor, &have) || have < 3 || !msy_mp_uint(&cursor, &message->channel) ||
        !msy_mp_bin(&cursor, &message->ids) || !msy_mp_bin(&cursor, &message->certificate) ||
        message->ids.len % MSY_CERT_ID_BYTES != 0 ||
        message->ids.len / MSY_CERT_ID_BYTES > MSY_SNAPSHOT_IDS_MAX) {
        return false;
    }
    for (size_t at = MSY_CERT_ID_BYTES; at < message->ids.len; at += MSY_CERT_ID_BYTES) {
        const uint8_t *id = message->ids.data + at;
        if (memcmp(id - MSY_CERT_ID_BYTES, id, MSY_CERT_ID_BYTES) >= 0) {
            return false;
        }
    }
    return snapshot_close(&cursor, have - 3);
}

bool msy_message_get_get_image(meshsync_bytes content, struct msy_get_image *message)
{
    struct msy_cursor cursor;
    meshsync_bytes name;
    uint64_t serial = 0;
    uint64_t kind = 0;
    uint32_t have = 0;
    msy_cursor_init(&cursor, content);
    if (!msy_mp_array(&cursor, &have) || have < 5 || !msy_mp_uint(&cursor, &message->channel) ||
        !msy_mp_uint(&cursor, &serial) || serial > UINT32_MAX || !msy_mp_uint(&cursor, &kind) ||
        kind > MSY_GET_STOP || !msy_mp_bin(&cursor, &name) || name.len != MSY_IMAGE_DIGEST_BYTES ||
        !msy_mp_bin(&cursor, &message->after) || message->after.len > MSY_IMAGE_KEY_BYTES_MAX) {
        return false;
    }
    message->serial = (uint32_t)serial;
    message->kind = (enum msy_snapshot_part)kind;
    message->name = name.data;
    return snapshot_close(&cursor, have - 5);
}

bool msy_message_get_image(meshsync_bytes content, struct msy_image_message *message)
{
    struct msy_cursor cursor;
    uint8_t flags = 0;
    uint8_t len = 0;
    msy_cursor_init(&cursor, content);
    if (!msy_cursor_u8(&cursor, &flags) || flags < MSY_CHANGES_IMAGE ||
        flags - MSY_CHANGES_IMAGE > MSY_IMAGE_STATUS_METERED ||
        !msy_cursor_be32(&cursor, &message->channel) ||
        !msy_cursor_be32(&cursor, &message->serial) || !msy_cursor_u8(&cursor, &len) ||
        len > MSY_IMAGE_KEY_BYTES_MAX || len > msy_cursor_left(&cursor)) {
        return false;
    }
    message->status = (enum msy_image_status)(flags - MSY_CHANGES_IMAGE);
    message->after = msy_bytes(cursor.at, len);
    message->rows = msy_bytes(cursor.at + len, msy_cursor_left(&cursor) - len);
    return (message->rows.len > 0) == (message->status <= MSY_IMAGE_STATUS_LAST);
}

bool msy_snapshot_ids_have(meshsync_bytes ids, const uint8_t id[MSY_CERT_ID_BYTES])
{
    for (size_t at = 0; at < ids.len; at += MSY_CERT_ID_BYTES) {
        if (memcmp(ids.data + at, id, MSY_CERT_ID_BYTES) == 0) {
            return true;
        }
    }
    return false;
}
