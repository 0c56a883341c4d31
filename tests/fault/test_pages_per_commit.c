/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tests that committing one put syncs few pages, because the page count dominates the cost where
 * syncs are fast. Fails if a table that every commit modifies gets its own B-tree or page.
 */
#include "unit/api/api_kit.h"

#include <stdio.h>

#include "fault/disk.h"

enum { PAGES_KEYS = 2000, PAGES_PUTS = 64, PAGE_BYTES = 4096 };
/* For each put; measured: 1.1, and 2.0 while the file grows. */
enum { PAGES_PER_PUT = 3 };

static void put_keys(meshsync_space *space)
{
    meshsync_error error = {0};
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (uint32_t i = 0; i < PAGES_KEYS; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "%08x", i * 2654435761u);
        api_put_in(txn, key, "a value that stays where it is, among many others of its kind");
    }
    API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static void test_pages(void **state)
{
    char folder[API_PATH_BYTES_MAX];
    uint64_t pages = 0;
    (void)state;
    api_folder(folder);
    meshsync_node *node = api_open(folder);
    meshsync_space *space = api_space(node);
    put_keys(space);
    struct disk *disk = disk_record(folder, DISK_HONEST);
    assert_non_null(disk);
    int32_t from = disk_events_count(disk);
    for (uint32_t i = 0; i < PAGES_PUTS; i++) {
        char key[32];
        (void)snprintf(key, sizeof key, "%08x", i * 40503u * 65537u);
        api_put(space, key, "one put, waited for");
    }
    disk_stop();
    for (int32_t i = from; i < disk_events_count(disk); i++) {
        const struct disk_event *event = disk_event_at(disk, i);
        if (event->kind == DISK_WRITE && event->durable_at != DISK_NEVER) {
            pages += (event->len + PAGE_BYTES - 1) / PAGE_BYTES;
        }
    }
    disk_free(disk);
    print_message("%.1f pages for each put\n", (double)pages / PAGES_PUTS);
    assert_true(pages >= PAGES_PUTS);
    assert_true(pages <= (uint64_t)PAGES_PER_PUT * PAGES_PUTS);
    assert_int_equal(meshsync_node_close(node), MESHSYNC_OK);
    api_remove(folder);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_pages)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
