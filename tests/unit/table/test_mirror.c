/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that a load changes only what its input names, that a mirror makes a table equal its input
 * or writes nothing, and that a base keeps the edits of others. */
#include <pthread.h>

#include <meshsync/arrow.h>
#include <meshsync/erase.h>

#include "node/node.h"
#include "table/load_base.h"
#include "unit/table/table_kit.h"

enum { ROWS_MAX = 16500, VALUES_MAX = 3, KEY_BYTES = 8, GROUP_BATCHES = 4096 };

/* An input with the text column "id", integer columns, and the column of absent cells. */
static struct input {
    char names[VALUES_MAX][KEY_BYTES], keys[ROWS_MAX * KEY_BYTES];
    int32_t key_ends[ROWS_MAX + 1], absent_ends[ROWS_MAX + 1];
    int64_t values[VALUES_MAX][ROWS_MAX];
    uint8_t valid[VALUES_MAX][ROWS_MAX / 8 + 1], absent[ROWS_MAX];
    int64_t columns, rows, next, batch_rows;
    struct ArrowSchema schemas[VALUES_MAX + 2], *schema_list[VALUES_MAX + 2];
    struct ArrowArray arrays[VALUES_MAX + 2], *array_list[VALUES_MAX + 2];
    const void *buffers[VALUES_MAX + 2][3];
} input;

static meshsync_load_options options;
static meshsync_load_report report;
static uint8_t saved[ROWS_MAX * 48], base[sizeof saved];
static size_t saved_len;
static int storage; /* 0 or KIT_BY_COLUMN. */

/* Adds a row such as "a 1 null ~", where "~" is absent. */
static void add_row(char *line)
{
    char *rest = NULL;
    const char *key = strtok_r(line, " ", &rest);
    const int64_t row = input.rows++;
    memcpy(input.keys + input.key_ends[row], key, strlen(key));
    input.key_ends[row + 1] = input.key_ends[row] + (int32_t)strlen(key);
    input.absent_ends[row + 1] = (int32_t)row + 1;
    for (int64_t i = 0; i < input.columns; i++) {
        const char *word = strtok_r(NULL, " ", &rest);
        input.values[i][row] = strtoll(word, NULL, 10);
        input.valid[i][row / 8] |= (uint8_t)((word[0] != '~' && word[0] != 'n') << row % 8);
        input.absent[row] |= (uint8_t)((word[0] == '~') << (i + 1));
    }
}

/* Takes a text such as "x y|a 1 2|b 3 4". */
static void set_input(const char *given)
{
    char text[KIT_TEXT_BYTES];
    char *lines = NULL;
    char *words = NULL;
    memset(&input, 0, sizeof input);
    (void)snprintf(text, sizeof text, "%s", given);
    for (const char *name = strtok_r(strtok_r(text, "|", &lines), " ", &words); name != NULL;
         name = strtok_r(NULL, " ", &words)) {
        (void)snprintf(input.names[input.columns++], KEY_BYTES, "%s", name);
    }
    for (char *line = strtok_r(NULL, "|", &lines); line; line = strtok_r(NULL, "|", &lines)) {
        add_row(line);
    }
}

static void set_many(int from, int to, const char *cells, int64_t batch_rows)
{
    set_input("x y");
    input.batch_rows = batch_rows;
    for (int i = from; i < to; i++) {
        char line[64];
        (void)snprintf(line, sizeof line, "k%05d %s", i, cells);
        add_row(line);
    }
}

static void release_schema(struct ArrowSchema *schema)
{
    assert_int_equal(schema->n_children, input.columns + 2);
    schema->release = NULL;
}

static void release_array(struct ArrowArray *array)
{
    array->release = NULL;
}

static void release_stream(struct ArrowArrayStream *stream)
{
    stream->release = NULL;
}

