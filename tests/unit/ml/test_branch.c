/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the C interface of branches: interruptions, racing writes, and tags made by hand. */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>

#include <meshsync/branch.h>

/* Enough for two commits, with a poll after the first. */
enum { KEYS = 4200, VALUE_BYTES = 1000 };

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static meshsync_error error;
static meshsync_branch_report report = {.size = sizeof report};

static void put(const char *collection, const char *key, int64_t number)
{
    const meshsync_value value = meshsync_value_int(number);
    API_OK(meshsync_put(space, collection, meshsync_bytes_of(key), &value, NULL, &error));
}

static void fill(const char *collection, const char *prefix)
{
    static const uint8_t bytes[VALUE_BYTES];
    const meshsync_value value = meshsync_value_bytes(bytes, sizeof bytes);
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int i = 0; i < KEYS; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "%s%d", prefix, i);
        const meshsync_bytes part = meshsync_bytes_of(key);
        API_OK(meshsync_txn_put(txn, collection, &(meshsync_path){&part, 1}, &value, NULL, &error));
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static uint64_t entries(const char *collection)
{
    meshsync_collection_info info = {.size = sizeof info};
    API_OK(meshsync_collection_find(space, collection, &info, &error));
    return info.entries;
}

static int branch_open(void **state)
{
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    API_OK(meshsync_collection_create(space, "rows", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                      &error));
    return 0;
}

static int branch_close(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

static int32_t cancel_above(void *count)
{
    return entries("rows") + entries("b") > *(uint64_t *)count;
}

static void test_interruptions(void **state)
{
    uint64_t count = KEYS;
    const meshsync_branch_options copy = {
        .size = sizeof copy, .interrupt = cancel_above, .user = &count};
    const meshsync_branch_merge_options merge = {
        .size = sizeof merge, .interrupt = cancel_above, .user = &count};
    (void)state;
    fill("rows", "old");
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_branch_create(space, "rows", "b", &copy, &error));
    assert_in_range(entries("b"), 1, KEYS - 1);
    API_FAILS(MESHSYNC_E_STATE, meshsync_branch_merge(space, "b", NULL, &report, &error));
    put("rows", "old0", 1);
    API_OK(meshsync_branch_create(space, "rows", "b", NULL, &error));
    fill("b", "new");
    count = (uint64_t)3 * KEYS;
    API_FAILS(MESHSYNC_E_CANCELLED, meshsync_branch_merge(space, "b", &merge, &report, &error));
    API_OK(meshsync_branch_merge(space, "b", NULL, &report, &error));
    assert_true(report.changes > 0 && report.skipped > 0);
    assert_int_equal(entries("rows"), 2 * KEYS);
}

static int32_t write_to_the_copy(void *written)
{
    meshsync_collection_info info = {.size = sizeof info};
    if (!*(bool *)written && meshsync_collection_find(space, "b", &info, NULL) == MESHSYNC_OK) {
        put("b", "early", 1);
        *(bool *)written = true;
    }
    return 0;
}

static void test_a_write_during_the_copy_is_not_taken_for_the_base(void **state)
{
    bool written = false;
    const meshsync_branch_options copy = {
        .size = sizeof copy, .interrupt = write_to_the_copy, .user = &written};
    (void)state;
    fill("rows", "old");
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_branch_create(space, "rows", "b", &copy, &error));
    assert_int_equal(entries("b"), KEYS + 1);
    API_FAILS(MESHSYNC_E_STATE, meshsync_branch_merge(space, "b", NULL, &report, &error));
    API_FAILS(MESHSYNC_E_EXISTS, meshsync_branch_create(space, "rows", "b", NULL, &error));
    API_OK(meshsync_branch_delete(space, "b", &error));
    API_OK(meshsync_branch_create(space, "rows", "b", NULL, &error));
}

static int32_t write_meanwhile(void *user, const meshsync_path *path)
{
    (void)user;
    assert_memory_equal(path->parts[0].data, "k", 1);
    put("rows", "j", 3);
    return 0;
}

static void test_a_racing_write_is_not_overwritten(void **state)
{
    const meshsync_branch_merge_options options = {
        .size = sizeof options, .prefer = MESHSYNC_PREFER_BRANCH, .conflict = write_meanwhile};
    (void)state;
    API_OK(meshsync_branch_create(space, "rows", "b", NULL, &error));
    put("b", "j", 1);
    put("b", "k", 1);
    put("rows", "k", 2);
    API_FAILS(MESHSYNC_E_BUSY, meshsync_branch_merge(space, "b", &options, &report, &error));
    API_FAILS(MESHSYNC_E_CONFLICT, meshsync_branch_merge(space, "b", NULL, &report, &error));
    assert_int_equal(report.conflicts, 2);
}

