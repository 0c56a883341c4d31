/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the rows of the archive. A value is be32 CRC32C of the key and the head, the head, and the
 * item. The head is be32 CRC32C of the item, be16 first byte of the set, be16 length and the set.
 * No part of a path starts with two zero bytes, so the rows of one path are adjacent. */
#include "log/tag_archive.h"

enum { ARCHIVE_PATH_AT = 9, ARCHIVE_SUFFIX_BYTES = 2 + MSY_ITEM_ID_BYTES, ARCHIVE_BITS_AT = 12 };

static void archive_set_extend(struct msy_tag_set *set, size_t len)
{
    if (len > set->len) {
        memset(set->bits + set->len, 0, len - set->len);
        set->len = len;
    }
}

void msy_tag_set_add(struct msy_tag_set *set, uint32_t number)
{
    archive_set_extend(set, number / 8 + 1);
    set->bits[number / 8] |= (uint8_t)(1U << number % 8);
}

/* ---- Keys ---- */

void msy_archive_below(struct msy_archive_key *key, enum msy_archive_area area,
                       meshsync_bytes state)
{
    /* A bound of a scan may be longer than any path. */
    const size_t most = MSY_STATE_PREFIX_BYTES + MESHSYNC_PATH_BYTES_MAX + 1;
    key->len = (state.len < most ? state.len : most) + 1;
    memcpy(key->bytes, state.data, 4);
    key->bytes[4] = (uint8_t)area;
    memcpy(key->bytes + 5, state.data + 4, key->len - 5);
}

void msy_archive_at(struct msy_archive_key *key, enum msy_archive_area area, meshsync_bytes state,
                    const uint8_t *id)
{
    msy_archive_below(key, area, state);
    key->bytes[key->len++] = 0;
    key->bytes[key->len++] = 0;
    if (id != NULL) {
        memcpy(key->bytes + key->len, id, MSY_ITEM_ID_BYTES);
        key->len += MSY_ITEM_ID_BYTES;
    }
}

static bool archive_key_fits(meshsync_bytes key)
{
    return key.len > ARCHIVE_PATH_AT + ARCHIVE_SUFFIX_BYTES &&
           key.len <= ARCHIVE_PATH_AT + MESHSYNC_PATH_BYTES_MAX + ARCHIVE_SUFFIX_BYTES;
}

/* ---- Reading ---- */

static uint32_t archive_head_crc(meshsync_bytes key, const uint8_t *value, size_t bits_len)
{
    return msy_crc32c(msy_crc32c(0, key.data, key.len), value + 4, ARCHIVE_BITS_AT - 4 + bits_len);
}

