/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes stored rows and cells. */
#include "table/row_encoding.h"

#include <math.h>

#include "base/error.h"
#include "table/cell_items.h"
#include "table/number.h"
#include "table/type_members.h"
#include "wire/msgpack_check.h"

enum {
    ROW_ARRAY_OF_TWO = 0x92,
    ROW_UINT64 = 0xcf,
    ROW_ID_HALF_BYTES = MSY_LAYOUT_ID_BYTES / 2,
    ROW_FRONT_BYTES = 2 + ROW_ID_HALF_BYTES, /* The array's header and its first item. */
    ROW_EXT_HEAD_BYTES_MAX = 6
};

static const uint8_t row_inline_id[MSY_LAYOUT_ID_BYTES] = {0x80};

struct row_writer {
    struct msy_buf *out; /* It holds the first error. */
    size_t items;
};

static void row_write_cells(struct row_writer *writer, const meshsync_cell *cells, size_t count);

static void row_write_cell(struct row_writer *writer, const meshsync_cell *cell)
{
    struct msy_buf *out = writer->out;
    int32_t kind = cell->type.kind;
    if (out->cap - out->len < MSY_VARINT_BYTES_MAX &&
        msy_buf_reserve(out, MSY_VARINT_BYTES_MAX) != MESHSYNC_OK) {
        return;
    }
    uint8_t *at = out->data + out->len;
    if (msy_type_has_items(&cell->type)) {
        if (cell->type.lists > 0 || kind == MESHSYNC_KIND_MAP) {
            out->len += msy_put_varint(at, cell->items_count);
        }
        writer->items += cell->items_count;
        row_write_cells(writer, cell->items, cell->items_count);
    } else if (cell->type.dims_count > 0 || kind == MESHSYNC_KIND_DECIMAL) {
        (void)msy_buf_append(out, cell->bytes.data, cell->bytes.len);
    } else if (msy_kind_has_length(kind)) {
        out->len += msy_put_varint(at, cell->bytes.len);
        (void)msy_buf_append(out, cell->bytes.data, cell->bytes.len);
    } else if (msy_kind_is_float(kind)) {
        /* Equal rows have equal bytes, whichever NaN the platform produces. */
        msy_element_write(
            isnan(cell->real) ? &(meshsync_cell){.type.kind = kind, .real = NAN} : cell, at);
        out->len += msy_kind_bytes(kind);
    } else {
        uint64_t bits = (uint64_t)cell->integer;
        out->len +=
            msy_put_varint(at, msy_kind_is_unsigned(kind) ? bits : bits << 1 ^ (0 - (bits >> 63)));
    }
}

/* Writes a presence bitmap, and then the cells that are present. */
static void row_write_cells(struct row_writer *writer, const meshsync_cell *cells, size_t count)
{
    struct msy_buf *out = writer->out;
    size_t bitmap = out->len;
    if (msy_buf_reserve(out, (count + 7) / 8) != MESHSYNC_OK) {
        return;
    }
    memset(out->data + bitmap, 0, (count + 7) / 8);
    out->len += (count + 7) / 8;
    for (size_t i = 0; i < count && out->failed == MESHSYNC_OK; i++) {
        if (!msy_cell_is_null(&cells[i])) {
            out->data[bitmap + i / 8] |= (uint8_t)(1u << i % 8);
            row_write_cell(writer, &cells[i]);
        }
    }
}

/* Leaves room for the headers, whose size depends on the length of the data. */
static void row_begin(struct msy_buf *out)
{
    static const uint8_t room[ROW_FRONT_BYTES + ROW_EXT_HEAD_BYTES_MAX] = {0};
    msy_buf_reset(out);
    (void)msy_buf_begin(out);
    (void)msy_buf_append(out, room, sizeof room);
}

/* Puts `front` and the ext header before the data. */
static meshsync_status row_end(const struct row_writer *writer, meshsync_bytes front,
                               meshsync_value *value, meshsync_error *error)
{
    struct msy_buf *out = writer->out;
    if (out->failed == MESHSYNC_E_NO_MEMORY) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (writer->items > MSY_ROW_ITEMS_MAX) {
        return msy_fail(error, MESHSYNC_E_LIMIT,
                        "%zu list items are over the limit of %d; use a vector or bytes",
                        writer->items, MSY_ROW_ITEMS_MAX);
    }
    if (out->failed == MESHSYNC_OK) {
        uint8_t head[ROW_EXT_HEAD_BYTES_MAX];
        size_t start = ROW_FRONT_BYTES + ROW_EXT_HEAD_BYTES_MAX;
        size_t head_len = msy_mp_ext_head(head, MSY_EXT_CELLS, out->len - start);
        start -= head_len + front.len;
        memcpy(out->data + start, front.data, front.len);
        memcpy(out->data + start + front.len, head, head_len);
        *value = (meshsync_value){.bytes = {out->data + start, out->len - start},
                                  .type = MESHSYNC_VALUE_MSGPACK};
        if (value->bytes.len <= MESHSYNC_VALUE_BYTES_MAX) {
            return MESHSYNC_OK;
        }
    }
    return msy_fail(error, MESHSYNC_E_LIMIT, "the value is over the limit of %u bytes",
                    (unsigned)MESHSYNC_VALUE_BYTES_MAX);
}

