/* SPDX-License-Identifier: Apache-2.0 */
/* Exports built columns through the C data interface. Each exported array and schema owns its own
 * memory, so that a consumer can move a child out and release its parent. */
#include <stdio.h>

#include "table/arrow_cast.h"
#include "table/categories.h"
#include "table/row_encoding.h"
#include "table/type_members.h"

enum { OUTPUT_BUFFERS = 4, OUTPUT_FORMAT_BYTES = 16 };

/* The private data of an array or a schema. The same block holds the pointers to the children, the
 * children, and the name and format of a schema. A schema's first buffer is its metadata. */
struct output_owner {
    struct msy_alloc alloc; /* Accounts only for this block and `buffers`. */
    size_t bytes;
    struct msy_arrow_buffer buffers[OUTPUT_BUFFERS];
    const void *pointers[OUTPUT_BUFFERS];
    int64_t children[]; /* Aligned for either kind of child. */
};

static struct output_owner *output_owner_new(struct msy_alloc *alloc, size_t extra_bytes)
{
    const size_t bytes = sizeof(struct output_owner) + extra_bytes;
    struct output_owner *owner = (struct output_owner *)msy_new(alloc, bytes);
    if (owner != NULL) {
        msy_alloc_init(&owner->alloc, alloc->fn, alloc->user, 0);
        owner->alloc.bytes_used = bytes;
        owner->bytes = bytes;
    }
    return owner;
}

static void output_owner_free(struct output_owner *owner)
{
    struct msy_alloc alloc = owner->alloc;
    for (size_t i = 0; i < OUTPUT_BUFFERS; i++) {
        msy_arrow_drop(&alloc, &owner->buffers[i]);
    }
    msy_free(&alloc, owner, owner->bytes);
}

static void output_release_schema(struct ArrowSchema *schema)
{
    for (int64_t i = 0; i < schema->n_children; i++) {
        msy_arrow_release(schema->children[i], NULL);
    }
    msy_arrow_release(schema->dictionary, NULL);
    output_owner_free((struct output_owner *)schema->private_data);
    schema->release = NULL;
}