meshsync_status msy_archive_row_read(meshsync_bytes key, meshsync_bytes value,
                                     struct msy_archive_row *row)
{
    if (!archive_key_fits(key) || value.len <= ARCHIVE_BITS_AT) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    const size_t len = msy_get_be16(value.data + 10);
    row->first = msy_get_be16(value.data + 8);
    if (len >= value.len - ARCHIVE_BITS_AT || row->first + len > MSY_PINNED_TAGS_MAX / 8 ||
        msy_get_be32(value.data) != archive_head_crc(key, value.data, len)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    row->collection = msy_get_be32(key.data + 5);
    row->path =
        msy_bytes(key.data + ARCHIVE_PATH_AT, key.len - ARCHIVE_PATH_AT - ARCHIVE_SUFFIX_BYTES);
    row->id = key.data + key.len - MSY_ITEM_ID_BYTES;
    row->item_crc = msy_get_be32(value.data + 4);
    row->bits = msy_bytes(value.data + ARCHIVE_BITS_AT, len);
    row->item = msy_bytes(row->bits.data + len, value.len - ARCHIVE_BITS_AT - len);
    return MESHSYNC_OK;
}

void msy_archive_row_tags(const struct msy_archive_row *row, struct msy_tag_set *set)
{
    archive_set_extend(set, row->first + row->bits.len);
    for (size_t i = 0; i < row->bits.len; i++) {
        set->bits[row->first + i] |= row->bits.data[i];
    }
}

meshsync_status msy_archive_row_item(const struct msy_archive_row *row, struct msy_item *item)
{
    if (msy_crc32c(0, row->item.data, row->item.len) != row->item_crc ||
        !msy_item_parse(row->item, item)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(item->id, row->id, sizeof item->id);
    return MESHSYNC_OK;
}

static meshsync_status archive_find(struct msy_store_txn *txn, meshsync_bytes from, size_t shared,
                                    bool descending, struct msy_store_row *row)
{
    struct msy_store_iter *iter = NULL;
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = descending ? msy_store_seek_before(iter, from, &row->key, &row->value)
                        : msy_store_seek(iter, from, &row->key, &row->value);
    msy_store_iter_close(iter);
    if (status != MESHSYNC_OK || row->key.len < shared ||
        memcmp(row->key.data, from.data, shared) != 0) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    return archive_key_fits(row->key) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
}

meshsync_status msy_archive_seek(struct msy_store_txn *txn, enum msy_archive_area area,
                                 meshsync_bytes state, bool descending,
                                 struct msy_archive_key *found)
{
    struct msy_archive_key from;
    struct msy_store_row row;
    msy_archive_below(&from, area, state);
    for (;;) {
        const meshsync_status status =
            archive_find(txn, msy_bytes(from.bytes, from.len), 5, descending, &row);
        if (status != MESHSYNC_OK) {
            return status;
        }
        found->len = row.key.len - 1 - ARCHIVE_SUFFIX_BYTES;
        memcpy(found->bytes, row.key.data, 4);
        memcpy(found->bytes + 4, row.key.data + 5, found->len - 4);
        if (descending || msy_bytes_compare(msy_bytes(found->bytes, found->len), state) >= 0) {
            return MESHSYNC_OK;
        }
        /* `state` lies between a path and its rows, so step over them. */
        from.len = row.key.len - MSY_ITEM_ID_BYTES;
        memcpy(from.bytes, row.key.data, from.len);
        if (from.bytes[from.len - 1]++ != 0) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
    }
}

meshsync_status msy_archive_next(struct msy_store_txn *txn, struct msy_archive_key *key,
                                 size_t shared, meshsync_bytes *value)
{
    struct msy_store_row row;
    key->bytes[key->len] = 0;
    const meshsync_status status =
        archive_find(txn, msy_bytes(key->bytes, key->len + 1), shared, false, &row);
    if (status == MESHSYNC_OK) {
        key->len = row.key.len;
        memcpy(key->bytes, row.key.data, key->len);
        *value = row.value;
    }
    return status;
}

/* ---- Writing ---- */

/* Appends the bytes of the edited set that are not zero at either end. Sets *same if the edit
 * changes nothing. Returns the index of the first of those bytes. */
static size_t archive_put_set(const struct msy_archive_row *row,
                              const struct msy_archive_edit *edit, struct msy_buf *out, bool *same)
{
    const size_t start = out->len;
    const size_t stored = row->first + row->bits.len;
    const size_t added = edit->add != NULL ? edit->add->len : 0;
    size_t first = 0;
    *same = !edit->replace;
    for (size_t i = 0; i < stored || i < added; i++) {
        const unsigned was = i >= row->first && i < stored ? row->bits.data[i - row->first] : 0;
        unsigned byte = was | (i < added ? edit->add->bits[i] : 0U);
        byte &= ~(edit->remove != NULL && i < edit->remove->len ? edit->remove->bits[i] : 0U);
        *same = *same && byte == was;
        if (byte == 0 && out->len == start) {
            first = i + 1;
        } else {
            (void)msy_buf_append_u8(out, (uint8_t)byte);
        }
    }
    while (out->len > start && out->data[out->len - 1] == 0) {
        out->len -= 1;
    }
    return first;
}

meshsync_status msy_archive_edit(struct msy_store_txn *txn, const struct msy_archive_key *key,
                                 struct msy_archive_edit *edit, struct msy_buf *scratch)
{
    static const uint8_t head[ARCHIVE_BITS_AT];
    const meshsync_bytes name = msy_bytes(key->bytes, key->len);
    struct msy_archive_row row = {.first = 0};
    meshsync_bytes value;
    bool same = false;
    meshsync_status status = msy_store_get(txn, MSY_TABLE_NAMES, name, &value);
    edit->created = status == MESHSYNC_E_NOT_FOUND;
    status = status == MESHSYNC_OK ? msy_archive_row_read(name, value, &row) : status;
    if (status != MESHSYNC_OK && !edit->created) {
        return status;
    }
    const bool given = edit->created || edit->replace; /* Else the item borrows from the store. */
    if (given) {
        row.item = edit->item;
        row.item_crc = msy_crc32c(0, row.item.data, row.item.len);
    }
    msy_buf_reset(scratch);
    const size_t start = msy_buf_begin(scratch);
    (void)msy_buf_append(scratch, head, sizeof head);
    const size_t first = archive_put_set(&row, edit, scratch, &same);
    const size_t len = scratch->len - sizeof head;
    (void)msy_buf_append(scratch, row.item.data, given || same || len == 0 ? 0 : row.item.len);
    status = msy_buf_end(scratch, start);
    if (status != MESHSYNC_OK || same || len == 0) {
        return status != MESHSYNC_OK || same || edit->created
                   ? status
                   : msy_store_del(txn, MSY_TABLE_NAMES, name);
    }
    msy_put_be32(scratch->data + 4, row.item_crc);
    msy_put_be16(scratch->data + 8, (uint16_t)first);
    msy_put_be16(scratch->data + 10, (uint16_t)len);
    msy_put_be32(scratch->data, archive_head_crc(name, scratch->data, len));
    return msy_store_put_parts(txn, MSY_TABLE_NAMES, name, msy_buf_bytes(scratch),
                               msy_bytes(row.item.data, given ? row.item.len : 0), MSY_PUT_ANY);
}
