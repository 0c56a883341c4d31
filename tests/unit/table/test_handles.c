/* SPDX-License-Identifier: Apache-2.0 */
/* Tests that rows keep their columns through every kind of write, concurrent creation and drop. */
#include "node/common.h"
#include "unit/table/table_kit.h"

static int setup(void **state)
{
    (void)state;
    sites_open(1, 2);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    sites_close();
    return 0;
}

static void drop(int site)
{
    meshsync_token token;
    API_OK(meshsync_table_drop(spaces[site], "t", NULL, &token, &error));
    meshsync_token_format(&token, version);
}

static void delete_row(int site, const char *key)
{
    API_OK(meshsync_delete(spaces[site], "t", meshsync_bytes_of(key), NULL, &error));
}

static uint64_t ops_written(int site)
{
    meshsync_feed_options options = {.size = sizeof options, .control = 1};
    meshsync_feed *feed = NULL;
    meshsync_event event;
    uint64_t count = 0;
    API_OK(meshsync_feed_open(spaces[site], &options, &feed, &error));
    while (meshsync_feed_next(feed, 0, &event, &error) == MESHSYNC_OK) {
        count += 1;
    }
    meshsync_feed_close(feed);
    return count;
}

/* ---- Layouts ---- */

static void test_sites_match_columns_by_name(void **state)
{
    (void)state;
    char first[KIT_TEXT_BYTES];
    sites_part();
    kit_put(0, kit_open(0, "h:i8 w:i8", KIT_CREATE), "a", "h:180 w:80");
    kit_put(1, kit_open(1, "w:i8 h:i8 n:str", 0), "b", "h:160 w:60 n:x");
    sites_meet();
    ALL_SITES_READ(ROWS, "a{h:180 w:80} b{h:160 n:x w:60}");
    (void)snprintf(first, sizeof first, "%s", COLUMNS(0));
    ALL_SITES_READ(COLUMNS, first);
    meshsync_table *table = NULL;
    assert_int_equal(kit_try_open(spaces[2], "w:str", KIT_CREATE, &table), MESHSYNC_E_TYPE);
    assert_non_null(strstr(error.message, "\"w\""));
}

static void test_a_layout_is_recorded_once(void **state)
{
    (void)state;
    meshsync_table *table = kit_open(0, "x:i8", KIT_CREATE);
    kit_put(0, table, "a", "x:0");
    meshsync_table *wider = kit_open(0, "x:i8 y:i8", 0);
    meshsync_txn *early = kit_begin(0);
    const uint64_t before = ops_written(0);
    API_OK(kit_try_put(wider, early, "b", "y:1", MESHSYNC_ROW_REPLACE));
    for (int i = 0; i < 5; i++) {
        kit_put(0, kit_open(0, "y:i8 x:i8", 0), "a", "x:1");
    }
    kit_commit(early);
    assert_int_equal(ops_written(0) - before, 6 + 1);
}

static void test_an_abort_leaves_no_trace(void **state)
{
    (void)state;
    meshsync_table *table = kit_open(0, "x:i8", 0);
    meshsync_table *other = NULL;
    meshsync_snapshot *own = NULL;
    meshsync_txn *txn = kit_begin(0);
    assert_int_equal(kit_try_put(table, txn, "a", "x:no", MESHSYNC_ROW_REPLACE), MESHSYNC_E_TYPE);
    assert_non_null(strstr(error.message, "key \"a\", column \"x\""));
    API_FAILS(MESHSYNC_E_NOT_FOUND, kit_try_open(spaces[0], "", 0, &other));
    API_OK(kit_try_put(table, txn, "a", "x:1", MESHSYNC_ROW_REPLACE));
    API_FAILS(MESHSYNC_E_INVALID, kit_try_put(table, txn, "a", "x:1 x:2", MESHSYNC_ROW_REPLACE));
    API_FAILS(MESHSYNC_E_INVALID, kit_try_put(table, txn, "a", "y:2", MESHSYNC_ROW_REPLACE));
    API_OK(meshsync_txn_snapshot(txn, &own, &error));
    other = kit_open(0, "", 0);
    assert_string_equal(kit_rows_in(other, own), "a{x:1}");
    assert_string_equal(kit_columns_in(other, own), "x:i8");
    meshsync_txn_abort(txn);
    assert_string_equal(kit_read(0, other, NULL, kit_columns_in), "");
    kit_put(0, table, "b", "x:2");
    sites_meet();
    ALL_SITES_READ(ROWS, "b{x:2}");
}

