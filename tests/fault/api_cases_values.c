/* SPDX-License-Identifier: Apache-2.0 */
/* Cases for api_fixture.h about values, text forms and rows. */
#include "fault/api_fixture.h"

#include <string.h>

#include <meshsync/table.h>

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
    status = status == MESHSYNC_OK ? meshsync_table_get(table, snapshot, key, &row, error) : status;
    assert_true(status != MESHSYNC_OK || row.cells[0].integer == 7);
    status =
        status == MESHSYNC_OK ? meshsync_scan_open(snapshot, "rows", NULL, &scan, error) : status;
    status = status == MESHSYNC_OK ? meshsync_table_next(table, scan, &row, error) : status;
    status = status == MESHSYNC_OK ? meshsync_table_key_read(table, row.key, cells, &count, error)
                                   : status;
    return status == MESHSYNC_OK
               ? meshsync_table_decode(table, NULL, &(meshsync_path){&key, 1}, &object, &row, error)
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
    status = status == MESHSYNC_OK ? meshsync_snapshot_open(space, &snapshot, error) : status;
    status = status == MESHSYNC_OK ? table_read(world, table, snapshot, write.key) : status;
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table);
    return status == MESHSYNC_OK ? meshsync_table_drop(space, "rows", NULL, NULL, error) : status;
}
