/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes the items, rows, positions and pages of pinned tags. */
#include "wire/tag_item.h"

#include "base/path_encoding.h"
#include "wire/certificate.h"
#include "wire/message.h"
#include "wire/msgpack_check.h"

static void item_put_field(struct msy_buf *out, meshsync_bytes field)
{
    (void)msy_buf_append_varint(out, field.len);
    (void)msy_buf_append(out, field.data, field.len);
}

static bool item_field(struct msy_cursor *cursor, size_t bytes_max, meshsync_bytes *field)
{
    uint64_t len = 0;
    return msy_cursor_varint(cursor, &len) && len <= bytes_max &&
           msy_cursor_bytes(cursor, (size_t)len, field);
}

static meshsync_bytes item_rest(const struct msy_cursor *cursor)
{
    return msy_bytes(cursor->at, msy_cursor_left(cursor));
}

/* ---- Items ---- */

static bool item_parse_op(struct msy_cursor *cursor, struct msy_item *item)
{
    const bool intact = item->type == MSY_ITEM_OP;
    const uint8_t *origin = NULL;
    if (!msy_cursor_bytes(cursor, intact ? MSY_OP_SALTS_BYTES : MSY_OP_REDACTED_SALTS_BYTES,
                          &item->op.salts) ||
        !item_field(cursor, (size_t)MSY_CHANGE_KILLS_MAX * MSY_OP_KILL_BYTES, &item->op.kills) ||
        (origin = msy_cursor_take(cursor, MSY_ITEM_ORIGIN_BYTES)) == NULL) {
        return false;
    }
    item->tip = msy_tip_unpack(origin);
    item->op.index = msy_get_be32(origin + MSY_ITEM_ORIGIN_BYTES - 8);
    item->op.kind = msy_get_be32(origin + MSY_ITEM_ORIGIN_BYTES - 4);
    item->op.payload = item_rest(cursor);
    return item->op.kills.len % MSY_OP_KILL_BYTES == 0 && item->tip.seq > 0 &&
           (intact ? item->op.payload.len > 0
                   : item->op.payload.len == 0 && item->op.kind == MSY_OP_VALUE);
}

bool msy_item_parse(meshsync_bytes bytes, struct msy_item *item)
{
    struct msy_cursor cursor;
    uint8_t type = 0;
    *item = (struct msy_item){.bytes = bytes};
    msy_cursor_init(&cursor, bytes);
    if (!msy_cursor_u8(&cursor, &type) || type > MSY_ITEM_CLAIMED) {
        return false;
    }
    item->type = (enum msy_item_type)type;
    switch (item->type) {
    case MSY_ITEM_EMPTY: return bytes.len == 1;
    case MSY_ITEM_COUNTER:
        item->op.payload = item_rest(&cursor);
        return item->op.payload.len % MSY_ITEM_RESET_BYTES == MSY_ITEM_TOTALS_BYTES;
    case MSY_ITEM_STORED:
        return bytes.len == MSY_ITEM_STORED_BYTES && msy_cursor_be64(&cursor, &item->lsn) &&
               msy_cursor_be32(&cursor, &item->op.index) &&
               msy_cursor_be32(&cursor, &item->op.kind);
    case MSY_ITEM_OP:
    case MSY_ITEM_ERASED:
    case MSY_ITEM_CLAIMED: break;
    }
    return item_parse_op(&cursor, item);
}

void msy_item_identify(const struct msy_hasher *hasher, meshsync_bytes collection,
                       meshsync_bytes path, struct msy_item *item)
{
    uint8_t hash[MSY_CHANGE_HASH_BYTES] = {0};
    struct msy_op_inputs op = item->op;
    op.collection = collection;
    op.path = path;
    if (item->type == MSY_ITEM_COUNTER) {
        hasher->hash(hash, sizeof hash, &item->bytes, 1);
    } else if (item->type != MSY_ITEM_EMPTY) {
        msy_op_hash(hasher, &op, hash);
    }
    memcpy(item->id, hash, sizeof item->id);
}