static void test_layouts_outlive_their_first_rows(void **state)
{
    (void)state;
    const meshsync_bytes key = meshsync_bytes_of("k0");
    const meshsync_path path = {&key, 1};
    const meshsync_erasure erasure = {sizeof erasure, "t", &path, 1, NULL, 0};
    meshsync_table *table = kit_open(1, "x:i8 s:str", 0);
    char row[KIT_TEXT_BYTES];
    meshsync_txn *txn = kit_begin(1);
    API_OK(meshsync_txn_set_ttl(txn, 1000, &error));
    (void)snprintf(row, sizeof row, "x:1 s:a%0900d", 0);
    for (int i = 0; i < 200; i++) {
        char name[16];
        (void)snprintf(name, sizeof name, "k%d", i);
        API_OK(kit_try_put(table, txn, name, row, MESHSYNC_ROW_REPLACE));
    }
    kit_commit(txn);
    char first[sizeof version];
    memcpy(first, version, sizeof first);
    kit_put(1, table, "good", "x:5");
    sites_meet();
    kit_undo(0, first);
    API_OK(meshsync_erase(spaces[0], &erasure, NULL, &error));
    assert_true(sites_compact() >
                SITES * 150000); /* The layout does not keep the rows in the log. */
    ALL_SITES_READ(ROWS, "good{x:5}");
    ALL_SITES_READ(COLUMNS, "x:i8 s:str");
}

static void test_layouts_outlive_a_revoked_author(void **state)
{
    (void)state;
    uint8_t device[MESHSYNC_NODE_ID_BYTES];
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    const meshsync_bytes key = meshsync_bytes_of("copied");
    (void)kit_open(0, "", KIT_CREATE);
    sites_meet();
    sites_part();
    kit_put(1, kit_open(1, "x:i8", KIT_CREATE), "bad", "x:1");
    kit_put(1, kit_open(1, "junk:i8", KIT_CREATE), "copied", "junk:2");
    API_OK(meshsync_sim_heal(sim, (meshsync_sim_pair){1, 2}));
    API_OK(meshsync_sim_heal(sim, (meshsync_sim_pair){2, 1}));
    API_OK(meshsync_sim_dial(sim, (meshsync_sim_pair){2, 1}));
    API_OK(meshsync_sim_run_for(sim, 20000));
    kit_put(2, kit_open(2, "x:i8", KIT_CREATE), "good", "x:3");
    API_OK(meshsync_snapshot_open(spaces[2], &snapshot, &error));
    API_OK(meshsync_get(snapshot, "t", &(meshsync_path){&key, 1}, &entry, &error));
    API_OK(meshsync_put(spaces[2], "t", key, &entry.value, NULL, &error));
    meshsync_snapshot_close(snapshot);
    API_OK(meshsync_node_id(nodes[1], device));
    API_OK(meshsync_access_revoke(spaces[0], device, MESHSYNC_REVOKE_DEVICE, &error));
    sites_link(true);
    API_OK(meshsync_sim_run_for(sim, 60000));
    for (int site = 0; site < SITES; site += 2) {
        assert_string_equal(ROWS(site), "copied{junk:2} good{x:3}");
        assert_string_equal(COLUMNS(site), "x:i8");
    }
}

static void test_past_versions_have_their_own_columns(void **state)
{
    (void)state;
    kit_put(0, kit_open(0, "x:i8", KIT_CREATE), "a", "x:1");
    API_OK(meshsync_tag_create(spaces[0], "v1", NULL, NULL, NULL, &error));
    kit_put(0, kit_open(0, "y:str", KIT_CREATE), "a", "y:b");
    sites_meet();
    meshsync_table *table = kit_open(1, "", 0);
    for (int i = 0; i < 2; i++) {
        assert_string_equal(kit_read(1, table, "v1", kit_columns_in), "x:i8");
        assert_string_equal(kit_read(1, table, NULL, kit_columns_in), "x:i8 y:str");
        assert_string_equal(kit_read(1, table, "v1", kit_rows_in), "a{x:1}");
        assert_string_equal(kit_read(1, table, NULL, kit_rows_in), "a{x:1 y:b}");
    }
}

