/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and expands the delta items of a page (docs/internals/relay.md). */
#include "relay/page_delta.h"

enum { DELTA_KIND = 2, DELTA_WORD_BYTES = 8, DELTA_BYTES_MIN = 32 };

struct delta_range {
    uint64_t offset, len;
};

/* Returns the longest run of words that are equal at the same offsets. */
static struct delta_range delta_find(meshsync_bytes a, meshsync_bytes b)
{
    struct delta_range best = {0, 0};
    size_t start = 0;
    for (size_t end = DELTA_WORD_BYTES; end <= a.len && end <= b.len; end += DELTA_WORD_BYTES) {
        uint64_t x, y;
        memcpy(&x, a.data + end - sizeof x, sizeof x);
        memcpy(&y, b.data + end - sizeof y, sizeof y);
        if (x != y) {
            start = end;
        } else if (end - start > best.len) {
            best = (struct delta_range){start, end - start};
        }
    }
    return best;
}

static void delta_put(struct msy_buf *out, const struct msy_mailbox_item *item,
                      meshsync_bytes previous)
{
    const struct msy_mailbox_fields fields = {item->at, item->size, DELTA_KIND};
    const struct delta_range same = delta_find(item->bytes, previous);
    const size_t end = same.offset + same.len;
    if (item->is_join || same.len < DELTA_BYTES_MIN) {
        msy_mailbox_item_put(out, item);
        return;
    }
    msy_mailbox_numbers_put(out, &fields, sizeof fields);
    msy_mailbox_numbers_put(out, &same, sizeof same);
    (void)msy_buf_append(out, item->sender, MESHSYNC_NODE_ID_BYTES);
    (void)msy_buf_append(out, item->bytes.data, same.offset);
    (void)msy_buf_append(out, item->bytes.data + end, item->bytes.len - end);
}

meshsync_bytes msy_page_delta_pack(meshsync_bytes items, struct msy_buf *out)
{
    struct msy_mailbox_page page;
    struct msy_mailbox_item item;
    meshsync_bytes previous = {NULL, 0};
    const size_t start = msy_buf_begin(out);
    msy_cursor_init(&page.items, items);
    while (msy_mailbox_item_get(&page, &item)) {
        delta_put(out, &item, previous);
        previous = item.bytes;
    }
    return msy_buf_end(out, start) == MESHSYNC_OK && !page.items.failed ? msy_buf_bytes(out)
                                                                        : items;
}

/* Consumes one item. `out` ends with the *previous_len bytes of the previous one. */
static meshsync_status delta_expand(meshsync_bytes *in, size_t *previous_len, struct msy_buf *out)
{
    struct msy_mailbox_fields fields;
    struct delta_range same = {0, 0};
    if (!msy_mailbox_numbers_get(*in, &fields, sizeof fields, in) || fields.flags > DELTA_KIND ||
        (fields.flags == DELTA_KIND && !msy_mailbox_numbers_get(*in, &same, sizeof same, in))) {
        return MESHSYNC_E_PROTOCOL;
    }
    const size_t len = fields.number <= MSY_MAILBOX_INLINE_BYTES_MAX ? fields.number : 0;
    const size_t common = len < *previous_len ? len : *previous_len;
    if (same.offset > common || same.len > common - same.offset ||
        in->len < MESHSYNC_NODE_ID_BYTES + len - same.len) {
        return MESHSYNC_E_PROTOCOL;
    }
    const size_t head = MESHSYNC_NODE_ID_BYTES + same.offset;
    const size_t tail = len - same.offset - same.len;
    const size_t start = msy_buf_begin(out);
    fields.flags = fields.flags == DELTA_KIND ? 0 : fields.flags;
    msy_mailbox_numbers_put(out, &fields, sizeof fields);
    /* The buffer must not move while it is copied from. */
    const meshsync_status status = msy_buf_reserve(out, MESHSYNC_NODE_ID_BYTES + len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_buf_append(out, in->data, head);
    (void)msy_buf_append(out, out->data + start - *previous_len + same.offset, same.len);
    (void)msy_buf_append(out, in->data + head, tail);
    *in = msy_bytes(in->data + head + tail, in->len - head - tail);
    *previous_len = len;
    return msy_buf_end(out, start);
}

meshsync_status msy_page_delta_expand(meshsync_bytes items, struct msy_buf *out)
{
    meshsync_status status = MESHSYNC_OK;
    size_t previous_len = 0;
    while (status == MESHSYNC_OK && items.len > 0) {
        status = delta_expand(&items, &previous_len, out);
    }
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_E_PROTOCOL : status;
}