static void output_release_array(struct ArrowArray *array)
{
    for (int64_t i = 0; i < array->n_children; i++) {
        msy_arrow_release(NULL, array->children[i]);
    }
    msy_arrow_release(NULL, array->dictionary);
    output_owner_free((struct output_owner *)array->private_data);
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

/* Appends uninitialized bytes to the metadata of a schema and returns them, or NULL. */
static char *output_metadata(struct ArrowSchema *schema, size_t len)
{
    struct output_owner *owner = (struct output_owner *)schema->private_data;
    char *out = (char *)msy_arrow_extend(&owner->alloc, owner->buffers, len);
    schema->metadata = (const char *)owner->buffers->data;
    return out;
}

/* Makes a copy of `like` with empty children, and an array that has only a NULL validity buffer. */
static meshsync_status output_node(struct msy_alloc *alloc, const struct ArrowSchema *like,
                                   struct ArrowSchema *schema, struct ArrowArray *array)
{
    const size_t count = (size_t)like->n_children;
    const size_t name_bytes = strlen(like->name) + 1;
    const size_t format_bytes = strlen(like->format) + 1;
    const size_t metadata_bytes = msy_arrow_metadata_bytes(like->metadata, SIZE_MAX);
    struct output_owner *owner = output_owner_new(alloc, count * (sizeof *schema + sizeof(void *)) +
                                                             name_bytes + format_bytes);
    if (owner == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct ArrowSchema *schemas = (struct ArrowSchema *)(void *)owner->children;
    *schema = (struct ArrowSchema){.flags = like->flags,
                                   .n_children = (int64_t)count,
                                   .children = (struct ArrowSchema **)(void *)(schemas + count),
                                   .release = output_release_schema,
                                   .private_data = owner};
    char *texts = (char *)(schema->children + count);
    schema->name = memcpy(texts, like->name, name_bytes);
    schema->format = memcpy(texts + name_bytes, like->format, format_bytes);
    for (size_t i = 0; i < count; i++) {
        schema->children[i] = &schemas[i];
    }
    if (like->metadata != NULL && metadata_bytes > 0) {
        char *metadata = output_metadata(schema, metadata_bytes);
        if (metadata == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        memcpy(metadata, like->metadata, metadata_bytes);
    }
    owner = output_owner_new(alloc, count * (sizeof *array + sizeof(void *)));
    if (owner == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct ArrowArray *arrays = (struct ArrowArray *)(void *)owner->children;
    *array = (struct ArrowArray){.n_buffers = 1,
                                 .buffers = owner->pointers,
                                 .n_children = (int64_t)count,
                                 .children = (struct ArrowArray **)(void *)(arrays + count),
                                 .release = output_release_array,
                                 .private_data = owner};
    for (size_t i = 0; i < count; i++) {
        array->children[i] = &arrays[i];
    }
    return MESHSYNC_OK;
}

/* Moves a buffer to position `at` of an array. */
static void output_give(struct ArrowArray *array, int at, struct msy_arrow_buffer *buffer)
{
    struct output_owner *owner = (struct output_owner *)array->private_data;
    if (buffer->block != NULL) { /* Readers may load whole blocks of 64 bytes. */
        memset(buffer->data + buffer->len, 0, -buffer->len % MSY_ARROW_ALIGN_BYTES);
        owner->alloc.bytes_used += buffer->cap + MSY_ARROW_ALIGN_BYTES;
    }
    owner->buffers[at] = *buffer;
    owner->pointers[at] = buffer->data;
    array->n_buffers = at + 1;
    *buffer = (struct msy_arrow_buffer){.block = NULL};
}

/* Adds a key to the metadata. Returns the place for its value and a zero after it, or NULL. */
static char *output_annotate(struct ArrowSchema *schema, const char *key, size_t value_len)
{
    const int32_t lens[] = {(int32_t)strlen(key), (int32_t)value_len};
    int32_t count = 0;
    const size_t head = schema->metadata == NULL ? sizeof count : 0;
    char *out = output_metadata(schema, head + sizeof lens + strlen(key) + value_len);
    if (out == NULL) {
        return NULL;
    }
    uint8_t *start = ((struct output_owner *)schema->private_data)->buffers->data;
    memcpy(&count, start, sizeof count - head);
    count += 1;
    memcpy(start, &count, sizeof count);
    out += head + sizeof *lens;
    memcpy(out - sizeof *lens, &lens[0], sizeof *lens);
    memcpy(out, key, (size_t)lens[0]);
    memcpy(out + lens[0], &lens[1], sizeof *lens);
    return out + lens[0] + sizeof *lens;
}

static meshsync_status output_mark_json(struct ArrowSchema *schema)
{
    static const char name[] = "arrow.json";
    char *value = output_annotate(schema, MSY_ARROW_EXTENSION_KEY, strlen(name));
    if (value != NULL) {
        memcpy(value, name, sizeof name);
        value = output_annotate(schema, "ARROW:extension:metadata", 0);
    }
    return value != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

const char *msy_arrow_format_of(int32_t kind)
{
    static const char formats[][8] = {"n",   "b",   "c",   "s",   "i", "l",       "C",
                                      "S",   "I",   "L",   "e",   "f", "g",       "",
                                      "",    "",    "U",   "Z",   "U", "tsu:UTC", "tsn:UTC",
                                      "tdD", "ttu", "tDu", "tDn", "",  "tsu:",    "tsn:"};
    return formats[kind];
}

/* Describes a builder's own layout, or dimension `dim` of its vectors. */
static struct ArrowSchema output_plain(const struct msy_arrow_builder *builder, uint8_t dim,
                                       char text[OUTPUT_FORMAT_BYTES])
{
    const meshsync_type *type = &builder->type;
    struct ArrowSchema like = {
        .format = text, .name = "item", .flags = ARROW_FLAG_NULLABLE, .n_children = 1};
    if (builder->builds == MSY_BUILDS_STRUCTS) {
        like.format = "+s";
        like.n_children = builder->members_count;
    } else if (builder->builds == MSY_BUILDS_LISTS) {
        like.format = type->lists > 0 ? "+L" : "+m";
    } else if (dim < type->dims_count) {
        (void)snprintf(text, OUTPUT_FORMAT_BYTES, "+w:%u", (unsigned)type->shape[dim]);
    } else if (type->kind == MESHSYNC_KIND_DECIMAL) {
        (void)snprintf(text, OUTPUT_FORMAT_BYTES, "d:%u,%u", (unsigned)type->precision,
                       (unsigned)type->scale);
        like.n_children = 0;
    } else {
        like.format = msy_arrow_format_of(type->kind);
        like.n_children = 0;
    }
    return like;
}

static void output_pack_bits(struct msy_arrow_buffer *buffer)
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

/* Moves scalars to the array, or the elements of vectors to its innermost child. */
static meshsync_status output_values(struct msy_arrow_builder *builder, struct ArrowSchema *schema,
                                     struct ArrowArray *array)
{
    const struct msy_arrow_field *field = builder->field;
    for (uint8_t dim = 0; schema->n_children > 0; dim++) {
        char text[OUTPUT_FORMAT_BYTES];
        const int64_t length =
            array->length * (field != NULL ? field->width : builder->type.shape[dim]);
        field = field != NULL ? field->children : NULL;
        const struct ArrowSchema like =
            field != NULL ? *field->schema : output_plain(builder, (uint8_t)(dim + 1), text);
        schema = schema->children[0];
        array = array->children[0];
        if (output_node(builder->alloc, &like, schema, array) != MESHSYNC_OK) {
            return MESHSYNC_E_NO_MEMORY;
        }
        array->length = length;
    }
    const int64_t size = (int64_t)builder->data.len;
    if (strcmp(schema->format, "b") == 0) {
        output_pack_bits(&builder->data);
    }
    output_give(array, (int)array->n_buffers, &builder->data);
    if (field != NULL && field->form == MSY_ARROW_BINARY_VIEW) { /* The size of the data follows. */
        if (msy_arrow_extend(builder->alloc, &builder->data, sizeof size) == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        memcpy(builder->data.data, &size, sizeof size);
        output_give(array, 3, &builder->data);
    }
    array->n_buffers = field != NULL && field->form == MSY_ARROW_NULL ? 0 : array->n_buffers;
    return field == NULL && builder->type.kind == MESHSYNC_KIND_JSON ? output_mark_json(schema)
                                                                     : MESHSYNC_OK;
}

static meshsync_status output_array(struct msy_arrow_builder *builder, const char *name, bool fixed,
                                    struct ArrowSchema *schema, struct ArrowArray *array);

/* Moves the indices to the array, and turns its only child into the dictionary. */
static meshsync_status output_dictionary(struct msy_arrow_builder *builder, bool fixed,
                                         struct ArrowSchema *schema, struct ArrowArray *array)
{
    const struct msy_arrow_field *field = builder->field;
    struct msy_arrow_builder *values =
        msy_arrow_builder_new(builder->alloc, &builder->type, field->children);
    meshsync_status status = values != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    struct msy_arena arena;
    msy_arena_init(&arena, builder->alloc);
    output_give(array, 1, &builder->data);
    schema->dictionary = schema->children[0];
    array->dictionary = array->children[0];
    schema->n_children = array->n_children = 0;
    for (uint32_t i = 0; i < field->categories->count && status == MESHSYNC_OK; i++) {
        struct msy_cursor cursor;
        meshsync_cell cell;
        msy_cursor_init(&cursor, field->categories->items[i].value);
        status = msy_cell_decode(&cursor, &builder->type, &arena, &cell);
        status = status == MESHSYNC_OK ? msy_arrow_builder_add(values, &cell) : status;
        msy_arena_reset(&arena);
    }
    if (status == MESHSYNC_OK) {
        status = output_array(values, field->children->name, fixed, schema->dictionary,
                              array->dictionary);
    }
    msy_arena_fini(&arena);
    msy_arrow_builder_free(values);
    return status;
}

static meshsync_status output_children(struct msy_arrow_builder *builder, bool fixed,
                                       struct ArrowSchema *schema, struct ArrowArray *array)
{
    const struct msy_members *members =
        builder->items == NULL ? msy_members_of(&builder->type) : NULL;
    const bool map = builder->type.lists == 0 && builder->type.kind == MESHSYNC_KIND_MAP;
    meshsync_status status = MESHSYNC_OK;
    if (builder->data.block != NULL) { /* The sizes of a list view. */
        output_give(array, 2, &builder->data);
    }
    for (int64_t i = 0; i < schema->n_children && status == MESHSYNC_OK; i++) {
        struct msy_arrow_builder *child =
            builder->items != NULL ? builder->items : builder->members[i];
        const char *name = child->field != NULL ? child->field->name
                           : members != NULL    ? members->items[i].name
                           : map                ? "entries"
                                                : "item";
        status = output_array(child, name, fixed, schema->children[i], array->children[i]);
        if (map && i == 0) { /* Neither the entries nor their keys may be missing. */
            schema->children[i]->flags &= ~ARROW_FLAG_NULLABLE;
        }
    }
    return status;
}

static meshsync_status output_array(struct msy_arrow_builder *builder, const char *name, bool fixed,
                                    struct ArrowSchema *schema, struct ArrowArray *array)
{
    char text[OUTPUT_FORMAT_BYTES];
    if (builder->nulls > 0 && !msy_arrow_builder_cover(builder, builder->length)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status status = msy_arrow_cast(builder, fixed);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_arrow_field *field = builder->field;
    const bool indices = field != NULL && builder->builds == MSY_BUILDS_INDICES;
    struct ArrowSchema like = field != NULL ? *field->schema : output_plain(builder, 0, text);
    if (builder->builds == MSY_BUILDS_STRUCTS) {
        like.n_children = builder->members_count; /* The field may have gained members. */
    }
    like.name = name;
    like.flags |= builder->nulls > builder->fillers ? ARROW_FLAG_NULLABLE : 0;
    like.format = indices && builder->width != (size_t)field->width ? "i" : like.format;
    like.n_children += indices;
    if (output_node(builder->alloc, &like, schema, array) != MESHSYNC_OK) {
        return MESHSYNC_E_NO_MEMORY;
    }
    array->length = builder->length;
    /* Parquet writers refuse missing values in a required field, even below a missing parent. */
    if (field == NULL || !field->required || builder->nulls > builder->fillers ||
        (indices && field->categories->count == 0)) {
        array->null_count = builder->nulls;
        output_give(array, 0, &builder->validity);
    }
    if (builder->offsets.block != NULL) {
        output_give(array, 1, &builder->offsets);
    }
    return indices                                ? output_dictionary(builder, fixed, schema, array)
           : builder->builds == MSY_BUILDS_VALUES ? output_values(builder, schema, array)
                                                  : output_children(builder, fixed, schema, array);
}

meshsync_status msy_arrow_export_struct(struct msy_alloc *alloc, int64_t length, size_t count,
                                        const char *metadata, struct ArrowSchema *schema,
                                        struct ArrowArray *array)
{
    const struct ArrowSchema like = {
        .format = "+s", .name = "", .metadata = metadata, .n_children = (int64_t)count};
    const meshsync_status status = output_node(alloc, &like, schema, array);
    array->length = length;
    return status;
}

meshsync_status msy_arrow_export_column(struct msy_arrow_builder *builder, const char *name,
                                        bool fixed, struct ArrowSchema *schema,
                                        struct ArrowArray *array)
{
    const meshsync_status status = output_array(builder, name, fixed, schema, array);
    if (status != MESHSYNC_OK || builder->field != NULL) {
        return status;
    }
    const size_t len = meshsync_type_text(&builder->type, NULL, 0);
    char *value = output_annotate(schema, MSY_ARROW_TYPE_KEY, len);
    (void)meshsync_type_text(&builder->type, value, len + 1);
    return value != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}