/* ---- Concurrent creation ---- */

static void test_a_look_changes_nothing(void **state)
{
    (void)state;
    sites_part();
    (void)kit_open(0, "", KIT_CREATE);
    API_OK(meshsync_collection_ensure(spaces[2], "t", MESHSYNC_COUNTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error));
    sites_pass_time();
    kit_put(1, kit_open(1, "x:i8", KIT_CREATE | KIT_BY_COLUMN), "a", "x:4");
    sites_meet();
    ALL_SITES_READ(ROWS, "a{x:4}");
    assert_int_equal(kit_collection(0).type, MESHSYNC_MAP);
    assert_int_equal(kit_collection(0).clash, 0);
}

static void test_a_later_look_keeps_the_settings(void **state)
{
    (void)state;
    sites_part();
    API_OK(meshsync_collection_create(spaces[0], "t", MESHSYNC_REGISTER, MESHSYNC_VIEW_MAX, NULL, 0,
                                      &error));
    API_OK(meshsync_collection_set_priority(spaces[0], "t", MESHSYNC_PRIORITY_BULK, &error));
    sites_pass_time();
    kit_put(1, kit_open(1, "x:i8 y:i8", KIT_CREATE), "a", "x:256 y:1");
    sites_pass_time();
    kit_put(2, kit_open(2, "x:i8 z:i8", KIT_CREATE), "a", "x:-7 z:1");
    kit_put(0, kit_open(0, "x:i8", KIT_CREATE), "a", "x:3");
    sites_meet();
    assert_int_equal(kit_collection(1).view, MESHSYNC_VIEW_MAX);
    assert_int_equal(kit_collection(2).priority, MESHSYNC_PRIORITY_BULK);
    ALL_SITES_READ(ROWS, "a{x:256 y:1}");
    API_OK(meshsync_collection_create(spaces[0], "t", MESHSYNC_REGISTER, MESHSYNC_VIEW_MIN, NULL, 0,
                                      &error));
    assert_string_equal(ROWS(0), "a{x:-7 z:1}");
}

static void both_storages(int first, meshsync_collection_type winner)
{
    sites_part();
    meshsync_table *early = kit_open(0, "x:i8 y:i8", KIT_CREATE | first);
    kit_put(0, early, "a", "x:1 y:1");
    sites_pass_time();
    meshsync_table *late = kit_open(1, "x:i8 y:i8", KIT_CREATE | (first ^ KIT_BY_COLUMN));
    kit_put(1, late, "b", "x:2 y:2");
    kit_put(1, late, "c", "x:3 y:3");
    kit_put(1, late, "d", "x:4 y:4");
    API_OK(meshsync_collection_create(spaces[2], "t", MESHSYNC_SET, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error));
    sites_meet();
    assert_int_equal(kit_collection(2).type, winner);
    API_OK(meshsync_collection_set_priority(spaces[0], "t", MESHSYNC_PRIORITY_BULK, &error));
    sites_meet();
    ALL_SITES_READ(ROWS, "a{x:1 y:1} b{x:2 y:2} c{x:3 y:3} d{x:4 y:4}");
    kit_write(1, late, "b", "y:5", MESHSYNC_ROW_UPDATE);
    kit_put(1, late, "d", "x:6");
    delete_row(0, "c");
    sites_meet();
    ALL_SITES_READ(ROWS, "a{x:1 y:1} b{x:2 y:5} d{x:6}");
    delete_row(2, "b");
    assert_string_equal(ROWS(2), "a{x:1 y:1} d{x:6}");
}

static void test_fields_in_a_register(void **state)
{
    (void)state;
    both_storages(0, MESHSYNC_REGISTER);
}

static void test_values_in_a_map(void **state)
{
    (void)state;
    both_storages(KIT_BY_COLUMN, MESHSYNC_MAP);
}

