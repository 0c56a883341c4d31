/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that a load stores each key and value as written, or refuses it before it writes. */
#include "unit/table/arrow_kit.h"

static void test_a_blank_table_takes_the_types_of_its_input(void **state)
{
    static const int32_t spans[] = {0, 0, 0, 0, 0, 1, 2000, 0}; /* A day and two microseconds. */
    static const int64_t wide[] = {0, 0, -5, -1};
    static const int32_t ends[] = {0, 1, 2};
    (void)state;
    expect_loaded(column("x", "tsu:", 2, ids, NULL), "x:local_time=\"1970-01-01T00:00:00.000001\"");
    expect_loaded(column("x", "tin", 2, spans, NULL), "x:duration=\"PT86400.000002S\"");
    expect_loaded(column("x", "_pli128", 2, wide, NULL), "x:decimal(38,0)=\"-5\"");
    expect_loaded(column("key", "u", 2, ends, "CD"), "key:str=\"D\"");
    API_OK(EXPORT(0));
    assert_true(schema.n_children == 2 && strcmp(schema.children[0]->format, "l") == 0);
    msy_arrow_release(&schema, &array);

    reopen("rows", NULL, 0, 0);
    keep_text_keys();
    refused(LOAD(frame(ids, 2, column("key", "u", 2, ends, "CD")), 0), MESHSYNC_E_INVALID,
            "reserved");
}

static void test_existing_columns_keep_their_types(void **state)
{
    const meshsync_column columns[] = {{"at", {.kind = MESHSYNC_KIND_TIME}},
                                       {"x", {.kind = MESHSYNC_KIND_JSON}}};
    (void)state;
    reopen("rows", columns, 2, 0);
    struct column *members = with(column("x", "+s", 2, NULL, NULL), column("a", "l", 2, ids, NULL));
    API_OK(LOAD(with(frame(ids, 2, column("at", "tss:", 2, ids, NULL)), members), 0));
    expect_row("1", "at:time=\"1970-01-01T00:00:01Z\" x:json={\"a\":1}");

    struct column *texts = frame(ids, 2, column("x", "u", 2, (const int32_t[]){0, 1, 3}, "a{}"));
    refused(LOAD(texts, .mode = MESHSYNC_ROW_UPDATE), MESHSYNC_E_TYPE,
            "row 1, key \"1\", column \"x\": the JSON text");
    API_OK(LOAD(texts, .mode = MESHSYNC_ROW_UPDATE, .rewrite = 1));
    API_OK(LOAD(texts, .mode = MESHSYNC_ROW_UPDATE)); /* It is what the table holds. */
}

static meshsync_status put_cell(const char *key, meshsync_cell cell)
{
    const meshsync_table_write row = {
        .size = sizeof row, .key = key_of(key), .cells = &cell, .cells_count = 1};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    const meshsync_status status = meshsync_table_put(table, txn, &row, &error);
    API_OK(meshsync_txn_commit(txn, NULL, NULL, NULL));
    return status;
}

static void test_a_column_with_a_zone_needs_offsets(void **state)
{
    const meshsync_type time = {.kind = MESHSYNC_KIND_TIME};
    meshsync_cell cell = {.name = "x",
                          .type.kind = MESHSYNC_KIND_JSON,
                          .bytes = meshsync_bytes_of("\"2026-07-01 09:00\"")};
    uint8_t digits[16];
    (void)state;
    API_OK(LOAD(frame(ids, 2, column("x", "tsu:UTC", 2, ids, NULL)), 0));
    API_OK(put_cell("0", cell));
    reopen("zoned", NULL, 0, 0);
    API_OK(LOAD(frame(ids, 2, column("x", "tsu:Asia/Tokyo", 2, ids, NULL)), 0));
    refused(put_cell("0", cell), MESHSYNC_E_TYPE, "Asia/Tokyo; give the time an offset");
    API_OK(meshsync_cell_parse(meshsync_bytes_of("2026-07-01"), &time, digits, &cell, &error));
    cell.name = "x";
    refused(put_cell("0", cell), MESHSYNC_E_TYPE, "give the time an offset");
    API_OK(meshsync_cell_parse(meshsync_bytes_of("2026-07-01T09:00+09:00"), &time, digits, &cell,
                               &error));
    cell.name = "x";
    API_OK(put_cell("0", cell));
    refused(LOAD(frame(ids, 2, column("x", "tsu:", 2, ids, NULL)), 0), MESHSYNC_E_TYPE,
            "no time zone");
    refused(LOAD(frame(ids, 2, column("x", "tdD", 2, ids, NULL)), 0), MESHSYNC_E_TYPE, "an offset");
    expect_row("0", "x:time=\"2026-07-01T00:00:00Z\"");
}

