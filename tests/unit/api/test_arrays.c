/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that arrays and rows survive a round trip and that invalid ones are rejected. */
#include "unit/api/api_kit.h"

#include <string.h>

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;

static int open_one(void **state)
{
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    return 0;
}

static int close_one(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

/* Puts a value and reads it in a snapshot, which lends it. */
static meshsync_snapshot *put_and_read(const meshsync_value *value, meshsync_value *back)
{
    meshsync_error error = {0};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const meshsync_bytes key = meshsync_bytes_of("k");
    const meshsync_path path = {&key, 1};
    API_OK(meshsync_put(space, "r", key, value, NULL, &error));
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_OK(meshsync_get(snapshot, "r", &path, &entry, &error));
    assert_int_equal(entry.value.type, value->type);
    *back = entry.value;
    return snapshot;
}

static void test_array(void **state)
{
    static const uint64_t counts[] = {0, 1, 6, 100, 100000}; /* In the leaf, and in the log. */
    static uint8_t elements[4 * 100000];
    static uint8_t out[sizeof elements + MESHSYNC_ARRAY_HEAD_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_value value;
    meshsync_value back;
    (void)state;
    for (size_t i = 0; i < sizeof elements; i++) {
        elements[i] = (uint8_t)(i * 7);
    }
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        const meshsync_array array = {
            .size = sizeof array,
            .data = {elements, (size_t)counts[i] * 4},
            .shape = {counts[i] / 2 + counts[i] % 2, counts[i] > 1 ? 2 : 1},
            .dims_count = 2,
            .dtype = MESHSYNC_DTYPE_F4};
        meshsync_array read = {.size = sizeof read};
        API_OK(meshsync_array_pack(&array, out, &value, &error));
        meshsync_snapshot *snapshot = put_and_read(&value, &back);
        API_OK(meshsync_array_read(&back, &read, &error));
        assert_int_equal(read.dtype, MESHSYNC_DTYPE_F4);
        assert_int_equal(read.dims_count, 2);
        assert_memory_equal(read.shape, array.shape, sizeof read.shape);
        assert_int_equal(read.data.len, array.data.len);
        assert_true(read.data.len == 0 || memcmp(read.data.data, elements, read.data.len) == 0);
        meshsync_snapshot_close(snapshot);
    }
}

static void test_array_refused(void **state)
{
    uint8_t out[MESHSYNC_ARRAY_HEAD_BYTES_MAX + 8];
    meshsync_error error = {0};
    meshsync_value value;
    const meshsync_array good = {.size = sizeof good,
                                 .data = {(const uint8_t *)"12345678", 8},
                                 .shape = {2},
                                 .dims_count = 1,
                                 .dtype = MESHSYNC_DTYPE_F4};
    meshsync_array array = good;
    (void)state;
    API_OK(meshsync_array_pack(&array, out, &value, &error));
    array.dtype = 99;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_array_pack(&array, out, &value, &error));
    array = good;
    array.shape[0] = 3;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_array_pack(&array, out, &value, &error));
    array.shape[0] = (UINT64_C(1) << 62) + 2; /* Times 4 it would be 8 again. */
    API_FAILS(MESHSYNC_E_INVALID, meshsync_array_pack(&array, out, &value, &error));
    array = good;
    array.dims_count = MESHSYNC_ARRAY_DIMS_MAX + 1;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_array_pack(&array, out, &value, &error));
    array = good;
    array.data.len = MESHSYNC_VALUE_BYTES_MAX + 1;
    API_FAILS(MESHSYNC_E_LIMIT, meshsync_array_pack(&array, out, &value, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_array_pack(NULL, out, &value, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_array_pack(&good, NULL, &value, &error));

    value = meshsync_value_string("text");
    API_FAILS(MESHSYNC_E_TYPE, meshsync_array_read(&value, &array, &error));
    value.type = MESHSYNC_VALUE_ARRAY;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_array_read(&value, &array, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_put(space, "r", meshsync_bytes_of("bad"), &value, NULL, &error));
    assert_null(meshsync_dtype_name(0));
    assert_null(meshsync_dtype_name(-1));
    for (int32_t dtype = 1; meshsync_dtype_name(dtype) != NULL; dtype++) {
        assert_true(meshsync_dtype_bytes(dtype) > 0);
        assert_int_equal(meshsync_dtype_bytes(dtype + 1) == 0,
                         meshsync_dtype_name(dtype + 1) == NULL);
    }
}

static void test_row(void **state)
{
    uint8_t inner[MESHSYNC_ARRAY_HEAD_BYTES_MAX + 8];
    uint8_t out[512];
    size_t len = 0;
    meshsync_error error = {0};
    meshsync_value value;
    meshsync_value back;
    meshsync_value columns[5] = {meshsync_value_int(-7), meshsync_value_nil(),
                                 meshsync_value_string("€"), meshsync_value_float(0.5)};
    meshsync_value read[5];
    const meshsync_array array = {.size = sizeof array,
                                  .data = {(const uint8_t *)"12345678", 8},
                                  .dims_count = 0,
                                  .dtype = MESHSYNC_DTYPE_F8};
    meshsync_row row = {.size = sizeof row, .columns = columns, .columns_count = 5, .version = 5};
    (void)state;
    API_OK(meshsync_array_pack(&array, inner, &columns[4], &error));
    API_FAILS(MESHSYNC_E_LIMIT, meshsync_row_pack(&row, NULL, &len, &value, &error));
    assert_true(len > 20 && len < sizeof out);
    API_OK(meshsync_row_pack(&row, out, &len, &value, &error));
    meshsync_snapshot *snapshot = put_and_read(&value, &back);
    row = (meshsync_row){.size = sizeof row, .columns = read, .columns_count = 2};
    API_FAILS(MESHSYNC_E_LIMIT, meshsync_row_read(&back, &row, &error));
    assert_int_equal(row.columns_count, 5);
    API_OK(meshsync_row_read(&back, &row, &error));
    assert_int_equal(row.version, 5);
    for (size_t i = 0; i < 5; i++) {
        assert_int_equal(read[i].type, columns[i].type);
        assert_int_equal(read[i].integer, columns[i].integer);
        assert_true(read[i].real == columns[i].real);
        assert_int_equal(read[i].bytes.len, columns[i].bytes.len);
        assert_true(read[i].bytes.len == 0 ||
                    memcmp(read[i].bytes.data, columns[i].bytes.data, read[i].bytes.len) == 0);
    }
    meshsync_snapshot_close(snapshot);

    API_FAILS(MESHSYNC_E_TYPE, meshsync_row_read(&columns[0], &row, &error));
    columns[1].type = MESHSYNC_VALUE_OPAQUE;
    row.columns = columns;
    assert_int_equal(meshsync_row_pack(&row, out, &len, &value, &error), MESHSYNC_E_INVALID);
    assert_non_null(strstr(error.message, "column 1"));
    value = (meshsync_value){.bytes = {(const uint8_t *)"\x90", 1}, .type = MESHSYNC_VALUE_ROW};
    API_FAILS(MESHSYNC_E_INVALID, meshsync_row_read(&value, &row, &error));
    API_FAILS(MESHSYNC_E_INVALID,
              meshsync_put(space, "r", meshsync_bytes_of("bad"), &value, NULL, &error));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_array),
        cmocka_unit_test(test_array_refused),
        cmocka_unit_test(test_row),
    };
    return cmocka_run_group_tests(tests, open_one, close_one);
}
