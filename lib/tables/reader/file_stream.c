/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the rows of files into an Arrow stream. An inferred column gets the Arrow type that pyarrow
 * would choose for its values, and a declared one names its type in its metadata. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/file_state.h"
#include "reader/type_name.h"
#include "table/cell_convert.h"

/* Batches of this size are large enough to make their overhead negligible. */
enum { STREAM_BATCH_BYTES = 1 << 20 };
enum { STREAM_FORMAT_BYTES = 16 };

/* ---- The schema ---- */

/* The functions of this section return NULL if memory runs out. */
static struct ArrowSchema *stream_node(struct load *load, const char *format, const char *name,
                                       size_t count)
{
    struct ArrowSchema *node = msy_arena_take(&load->plan, sizeof *node + count * sizeof(void *));
    const char *copy = msy_arena_text(&load->plan, msy_bytes(format, strlen(format)));
    if (node == NULL || copy == NULL) {
        return NULL;
    }
    *node = (struct ArrowSchema){.format = copy,
                                 .name = name,
                                 .flags = ARROW_FLAG_NULLABLE,
                                 .n_children = (int64_t)count,
                                 .children = (struct ArrowSchema **)(void *)(node + 1)};
    return node;
}

/* Gives a node metadata. `texts` has `count` keys, each followed by its value. */
static struct ArrowSchema *stream_annotate(struct load *load, struct ArrowSchema *node,
                                           const char *const *texts, int32_t count)
{
    size_t size = sizeof count;
    for (int32_t i = 0; i < 2 * count; i++) {
        size += sizeof(int32_t) + strlen(texts[i]);
    }
    char *at = node != NULL ? msy_arena_take(&load->plan, size) : NULL;
    if (at == NULL) {
        return NULL;
    }
    node->metadata = at;
    at = mempcpy(at, &count, sizeof count);
    for (int32_t i = 0; i < 2 * count; i++) {
        const int32_t len = (int32_t)strlen(texts[i]);
        at = mempcpy(mempcpy(at, &len, sizeof len), texts[i], (size_t)len);
    }
    return node;
}

static struct ArrowSchema *stream_shape(struct load *load, const struct shape_node *shape,
                                        const char *name)
{
    static const char *const json[] = {MSY_ARROW_EXTENSION_KEY, "arrow.json"};
    const char *format = shape_format(shape);
    if (format == NULL) {
        return stream_annotate(load, stream_node(load, "u", name, 0), json, 1);
    }
    const bool list = strcmp(format, "+l") == 0;
    struct ArrowSchema *node = stream_node(load, format, name, list ? 1 : shape->count);
    for (int64_t i = 0; node != NULL && i < node->n_children; i++) {
        node->children[i] = list ? stream_shape(load, shape->item, "item")
                                 : stream_shape(load, &shape->members[i], shape->members[i].name);
        node = node->children[i] != NULL ? node : NULL;
    }
    return node;
}

/* `kind` is that of the cells. `example` may be NULL. */
static struct ArrowSchema *stream_scalar(struct load *load, const char *name,
                                         const meshsync_type *type, int32_t kind, bool declared,
                                         const json_t *example)
{
    char format[STREAM_FORMAT_BYTES];
    const bool json = kind == MESHSYNC_KIND_JSON;
    if (kind == MESHSYNC_KIND_DECIMAL) {
        (void)snprintf(format, sizeof format, "d:%d,%d", type->precision, type->scale);
    } else {
        (void)snprintf(format, sizeof format, "%s",
                       kind == MESHSYNC_KIND_STR && !declared ? "u" : msy_arrow_format_of(kind));
    }
    struct ArrowSchema *node = stream_node(load, format, name, 0);
    if (!declared && !json) {
        return node;
    }
    char *type_name = type_name_copy(type);
    char *text = example != NULL ? json_text(example, JSON_ONE_LINE) : strdup("");
    const char *const texts[] = {MSY_ARROW_TYPE_KEY, type_name,          MSY_ARROW_EXTENSION_KEY,
                                 "arrow.json",       "meshsync.example", text};
    node = type_name != NULL && text != NULL
               ? stream_annotate(load, node, texts, 1 + json + (json && example != NULL))
               : NULL;
    free(type_name);
    free(text);
    return node;
}

