/* SPDX-License-Identifier: Apache-2.0 */
/* Compares cells in their natural order, which for numbers is that of leaf/lww_order.h. */
#include "table/row_order.h"

#include "leaf/lww_order.h"
#include "table/number.h"

static int order_sizes(uint64_t a, uint64_t b)
{
    return a < b ? -1 : a > b;
}

static meshsync_value order_value(const meshsync_cell *cell)
{
    const int32_t kind = cell->type.kind;
    meshsync_value value = {.type = MESHSYNC_VALUE_INT, .integer = cell->integer};
    if (kind == MESHSYNC_KIND_NULL) {
        value.type = MESHSYNC_VALUE_NIL;
    } else if (msy_kind_is_float(kind) || (kind == MESHSYNC_KIND_U8 && cell->integer < 0)) {
        value.type = MESHSYNC_VALUE_FLOAT;
        value.real = kind == MESHSYNC_KIND_U8 ? (double)(uint64_t)cell->integer : cell->real;
    } else if (kind == MESHSYNC_KIND_STR || kind == MESHSYNC_KIND_BYTES ||
               kind == MESHSYNC_KIND_JSON || kind == MESHSYNC_KIND_DECIMAL) {
        value.type = MESHSYNC_VALUE_BYTES;
        value.bytes = cell->bytes;
    }
    return value;
}

static int order_scalars(const meshsync_cell *a, const meshsync_cell *b)
{
    const int32_t kind = a->type.kind == b->type.kind ? a->type.kind : MESHSYNC_KIND_NULL;
    if (kind == MESHSYNC_KIND_U8) {
        return order_sizes((uint64_t)a->integer, (uint64_t)b->integer);
    }
    if (kind == MESHSYNC_KIND_DECIMAL) {
        int order = order_sizes(a->bytes.data[MSY_DECIMAL_BYTES - 1] ^ 0x80u,
                                b->bytes.data[MSY_DECIMAL_BYTES - 1] ^ 0x80u);
        for (size_t i = MSY_DECIMAL_BYTES - 1; i > 0 && order == 0; i--) {
            order = order_sizes(a->bytes.data[i - 1], b->bytes.data[i - 1]);
        }
        return order;
    }
    const meshsync_value left = order_value(a);
    const meshsync_value right = order_value(b);
    return msy_value_compare(&left, &right);
}

static int order_vectors(const meshsync_cell *a, const meshsync_cell *b)
{
    const size_t counts[2] = {msy_type_elements(&a->type), msy_type_elements(&b->type)};
    int order = 0;
    for (size_t i = 0; i < counts[0] && i < counts[1] && order == 0; i++) {
        meshsync_cell left = {.name = NULL};
        meshsync_cell right = {.name = NULL};
        msy_element_read(a->type.kind, a->bytes.data + i * msy_kind_bytes(a->type.kind), &left);
        msy_element_read(b->type.kind, b->bytes.data + i * msy_kind_bytes(b->type.kind), &right);
        order = order_scalars(&left, &right);
    }
    return order != 0 ? order : order_sizes(counts[0], counts[1]);
}

/* NOLINTNEXTLINE(misc-no-recursion): cells are at most MESHSYNC_DEPTH_MAX levels deep. */
int msy_row_compare(const meshsync_cell *a, const meshsync_cell *b, size_t count)
{
    int order = 0;
    for (size_t i = 0; i < count && order == 0; i++) {
        const int left = msy_type_has_items(&a[i].type) ? 2 : a[i].type.dims_count > 0;
        const int right = msy_type_has_items(&b[i].type) ? 2 : b[i].type.dims_count > 0;
        if (left != right) {
            order = left < right ? -1 : 1;
        } else if (left == 2) {
            const size_t both =
                a[i].items_count < b[i].items_count ? a[i].items_count : b[i].items_count;
            order = msy_row_compare(a[i].items, b[i].items, both);
            order = order != 0 ? order : order_sizes(a[i].items_count, b[i].items_count);
        } else {
            order = left == 1 ? order_vectors(&a[i], &b[i]) : order_scalars(&a[i], &b[i]);
        }
    }
    return order < 0 ? -1 : order > 0;
}