static int get_schema(struct ArrowArrayStream *stream, struct ArrowSchema *out)
{
    (void)stream;
    for (int64_t i = 0; i < input.columns + 2; i++) {
        const bool value = i > 0 && i <= input.columns;
        const void **buffers = input.buffers[i];
        input.schemas[i] =
            (struct ArrowSchema){.format = "z", .name = "absent", .flags = ARROW_FLAG_NULLABLE};
        buffers[1] = input.absent_ends;
        buffers[2] = input.absent;
        if (value) {
            input.schemas[i].format = "l";
            input.schemas[i].name = input.names[i - 1];
            buffers[0] = input.valid[i - 1];
            buffers[1] = input.values[i - 1];
        }
        input.arrays[i] = (struct ArrowArray){
            .length = input.rows, .null_count = -1, .n_buffers = value ? 2 : 3, .buffers = buffers};
        input.schema_list[i] = &input.schemas[i];
        input.array_list[i] = &input.arrays[i];
    }
    input.schemas[0] = (struct ArrowSchema){.format = "u", .name = "id"};
    input.buffers[0][1] = input.key_ends;
    input.buffers[0][2] = input.keys;
    input.next = 0;
    *out = (struct ArrowSchema){.format = "+s",
                                .n_children = input.columns + 2,
                                .children = input.schema_list,
                                .release = release_schema};
    return 0;
}

static int get_next(struct ArrowArrayStream *stream, struct ArrowArray *out)
{
    static const void *no_nulls[1];
    const int64_t left = input.rows - input.next;
    (void)stream;
    *out = (struct ArrowArray){
        .length = input.batch_rows > 0 && input.batch_rows < left ? input.batch_rows : left,
        .offset = input.next,
        .n_buffers = 1,
        .n_children = input.columns + 2,
        .buffers = no_nulls,
        .children = input.array_list,
        .release = left > 0 ? release_array : NULL};
    input.next += out->length;
    return 0;
}

static int32_t save(void *user, meshsync_bytes bytes)
{
    (void)user;
    assert_true(bytes.len <= sizeof saved);
    memcpy(saved, bytes.data, bytes.len);
    saved_len = bytes.len;
    return 0;
}

static meshsync_status load_into(meshsync_table *table)
{
    struct ArrowArrayStream stream = {get_schema, get_next, NULL, release_stream, NULL};
    report = (meshsync_load_report){.size = sizeof report};
    return meshsync_table_load(table, &stream, &options, &report, &error);
}

/* Loads a text at site 0, or for NULL the current input. */
static meshsync_status load(const char *text)
{
    meshsync_table *table = kit_open(0, "", 0);
    if (text != NULL) {
        set_input(text);
    }
    const meshsync_status status = load_into(table);
    meshsync_table_close(table);
    return status;
}

static void use_base(void)
{
    memcpy(base, saved, saved_len);
    options.mirror = 1;
    options.base = (meshsync_bytes){base, saved_len};
    options.save_base = save;
}

/* Mirrors the difference from the last text. */
static meshsync_status share(const char *text)
{
    use_base();
    return load(text);
}

#define COUNTS(added_rows, changed_rows, removed_rows)                                             \
    do {                                                                                           \
        assert_int_equal(report.added, added_rows);                                                \
        assert_int_equal(report.changed, changed_rows);                                            \
        assert_int_equal(report.removed, removed_rows);                                            \
    } while (0)

static void refused(meshsync_status status, meshsync_status expected, const char *words)
{
    if (status != expected || strstr(error.message, words) == NULL ||
        strstr(error.message, "nothing was written") == NULL || report.commits != 0) {
        fail_msg("status %d, \"%s\"; expected %d, \"%s\"", status, error.message, expected, words);
    }
}

static void edit(int site, const char *key, const char *row)
{
    meshsync_table *table = kit_open(site, "", 0);
    meshsync_txn *txn = kit_begin(site);
    const meshsync_bytes part = meshsync_bytes_of(key);
    API_OK(row != NULL ? kit_try_put(table, txn, key, row, MESHSYNC_ROW_UPDATE)
                       : meshsync_txn_delete(txn, "t", &(meshsync_path){&part, 1}, NULL, &error));
    kit_commit(txn);
    meshsync_table_close(table);
}