meshsync_status msy_row_encode(const struct msy_layout *layout, const meshsync_cell *cells,
                               struct msy_buf *out, meshsync_value *value, meshsync_error *error)
{
    struct row_writer writer = {.out = out};
    uint8_t front[ROW_FRONT_BYTES] = {ROW_ARRAY_OF_TWO, ROW_UINT64};
    memcpy(front + 2, layout->id, ROW_ID_HALF_BYTES);
    row_begin(out);
    if (msy_buf_append(out, layout->id + ROW_ID_HALF_BYTES, ROW_ID_HALF_BYTES) == MESHSYNC_OK) {
        row_write_cells(&writer, cells, layout->columns_count);
    }
    return row_end(&writer, msy_bytes(front, sizeof front), value, error);
}

meshsync_status msy_row_encode_inline(const struct msy_layout *layout, const meshsync_cell *cells,
                                      struct msy_buf *out, meshsync_value *value,
                                      meshsync_error *error)
{
    struct row_writer writer = {.out = out};
    uint8_t front[ROW_FRONT_BYTES] = {ROW_ARRAY_OF_TWO, ROW_UINT64};
    memcpy(front + 2, row_inline_id, ROW_ID_HALF_BYTES);
    row_begin(out);
    (void)msy_buf_append(out, row_inline_id + ROW_ID_HALF_BYTES, ROW_ID_HALF_BYTES);
    (void)msy_buf_append(out, layout->id, sizeof layout->id);
    (void)msy_buf_append_varint(out, layout->encoding.len);
    if (msy_buf_append(out, layout->encoding.data, layout->encoding.len) == MESHSYNC_OK) {
        row_write_cells(&writer, cells, layout->columns_count);
    }
    return row_end(&writer, msy_bytes(front, sizeof front), value, error);
}

bool msy_row_open_inline(uint8_t id[MSY_LAYOUT_ID_BYTES], meshsync_bytes *body,
                         meshsync_bytes *layout)
{
    struct msy_cursor cursor;
    if (memcmp(id, row_inline_id, sizeof row_inline_id) != 0) {
        return false;
    }
    msy_cursor_init(&cursor, *body);
    (void)msy_cursor_copy(&cursor, id, MSY_LAYOUT_ID_BYTES);
    *layout = msy_prefixed_read(&cursor);
    *body = msy_bytes(cursor.at, msy_cursor_left(&cursor));
    return true;
}

