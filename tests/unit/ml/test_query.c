/* SPDX-License-Identifier: Apache-2.0 */
/* Tests query views against a model, and the bounds that each vector kernel gives. */
#include "unit/api/api_kit.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "ml/query/view.h"
#include "node/common.h"

enum { ROWS = 600, LENGTH_MAX = 1536 };

static char folder[API_PATH_BYTES_MAX];
static meshsync_node *node;
static meshsync_space *space;
static meshsync_table *table;
static meshsync_error error;
static int rows = 30;   /* Writes go to the rows below this. */
static int model[ROWS]; /* The column "n" of each row, or 0 if the row is absent. */

static _Thread_local int countdown; /* If positive, the allocation that brings it to 0 fails. */

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names. */
void *__real_malloc(size_t size), *__wrap_malloc(size_t size);
void *__real_calloc(size_t count, size_t size), *__wrap_calloc(size_t count, size_t size);
void *__real_realloc(void *old, size_t size), *__wrap_realloc(void *old, size_t size);

void *__wrap_malloc(size_t size)
{
    return countdown > 0 && --countdown == 0 ? NULL : __real_malloc(size);
}

void *__wrap_calloc(size_t count, size_t size)
{
    return countdown > 0 && --countdown == 0 ? NULL : __real_calloc(count, size);
}