static void undo_load(void)
{
    const meshsync_undo_selection selection = {
        .size = sizeof selection, .load = report.id, .mass = 1};
    meshsync_undo_report undone = {.size = sizeof undone};
    API_OK(meshsync_undo(spaces[0], &selection, &undone, &error));
}

static void set_guard(void)
{
    const meshsync_policy policy = {.size = sizeof policy, .guard_keys = 100};
    API_OK(meshsync_collection_set_policy(spaces[0], "t", &policy, &error));
}

static uint64_t count_rows(void)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    uint64_t count = 0;
    API_OK(meshsync_snapshot_open(spaces[0], &snapshot, &error));
    API_OK(meshsync_scan_open(snapshot, "t", NULL, &scan, &error));
    while (meshsync_scan_next(scan, &entry, &error) == MESHSYNC_OK) {
        count++;
    }
    meshsync_snapshot_close(snapshot);
    return count;
}

static const char *row_of(const char *key)
{
    static char text[KIT_TEXT_BYTES];
    meshsync_table *table = kit_open(0, "", 0);
    meshsync_snapshot *snapshot = NULL;
    meshsync_table_row row = {.size = sizeof row};
    API_OK(meshsync_snapshot_open(spaces[0], &snapshot, &error));
    text[0] = '\0';
    kit_append_row(text, meshsync_table_get(table, snapshot, meshsync_bytes_of(key), &row, &error),
                   &row);
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table);
    return text;
}

static int setup(void **state)
{
    static const char *const key[] = {"id"};
    storage = *state != NULL ? KIT_BY_COLUMN : 0;
    sites_open(1, 1);
    API_OK(meshsync_space_upgrade_to(spaces[0], 4, MESHSYNC_UPGRADE_ANYWAY, &error));
    if (storage != 0) {
        API_OK(meshsync_collection_ensure(spaces[0], "t", MESHSYNC_MAP, MESHSYNC_VIEW_LWW, NULL, 0,
                                          &error));
    }
    meshsync_table_close(kit_open(0, "x:i8 y:i8", KIT_CREATE | storage));
    options = (meshsync_load_options){.size = sizeof options,
                                      .key = key,
                                      .key_count = 1,
                                      .mode = MESHSYNC_ROW_UPDATE,
                                      .absent_column = "absent"};
    saved_len = 0;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    meshsync_sim_free(sim);
    return 0;
}

/* ---- Updates ---- */

static void test_an_absent_cell_stays_and_a_null_clears(void **state)
{
    (void)state;
    API_OK(load("x y|a 1 2|b 3 4|c 5 6"));
    COUNTS(3, 0, 0);
    sites_meet();
    sites_part();
    edit(1, "a", "y:20");
    sites_pass_time();
    API_OK(load("x y|a 10 ~|b ~ null|c ~ ~|d ~ 8"));
    COUNTS(1, 2, 0);
    assert_int_equal(report.unchanged, 1);
    sites_meet();
    ALL_SITES_READ(ROWS, "a{x:10 y:20} b{x:3} c{x:5 y:6} d{y:8}");
    options.mode = MESHSYNC_ROW_REPLACE;
    API_OK(load("x y|b 4 ~"));
    refused(load("x y|b 5 ~|c 1 ~"), MESHSYNC_E_INVALID, "key \"c\", column \"y\"");
    options.absent_column = "x";
    refused(load("x y|b 5 6"), MESHSYNC_E_INVALID, "absent_column");
}

static void test_a_deferred_row_keeps_its_absent_cells(void **state)
{
    (void)state;
    API_OK(load("x y|k00000 1 2"));
    options.duplicates = MESHSYNC_DUPLICATES_LAST;
    set_many(0, GROUP_BATCHES + 5, "7 ~", 1);
    API_OK(load(NULL));
    COUNTS(GROUP_BATCHES + 4, 1, 0);
    assert_string_equal(row_of("k00000"), "x:7 y:2");
}

