/* SPDX-License-Identifier: Apache-2.0 */
/* The C member of the mesh in test_languages.py, which describes the requests. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/meshsync.h>

enum { WAIT_MS = 300000, ROWS = 20 };

static meshsync_error error;

static void check(meshsync_status status)
{
    if (status != MESHSYNC_OK) {
        (void)fprintf(stderr, "%s\n", error.message);
        exit(1);
    }
}

static void put_row(meshsync_table *table, meshsync_txn *txn, const char *site, int64_t n)
{
    const float vector[] = {(float)n, -0.5f};
    const meshsync_cell key[] = {meshsync_cell_string("site", site), meshsync_cell_int("n", n)};
    const meshsync_cell cells[] = {
        meshsync_cell_string("author", "C é"),
        n % 2 != 0 ? meshsync_cell_float("score", (double)n / 4) : meshsync_cell_null("score"),
        meshsync_cell_vector("vector", MESHSYNC_KIND_F4, vector, 2),
        {.name = "at", .type.kind = MESHSYNC_KIND_TIME, .integer = 1700000000000000 + n}};
    meshsync_table_write row = {.size = sizeof row, .cells = cells, .cells_count = 4};
    check(meshsync_table_key_pack(table, key, 2, &row.key, &error));
    check(meshsync_table_put(table, txn, &row, &error));
}

static void write_rows(meshsync_space *space, meshsync_table *table)
{
    meshsync_txn *txn = NULL;
    meshsync_token version;
    char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
    check(meshsync_txn_begin(space, &txn, &error));
    for (int64_t n = 0; n < ROWS; n++) {
        put_row(table, txn, "C", n);
    }
    put_row(table, txn, "shared", 0);
    check(meshsync_txn_commit(txn, NULL, &version, &error));
    meshsync_token_format(&version, text);
    printf("%s", text);
}

static void print_cells(const meshsync_cell *cells, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        char json[100];
        size_t len = sizeof json;
        check(meshsync_cell_json(&cells[i], json, &len, &error));
        printf("%.*s,", (int)len, json);
    }
}

static void read_rows(meshsync_space *space, meshsync_table *table)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_snapshot_info info = {.size = sizeof info};
    meshsync_table_row row = {.size = sizeof row};
    meshsync_status status;
    char digest[2 * MESHSYNC_DIGEST_BYTES + 1];
    check(meshsync_snapshot_open(space, &snapshot, &error));
    check(meshsync_snapshot_get_info(snapshot, &info, &error));
    meshsync_hex_format(info.digest, sizeof info.digest, digest);
    check(meshsync_scan_open(snapshot, "readings", NULL, &scan, &error));
    printf("{\"digest\":\"%s\",\"rows\":[", digest);
    for (int i = 0; (status = meshsync_table_next(table, scan, &row, &error)) == MESHSYNC_OK; i++) {
        meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX];
        size_t key_count = 0;
        check(meshsync_table_key_read(table, row.key, key, &key_count, &error));
        printf("%s[", i > 0 ? "," : "");
        print_cells(key, key_count);
        print_cells(row.cells, 3);
        printf("%" PRId64 "]", row.cells[3].integer);
    }
    check(status == MESHSYNC_E_END ? MESHSYNC_OK : status);
    printf("]}");
    meshsync_snapshot_close(snapshot);
}

int main(int argc, char **argv)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_table *table = NULL;
    meshsync_token version;
    char line[MESHSYNC_TICKET_TEXT_BYTES_MAX + 8];
    meshsync_options_init(&options, sizeof options);
    options.path = argc == 2 ? argv[1] : NULL;
    check(meshsync_node_open(&options, &node, &error));
    check(meshsync_node_start(node, &error));
    while (fgets(line, sizeof line, stdin) != NULL) {
        char *rest = NULL;
        const char *request = strtok_r(line, " \n", &rest);
        const char *argument = strtok_r(NULL, "\n", &rest);
        if (strcmp(request, "join") == 0) {
            check(meshsync_space_join(node, argument, NULL, &space, &error));
            check(meshsync_space_wait_synced(space, WAIT_MS, &error));
            check(meshsync_table_open(space, "readings", NULL, &table, &error));
        } else if (strcmp(request, "dial") == 0) {
            check(meshsync_peer_add(node, argument, &error));
        } else if (strcmp(request, "wait") == 0) {
            check(meshsync_token_parse(argument, &version, &error));
            check(meshsync_wait(space, &version, 0, WAIT_MS, &error));
        } else if (strcmp(request, "write") == 0) {
            write_rows(space, table);
        } else {
            read_rows(space, table);
        }
        printf("\n");
        (void)fflush(stdout);
    }
    return meshsync_node_close(node) != MESHSYNC_OK;
}
