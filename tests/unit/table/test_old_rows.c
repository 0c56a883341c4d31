/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that rows in the formats of release 0.2 read as their author meant, or cause an error. */
#include "unit/table/table_kit.h"

static const char schemas[] = "meshsync.schemas";

static int setup(void **state)
{
    (void)state;
    sites_open(2, 1);
    API_OK(meshsync_collection_create(spaces[0], schemas, MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                      NULL, 0, &error));
    sites_meet();
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    sites_close();
    return 0;
}

static void create(int site, meshsync_collection_type type)
{
    API_OK(meshsync_collection_create(spaces[site], "t", type, MESHSYNC_VIEW_LWW, NULL, 0, &error));
}

static void put(int site, const char *collection, const char *key, meshsync_value value)
{
    meshsync_token token;
    sites_pass_time();
    API_OK(meshsync_put(spaces[site], collection, meshsync_bytes_of(key), &value, &token, &error));
    meshsync_token_format(&token, version);
}

static size_t pack_text(uint8_t *out, const char *text)
{
    out[0] = (uint8_t)(0xa0 | strlen(text));
    memcpy(out + 1, text, out[0] & 0x1f);
    return 1 + strlen(text);
}

/* Stores {"columns": [[name, type], ...]}, as the Python package did. */
static void old_schema(int site, const char *schema)
{
    char text[KIT_TEXT_BYTES];
    const char *names[KIT_COLUMNS_MAX];
    const char *types[KIT_COLUMNS_MAX];
    uint8_t bytes[KIT_TEXT_BYTES] = {0x81};
    (void)snprintf(text, sizeof text, "%s", schema);
    const size_t count = kit_split(text, names, types);
    size_t len = 1 + pack_text(bytes + 1, "columns");
    bytes[len++] = (uint8_t)(0x90 | count);
    for (size_t i = 0; i < count; i++) {
        bytes[len++] = 0x92;
        len += pack_text(bytes + len, names[i]);
        len += pack_text(bytes + len, types[i]);
    }
    put(site, schemas, "t", meshsync_value_msgpack(bytes, len));
}

/* Stores an array with one integer for each digit. */
static void old_row(int site, const char *key, const char *digits)
{
    uint8_t bytes[16] = {(uint8_t)(0x90 | strlen(digits))};
    for (size_t i = 0; digits[i] != '\0'; i++) {
        bytes[1 + i] = (uint8_t)(digits[i] - '0');
    }
    put(site, "t", key, meshsync_value_msgpack(bytes, 1 + strlen(digits)));
}

static void restart(uint32_t site)
{
    API_OK(meshsync_sim_crash(sim, site, MESHSYNC_SIM_KILL));
    API_OK(meshsync_sim_restart(sim, site, &error));
    sites_attach(site);
}

static void test_appended_columns(void **state)
{
    (void)state;
    create(0, MESHSYNC_REGISTER);
    old_row(0, "a", "1");
    assert_string_equal(ROWS(0), "a{other}");
    old_schema(0, "n:i8");
    old_schema(0, "n:i8 at:time");
    old_row(0, "b", "20");
    old_row(0, "c", "123");
    assert_string_equal(COLUMNS(0), "n:i8 at:time");
    assert_string_equal(ROWS(0), "a{n:1} b{at:\"1970-01-01T00:00:00Z\" n:2} c{error}");
    meshsync_table *table = kit_open(0, "z:str n:u8", KIT_CREATE);
    kit_put(0, table, "b", "n:-3 z:w");
    assert_string_equal(COLUMNS(0), "n:i8 at:time z:str");
    assert_string_equal(ROWS(0), "a{n:1} b{at:\"1970-01-01T00:00:00Z\" n:-3 z:w} c{error}");
}

static void test_concurrent_schemas(void **state)
{
    (void)state;
    create(0, MESHSYNC_REGISTER);
    sites_meet();
    sites_part();
    old_schema(0, "h:i8 w:i8");
    old_row(0, "a", "91");
    old_schema(1, "w:i8 h:i8");
    old_row(1, "b", "28");
    old_row(0, "c", "73");
    sites_meet();
    old_row(1, "d", "46"); /* This site never had the schema that lost. */
    old_row(0, "e", "55"); /* This site may or may not have opened the table again. */
    restart(0);
    old_row(0, "f", "37");
    API_OK(meshsync_delete(spaces[0], "t", meshsync_bytes_of("c"), NULL, &error));
    old_row(0, "a", "00");
    kit_undo(0, version);
    sites_meet();
    static const char rows[] = "a{h:9 w:1} b{h:8 w:2} d{h:6 w:4} e{error} f{h:7 w:3}";
    ALL_SITES_READ(ROWS, rows);
    ALL_SITES_READ(COLUMNS, "w:i8 h:i8");
    old_schema(2, "w:i8 h:i8 y:i8");
    old_schema(2, "w:i8 h:i8 y:i8 z:i8");
    (void)sites_compact();
    for (int site = 0; site < SITES; site++) {
        /* Compaction may remove what is known about an author, which must not change a reading. */
        const char *read = ROWS(site);
        assert_true(strstr(read, "a{h:9 w:1}") != NULL || strstr(read, "a{error}") != NULL);
        assert_non_null(strstr(read, " b{h:8 w:2} d{h:6 w:4} e{error} "));
        assert_true(strstr(read, "f{h:7 w:3}") != NULL || strstr(read, "f{error}") != NULL);
    }
    kit_put(0, kit_open(0, "", 0), "e", "h:1");
    assert_non_null(strstr(ROWS(0), "e{h:1}"));
}