meshsync_status msy_item_put_op(const struct msy_hasher *hasher, const struct msy_change *change,
                                const uint8_t *hash, uint32_t index, struct msy_buf *out)
{
    const struct msy_op *op = &change->ops[0];
    const bool erased = op->form == MSY_OP_REDACTED;
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, erased ? MSY_ITEM_ERASED : MSY_ITEM_OP);
    msy_op_put_salts(hasher, change, index, out);
    (void)msy_buf_append_varint(out, (uint64_t)op->kills_count * MSY_OP_KILL_BYTES);
    msy_op_put_kills(change, out);
    (void)msy_buf_append(out, change->header.actor.id, sizeof change->header.actor.id);
    (void)msy_buf_append_be64(out, change->header.seq);
    (void)msy_buf_append(out, hash, MSY_TIP_PREFIX_BYTES);
    (void)msy_buf_append_be64(out, change->header.hlc);
    (void)msy_buf_append_be32(out, index);
    (void)msy_buf_append_be32(out, erased ? MSY_OP_VALUE : op->kind);
    (void)msy_buf_append(out, op->payload.data, erased ? 0 : op->payload.len);
    return msy_buf_end(out, start);
}

meshsync_status msy_item_put_erased(const struct msy_hasher *hasher, const struct msy_item *item,
                                    struct msy_buf *out)
{
    uint8_t salts[MSY_OP_REDACTED_SALTS_BYTES];
    const uint8_t *kept = item->op.salts.data + item->op.salts.len;
    msy_op_redact(hasher, &item->op, salts);
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, MSY_ITEM_ERASED);
    (void)msy_buf_append(out, salts, sizeof salts);
    (void)msy_buf_append(out, kept, (size_t)(item->op.payload.data - kept));
    return msy_buf_end(out, start);
}

meshsync_bytes msy_item_stored(uint8_t out[MSY_ITEM_STORED_BYTES], uint64_t lsn, uint32_t index,
                               uint32_t kind)
{
    out[0] = MSY_ITEM_STORED;
    msy_put_be64(out + 1, lsn);
    msy_put_be32(out + 9, index);
    msy_put_be32(out + 13, kind);
    return msy_bytes(out, MSY_ITEM_STORED_BYTES);
}

/* ---- Rows and positions ---- */

meshsync_status msy_tag_row_write(const struct msy_tag_row *row, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    item_put_field(out, row->collection);
    item_put_field(out, row->path);
    item_put_field(out, row->item.bytes);
    return msy_buf_end(out, start);
}

static bool item_name(struct msy_cursor *cursor, meshsync_bytes *name)
{
    return item_field(cursor, MESHSYNC_NAME_BYTES_MAX, name) &&
           (name->len == 0 || (memchr(name->data, 0, name->len) == NULL && msy_utf8_valid(*name)));
}

/* Checks what a change's parser would check: the op adds a dot, and its payload fits its kind. */
static bool item_op_valid(const struct msy_op_inputs *op)
{
    struct msy_cursor cursor;
    meshsync_bytes payload;
    msy_cursor_init(&cursor, op->payload);
    return op->kind != MSY_OP_ERASE && op->kind != MSY_OP_ADD && op->kind != MSY_OP_RESET &&
           op->kind != MSY_OP_CLEAR && msy_mp_raw(&cursor, &payload) &&
           msy_cursor_left(&cursor) == 0 && msy_change_payload_fits(op->kind, payload);
}

bool msy_tag_row_read(struct msy_cursor *cursor, struct msy_tag_row *row)
{
    meshsync_bytes bytes;
    return item_name(cursor, &row->collection) &&
           item_field(cursor, MESHSYNC_PATH_BYTES_MAX, &row->path) && msy_path_valid(row->path) &&
           item_field(cursor, MSY_ITEM_BYTES_MAX, &bytes) && msy_item_parse(bytes, &row->item) &&
           row->item.type < MSY_ITEM_STORED &&
           (row->item.type != MSY_ITEM_OP || item_op_valid(&row->item.op));
}

meshsync_bytes msy_tag_position_pack(const struct msy_tag_position *position,
                                     uint8_t out[MSY_TAG_POSITION_BYTES_MAX])
{
    const size_t name_len = strlen(position->collection);
    uint8_t *id = out + 1 + name_len;
    out[0] = (uint8_t)name_len;
    memcpy(out + 1, position->collection, name_len);
    memcpy(id, position->id, sizeof position->id);
    memcpy(id + sizeof position->id, position->path, position->path_len);
    return msy_bytes(out,
                     position->begun ? 1 + name_len + sizeof position->id + position->path_len : 0);
}

