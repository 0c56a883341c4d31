/* SPDX-License-Identifier: Apache-2.0 */
/* Builds Arrow arrays from cells. */
#include "table/arrow_builder.h"

#include <math.h>

#include "table/form.h"
#include "table/number.h"
#include "table/type_members.h"

/* ---- Buffers ---- */

bool msy_arrow_grow(struct msy_alloc *alloc, struct msy_arrow_buffer *buffer, size_t more)
{
    if (more > SIZE_MAX / 4 || buffer->len > SIZE_MAX / 4) {
        return false;
    }
    const size_t wanted = buffer->len + (more > buffer->len ? more : buffer->len);
    const size_t cap = (wanted / MSY_ARROW_ALIGN_BYTES + 1) * MSY_ARROW_ALIGN_BYTES;
    const size_t old_shift = buffer->block != NULL ? (size_t)(buffer->data - buffer->block) : 0;
    uint8_t *block = (uint8_t *)msy_resize(
        alloc, buffer->block, buffer->block != NULL ? buffer->cap + MSY_ARROW_ALIGN_BYTES : 0,
        cap + MSY_ARROW_ALIGN_BYTES);
    if (block == NULL) {
        return false;
    }
    const size_t shift = (size_t)(-(uintptr_t)block % MSY_ARROW_ALIGN_BYTES);
    if (shift != old_shift) {
        memmove(block + shift, block + old_shift, buffer->len);
    }
    *buffer = (struct msy_arrow_buffer){block, block + shift, buffer->len, cap};
    return true;
}

void msy_arrow_drop(struct msy_alloc *alloc, struct msy_arrow_buffer *buffer)
{
    msy_free(alloc, buffer->block, buffer->cap + MSY_ARROW_ALIGN_BYTES);
    *buffer = (struct msy_arrow_buffer){.block = NULL};
}

/* ---- Cells ---- */

static size_t builder_width(const meshsync_type *type)
{
    switch (type->kind) {
    case MESHSYNC_KIND_STR:
    case MESHSYNC_KIND_BYTES:
    case MESHSYNC_KIND_JSON: return 0;
    case MESHSYNC_KIND_DATE: return sizeof(int32_t);
    case MESHSYNC_KIND_DECIMAL: return MSY_DECIMAL_BYTES;
    default:
        return type->kind <= MESHSYNC_KIND_F8 ? msy_kind_bytes(type->kind) * msy_type_elements(type)
                                              : sizeof(int64_t);
    }
}

static struct msy_arrow_builder *builder_new(struct msy_alloc *alloc, const meshsync_type *type,
                                             const struct msy_arrow_field *field)
{
    struct msy_arrow_builder *builder = (struct msy_arrow_builder *)msy_new(alloc, sizeof *builder);
    if (builder != NULL) {
        *builder = (struct msy_arrow_builder){.alloc = alloc, .type = *type, .field = field};
    }
    return builder;
}

static const struct msy_arrow_field *builder_child(const struct msy_arrow_builder *builder,
                                                   uint32_t i)
{
    return builder->field != NULL ? &builder->field->children[i] : NULL;
}

static bool builder_init_members(struct msy_arrow_builder *builder)
{
    const struct msy_members *members = msy_members_of(&builder->type);
    if (members == NULL) {
        return false;
    }
    builder->builds = MSY_BUILDS_STRUCTS;
    builder->members_count = members->count;
    builder->members = (struct msy_arrow_builder **)msy_new_array(
        builder->alloc, members->count + 1, sizeof(void *));
    bool good = builder->members != NULL;
    for (uint32_t i = 0; good && i < members->count; i++) {
        builder->members[i] = msy_arrow_builder_new(builder->alloc, &members->items[i].type,
                                                    builder_child(builder, i));
        good = builder->members[i] != NULL;
    }
    return good;
}