static void test_rows_keep_or_get_an_expiry_time(void **state)
{
    (void)state;
    options.ttl_ms = 5000;
    API_OK(load("x y|a 1 2|b 3 4"));
    options.ttl_ms = 0;
    API_OK(load("x y|a 10 ~"));
    options.due_column = "due";
    API_OK(load("x y due|c 5 6 1|d 7 8 null|e 9 9 99999999999999"));
    refused(load("x y due|c 5 6 -1"), MESHSYNC_E_INVALID, "expiry time");
    assert_string_equal(ROWS(0), "a{x:10 y:2} b{x:3 y:4} d{x:7 y:8} e{x:9 y:9}");
    API_OK(meshsync_sim_run_for(sim, 6000));
    options.due_column = NULL;
    options.mirror = 1;
    API_OK(load("x y|b 3 4|d 7 8"));
    COUNTS(1, 0, 1); /* The expired rows are neither changed nor removed. */
}

static void test_a_small_input_needs_no_second_pass(void **state)
{
    (void)state;
    options.check_only = 2;
    API_OK(load("x y|a 1 2"));
    assert_int_equal(report.checked_only, 0);
    set_many(0, GROUP_BATCHES + 5, "1 2", 1);
    API_OK(load(NULL));
    assert_int_equal(report.checked_only, 1);
    assert_string_equal(ROWS(0), "a{x:1 y:2}");
}

/* ---- Mirrors ---- */

static void test_a_mirror_equals_its_input_until_it_is_undone(void **state)
{
    (void)state;
    API_OK(load("x y|a 1 2|b 3 4|c 5 6"));
    API_OK(meshsync_tag_create(spaces[0], "before", NULL, NULL, NULL, &error));
    options.mirror = 1;
    options.check_only = 1;
    API_OK(load("x z|a 1 null|b ~ 7|d 8 9"));
    assert_int_equal(report.removed, 1);
    options.check_only = 0;
    API_OK(load(NULL));
    COUNTS(1, 1, 1);
    assert_int_equal(report.commits, 1);
    sites_meet();
    ALL_SITES_READ(ROWS, "a{x:1} b{z:7} d{x:8 z:9}");
    ALL_SITES_READ(COLUMNS, "x:i8 z:i8");
    assert_string_equal(kit_read(1, NULL, "before", kit_rows_in),
                        "a{x:1 y:2} b{x:3 y:4} c{x:5 y:6}");
    undo_load();
    assert_string_equal(ROWS(0), "a{x:1 y:2} b{x:3 y:4} c{x:5 y:6}");
}

static void test_a_dropped_column_returns_without_its_old_cells(void **state)
{
    (void)state;
    API_OK(share("x y|a 1 2|b 3 4"));
    API_OK(share("x|a 1|b 3"));
    COUNTS(0, 0, 0);
    undo_load();
    assert_string_equal(ROWS(0), "a{x:1 y:2} b{x:3 y:4}");
    options.base.len = 0;
    API_OK(load("x|a 1|b 3"));
    API_OK(share("x y|a 1 null|b 3 5"));
    API_OK(share("x y|a 1 null|b 3 6"));
    assert_string_equal(ROWS(0), "a{x:1} b{x:3 y:6}");
    assert_string_equal(COLUMNS(0), "x:i8 y:i8");
    API_OK(meshsync_table_drop_column(kit_open(0, "", 0), "y", NULL, NULL, &error));
    refused(share("x y|a 1 7|b 3 6"), MESHSYNC_E_CONFLICT, "dropped");
    API_OK(share("x y|a 2 null|b 3 6"));
    assert_string_equal(ROWS(0), "a{x:2} b{x:3}");
}

