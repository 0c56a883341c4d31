/* SPDX-License-Identifier: Apache-2.0 */
/* Cases for api_fixture.h about values, text forms, rows and Arrow arrays. */
#include <meshsync/secret.h>

#include "fault/api_fixture.h"

#include <string.h>

#include <meshsync/arrow.h>
#include <meshsync/cache.h>

/* These have no memory to run out of. */
meshsync_status api_case_forms(struct api_world *world)
{
    const uint8_t id[2] = {1, 2};
    uint8_t back[2];
    char text[2 * MESHSYNC_CURSOR_BYTES_MAX];
    meshsync_cursor cursor = {0};
    assert_int_equal(meshsync_value_bool(1).type + meshsync_value_nil().type +
                         meshsync_value_json("1").type + meshsync_value_msgpack("\x01", 1).type,
                     MESHSYNC_VALUE_BOOL + MESHSYNC_VALUE_JSON + MESHSYNC_VALUE_MSGPACK);
    meshsync_value value;
    uint8_t packed[2];
    meshsync_cursor_format(&cursor, text);
    meshsync_status status = meshsync_cursor_parse(text, &cursor, &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_value_pack("\x01", 1, packed, &value, &world->error);
    }
    uint64_t ms = 0;
    if (status == MESHSYNC_OK) {
        status = meshsync_time_parse("2026-W27-3T12:00Z", &ms, &world->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_duration_parse("1h30min", 0, &ms, &world->error);
    }
    if (status == MESHSYNC_OK) {
        static uint8_t secret[MESHSYNC_SECRET_BYTES_MAX] = "a\n";
        status = meshsync_secret_normalize(secret, &(size_t){2}, &world->error);
    }
    meshsync_hex_format(id, sizeof id, text);
    return status == MESHSYNC_OK ? meshsync_hex_parse(text, back, sizeof back, &world->error)
                                 : status;
}

meshsync_status api_case_array(struct api_world *world)
{
    uint8_t out[MESHSYNC_ARRAY_HEAD_BYTES_MAX + 4];
    uint8_t packed[64];
    size_t len = sizeof packed;
    meshsync_value values[2];
    meshsync_value columns[2];
    meshsync_array array = {.size = sizeof array,
                            .data = {(const uint8_t *)"1234", 4},
                            .shape = {2, 2},
                            .dims_count = 2,
                            .dtype = MESHSYNC_DTYPE_U1};
    meshsync_row row = {.size = sizeof row, .columns = values, .columns_count = 1, .version = 1};
    assert_int_equal(meshsync_dtype_bytes(array.dtype), 1);
    assert_string_equal(meshsync_dtype_name(array.dtype), "u1");
    meshsync_status status = meshsync_array_pack(&array, out, &values[0], &world->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_row_pack(&row, packed, &len, &values[1], &world->error);
    }
    if (status == MESHSYNC_OK) {
        row.columns = columns;
        status = meshsync_row_read(&values[1], &row, &world->error);
    }
    return status == MESHSYNC_OK ? meshsync_array_read(&columns[0], &array, &world->error) : status;
}

static meshsync_status table_read(struct api_world *world, meshsync_table *table,
                                  meshsync_snapshot *snapshot, meshsync_bytes key)
{
    meshsync_error *error = &world->error;
    meshsync_table_info info = {.size = sizeof info};
    meshsync_table_row row = {.size = sizeof row};
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX];
    const meshsync_sibling object = {.value = meshsync_value_json("{\"x\":1,\"more\":[2]}")};
    meshsync_scan *scan = NULL;
    size_t count = 0;
    meshsync_status status = meshsync_table_get_info(table, snapshot, &info, error);
    status = status == MESHSYNC_OK ? meshsync_table_copy_columns(table, snapshot, "rows", error)
                                   : status;
    int32_t ordered = 0;
    if (status == MESHSYNC_OK) {
        status = meshsync_table_column_ordered(table, snapshot, "n", &ordered, error);
    }
    status = status == MESHSYNC_OK ? meshsync_table_inspect(table, snapshot, &info, error) : status;
    status = status == MESHSYNC_OK ? meshsync_table_get(table, snapshot, key, &row, error) : status;
    assert_true(status != MESHSYNC_OK || row.cells[0].integer == 7);
    meshsync_sibling same[2] = {{.lsn = 0}}; /* A value is its own ancestor. */
    meshsync_ancestry ancestry = {
        .size = sizeof ancestry, .key = key, .siblings = same, .siblings_count = 2};
    status = status == MESHSYNC_OK ? meshsync_sibling_at(snapshot, 0, &same[0], error) : status;
    same[1] = same[0];
    status = status == MESHSYNC_OK ? meshsync_table_ancestors(table, snapshot, &ancestry, error)
                                   : status;
    assert_true(status != MESHSYNC_OK || ancestry.ancestors_count == 1);
    status =
        status == MESHSYNC_OK ? meshsync_scan_open(snapshot, "rows", NULL, &scan, error) : status;
    status = status == MESHSYNC_OK ? meshsync_cache_select(table, (const char *[]){"x"}, 1, error)
                                   : status;
    status = status == MESHSYNC_OK ? meshsync_table_next(table, scan, &row, error) : status;
    status = status == MESHSYNC_OK ? meshsync_table_key_read(table, row.key, cells, &count, error)
                                   : status;
    return status == MESHSYNC_OK
               ? meshsync_table_decode(table, NULL, &(meshsync_path){&key, 1}, &object, &row, error)
               : status;
}

