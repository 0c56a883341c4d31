/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes mailbox messages. */
#include "relay/protocol.h"

#include "wire/message.h"

void msy_mailbox_numbers_put(struct msy_buf *out, const void *numbers, size_t size)
{
    for (size_t at = 0; at < size; at += sizeof(uint64_t)) {
        uint64_t number;
        memcpy(&number, (const uint8_t *)numbers + at, sizeof number);
        (void)msy_buf_append_varint(out, number);
    }
}

static void protocol_numbers(struct msy_cursor *cursor, void *numbers, size_t size)
{
    for (size_t at = 0; at < size; at += sizeof(uint64_t)) {
        uint64_t number = 0;
        (void)msy_cursor_varint(cursor, &number);
        memcpy((uint8_t *)numbers + at, &number, sizeof number);
    }
}

static bool protocol_rest(const struct msy_cursor *cursor, meshsync_bytes *rest)
{
    *rest = msy_bytes(cursor->at, msy_cursor_left(cursor));
    return !cursor->failed;
}

bool msy_mailbox_numbers_get(meshsync_bytes in, void *numbers, size_t size, meshsync_bytes *rest)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, in);
    protocol_numbers(&cursor, numbers, size);
    return protocol_rest(&cursor, rest);
}

static size_t protocol_begin(struct msy_buf *out, uint32_t type)
{
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, (uint8_t)type);
    (void)msy_buf_append_be32(out, 0);
    return start;
}

meshsync_status msy_mailbox_request_put(struct msy_buf *out,
                                        const struct msy_mailbox_request *request)
{
    const size_t start = protocol_begin(out, request->op >> 8);
    (void)msy_buf_append_u8(out, (uint8_t)request->op);
    (void)msy_buf_append(out, request->id, MSY_MAILBOX_ID_BYTES);
    msy_mailbox_numbers_put(out, &request->fields, sizeof request->fields);
    (void)msy_buf_append(out, request->data.data, request->data.len);
    return msy_message_finish(out, start);
}

bool msy_mailbox_request_get(meshsync_bytes message, struct msy_mailbox_request *request)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, message);
    const uint8_t *head = msy_cursor_take(&cursor, MSY_MESSAGE_HEAD_BYTES + 1);
    request->op = head != NULL ? (uint32_t)head[0] << 8 | head[MSY_MESSAGE_HEAD_BYTES] : 0;
    request->id = msy_cursor_take(&cursor, MSY_MAILBOX_ID_BYTES);
    protocol_numbers(&cursor, &request->fields, sizeof request->fields);
    return protocol_rest(&cursor, &request->data);
}

meshsync_status msy_mailbox_reply_put(struct msy_buf *out, const struct msy_mailbox_reply *reply)
{
    const size_t start = protocol_begin(out, MSY_MAILBOX_DATA);
    (void)msy_buf_append_be16(out, (uint16_t)-reply->status);
    msy_mailbox_numbers_put(out, &reply->state, sizeof reply->state);
    msy_mailbox_numbers_put(out, &reply->fields, sizeof reply->fields);
    (void)msy_buf_append(out, reply->data.data, reply->data.len);
    return msy_message_finish(out, start);
}

bool msy_mailbox_reply_get(meshsync_bytes message, struct msy_mailbox_reply *reply)
{
    struct msy_cursor cursor;
    uint16_t code = 0;
    msy_cursor_init(&cursor, message);
    const uint8_t *head = msy_cursor_take(&cursor, MSY_MESSAGE_HEAD_BYTES);
    (void)msy_cursor_be16(&cursor, &code);
    reply->status = -(meshsync_status)code;
    protocol_numbers(&cursor, &reply->state, sizeof reply->state);
    protocol_numbers(&cursor, &reply->fields, sizeof reply->fields);
    return protocol_rest(&cursor, &reply->data) && head != NULL && head[0] == MSY_MAILBOX_DATA &&
           reply->state.role <= MSY_MAILBOX_ADMIN && reply->fields.at.seq < INT64_MAX;
}

void msy_mailbox_item_put(struct msy_buf *out, const struct msy_mailbox_item *item)
{
    const struct msy_mailbox_fields fields = {item->at, item->size, item->is_join};
    msy_mailbox_numbers_put(out, &fields, sizeof fields);
    (void)msy_buf_append(out, item->sender, MSY_DEVICE_BYTES);
    (void)msy_buf_append(out, item->bytes.data, item->bytes.len);
}

bool msy_mailbox_item_get(struct msy_mailbox_page *page, struct msy_mailbox_item *item)
{
    struct msy_mailbox_fields fields;
    if (msy_cursor_left(&page->items) == 0) {
        return false;
    }
    protocol_numbers(&page->items, &fields, sizeof fields);
    *item = (struct msy_mailbox_item){.at = fields.at,
                                      .is_join = fields.flags != 0,
                                      .sender = msy_cursor_take(&page->items, MSY_DEVICE_BYTES),
                                      .size = fields.number};
    if (item->size <= MSY_MAILBOX_INLINE_BYTES_MAX) {
        (void)msy_cursor_bytes(&page->items, item->size, &item->bytes);
    }
    return !page->items.failed;
}

bool msy_mailbox_page_get(const struct msy_mailbox_reply *reply, uint64_t after,
                          struct msy_mailbox_page *page)
{
    const uint64_t flags = reply->fields.flags;
    *page = (struct msy_mailbox_page){.reset = (flags & MSY_MAILBOX_RESET) != 0,
                                      .skipped = (flags & MSY_MAILBOX_SKIPPED) != 0,
                                      .more = (flags & MSY_MAILBOX_MORE) != 0,
                                      .end = reply->fields.at};
    msy_cursor_init(&page->items, reply->data);
    struct msy_mailbox_page copy = *page;
    struct msy_mailbox_item item;
    uint64_t seq = page->reset ? 0 : after;
    while (msy_mailbox_item_get(&copy, &item)) {
        if (item.at.seq <= seq ||
            item.size > (item.is_join ? MSY_MAILBOX_JOIN_BYTES_MAX : (uint64_t)INT64_MAX)) {
            return false;
        }
        seq = item.at.seq;
    }
    return !copy.items.failed && page->end.seq >= seq && (!page->more || reply->data.len > 0) &&
           (!page->reset || after > 0);
}

bool msy_mailbox_sized_get(struct msy_cursor *cursor, meshsync_bytes *bytes)
{
    uint64_t len = 0;
    return msy_cursor_varint(cursor, &len) && len <= MSY_MAILBOX_PIECE_BYTES_MAX &&
           msy_cursor_bytes(cursor, len, bytes);
}
