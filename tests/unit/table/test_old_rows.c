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

/* The schema records without fields take part in choosing the fields of the second row. */
static void test_row_values_from_before_a_drop(void **state)
{
    (void)state;
    create(0, MESHSYNC_REGISTER);
    row_value(0, "a", "h", "w");
    API_OK(meshsync_tag_create(spaces[0], "v1", NULL, NULL, NULL, &error));
    API_OK(meshsync_table_drop(spaces[0], "t", NULL, NULL, &error));
    kit_put(0, kit_open(0, "x:i8", KIT_CREATE), "x", "x:1");
    API_OK(meshsync_table_drop(spaces[0], "t", NULL, NULL, &error));
    create(0, MESHSYNC_REGISTER);
    row_value(0, "b", "w", "h");
    restart(0);
    row_value(0, "b", "w", "h");
    sites_meet();
    char before[64];
    (void)snprintf(before, sizeof before, "%.63s", ROWS(0));
    assert_true(sites_compact() > 0);
    meshsync_table *table = kit_open(0, "", 0);
    assert_string_equal(kit_read(0, table, NULL, kit_rows_in), before);
    assert_string_equal(kit_read(0, table, "v1", kit_rows_in), "a{h:1 w:2}");
}

/* At site 0, a compacted schema record lies between the two that have fields. */
static void test_row_values_behind_a_compacted_record(void **state)
{
    (void)state;
    sites_part();
    create(0, MESHSYNC_REGISTER);
    row_value(0, "a", "h", "w");
    (void)kit_open(1, "", KIT_CREATE);
    sites_pass_time();
    row_value(1, "b", "w", "h");
    sites_meet();
    API_OK(meshsync_collection_create(spaces[0], "t", MESHSYNC_REGISTER, MESHSYNC_VIEW_MAX, NULL, 0,
                                      &error));
    sites_meet();
    assert_true(sites_compact() > 0);
    ALL_SITES_READ(ROWS, "a{h:1 w:2} b{h:2 w:1}");
}

/* ---- Random programs of release 0.2 ---- */

/* A schema is a string with one letter per column. Column "a" always holds 0, "b" holds 1, and so
 * on, which makes a misread row visible. */
enum { LETTERS = 6, PROGRAMS = 12, PROGRAM_STEPS = 40 };

static uint32_t draw(uint64_t *seed, uint32_t count)
{
    *seed = *seed * 6364136223846793005u + 1442695040888963407u;
    return (uint32_t)(*seed >> 33) % count;
}

static void read_letters(int site, char letters[LETTERS + 1])
{
    enum { FIRST_NAME_AT = 12, COLUMN_BYTES = 6 };
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    meshsync_bytes part;
    const meshsync_path path = api_path(&part, "t", NULL);
    memset(letters, 0, LETTERS + 1);
    API_OK(meshsync_snapshot_open(spaces[site], &snapshot, &error));
    if (meshsync_get(snapshot, schemas, &path, &entry, &error) == MESHSYNC_OK) {
        for (size_t i = 0; FIRST_NAME_AT + i * COLUMN_BYTES < entry.value.bytes.len; i++) {
            letters[i] = (char)entry.value.bytes.data[FIRST_NAME_AT + i * COLUMN_BYTES];
        }
    }
    meshsync_snapshot_close(snapshot);
}

/* Opens the table as release 0.2 did, and appends a column if asked to or if it has none. */
static void open_letters(int site, uint64_t *seed, bool appends, char letters[LETTERS + 1])
{
    char schema[KIT_TEXT_BYTES] = "";
    read_letters(site, letters);
    const size_t count = strlen(letters);
    if (count == LETTERS || (count > 0 && !appends)) {
        return;
    }
    while (strlen(letters) < 2 || strlen(letters) == count) {
        const char letter = (char)('a' + draw(seed, LETTERS));
        letters[strlen(letters)] = strchr(letters, letter) == NULL ? letter : '\0';
    }
    for (size_t i = 0; letters[i] != '\0'; i++) {
        const char column[] = {letters[i], ':', 'i', '8', '\0'};
        kit_append(schema, i == 0 ? "" : " ", column);
    }
    old_schema(site, schema);
}

/* Fails if a cell is under the wrong name. Returns the number of cells that could be read. */
static uint32_t check_letters(void)
{
    uint32_t cells = 0;
    for (int site = 0; site < SITES; site++) {
        const char *rows = ROWS(site);
        for (const char *at = strchr(rows, ':'); at != NULL; at = strchr(at + 1, ':')) {
            if (at[-1] - 'a' != at[1] - '0') {
                fail_msg("site %d misreads a row: %s", site, rows);
            }
            cells += 1;
        }
    }
    return cells;
}

static uint32_t run_program(uint64_t seed)
{
    char open[SITES][LETTERS + 1] = {""};
    uint32_t cells = 0;
    create(0, MESHSYNC_REGISTER);
    sites_meet();
    sites_part();
    for (uint32_t step = 1; step <= PROGRAM_STEPS; step++) {
        const int site = (int)draw(&seed, SITES);
        const uint32_t action = draw(&seed, 12);
        const char key[] = {(char)('0' + draw(&seed, 8)), '\0'};
        char digits[LETTERS + 1] = "";
        if (action == 0) {
            sites_meet();
            sites_part();
        } else if (action <= 3) {
            restart((uint32_t)site);
            open[site][0] = '\0';
        } else if (action == 4 || open[site][0] == '\0') {
            open_letters(site, &seed, action == 4, open[site]);
        }
        for (size_t i = 0; open[site][i] != '\0'; i++) {
            digits[i] = (char)(open[site][i] - 'a' + '0');
        }
        if (action > 3) {
            old_row(site, key, digits);
        } else { /* Makes the first change of an epoch obsolete. */
            put(site, "other", "k", meshsync_value_int(step));
        }
        if (step % (PROGRAM_STEPS / 2) == 0) {
            (void)check_letters();
            assert_true(sites_compact() > 0);
            cells += check_letters();
            sites_part();
        }
    }
    /* A newcomer installs a snapshot, so its log has the changes in another order. */
    API_OK(meshsync_sim_disk_lose(sim, 2, MESHSYNC_SIM_KEY_KEPT, &error));
    API_OK(meshsync_sim_space_join(sim, 2, &error));
    sites_meet();
    sites_attach(2);
    return cells + check_letters();
}

static void test_discarding_never_causes_a_misreading(void **state)
{
    uint32_t cells = 0;
    for (uint64_t seed = 1; seed <= PROGRAMS; seed++) {
        (void)setup(state);
        cells += run_program(seed);
        (void)teardown(state);
    }
    assert_true(cells > 20 * PROGRAMS);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_appended_columns),
        TEST(test_concurrent_schemas),
        TEST(test_an_undone_schema),
        TEST(test_a_row_older_than_every_schema),
        cmocka_unit_test(test_discarding_never_causes_a_misreading),
        TEST(test_dropping_an_old_table),
        TEST(test_row_values_from_before_a_drop),
        TEST(test_row_values_behind_a_compacted_record),
        TEST(test_times_stored_by_column),
        TEST(test_row_values_with_concurrent_fields),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