/* A failed run may have left the added column under either name. */
static meshsync_status table_alter(meshsync_table *table, meshsync_error *error)
{
    const meshsync_column column = {"y", {.kind = MESHSYNC_KIND_STR}};
    meshsync_status status = meshsync_table_add_column(table, &column, NULL, NULL, error);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_EXISTS) {
        status = meshsync_table_rename_column(table, "y", "z", NULL, NULL, error);
    }
    if (status == MESHSYNC_OK || status == MESHSYNC_E_EXISTS) {
        status = meshsync_table_make_nullable(table, "z", NULL, NULL, error);
    }
    return status == MESHSYNC_OK ? meshsync_table_drop_column(table, "z", NULL, NULL, error)
                                 : status;
}

meshsync_status api_case_table(struct api_world *world)
{
    const meshsync_cell cell = meshsync_cell_int("x", 7);
    const meshsync_column columns[] = {{"x", cell.type}, {"id", cell.type}};
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = columns,
                                            .columns_count = 1,
                                            .key = columns + 1,
                                            .key_count = 1,
                                            .create = 1};
    meshsync_table_write write = {.size = sizeof write, .cells = &cell, .cells_count = 1};
    meshsync_space *space = world->spaces[0];
    meshsync_error *error = &world->error;
    meshsync_table *table = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_table_open(space, "rows", &options, &table, error);
    status = status == MESHSYNC_OK ? meshsync_table_key_pack(table, &cell, 1, &write.key, error)
                                   : status;
    status = status == MESHSYNC_OK ? meshsync_txn_begin(space, &txn, error) : status;
    status = status == MESHSYNC_OK ? meshsync_table_put(table, txn, &write, error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_commit(txn, NULL, NULL, error);
    } else {
        meshsync_txn_abort(txn);
    }
    status = status == MESHSYNC_OK ? table_alter(table, error) : status;
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    status = status == MESHSYNC_OK ? table_read(world, table, snapshot, write.key) : status;
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table);
    return status == MESHSYNC_OK ? meshsync_table_drop(space, "rows", NULL, NULL, error) : status;
}