static void test_a_mirror_creates_a_table(void **state)
{
    (void)state;
    API_OK(meshsync_table_drop(spaces[0], "t", NULL, NULL, &error));
    meshsync_table *table = kit_open(0, "", KIT_MISSING_OK);
    const char *const texts[] = {"x y|a 1 2|b 3 4", "x z|a 1 2|c 3 4", "x y|a 1 2|c 3 null"};
    for (size_t i = 0; i < 3; i++) {
        use_base();
        set_input(texts[i]);
        API_OK(load_into(table));
        COUNTS(2 - i, i > 0, i == 1);
    }
    assert_string_equal(COLUMNS(0), "@id:str x:i8 y:i8");
}

static void test_an_empty_input_needs_mass(void **state)
{
    (void)state;
    API_OK(load("x y|a 1 2"));
    options.mirror = 1;
    refused(load("x"), MESHSYNC_E_REFUSED, "the input has no rows");
    options.mass = 1;
    API_OK(load("x"));
    COUNTS(0, 0, 1);
    assert_string_equal(ROWS(0), "");
    assert_string_equal(COLUMNS(0), "x:i8 y:i8");
}

static void test_a_mirror_joins_a_transaction(void **state)
{
    (void)state;
    API_OK(load("x y|a 1 2|b 3 4"));
    options.mirror = 1;
    options.txn = kit_begin(0);
    meshsync_table *table = kit_open(0, "", 0);
    API_OK(kit_try_put(table, options.txn, "c", "x:5", MESHSYNC_ROW_REPLACE));
    API_OK(load("x|a 7"));
    COUNTS(0, 1, 2);
    assert_string_equal(ROWS(0), "a{x:1 y:2} b{x:3 y:4}");
    kit_commit(options.txn);
    assert_string_equal(ROWS(0), "a{x:7}");
}

/* The input has more batches than a group or a row's batch number holds, and the rows that it adds
 * would make its deletions look small. */
static void test_the_guard_judges_the_whole_load_first(void **state)
{
    enum { MANY = 2 * GROUP_BATCHES + 10 };
    (void)state;
    set_many(0, 200, "1 2", 0);
    API_OK(load(NULL));
    set_guard();
    options.mirror = 1;
    set_many(150, 150 + MANY, "3 4", 1);
    refused(load(NULL), MESHSYNC_E_REFUSED, "150 of 200");
    options.check_only = 1;
    refused(load(NULL), MESHSYNC_E_REFUSED, "150 of 200");
    assert_int_equal(count_rows(), 200);
    options.check_only = 0;
    set_many(100, 100 + MANY, "3 4", 1);
    input.values[0][MANY - 1] = 5;
    API_OK(load(NULL));
    COUNTS(MANY - 100, 100, 100);
    assert_string_equal(row_of("k08301"), "x:5 y:4");
    options.mass = 1; /* Nothing can stop this load, so it writes one group at a time. */
    set_many(100 + MANY - 5, 100 + MANY + GROUP_BATCHES, "3 4", 1);
    API_OK(load(NULL));
    COUNTS(GROUP_BATCHES, 1, MANY - 5);
    assert_true(report.commits > 1);
    undo_load();
    assert_int_equal(count_rows(), MANY);
}

static void test_the_guard_counts_fields(void **state)
{
    (void)state;
    set_many(0, 100, "1 2", 0);
    API_OK(load(NULL));
    set_guard();
    set_many(0, GROUP_BATCHES + 5, "null null", 1);
    refused(load(NULL), MESHSYNC_E_REFUSED, "200 of 200 fields");
    options.mirror = 1;
    set_many(0, 40, "1 2", 0);
    refused(load(NULL), MESHSYNC_E_REFUSED, "120 of 200 fields");
}

/* ---- Bases ---- */

