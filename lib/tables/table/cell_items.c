/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the structural check of cells, and the iteration over their items. */
#include "table/cell_items.h"

#include <stdlib.h>

#include "table/json_reader.h"
#include "table/number.h"
#include "table/row_order.h"
#include "table/time_text.h"
#include "table/type_members.h"

static const char *cell_check_vector(const meshsync_cell *cell)
{
    uint64_t bytes = msy_kind_bytes(cell->type.kind);
    if (bytes == 0 || cell->type.dims_count > MESHSYNC_VECTOR_DIMS_MAX) {
        return "its type is not valid";
    }
    /* The items of an empty vector cost time too, so an empty dimension counts as 1 here. */
    for (uint8_t i = 0; i < cell->type.dims_count; i++) {
        bytes *= cell->type.shape[i] > 0 ? cell->type.shape[i] : 1;
        if (bytes > 8 * (uint64_t)MESHSYNC_VALUE_BYTES_MAX) {
            return "the vector is too large";
        }
    }
    if (cell->bytes.len != msy_type_elements(&cell->type) * msy_kind_bytes(cell->type.kind)) {
        return "its bytes do not match its shape";
    }
    for (size_t i = 0; cell->type.kind == MESHSYNC_KIND_BOOL && i < cell->bytes.len; i++) {
        if (cell->bytes.data[i] > 1) {
            return "a bool is neither 0 nor 1";
        }
    }
    return NULL;
}

static const char *cell_check_items(const meshsync_cell *cell)
{
    if (cell->items == NULL && cell->items_count > 0) {
        return "its items are NULL";
    }
    const int32_t kind = cell->type.lists == 0 ? cell->type.kind : MESHSYNC_KIND_NULL;
    for (size_t i = 0; kind == MESHSYNC_KIND_STRUCT && i < cell->items_count; i++) {
        if (cell->items[i].name == NULL) {
            return "a member has no name";
        }
    }
    return kind == MESHSYNC_KIND_MAP && cell->items_count % 2 != 0 ? "a key has no value" : NULL;
}

static int cell_key_order(const void *a, const void *b)
{
    return msy_row_compare(*(const meshsync_cell *const *)a, *(const meshsync_cell *const *)b, 1);
}

