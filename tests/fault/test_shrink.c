/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that shrinking a store frees disk space and changes nothing else, that it is refused while
 * the store is open, and that a power loss or kill at any step loses nothing. The same goes for a
 * power loss or kill during a migration.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "encrypted.h"
#include "fault/disk.h"
#include "leaf/control.h"
#include "tries.h"

enum { LARGE_BYTES = 100000, LARGE_COUNT = 12, STATES_AT_EACH_PLACE = 8 };

static struct stat stat_of(const char *folder, const char *name)
{
    char path[API_PATH_BYTES_MAX];
    struct stat found = {0};
    api_join(path, folder, name);
    (void)stat(path, &found); /* Zeros: there is none. */
    return found;
}

/* An open node whose file is mostly free pages, and whose last commit is only in the journal. */
static meshsync_node *hollow_node(const char *folder, meshsync_digest *digest)
{
    static char large[LARGE_BYTES];
    meshsync_error error = {0};
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    memset(large, 'x', sizeof large - 1);
    for (int i = 0; i < LARGE_COUNT; i++) {
        api_put(space, "key", large);
    }
    api_put(space, "key", "small");
    API_OK(meshsync_space_compact(space, NULL, NULL, &error));
    api_put(space, "key", "last");
    *digest = (meshsync_digest){.size = sizeof *digest};
    API_OK(meshsync_space_digest(space, digest, &error));
    return node;
}

static void assert_whole(const char *folder, const meshsync_digest *expected)
{
    meshsync_error error = {0};
    meshsync_digest digest = {.size = sizeof digest};
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_space *space = NULL;
    meshsync_node *node = api_open(folder);
    API_OK(meshsync_space_find(node, "s", &space, &error));
    API_OK(meshsync_space_digest(space, &digest, &error));
    assert_memory_equal(digest.digest, expected->digest, sizeof digest.digest);
    api_put(space, "key", "goes on");
    API_OK(meshsync_space_verify(space, &report, &error));
    API_OK(meshsync_node_close(node));
    assert_int_equal(stat_of(folder, "new.mdb").st_ino, 0);
}