static void test_an_undone_schema(void **state)
{
    (void)state;
    char first[sizeof version];
    create(0, MESHSYNC_REGISTER);
    old_schema(0, "x:i8 y:i8");
    memcpy(first, version, sizeof first);
    old_row(0, "a", "12");
    kit_undo(0, first);
    assert_string_equal(ROWS(0), "a{x:1 y:2}");
    assert_string_equal(COLUMNS(0), "x:i8 y:i8");
    restart(0);
    old_schema(0, "q:i8");
    old_row(0, "b", "3");
    (void)sites_compact();
    ALL_SITES_READ(ROWS, "a{x:1 y:2} b{q:3}");
}

static void test_a_row_older_than_every_schema(void **state)
{
    (void)state;
    create(0, MESHSYNC_REGISTER);
    old_row(0, "a", "12");
    old_schema(0, "w:i8 h:i8");
    old_row(0, "b", "34");
    (void)sites_compact(); /* Release 0.2 could have removed another schema of row "a" here. */
    assert_string_equal(ROWS(0), "a{error} b{h:4 w:3}");
}

static void test_dropping_an_old_table(void **state)
{
    (void)state;
    meshsync_token token;
    create(0, MESHSYNC_REGISTER);
    old_schema(0, "x:i8");
    old_row(0, "a", "1");
    API_OK(meshsync_tag_create(spaces[0], "v1", NULL, NULL, NULL, &error));
    API_OK(meshsync_table_drop(spaces[0], "t", NULL, &token, &error));
    assert_string_equal(COLUMNS(0), "");
    (void)kit_open(0, "", KIT_CREATE);
    old_row(0, "list", "2");
    assert_string_equal(ROWS(0), "list{other}");
    assert_string_equal(kit_read(0, NULL, "v1", kit_rows_in), "a{x:1}");
}

static void test_times_stored_by_column(void **state)
{
    (void)state;
    const meshsync_value zero = meshsync_value_int(0);
    create(0, MESHSYNC_MAP);
    old_schema(0, "at:time n:u1");
    API_OK(meshsync_put_field(spaces[0], "t", meshsync_bytes_of("a"), meshsync_bytes_of("at"),
                              &zero, NULL, &error));
    kit_write(0, kit_open(0, "", 0), "a", "n:200", MESHSYNC_ROW_UPDATE);
    assert_string_equal(ROWS(0), "a{at:\"1970-01-01T00:00:00Z\" n:200}");
}

static void row_value(int site, const char *key, const char *first, const char *second)
{
    meshsync_field fields[2] = {{.size = sizeof fields[0], .type = "i8"},
                                {.size = sizeof fields[0], .type = "count"}};
    meshsync_value columns[2] = {meshsync_value_int(1), meshsync_value_int(2)};
    const meshsync_row row = {.size = sizeof row, .columns = columns, .columns_count = 2};
    uint8_t bytes[64];
    size_t len = sizeof bytes;
    meshsync_value value;
    (void)snprintf(fields[0].name, sizeof fields[0].name, "%s", first);
    (void)snprintf(fields[1].name, sizeof fields[1].name, "%s", second);
    API_OK(meshsync_collection_set_fields(spaces[site], "t", fields, 2, &error));
    API_OK(meshsync_row_pack(&row, bytes, &len, &value, &error));
    put(site, "t", key, value);
}

static void test_row_values_with_concurrent_fields(void **state)
{
    (void)state;
    create(0, MESHSYNC_REGISTER);
    sites_meet();
    sites_part();
    row_value(0, "a", "h", "w");
    row_value(1, "b", "w", "h");
    sites_meet();
    ALL_SITES_READ(ROWS, "a{h:1 w:2} b{h:2 w:1}");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_appended_columns),
        TEST(test_concurrent_schemas),
        TEST(test_an_undone_schema),
        TEST(test_a_row_older_than_every_schema),
        TEST(test_dropping_an_old_table),
        TEST(test_times_stored_by_column),
        TEST(test_row_values_with_concurrent_fields),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
