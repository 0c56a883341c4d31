/* SPDX-License-Identifier: Apache-2.0 */
/* Makes, encodes and parses layouts. */
#include "table/layout.h"

#include "base/error.h"
#include "secure/crypto.h"
#include "table/key_encoding.h"

enum {
    LAYOUT_FORMAT = 1,
    LAYOUT_FORMAT_WITH_FORM = 2,
    /* This leaves room for the record that holds the encoding. */
    LAYOUT_BYTES_MAX = MESHSYNC_VALUE_BYTES_MAX - 1024
};

const char msy_key_name_reserved[] = "column 'key': the name is reserved for the row's key, unless "
                                     "the table has a typed key; rename the column";
static const char layout_domain[] = "meshsync table layout";

/* Returns NULL, or the reason why a column is not valid. */
static const char *layout_check(meshsync_bytes name, const meshsync_type *type, bool key)
{
    if (!msy_utf8_valid(name) || (name.len > 0 && memchr(name.data, 0, name.len) != NULL)) {
        return "the name is not UTF-8";
    }
    if (!msy_type_valid(type)) {
        return "the type is not valid";
    }
    return key && !msy_key_type_valid(type)
               ? "a key cannot be a vector, a list or json, a struct or a map"
               : NULL;
}

static meshsync_status layout_fail(meshsync_error *error, meshsync_status status, const char *name,
                                   const char *reason)
{
    char shown[64];
    msy_text_escape(name, shown, sizeof shown);
    return msy_fail(error, status, "column '%s': %s", shown, reason);
}

/* Reads the columns, and copies their names to the memory after them. */
static meshsync_status layout_read_columns(struct msy_layout *layout, struct msy_cursor *cursor,
                                           meshsync_column *columns, meshsync_error *error)
{
    uint32_t count = layout->columns_count + layout->key_count;
    char *names = (char *)(columns + count);
    for (uint32_t i = 0; i < count; i++) {
        const meshsync_bytes name = msy_prefixed_read(cursor);
        meshsync_status status = msy_type_read(cursor, &columns[i].type);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (name.len > MESHSYNC_COLUMN_NAME_BYTES_MAX ||
            layout_check(name, &columns[i].type, i >= layout->columns_count) != NULL) {
            return MESHSYNC_E_INVALID;
        }
        if (name.len > 0) {
            memcpy(names, name.data, name.len);
        }
        columns[i].name = names;
        status = msy_name_index_add(&layout->index, layout->alloc, msy_bytes(names, name.len), i);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_EXISTS
                       ? layout_fail(error, MESHSYNC_E_INVALID, names, "the name is repeated")
                       : status;
        }
        names += name.len + 1;
    }
    const size_t left = msy_cursor_left(cursor);
    layout->form = msy_bytes(layout->encoding.data + layout->encoding.len - left, left);
    return (left > 0) == (layout->encoding.data[0] == LAYOUT_FORMAT_WITH_FORM) ? MESHSYNC_OK
                                                                               : MESHSYNC_E_INVALID;
}

static void layout_identify(struct msy_layout *layout)
{
    const meshsync_bytes parts[] = {msy_key_name(layout_domain), layout->encoding};
    msy_hash(layout->id, sizeof layout->id, parts, 2);
    layout->id[0] |= 0x80;
}