static void test_clashes_lose_nothing(void **state)
{
    (void)state;
    meshsync_snapshot *snapshot = NULL;
    meshsync_table_info info = {.size = sizeof info};
    sites_part();
    kit_put(0, kit_open(0, "x:f8 y:i8", KIT_CREATE), "a", "x:0.1");
    kit_put(1, kit_open(1, "x:str", KIT_CREATE), "b", "x:word");
    kit_put(2, kit_open(2, "x:f4", KIT_CREATE), "c", "x:0.5");
    sites_meet();
    ALL_SITES_READ(ROWS, "a{x:0.1} b{x:word} c{x:0.5}");
    assert_string_equal(kit_read(0, kit_open(0, "x:f4", 0), NULL, kit_rows_in),
                        "a{error} b{error} c{x:0.5}");
    meshsync_table *table = kit_open(0, "", 0);
    kit_write(0, table, "a", "y:1", MESHSYNC_ROW_UPDATE);
    kit_write(0, kit_open(0, "x:f8 y:i8", 0), "b", "y:2", MESHSYNC_ROW_UPDATE);
    kit_put(0, table, "d", "x:text");
    kit_put(0, table, "e", "x:0.1");
    assert_string_equal(ROWS(0), "a{x:0.1 y:1} b{x:word y:2} c{x:0.5} d{x:text} e{x:0.1}");
    API_OK(meshsync_snapshot_open(spaces[0], &snapshot, &error));
    API_OK(meshsync_table_get_info(table, snapshot, &info, &error));
    assert_true(info.clashes == 1 && info.columns_count == 4);
}

static void test_a_handle_keeps_the_names_that_it_declares(void **state)
{
    (void)state;
    meshsync_table *old = kit_open(0, "x:i8 y:i8", KIT_CREATE);
    kit_put(0, old, "a", "x:1 y:2");
    sites_meet();
    meshsync_table *table = kit_open(1, "", 0);
    API_OK(meshsync_table_rename_column(table, "x", "z", NULL, NULL, &error));
    API_OK(meshsync_table_drop_column(table, "y", NULL, NULL, &error));
    kit_put(1, table, "a", "z:5");
    sites_meet();
    meshsync_txn *txn = kit_begin(0);
    API_FAILS(MESHSYNC_E_INVALID, kit_try_put(old, txn, "b", "x:3 y:4", MESHSYNC_ROW_REPLACE));
    meshsync_txn_abort(txn);
    kit_put(0, old, "b", "x:3");
    kit_put(2, kit_open(2, "y:i8 x:i8", KIT_CREATE), "c", "x:6");
    sites_meet();
    assert_string_equal(kit_read(0, old, NULL, kit_rows_in), "a{x:5 y:2} b{x:3} c{x:6}");
    ALL_SITES_READ(ROWS, "a{z:5} b{z:3} c{z:6}");
}

static void test_keys_that_clash(void **state)
{
    (void)state;
    meshsync_snapshot *snapshot = NULL;
    meshsync_table *other = NULL;
    meshsync_table_info info = {.size = sizeof info};
    meshsync_cell cells[MESHSYNC_KEY_COLUMNS_MAX] = {meshsync_cell_int(NULL, 7)};
    meshsync_table_write write = {.size = sizeof write};
    size_t count = 0;
    sites_part();
    meshsync_table *typed = kit_open(0, "@id:i4 x:i8", KIT_CREATE);
    meshsync_txn *txn = kit_begin(0);
    API_FAILS(MESHSYNC_E_TYPE, kit_try_put(typed, txn, "7", "x:1", MESHSYNC_ROW_REPLACE));
    API_OK(meshsync_table_key_pack(typed, cells, 1, &write.key, &error));
    API_OK(meshsync_table_put(typed, txn, &write, &error));
    kit_commit(txn);
    API_FAILS(MESHSYNC_E_TYPE, kit_try_open(spaces[0], "@id:str", 0, &other));
    API_FAILS(MESHSYNC_E_TYPE, kit_try_open(spaces[0], "id:i4", 0, &other));
    kit_put(1, kit_open(1, "id:i8 x:i8", KIT_CREATE), "b", "id:8 x:2");
    API_FAILS(MESHSYNC_E_TYPE, kit_try_open(spaces[1], "@n:i4", 0, &other));
    sites_meet();
    other = kit_open(2, "", 0);
    kit_write(2, other, "b", "x:3", MESHSYNC_ROW_UPDATE);
    API_OK(meshsync_snapshot_open(spaces[2], &snapshot, &error));
    API_OK(meshsync_table_get_info(other, snapshot, &info, &error));
    assert_true(info.key_count == 1 && info.key_clashes == 1);
    assert_non_null(strstr(kit_read(2, other, NULL, kit_columns_in), "@id:i4"));
    API_OK(meshsync_table_key_read(other, write.key, cells, &count, &error));
    assert_true(count == 1 && cells[0].integer == 7 && cells[0].type.kind == MESHSYNC_KIND_I4);
    meshsync_table_row row = {.size = sizeof row};
    char text[KIT_TEXT_BYTES] = "";
    kit_append_row(text, meshsync_table_get(other, snapshot, meshsync_bytes_of("b"), &row, &error),
                   &row);
    assert_string_equal(text, "id:8 x:3");
}

