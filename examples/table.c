/* SPDX-License-Identifier: Apache-2.0 */
/* Demonstrates tables. It writes rows with a typed key and an embedding, and lists them. */
#include <inttypes.h>
#include <meshsync/meshsync.h>
#include <stdio.h>
#include <stdlib.h>

static meshsync_error error;

/* Prints the error and exits if a call failed. A real application would handle the error. */
static void check(meshsync_status status)
{
    if (status != MESHSYNC_OK) {
        fprintf(stderr, "table: %s\n", error.message);
        exit(1);
    }
}

static meshsync_table *open_table(meshsync_space *space)
{
    meshsync_table *table = NULL;
    /* [open] */
    meshsync_column key = {.name = "id"};
    meshsync_column columns[] = {{.name = "label"}, {.name = "embedding"}};
    check(meshsync_type_parse("i8", &key.type, &error));
    check(meshsync_type_parse("str", &columns[0].type, &error));
    check(meshsync_type_parse("f4[2]", &columns[1].type, &error));
    const meshsync_table_options options = {.size = sizeof options,
                                            .columns = columns,
                                            .columns_count = 2,
                                            .key = &key,
                                            .key_count = 1,
                                            .create = 1};
    check(meshsync_table_open(space, "images", &options, &table, &error));
    /* [open end] */
    return table;
}

static void put(meshsync_table *table, meshsync_txn *txn, int64_t number, const char *label)
{
    const float embedding[] = {0.5f, (float)number};
    /* [put] */
    const meshsync_cell id = meshsync_cell_int("id", number);
    const meshsync_cell cells[] = {
        meshsync_cell_string("label", label),
        meshsync_cell_vector("embedding", MESHSYNC_KIND_F4, embedding, 2)};
    meshsync_table_write row = {.size = sizeof row, .cells = cells, .cells_count = 2};
    check(meshsync_table_key_pack(table, &id, 1, &row.key, &error));
    check(meshsync_table_put(table, txn, &row, &error));
    /* [put end] */
}

static void list(meshsync_table *table, meshsync_snapshot *snapshot)
{
    meshsync_scan *scan = NULL;
    meshsync_table_row row = {.size = sizeof row};
    meshsync_status status = meshsync_scan_open(snapshot, "images", NULL, &scan, &error);
    while (status == MESHSYNC_OK &&
           (status = meshsync_table_next(table, scan, &row, &error)) == MESHSYNC_OK) {
        meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
        size_t key_count = 0;
        check(meshsync_table_key_read(table, row.key, key, &key_count, &error));
        printf("%" PRId64, key[0].integer);
        for (size_t i = 0; i < row.cells_count; i++) {
            char json[100];
            size_t len = sizeof json;
            check(meshsync_cell_json(&row.cells[i], json, &len, &error));
            printf(" %s=%.*s", row.cells[i].name, (int)len, json);
        }
        printf("\n");
    }
    meshsync_scan_close(scan);
    check(status == MESHSYNC_E_END ? MESHSYNC_OK : status);
}

int main(int argc, char **argv)
{
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_txn *txn = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_options options;
    if (argc != 2) {
        fprintf(stderr, "usage: table FOLDER (it must be new)\n");
        return 2;
    }
    meshsync_options_init(&options, sizeof options);
    options.path = argv[1];
    check(meshsync_node_open(&options, &node, &error));
    check(meshsync_space_create(node, "lab", &space, &error));
    meshsync_table *table = open_table(space);
    check(meshsync_txn_begin(space, &txn, &error));
    put(table, txn, 10, "dog");
    put(table, txn, 9, "cat");
    check(meshsync_txn_commit(txn, NULL, NULL, &error));
    check(meshsync_snapshot_open(space, &snapshot, &error));
    list(table, snapshot);
    meshsync_snapshot_close(snapshot);
    meshsync_table_close(table);
    meshsync_node_close(node);
    return 0;
}
