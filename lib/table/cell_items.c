/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the structural check of cells, and the iteration over their items. */
#include "table/cell_items.h"

#include "table/json_reader.h"
#include "table/number.h"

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

const char *msy_cell_check(const meshsync_cell *cell)
{
    const meshsync_type *type = &cell->type;
    meshsync_bytes value;
    if (type->lists > 0) {
        return cell->items == NULL && cell->items_count > 0 ? "its items are NULL" : NULL;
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
    if (msy_kind_bytes(type->kind) == 0 &&
        (type->kind < MESHSYNC_KIND_TIME || type->kind > MESHSYNC_KIND_DURATION_NS)) {
        return "its type is not valid";
    }
    return msy_integer_fits(type->kind, cell->integer) ? NULL : "it is out of its type's range";
}

bool msy_items_open(struct msy_items *items, const meshsync_cell *cell)
{
    meshsync_bytes array;
    *items = (struct msy_items){.cell = cell};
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

/* The recursion is limited by MESHSYNC_LISTS_MAX. */
meshsync_cell *msy_cells_copy(struct msy_arena *arena, size_t *bytes, const meshsync_cell *cells,
                              size_t count)
{
    meshsync_cell *copy = msy_arena_take(arena, count * sizeof *copy);
    for (size_t i = 0; copy != NULL && i < count; i++) {
        const size_t items = cells[i].items_count;
        *bytes += sizeof *copy + cells[i].bytes.len;
        copy[i] = cells[i];
        copy[i].items = items > 0 ? msy_cells_copy(arena, bytes, cells[i].items, items) : NULL;
        if ((items > 0 && copy[i].items == NULL) ||
            (cells[i].bytes.data != NULL && (copy[i].bytes.data = (const uint8_t *)msy_arena_text(
                                                 arena, cells[i].bytes)) == NULL)) {
            return NULL;
        }
    }
    return copy;
}
