/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes and decodes typed keys. Each column is a tag, which is its kind, and a value. */
#include "table/key_encoding.h"

#include <math.h>

#include "base/error.h"
#include "table/cell_convert.h"
#include "table/cell_items.h"
#include "table/cell_text.h"
#include "table/number.h"
#include "table/time_text.h"

enum {
    KEY_ZERO = 0x80, /* An integer starts with this byte, plus or minus its number of bytes. */
    KEY_ESCAPE = 0xff,
    KEY_END = 0x01
};

#define KEY_SIGN (UINT64_C(1) << 63)

bool msy_key_type_valid(const meshsync_type *type)
{
    return msy_type_valid(type) && msy_type_is_scalar(type) && type->kind != MESHSYNC_KIND_JSON;
}

static void key_write_integer(const meshsync_cell *cell, struct msy_buf *out)
{
    bool minus = cell->integer < 0 && cell->type.kind != MESHSYNC_KIND_U8;
    uint64_t bits = (uint64_t)cell->integer;
    uint8_t bytes[9];
    size_t count = minus ? 1 : 0;
    while (count < 8 && (minus ? ~bits : bits) >> 8 * count != 0) {
        count++;
    }
    msy_put_be64(bytes + 1, bits);
    bytes[8 - count] = (uint8_t)(minus ? KEY_ZERO - count : KEY_ZERO + count);
    (void)msy_buf_append(out, bytes + 8 - count, count + 1);
}

static void key_write(const meshsync_cell *cell, struct msy_buf *out)
{
    int32_t kind = cell->type.kind;
    int32_t tag = msy_kind_is_integer(kind) ? MESHSYNC_KIND_I8
                  : msy_kind_is_float(kind) ? MESHSYNC_KIND_F8
                                            : kind;
    (void)msy_buf_append_u8(out, (uint8_t)tag);
    if (tag == MESHSYNC_KIND_F8) {
        double real = cell->real == 0 ? 0.0 : cell->real; /* -0.0 and 0.0 are one key. */
        uint64_t bits = 0;
        memcpy(&bits, &real, sizeof bits);
        (void)msy_buf_append_be64(out, real < 0 ? ~bits : bits | KEY_SIGN);
    } else if (tag == MESHSYNC_KIND_STR || tag == MESHSYNC_KIND_BYTES) {
        for (size_t i = 0; i < cell->bytes.len && out->len <= MESHSYNC_PATH_BYTES_MAX; i++) {
            (void)(cell->bytes.data[i] == 0 ? msy_buf_append_be16(out, KEY_ESCAPE)
                                            : msy_buf_append_u8(out, cell->bytes.data[i]));
        }
        (void)msy_buf_append_be16(out, KEY_END);
    } else if (tag == MESHSYNC_KIND_DECIMAL) {
        (void)msy_buf_append_u8(out, cell->type.scale);
        for (int i = MSY_DECIMAL_BYTES - 1; i >= 0; i--) {
            uint8_t sign = i == MSY_DECIMAL_BYTES - 1 ? 0x80 : 0;
            (void)msy_buf_append_u8(out, cell->bytes.data[i] ^ sign);
        }
    } else {
        key_write_integer(cell, out);
    }
}

meshsync_status msy_key_encode(const meshsync_column *key, const meshsync_cell *cells, size_t count,
                               struct msy_arena *arena, struct msy_buf *out, meshsync_error *error)
{
    msy_buf_reset(out);
    (void)msy_buf_begin(out);
    (void)msy_buf_append_u8(out, MSY_KEY_MARK);
    for (size_t i = 0; i < count; i++) {
        meshsync_cell cell;
        meshsync_error inner;
        meshsync_status status = msy_cell_convert(&cells[i], &key[i].type, arena, &cell, &inner);
        if (status == MESHSYNC_OK && (msy_cell_is_null(&cell) || isnan(cell.real))) {
            status = msy_fail(&inner, MESHSYNC_E_TYPE, "the value is missing or NaN");
        }
        if (status != MESHSYNC_OK) {
            char name[MSY_KEY_DESCRIPTION_BYTES];
            msy_text_escape(key[i].name, name, sizeof name);
            return msy_fail_from(error, status, &inner, "key column '%s': %s", name, inner.message);
        }
        key_write(&cell, out);
    }
    if (out->failed == MESHSYNC_E_NO_MEMORY) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    /* A path doubles each zero byte, and ends with two bytes. */
    size_t path_bytes = out->len + 2;
    for (size_t i = 0; i < out->len; i++) {
        path_bytes += out->data[i] == 0;
    }
    return out->failed == MESHSYNC_OK && path_bytes <= MESHSYNC_PATH_BYTES_MAX
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_LIMIT, "the encoded key is over the limit of %d bytes",
                          MESHSYNC_PATH_BYTES_MAX);
}

static inline bool key_read_integer(struct msy_cursor *cursor, meshsync_cell *cell)
{
    uint8_t head = 0;
    (void)msy_cursor_u8(cursor, &head);
    bool minus = head < KEY_ZERO;
    int count = minus ? KEY_ZERO - head : head - KEY_ZERO;
    uint64_t bits = minus ? UINT64_MAX : 0;
    for (int i = 0; i < count && count <= 8; i++) {
        uint8_t byte = 0;
        (void)msy_cursor_u8(cursor, &byte);
        if (i == 0 && (minus ? byte == 0xff && count > 1 : byte == 0)) {
            return false; /* Only the shortest form is valid. */
        }
        bits = bits << 8 | byte;
    }
    cell->integer = (int64_t)bits;
    if (!minus && cell->integer < 0 && cell->type.kind == MESHSYNC_KIND_I8) {
        cell->type.kind = MESHSYNC_KIND_U8;
        return count == 8;
    }
    return count <= 8 && minus == (cell->integer < 0);
}

