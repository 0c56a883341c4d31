/* SPDX-License-Identifier: Apache-2.0 */
/* On an encrypted store of ten times pinned_bytes_max, no operation pins much more than that
 * limit. */
#include <stdio.h>

#include <meshsync/arrow.h>

#include "encrypted.h"
#include "node/common.h"
#include "unit/api/api_kit.h"

/* The small rows fill the state beyond the limit, and the large ones the log. */
enum { ROWS = 6000, BATCH = 50, SMALL_BYTES = 220, LARGE_BYTES = 3000, HOT_WRITES = 60 };

static meshsync_error error;
static char folder[API_PATH_BYTES_MAX], first[2 * MESHSYNC_TOKEN_BYTES_MAX], second[sizeof first];
static meshsync_node *nodes[3];
static meshsync_space *spaces[3], *space;

static void open_node(int i)
{
    char path[API_PATH_BYTES_MAX];
    api_join(path, folder, (const char[]){(char)('0' + i), '\0'});
    meshsync_options options = api_options(path);
    test_encrypt(&options);
    options.pinned_bytes_max = TEST_PINNED_BYTES;
    options.store_map_bytes = 1 << 30;
    options.snapshot_ms_max = 100 * API_WAIT_MS;
    API_OK(meshsync_node_open(&options, &nodes[i], &error));
}

/* Also flushes, because rows in the memtable pin nothing. */
static void bounded(const char *what)
{
    for (int i = 0; i < 3; i++) {
        struct msy_store_stats stats;
        if (nodes[i] == NULL) {
            continue;
        }
        assert_int_equal(msy_store_flush(api_own(nodes[i])->store), MESHSYNC_OK);
        assert_int_equal(msy_store_get_usage(api_own(nodes[i])->store, &stats), MESHSYNC_OK);
        assert_true(stats.pinned_bytes_peak > 0);
        /* A background step ends only after the unit of work that passes the limit. */
        if (stats.pinned_bytes_peak > TEST_PINNED_BYTES * 3 / 2) {
            fail_msg("%s pinned %u KiB on node %d", what, (unsigned)(stats.pinned_bytes_peak >> 10),
                     i);
        }
    }
}
#define BOUNDED(call) (API_OK(call), bounded(#call))

static meshsync_bytes key_of(int row)
{
    static char key[16];
    (void)snprintf(key, sizeof key, "%05d", row);
    return meshsync_bytes_of(key);
}

static const char *text_of(char letter, size_t len)
{
    static char text[10 * LARGE_BYTES + 1];
    memset(text, letter, len);
    text[len] = '\0';
    return text;
}

static meshsync_table *open_table(void)
{
    const meshsync_column column = {.name = "text", .type = {.kind = MESHSYNC_KIND_STR}};
    const meshsync_table_options options = {
        .size = sizeof options, .columns = &column, .columns_count = 1, .create = 1};
    meshsync_table *table = NULL;
    API_OK(meshsync_table_open(space, "rows", &options, &table, &error));
    return table;
}

static void write_rows(char letter, char *version)
{
    meshsync_table *table = open_table();
    meshsync_token token;
    for (int row = 0; row < ROWS;) {
        meshsync_txn *txn = NULL;
        API_OK(meshsync_txn_begin(space, &txn, &error));
        for (int i = 0; i < BATCH; i++, row++) {
            const meshsync_cell cell = meshsync_cell_string(
                "text", text_of(letter, row % 10 == 0 ? LARGE_BYTES : SMALL_BYTES));
            const meshsync_table_write write = {.size = sizeof write,
                                                .key = key_of(row * 7 % ROWS),
                                                .cells = &cell,
                                                .cells_count = 1};
            API_OK(meshsync_table_put(table, txn, &write, &error));
        }
        API_OK(meshsync_txn_commit(txn, NULL, NULL, &error));
    }
    for (int i = 0; i < HOT_WRITES; i++) {
        api_put(space, "hot", text_of(letter, 10 * LARGE_BYTES));
    }
    meshsync_table_close(table);
    BOUNDED(meshsync_space_version(space, &token, &error));
    meshsync_token_format(&token, version);
}

static void read_version(const char *version, char letter)
{
    meshsync_table *table = open_table();
    meshsync_snapshot *snapshot = NULL;
    struct ArrowSchema schema;
    struct ArrowArray array;
    meshsync_bytes part;
    const meshsync_path hot = api_path(&part, "hot", NULL);
    meshsync_entry entry;
    uint64_t count = 0;
    BOUNDED(meshsync_snapshot_open_at(space, version, &snapshot, &error));
    BOUNDED(meshsync_get(snapshot, "r", &hot, &entry, &error));
    BOUNDED(meshsync_snapshot_count(snapshot, "rows", &count, &error));
    BOUNDED(meshsync_table_to_arrow(table, snapshot, NULL, &schema, &array, &error));
    assert_int_equal(count, ROWS);
    assert_int_equal(array.length, ROWS);
    assert_int_equal(*(const char *)array.children[1]->buffers[2], letter);
    /* The library's own releases leave the application's values alone. */
    assert_memory_equal(entry.value.bytes.data, text_of(letter, LARGE_BYTES), LARGE_BYTES);
    array.release(&array);
    schema.release(&schema);
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table);
}

static void read_diff(const char *before)
{
    meshsync_difference difference = {.size = sizeof difference};
    meshsync_diff *diff = NULL;
    int count = 0;
    API_OK(meshsync_diff_open(space, before, second, NULL, &diff, &error));
    for (; meshsync_diff_next(diff, &difference, &error) == MESHSYNC_OK; count++) {
        assert_int_equal(difference.before.bytes.data[100], 'a');
        assert_int_equal(difference.after.bytes.data[100], 'b');
    }
    meshsync_diff_close(diff);
    assert_int_equal(count, ROWS + 1);
    bounded("diff");
}