static void test_text_keys_have_one_spelling(void **state)
{
    static const char *const a[] = {"a"}, *const both[] = {"a", "b"};
    static const int32_t ends[] = {0, 3};
    static const double seven[] = {7};
    (void)state;
    put_json("7.0", "{}");
    refused(LOAD(frame(ids, 1, column("a", "g", 1, seven, NULL)), .key = a, .key_count = 1),
            MESHSYNC_E_INVALID, "spells this one \"7.0\"");
    API_OK(LOAD(frame(ids, 1, column("a", "u", 1, ends, "7.0")), .key = a, .key_count = 1));
    API_OK(LOAD(frame(ids, 1, column("a", "u", 1, ends, "007")), .key = a, .key_count = 1));
    API_OK(LOAD(frame(ids, 1, column("a", "l", 1, ids + 1, NULL)), .key = a, .key_count = 1));
    struct column *input = frame(ids, 1, column("a", "u", 1, ends, "1.0"));
    refused(LOAD(input, .key = a, .key_count = 1), MESHSYNC_E_INVALID, "spells this one \"1\"");
    API_OK(LOAD(input, .key = a, .key_count = 1, .rewrite = 1));
    assert_int_equal(count_rows(), 4);

    input = with(frame(ids, 1, column("a", "u", 1, ends, "x/1")), column("b", "u", 1, ends, "234"));
    refused(LOAD(input, .key = both, .key_count = 2), MESHSYNC_E_INVALID, "an earlier part");
    input = with(frame(ids, 1, column("a", "u", 1, ends, "x/1")), column("b", "l", 1, ids, NULL));
    API_OK(LOAD(input, .key = both, .key_count = 2));
}

static void test_stored_values_survive_damaged_copies(void **state)
{
    static const int64_t fine[] = {0, 1500};
    (void)state;
    put_json("1", "5");
    struct column *input = frame(ids, 2, column("x", "tDn", 2, fine, NULL));
    refused(LOAD(input, 0), MESHSYNC_E_TYPE, "row 1, key \"1\": the key holds a value");
    API_OK(LOAD(input, .rewrite = 1));
    input = frame(ids, 2, column("x", "tDu", 2, ids, NULL));
    refused(LOAD(input, .check_only = 1), MESHSYNC_E_TYPE,
            "column \"x\": \"PT0.000001S\" is a less exact");
    API_OK(LOAD(frame(ids, 2, column("x", "tDu", 2, ids + 2, NULL)), .check_only = 1));
    API_OK(LOAD(input, .rewrite = 1));
    expect_row("1", "x:duration_ns=\"PT0.000001S\"");
}

static void test_a_check_finds_a_new_row_without_a_required_column(void **state)
{
    struct column *required = column("x", "l", 2, ids, NULL);
    (void)state;
    required->schema.flags = 0;
    API_OK(LOAD(frame(ids, 2, required), 0));
    refused(LOAD(frame(ids, 3, column("y", "l", 3, ids, NULL)), .add_columns = 1,
                 .mode = MESHSYNC_ROW_UPDATE, .check_only = 1),
            MESHSYNC_E_TYPE, "row 2, key \"2\", column \"x\"");
}

static meshsync_status put_object(const char *map, int32_t mode)
{
    const meshsync_table_write row = {
        .size = sizeof row, .key = key_of("k"), .object = meshsync_bytes_of(map), .mode = mode};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    const meshsync_status status = meshsync_table_put(table, txn, &row, &error);
    API_OK(meshsync_txn_commit(txn, NULL, NULL, NULL));
    return status;
}

static void test_a_malformed_object_is_refused(void **state)
{
    static const char *const maps[] = {"\x82\xa1y\x01\xa1x\x01", "\x82\xa1x\x01",
                                       "\x81\xa1x\x01\x01"};
    (void)state;
    for (int stored = 0; stored < 2; stored++) {
        for (size_t i = 0; i < sizeof maps / sizeof *maps; i++) {
            refused(put_object(maps[i], MESHSYNC_ROW_REPLACE), MESHSYNC_E_INVALID, "canonical");
            refused(put_object(maps[i], MESHSYNC_ROW_UPDATE), MESHSYNC_E_INVALID, "canonical");
        }
        API_OK(put_object("\x81\xa1x\x01", MESHSYNC_ROW_REPLACE));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_a_blank_table_takes_the_types_of_its_input),
        TEST(test_existing_columns_keep_their_types),
        TEST(test_a_column_with_a_zone_needs_offsets),
        TEST(test_text_keys_have_one_spelling),
        TEST(test_stored_values_survive_damaged_copies),
        TEST(test_a_check_finds_a_new_row_without_a_required_column),
        TEST(test_a_malformed_object_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