static meshsync_status layout_read(struct msy_alloc *alloc, meshsync_bytes encoding,
                                   struct msy_layout **out, meshsync_error *error)
{
    struct msy_cursor cursor;
    uint8_t format = 0;
    uint8_t key_count = 0;
    uint64_t count = 0;
    msy_cursor_init(&cursor, encoding);
    if (!msy_cursor_u8(&cursor, &format) || !msy_cursor_varint(&cursor, &count) ||
        !msy_cursor_u8(&cursor, &key_count) ||
        (format != LAYOUT_FORMAT && format != LAYOUT_FORMAT_WITH_FORM) ||
        count > MSY_LAYOUT_COLUMNS_MAX || count > encoding.len ||
        key_count > MESHSYNC_KEY_COLUMNS_MAX || encoding.len > LAYOUT_BYTES_MAX) {
        return MESHSYNC_E_INVALID;
    }
    /* One block holds the layout, its columns, their names and the encoding. */
    size_t bytes = sizeof(struct msy_layout) +
                   ((size_t)count + key_count) * sizeof(meshsync_column) + 2 * encoding.len;
    struct msy_layout *layout = msy_new(alloc, bytes);
    if (layout == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_column *columns = (meshsync_column *)(void *)(layout + 1);
    uint8_t *copy = (uint8_t *)layout + bytes - encoding.len;
    memcpy(copy, encoding.data, encoding.len);
    *layout = (struct msy_layout){.encoding = {copy, encoding.len},
                                  .columns = columns,
                                  .key = columns + count,
                                  .columns_count = (uint32_t)count,
                                  .key_count = key_count,
                                  .alloc = alloc,
                                  .bytes = bytes};
    meshsync_status status = layout_read_columns(layout, &cursor, columns, error);
    if (status != MESHSYNC_OK) {
        msy_layout_free(layout);
        return status;
    }
    layout_identify(layout);
    *out = layout;
    return MESHSYNC_OK;
}

meshsync_status msy_layout_parse(struct msy_alloc *alloc, meshsync_bytes encoding,
                                 struct msy_layout **layout)
{
    *layout = NULL;
    return layout_read(alloc, encoding, layout, NULL);
}

static meshsync_status layout_write(struct msy_columns columns, struct msy_columns key,
                                    struct msy_buf *out, meshsync_error *error)
{
    size_t start = msy_buf_begin(out);
    (void)msy_buf_append_u8(out, LAYOUT_FORMAT);
    (void)msy_buf_append_varint(out, columns.count);
    (void)msy_buf_append_u8(out, (uint8_t)key.count);
    for (size_t i = 0; i < columns.count + key.count; i++) {
        const meshsync_column *column =
            i < columns.count ? &columns.items[i] : &key.items[i - columns.count];
        if (column->name == NULL) {
            return msy_fail(error, MESHSYNC_E_INVALID, "a column's name must not be NULL");
        }
        meshsync_bytes name = msy_key_name(column->name);
        if (name.len > MESHSYNC_COLUMN_NAME_BYTES_MAX) {
            return msy_fail(error, MESHSYNC_E_LIMIT,
                            "a column name of %zu bytes is over the limit of %d", name.len,
                            MESHSYNC_COLUMN_NAME_BYTES_MAX);
        }
        const char *reason = layout_check(name, &column->type, i >= columns.count);
        if (reason != NULL) {
            return layout_fail(error, MESHSYNC_E_INVALID, column->name, reason);
        }
        (void)msy_buf_append_varint(out, name.len);
        (void)msy_buf_append(out, name.data, name.len);
        msy_type_write(&column->type, out);
    }
    meshsync_status status = msy_buf_end(out, start);
    return status != MESHSYNC_E_LIMIT
               ? status
               : msy_fail(error, status, "the column names exceed %d bytes in total; shorten them",
                          LAYOUT_BYTES_MAX);
}

meshsync_status msy_layout_new(struct msy_alloc *alloc, struct msy_columns columns,
                               struct msy_columns key, struct msy_layout **layout,
                               meshsync_error *error)
{
    *layout = NULL;
    if (columns.count > MSY_LAYOUT_COLUMNS_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "%zu columns are over the limit of %d; combine numbers in a vector column",
                        columns.count, MSY_LAYOUT_COLUMNS_MAX);
    }
    if (key.count > MESHSYNC_KEY_COLUMNS_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT, "%zu key columns are over the limit of %d",
                        key.count, MESHSYNC_KEY_COLUMNS_MAX);
    }
    if ((columns.items == NULL && columns.count > 0) || (key.items == NULL && key.count > 0)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the columns must not be NULL");
    }
    struct msy_buf encoding;
    msy_buf_init(&encoding, alloc, LAYOUT_BYTES_MAX);
    meshsync_status status = layout_write(columns, key, &encoding, error);
    if (status == MESHSYNC_OK) {
        status = layout_read(alloc, msy_buf_bytes(&encoding), layout, error);
    }
    msy_buf_fini(&encoding);
    return status == MESHSYNC_E_NO_MEMORY ? msy_fail(error, status, "out of memory") : status;
}

void msy_layout_begin_form(const struct msy_layout *layout, struct msy_buf *out)
{
    msy_buf_init(out, layout->alloc, LAYOUT_BYTES_MAX);
    (void)msy_buf_append_u8(out, LAYOUT_FORMAT_WITH_FORM);
    (void)msy_buf_append(out, layout->encoding.data + 1, layout->encoding.len - 1);
}

void msy_layout_free(struct msy_layout *layout)
{
    if (layout != NULL) {
        msy_name_index_fini(&layout->index, layout->alloc);
        msy_free(layout->alloc, layout, layout->bytes);
    }
}