static void test_disk_comes_back_once_nobody_has_it_open(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char data[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_digest digest;
    uint64_t freed = 0;
    (void)state;
    api_folder(folder);
    API_FAILS(MESHSYNC_E_NOT_FOUND, test_shrink(folder, NULL, &error));
    assert_int_equal(stat_of(folder, "data.mdb").st_ino, 0);
    meshsync_node *node = hollow_node(folder, &digest);
    API_FAILS(MESHSYNC_E_STORE_LOCKED, test_shrink(folder, NULL, &error));
    API_OK(meshsync_node_close(node));
    meshsync_options options = api_options(folder);
    options.mode = MESHSYNC_MODE_READ;
    API_OK(meshsync_node_open(&options, &node, &error));
    API_FAILS(MESHSYNC_E_STORE_LOCKED, test_shrink(folder, NULL, &error));
    API_OK(meshsync_node_close(node));
    api_join(data, folder, "data.mdb");
    assert_int_equal(chmod(data, 0640), 0);
    const struct stat before = stat_of(folder, "data.mdb");
    API_OK(test_shrink(folder, &freed, &error));
    const struct stat after = stat_of(folder, "data.mdb");
    assert_true(freed > (uint64_t)LARGE_BYTES * LARGE_COUNT);
    assert_int_equal(freed, before.st_size - after.st_size);
    assert_int_equal(after.st_mode, before.st_mode);
    API_OK(meshsync_node_open(&options, &node, &error)); /* A reader may come first. */
    API_OK(meshsync_node_close(node));
    assert_whole(folder, &digest);
    api_remove(folder);
}

static void test_a_link_stays_a_link(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    char data[API_PATH_BYTES_MAX];
    char elsewhere[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_digest digest;
    (void)state;
    api_folder(folder);
    API_OK(meshsync_node_close(hollow_node(folder, &digest)));
    api_join(data, folder, "data.mdb");
    api_join(elsewhere, folder, "elsewhere");
    assert_int_equal(rename(data, elsewhere), 0);
    assert_int_equal(symlink(elsewhere, data), 0);
    API_FAILS(MESHSYNC_E_UNSUPPORTED, test_shrink(folder, NULL, &error));
    assert_whole(folder, &digest);
    api_remove(folder);
}

/* Leaves in place/n what a killed node leaves, and records what happens there from now on. */
static struct disk *killed_node(const char *place, meshsync_digest *digest)
{
    char first[API_PATH_BYTES_MAX];
    char folder[API_PATH_BYTES_MAX];
    api_folder(first);
    api_join(folder, first, "n");
    struct disk *disk = disk_record(first, DISK_HONEST);
    meshsync_node *node = hollow_node(folder, digest);
    disk_stop();
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    assert_true(disk_rebuild_cached(disk, disk_events_count(disk), place));
    api_remove(first);
    assert_true(disk_go_on(disk, place, disk_events_count(disk)));
    return disk;
}

static void test_a_cut_at_any_action(void **state)
{
    char place[API_PATH_BYTES_MAX];
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_digest digest;
    struct disk_fates fates = {0};
    struct disk_random random = {number_of("MESHSYNC_SEED", 1)};
    uint32_t found[2] = {0, 0}; /* States with the old file, and with the new one. */
    (void)state;
    api_folder(place);
    struct disk *disk = killed_node(place, &digest);
    const int32_t begun = disk_events_count(disk);
    api_join(folder, place, "n");
    assert_true(stat_of(folder, TEST_JOURNAL).st_size > 0);
    API_OK(test_shrink(folder, NULL, &error));
    disk_stop();
    const off_t small = stat_of(folder, "data.mdb").st_size;
    for (int32_t cut = begun; cut <= disk_events_count(disk); cut++) {
        for (int i = 0; i < STATES_AT_EACH_PLACE; i++) {
            char left[API_PATH_BYTES_MAX];
            api_folder(left);
            assert_true(i == 0 ? disk_rebuild_cached(disk, cut, left)
                               : disk_rebuild(disk, cut, &random, &fates, left));
            api_join(folder, left, "n");
            found[stat_of(folder, "data.mdb").st_size == small ? 1 : 0] += 1;
            assert_whole(folder, &digest);
            api_remove(left);
        }
    }
    print_message("%u states with the old file, %u with the new one: all whole\n", found[0],
                  found[1]);
    assert_true(found[0] > 0 && found[1] > 0);
    disk_free(disk);
    api_remove(place);
}

enum { BULK_ROWS = 300 };

/* Writes or checks values that have the form of table rows. */
static void bulk_rows(const char *folder, bool writes, meshsync_digest *digest)
{
    meshsync_error error = {0};
    meshsync_options options = api_options(folder);
    meshsync_verify_report report = {.size = sizeof report};
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_txn *txn = NULL;
    options.mode = writes ? options.mode : MESHSYNC_MODE_READ; /* A writer would repair leaves. */
    API_OK(meshsync_node_open(&options, &node, &error));
    if (writes) {
        API_OK(meshsync_txn_begin(api_space(node), &txn, &error));
        for (int i = 0; i < BULK_ROWS; i++) {
            char row[113] = "\x92\xcf\x80-layout\xc7\x64\x07";
            meshsync_bytes parts[2];
            (void)snprintf(row + 13, 16, "%d", i);
            const meshsync_path path = api_path(parts, row + 13, NULL);
            const meshsync_value value = meshsync_value_msgpack(row, sizeof row);
            API_OK(meshsync_txn_put(txn, "r", &path, &value, NULL, &error));
        }
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    }
    API_OK(meshsync_space_find(node, "s", &space, &error));
    API_OK(writes ? meshsync_space_digest(space, digest, &error)
                  : meshsync_space_verify(space, &report, &error));
    API_OK(meshsync_node_close(node));
}

/* Gives a leaf a copy of its row, as release 0.3 stored it. */
static void copy_row(struct msy_store_txn *from, const struct msy_store_each *row,
                     struct msy_alloc *alloc, struct msy_store_txn *to)
{
    meshsync_error error = {0};
    struct msy_leaf leaf;
    struct msy_buf encoded;
    meshsync_bytes payload;
    msy_leaf_init(&leaf, alloc);
    msy_buf_init(&encoded, alloc, 1 << 20);
    API_OK(msy_leaf_read(&leaf, row->key, row->value));
    if (leaf.entries_count == 1 && msy_entry_is_bulk(&leaf.entries[0])) {
        API_OK(msy_control_payload(from, &leaf.entries[0], &payload));
        leaf.entries[0].payload = payload;
        API_OK(msy_leaf_write(&leaf, row->key, &encoded));
        API_OK(msy_store_put(to, MSY_TABLE_STATE, row->key, msy_buf_bytes(&encoded), MSY_PUT_ANY));
    }
    msy_buf_fini(&encoded);
    msy_leaf_fini(&leaf);
}

static void copy_rows(const char *folder)
{
    meshsync_error error = {0};
    struct msy_alloc alloc;
    struct msy_store *store = NULL;
    struct msy_store_txn *to = NULL;
    struct msy_store_each row = {.table = MSY_TABLE_STATE};
    msy_alloc_init(&alloc, NULL, NULL, 0);
    const struct msy_store_options options = {
        .alloc = &alloc, .path = folder, .map_bytes = 64 << 20, .has_leaves = true};
    API_OK(test_open_store(&options, &store, &error));
    API_OK(msy_store_begin(store, MSY_TXN_READ, &row.txn));
    API_OK(msy_store_begin(store, MSY_TXN_WRITE, &to));
    while (msy_store_each(&row)) {
        copy_row(row.txn, &row, &alloc, to);
    }
    API_OK(row.status);
    msy_store_abort(row.txn);
    API_OK(msy_store_commit(to));
    msy_store_close(store);
    API_OK(test_shrink(folder, NULL, &error));
}

static void test_a_cut_at_any_action_of_a_migration(void **state)
{
    char place[API_PATH_BYTES_MAX];
    char folder[API_PATH_BYTES_MAX];
    meshsync_error error = {0};
    meshsync_digest digest = {.size = sizeof digest};
    struct disk_fates fates = {0};
    struct disk_random random = {number_of("MESHSYNC_SEED", 1)};
    (void)state;
    api_folder(place);
    api_join(folder, place, "n");
    const meshsync_options options = test_options(folder);
    struct disk *disk = disk_record(place, DISK_HONEST);
    bulk_rows(folder, true, &digest);
    copy_rows(folder);
    const int32_t begun = disk_events_count(disk);
    const off_t large = stat_of(folder, "data.mdb").st_size;
    API_OK(meshsync_migrate(&options, "0.5", &error));
    disk_stop();
    assert_true(stat_of(folder, "data.mdb").st_size < large);
    for (int32_t cut = begun; cut <= disk_events_count(disk); cut++) {
        for (int i = 0; i < 2; i++) {
            char left[API_PATH_BYTES_MAX];
            api_folder(left);
            assert_true(i == 0 ? disk_rebuild_cached(disk, cut, left)
                               : disk_rebuild(disk, cut, &random, &fates, left));
            api_join(folder, left, "n");
            bulk_rows(folder, false, NULL);
            API_OK(meshsync_migrate(&options, "0.5", &error));
            assert_whole(folder, &digest);
            api_remove(left);
        }
    }
    disk_free(disk);
    api_remove(place);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_disk_comes_back_once_nobody_has_it_open),
        cmocka_unit_test(test_a_link_stays_a_link),
        cmocka_unit_test(test_a_cut_at_any_action),
        cmocka_unit_test(test_a_cut_at_any_action_of_a_migration),
    };
    interpose_fast_syncs(true);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