static bool builder_init_items(struct msy_arrow_builder *builder)
{
    meshsync_type item = builder->type;
    const bool map = item.lists == 0;
    item.lists = (uint8_t)(item.lists - !map);
    builder->builds = MSY_BUILDS_LISTS;
    builder->items = (map ? builder_new : msy_arrow_builder_new)(builder->alloc, &item,
                                                                 builder_child(builder, 0));
    return builder->items != NULL && (!map || builder_init_members(builder->items)) &&
           msy_arrow_add_offset(builder) == MESHSYNC_OK;
}

struct msy_arrow_builder *msy_arrow_builder_new(struct msy_alloc *alloc, const meshsync_type *type,
                                                const struct msy_arrow_field *field)
{
    struct msy_arrow_builder *builder = builder_new(alloc, type, field);
    const bool indices = field != NULL && field->form == MSY_ARROW_DICTIONARY;
    bool good = builder != NULL;
    if (good && (indices || !msy_type_has_items(type))) {
        builder->builds = indices ? MSY_BUILDS_INDICES : MSY_BUILDS_VALUES;
        builder->width = indices ? sizeof(uint32_t) : builder_width(type);
        good = (builder->width > 0 || msy_arrow_add_offset(builder) == MESHSYNC_OK) &&
               msy_arrow_grow(alloc, &builder->data, 0); /* Some consumers refuse a NULL buffer. */
    } else if (good) {
        good = type->lists == 0 && type->kind == MESHSYNC_KIND_STRUCT
                   ? builder_init_members(builder)
                   : builder_init_items(builder);
    }
    if (!good) {
        msy_arrow_builder_free(builder);
    }
    return good ? builder : NULL;
}

void msy_arrow_builder_free(struct msy_arrow_builder *builder)
{
    if (builder != NULL) {
        msy_arrow_builder_free(builder->items);
        for (uint32_t i = 0; builder->members != NULL && i < builder->members_count; i++) {
            msy_arrow_builder_free(builder->members[i]);
        }
        msy_free(builder->alloc, (void *)builder->members,
                 (builder->members_count + 1) * sizeof(void *));
        msy_arrow_drop(builder->alloc, &builder->validity);
        msy_arrow_drop(builder->alloc, &builder->offsets);
        msy_arrow_drop(builder->alloc, &builder->data);
        msy_free(builder->alloc, builder, sizeof *builder);
    }
}

size_t msy_arrow_builder_bytes(const struct msy_arrow_builder *builder, int64_t length)
{
    if (builder != NULL && builder->width > 0) {
        return builder->width * (size_t)length;
    }
    size_t bytes = (size_t)length * sizeof(int64_t);
    for (uint32_t i = 0; builder != NULL && i < builder->members_count; i++) {
        bytes += msy_arrow_builder_bytes(builder->members[i], length);
    }
    return bytes + (builder == NULL ? 0
                    : builder->items != NULL
                        ? msy_arrow_builder_bytes(builder->items, builder->items->length)
                        : builder->data.len);
}

/* Deals the items of a cell to `count` builders in turn. */
static meshsync_status builder_add_items(struct msy_arrow_builder *const *to, uint32_t count,
                                         const meshsync_cell *cell)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0, k = 0; i < cell->items_count && status == MESHSYNC_OK; i++) {
        status = msy_cell_is_null(&cell->items[i]) ? msy_arrow_builder_pad(to[k], to[k]->length + 1)
                                                   : msy_arrow_builder_add(to[k], &cell->items[i]);
        k = k + 1 < count ? k + 1 : 0;
    }
    return status;
}

static bool builder_is_fixed_list(const struct msy_arrow_builder *builder)
{
    return builder->items != NULL && builder->field != NULL &&
           builder->field->form == MSY_ARROW_FIXED_LIST;
}