/* ---- Writing ---- */

static void older_handle(int storage)
{
    meshsync_table *old = kit_open(0, "label:i8 note:str", KIT_CREATE | storage);
    meshsync_table *newer = kit_open(0, "label:i8 score:f8", KIT_CREATE);
    kit_put(0, old, "a", "label:1 note:n");
    kit_put(0, newer, "a", "label:1 score:0.5");
    kit_put(0, old, "a", "label:2");
    assert_string_equal(ROWS(0), "a{label:2 score:0.5}");
    kit_put(0, old, "a", "label:3 score:null");
    assert_string_equal(ROWS(0), "a{label:3}");

    /* Other commits come between the writes of a transaction and its commit. */
    meshsync_txn *txn = kit_begin(0);
    API_OK(kit_try_put(old, txn, "a", "label:4", MESHSYNC_ROW_REPLACE));
    API_OK(kit_try_put(old, txn, "a", "note:m", MESHSYNC_ROW_UPDATE));
    API_OK(kit_try_put(old, txn, "b", "note:o", MESHSYNC_ROW_UPDATE));
    kit_put(0, kit_open(0, "late:i8", 0), "a", "late:9");
    kit_put(0, old, "b", "label:5");
    kit_commit(txn);
    assert_string_equal(ROWS(0), "a{label:4 late:9 note:m} b{label:5 note:o}");

    /* A row that the transaction deleted has nothing to keep. */
    const meshsync_bytes key = meshsync_bytes_of("a");
    txn = kit_begin(0);
    API_OK(meshsync_txn_delete(txn, "t", &(meshsync_path){&key, 1}, NULL, &error));
    API_OK(kit_try_put(old, txn, "a", "", MESHSYNC_ROW_REPLACE));
    API_OK(kit_try_put(newer, txn, "b", "score:1.5", MESHSYNC_ROW_UPDATE));
    API_OK(kit_try_put(old, txn, "b", "label:6", MESHSYNC_ROW_REPLACE));
    kit_commit(txn);
    assert_string_equal(ROWS(0), "a{} b{label:6 score:1.5}");
}

static void test_an_older_handle_keeps_new_columns(void **state)
{
    (void)state;
    older_handle(0);
}

static void test_an_older_handle_keeps_new_fields(void **state)
{
    (void)state;
    older_handle(KIT_BY_COLUMN);
}

static void test_fields_merge_and_expire_together(void **state)
{
    (void)state;
    meshsync_table *table = kit_open(0, "x:i8 y:u8", KIT_CREATE | KIT_BY_COLUMN);
    kit_put(0, table, "a", "x:1 y:1");
    sites_meet();
    sites_part();
    kit_put(1, kit_open(1, "", 0), "a", "x:1 y:2");
    sites_pass_time();
    kit_put(0, table, "a", "x:3 y:1");
    sites_meet();
    ALL_SITES_READ(ROWS, "a{x:3 y:2}");
    meshsync_txn *txn = kit_begin(0);
    API_OK(meshsync_txn_set_ttl(txn, 1000, &error));
    API_OK(kit_try_put(table, txn, "a", "x:4 y:2", MESHSYNC_ROW_REPLACE));
    API_OK(kit_try_put(table, txn, "b", "x:5 y:5", MESHSYNC_ROW_REPLACE));
    kit_commit(txn);
    kit_put(0, table, "b", "x:5 y:6");
    API_OK(meshsync_sim_run_for(sim, 2000));
    assert_string_equal(ROWS(0), "b{x:5 y:6}");
}

