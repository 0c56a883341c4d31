/* SPDX-License-Identifier: Apache-2.0 */
/* Shows that similar versions share their bytes, and stay readable through every kind of upkeep. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "unit/content_store/store_kit.h"

enum { VERSIONS = 5, BASE_BYTES = 1100000, APPEND_BYTES = 3000 };

static struct msy_content_root roots[VERSIONS];

static meshsync_bytes version(size_t index)
{
    return store_sample(1, BASE_BYTES + index * APPEND_BYTES);
}

static meshsync_status split_all(struct msy_cstore *store)
{
    struct msy_content_root finished;
    meshsync_status status = MESHSYNC_OK;
    for (int i = 0; i < 1000 && status == MESHSYNC_OK; i++) {
        status = msy_cstore_split(store, &finished);
    }
    OK(msy_cstore_sync(store, NULL));
    return status;
}

static struct msy_content_root put(struct msy_cstore *store, const char *key, meshsync_bytes bytes)
{
    const struct msy_content_root root = store_add(store, bytes);
    store_now_ms++;
    (void)store_use(store, key, &root);
    store_now_ms++;
    return root;
}

static struct msy_cstore *open_with_log(uint64_t bytes_max)
{
    struct msy_cstore *store = store_open("a", bytes_max);
    for (size_t i = 0; i < VERSIONS; i++) {
        roots[i] = put(store, "log", version(i));
    }
    (void)store_use(store, "log", NULL);
    OK(msy_cstore_sync(store, NULL));
    return store;
}

static void expect_versions(struct msy_cstore *store, size_t first, size_t end)
{
    for (size_t i = first; i < end; i++) {
        assert_true(store_info(store, roots[i]).is_stored);
        OK(store_read(store, roots[i], version(i)));
    }
}

static void versions_survive_crashes_rebuilding_and_conversion(void **state)
{
    static const uint8_t key[32] = {7};
    struct msy_content_root finished;
    struct msy_cstore *store = open_with_log(0);
    (void)state;
    for (int round = 0; round < 6; round++) {
        for (int step = 0; step <= round / 2; step++) {
            OK(msy_cstore_split(store, &finished));
        }
        OK(round % 2 == 0 ? MESHSYNC_OK : msy_cstore_sync(store, NULL));
        msy_cstore_abandon(store);
        store = store_open("a", 0);
    }
    assert_int_equal(split_all(store), MESHSYNC_E_END);
    assert_in_range(store_tree_bytes(store_path("a/data")), BASE_BYTES, BASE_BYTES * 5 / 4);
    OK(msy_cstore_remove(store, &roots[0]));
    const uint64_t bytes = store_totals(store).disk_bytes;
    msy_cstore_close(store);
    store_convert("a", "b", store_key == NULL ? key : NULL);
    OK(msy_cstore_destroy(store_path("b/index"), NULL));
    store = store_open("b", 0);
    assert_int_equal(store_totals(store).disk_bytes, bytes);
    assert_false(store_info(store, roots[0]).is_complete);
    expect_versions(store, 1, VERSIONS);
    for (size_t i = 1; i < VERSIONS; i++) {
        OK(msy_cstore_remove(store, &roots[i]));
    }
    assert_int_equal(store_totals(store).disk_bytes, 0);
    msy_cstore_close(store);
    assert_int_equal(store_tree_bytes(store_path("b/data")), 0);
}

static void erasure_destroys_the_bytes_that_no_other_version_has(void **state)
{
    struct msy_cstore *store = open_with_log(0);
    (void)state;
    assert_int_equal(split_all(store), MESHSYNC_E_END);
    for (size_t i = VERSIONS - 1; i > 0; i--) {
        const meshsync_bytes secret = {version(i).data + version(i).len - 100, 100};
        assert_true(store_tree_has(store_path("a"), secret));
        OK(msy_cstore_erase(store, &roots[i], store_now_ms));
        OK(msy_cstore_sync(store, NULL));
        assert_false(store_tree_has(store_path("a"), secret));
        expect_versions(store, i - 1, i);
    }
    msy_cstore_close(store);
}

static void fetching_one_version_repairs_the_shared_pieces(void **state)
{
    struct msy_cstore *store = open_with_log(0);
    (void)state;
    assert_int_equal(split_all(store), MESHSYNC_E_END);
    store_write_file(store_first_match("a/data/*.part"), 300000, store_sample(2, 10));
    assert_int_equal(store_read(store, roots[0], version(0)), MESHSYNC_E_NOT_FOUND);
    assert_int_equal(store_read(store, roots[1], version(1)), MESHSYNC_E_NOT_FOUND);
    assert_false(store_info(store, roots[1]).is_complete);
    OK(store_fetch(store, store_add(store_peer, version(0)), 0, roots[0].size));
    OK(store_read(store, roots[1], version(1)));
    expect_versions(store, 0, 3);
    msy_cstore_close(store);
}

static void large_sparse_versions_share_around_edits(void **state)
{
    const size_t len = 11 * (size_t)MIB;
    uint8_t *data = test_malloc(len);
    struct msy_cstore *store = store_open("a", 0);
    (void)state;
    memcpy(data, store_sample(1, len).data, len);
    memset(data + MIB, 0, MIB);
    for (size_t i = 0; i < 2; i++) {
        data[len / 2]++;
        roots[i] = put(store, "image", msy_bytes(data, len));
    }
    (void)store_use(store, "image", NULL);
    OK(msy_cstore_hold(store, &roots[0]));
    assert_int_equal(split_all(store), MESHSYNC_E_BUSY);
    assert_false(store_info(store, roots[0]).is_split);
    msy_cstore_release(store, &roots[0]);
    assert_int_equal(split_all(store), MESHSYNC_E_END);
    assert_true(store_tree_bytes(store_path("a/data")) < len);
    OK(msy_cstore_remove(store, &roots[0]));
    msy_cstore_close(store);
    OK(msy_cstore_destroy(store_path("a/index"), NULL));
    store = store_open("a", 0);
    OK(store_read(store, roots[1], msy_bytes(data, len)));
    msy_cstore_close(store);
    test_free(data);
}

static void rewritten_files_are_not_copied_and_yield_to_deleted_ones(void **state)
{
    struct msy_cstore *store = open_with_log(8 * (uint64_t)MIB);
    struct msy_content_root previous = roots[0];
    uint8_t *data = test_malloc(BASE_BYTES);
    (void)state;
    assert_int_equal(split_all(store), MESHSYNC_E_END);
    for (size_t i = 0; i < VERSIONS; i++) {
        OK(msy_cstore_demote(store, &roots[i]));
    }
    assert_true(store_totals(store).kept_bytes < 10000);
    for (int i = 1; i < 10; i++) {
        memset(data, i, BASE_BYTES);
        const struct msy_content_root root = put(store, "model", msy_bytes(data, BASE_BYTES));
        OK(msy_cstore_demote(store, &previous));
        previous = root;
        assert_int_equal(split_all(store), MESHSYNC_E_END);
    }
    assert_int_equal(store_totals(store).splits, VERSIONS);
    expect_versions(store, VERSIONS - 1, VERSIONS);
    (void)put(store, "large", store_sample(2, 13 * (size_t)MIB / 2));
    assert_false(store_info(store, roots[VERSIONS - 1]).is_complete);
    msy_cstore_close(store);
    test_free(data);
}

static void versions_stay_whole_without_room_for_pieces(void **state)
{
    struct msy_cstore *store = open_with_log(6000000);
    (void)state;
    assert_int_equal(split_all(store), MESHSYNC_E_END);
    assert_int_equal(store_totals(store).splits, 0);
    store_check(store);
    msy_cstore_close(store);
}

/* The kept store has two split versions of one key. Never write it again. */
static void the_kept_pieces_open(void **state)
{
    static uint8_t data[420000];
    char command[1000];
    (void)state;
    memset(data, 'x', sizeof data);
    (void)snprintf(command, sizeof command, "tar -xzf tests/vectors/%s -C '%s'",
                   "contents-pieces-1.tar.gz", store_path(""));
    OK(system(command)); /* NOLINT(cert-env33-c): the test's own paths. */
    for (size_t i = 0; i < 2; i++) {
        const meshsync_bytes bytes = {data, sizeof data - i * 1000};
        const struct msy_content_root root = store_add(store_peer, bytes);
        struct msy_cstore *store = store_open("kept", 0);
        assert_true(store_info(store, root).is_split);
        OK(store_read(store, root, bytes));
        msy_cstore_close(store);
        OK(msy_cstore_destroy(store_path("kept/index"), NULL));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        STORE_TESTS(versions_survive_crashes_rebuilding_and_conversion),
        STORE_TEST(erasure_destroys_the_bytes_that_no_other_version_has),
        STORE_TESTS(fetching_one_version_repairs_the_shared_pieces),
        STORE_TEST(large_sparse_versions_share_around_edits),
        STORE_TEST(rewritten_files_are_not_copied_and_yield_to_deleted_ones),
        STORE_TEST(versions_stay_whole_without_room_for_pieces),
        STORE_TEST(the_kept_pieces_open),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