static void test_a_base_keeps_the_edits_of_others(void **state)
{
    (void)state;
    API_OK(share("x y|a 1 2|b 3 4|c 5 6|d 7 8|e 9 9|f 0 0"));
    sites_meet();
    edit(1, "a", "y:20");
    edit(1, "b", NULL);
    edit(1, "c", NULL);
    edit(1, "d", "x:70");
    edit(1, "f", "x:1");
    edit(1, "n", "x:1");
    meshsync_table_close(kit_open(1, "z:i8", KIT_CREATE | storage));
    edit(1, "n", "z:2");
    sites_meet();
    API_OK(share("x y|a 10 2|b 3 4|c 50 6|f 1 0|g 1 1"));
    COUNTS(2, 1, 1);
    assert_int_equal(report.kept, 1);
    assert_string_equal(ROWS(0), "a{x:10 y:20} c{x:50 y:6} d{x:70 y:8} f{x:1 y:0} g{x:1 y:1} "
                                 "n{x:1 z:2}");
    /* The input still has the old value of the cell that the other site edited. */
    API_OK(share("x y|a 11 2|b 3 4|c 50 null|f 1 0"));
    COUNTS(0, 2, 1);
    assert_string_equal(ROWS(0), "a{x:11 y:20} c{x:50} d{x:70 y:8} f{x:1 y:0} n{x:1 z:2}");
    undo_load();
    assert_string_equal(row_of("a"), "x:10 y:20");
}

static void test_two_edits_of_one_cell_are_refused(void **state)
{
    (void)state;
    API_OK(share("x y|a 1 2|b 3 4|c 5 6"));
    edit(0, "b", "y:40");
    edit(0, "c", "x:50");
    edit(0, "n", "x:1");
    refused(share("x y|a 10 2|b 3 41|c 5 6"), MESHSYNC_E_CONFLICT,
            "key \"b\": column \"y\" was changed to 41 in the input, but to 40 in the table");
    refused(share("x y|a 1 2|b 3 4|c 5 6|n 2 null"), MESHSYNC_E_CONFLICT, "key \"n\"");
    refused(share("x|a 1|b 3|c 5"), MESHSYNC_E_CONFLICT, "column \"y\" was removed");
    options.overwrite = 1;
    API_OK(share("x y|a 10 2|b 3 41"));
    assert_string_equal(ROWS(0), "a{x:10 y:2} b{x:3 y:41} n{x:1}");
    options.overwrite = 0;
    API_OK(share("x|a 10|b 3"));
    assert_string_equal(COLUMNS(0), "x:i8");
}

static void test_a_version_serves_as_the_first_base(void **state)
{
    (void)state;
    API_OK(load("x y|a 1 2|b 3 4"));
    API_OK(meshsync_tag_create(spaces[0], "shared", NULL, NULL, NULL, &error));
    edit(0, "a", "y:20");
    options.base_version = "unknown";
    assert_int_equal(share("x y|a 10 2"), MESHSYNC_E_NOT_FOUND);
    options.base_version = "shared";
    API_OK(share("x y|a 10 2"));
    assert_string_equal(ROWS(0), "a{x:10 y:20}");
    /* Neither base describes the table after a drop. */
    API_OK(meshsync_table_drop(spaces[0], "t", NULL, NULL, &error));
    meshsync_table_close(kit_open(0, "x:i8 y:i8", KIT_CREATE));
    API_OK(share("x y|a 10 2|b 3 4"));
    assert_string_equal(ROWS(0), "a{x:10 y:2} b{x:3 y:4}");
}

static void test_a_base_outlasts_history_and_revives_no_erased_row(void **state)
{
    const meshsync_bytes key = meshsync_bytes_of("a");
    const meshsync_erasure erasure = {.size = sizeof erasure,
                                      .collection = "t",
                                      .paths = &(meshsync_path){&key, 1},
                                      .paths_count = 1};
    meshsync_erase_report erased = {.size = sizeof erased};
    (void)state;
    API_OK(share("x y|a 1 2|b 3 4"));
    edit(0, "b", "x:30");
    API_OK(meshsync_erase(spaces[0], &erasure, &erased, &error));
    (void)sites_compact();
    API_OK(share("x y|a 1 2|b 3 40"));
    assert_string_equal(ROWS(0), "b{x:30 y:40}");
}