static void test_a_row_is_never_split(void **state)
{
    (void)state;
    meshsync_table *table = kit_open(0, "x:i8 y:i8", KIT_CREATE | KIT_BY_COLUMN);
    const meshsync_bytes key = meshsync_bytes_of("k");
    meshsync_snapshot *own = NULL;
    meshsync_txn *txn = kit_begin(0);
    for (int i = 0; i < MESHSYNC_TXN_OPS_MAX - 1; i++) {
        API_OK(meshsync_txn_delete(txn, "other", &(meshsync_path){&key, 1}, NULL, &error));
    }
    API_FAILS(MESHSYNC_E_LIMIT, kit_try_put(table, txn, "a", "x:1 y:2", MESHSYNC_ROW_REPLACE));
    API_OK(kit_try_put(table, txn, "b", "x:1", MESHSYNC_ROW_REPLACE));
    API_OK(meshsync_txn_snapshot(txn, &own, &error));
    assert_string_equal(kit_rows_in(table, own), "b{x:1}");
    meshsync_txn_abort(txn);
}

static void test_a_plain_value_replaces_no_row(void **state)
{
    (void)state;
    const meshsync_value one = meshsync_value_int(1);
    const meshsync_bytes key = meshsync_bytes_of("a");
    const meshsync_path path = {&key, 1};
    kit_put(0, kit_open(0, "x:i8", KIT_CREATE), "a", "x:2");
    sites_meet();
    for (int site = 0; site < 2; site++) {
        API_FAILS(MESHSYNC_E_TYPE, meshsync_put(spaces[site], "t", key, &one, NULL, &error));
        assert_string_equal(ROWS(site), "a{x:2}");
    }
    meshsync_txn *txn = kit_begin(0);
    API_OK(meshsync_txn_delete(txn, "t", &path, NULL, &error));
    API_OK(meshsync_txn_put(txn, "t", &path, &one, NULL, &error));
    kit_commit(txn);
    assert_string_equal(ROWS(0), "a{other}");
}

static void test_objects_are_rows(void **state)
{
    (void)state;
    static const char *const values[] = {"{\"x\":1,\"more\":\"m\"}", "{\"x\":\"no\"}", "[1]"};
    meshsync_table *table = kit_open(0, "x:i8", KIT_CREATE);
    for (size_t i = 0; i < 3; i++) {
        const meshsync_value value = meshsync_value_json(values[i]);
        const char key[] = {(char)('a' + i), '\0'};
        API_OK(meshsync_put(spaces[0], "t", meshsync_bytes_of(key), &value, NULL, &error));
    }
    assert_string_equal(ROWS(0), "a{more:m x:1} b{error} c{other}");
    kit_put(0, table, "a", "x:2");
    assert_string_equal(ROWS(0), "a{more:m x:2} b{error} c{other}");
    kit_put(0, table, "a", "x:2 more:n");
    kit_put(0, table, "b", "x:3");
    kit_put(0, table, "c", "x:4");
    assert_string_equal(ROWS(0), "a{more:n x:2} b{x:3} c{x:4}");
    assert_string_equal(COLUMNS(0), "x:i8");
}

/* ---- Dropping ---- */

