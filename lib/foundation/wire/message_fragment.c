/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the messages FRAGMENT and RESUME. */
#include "wire/message_fragment.h"

static size_t fragment_begin(struct msy_buf *out, uint8_t type, unsigned flags, uint32_t channel)
{
    const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {type};
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, head, sizeof head);
    (void)msy_buf_append_u8(out, (uint8_t)flags);
    (void)msy_buf_append_be32(out, channel);
    return start;
}

meshsync_status msy_message_put_fragment(struct msy_buf *out, const struct msy_fragment *fragment)
{
    const unsigned flags = MSY_FRAGMENT_FLAG | (fragment->first ? MSY_FRAGMENT_FIRST : 0u) |
                           (fragment->paced ? MSY_FRAGMENT_PACED : 0u);
    const size_t start = fragment_begin(out, MSY_MESSAGE_FRAGMENT, flags, fragment->channel);
    if (fragment->first) {
        (void)msy_buf_append_u8(out, fragment->type);
        (void)msy_buf_append(out, &fragment->skipped, sizeof fragment->skipped);
        (void)msy_buf_append_be32(out, fragment->payload_len);
        (void)msy_buf_append_be16(out, (uint16_t)fragment->head.len);
        (void)msy_buf_append(out, fragment->head.data, fragment->head.len);
    }
    (void)msy_buf_append(out, fragment->bytes.data, fragment->bytes.len);
    return msy_message_finish(out, start);
}

static bool fragment_get_first(struct msy_cursor *cursor, struct msy_fragment *fragment)
{
    uint16_t len = 0;
    if (!msy_cursor_u8(cursor, &fragment->type) ||
        !msy_cursor_copy(cursor, &fragment->skipped, sizeof fragment->skipped) ||
        !msy_cursor_be32(cursor, &fragment->payload_len) || !msy_cursor_be16(cursor, &len) ||
        len < MSY_CHANGES_HEAD_BYTES || !msy_cursor_bytes(cursor, len, &fragment->head)) {
        return false;
    }
    const uint8_t type = fragment->type;
    return (type == MSY_MESSAGE_CHANGES || type == MSY_MESSAGE_MENDED ||
            type == MSY_MESSAGE_IMAGE || type == MSY_MESSAGE_TAG) &&
           msy_get_be32(fragment->head.data + (type != MSY_MESSAGE_TAG)) == fragment->channel &&
           (uint64_t)fragment->payload_len + len <= MSY_MESSAGE_BYTES_MAX &&
           msy_get_be32(fragment->skipped.len) < fragment->payload_len;
}

bool msy_message_get_fragment(meshsync_bytes content, struct msy_fragment *fragment)
{
    struct msy_cursor cursor;
    uint8_t flags = 0;
    *fragment = (struct msy_fragment){.channel = 0};
    msy_cursor_init(&cursor, content);
    if (!msy_cursor_u8(&cursor, &flags) || !msy_cursor_be32(&cursor, &fragment->channel) ||
        (flags & ~(MSY_FRAGMENT_FIRST | MSY_FRAGMENT_PACED)) != MSY_FRAGMENT_FLAG) {
        return false;
    }
    fragment->first = (flags & MSY_FRAGMENT_FIRST) != 0;
    fragment->paced = (flags & MSY_FRAGMENT_PACED) != 0;
    return (!fragment->first || fragment_get_first(&cursor, fragment)) &&
           msy_cursor_bytes(&cursor, msy_cursor_left(&cursor), &fragment->bytes);
}

meshsync_status msy_message_put_resume(struct msy_buf *out, const struct msy_resume *resume)
{
    const size_t start = fragment_begin(out, MSY_MESSAGE_RESUME, resume->missed, resume->channel);
    (void)msy_buf_append(out, resume->marks.data, resume->marks.len);
    return msy_message_finish(out, start);
}

bool msy_message_get_resume(meshsync_bytes content, struct msy_resume *resume)
{
    struct msy_cursor cursor;
    uint8_t flags = 0;
    msy_cursor_init(&cursor, content);
    const bool whole = msy_cursor_u8(&cursor, &flags) &&
                       msy_cursor_be32(&cursor, &resume->channel) &&
                       msy_cursor_bytes(&cursor, msy_cursor_left(&cursor), &resume->marks);
    resume->missed = flags == 1;
    return whole && flags <= 1 && resume->marks.len % sizeof(struct msy_resume_mark) == 0 &&
           resume->marks.len <= MSY_RESUME_MARKS_MAX * sizeof(struct msy_resume_mark);
}