bool msy_tag_position_parse(meshsync_bytes bytes, struct msy_tag_position *position)
{
    struct msy_cursor cursor;
    meshsync_bytes name;
    memset(position, 0, sizeof *position);
    msy_cursor_init(&cursor, bytes);
    if (!item_name(&cursor, &name) ||
        !msy_cursor_copy(&cursor, position->id, sizeof position->id)) {
        return bytes.len == 0;
    }
    const meshsync_bytes path = item_rest(&cursor);
    if (path.len > sizeof position->path || (path.len > 0 && !msy_path_valid(path))) {
        return false;
    }
    position->begun = true;
    position->path_len = path.len;
    memcpy(position->collection, bytes.data + 1, name.len);
    memcpy(position->path, path.data, path.len);
    return true;
}

/* ---- Pages ---- */

static void page_put(const struct msy_tag_page *page, struct msy_buf *out)
{
    (void)msy_buf_append_u8(out, (uint8_t)page->type);
    (void)msy_buf_append_u8(out, (uint8_t)page->base);
    (void)msy_buf_append(out, page->tag, sizeof page->tag);
    (void)msy_buf_append(out, page->base_tag, page->base == MSY_BASE_TAG ? sizeof page->tag : 0);
    (void)msy_buf_append_varint(out, page->serial);
    item_put_field(out, page->after);
    item_put_field(out, page->next);
    (void)msy_buf_append(out, page->rows.data, page->rows.len);
}

meshsync_status msy_tag_page_write(const struct msy_tag_page *page, struct msy_buf *out)
{
    const size_t start = msy_buf_begin(out);
    page_put(page, out);
    return msy_buf_end(out, start);
}

bool msy_tag_page_parse(meshsync_bytes bytes, struct msy_tag_page *page)
{
    struct msy_cursor cursor;
    struct msy_tag_position position;
    uint8_t type = 0;
    uint8_t base = 0;
    memset(page, 0, sizeof *page);
    msy_cursor_init(&cursor, bytes);
    if (!msy_cursor_u8(&cursor, &type) || type > MSY_PAGE_IDLE || !msy_cursor_u8(&cursor, &base) ||
        base > MSY_BASE_OWN || !msy_cursor_copy(&cursor, page->tag, sizeof page->tag) ||
        (base == MSY_BASE_TAG && !msy_cursor_copy(&cursor, page->base_tag, sizeof page->tag)) ||
        !msy_cursor_varint(&cursor, &page->serial) ||
        !item_field(&cursor, MSY_TAG_POSITION_BYTES_MAX, &page->after) ||
        !item_field(&cursor, MSY_TAG_POSITION_BYTES_MAX, &page->next)) {
        return false;
    }
    page->type = (enum msy_page_type)type;
    page->base = (enum msy_page_base)base;
    page->rows = item_rest(&cursor);
    return msy_tag_position_parse(page->after, &position) &&
           msy_tag_position_parse(page->next, &position) &&
           (type == MSY_PAGE_MORE ? page->next.len > 0
                                  : type == MSY_PAGE_LAST || page->rows.len == 0);
}

meshsync_status msy_message_put_tag(struct msy_buf *out, uint32_t channel,
                                    const struct msy_tag_page *page)
{
    const uint8_t head[MSY_MESSAGE_HEAD_BYTES] = {MSY_MESSAGE_TAG};
    const size_t start = msy_buf_begin(out);
    (void)msy_buf_append(out, head, sizeof head);
    (void)msy_buf_append_be32(out, channel);
    page_put(page, out);
    return msy_message_finish(out, start);
}

bool msy_message_get_tag(meshsync_bytes content, uint32_t *channel, struct msy_tag_page *page)
{
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, content);
    return msy_cursor_be32(&cursor, channel) && msy_tag_page_parse(item_rest(&cursor), page) &&
           page->base != MSY_BASE_OWN;
}