void *__wrap_realloc(void *old, size_t size)
{
    return countdown > 0 && --countdown == 0 ? NULL : __real_realloc(old, size);
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static int draw(int below)
{
    static uint64_t state = 1;
    state = state * 6364136223846793005u + 1442695040888963407u;
    return (int)(state >> 33) % below;
}

static meshsync_bytes key_of(int row)
{
    static char key[32];
    (void)snprintf(key, sizeof key, row % 2 != 0 ? "%03d" : "%03d is not stored inline", row);
    return meshsync_bytes_of(key);
}

static void change(int count)
{
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int i = 0; i < count; i++) {
        const int row = draw(rows);
        model[row] = draw(8);
        const float vector[] = {(float)row, 0};
        const meshsync_cell cells[] = {meshsync_cell_int("n", model[row]),
                                       meshsync_cell_vector("v", MESHSYNC_KIND_F4, vector, 2)};
        const meshsync_table_write write = {
            .size = sizeof write, .key = key_of(row), .cells = cells, .cells_count = 2};
        const meshsync_path path = {&write.key, 1};
        API_OK(model[row] != 0 ? meshsync_table_put(table, txn, &write, &error)
                               : meshsync_txn_delete(txn, "rows", &path, NULL, &error));
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static int table_open(void **state)
{
    const meshsync_column columns[] = {
        {"n", {.kind = MESHSYNC_KIND_I8}},
        {"v", {.kind = MESHSYNC_KIND_F4, .dims_count = 1, .shape = {2}}}};
    const meshsync_table_options options = {
        .size = sizeof options, .columns = columns, .columns_count = 2, .create = 1};
    (void)state;
    api_folder(folder);
    node = api_open(folder);
    space = api_space(node);
    API_OK(meshsync_table_open(space, "rows", &options, &table, &error));
    change(rows);
    return 0;
}

static int table_close(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

/* A row's distance from the origin is its number, so both kinds of query have the same order. */
static void check(meshsync_query_view *view, meshsync_snapshot *snapshot, bool searches)
{
    const double origin[4] = {0};
    const meshsync_cell value = meshsync_cell_int(NULL, 1 + draw(7));
    const meshsync_filter filter = {"n", &value, 1, MESHSYNC_AT_LEAST, 0};
    const meshsync_query query = {.size = sizeof query, .filters = &filter, .filters_count = 1};
    const meshsync_search search = {sizeof search, "v", origin, 2, 20, MESHSYNC_DISTANCE_L2, 0, 2};
    meshsync_matches found = {.size = sizeof found};
    size_t count = 0;
    const bool may_fail = countdown > 0;
    const meshsync_status status =
        searches ? meshsync_query_nearest(view, snapshot, &query, &search, &found, &error)
                 : meshsync_query_find(view, snapshot, &query, &found, &error);
    if (may_fail && countdown == 0 && status == MESHSYNC_E_NO_MEMORY) {
        return;
    }
    API_OK(status);
    for (int row = 0; row < ROWS && (!searches || count < search.k); row++) {
        if (model[row] >= value.integer) {
            assert_true(count < found.count);
            const meshsync_match match = found.items[count++];
            assert_true(msy_bytes_equal(match.key, key_of(row)));
            assert_true(match.distance == (searches ? row : 0));
        }
    }
    assert_int_equal(found.count, searches ? 2 * count : count);
}

static void test_views_follow_writes(void **state)
{
    const meshsync_query_options small = {.size = sizeof small, .bytes_max = 1};
    meshsync_query_view *views[2];
    (void)state;
    rows = ROWS;
    change(rows);
    API_OK(meshsync_query_open(space, "rows", NULL, &views[0], &error));
    API_OK(meshsync_query_open(space, "rows", &small, &views[1], &error));
    for (int round = 0; round < 20; round++) {
        meshsync_snapshot *snapshot = NULL;
        change(1 + draw(60));
        API_OK(meshsync_snapshot_open(space, &snapshot, &error));
        if (round == 3) {
            API_OK(meshsync_query_index(views[0], snapshot, "n", &error));
            API_FAILS(MESHSYNC_E_LIMIT, meshsync_query_index(views[1], snapshot, "n", &error));
        }
        for (int i = 0; i < 4; i++) {
            check(views[i / 2], snapshot, i % 2 != 0);
        }
        meshsync_snapshot_close(snapshot);
    }
    const meshsync_bytes key = key_of(0);
    const meshsync_path path = {&key, 1};
    const meshsync_erasure erasure = {sizeof erasure, "rows", &path, 1, NULL, 0};
    meshsync_query_purge(views[0]);
    assert_true(msy_rows_bytes(views[0]) > 0);
    API_OK(meshsync_erase(space, &erasure, NULL, &error));
    model[0] = 0;
    meshsync_query_purge(views[0]);
    assert_int_equal(msy_rows_bytes(views[0]), 0);
    meshsync_query_close(views[0]);
    meshsync_query_close(views[1]);
}

/* Fails one allocation while a view is filled, indexed and moved to a transaction and back. Returns
 * false if there are fewer allocations. */
static bool fail_allocation(int number, uint64_t bytes_max, meshsync_snapshot *before,
                            meshsync_snapshot *now)
{
    const meshsync_query_options options = {.size = sizeof options, .bytes_max = bytes_max};
    meshsync_query_view *view = NULL;
    countdown = number;
    meshsync_status status = meshsync_query_open(space, "rows", &options, &view, &error);
    if (status == MESHSYNC_OK) {
        check(view, now, true);
        status = bytes_max == 0 ? meshsync_query_index(view, before, "n", &error) : status;
        check(view, now, false);
    }
    const bool failed = countdown == 0;
    countdown = 0;
    assert_true(status == MESHSYNC_OK || (failed && status == MESHSYNC_E_NO_MEMORY));
    if (view != NULL) {
        check(view, now, false);
        check(view, now, true);
    }
    meshsync_query_close(view);
    return failed;
}

static void test_a_view_survives_each_failed_allocation(void **state)
{
    (void)state;
    for (uint64_t bytes_max = 0; bytes_max < 2; bytes_max++) {
        int number = 0;
        for (bool failed = true; failed;) {
            meshsync_txn *txn = NULL;
            meshsync_snapshot *before = NULL, *now = NULL;
            const meshsync_bytes key = key_of(2 * draw(rows / 2));
            API_OK(meshsync_txn_begin(space, &txn, &error));
            API_OK(meshsync_txn_delete(txn, "rows", &(meshsync_path){&key, 1}, NULL, &error));
            API_OK(meshsync_txn_snapshot(txn, &before, &error));
            change(3);
            API_OK(meshsync_snapshot_open(space, &now, &error));
            failed = fail_allocation(++number, bytes_max, before, now);
            meshsync_snapshot_close(now);
            meshsync_txn_abort(txn);
        }
        assert_true(number > 20);
    }
}

/* Removes the table's last leaf from the store, but not from the digest. Returns its space. */
static uint32_t lose_last_row(struct msy_store *store)
{
    struct msy_store_txn *txn = NULL;
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key, value;
    uint8_t copy[MSY_KEY_BYTES_MAX];
    API_OK(msy_store_begin(store, MSY_TXN_WRITE, &txn));
    API_OK(msy_store_iter_open(txn, MSY_TABLE_STATE, &iter));
    API_OK(msy_store_seek_before(iter, msy_bytes(NULL, 0), &key, &value));
    key.data = memcpy(copy, key.data, key.len);
    msy_store_iter_close(iter);
    API_OK(msy_store_del(txn, MSY_TABLE_STATE, key));
    API_OK(msy_store_commit(txn));
    return msy_get_be32(copy);
}

static void test_a_view_follows_a_repair_during_writes(void **state)
{
    struct msy_store *store = api_own(node)->store;
    meshsync_query_view *view = NULL;
    meshsync_matches found = {.size = sizeof found};
    meshsync_table_row row = {.size = sizeof row};
    const time_t deadline = time(NULL) + 120;
    int last = ROWS - 1;
    (void)state;
    while (model[last] == 0) {
        last--;
    }
    rows = last; /* The writes leave that row alone. */
    const uint32_t number = lose_last_row(store);
    API_OK(meshsync_query_open(space, "rows", NULL, &view, &error));
    for (bool first = true, repaired = false; !repaired; first = false) {
        meshsync_snapshot *snapshot = NULL;
        change(1);
        API_OK(meshsync_snapshot_open(space, &snapshot, &error));
        repaired = meshsync_table_get(table, snapshot, key_of(last), &row, NULL) == MESHSYNC_OK;
        API_OK(meshsync_query_find(view, snapshot, NULL, &found, &error));
        assert_int_equal(msy_bytes_equal(found.items[found.count - 1].key, key_of(last)), repaired);
        meshsync_snapshot_close(snapshot);
        assert_true(time(NULL) < deadline);
        if (first) {
            assert_false(repaired);
            msy_store_flag_space(store, number);
        }
        api_let_on(); /* The writes must not outrun the repair. */
    }
    meshsync_query_close(view);
}

static void test_malformed_filters_are_refused(void **state)
{
    const meshsync_cell one = meshsync_cell_int(NULL, 1);
    const meshsync_cell text = {.type.kind = MESHSYNC_KIND_STR, .bytes.len = 3};
    const meshsync_filter filters[] = {{NULL, &one, 1, 0, 0}, {"n", NULL, 1, 0, 0},
                                       {"n", &one, 1, 6, 0},  {"n", &one, 0, 1, 0},
                                       {"n", &one, 1, 0, 1},  {"key", &text, 1, 0, 0}};
    meshsync_query_view *view = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_matches found = {.size = sizeof found};
    (void)state;
    API_FAILS(MESHSYNC_E_NOT_FOUND, meshsync_query_open(space, "absent", NULL, &view, &error));
    API_OK(meshsync_query_open(space, "rows", NULL, &view, &error));
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    for (size_t i = 0; i < sizeof filters / sizeof *filters; i++) {
        const meshsync_query query = {
            .size = sizeof query, .filters = &filters[i], .filters_count = 1};
        API_FAILS(MESHSYNC_E_INVALID, meshsync_query_find(view, snapshot, &query, &found, &error));
        check(view, snapshot, false);
    }
    meshsync_snapshot_close(snapshot);
    meshsync_query_close(view);
}

static void test_bounds_enclose_the_distance(void **state)
{
    static double wanted[LENGTH_MAX], stored[LENGTH_MAX], scratch[LENGTH_MAX];
    (void)state;
    for (int round = 0; round < 3000; round++) {
        const uint32_t length = round % 101 == 0 ? LENGTH_MAX : 1 + (uint32_t)draw(40);
        const double scale = pow(10, draw(200) - 100), apart = pow(10, draw(16) - 8);
        double squares = 0, low = 0, high = 0;
        for (size_t i = 0; i < length; i++) {
            wanted[i] = (draw(2000) - 999.5) * scale;
            stored[i] = wanted[i] + (draw(2000) - 999.25) * scale * apart;
            squares += stored[i] * stored[i];
        }
        const meshsync_search search = {.vector = wanted, .length = length, .metric = round % 3};
        const meshsync_cell cell = meshsync_cell_vector("v", MESHSYNC_KIND_F8, stored, length);
        struct msy_sketch *sketch = calloc(1, msy_sketch_bytes(length));
        struct msy_probe probe;
        msy_sketch_make(&cell, length, scratch, sketch);
        API_OK(msy_probe_init(&probe, &search, round % 2 != 0, &error));
        assert_true(msy_probe_bound(&probe, sketch, &low, &high));
        const double distance = msy_probe_distance(&probe, stored, squares);
        const double bounded = search.metric == MESHSYNC_DISTANCE_COSINE ? sqrt(2 * distance)
                                                                         : distance * probe.inverse;
        assert_true(low <= bounded && bounded <= high);
        assert_true(search.metric != MESHSYNC_DISTANCE_COSINE || high - low < 1e-3);
        msy_probe_fini(&probe);
        free(sketch);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_view_survives_each_failed_allocation),
        cmocka_unit_test(test_a_view_follows_a_repair_during_writes),
        cmocka_unit_test(test_views_follow_writes),
        cmocka_unit_test(test_malformed_filters_are_refused),
        cmocka_unit_test(test_bounds_enclose_the_distance),
    };
    return cmocka_run_group_tests(tests, table_open, table_close);
}