/* Edits two rows once the survey has taken its snapshot. */
static int32_t edit_late(void *user, uint64_t rows)
{
    (void)rows;
    if (++*(int *)user == 3) { /* The first two calls follow rows that were read. */
        edit(0, "k00001", "x:9");
        edit(0, "k00000", "y:9");
    }
    return 0;
}

static void test_an_edit_during_the_load_survives(void **state)
{
    int calls = 0;
    (void)state;
    set_many(0, ROWS_MAX, "1 2", 0);
    API_OK(share(NULL));
    options.progress = edit_late;
    options.user = &calls;
    set_many(1, ROWS_MAX, "1 2", 0);
    input.values[0][0] = 5;
    assert_int_equal(share(NULL), MESHSYNC_E_CONFLICT);
    assert_string_equal(row_of("k00001"), "x:9 y:2");
    options.progress = NULL;
    edit(0, "k00000", "y:2");
    options.progress = edit_late;
    calls = 0;
    input.values[0][0] = 1;
    API_OK(share(NULL));
    assert_int_equal(report.kept, 1);
    assert_string_equal(row_of("k00000"), "x:1 y:9");
}

/* Bytes that pass the checksum are parsed within their bounds, or refused. */
static void test_a_damaged_base_is_refused(void **state)
{
    (void)state;
    API_OK(share("x y|a 1 2|b 3 4"));
    struct msy_base parsed = {.rows.alloc = &api_own(nodes[0])->alloc};
    for (size_t i = 0; i < saved_len * 256; i++) {
        const size_t len = i % 256 == 0 ? i / 256 : saved_len - 4;
        uint8_t *bytes = malloc(len + 4);
        assert_non_null(bytes);
        memcpy(bytes, saved, len);
        bytes[i / 256] = (uint8_t)i;
        msy_put_be32(bytes + len, msy_crc32c(0, bytes, len));
        const meshsync_status status = msy_base_parse(&parsed, msy_bytes(bytes, len + 4));
        const uint8_t *row = msy_base_row(&parsed, meshsync_bytes_of("b"));
        assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_INVALID);
        assert_true(row == NULL || row + 8 * parsed.hashed <= bytes + len);
        msy_base_clear(&parsed);
        free(bytes);
    }
    saved[saved_len / 2] ^= 1;
    refused(share("x y|a 1 2"), MESHSYNC_E_INVALID, "damaged");
}

/* Programs keep these bytes between releases. */
static void test_a_base_keeps_its_format(void **state)
{
    enum { HEADER_BYTES = 12, CRC_BYTES = 4 };
    char hex[KIT_TEXT_BYTES];
    (void)state;
    API_OK(share("x y|a 1 null"));
    msy_hex_encode(hex, saved + HEADER_BYTES, saved_len - HEADER_BYTES - CRC_BYTES);
    assert_memory_equal(saved, "MSB1", 4);
    assert_string_equal(hex, "02057800790069640078007900"
                             "27c35e6e9373877f29e562464e46497e"
                             "45712a3dbb8d63d30000000000000000");
}

/* Replaces site 0, because a simulation has no threads, and stops if an allocation fails. */
static meshsync_node *open_real_node(char *folder)
{
    const meshsync_space_plan plan = {.size = sizeof plan};
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_space_create_with(node, "s", &plan, NULL, &spaces[0], &error));
    return node;
}

enum { RACE_ROUNDS = 60 };

static void *race_edits(void *table)
{
    bool good = true;
    for (int64_t i = 1; i <= RACE_ROUNDS && good; i++) {
        const meshsync_cell cell = meshsync_cell_int("y", i);
        const meshsync_table_write write = {.size = sizeof write,
                                            .key = meshsync_bytes_of("a"),
                                            .cells = &cell,
                                            .cells_count = 1,
                                            .mode = MESHSYNC_ROW_UPDATE};
        meshsync_txn *txn = NULL;
        good = meshsync_txn_begin(spaces[0], &txn, NULL) == MESHSYNC_OK &&
               meshsync_table_put(table, txn, &write, NULL) == MESHSYNC_OK &&
               meshsync_txn_commit(txn, NULL, NULL, NULL) == MESHSYNC_OK;
    }
    return NULL;
}