/* The metadata lets the loader's errors name one of several files. */
static struct ArrowSchema *stream_lines(struct load *load)
{
    struct ArrowSchema *node = stream_node(load, "l", LOAD_LINE_NAME, 0);
    struct text names = {.len = 0};
    bool good = true;
    if (load->parts_count == 1) {
        return node;
    }
    for (size_t i = 0; good && i < load->parts_count; i++) {
        const char *name = load->parts[i].name != NULL ? load->parts[i].name : "";
        good = text_append(&names, name, strcspn(name, "\n")) && text_push(&names, '\n');
    }
    const char *const texts[] = {MSY_LOAD_FILES_KEY, names.data};
    node = good ? stream_annotate(load, node, texts, 1) : NULL;
    text_fini(&names);
    return node;
}

static struct ArrowSchema *stream_column(struct load *load, size_t i)
{
    const meshsync_table_info *table = &load->file->table;
    const meshsync_type bytes = msy_type_of(MESHSYNC_KIND_BYTES);
    const struct column *column = &load->columns[i];
    if (i < load->count) {
        return column->nested
                   ? stream_shape(load, &column->shape.root, column->name)
                   : stream_scalar(load, column->name, &column->type, column_cell_kind(column),
                                   column->declared && !column->unzoned, column->example.value);
    }
    i -= load->count;
    if (i < load->key_parts) {
        const meshsync_type *type = table->key_count > 0 ? &table->key[i].type : &bytes;
        return stream_scalar(load, load->key[i], type, type->kind, true, NULL);
    }
    i -= load->key_parts;
    return i == 0                    ? stream_lines(load)
           : i == 1 && load->has_due ? stream_node(load, "l", LOAD_DUE_NAME, 0)
                                     : stream_node(load, "z", LOAD_ABSENT_NAME, 0);
}

bool file_plan_stream(struct load *load)
{
    const size_t count = load->count + load->key_parts + 1 + load->has_due + load->has_absent;
    meshsync_error error = {.message = LOAD_NO_MEMORY};
    struct ArrowSchema *schema = stream_node(load, "+s", "", count);
    for (size_t i = 0; schema != NULL && i < count; i++) {
        schema->children[i] = stream_column(load, i);
        schema = schema->children[i] != NULL ? schema : NULL;
    }
    return (schema != NULL &&
            msy_arrow_parse(schema, &load->plan, &load->root, &error) == MESHSYNC_OK) ||
           file_fail(load, file_place_at(load, 1), NULL, error.message);
}

/* ---- Rows ---- */

bool file_convert_row(struct load *load)
{
    struct file_load *file = load->file;
    char message[COLUMN_MESSAGE_BYTES];
    memset(load->absent, 0, load->count / 8 + 1);
    for (size_t i = 0; i < load->count; i++) {
        struct column *column = &load->columns[i];
        const struct field *field = file_field(load, i);
        file->reason = column_convert(column, &file->notation, field, &load->cells[i], message);
        if (file->reason != MESHSYNC_REASON_NONE) {
            return file_fail(load, file_place(load), column->name, message);
        }
        load->cells[i].name = column->name;
        load->absent[i / 8] |= (uint8_t)((field->omitted && !column->key ? 1U : 0U) << i % 8);
    }
    return true;
}

/* Within a list or a struct, JSON's null is a missing value even where the type is json. */
static void stream_clear_nulls(const meshsync_cell *cell)
{
    for (size_t i = 0; i < cell->items_count; i++) {
        meshsync_cell *item = (meshsync_cell *)(uintptr_t)&cell->items[i];
        if (item->type.kind == MESHSYNC_KIND_JSON && item->type.lists == 0 &&
            item->bytes.data[0] == 'n') {
            *item = meshsync_cell_null(item->name);
        }
        stream_clear_nulls(item);
    }
}

static bool stream_add(struct load *load, size_t i)
{
    struct msy_arrow_builder *builder = load->builders[i];
    meshsync_cell *cell = &load->cells[i];
    meshsync_status status = MESHSYNC_OK;
    meshsync_error error;
    const bool converts =
        i < load->count ? load->columns[i].nested : i < load->count + load->key_parts;
    if (converts) {
        msy_arena_reset(&load->cell_memory);
        if (msy_cell_convert(cell, &builder->type, &load->cell_memory, cell, &error) !=
            MESHSYNC_OK) {
            load->file->reason = meshsync_error_reason(&error);
            return file_fail(load, file_place(load), builder->field->name, error.message);
        }
        stream_clear_nulls(cell);
    }
    status = msy_cell_is_null(cell) ? msy_arrow_builder_pad(builder, builder->length + 1)
                                    : msy_arrow_builder_add(builder, cell);
    return status == MESHSYNC_OK || file_fail(load, file_place(load), NULL, LOAD_NO_MEMORY);
}