meshsync_status msy_field_encode(const meshsync_cell *cell, struct msy_buf *out,
                                 meshsync_value *value, meshsync_error *error)
{
    int32_t kind = cell->type.kind;
    bool scalar = msy_type_is_scalar(&cell->type);
    if (msy_cell_is_null(cell)) {
        *value = (meshsync_value){.type = MESHSYNC_VALUE_NIL};
    } else if (scalar && kind <= MESHSYNC_KIND_U4) {
        int32_t type = kind == MESHSYNC_KIND_BOOL ? MESHSYNC_VALUE_BOOL : MESHSYNC_VALUE_INT;
        *value = (meshsync_value){.integer = cell->integer, .type = type};
    } else if (scalar && msy_kind_is_float(kind)) {
        *value = (meshsync_value){.real = cell->real, .type = MESHSYNC_VALUE_FLOAT};
    } else if (scalar && (kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_BYTES)) {
        int32_t type = kind == MESHSYNC_KIND_STR ? MESHSYNC_VALUE_STRING : MESHSYNC_VALUE_BYTES;
        *value = (meshsync_value){.bytes = cell->bytes, .type = type};
    } else {
        struct row_writer writer = {.out = out};
        row_begin(out);
        msy_type_write(&cell->type, out);
        row_write_cell(&writer, cell);
        return row_end(&writer, msy_bytes("", 0), value, error);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_cell_encode(const meshsync_cell *cell, struct msy_buf *out)
{
    msy_buf_reset(out);
    (void)msy_buf_begin(out);
    row_write_cell(&(struct row_writer){.out = out}, cell);
    return out->failed;
}

meshsync_status msy_cell_encode_typed(const meshsync_cell *cell, struct msy_buf *out)
{
    msy_buf_reset(out);
    (void)msy_buf_begin(out);
    msy_type_write(&cell->type, out);
    row_write_cell(&(struct row_writer){.out = out}, cell);
    return out->failed;
}

bool msy_row_open(const meshsync_value *value, uint8_t id[MSY_LAYOUT_ID_BYTES],
                  meshsync_bytes *body)
{
    const uint8_t *data = value->bytes.data;
    struct msy_cursor cursor;
    struct msy_msgpack_head ext;
    if (value->type != MESHSYNC_VALUE_MSGPACK || value->bytes.len <= ROW_FRONT_BYTES ||
        data[0] != ROW_ARRAY_OF_TWO || data[1] != ROW_UINT64 || data[2] < 0x80) {
        return false;
    }
    msy_cursor_init(&cursor, msy_bytes(data + ROW_FRONT_BYTES, value->bytes.len - ROW_FRONT_BYTES));
    if (!msy_mp_read(&cursor, &ext) || ext.type != MSY_MP_EXT || ext.ext_type != MSY_EXT_CELLS ||
        ext.data.len < ROW_ID_HALF_BYTES || msy_cursor_left(&cursor) > 0) {
        return false;
    }
    memcpy(id, data + 2, ROW_ID_HALF_BYTES);
    memcpy(id + ROW_ID_HALF_BYTES, ext.data.data, ROW_ID_HALF_BYTES);
    *body = msy_bytes(ext.data.data + ROW_ID_HALF_BYTES, ext.data.len - ROW_ID_HALF_BYTES);
    return true;
}

struct row_reader {
    struct msy_cursor cursor; /* It fails on any error. */
    struct msy_arena *arena;
    size_t items;
    bool out_of_memory;
};

/* Returns NULL unless the bitmap is complete and its unused bits are 0. */
static const uint8_t *row_read_bitmap(struct row_reader *reader, size_t count)
{
    const uint8_t *bitmap = msy_cursor_take(&reader->cursor, (count + 7) / 8);
    if (bitmap != NULL && count % 8 != 0 && bitmap[count / 8] >> count % 8 != 0) {
        reader->cursor.failed = true;
        return NULL;
    }
    return bitmap;
}

static void row_read_cell(struct row_reader *reader, const meshsync_type *type,
                          meshsync_cell *cell);

static void row_read_items(struct row_reader *reader, meshsync_cell *cell)
{
    const struct msy_members *members = cell->type.lists == 0 ? msy_members_of(&cell->type) : NULL;
    const bool named = members != NULL && members->kind == MESHSYNC_KIND_STRUCT;
    uint64_t count = named ? members->count : 0;
    if ((!named && !msy_cursor_varint(&reader->cursor, &count)) ||
        count > MSY_ROW_ITEMS_MAX - reader->items) {
        reader->cursor.failed = true;
        return;
    }
    reader->items += (size_t)count;
    const uint8_t *bitmap = count > 0 ? row_read_bitmap(reader, (size_t)count) : NULL;
    if (bitmap == NULL) {
        return;
    }
    meshsync_cell *items = msy_arena_take(reader->arena, (size_t)count * sizeof *items);
    if (items == NULL) {
        reader->out_of_memory = reader->cursor.failed = true;
        return;
    }
    meshsync_type inner = cell->type;
    inner.lists = (uint8_t)(inner.lists - (members == NULL));
    for (size_t i = 0; i < count && !reader->cursor.failed; i++) {
        items[i] = (meshsync_cell){0};
        if ((bitmap[i / 8] >> i % 8 & 1) != 0) {
            row_read_cell(reader, members != NULL ? &msy_member_at(members, i)->type : &inner,
                          &items[i]);
        }
        items[i].name = named ? members->items[i].name : NULL;
    }
    cell->items = items;
    cell->items_count = (size_t)count;
    if (members != NULL && !named && !reader->cursor.failed) {
        const meshsync_status status = msy_map_check(cell, reader->arena);
        reader->cursor.failed = status != MESHSYNC_OK;
        reader->out_of_memory = status == MESHSYNC_E_NO_MEMORY;
    }
}

/* Reads into a cell that is all zeros. */
static void row_read_cell(struct row_reader *reader, const meshsync_type *type, meshsync_cell *cell)
{
    struct msy_cursor *cursor = &reader->cursor;
    int32_t kind = type->kind;
    uint64_t number = 0;
    cell->type = *type;
    if (msy_type_has_items(type)) {
        row_read_items(reader, cell);
    } else if (type->dims_count > 0 || kind == MESHSYNC_KIND_DECIMAL || msy_kind_has_length(kind)) {
        if (msy_kind_has_length(kind)) {
            (void)msy_cursor_varint(cursor, &number);
        } else {
            number = type->dims_count > 0 ? msy_type_elements(type) * msy_kind_bytes(kind)
                                          : MSY_DECIMAL_BYTES;
        }
        cursor->failed = number > msy_cursor_left(cursor) ||
                         !msy_cursor_bytes(cursor, (size_t)number, &cell->bytes) ||
                         msy_cell_check(cell) != NULL;
    } else if (msy_kind_is_float(kind)) {
        const uint8_t *at = msy_cursor_take(cursor, msy_kind_bytes(kind));
        if (at != NULL) {
            msy_element_read(kind, at, cell);
        }
    } else if (msy_cursor_varint(cursor, &number)) {
        cell->integer = msy_row_integer(kind, number);
        cursor->failed = !msy_integer_fits(kind, cell->integer);
    }
}

static meshsync_status row_read_end(const struct row_reader *reader)
{
    return reader->out_of_memory                                              ? MESHSYNC_E_NO_MEMORY
           : reader->cursor.failed || reader->cursor.at != reader->cursor.end ? MESHSYNC_E_TYPE
                                                                              : MESHSYNC_OK;
}

meshsync_status msy_row_decode(const struct msy_layout *layout, meshsync_bytes body,
                               const uint32_t *places, struct msy_arena *arena,
                               meshsync_cell *cells)
{
    struct row_reader reader = {.arena = arena};
    uint32_t count = layout->columns_count;
    msy_cursor_init(&reader.cursor, body);
    const uint8_t *bitmap = count > 0 ? row_read_bitmap(&reader, count) : NULL;
    for (uint32_t i = 0; i < count && bitmap != NULL && !reader.cursor.failed; i++) {
        meshsync_cell skipped;
        uint32_t place = places != NULL ? places[i] : i;
        meshsync_cell *cell = place != MSY_NAME_ABSENT ? &cells[place] : &skipped;
        *cell = (meshsync_cell){0};
        if ((bitmap[i / 8] >> i % 8 & 1) != 0) {
            row_read_cell(&reader, &layout->columns[i].type, cell);
        }
        cell->name = layout->columns[i].name;
    }
    return row_read_end(&reader);
}

/* Steps over a cell, and does not check the value of a plain scalar. */
static void row_skip_cell(struct row_reader *reader, const meshsync_type *type)
{
    struct msy_cursor *cursor = &reader->cursor;
    uint64_t len = 0;
    if (!msy_type_is_scalar(type) || type->kind == MESHSYNC_KIND_DECIMAL) {
        row_read_cell(reader, type, &(meshsync_cell){0});
    } else if (msy_kind_is_float(type->kind)) {
        len = msy_kind_bytes(type->kind);
    } else if (msy_kind_has_length(type->kind)) {
        (void)msy_cursor_varint(cursor, &len);
    } else {
        while (len < msy_cursor_left(cursor) && cursor->at[len] >= 0x80) {
            len += 1;
        }
        len += 1;
    }
    if (len > msy_cursor_left(cursor)) {
        cursor->failed = true;
    } else {
        cursor->at += len;
    }
}

bool msy_row_decode_some(const struct msy_layout *layout, meshsync_bytes body,
                         const uint32_t *picks, uint32_t count, struct msy_arena *arena,
                         meshsync_cell *cells)
{
    struct row_reader reader = {.arena = arena};
    msy_cursor_init(&reader.cursor, body);
    const uint8_t *bitmap = count > 0 ? row_read_bitmap(&reader, layout->columns_count) : NULL;
    for (uint32_t i = 0, done = 0; done < count && bitmap != NULL && !reader.cursor.failed; i++) {
        const meshsync_column *column = &layout->columns[i];
        const bool present = (bitmap[i / 8] >> i % 8 & 1) != 0;
        if (i == picks[done]) {
            cells[done] = (meshsync_cell){0};
            if (present) {
                row_read_cell(&reader, &column->type, &cells[done]);
            }
            cells[done++].name = column->name;
        } else if (present) {
            row_skip_cell(&reader, &column->type);
        }
    }
    return !reader.cursor.failed;
}

meshsync_status msy_cell_decode(struct msy_cursor *cursor, const meshsync_type *type,
                                struct msy_arena *arena, meshsync_cell *cell)
{
    struct row_reader reader = {.cursor = *cursor, .arena = arena};
    *cell = (meshsync_cell){0};
    row_read_cell(&reader, type, cell);
    *cursor = reader.cursor;
    return cursor->failed ? row_read_end(&reader) : MESHSYNC_OK;
}

meshsync_status msy_field_decode(meshsync_bytes data, struct msy_arena *arena, meshsync_cell *cell)
{
    struct row_reader reader = {.arena = arena};
    meshsync_type type;
    *cell = (meshsync_cell){0};
    msy_cursor_init(&reader.cursor, data);
    const meshsync_status status = msy_type_read(&reader.cursor, &type);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_INVALID ? MESHSYNC_E_TYPE : status;
    }
    row_read_cell(&reader, &type, cell);
    return row_read_end(&reader);
}