/* Reads a column. Text and decimals are written at *room, which is advanced. */
static bool key_read_cell(struct msy_cursor *cursor, uint8_t **room, meshsync_cell *cell)
{
    uint8_t tag = 0;
    uint8_t *out = *room;
    size_t len = 0;
    (void)msy_cursor_u8(cursor, &tag);
    *cell = (meshsync_cell){.type.kind = tag};
    if (tag == MESHSYNC_KIND_F8) {
        uint64_t bits = 0;
        (void)msy_cursor_be64(cursor, &bits);
        bits = (bits & KEY_SIGN) != 0 ? bits ^ KEY_SIGN : ~bits;
        memcpy(&cell->real, &bits, sizeof bits);
        return !isnan(cell->real) && bits != KEY_SIGN;
    }
    if (tag == MESHSYNC_KIND_STR || tag == MESHSYNC_KIND_BYTES) {
        uint8_t byte = 0;
        uint8_t next = 0;
        while (msy_cursor_u8(cursor, &byte) &&
               (byte != 0 || (msy_cursor_u8(cursor, &next) && next == KEY_ESCAPE))) {
            out[len++] = byte;
        }
        cursor->failed = cursor->failed || next != KEY_END;
    } else if (tag == MESHSYNC_KIND_DECIMAL) {
        cell->type.precision = MSY_DECIMAL_DIGITS_MAX;
        (void)msy_cursor_u8(cursor, &cell->type.scale);
        const uint8_t *in = msy_cursor_take(cursor, MSY_DECIMAL_BYTES);
        for (; in != NULL && len < MSY_DECIMAL_BYTES; len++) {
            out[MSY_DECIMAL_BYTES - 1 - len] = in[len] ^ (len == 0 ? 0x80 : 0);
        }
    } else {
        return (tag == MESHSYNC_KIND_BOOL || tag == MESHSYNC_KIND_I8 ||
                msy_kind_is_temporal(tag)) &&
               key_read_integer(cursor, cell);
    }
    cell->bytes = msy_bytes(out, len);
    *room += len;
    return true;
}

bool msy_key_as_i8(meshsync_bytes key, meshsync_cell *cell)
{
    if (key.len < 3 || key.data[0] != MSY_KEY_MARK || key.data[1] != MESHSYNC_KIND_I8) {
        return false;
    }
    struct msy_cursor cursor = {.at = key.data + 2, .end = key.data + key.len};
    cell->type = msy_type_of(MESHSYNC_KIND_I8);
    return key_read_integer(&cursor, cell) && !cursor.failed && cursor.at == cursor.end &&
           cell->type.kind == MESHSYNC_KIND_I8;
}

bool msy_key_split(meshsync_bytes key, uint8_t *room, meshsync_cell *cells, size_t *count)
{
    struct msy_cursor cursor;
    *count = 0;
    if (key.len < 2 || key.len > MESHSYNC_PATH_BYTES_MAX || key.data[0] != MSY_KEY_MARK) {
        return false;
    }
    msy_cursor_init(&cursor, msy_bytes(key.data + 1, key.len - 1));
    for (; msy_cursor_left(&cursor) > 0; *count += 1) {
        if (*count == MESHSYNC_KEY_COLUMNS_MAX || !key_read_cell(&cursor, &room, &cells[*count]) ||
            cursor.failed || msy_cell_check(&cells[*count]) != NULL) {
            return false;
        }
    }
    return true;
}

meshsync_status msy_key_decode(meshsync_bytes key, struct msy_arena *arena, meshsync_cell *cells,
                               size_t *count)
{
    uint8_t *room = msy_arena_take(arena, key.len);
    return room == NULL                             ? MESHSYNC_E_NO_MEMORY
           : msy_key_split(key, room, cells, count) ? MESHSYNC_OK
                                                    : MESHSYNC_E_TYPE;
}

const char *msy_key_describe(meshsync_bytes key, char out[MSY_KEY_DESCRIPTION_BYTES])
{
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    uint8_t room[MESHSYNC_PATH_BYTES_MAX];
    char text[MESHSYNC_PATH_BYTES_MAX + 1];
    /* This buffer never grows. */
    struct msy_buf buf = {.data = (uint8_t *)text, .cap = sizeof text - 1, .max = sizeof text - 1};
    size_t count = 0;
    if (msy_key_split(key, room, cells, &count)) {
        for (size_t i = 0; i < count; i++) {
            (void)msy_buf_append(&buf, "/", i > 0);
            (void)msy_cell_text(&cells[i], &buf);
        }
    } else {
        (void)msy_buf_append(&buf, key.data, key.len < buf.max ? key.len : buf.max);
    }
    text[buf.len] = '\0';
    msy_text_escape(text, out, MSY_KEY_DESCRIPTION_BYTES - strlen("..."));
    size_t len = strlen(out);
    if (len < buf.len) {
        memcpy(out + len, "...", sizeof "...");
    }
    return out;
}