/* These do not allocate, so they succeed whatever fails. */
meshsync_status api_case_cells(struct api_world *world)
{
    static const uint8_t elements[] = {1, 2};
    const struct {
        meshsync_cell cell;
        const char *json;
    } cells[] = {{meshsync_cell_null("x"), "null"},
                 {meshsync_cell_bool("x", 1), "true"},
                 {meshsync_cell_int("x", -7), "-7"},
                 {meshsync_cell_float("x", 1.5), "1.5"},
                 {meshsync_cell_string("x", "a"), "\"a\""},
                 {meshsync_cell_vector("x", MESHSYNC_KIND_U1, elements, 2), "[1,2]"}};
    meshsync_error error = {0};
    char text[MESHSYNC_TYPE_TEXT_BYTES_MAX];
    uint8_t digits[16];
    meshsync_type type;
    meshsync_cell cell;
    size_t len = 0;
    (void)world;
    for (size_t i = 0; i < sizeof cells / sizeof cells[0]; i++) {
        len = sizeof text;
        API_OK(meshsync_cell_json(&cells[i].cell, text, &len, &error));
        assert_int_equal(len, strlen(cells[i].json));
        assert_memory_equal(text, cells[i].json, len);
    }
    API_OK(meshsync_type_parse("decimal(5,2)", &type, &error));
    assert_string_equal(meshsync_type_format(&type, text), "decimal(5,2)");
    API_OK(meshsync_cell_parse(meshsync_bytes_of("1.5"), &type, digits, &cell, &error));
    len = sizeof text;
    API_OK(meshsync_cell_text(&cell, text, &len, &error));
    assert_int_equal(len, 4);
    assert_memory_equal(text, "1.50", 4);
    const meshsync_column *members = NULL;
    API_OK(meshsync_type_parse("map[str, f4]", &type, &error));
    assert_int_equal(meshsync_type_text(&type, text, 4), strlen("map[str,f4]"));
    assert_string_equal(text, "map");
    assert_int_equal(meshsync_type_members(&type, &members), 2);
    assert_int_equal(members[1].type.kind, MESHSYNC_KIND_F4);
    return MESHSYNC_OK;
}

/* An Arrow stream of one batch, with the columns "id", "x" and "name". */
enum { INPUT_ROWS = 2, INPUT_COLUMNS = 3 };
struct input {
    struct ArrowSchema schemas[INPUT_COLUMNS], *schema_list[INPUT_COLUMNS];
    struct ArrowArray arrays[INPUT_COLUMNS], *array_list[INPUT_COLUMNS];
    const void *buffers[INPUT_COLUMNS][3];
    int64_t numbers[INPUT_ROWS];
    int held; /* Number of schemas and batches that are not released. */
    bool ended;
};

static void input_release_schema(struct ArrowSchema *schema)
{
    ((struct input *)schema->private_data)->held -= 1;
    schema->release = NULL;
}

static void input_release_array(struct ArrowArray *array)
{
    ((struct input *)array->private_data)->held -= 1;
    array->release = NULL;
}

static int input_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    static const char *const names[INPUT_COLUMNS] = {"id", "x", "name"};
    static const char *const formats[INPUT_COLUMNS] = {"l", "l", "u"};
    struct input *input = stream->private_data;
    for (size_t i = 0; i < INPUT_COLUMNS; i++) {
        input->schemas[i] = (struct ArrowSchema){.format = formats[i], .name = names[i]};
        input->schema_list[i] = &input->schemas[i];
    }
    *out = (struct ArrowSchema){.format = "+s",
                                .n_children = INPUT_COLUMNS,
                                .children = input->schema_list,
                                .release = input_release_schema,
                                .private_data = input};
    input->held += 1;
    return 0;
}

static int input_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    static const int64_t ids[INPUT_ROWS] = {2, 1};
    static const int32_t offsets[INPUT_ROWS + 1] = {0, 3, 6};
    static const void *no_nulls[1];
    struct input *input = stream->private_data;
    *out = (struct ArrowArray){.release = NULL};
    if (input->ended) {
        return 0;
    }
    input->buffers[0][1] = ids;
    input->buffers[1][1] = input->numbers;
    input->buffers[2][1] = offsets;
    input->buffers[2][2] = "twoone";
    for (size_t i = 0; i < INPUT_COLUMNS; i++) {
        input->arrays[i] = (struct ArrowArray){
            .length = INPUT_ROWS, .n_buffers = i == 2 ? 3 : 2, .buffers = input->buffers[i]};
        input->array_list[i] = &input->arrays[i];
    }
    *out = (struct ArrowArray){.length = INPUT_ROWS,
                               .n_buffers = 1,
                               .n_children = INPUT_COLUMNS,
                               .buffers = no_nulls,
                               .children = input->array_list,
                               .release = input_release_array,
                               .private_data = input};
    input->held += 1;
    input->ended = true;
    return 0;
}