static void test_a_dropped_name_is_free(void **state)
{
    (void)state;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_table *old = kit_open(0, "x:i8 y:i8", KIT_CREATE | KIT_BY_COLUMN);
    meshsync_table *other = NULL;
    kit_put(0, old, "a", "x:1");
    API_OK(meshsync_tag_create(spaces[0], "v1", NULL, NULL, NULL, &error));
    drop(0);
    sites_meet();
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_collection_find(spaces[1], "t", &info, &error));
    API_FAILS(MESHSYNC_E_END, meshsync_collection_at(spaces[1], 1, &info, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, kit_try_open(spaces[1], "", 0, &other));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_table_drop(spaces[1], "t", NULL, NULL, &error));
    assert_string_equal(kit_read(1, NULL, "v1", kit_rows_in), "a{x:1}");
    kit_put(1, kit_open(1, "x:str", KIT_CREATE), "b", "x:word");
    sites_meet();
    ALL_SITES_READ(COLUMNS, "x:str");
    assert_int_equal(kit_collection(2).type, MESHSYNC_REGISTER);
    assert_string_equal(kit_read(2, NULL, "v1", kit_columns_in), "x:i8 y:i8");
    assert_string_equal(kit_read(2, NULL, "v1", kit_rows_in), "a{x:1}");
    meshsync_txn *txn = kit_begin(0);
    API_FAILS(MESHSYNC_E_TYPE, kit_try_put(old, txn, "c", "x:1", MESHSYNC_ROW_REPLACE));
    meshsync_txn_abort(txn);
    drop(0);
    kit_put(0, old, "c", "x:2");
    assert_string_equal(COLUMNS(0), "x:i8 y:i8");
    assert_int_equal(kit_collection(0).type, MESHSYNC_MAP);
}

static void test_undoing_a_drop(void **state)
{
    (void)state;
    kit_put(0, kit_open(0, "x:i8 y:str", KIT_CREATE), "a", "x:1");
    for (int i = 0; i < 2; i++) {
        drop(0);
        (void)kit_open(0, "", i == 0 ? KIT_CREATE : KIT_MISSING_OK);
        assert_string_equal(COLUMNS(0), "");
        kit_undo(0, version);
        sites_meet();
        ALL_SITES_READ(ROWS, "a{x:1}");
        ALL_SITES_READ(COLUMNS, "x:i8 y:str");
    }
}

static void test_concurrent_rows_survive_a_drop(void **state)
{
    (void)state;
    meshsync_table *table = kit_open(1, "x:i8 y:str", KIT_CREATE);
    kit_put(1, table, "a", "x:1");
    sites_meet();
    sites_part();
    kit_put(1, table, "b", "x:2");
    drop(0);
    sites_meet();
    ALL_SITES_READ(COLUMNS, "x:i8 y:str");
    kit_write(2, kit_open(2, "", 0), "b", "y:w", MESHSYNC_ROW_UPDATE);
    (void)sites_compact();
    ALL_SITES_READ(ROWS, "b{x:2 y:w}");
}

static int32_t cancel_after_a_commit(void *user, uint32_t permille)
{
    (void)user;
    return permille > 0 ? 1 : 0;
}

static void test_a_large_drop(void **state)
{
    (void)state;
    const meshsync_policy policy = {.size = sizeof policy, .guard_keys = 8500};
    meshsync_drop_options options = {.size = sizeof options, .progress = cancel_after_a_commit};
    const meshsync_value one = meshsync_value_int(1);
    (void)kit_open(0, "x:i8", KIT_CREATE | KIT_BY_COLUMN);
    sites_part();
    meshsync_txn *txn = kit_begin(0);
    for (uint32_t i = 0; i < 9000; i++) {
        const meshsync_bytes parts[] = {{(const uint8_t *)&i, sizeof i}, meshsync_bytes_of("x")};
        API_OK(meshsync_txn_put(txn, "t", &(meshsync_path){parts, 2}, &one, NULL, &error));
    }
    kit_commit(txn);
    API_OK(meshsync_collection_set_policy(spaces[0], "t", &policy, &error));
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_table_drop(spaces[0], "t", NULL, NULL, &error));
    assert_int_equal(kit_collection(0).entries, 9000);
    options.mass = 1;
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_table_drop(spaces[0], "t", &options, NULL, &error));
    assert_in_range(kit_collection(0).entries, 1, 8999);
    options.progress = NULL;
    API_OK(meshsync_table_drop(spaces[0], "t", &options, NULL, &error));
    assert_string_equal(COLUMNS(0), "");
}