static meshsync_status builder_add_nested(struct msy_arrow_builder *builder,
                                          const meshsync_cell *cell)
{
    meshsync_status status = MESHSYNC_OK;
    if (builder->builds == MSY_BUILDS_INDICES) {
        void *out = msy_arrow_extend(builder->alloc, &builder->data, builder->width);
        return out != NULL ? msy_categories_find(builder->field->categories, cell, true, out)
                           : MESHSYNC_E_NO_MEMORY;
    }
    if (builder->builds == MSY_BUILDS_STRUCTS) {
        return builder_add_items(builder->members, builder->members_count, cell);
    }
    if (builder->type.lists > 0) {
        status = builder_add_items(&builder->items, 1, cell);
    } else {
        builder->items->length += (int64_t)(cell->items_count / 2);
        status = builder_add_nested(builder->items, cell);
    }
    return status == MESHSYNC_OK ? msy_arrow_add_offset(builder) : status;
}

meshsync_status msy_arrow_builder_add(struct msy_arrow_builder *builder, const meshsync_cell *cell)
{
    const int32_t kind = builder->type.kind;
    builder->length += 1;
    if (builder->builds != MSY_BUILDS_VALUES) {
        return builder_add_nested(builder, cell);
    }
    const size_t len = builder->width > 0 ? builder->width : cell->bytes.len;
    uint8_t *out = msy_arrow_extend(builder->alloc, &builder->data, len);
    if (out == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    if (builder->width == 0 || builder->type.dims_count > 0 || kind == MESHSYNC_KIND_DECIMAL) {
        if (len > 0) {
            memcpy(out, cell->bytes.data, len);
        }
        return builder->width == 0 ? msy_arrow_add_offset(builder) : MESHSYNC_OK;
    }
    if (kind == MESHSYNC_KIND_F8) {
        memcpy(out, &cell->real, sizeof cell->real);
    } else if (msy_kind_is_float(kind)) {
        msy_element_write(cell, out);
    } else {
        memcpy(out, &cell->integer, sizeof cell->integer); /* The low bytes come first. */
    }
    return MESHSYNC_OK;
}

bool msy_arrow_builder_cover(struct msy_arrow_builder *builder, int64_t length)
{
    const size_t more = (size_t)(length + 7) / 8 - builder->validity.len;
    uint8_t *out = msy_arrow_extend(builder->alloc, &builder->validity, more);
    if (out != NULL) {
        memset(out, 0xff, more);
    }
    return out != NULL;
}

static meshsync_status builder_fill(struct msy_arrow_builder *child, int64_t count)
{
    child->fillers += count;
    return msy_arrow_builder_pad(child, child->length + count);
}

static meshsync_status builder_add_null(struct msy_arrow_builder *builder)
{
    if (builder->width == 0) {
        meshsync_status status = builder_is_fixed_list(builder)
                                     ? builder_fill(builder->items, builder->field->width)
                                     : MESHSYNC_OK;
        for (uint32_t i = 0; i < builder->members_count && status == MESHSYNC_OK; i++) {
            status = builder_fill(builder->members[i], 1);
        }
        return status != MESHSYNC_OK || builder->builds == MSY_BUILDS_STRUCTS
                   ? status
                   : msy_arrow_add_offset(builder);
    }
    uint8_t *out = msy_arrow_extend(builder->alloc, &builder->data, builder->width);
    if (out == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(out, 0, builder->width);
    if (msy_kind_is_float(builder->type.kind) && builder->builds == MSY_BUILDS_VALUES) {
        const meshsync_cell nan = {.type = {.kind = builder->type.kind}, .real = (double)NAN};
        for (size_t at = 0; at < builder->width; at += msy_kind_bytes(nan.type.kind)) {
            msy_element_write(&nan, out + at);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_arrow_builder_pad(struct msy_arrow_builder *builder, int64_t length)
{
    meshsync_status status = MESHSYNC_OK;
    if (builder->length < length && !msy_arrow_builder_cover(builder, length)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (; builder->length < length && status == MESHSYNC_OK; builder->length++) {
        builder->validity.data[builder->length / 8] &= (uint8_t) ~(1u << (builder->length % 8));
        builder->nulls += 1;
        status = builder_add_null(builder);
    }
    return status;
}
