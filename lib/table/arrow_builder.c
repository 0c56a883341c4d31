/* SPDX-License-Identifier: Apache-2.0 */
/* Builds Arrow arrays from cells. Each exported array and schema owns its own memory, so that a
 * consumer can move a child out and release its parent. */
#include "table/arrow_builder.h"

#include <math.h>
#include <stdio.h>

#include "table/number.h"

enum { BUILDER_ALIGN_BYTES = 64, BUILDER_FORMAT_BYTES = 16, BUILDER_METADATA_BYTES = 256 };

/* ---- Buffers ---- */

bool msy_arrow_grow(struct msy_alloc *alloc, struct msy_arrow_buffer *buffer, size_t more)
{
    if (more > SIZE_MAX / 4 || buffer->len > SIZE_MAX / 4) {
        return false;
    }
    const size_t wanted = buffer->len + (more > buffer->len ? more : buffer->len);
    const size_t cap = (wanted / BUILDER_ALIGN_BYTES + 1) * BUILDER_ALIGN_BYTES;
    const size_t old_shift = buffer->block != NULL ? (size_t)(buffer->data - buffer->block) : 0;
    uint8_t *block = (uint8_t *)msy_resize(
        alloc, buffer->block, buffer->block != NULL ? buffer->cap + BUILDER_ALIGN_BYTES : 0,
        cap + BUILDER_ALIGN_BYTES);
    if (block == NULL) {
        return false;
    }
    const size_t shift = (size_t)(-(uintptr_t)block % BUILDER_ALIGN_BYTES);
    if (shift != old_shift) {
        memmove(block + shift, block + old_shift, buffer->len);
    }
    *buffer = (struct msy_arrow_buffer){block, block + shift, buffer->len, cap};
    return true;
}

static void builder_drop(struct msy_alloc *alloc, struct msy_arrow_buffer *buffer)
{
    msy_free(alloc, buffer->block, buffer->cap + BUILDER_ALIGN_BYTES);
}

/* ---- Cells ---- */

static size_t builder_width(const meshsync_type *type)
{
    if (type->lists > 0) {
        return 0;
    }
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

struct msy_arrow_builder *msy_arrow_builder_new(struct msy_alloc *alloc, const meshsync_type *type)
{
    struct msy_arrow_builder *builder = (struct msy_arrow_builder *)msy_new(alloc, sizeof *builder);
    if (builder == NULL) {
        return NULL;
    }
    *builder =
        (struct msy_arrow_builder){.alloc = alloc, .type = *type, .width = builder_width(type)};
    bool good = builder->width > 0 || msy_arrow_add_offset(builder) == MESHSYNC_OK;
    if (good && type->lists > 0) {
        meshsync_type item = *type;
        item.lists -= 1;
        builder->items = msy_arrow_builder_new(alloc, &item);
        good = builder->items != NULL;
    } else if (good) {
        good = msy_arrow_grow(alloc, &builder->data, 0); /* Some consumers refuse a NULL buffer. */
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
        builder_drop(builder->alloc, &builder->validity);
        builder_drop(builder->alloc, &builder->offsets);
        builder_drop(builder->alloc, &builder->data);
        msy_free(builder->alloc, builder, sizeof *builder);
    }
}

size_t msy_arrow_builder_bytes(const struct msy_arrow_builder *builder, int64_t length)
{
    if (builder != NULL && builder->width > 0) {
        return builder->width * (size_t)length;
    }
    return (size_t)length * sizeof(int64_t) +
           (builder == NULL ? 0
            : builder->items != NULL
                ? msy_arrow_builder_bytes(builder->items, builder->items->length)
                : builder->data.len);
}

static meshsync_status builder_add_items(struct msy_arrow_builder *items, const meshsync_cell *list)
{
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < list->items_count && status == MESHSYNC_OK; i++) {
        status = msy_cell_is_null(&list->items[i]) ? msy_arrow_builder_pad(items, items->length + 1)
                                                   : msy_arrow_builder_add(items, &list->items[i]);
    }
    return status;
}