static void test_what_each_role_may_do(void **state)
{
    (void)state;
    uint8_t devices[2][MESHSYNC_NODE_ID_BYTES];
    meshsync_table *table = NULL;
    for (int i = 0; i < 2; i++) {
        const uint64_t rights = MESHSYNC_ACTION_READ | (i == 0 ? MESHSYNC_ACTION_WRITE : 0);
        const meshsync_grant grant = {sizeof grant, devices[i], rights, 0, NULL, 0};
        API_OK(meshsync_node_id(nodes[i + 1], devices[i]));
        API_OK(meshsync_access_grant(spaces[0], &grant, &error));
    }
    sites_meet();
    table = kit_open(1, "x:i8 y:i8", KIT_CREATE);
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_table_drop(spaces[1], "t", NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_table_drop_column(table, "y", NULL, NULL, &error));
    sites_meet();
    API_OK(meshsync_collection_create(spaces[2], "t", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error));
    kit_put(1, table, "a", "x:1");
    sites_meet();
    assert_string_equal(kit_read(2, kit_open(2, "y:i8 x:i8", KIT_CREATE), NULL, kit_rows_in),
                        "a{x:1}");
    API_FAILS(MESHSYNC_E_REFUSED, kit_try_open(spaces[2], "z:i8", KIT_CREATE, &table));
}

/* ---- Running out of memory ---- */

static meshsync_status write_and_read(int storage, meshsync_txn *txn)
{
    meshsync_table *table = NULL;
    meshsync_snapshot *own = NULL;
    meshsync_table_row row = {.size = sizeof row};
    meshsync_status status = kit_try_open(spaces[0], "x:i8 z:list[i8]", storage, &table);
    status =
        status == MESHSYNC_OK ? kit_try_put(table, txn, "a", "x:2", MESHSYNC_ROW_REPLACE) : status;
    status = status == MESHSYNC_OK ? meshsync_txn_snapshot(txn, &own, &error) : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_table_get(table, own, meshsync_bytes_of("a"), &row, &error);
    }
    meshsync_table_close(table);
    return status;
}

static void test_allocation_failures(void **state)
{
    (void)state;
    struct msy_alloc *alloc = &api_own(nodes[0])->alloc;
    for (int storage = 0; storage <= KIT_BY_COLUMN; storage += KIT_BY_COLUMN) {
        meshsync_table *table = kit_open(0, "x:i8 y:str", KIT_CREATE | storage);
        meshsync_status status = MESHSYNC_E_NO_MEMORY;
        uint64_t at = 0;
        while (status != MESHSYNC_OK) {
            kit_put(0, table, "a", "x:1 y:w");
            meshsync_txn *txn = kit_begin(0);
            alloc->fail_at = ++at;
            status = write_and_read(storage, txn);
            alloc->fail_at = 0;
            assert_true(status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY);
            kit_commit(txn);
            const char *rows = ROWS(0);
            assert_true(strcmp(rows, "a{x:2 y:w}") == 0 ||
                        (status != MESHSYNC_OK && strcmp(rows, "a{x:1 y:w}") == 0));
        }
        assert_true(at > 20);
        drop(0);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_sites_match_columns_by_name),
        TEST(test_a_layout_is_recorded_once),
        TEST(test_an_abort_leaves_no_trace),
        TEST(test_layouts_outlive_their_first_rows),
        TEST(test_layouts_outlive_a_revoked_author),
        TEST(test_past_versions_have_their_own_columns),
        TEST(test_a_look_changes_nothing),
        TEST(test_a_later_look_keeps_the_settings),
        TEST(test_fields_in_a_register),
        TEST(test_values_in_a_map),
        TEST(test_a_handle_keeps_the_names_that_it_declares),
        TEST(test_clashes_lose_nothing),
        TEST(test_keys_that_clash),
        TEST(test_an_older_handle_keeps_new_columns),
        TEST(test_an_older_handle_keeps_new_fields),
        TEST(test_fields_merge_and_expire_together),
        TEST(test_a_row_is_never_split),
        TEST(test_a_plain_value_replaces_no_row),
        TEST(test_objects_are_rows),
        TEST(test_a_dropped_name_is_free),
        TEST(test_undoing_a_drop),
        TEST(test_concurrent_rows_survive_a_drop),
        TEST(test_a_large_drop),
        TEST(test_what_each_role_may_do),
        TEST(test_allocation_failures),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
