/* SPDX-License-Identifier: Apache-2.0 */
/* The stored form of rows, and of the cells of a table stored by column
 * (docs/internals/table-format.md). The decoders accept untrusted bytes and return only valid
 * cells, which point into those bytes or the arena. The encoders require results of
 * msy_cell_convert() or of a decoder. */
#ifndef MSY_TABLE_ROW_ENCODING_H
#define MSY_TABLE_ROW_ENCODING_H

#include "table/arena.h"
#include "table/layout.h"

enum {
    MSY_EXT_CELLS = 7,
    /* A missing item takes one bit in the store but a whole cell in memory. This limit on the list
     * items of one value keeps a decoded row below 100 MB. */
    MSY_ROW_ITEMS_MAX = 1 << 20
};

static inline bool msy_kind_has_length(int32_t kind)
{
    return kind >= MESHSYNC_KIND_STR && kind <= MESHSYNC_KIND_JSON;
}

static inline bool msy_kind_is_unsigned(int32_t kind)
{
    return kind == MESHSYNC_KIND_BOOL || (kind >= MESHSYNC_KIND_U1 && kind <= MESHSYNC_KIND_U8);
}

/* Returns the integer that a stored varint stands for. */
static inline int64_t msy_row_integer(int32_t kind, uint64_t stored)
{
    return (int64_t)(msy_kind_is_unsigned(kind) ? stored : stored >> 1 ^ (0 - (stored & 1)));
}

/* Returns the position after a varint, or NULL if it is malformed. */
static inline const uint8_t *msy_row_varint(const uint8_t *at, const uint8_t *end, uint64_t *number)
{
    if (at != end && at[0] < 0x80) {
        *number = at[0];
        return at + 1;
    }
    if (end - at >= 2 && at[1] > 0 && at[1] < 0x80) {
        *number = (at[0] & 0x7Fu) | (uint64_t)at[1] << 7;
        return at + 2;
    }
    struct msy_cursor cursor = {.at = at, .end = end};
    uint64_t found = 0;
    const bool valid = msy_cursor_varint_long(&cursor, &found);
    *number = found;
    return valid ? cursor.at : NULL;
}

/* Returns the stored size of a cell without items, or 0 if it starts with a varint. */
static inline size_t msy_row_fixed_bytes(const meshsync_type *type)
{
    return type->kind == MESHSYNC_KIND_DECIMAL ? MSY_DECIMAL_BYTES
           : type->dims_count > 0 || msy_kind_is_float(type->kind)
               ? msy_type_elements(type) * msy_kind_bytes(type->kind)
               : 0;
}

/* Returns true if a body starts with a complete bitmap whose unused bits are 0. */
static inline bool msy_row_has_bitmap(meshsync_bytes body, uint32_t columns)
{
    return body.len >= (columns + 7) / 8 &&
           (columns % 8 == 0 || body.data[columns / 8] >> columns % 8 == 0);
}

/* Encodes one cell for each column of the layout, in order. Each is missing or has exactly its
 * column's type. Replaces the content of `out`, into which *value then points. Returns E_LIMIT or
 * E_NO_MEMORY, with a message that has no key. Give `out` twice the size limit of a value. */
meshsync_status msy_row_encode(const struct msy_layout *layout, const meshsync_cell *cells,
                               struct msy_buf *out, meshsync_value *value, meshsync_error *error);
/* The same for a layout that may have no record. The value then contains it. */
meshsync_status msy_row_encode_inline(const struct msy_layout *layout, const meshsync_cell *cells,
                                      struct msy_buf *out, meshsync_value *value,
                                      meshsync_error *error);
/* Returns true if the value has the form of a stored row, and gets its layout id and its body. */
bool msy_row_open(const meshsync_value *value, uint8_t id[MSY_LAYOUT_ID_BYTES],
                  meshsync_bytes *body);
/* Returns true if such a row contains its layout. Then gets its encoding, which is empty if the row
 * is malformed, and replaces the id and the body. */
bool msy_row_open_inline(uint8_t id[MSY_LAYOUT_ID_BYTES], meshsync_bytes *body,
                         meshsync_bytes *layout);
/* Decodes column i of a body, with its name, to cells[places[i]], or to cells[i] if places is NULL.
 * A column whose place is MSY_NAME_ABSENT is skipped. Returns E_TYPE if the body is malformed, or
 * E_NO_MEMORY. */
meshsync_status msy_row_decode(const struct msy_layout *layout, meshsync_bytes body,
                               const uint32_t *places, struct msy_arena *arena,
                               meshsync_cell *cells);
/* Decodes only the columns at the ascending positions `picks`. Returns false on any failure. */
bool msy_row_decode_some(const struct msy_layout *layout, meshsync_bytes body,
                         const uint32_t *picks, uint32_t count, struct msy_arena *arena,
                         meshsync_cell *cells);

/* Replaces the content of `out` with one cell that is not missing, as a row holds it. */
meshsync_status msy_cell_encode(const meshsync_cell *cell, struct msy_buf *out);
/* The same with the cell's type before it, for msy_field_decode(). */
meshsync_status msy_cell_encode_typed(const meshsync_cell *cell, struct msy_buf *out);
/* Decodes the next such cell. Returns the same errors as msy_row_decode(). */
meshsync_status msy_cell_decode(struct msy_cursor *cursor, const meshsync_type *type,
                                struct msy_arena *arena, meshsync_cell *cell);

/* Encodes a cell as the value of a map field. *value points into the cell's memory or into `out`,
 * whose content is replaced. Integers except u8, floats, bool, str and bytes become plain values,
 * and a missing value becomes NIL. msy_cell_from_value() decodes the result. */
meshsync_status msy_field_encode(const meshsync_cell *cell, struct msy_buf *out,
                                 meshsync_value *value, meshsync_error *error);
/* Decodes the data of a field's ext value. Returns the same errors as msy_row_decode(). */
meshsync_status msy_field_decode(meshsync_bytes data, struct msy_arena *arena, meshsync_cell *cell);

#endif