meshsync_status msy_map_check(const meshsync_cell *map, struct msy_arena *arena)
{
    const size_t count = map->items_count / 2;
    const meshsync_cell **keys =
        (const meshsync_cell **)msy_arena_take(arena, count * sizeof *keys);
    bool valid = map->items_count % 2 == 0;
    if (keys == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (size_t i = 0; i < count; i++) {
        keys[i] = &map->items[2 * i];
        valid = valid && !msy_cell_is_null(keys[i]);
    }
    qsort((void *)keys, count, sizeof *keys, cell_key_order);
    for (size_t i = 1; valid && i < count; i++) {
        valid = msy_row_compare(keys[i - 1], keys[i], 1) != 0;
    }
    return valid ? MESHSYNC_OK : MESHSYNC_E_TYPE;
}

const char *msy_cell_check(const meshsync_cell *cell)
{
    const meshsync_type *type = &cell->type;
    meshsync_bytes value;
    if (msy_type_has_items(type)) {
        return cell_check_items(cell);
    }
    if (cell->bytes.data == NULL && cell->bytes.len > 0) {
        return "its bytes are NULL";
    }
    if (type->dims_count > 0) {
        return cell_check_vector(cell);
    }
    switch (type->kind) {
    case MESHSYNC_KIND_NULL:
    case MESHSYNC_KIND_I8:
    case MESHSYNC_KIND_F2:
    case MESHSYNC_KIND_F4:
    case MESHSYNC_KIND_F8:
    case MESHSYNC_KIND_BYTES: return NULL;
    case MESHSYNC_KIND_STR: return msy_utf8_valid(cell->bytes) ? NULL : "the text is not UTF-8";
    case MESHSYNC_KIND_JSON: return msy_json_check(cell->bytes, &value) ? NULL : "it is not JSON";
    case MESHSYNC_KIND_DECIMAL:
        return msy_type_valid(type) && cell->bytes.len == MSY_DECIMAL_BYTES &&
                       msy_decimal_fits(cell->bytes.data, type->precision)
                   ? NULL
                   : "it is not a decimal of its precision";
    default: break;
    }
    if (msy_kind_bytes(type->kind) == 0 && !msy_kind_is_temporal(type->kind)) {
        return "its type is not valid";
    }
    return msy_integer_fits(type->kind, cell->integer) ? NULL : "it is out of its type's range";
}

bool msy_cell_has_type(const meshsync_cell *cell, const meshsync_type *type,
                       struct msy_arena *arena)
{
    bool has = msy_type_equal(&cell->type, type) && msy_cell_check(cell) == NULL;
    if (!has || !msy_type_has_items(type)) {
        return has || msy_cell_is_null(cell);
    }
    const struct msy_members *members = type->lists == 0 ? msy_members_of(type) : NULL;
    const bool map = members != NULL && type->kind == MESHSYNC_KIND_MAP;
    meshsync_type inner = *type;
    inner.lists = (uint8_t)(inner.lists - (members == NULL));
    has = members == NULL || map || cell->items_count == members->count;
    for (size_t i = 0; has && i < cell->items_count; i++) {
        has = msy_cell_has_type(&cell->items[i],
                                members != NULL ? &msy_member_at(members, i)->type : &inner, arena);
    }
    return has && (!map || msy_map_check(cell, arena) == MESHSYNC_OK);
}

bool msy_items_open(struct msy_items *items, const meshsync_cell *cell)
{
    meshsync_bytes array;
    *items = (struct msy_items){.cell = cell};
    if (cell->type.lists == 0 && msy_kind_has_members(cell->type.kind)) {
        return false;
    }
    if (!msy_type_is_scalar(&cell->type)) {
        items->count = cell->type.lists > 0 ? cell->items_count : cell->type.shape[0];
        return true;
    }
    if (cell->type.kind != MESHSYNC_KIND_JSON || !msy_json_check(cell->bytes, &array) ||
        array.data[0] != '[') {
        return false;
    }
    items->count = msy_json_count(array);
    items->json = msy_json_span_of(array);
    return true;
}

bool msy_items_next(struct msy_items *items, meshsync_cell *item)
{
    const meshsync_cell *cell = items->cell;
    if (items->at == items->count) {
        return false;
    }
    size_t at = items->at++;
    if (cell->type.lists > 0) {
        *item = cell->items[at];
    } else if (cell->type.dims_count == 0) {
        *item = (meshsync_cell){.type.kind = MESHSYNC_KIND_JSON};
        struct msy_json_span text = {NULL, 0};
        const bool found = msy_json_next(&items->json, NULL, &text);
        item->bytes = msy_bytes(text.at, text.len);
        return found;
    } else if (cell->type.dims_count == 1) {
        msy_element_read(cell->type.kind, cell->bytes.data + at * msy_kind_bytes(cell->type.kind),
                         item);
    } else {
        size_t bytes = cell->bytes.len / items->count;
        *item = (meshsync_cell){.type.kind = cell->type.kind};
        item->type.dims_count = (uint8_t)(cell->type.dims_count - 1);
        memcpy(item->type.shape, cell->type.shape + 1, item->type.dims_count * sizeof(uint32_t));
        item->bytes = msy_bytes(bytes > 0 ? cell->bytes.data + at * bytes : NULL, bytes);
    }
    return true;
}

/* The recursion is limited by MESHSYNC_DEPTH_MAX. */
meshsync_cell *msy_cells_copy(struct msy_arena *arena, size_t *bytes, const meshsync_cell *cells,
                              size_t count)
{
    meshsync_cell *copy = msy_arena_take(arena, count * sizeof *copy);
    for (size_t i = 0; copy != NULL && i < count; i++) {
        const size_t items = cells[i].items_count;
        *bytes += sizeof *copy + cells[i].bytes.len;
        copy[i] = cells[i];
        meshsync_cell *inner =
            items > 0 ? msy_cells_copy(arena, bytes, cells[i].items, items) : NULL;
        const bool named = cells[i].type.lists == 0 && cells[i].type.kind == MESHSYNC_KIND_STRUCT;
        for (size_t k = 0; named && inner != NULL && k < items; k++) {
            if (inner[k].name != NULL &&
                (inner[k].name = msy_arena_text(arena, msy_key_name(inner[k].name))) == NULL) {
                return NULL;
            }
        }
        copy[i].items = inner;
        if ((items > 0 && copy[i].items == NULL) ||
            (cells[i].bytes.data != NULL && (copy[i].bytes.data = (const uint8_t *)msy_arena_text(
                                                 arena, cells[i].bytes)) == NULL)) {
            return NULL;
        }
    }
    return copy;
}
