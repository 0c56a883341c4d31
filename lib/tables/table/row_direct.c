/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes stored rows into Arrow columns. It checks the selected cells as row_encoding.c does. */
#include "table/row_direct.h"

#include "base/dynamic_array.h"
#include "table/cell_items.h"
#include "table/number.h"
#include "table/row_encoding.h"

bool msy_direct_begin(struct msy_direct *direct, struct msy_alloc *alloc,
                      const struct msy_layout *layout)
{
    direct->layout = layout;
    direct->ready = false;
    if (!msy_array_grow(alloc, &direct->steps, &direct->cap, layout->columns_count,
                        sizeof *direct->steps)) {
        return false;
    }
    for (uint32_t i = 0; i < layout->columns_count; i++) {
        const meshsync_type *type = &layout->columns[i].type;
        direct->steps[i] =
            (struct msy_direct_step){NULL, (uint32_t)msy_row_fixed_bytes(type), type->kind};
    }
    return true;
}

void msy_direct_end(struct msy_direct *direct)
{
    direct->count = direct->layout->columns_count;
    while (direct->count > 0 && direct->steps[direct->count - 1].builder == NULL) {
        direct->count -= 1;
    }
    direct->ready = true;
    for (uint32_t i = 0; i < direct->count; i++) {
        struct msy_direct_step *step = &direct->steps[i];
        if (msy_type_has_items(&direct->layout->columns[i].type) ||
            (step->builder != NULL && step->builder->builds != MSY_BUILDS_VALUES)) {
            step->kind = MESHSYNC_KIND_NULL;
        }
    }
}

void msy_direct_fini(struct msy_direct *direct, struct msy_alloc *alloc)
{
    msy_free(alloc, direct->steps, direct->cap * sizeof *direct->steps);
}

static inline meshsync_status direct_integer(struct msy_arrow_builder *builder, int32_t kind,
                                             uint64_t stored)
{
    const int64_t integer = msy_row_integer(kind, stored);
    uint8_t *out = msy_arrow_extend(builder->alloc, &builder->data, builder->width);
    if (out == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(out, &integer, sizeof integer); /* The low bytes come first. */
    return kind == MESHSYNC_KIND_I8 || msy_integer_fits(kind, integer) ? MESHSYNC_OK
                                                                       : MESHSYNC_E_TYPE;
}

/* `readable` is the number of bytes from the start of the cell to the end of the row. */
static inline meshsync_status direct_bytes(struct msy_arrow_builder *builder, int32_t kind,
                                           meshsync_bytes bytes, size_t readable)
{
    uint64_t word = 0;
    bool valid = msy_kind_is_float(kind);
    uint8_t *out = msy_arrow_extend(builder->alloc, &builder->data, bytes.len);
    if (out == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (bytes.len <= sizeof word && readable >= sizeof word) { /* Most cells: no call is needed. */
        memcpy(&word, bytes.data, sizeof word);
        memcpy(out, &word, sizeof word);
        valid =
            valid || (kind == MESHSYNC_KIND_STR && bytes.len > 0 &&
                      (word & UINT64_C(0x8080808080808080) >> 8 * (sizeof word - bytes.len)) == 0);
    } else {
        memcpy(out, bytes.data, bytes.len);
    }
    if (!valid && msy_cell_check(&(meshsync_cell){.type = builder->type, .bytes = bytes}) != NULL) {
        return MESHSYNC_E_TYPE;
    }
    return builder->width == 0 ? msy_arrow_add_offset(builder) : MESHSYNC_OK;
}

__attribute__((noinline)) static meshsync_status direct_cell(struct msy_arrow_builder *builder,
                                                             const meshsync_type *type, int64_t row,
                                                             struct msy_cursor *cursor,
                                                             struct msy_arena *arena)
{
    meshsync_cell cell;
    msy_arena_reset(arena);
    meshsync_status status = msy_cell_decode(cursor, type, arena, &cell);
    if (status != MESHSYNC_OK || builder == NULL) {
        return status;
    }
    status = builder->length <= row ? msy_arrow_builder_pad(builder, row) : MESHSYNC_E_TYPE;
    return status == MESHSYNC_OK ? msy_arrow_builder_add(builder, &cell) : status;
}

meshsync_status msy_direct_copy(const struct msy_direct *direct, const meshsync_value *value,
                                int64_t row, struct msy_arena *arena)
{
    const uint32_t columns = direct->layout->columns_count, count = direct->count;
    const struct msy_direct_step *step = direct->steps;
    uint8_t id[MSY_LAYOUT_ID_BYTES];
    meshsync_bytes body;
    if (!msy_row_open(value, id, &body) || memcmp(id, direct->layout->id, sizeof id) != 0 ||
        !msy_row_has_bitmap(body, columns)) {
        return MESHSYNC_E_TYPE;
    }
    const uint8_t *bitmap = body.data, *at = bitmap + (columns + 7) / 8, *end = bitmap + body.len;
    for (uint32_t i = 0; i < count; i++, step++) {
        struct msy_arrow_builder *builder = step->builder;
        uint64_t number = step->width;
        if ((bitmap[i / 8] >> i % 8 & 1) == 0) {
            continue;
        }
        if (step->kind == MESHSYNC_KIND_NULL) {
            struct msy_cursor cursor = {.at = at, .end = end};
            const meshsync_status status =
                direct_cell(builder, &direct->layout->columns[i].type, row, &cursor, arena);
            if (status != MESHSYNC_OK) {
                return status;
            }
            at = cursor.at;
            continue;
        }
        const bool sized = number > 0 || msy_kind_has_length(step->kind);
        if ((number == 0 && (at = msy_row_varint(at, end, &number)) == NULL) ||
            (sized && number > (size_t)(end - at))) {
            return MESHSYNC_E_TYPE;
        }
        if (builder != NULL) {
            meshsync_status status = builder->length == row  ? MESHSYNC_OK
                                     : builder->length < row ? msy_arrow_builder_pad(builder, row)
                                                             : MESHSYNC_E_TYPE;
            builder->length += 1;
            status = status != MESHSYNC_OK ? status
                     : sized ? direct_bytes(builder, step->kind, msy_bytes(at, (size_t)number),
                                            (size_t)(end - at))
                             : direct_integer(builder, step->kind, number);
            if (status != MESHSYNC_OK) {
                return status;
            }
        }
        at += sized ? (size_t)number : 0;
    }
    return count < columns || at == end ? MESHSYNC_OK : MESHSYNC_E_TYPE;
}
