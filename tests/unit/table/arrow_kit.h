/* SPDX-License-Identifier: Apache-2.0 */
/* Builds Arrow arrays by hand, loads them into a table, and reads the table back. */
#ifndef ARROW_KIT_H
#define ARROW_KIT_H

#include "unit/api/api_kit.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "node/node.h"
#include "table/arrow_builder.h"

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static meshsync_table *table;
static meshsync_error error;

static inline void reopen(const char *name, const meshsync_column *columns, size_t count,
                          int by_column)
{
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = columns,
                                            .columns_count = count,
                                            .create = 1,
                                            .by_column = by_column};
    if (by_column != 0) { /* As in a space that was upgraded to version 4. */
        API_OK(meshsync_collection_ensure(space, name, MESHSYNC_MAP, MESHSYNC_VIEW_LWW, NULL, 0,
                                          &error));
    }
    meshsync_table_close(table);
    API_OK(meshsync_table_open(space, name, &options, &table, &error));
}

static inline int setup(void **state)
{
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    table = NULL;
    reopen("rows", NULL, 0, 0);
    return 0;
}

static inline int teardown(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

/* ---- Input ---- */

/* An array that borrows its buffers. */
struct column {
    struct ArrowSchema schema, *schemas[8];
    struct ArrowArray array, *arrays[8];
    const void *buffers[4];
};

static inline struct column *column(const char *name, const char *format, int64_t length,
                                    const void *first, const void *second)
{
    static struct column pool[64];
    static size_t next;
    struct column *made = &pool[next++ % 64];
    *made = (struct column){.schema = {.format = format,
                                       .name = name,
                                       .flags = ARROW_FLAG_NULLABLE,
                                       .children = made->schemas},
                            .array = {.length = length,
                                      .n_buffers = 1 + (first != NULL) + (second != NULL),
                                      .buffers = made->buffers,
                                      .children = made->arrays},
                            .buffers = {NULL, first, second}};
    return made;
}

static inline struct column *with(struct column *parent, struct column *child)
{
    parent->schemas[parent->schema.n_children++] = &child->schema;
    parent->arrays[parent->array.n_children++] = &child->array;
    return parent;
}

/* A frame with the columns "id" and `other`. */
static inline struct column *frame(const int64_t *ids, int64_t length, struct column *other)
{
    return with(with(column("", "+s", length, NULL, NULL), column("id", "l", length, ids, NULL)),
                other);
}

/* A stream that slices a frame into batches. */
static struct source {
    struct column *frame;
    int64_t batch_rows, next, fail_at;
    int held; /* Number of batches and schemas that were not released yet. */
} source;

static inline void release_schema(struct ArrowSchema *schema)
{
    source.held -= 1;
    schema->release = NULL;
}

static inline void release_array(struct ArrowArray *array)
{
    source.held -= 1;
    array->release = NULL;
}

static inline int get_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    (void)stream;
    *out = source.frame->schema;
    out->release = release_schema;
    source.held += 1;
    return 0;
}

static inline int get_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    const int64_t left = source.frame->array.length - source.next;
    (void)stream;
    if (source.fail_at > 0 && source.next >= source.fail_at) {
        return EIO;
    }
    *out = source.frame->array;
    out->offset += source.next;
    out->length = source.batch_rows > 0 && source.batch_rows < left ? source.batch_rows : left;
    out->release = left > 0 ? release_array : NULL;
    source.held += left > 0;
    source.next += out->length;
    return 0;
}

static inline const char *get_last_error(struct ArrowArrayStream *stream)
{
    (void)stream;
    return "the cable was cut";
}

static inline void release_stream(struct ArrowArrayStream *stream)
{
    (void)stream;
    fail_msg("the load released its stream");
}

static meshsync_load_report report;

static inline meshsync_status load(struct column *input, meshsync_load_options options)
{
    static const char *const id[] = {"id"};
    struct ArrowArrayStream stream = {get_schema, get_next, get_last_error, release_stream, NULL};
    source.frame = input;
    options.size = sizeof options;
    if (options.key == NULL) {
        options.key = id;
        options.key_count = 1;
    }
    report.size = sizeof report;
    const meshsync_status status = meshsync_table_load(table, &stream, &options, &report, &error);
    assert_int_equal(source.held, 0);
    source = (struct source){.frame = NULL};
    return status;
}

#define LOAD(input, ...) load((input), (meshsync_load_options){__VA_ARGS__})

static inline void refused(meshsync_status got, meshsync_status expected, const char *words)
{
    if (got != expected || strstr(error.message, words) == NULL) {
        fail_msg("status %d, \"%s\"; expected %d, \"%s\"", got, error.message, expected, words);
    }
}

/* ---- Output ---- */

static struct ArrowSchema schema;
static struct ArrowArray array;

static inline meshsync_status export_rows(meshsync_arrow_options options)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, &error);
    options.size = sizeof options;
    if (status == MESHSYNC_OK) {
        status = meshsync_table_to_arrow(table, snapshot, &options, &schema, &array, &error);
    }
    meshsync_snapshot_close(snapshot);
    return status;
}

#define EXPORT(...) export_rows((meshsync_arrow_options){__VA_ARGS__})

static inline int64_t count_rows(void)
{
    API_OK(EXPORT(0));
    const int64_t rows = array.length;
    msy_arrow_release(&schema, &array);
    return rows;
}

/* Packs the text of an integer if the table has a typed key. */
static inline meshsync_bytes key_of(const char *text)
{
    const meshsync_cell id = {.type.kind = MESHSYNC_KIND_I8, .integer = strtoll(text, NULL, 10)};
    meshsync_bytes key;
    return meshsync_table_key_pack(table, &id, 1, &key, NULL) == MESHSYNC_OK
               ? key
               : meshsync_bytes_of(text);
}

/* Compares a row with text of the form name:type=json, for each cell. */
static inline void expect_row(const char *key, const char *expected)
{
    char text[512] = "";
    char type[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    meshsync_snapshot *snapshot = NULL;
    meshsync_table_row row = {.size = sizeof row};
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_OK(meshsync_table_get(table, snapshot, key_of(key), &row, &error));
    for (size_t i = 0, at = 0; i < row.cells_count; i++) {
        at += (size_t)snprintf(text + at, sizeof text - at, "%s%s:%s=", i > 0 ? " " : "",
                               row.cells[i].name, meshsync_type_format(&row.cells[i].type, type));
        size_t len = sizeof text - 1 - at;
        API_OK(meshsync_cell_json(&row.cells[i], text + at, &len, &error));
        at += len;
    }
    meshsync_snapshot_close(snapshot);
    assert_string_equal(text, expected);
}

static inline void put_json(const char *key, const char *json)
{
    meshsync_txn *txn = NULL;
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, key, NULL);
    const meshsync_value value = {.type = MESHSYNC_VALUE_JSON, .bytes = meshsync_bytes_of(json)};
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_txn_put(txn, "rows", &path, &value, NULL, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

/* A table that has a row keeps its text keys. */
static inline void keep_text_keys(void)
{
    put_json("zz", "{}");
}

static const int64_t ids[] = {0, 1, 2, 3};

/* Loads the second value of a column into a new table. */
static inline void expect_loaded(struct column *values, const char *expected)
{
    static int tables;
    char name[16];
    struct column *input = frame(ids, 2, values);
    input->array.offset = 1;
    input->array.length = 1;
    snprintf(name, sizeof name, "t%d", tables++);
    reopen(name, NULL, 0, tables % 2);
    API_OK(LOAD(input, 0));
    expect_row("1", expected);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

#endif
