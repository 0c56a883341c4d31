/* SPDX-License-Identifier: Apache-2.0 */
/* The C reader of test_one_answer.py, which describes its output. It calls nothing in
 * libmeshsync-ml. Usage: reader FOLDER TABLE get KEY... | scan | diff VERSION | feed | put */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/meshsync.h>

static meshsync_error error;
static meshsync_space *space;
static meshsync_table *table;
static meshsync_snapshot *snapshot;

/* Returns 0 for the status that is allowed besides success. */
static int check(meshsync_status status, meshsync_status allowed)
{
    if (status != MESHSYNC_OK && status != allowed) {
        (void)fprintf(stderr, "%s\n", error.message);
        exit(1);
    }
    return status == MESHSYNC_OK;
}

static void print_row(meshsync_bytes key, const meshsync_table_row *row)
{
    printf("[\"%.*s\"", (int)key.len, (const char *)key.data);
    for (size_t i = 0; i < row->cells_count; i++) {
        char json[100];
        size_t len = sizeof json;
        check(meshsync_cell_json(&row->cells[i], json, &len, &error), MESHSYNC_OK);
        printf(",%.*s", (int)len, json);
    }
    printf("]\n");
}

static void print_change(meshsync_bytes path, meshsync_value value)
{
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes key = {bytes, 0};
    meshsync_table_row row = {.size = sizeof row};
    check(meshsync_entry_part(path, 0, bytes, &key.len), MESHSYNC_OK);
    if (value.type != MESHSYNC_VALUE_NIL) {
        check(meshsync_table_decode(table, snapshot, &(meshsync_path){&key, 1},
                                    &(meshsync_sibling){.value = value}, &row, &error),
              MESHSYNC_OK);
    }
    print_row(key, &row);
}

static void read_diff(const char *name, const char *version)
{
    const meshsync_diff_options options = {.size = sizeof options, .collection = name};
    meshsync_difference found = {.size = sizeof found};
    meshsync_diff *diff = NULL;
    check(meshsync_diff_open(space, version, NULL, &options, &diff, &error), MESHSYNC_OK);
    while (check(meshsync_diff_next(diff, &found, &error), MESHSYNC_E_END)) {
        print_change(found.key, found.after);
    }
}

static void read_feed(const char *name)
{
    const meshsync_feed_options options = {.size = sizeof options, .collection = name};
    meshsync_event event = {.size = sizeof event};
    meshsync_feed *feed = NULL;
    check(meshsync_feed_open(space, &options, &feed, &error), MESHSYNC_OK);
    while (check(meshsync_feed_next(feed, 0, &event, &error), MESHSYNC_E_TIMEOUT)) {
        print_change(event.key, event.value);
    }
}

static void read_scan(const char *name)
{
    meshsync_table_row row = {.size = sizeof row};
    meshsync_scan *scan = NULL;
    check(meshsync_scan_open(snapshot, name, NULL, &scan, &error), MESHSYNC_OK);
    while (check(meshsync_table_next(table, scan, &row, &error), MESHSYNC_E_END)) {
        print_row(row.key, &row);
    }
}

/* Adds a value, or a row, with a negative stock to a transaction that is never committed. */
static void try_put(const char *name, const char *form)
{
    const meshsync_value value = meshsync_value_json("{\"stock\":-1}");
    const meshsync_cell cell = meshsync_cell_int("stock", -1);
    const meshsync_table_write row = {
        .size = sizeof row, .key = meshsync_bytes_of("new"), .cells = &cell, .cells_count = 1};
    meshsync_txn *txn = NULL;
    check(meshsync_txn_begin(space, &txn, &error), MESHSYNC_OK);
    check(strcmp(form, "row") == 0
              ? meshsync_table_put(table, txn, &row, &error)
              : meshsync_txn_put(txn, name, &(meshsync_path){&row.key, 1}, &value, NULL, &error),
          MESHSYNC_OK);
    meshsync_txn_abort(txn);
}

int main(int argc, char **argv)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_options_init(&options, sizeof options);
    options.path = argv[1];
    check(meshsync_node_open(&options, &node, &error), MESHSYNC_OK);
    check(meshsync_space_find(node, "lab", &space, &error), MESHSYNC_OK);
    check(meshsync_table_open(space, argv[2], NULL, &table, &error), MESHSYNC_OK);
    check(meshsync_snapshot_open(space, &snapshot, &error), MESHSYNC_OK);
    if (strcmp(argv[3], "scan") == 0) {
        read_scan(argv[2]);
    } else if (strcmp(argv[3], "diff") == 0) {
        read_diff(argv[2], argv[4]);
    } else if (strcmp(argv[3], "feed") == 0) {
        read_feed(argv[2]);
    } else if (strcmp(argv[3], "put") == 0) {
        try_put(argv[2], argv[4]);
    }
    for (int i = 4; i < argc && strcmp(argv[3], "get") == 0; i++) {
        meshsync_table_row row = {.size = sizeof row};
        const meshsync_bytes key = meshsync_bytes_of(argv[i]);
        if (check(meshsync_table_get(table, snapshot, key, &row, &error), MESHSYNC_E_NOT_FOUND)) {
            print_row(key, &row);
        }
    }
    return meshsync_node_close(node) != MESHSYNC_OK;
}
