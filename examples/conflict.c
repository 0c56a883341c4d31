/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Demonstrates conflict resolution. Two offline nodes write the same key. After they sync, the
 * program finds the conflict, prints each value with its author, and resolves it for both nodes.
 */
#include <meshsync/meshsync.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { TEXT_BYTES_MAX = 200, WAIT_MS = 10000 };

/* Prints the error and exits if a call failed. A real application would handle the error. */
static void check(meshsync_status status, const char *what, const meshsync_error *error)
{
    if (status != MESHSYNC_OK) {
        fprintf(stderr, "conflict: %s: %s\n", what, error->message);
        exit(1);
    }
}

static meshsync_node *open_node(const char *path)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_node *node = NULL;
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = path;
    check(meshsync_node_open(&options, &node, &error), path, &error);
    return node;
}

/* Shares a space between the nodes, then writes one key on both while they are offline. */
static void write_offline(meshsync_node *nodes[2], meshsync_space *spaces[2])
{
    static const char *const wishes[] = {"soup", "pizza"};
    static char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX]; /* Too large for the stack. */
    meshsync_error error = {.status = MESHSYNC_OK};
    check(meshsync_space_create(nodes[0], "home", &spaces[0], &error), "create", &error);
    check(meshsync_space_invite(spaces[0], 0, ticket, &error), "invite", &error);
    check(meshsync_space_join(nodes[1], ticket, NULL, &spaces[1], &error), "join", &error);
    for (int i = 0; i < 2; i++) {
        const meshsync_value spec = meshsync_value_string(wishes[i]);
        check(meshsync_collection_ensure(spaces[i], "plans", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                         NULL, 0, &error),
              "collection", &error);
        check(meshsync_put(spaces[i], "plans", meshsync_bytes_of("dinner"), &spec, NULL, &error),
              "put", &error);
    }
}

/* Connects the nodes and waits until each has received the other's changes. */
static void sync_nodes(meshsync_node *nodes[2], meshsync_space *spaces[2])
{
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    meshsync_token versions[2];
    meshsync_error error = {.status = MESHSYNC_OK};
    for (int i = 0; i < 2; i++) {
        check(meshsync_space_version(spaces[i], &versions[i], &error), "version", &error);
        check(meshsync_node_start(nodes[i], &error), "start", &error);
    }
    check(meshsync_node_listen(nodes[0], "127.0.0.1:0", address, &error), "listen", &error);
    check(meshsync_peer_add(nodes[1], address, &error), "peer", &error);
    for (int i = 0; i < 2; i++) {
        check(meshsync_wait(spaces[i], &versions[1 - i], 0, WAIT_MS, &error), "wait", &error);
    }
}

/* Prints the siblings of the entry that the scan last returned, and concatenates them in joined. */
static void show(meshsync_snapshot *snapshot, const char *collection, const char *key, char *joined)
{
    meshsync_sibling sibling;
    meshsync_error error;
    size_t len = 0;
    printf("%s/%s has several values:\n", collection, key);
    for (uint32_t i = 0; meshsync_sibling_at(snapshot, i, &sibling, &error) == MESHSYNC_OK; i++) {
        char device[2 * MESHSYNC_NODE_ID_BYTES + 1];
        int text_len = (int)sibling.value.bytes.len;
        const char *text = (const char *)sibling.value.bytes.data;
        meshsync_hex_format(sibling.device, sizeof sibling.device, device);
        printf("  %.*s (device %.8s)\n", text_len, text, device);
        int wrote = snprintf(joined + len, TEXT_BYTES_MAX - len, "%s%.*s", i == 0 ? "" : " and ",
                             text_len, text);
        len = wrote > 0 && len + (size_t)wrote < TEXT_BYTES_MAX ? len + (size_t)wrote : len;
    }
}

/* Resolves all register conflicts in a space. Returns the number of conflicts. */
static int resolve(meshsync_space *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_txn *txn = NULL;
    meshsync_entry entry;
    int count = 0;
    check(meshsync_txn_begin(space, &txn, &error), "transaction", &error);
    check(meshsync_snapshot_open(space, &snapshot, &error), "snapshot", &error);
    check(meshsync_conflicts_open(snapshot, &scan, &error), "conflicts", &error);
    while (meshsync_scan_next(scan, &entry, &error) == MESHSYNC_OK) {
        char collection[MESHSYNC_NAME_BYTES_MAX + 1];
        uint8_t key[MESHSYNC_PATH_BYTES_MAX + 1];
        char joined[TEXT_BYTES_MAX] = "";
        size_t key_len = 0;
        /* Scan results are valid only until the next call, so copy the collection name and key. */
        (void)snprintf(collection, sizeof collection, "%s", meshsync_scan_collection(scan));
        check(meshsync_entry_part(entry.key, 0, key, &key_len), "key", &error);
        key[key_len] = '\0';
        show(snapshot, collection, (const char *)key, joined);

        /* The context identifies the values that were read, and the put replaces only those values.
         * A concurrent write is kept and forms a new conflict. */
        const meshsync_bytes part = {key, key_len};
        const meshsync_path path = {&part, 1};
        check(meshsync_get(snapshot, collection, &path, &entry, &error), "get", &error);
        const meshsync_condition seen = {.kind = MESHSYNC_WITH_CONTEXT, .context = entry.context};
        const meshsync_value value = meshsync_value_string(joined);
        check(meshsync_txn_put(txn, collection, &path, &value, &seen, &error), "put", &error);
        count += 1;
    }
    meshsync_snapshot_close(snapshot); /* Also closes the scan. */
    check(meshsync_txn_commit(txn, NULL, NULL, &error), "commit", &error);
    return count;
}

int main(int argc, char **argv)
{
    meshsync_node *nodes[2];
    meshsync_space *spaces[2];
    meshsync_token version;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (argc != 3) {
        fprintf(stderr, "usage: conflict FOLDER FOLDER (both must be new)\n");
        return 2;
    }
    for (int i = 0; i < 2; i++) {
        nodes[i] = open_node(argv[i + 1]);
    }
    write_offline(nodes, spaces);
    sync_nodes(nodes, spaces);
    printf("resolved at the first node: %d\n", resolve(spaces[0]));
    check(meshsync_space_version(spaces[0], &version, &error), "version", &error);
    check(meshsync_wait(spaces[1], &version, 0, WAIT_MS, &error), "wait", &error);
    printf("left at the second node: %d\n", resolve(spaces[1]));
    meshsync_node_close(nodes[1]);
    meshsync_node_close(nodes[0]);
    return 0;
}