meshsync_status msy_arrow_builder_add(struct msy_arrow_builder *builder, const meshsync_cell *cell)
{
    const int32_t kind = builder->type.kind;
    builder->length += 1;
    if (builder->items != NULL) {
        const meshsync_status status = builder_add_items(builder->items, cell);
        return status == MESHSYNC_OK ? msy_arrow_add_offset(builder) : status;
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

/* Extends the validity bitmap to `length` values, which are marked as present. */
static bool builder_cover(struct msy_arrow_builder *builder, int64_t length)
{
    const size_t more = (size_t)(length + 7) / 8 - builder->validity.len;
    uint8_t *out = msy_arrow_extend(builder->alloc, &builder->validity, more);
    if (out != NULL) {
        memset(out, 0xff, more);
    }
    return out != NULL;
}

static meshsync_status builder_add_null(struct msy_arrow_builder *builder)
{
    if (builder->width == 0) {
        return msy_arrow_add_offset(builder);
    }
    uint8_t *out = msy_arrow_extend(builder->alloc, &builder->data, builder->width);
    if (out == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(out, 0, builder->width);
    if (msy_kind_is_float(builder->type.kind)) {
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
    if (builder->length < length && !builder_cover(builder, length)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (; builder->length < length && status == MESHSYNC_OK; builder->length++) {
        builder->validity.data[builder->length / 8] &= (uint8_t) ~(1u << (builder->length % 8));
        builder->nulls += 1;
        status = builder_add_null(builder);
    }
    return status;
}

/* ---- Exported structs ---- */

/* The private data of an array or a schema. The same block holds the pointers to the children, the
 * children, and the name of a schema. */
struct builder_owner {
    struct msy_alloc alloc; /* Accounts only for this block and `buffers`. */
    size_t bytes;
    struct msy_arrow_buffer buffers[3];
    const void *pointers[3];
    char format[BUILDER_FORMAT_BYTES];
    char metadata[BUILDER_METADATA_BYTES];
    int64_t children[]; /* Aligned for either kind of child. */
};

static struct builder_owner *builder_owner_new(struct msy_alloc *alloc, size_t extra_bytes)
{
    const size_t bytes = sizeof(struct builder_owner) + extra_bytes;
    struct builder_owner *owner = (struct builder_owner *)msy_new(alloc, bytes);
    if (owner != NULL) {
        msy_alloc_init(&owner->alloc, alloc->fn, alloc->user, 0);
        owner->alloc.bytes_used = bytes;
        owner->bytes = bytes;
    }
    return owner;
}

static void builder_owner_free(struct builder_owner *owner)
{
    struct msy_alloc alloc = owner->alloc;
    for (size_t i = 0; i < 3; i++) {
        builder_drop(&alloc, &owner->buffers[i]);
    }
    msy_free(&alloc, owner, owner->bytes);
}

static void builder_release_schema(struct ArrowSchema *schema)
{
    for (int64_t i = 0; i < schema->n_children; i++) {
        msy_arrow_release(schema->children[i], NULL);
    }
    builder_owner_free((struct builder_owner *)schema->private_data);
    schema->release = NULL;
}

static void builder_release_array(struct ArrowArray *array)
{
    for (int64_t i = 0; i < array->n_children; i++) {
        msy_arrow_release(NULL, array->children[i]);
    }
    builder_owner_free((struct builder_owner *)array->private_data);
    array->release = NULL;
}

void msy_arrow_release(struct ArrowSchema *schema, struct ArrowArray *array)
{
    if (schema != NULL && schema->release != NULL) {
        schema->release(schema);
    }
    if (array != NULL && array->release != NULL) {
        array->release(array);
    }
}

/* Makes a schema without a format, and an array that has only a NULL validity buffer. */
static meshsync_status builder_node(struct msy_alloc *alloc, const char *name, size_t count,
                                    struct ArrowSchema *schema, struct ArrowArray *array)
{
    const size_t name_bytes = strlen(name) + 1;
    struct builder_owner *owner =
        builder_owner_new(alloc, count * (sizeof *schema + sizeof(void *)) + name_bytes);
    if (owner == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct ArrowSchema *schemas = (struct ArrowSchema *)(void *)owner->children;
    *schema = (struct ArrowSchema){.format = owner->format,
                                   .flags = ARROW_FLAG_NULLABLE,
                                   .n_children = (int64_t)count,
                                   .children = (struct ArrowSchema **)(void *)(schemas + count),
                                   .release = builder_release_schema,
                                   .private_data = owner};
    schema->name = (const char *)memcpy(schema->children + count, name, name_bytes);
    for (size_t i = 0; i < count; i++) {
        schema->children[i] = &schemas[i];
    }
    owner = builder_owner_new(alloc, count * (sizeof *array + sizeof(void *)));
    if (owner == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct ArrowArray *arrays = (struct ArrowArray *)(void *)owner->children;
    *array = (struct ArrowArray){.n_buffers = 1,
                                 .buffers = owner->pointers,
                                 .n_children = (int64_t)count,
                                 .children = (struct ArrowArray **)(void *)(arrays + count),
                                 .release = builder_release_array,
                                 .private_data = owner};
    for (size_t i = 0; i < count; i++) {
        array->children[i] = &arrays[i];
    }
    return MESHSYNC_OK;
}

static char *builder_format_of(struct ArrowSchema *schema)
{
    return ((struct builder_owner *)schema->private_data)->format;
}

/* Moves a buffer to position `at` of an array. */
static void builder_give(struct ArrowArray *array, int at, struct msy_arrow_buffer *buffer)
{
    struct builder_owner *owner = (struct builder_owner *)array->private_data;
    if (buffer->block != NULL) { /* Readers may load whole blocks of 64 bytes. */
        memset(buffer->data + buffer->len, 0, -buffer->len % BUILDER_ALIGN_BYTES);
        owner->alloc.bytes_used += buffer->cap + BUILDER_ALIGN_BYTES;
    }
    owner->buffers[at] = *buffer;
    owner->pointers[at] = buffer->data;
    array->n_buffers = at + 1;
    *buffer = (struct msy_arrow_buffer){.block = NULL};
}

static void builder_annotate(struct ArrowSchema *schema, const char *key, const char *value)
{
    char *metadata = ((struct builder_owner *)schema->private_data)->metadata;
    const char *const texts[] = {key, value};
    int32_t count = 0;
    int32_t len = 0;
    size_t at = sizeof count;
    memcpy(&count, metadata, sizeof count);
    for (int32_t i = 0; i < 2 * count; i++) {
        memcpy(&len, metadata + at, sizeof len);
        at += sizeof len + (size_t)len;
    }
    for (size_t i = 0; i < 2; i++) {
        len = (int32_t)strlen(texts[i]);
        memcpy(metadata + at, &len, sizeof len);
        memcpy(metadata + at + sizeof len, texts[i], (size_t)len);
        at += sizeof len + (size_t)len;
    }
    count += 1;
    memcpy(metadata, &count, sizeof count);
    schema->metadata = metadata;
}

static void builder_scalar_format(const meshsync_type *type, struct ArrowSchema *schema)
{
    static const char formats[][8] = {
        "n", "b", "c", "s", "i", "l", "C",       "S",       "I",   "L",   "e",   "f",  "g",
        "",  "",  "",  "U", "Z", "U", "tsu:UTC", "tsn:UTC", "tdD", "ttu", "tDu", "tDn"};
    if (type->kind == MESHSYNC_KIND_DECIMAL) {
        (void)snprintf(builder_format_of(schema), BUILDER_FORMAT_BYTES, "d:%u,%u",
                       (unsigned)type->precision, (unsigned)type->scale);
    } else {
        schema->format = formats[type->kind];
    }
    if (type->kind == MESHSYNC_KIND_JSON) {
        builder_annotate(schema, MSY_ARROW_EXTENSION_KEY, "arrow.json");
        builder_annotate(schema, "ARROW:extension:metadata", "");
    }
}

static void builder_pack_bits(struct msy_arrow_buffer *buffer)
{
    for (size_t i = 0; i < buffer->len; i += 8) {
        unsigned bits = 0;
        for (size_t k = 0; k < 8 && i + k < buffer->len; k++) {
            bits |= (buffer->data[i + k] != 0 ? 1u : 0u) << k;
        }
        buffer->data[i / 8] = (uint8_t)bits;
    }
    buffer->len = (buffer->len + 7) / 8;
}

static meshsync_status builder_export(struct msy_arrow_builder *builder, const char *name,
                                      struct ArrowSchema *schema, struct ArrowArray *array)
{
    const meshsync_type *type = &builder->type;
    if (builder_node(builder->alloc, name, msy_type_is_scalar(type) ? 0 : 1, schema, array) !=
            MESHSYNC_OK ||
        (builder->nulls > 0 && !builder_cover(builder, builder->length))) {
        return MESHSYNC_E_NO_MEMORY;
    }
    array->length = builder->length;
    array->null_count = builder->nulls;
    builder_give(array, 0, &builder->validity);
    if (builder->width == 0) {
        builder_give(array, 1, &builder->offsets);
    }
    if (builder->items != NULL) {
        schema->format = "+L";
        return builder_export(builder->items, "item", schema->children[0], array->children[0]);
    }
    for (uint8_t i = 0; i < type->dims_count; i++) {
        const int64_t length = array->length * type->shape[i];
        (void)snprintf(builder_format_of(schema), BUILDER_FORMAT_BYTES, "+w:%u",
                       (unsigned)type->shape[i]);
        schema = schema->children[0];
        array = array->children[0];
        if (builder_node(builder->alloc, "item", i + 1 < type->dims_count ? 1 : 0, schema, array) !=
            MESHSYNC_OK) {
            return MESHSYNC_E_NO_MEMORY;
        }
        array->length = length;
    }
    if (type->kind == MESHSYNC_KIND_BOOL) {
        builder_pack_bits(&builder->data);
    }
    builder_scalar_format(type, schema);
    builder_give(array, builder->width == 0 ? 2 : 1, &builder->data);
    return MESHSYNC_OK;
}

meshsync_status msy_arrow_export_struct(struct msy_alloc *alloc, int64_t length, size_t count,
                                        struct ArrowSchema *schema, struct ArrowArray *array)
{
    const meshsync_status status = builder_node(alloc, "", count, schema, array);
    if (status == MESHSYNC_OK) {
        schema->format = "+s";
        schema->flags = 0;
        array->length = length;
    }
    return status;
}

meshsync_status msy_arrow_export_column(struct msy_arrow_builder *builder, const char *name,
                                        struct ArrowSchema *schema, struct ArrowArray *array)
{
    char text[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    const meshsync_status status = builder_export(builder, name, schema, array);
    if (status == MESHSYNC_OK) {
        builder_annotate(schema, MSY_ARROW_TYPE_KEY, meshsync_type_format(&builder->type, text));
    }
    return status;
}
