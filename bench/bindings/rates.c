/* SPDX-License-Identifier: Apache-2.0 */
/* The baseline of rates.py, which describes the requests. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/meshsync.h>
#include <meshsync/rules.h>

enum { KEYS = 50000, BATCH = 1000, KEY_BYTES = 16, VALUE_BYTES = 100, STRIDE = 7919 };

static meshsync_error error;
static char keys[KEYS][KEY_BYTES + 1];

static void check(meshsync_status status)
{
    if (status != MESHSYNC_OK) {
        (void)fprintf(stderr, "%s\n", error.message);
        exit(1);
    }
}

static size_t put_all(meshsync_space *space)
{
    uint8_t bytes[VALUE_BYTES];
    memset(bytes, 'v', sizeof bytes);
    const meshsync_value value = meshsync_value_bytes(bytes, sizeof bytes);
    size_t total = 0;
    for (size_t first = 0; first < KEYS; first += BATCH) {
        meshsync_txn *txn = NULL;
        check(meshsync_txn_begin(space, &txn, &error));
        for (size_t i = first; i < first + BATCH; i++) {
            const meshsync_bytes key = {(const uint8_t *)keys[i], KEY_BYTES};
            check(meshsync_txn_put(txn, "rows", &(meshsync_path){&key, 1}, &value, NULL, &error));
            total += sizeof bytes;
        }
        check(meshsync_txn_commit(txn, NULL, NULL, &error));
    }
    return total;
}

static size_t get_all(meshsync_space *space)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    size_t total = 0;
    check(meshsync_snapshot_open(space, &snapshot, &error));
    check(meshsync_snapshot_hold(snapshot, &error)); /* A held snapshot skips the clock. */
    for (size_t i = 0; i < KEYS; i++) {
        const meshsync_bytes key = {(const uint8_t *)keys[i], KEY_BYTES};
        check(meshsync_get(snapshot, "rows", &(meshsync_path){&key, 1}, &entry, &error));
        total += entry.value.bytes.len;
    }
    meshsync_snapshot_close(snapshot);
    return total;
}

int main(int argc, char **argv)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    char line[16];
    for (size_t i = 0; i < KEYS; i++) {
        (void)snprintf(keys[i], sizeof keys[i], "key %012zu", i * STRIDE % KEYS);
    }
    meshsync_options_init(&options, sizeof options);
    options.path = argc == 2 ? argv[1] : NULL;
    check(meshsync_node_open(&options, &node, &error));
    check(meshsync_rules_enable(node, &error)); /* As the bindings do. */
    check(meshsync_space_create(node, "bench", &space, &error));
    check(meshsync_collection_ensure(space, "rows", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW, NULL, 0,
                                     &error));
    while (fgets(line, sizeof line, stdin) != NULL) {
        printf("%zu\n", strcmp(line, "put\n") == 0   ? put_all(space)
                        : strcmp(line, "get\n") == 0 ? get_all(space)
                                                     : 0);
        (void)fflush(stdout);
    }
    return meshsync_node_close(node) != MESHSYNC_OK;
}