static void test_fields(void **state)
{
    meshsync_field fields[] = {{sizeof *fields, "a", "f8"}, {sizeof *fields, "b", "str"}};
    (void)state;
    API_OK(meshsync_collection_set_fields(space, "rows", fields, 1, &error));
    API_OK(meshsync_branch_create(space, "rows", "b", NULL, &error));
    API_OK(meshsync_branch_create(space, "rows", "other", NULL, &error));
    API_OK(meshsync_collection_set_fields(space, "b", fields, 2, &error));
    fields[1].name[0] = 'c';
    API_OK(meshsync_collection_set_fields(space, "other", fields, 2, &error));
    API_OK(meshsync_branch_merge(space, "b", NULL, &report, &error));
    API_FAILS(MESHSYNC_E_TYPE, meshsync_branch_merge(space, "other", NULL, &report, &error));
}

static void put_cell(const char *name, const char *key, meshsync_cell cell)
{
    const meshsync_column column = {cell.name, cell.type};
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = &column,
                                            .columns_count = 1,
                                            .create = 1,
                                            .by_column = 1,
                                            .widen = 1};
    const meshsync_table_write row = {
        .size = sizeof row, .key = meshsync_bytes_of(key), .cells = &cell, .cells_count = 1};
    meshsync_table *table = NULL;
    meshsync_txn *txn = NULL;
    /* As in a space that was upgraded to version 4. */
    API_OK(
        meshsync_collection_ensure(space, name, MESHSYNC_MAP, MESHSYNC_VIEW_LWW, NULL, 0, &error));
    API_OK(meshsync_table_open(space, name, &options, &table, &error));
    API_OK(meshsync_txn_begin(space, &txn, &error));
    API_OK(meshsync_table_put(table, txn, &row, &error));
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    meshsync_table_close(table);
}

static void test_columns(void **state)
{
    (void)state;
    put_cell("typed", "j", meshsync_cell_int("n", 1));
    put_cell("typed", "k", meshsync_cell_int("n", 1));
    API_OK(meshsync_branch_create(space, "typed", "b", NULL, &error));
    put_cell("typed", "k", meshsync_cell_int("n", 2));
    put_cell("b", "k", meshsync_cell_float("n", 2));
    put_cell("b", "k", meshsync_cell_string("s", "text"));
    API_OK(meshsync_delete(space, "b", meshsync_bytes_of("j"), NULL, &error));
    API_FAILS(MESHSYNC_E_REFUSED, meshsync_branch_delete(space, "b", &error));
    API_OK(meshsync_branch_merge(space, "b", NULL, &report, &error));
    assert_true(report.changes == 2 && report.skipped == 1);
    API_OK(meshsync_branch_delete(space, "b", &error));
    API_OK(meshsync_branch_create(space, "typed", "b", NULL, &error));
    put_cell("b", "j", meshsync_cell_int("n", 1));
    API_OK(meshsync_branch_delete_anyway(space, "b", &error));
}

/* The first two tags are kept samples of the format. */
static void test_tags_made_by_hand(void **state)
{
    static const char *const tags[][2] = {{"a.base", "branch of rows"}, {"b.part", "branch of a"},
                                          {".base", "branch of rows"},  {"x.base", "branch of x"},
                                          {"y.base", "branch of "},     {"z.base", "other"}};
    meshsync_branch branch = {.size = sizeof branch};
    (void)state;
    for (size_t i = 0; i < sizeof tags / sizeof *tags; i++) {
        API_OK(meshsync_tag_create(space, tags[i][0], NULL, tags[i][1], NULL, &error));
    }
    API_OK(meshsync_branch_next(space, "rows", &branch, &error));
    assert_true(strcmp(branch.name, "a") == 0 && branch.complete == 1);
    API_OK(meshsync_branch_next(space, "rows", &branch, &error));
    assert_true(strcmp(branch.source, "a") == 0 && branch.complete == 0);
    API_FAILS(MESHSYNC_E_END, meshsync_branch_next(space, "rows", &branch, &error));
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_branch_merge(space, "a", NULL, &report, &error));
    API_OK(meshsync_branch_delete(space, "b", &error));
    API_OK(meshsync_branch_delete(space, "a", &error));
}

static void test_bad_arguments(void **state)
{
    const meshsync_branch_merge_options options = {.size = sizeof options, .prefer = 3};
    (void)state;
    API_FAILS(MESHSYNC_E_INVALID, meshsync_branch_create(NULL, "rows", "b", NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_branch_create(space, NULL, "b", NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_branch_create(space, "rows", "\xff", NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_branch_merge(space, "b", &options, &report, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_branch_merge(space, "b", NULL, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_branch_delete(space, NULL, &error));
    API_FAILS(MESHSYNC_E_INVALID, meshsync_branch_next(space, NULL, NULL, &error));
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, branch_open, branch_close)

int main(void)
{
    const struct CMUnitTest tests[] = {CASE(test_interruptions),
                                       CASE(test_a_write_during_the_copy_is_not_taken_for_the_base),
                                       CASE(test_a_racing_write_is_not_overwritten),
                                       CASE(test_fields),
                                       CASE(test_columns),
                                       CASE(test_tags_made_by_hand),
                                       CASE(test_bad_arguments)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
