/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and reads the fingerprints of a mirror's input. */
#include "table/load_base.h"

#include "secure/crypto.h"
#include "table/cell_text.h"
#include "table/handle.h"

enum { BASE_MAGIC = 0x4D534231, BASE_KEY_BYTES = 16, BASE_CRC_BYTES = 4 };

meshsync_status msy_base_parse(struct msy_base *base, meshsync_bytes bytes)
{
    struct msy_cursor cursor;
    uint32_t magic = 0;
    uint64_t names = 0;
    if (bytes.len <= BASE_CRC_BYTES) {
        return MESHSYNC_E_INVALID;
    }
    bytes.len -= BASE_CRC_BYTES;
    msy_cursor_init(&cursor, bytes);
    if (msy_get_be32(bytes.data + bytes.len) != msy_crc32c(0, bytes.data, bytes.len) ||
        !msy_cursor_be32(&cursor, &magic) || magic != BASE_MAGIC ||
        !msy_cursor_be64(&cursor, &base->table) || !msy_cursor_varint(&cursor, &base->hashed) ||
        !msy_cursor_varint(&cursor, &names) || base->hashed > names || names > UINT16_MAX) {
        return MESHSYNC_E_INVALID;
    }
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < names && status != MESHSYNC_E_NO_MEMORY; i++) {
        const size_t left = msy_cursor_left(&cursor);
        const char *name = (const char *)bytes.data + bytes.len - left;
        const size_t len = strnlen(name, left);
        if (msy_cursor_take(&cursor, len + 1) == NULL) {
            return MESHSYNC_E_INVALID;
        }
        status = msy_name_index_add(&base->names, base->rows.alloc, msy_bytes(name, len), i);
    }
    base->data = bytes.data;
    while (msy_cursor_left(&cursor) > 0 && status != MESHSYNC_E_NO_MEMORY) {
        const uint8_t *row =
            msy_cursor_take(&cursor, BASE_KEY_BYTES + (size_t)base->hashed * sizeof(uint64_t));
        if (row == NULL) {
            return MESHSYNC_E_INVALID;
        }
        uint64_t position = (uint64_t)(row - bytes.data) + BASE_KEY_BYTES;
        status = msy_key_set_add(&base->rows, msy_bytes(row, BASE_KEY_BYTES), &position, true);
    }
    return status == MESHSYNC_E_NO_MEMORY ? status : MESHSYNC_OK;
}

void msy_base_clear(struct msy_base *base)
{
    struct msy_base empty = {.rows.alloc = base->rows.alloc};
    memcpy(empty.rows.seed, base->rows.seed, sizeof empty.rows.seed);
    msy_name_index_fini(&base->names, base->rows.alloc);
    msy_key_set_fini(&base->rows);
    *base = empty;
}

const uint8_t *msy_base_row(const struct msy_base *base, meshsync_bytes key)
{
    uint8_t hash[BASE_KEY_BYTES];
    uint64_t position = 0;
    msy_hash(hash, sizeof hash, &key, 1);
    return msy_key_set_find(&base->rows, msy_bytes(hash, sizeof hash), &position)
               ? base->data + position
               : NULL;
}

uint64_t msy_base_cell(const struct msy_base *base, const uint8_t *row, uint32_t column)
{
    return row != NULL && column < base->hashed ? msy_get_be64(row + column * sizeof(uint64_t)) : 0;
}

meshsync_status msy_base_fingerprint(const meshsync_cell *cell, struct msy_buf *scratch,
                                     uint64_t *print)
{
    static const uint8_t seed[16] = {0};
    const int32_t kind = msy_type_is_scalar(&cell->type) ? cell->type.kind : -1;
    *print = 0;
    if (msy_cell_is_null(cell) ||
        (kind == MESHSYNC_KIND_JSON && msy_bytes_equal(cell->bytes, msy_key_name("null")))) {
        return MESHSYNC_OK;
    }
    msy_buf_reset(scratch);
    meshsync_status status =
        kind == MESHSYNC_KIND_JSON ? MESHSYNC_E_TYPE : msy_cell_text(cell, scratch);
    status = status == MESHSYNC_E_TYPE ? msy_cell_json(cell, scratch) : status;
    meshsync_bytes text = msy_buf_bytes(scratch);
    if (status == MESHSYNC_OK && kind == MESHSYNC_KIND_DECIMAL &&
        memchr(text.data, '.', text.len) != NULL) {
        while (text.data[text.len - 1] == '0') {
            text.len--;
        }
        text.len -= text.data[text.len - 1] == '.' ? 1 : 0;
    }
    *print = status == MESHSYNC_OK ? msy_hash_short(seed, text) | 1 : 0;
    return status;
}