static void read_log(void)
{
    const meshsync_feed_options options = {.size = sizeof options, .collection = "r"};
    meshsync_history_change change = {.size = sizeof change};
    meshsync_event event = {.size = sizeof event};
    meshsync_history *history = NULL;
    meshsync_feed *feed = NULL;
    meshsync_bytes part;
    const meshsync_path hot = api_path(&part, "hot", NULL);
    API_OK(meshsync_feed_open(space, &options, &feed, &error));
    API_OK(meshsync_history_open(space, "r", &hot, &history, &error));
    for (int i = 0; i < 2 * HOT_WRITES; i++) {
        BOUNDED(meshsync_feed_next(feed, 0, &event, &error));
        BOUNDED(meshsync_history_next(history, &change, &error));
    }
    meshsync_history_close(history);
    meshsync_feed_close(feed);
}

static void verify(int i)
{
    meshsync_verify_report report = {.size = sizeof report};
    BOUNDED(meshsync_space_verify(spaces[i], &report, &error));
    assert_true(report.leaves > ROWS);
}

/* Writes a bundle, and lets a new node catch up over the network. */
static void replicate(int i)
{
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char file[API_PATH_BYTES_MAX];
    meshsync_token token;
    api_join(file, folder, i == 1 ? "log.bundle" : "snapshot.bundle");
    BOUNDED(meshsync_bundle_create(space, file, NULL, NULL, &error));
    open_node(i);
    API_OK(meshsync_node_start(nodes[i], &error));
    API_OK(meshsync_space_invite(space, 0, ticket, &error));
    API_OK(meshsync_space_version(space, &token, &error));
    API_OK(meshsync_space_join(nodes[i], ticket, NULL, &spaces[i], &error));
    BOUNDED(meshsync_wait(spaces[i], &token, 0, 10 * API_WAIT_MS, &error));
    verify(i);
    assert_int_equal(meshsync_node_close(nodes[i]), MESHSYNC_OK);
    nodes[i] = NULL;
}

static void delete_scattered_rows(void)
{
    meshsync_txn *txn = NULL;
    API_OK(meshsync_txn_begin(space, &txn, &error));
    for (int row = 1; row < ROWS; row += 7) {
        const meshsync_bytes key = key_of(row);
        API_OK(meshsync_txn_delete(txn, "rows", &(meshsync_path){&key, 1}, NULL, &error));
    }
    BOUNDED(meshsync_txn_commit(txn, NULL, NULL, &error));
}

static void the_library_releases_in_its_own_loops(void **state)
{
    meshsync_undo_selection selection = {.size = sizeof selection, .to = first, .dry_run = 1};
    meshsync_undo_report undone = {.size = sizeof undone};
    meshsync_compact_report compacted = {.size = sizeof compacted};
    meshsync_tag_report checked = {.size = sizeof checked};
    struct msy_store_stats stats;
    (void)state;
    write_rows('b', second);
    assert_int_equal(msy_store_get_usage(api_own(nodes[0])->store, &stats), MESHSYNC_OK);
    assert_true(stats.used_bytes >= 10 * TEST_PINNED_BYTES);
    verify(0);
    read_version(first, 'a');
    read_version(second, 'b');
    read_diff(first);
    read_log();
    BOUNDED(meshsync_undo(space, &selection, &undone, &error));
    API_OK(meshsync_node_start(nodes[0], &error));
    API_OK(meshsync_node_listen(nodes[0], "127.0.0.1:0", NULL, &error));
    replicate(1);
    BOUNDED(meshsync_tag_create(space, "old", first, NULL, NULL, &error));
    delete_scattered_rows();
    BOUNDED(meshsync_space_compact(space, NULL, &compacted, &error));
    assert_true(compacted.changes >= HOT_WRITES);
    BOUNDED(meshsync_tag_check(space, "old", &checked, &error));
    read_version("old", 'a');
    verify(0);
    replicate(2);
    selection.to = "old";
    BOUNDED(meshsync_undo(space, &selection, &undone, &error));
}

static void a_scan_continues_after_the_limit_and_a_release(void **state)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    int limits = 0;
    (void)state;
    API_OK(meshsync_snapshot_open(space, &snapshot, &error));
    API_OK(meshsync_scan_open(snapshot, "rows", NULL, &scan, &error));
    for (int row = 0; row < ROWS; row++) {
        meshsync_status status = meshsync_scan_next(scan, &entry, &error);
        if (status == MESHSYNC_E_LIMIT) {
            assert_non_null(strstr(error.message, "meshsync_snapshot_release()"));
            limits++;
            meshsync_snapshot_release(snapshot);
            status = meshsync_scan_next(scan, &entry, &error);
        }
        API_OK(status);
        assert_memory_equal(entry.key.data, key_of(row).data, 5);
    }
    assert_in_range(limits, 2, 8);
    meshsync_snapshot_close(snapshot);
    meshsync_snapshot_release(NULL);
}

static int setup(void **state)
{
    (void)state;
    api_folder(folder);
    open_node(0);
    space = spaces[0] = api_space(nodes[0]);
    write_rows('a', first);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    assert_int_equal(meshsync_node_close(nodes[0]), MESHSYNC_OK);
    api_remove(folder);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_scan_continues_after_the_limit_and_a_release, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(the_library_releases_in_its_own_loops, setup, teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
