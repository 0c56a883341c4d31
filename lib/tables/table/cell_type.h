/* SPDX-License-Identifier: Apache-2.0 */
/* Predicates on column types, and their binary encoding. */
#ifndef MSY_TABLE_CELL_TYPE_H
#define MSY_TABLE_CELL_TYPE_H

#include <meshsync/cell.h>

#include "base/buf.h"
#include "base/cell_kinds.h"

enum { MSY_DECIMAL_BYTES = 16, MSY_DECIMAL_DIGITS_MAX = 38 };

static inline meshsync_type msy_type_of(meshsync_kind kind)
{
    return (meshsync_type){.kind = (int32_t)kind};
}

/* meshsync_type has no padding, and its unused members are 0. */
static inline bool msy_type_equal(const meshsync_type *a, const meshsync_type *b)
{
    return memcmp(a, b, sizeof *a) == 0;
}

/* Returns true for the types that are never inferred. Releases before 0.5 cannot read them. */
static inline bool msy_type_is_extended(const meshsync_type *type)
{
    return type->kind > MESHSYNC_KIND_DECIMAL || type->lists > MESHSYNC_LISTS_MAX;
}

/* A list without any value has the kind NULL too, as in "list[null]", but it is not missing. */
static inline bool msy_cell_is_null(const meshsync_cell *cell)
{
    return cell->type.kind == MESHSYNC_KIND_NULL && cell->type.lists == 0;
}

static inline bool msy_kind_is_integer(int32_t kind)
{
    return kind >= MESHSYNC_KIND_I1 && kind <= MESHSYNC_KIND_U8;
}

static inline bool msy_kind_is_float(int32_t kind)
{
    return kind >= MESHSYNC_KIND_F2 && kind <= MESHSYNC_KIND_F8;
}

/* Returns the size of a vector's element, or 0 if vectors cannot hold this kind. */
static inline uint32_t msy_kind_bytes(int32_t kind)
{
    static const uint8_t sizes[] = {0, 1, 1, 2, 4, 8, 1, 2, 4, 8, 2, 4, 8};
    return kind >= 0 && kind <= MESHSYNC_KIND_F8 ? sizes[kind] : 0;
}

/* Returns the number of elements of a valid vector type, or 1 for a scalar. */
static inline size_t msy_type_elements(const meshsync_type *type)
{
    size_t count = 1;
    for (uint8_t i = 0; i < type->dims_count; i++) {
        count *= type->shape[i];
    }
    return count;
}

/* Returns true if a column can have this type. The kind NULL is not valid. A vector has no empty
 * dimension and fits in a value. */
bool msy_type_valid(const meshsync_type *type);
/* Returns the number of levels of lists, structs and maps. */
uint32_t msy_type_depth(const meshsync_type *type);

/*
 * Widens *type, which was inferred from values and starts as all zeros, so that it also holds
 * `other`. Null widens to anything, and list[null] to any list. Integers of different kinds give
 * i8, or u8 if one is u8. An integer and a float give f8. Time units give nanoseconds. Vectors of
 * different shapes give lists. "json" and a type that JSON has give "json". Returns false, and
 * leaves *type unchanged, if there is no common type. msy_cell_convert() still decides whether each
 * value fits exactly. The result may have the kind NULL, which the caller must replace.
 */
bool msy_type_widen(meshsync_type *type, const meshsync_type *other);

/* Reads a length as a varint, and that many bytes. They are empty if the cursor fails. */
static inline meshsync_bytes msy_prefixed_read(struct msy_cursor *cursor)
{
    uint64_t len = 0;
    meshsync_bytes bytes = {NULL, 0};
    cursor->failed = !msy_cursor_varint(cursor, &len) || len > msy_cursor_left(cursor) ||
                     !msy_cursor_bytes(cursor, (size_t)len, &bytes);
    return cursor->failed ? msy_bytes("", 0) : bytes;
}

/* Appends a type, for use between msy_buf_begin() and msy_buf_end(). */
void msy_type_write(const meshsync_type *type, struct msy_buf *out);
/* Reads a type. Returns E_INVALID unless it is valid, or E_NO_MEMORY. */
meshsync_status msy_type_read(struct msy_cursor *cursor, meshsync_type *type);

#endif
