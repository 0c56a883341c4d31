/* SPDX-License-Identifier: Apache-2.0 */
#include "wire/message_stubs.h"

#include <string.h>

#include "wire/msgpack_check.h"

enum { RUN_AT_COUNT = MSY_NAMES_RUN_BYTES - 4 };

/* --- encoding -------------------------------------------------------------------------------- */

meshsync_status msy_message_begin_names(struct msy_buf *out, uint32_t channel)
{
    const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {MSY_MESSAGE_NAMES};
    size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, head, sizeof head);
    (void)msy_buf_append_u8(out, 0);
    (void)msy_buf_append_be32(out, channel);
    return msy_message_finish(out, start);
}

meshsync_status msy_message_put_run(struct msy_buf *out, size_t start,
                                    const struct msy_actor *actor, uint64_t first,
                                    const uint8_t before[MSY_NAMES_HASH_BYTES])
{
    size_t run = msy_buf_begin(out);
    (void)msy_buf_append(out, actor->id, sizeof actor->id);
    (void)msy_buf_append_be64(out, first);
    (void)msy_buf_append(out, before, MSY_NAMES_HASH_BYTES);
    (void)msy_buf_append_be32(out, 0);
    meshsync_status status = msy_buf_end(out, run);
    if (status == MESHSYNC_OK) {
        msy_message_end(out, start);
    }
    return status;
}

meshsync_status msy_message_put_name(struct msy_buf *out, size_t start, size_t run,
                                     const uint8_t hash[MSY_NAMES_HASH_BYTES])
{
    meshsync_status status = msy_buf_append(out, hash, MSY_NAMES_HASH_BYTES);
    if (status == MESHSYNC_OK) {
        uint8_t *count = out->data + run + RUN_AT_COUNT;
        msy_put_be32(count, msy_get_be32(count) + 1);
        msy_message_end(out, start);
    }
    return status;
}

meshsync_status msy_message_put_living(struct msy_buf *out, enum msy_message_type type,
                                       uint64_t channel, meshsync_bytes bytes)
{
    size_t start = msy_message_begin(out, type, 2);
    (void)msy_mp_put_uint(out, channel);
    (void)msy_mp_put_bin(out, bytes);
    return msy_message_finish(out, start);
}

/* --- decoding -------------------------------------------------------------------------------- */

bool msy_names_next(struct msy_cursor *list, struct msy_names_run *run)
{
    const uint8_t *head =
        msy_cursor_left(list) > 0 ? msy_cursor_take(list, MSY_NAMES_RUN_BYTES) : NULL;
    if (head == NULL) {
        return false;
    }
    memcpy(run->actor.id, head, sizeof run->actor.id);
    run->first = msy_get_be64(head + sizeof run->actor.id);
    run->before = head + RUN_AT_COUNT - MSY_NAMES_HASH_BYTES;
    run->count = msy_get_be32(head + RUN_AT_COUNT);
    run->hashes = NULL;
    list->failed =
        run->count > MSY_NAMES_MAX || run->first == 0 || run->first > MSY_SEQ_MAX - run->count;
    if (run->count > 0) {
        run->hashes = msy_cursor_take(list, (size_t)run->count * MSY_NAMES_HASH_BYTES);
    }
    return !list->failed;
}

bool msy_message_get_names(meshsync_bytes content, uint32_t *channel, meshsync_bytes *list)
{
    struct msy_cursor cursor;
    struct msy_names_run run;
    uint8_t flags = 0;
    msy_cursor_init(&cursor, content);
    if (!msy_cursor_u8(&cursor, &flags) || !msy_cursor_be32(&cursor, channel) ||
        msy_cursor_left(&cursor) == 0) {
        return false;
    }
    *list = (meshsync_bytes){cursor.at, msy_cursor_left(&cursor)};
    while (msy_names_next(&cursor, &run)) {
    }
    return !cursor.failed;
}

bool msy_message_get_living(meshsync_bytes content, uint64_t *channel, meshsync_bytes *bytes)
{
    struct msy_cursor cursor;
    meshsync_bytes skipped;
    uint32_t have = 0;
    msy_cursor_init(&cursor, content);
    if (!msy_mp_array(&cursor, &have) || have < 2 || !msy_mp_uint(&cursor, channel) ||
        !msy_mp_bin(&cursor, bytes)) {
        return false;
    }
    for (uint32_t i = 2; i < have && !cursor.failed; i++) {
        (void)msy_mp_raw(&cursor, &skipped);
    }
    return !cursor.failed && msy_cursor_left(&cursor) == 0;
}