static void test_a_commit_that_loses_a_race_is_repeated(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    pthread_t thread;
    (void)state;
    meshsync_node *node = open_real_node(folder);
    meshsync_table *table = kit_open(0, "x:i8 y:i8", KIT_CREATE);
    API_OK(share("x y|a 0 0"));
    assert_int_equal(pthread_create(&thread, NULL, race_edits, table), 0);
    for (int64_t i = 1; i <= RACE_ROUNDS; i++) {
        input.values[0][0] = i;
        API_OK(share(NULL));
        COUNTS(0, 1, 0);
    }
    assert_int_equal(pthread_join(thread, NULL), 0);
    assert_string_equal(ROWS(0), "a{x:60 y:60}");
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

static void test_survives_every_failed_allocation(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    (void)state;
    meshsync_node *node = open_real_node(folder);
    struct msy_alloc *alloc = &api_own(node)->alloc;
    meshsync_table *table = kit_open(0, "x:i8 y:i8", KIT_CREATE);
    set_guard();
    API_OK(load("x y|a 1 2|b 3 4"));
    API_OK(meshsync_tag_create(spaces[0], "shared", NULL, NULL, NULL, &error));
    edit(0, "n", "x:1");
    options.base_version = "shared";
    use_base();
    set_input("x z|a 10 ~|c 5 6");
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    for (uint64_t n = 1; status != MESHSYNC_OK; n++) {
        __atomic_store_n(&alloc->fail_at, n, __ATOMIC_RELAXED);
        status = load_into(table);
        const bool failed = __atomic_exchange_n(&alloc->fail_at, 0, __ATOMIC_RELAXED) == 0;
        if (status != MESHSYNC_OK && (!failed || status != MESHSYNC_E_NO_MEMORY)) {
            fail_msg("allocation %d: %s", (int)n, error.message);
        }
        const char *rows = ROWS(0);
        if (status == MESHSYNC_OK || strcmp(rows, "a{x:1 y:2} b{x:3 y:4} n{x:1}") != 0) {
            assert_string_equal(rows, "a{x:10} c{x:5 z:6} n{x:1}");
        }
    }
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
#define BY_COLUMN(name)                                                                            \
    {                                                                                              \
#name " by column", name, setup, teardown, &storage                                        \
    }

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_an_absent_cell_stays_and_a_null_clears),
        BY_COLUMN(test_an_absent_cell_stays_and_a_null_clears),
        TEST(test_a_deferred_row_keeps_its_absent_cells),
        TEST(test_rows_keep_or_get_an_expiry_time),
        TEST(test_a_small_input_needs_no_second_pass),
        TEST(test_a_mirror_equals_its_input_until_it_is_undone),
        BY_COLUMN(test_a_mirror_equals_its_input_until_it_is_undone),
        TEST(test_a_dropped_column_returns_without_its_old_cells),
        TEST(test_a_mirror_creates_a_table),
        TEST(test_an_empty_input_needs_mass),
        TEST(test_a_mirror_joins_a_transaction),
        TEST(test_the_guard_judges_the_whole_load_first),
        BY_COLUMN(test_the_guard_counts_fields),
        TEST(test_a_base_keeps_the_edits_of_others),
        BY_COLUMN(test_a_base_keeps_the_edits_of_others),
        TEST(test_two_edits_of_one_cell_are_refused),
        TEST(test_a_version_serves_as_the_first_base),
        TEST(test_a_base_outlasts_history_and_revives_no_erased_row),
        TEST(test_an_edit_during_the_load_survives),
        TEST(test_a_damaged_base_is_refused),
        TEST(test_a_base_keeps_its_format),
        TEST(test_a_commit_that_loses_a_race_is_repeated),
        TEST(test_survives_every_failed_allocation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