/* Appends the current row, and adds its size to *bytes. */
static bool stream_add_row(struct load *load, size_t *bytes)
{
    struct file_load *file = load->file;
    meshsync_cell *last = &load->cells[load->count + load->key_parts];
    if (load->key_parts > 0 &&
        !file->key_fn(file->input.user, load->cells, load->count, &load->cells[load->count])) {
        load->cancelled = true;
        return file_fail(load, file_place(load), NULL, "the key function failed");
    }
    last[0] = meshsync_cell_int(NULL, (int64_t)file_place(load));
    last[1] = load->due_ms > 0 ? meshsync_cell_int(NULL, load->due_ms) : meshsync_cell_null(NULL);
    last[1 + load->has_due] = (meshsync_cell){.type.kind = MESHSYNC_KIND_BYTES,
                                              .bytes = {load->absent, (load->count + 7) / 8}};
    bool good = true;
    for (size_t i = 0; good && i < load->root.children_count; i++) {
        *bytes += sizeof(int64_t) + load->cells[i].bytes.len;
        good = stream_add(load, i);
    }
    return good;
}

static void stream_fill(struct load *load)
{
    size_t bytes = 0;
    while (!load->failed && !load->ended && bytes < STREAM_BATCH_BYTES) {
        if (file_next_row(load)) {
            (void)(file_convert_row(load) && stream_add_row(load, &bytes));
        } else if (load->failed) {
            return;
        } else if (load->part + 1 < load->parts_count) {
            (void)file_start(load, load->part + 1);
        } else {
            load->ended = true;
        }
    }
}

/* Makes a batch, which has no rows unless `fills`. Release both results in any case. */
static bool stream_batch(struct load *load, bool fills, struct ArrowSchema *schema,
                         struct ArrowArray *batch)
{
    const size_t count = load->root.children_count;
    bool good = true;
    for (size_t i = 0; i < count; i++) {
        const struct msy_arrow_field *field = &load->root.children[i];
        const meshsync_type type =
            field->form == MSY_ARROW_NULL ? msy_type_of(MESHSYNC_KIND_STR) : field->own;
        load->builders[i] = msy_arrow_builder_new(&load->alloc, &type, field);
        good = good && load->builders[i] != NULL;
    }
    if (good && fills) {
        stream_fill(load);
    }
    good = good && !load->failed &&
           msy_arrow_export_struct(&load->alloc, load->builders[0]->length, count, NULL, schema,
                                   batch) == MESHSYNC_OK;
    for (size_t i = 0; i < count; i++) {
        good =
            good && msy_arrow_export_column(load->builders[i], load->root.children[i].name, true,
                                            schema->children[i], batch->children[i]) == MESHSYNC_OK;
        msy_arrow_builder_free(load->builders[i]);
    }
    return good;
}

static int stream_next(struct ArrowArrayStream *stream, struct ArrowArray *batch)
{
    struct load *load = stream->private_data;
    struct ArrowSchema schema = {.release = NULL};
    batch->release = NULL;
    const bool good = stream_batch(load, true, &schema, batch);
    msy_arrow_release(&schema, good && batch->length > 0 ? NULL : batch);
    return good ? 0 : load->failed ? EINVAL : ENOMEM;
}

static int stream_describe(struct ArrowArrayStream *stream, struct ArrowSchema *schema)
{
    struct ArrowArray batch = {.release = NULL};
    schema->release = NULL;
    const bool good = stream_batch(stream->private_data, false, schema, &batch);
    msy_arrow_release(good ? NULL : schema, &batch);
    return good ? 0 : ENOMEM;
}

static const char *stream_last_error(struct ArrowArrayStream *stream)
{
    const struct load *load = stream->private_data;
    return load->failed ? load->file->message : LOAD_NO_MEMORY;
}

static void stream_release(struct ArrowArrayStream *stream)
{
    stream->release = NULL;
}

struct ArrowArrayStream file_stream(struct load *load)
{
    return (struct ArrowArrayStream){stream_describe, stream_next, stream_last_error,
                                     stream_release, load};
}