const char *msy_base_take_outdated(meshsync_bytes *bytes)
{
    const size_t len = strlen(MSY_BASE_OUTDATED);
    const bool has_prefix =
        bytes->len > len + MSY_BASE_TIME_DIGITS && memcmp(bytes->data, MSY_BASE_OUTDATED, len) == 0;
    const uint8_t *end = has_prefix ? memchr(bytes->data, 0, bytes->len) : NULL;
    if (end == NULL || end < bytes->data + len + MSY_BASE_TIME_DIGITS) {
        return NULL;
    }
    const char *version = (const char *)bytes->data + len;
    *bytes = msy_bytes(end + 1, bytes->len - (size_t)(end + 1 - bytes->data));
    return version;
}

static bool base_same_text(const char *a, const char *b)
{
    return strcmp(a != NULL ? a : "", b != NULL ? b : "") == 0;
}

bool msy_base_is_own(const meshsync_history_change *change, const uint8_t *device,
                     const meshsync_lineage *lineage)
{
    return change->lineage != NULL && lineage != NULL &&
           memcmp(change->device, device, sizeof change->device) == 0 &&
           base_same_text(change->lineage->job, lineage->job) &&
           base_same_text(change->lineage->run, lineage->run);
}

meshsync_status msy_base_former_columns(meshsync_table *handle, meshsync_bytes bytes,
                                        meshsync_column *columns, size_t *count)
{
    const meshsync_table *table = msy_handle_object(handle, MSY_HANDLE_TABLE);
    const struct msy_catalog *catalog = &table->catalog;
    struct msy_base base = {.rows.alloc = catalog->alloc};
    (void)msy_base_take_outdated(&bytes);
    const meshsync_status status = bytes.len > 0 ? msy_base_parse(&base, bytes) : MESHSYNC_OK;
    *count = 0;
    for (uint32_t i = 0; i < catalog->names.count; i++) {
        const meshsync_column_name *name = &catalog->names.items[i];
        const meshsync_bytes stored = msy_key_name(name->stored);
        const uint32_t slot = msy_name_index_find(&catalog->index, stored);
        if (slot < catalog->recorded_count &&
            (name->current == NULL || strcmp(name->current, name->name) != 0) &&
            (bytes.len == 0 || msy_name_index_find(&base.names, stored) != MSY_NAME_ABSENT)) {
            columns[(*count)++] = (meshsync_column){name->name, catalog->slots[slot].type};
        }
    }
    msy_base_clear(&base);
    return status == MESHSYNC_E_INVALID ? MESHSYNC_OK : status; /* The load reports that. */
}

void msy_base_begin(struct msy_buf *out, uint64_t table, uint64_t hashed, uint64_t names)
{
    msy_buf_reset(out);
    (void)msy_buf_begin(out);
    (void)msy_buf_append_be32(out, BASE_MAGIC);
    (void)msy_buf_append_be64(out, table);
    (void)msy_buf_append_varint(out, hashed);
    (void)msy_buf_append_varint(out, names);
}

void msy_base_add_name(struct msy_buf *out, const char *name)
{
    (void)msy_buf_append(out, name, strlen(name) + 1);
}

void msy_base_add_row(struct msy_buf *out, meshsync_bytes key, const uint64_t *prints, size_t count)
{
    uint8_t hash[BASE_KEY_BYTES];
    msy_hash(hash, sizeof hash, &key, 1);
    (void)msy_buf_append(out, hash, sizeof hash);
    for (size_t i = 0; i < count; i++) {
        (void)msy_buf_append_be64(out, prints[i]);
    }
}

meshsync_status msy_base_end(struct msy_buf *out)
{
    (void)msy_buf_append_be32(out, msy_crc32c(0, out->data, out->len));
    return msy_buf_end(out, 0);
}