static const char *input_error(struct ArrowArrayStream *stream)
{
    (void)stream;
    return NULL;
}

static void input_release(struct ArrowArrayStream *stream)
{
    (void)stream;
    fail_msg("the load released its stream");
}

static meshsync_status arrow_stream(struct api_world *world, meshsync_table *table,
                                    meshsync_snapshot *snapshot)
{
    struct ArrowArrayStream stream;
    struct ArrowArray array;
    int64_t rows = 0;
    meshsync_status status =
        meshsync_table_stream(table, snapshot, NULL, 1, &stream, &world->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    while (stream.get_next(&stream, &array) == 0 && array.release != NULL) {
        rows += array.length;
        array.release(&array);
    }
    status = meshsync_table_stream_check(&stream, &world->error);
    stream.release(&stream);
    assert_true(status != MESHSYNC_OK || rows == INPUT_ROWS);
    return status;
}

static meshsync_status arrow_read(struct api_world *world, meshsync_table *table,
                                  const struct input *input)
{
    static const char *const names[] = {"x", "name"};
    const meshsync_arrow_options options = {
        .size = sizeof options, .columns = names, .columns_count = 2};
    meshsync_snapshot *snapshot = NULL;
    struct ArrowSchema schema;
    struct ArrowArray array;
    meshsync_status status = meshsync_snapshot_open(world->spaces[0], &snapshot, &world->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = arrow_stream(world, table, snapshot);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_to_arrow(table, snapshot, &options, &schema, &array, &world->error);
    }
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_OK) {
        const int64_t sorted[INPUT_ROWS] = {input->numbers[1], input->numbers[0]};
        assert_int_equal(array.length, INPUT_ROWS);
        assert_int_equal(array.n_children, 3);
        assert_memory_equal(array.children[1]->buffers[1], sorted, sizeof sorted);
        assert_memory_equal(array.children[2]->buffers[2], "onetwo", 6);
        schema.release(&schema);
        array.release(&array);
    }
    return status;
}

/* Loads new values and reads them back. */
meshsync_status api_case_arrow(struct api_world *world)
{
    static const char *const key[] = {"id"};
    const meshsync_table_options create = {.size = sizeof create, .create = 1};
    const meshsync_load_options options = {.size = sizeof options, .key = key, .key_count = 1};
    meshsync_load_report report = {.size = sizeof report};
    struct input input = {.numbers = {(int64_t)world->number++, -1}};
    struct ArrowArrayStream stream = {input_schema, input_next, input_error, input_release, &input};
    meshsync_error *error = &world->error;
    meshsync_table *table = NULL;
    meshsync_status status =
        meshsync_table_open(world->spaces[0], "loaded", &create, &table, error);
    if (status == MESHSYNC_OK) {
        status = meshsync_table_load(table, &stream, &options, &report, error);
    }
    assert_int_equal(input.held, 0);
    if (status == MESHSYNC_OK) {
        assert_int_equal(report.rows, INPUT_ROWS);
        status = arrow_read(world, table, &input);
    }
    meshsync_table_close(table);
    return status;
}

/* Marks a commit as a load, and finds it by the load's id. */
meshsync_status api_case_own_load(struct api_world *world)
{
    const meshsync_bytes key = meshsync_bytes_of("own load");
    const meshsync_value value = meshsync_value_int((int64_t)world->number++);
    char id[MESHSYNC_LOAD_ID_BYTES] = "";
    const meshsync_undo_selection selection = {.size = sizeof selection, .load = id, .dry_run = 1};
    meshsync_undo_report report = {.size = sizeof report};
    meshsync_space *space = world->spaces[0];
    meshsync_error *error = &world->error;
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(space, &txn, error);
    status = status == MESHSYNC_OK ? meshsync_txn_set_load(txn, id, error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, "r", &(meshsync_path){&key, 1}, &value, NULL, error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    status = meshsync_txn_commit(txn, NULL, NULL, error);
    status = status == MESHSYNC_OK ? meshsync_undo(space, &selection, &report, error) : status;
    assert_true(status != MESHSYNC_OK || report.changes == 1);
    return status;
}
