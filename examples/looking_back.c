/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Demonstrates history. The program changes a price and records the reason. It then reads the
 * earlier version, lists the key's history, compares the two versions and undoes the change.
 */
#include <meshsync/meshsync.h>
#include <stdio.h>

static int failed(const char *what, const meshsync_error *error)
{
    fprintf(stderr, "looking_back: %s: %s\n", what, error->message);
    return 1;
}

static int change(meshsync_space *space, const meshsync_path *path, meshsync_error *error)
{
    const meshsync_value value = meshsync_value_int(12);
    meshsync_txn *txn = NULL;
    if (meshsync_txn_begin(space, &txn, error) != MESHSYNC_OK) {
        return failed("begin", error);
    }
    static const char *const inputs[] = {"raw/days/monday", "https://example.org/prices.csv"};
    const meshsync_lineage lineage = {.size = sizeof lineage,
                                      .why = "prices were in cents",
                                      .job = "clean",
                                      .run = "2026-07-01",
                                      .inputs = inputs,
                                      .inputs_count = 2};
    if (meshsync_txn_put(txn, "prices", path, &value, NULL, error) != MESHSYNC_OK ||
        meshsync_txn_explain(txn, &lineage, error) != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return failed("put", error);
    }
    return meshsync_txn_commit(txn, NULL, NULL, error) == MESHSYNC_OK ? 0 : failed("commit", error);
}

static int read_at(meshsync_space *space, const meshsync_path *path, const meshsync_token *before,
                   meshsync_error *error)
{
    meshsync_entry entry;
    /* The version can also be a time, such as "2026-07-01T12:00Z". */
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_snapshot *snapshot = NULL;
    meshsync_token_format(before, version);
    if (meshsync_snapshot_open_at(space, version, &snapshot, error) != MESHSYNC_OK ||
        meshsync_get(snapshot, "prices", path, &entry, error) != MESHSYNC_OK) {
        meshsync_snapshot_close(snapshot);
        return failed("reading an earlier version", error);
    }
    printf("it was %lld\n", (long long)entry.value.integer);
    meshsync_snapshot_close(snapshot);
    return 0;
}

static int print_history(meshsync_space *space, const meshsync_path *path, meshsync_error *error)
{
    meshsync_history *history = NULL;
    meshsync_history_change change = {.size = sizeof change};
    if (meshsync_history_open(space, "prices", path, &history, error) != MESHSYNC_OK) {
        return failed("history", error);
    }
    while (meshsync_history_next(history, &change, error) == MESHSYNC_OK) {
        const char *why = change.lineage->why;
        printf("%lld: %s\n", (long long)change.ops[0].value.integer, why != NULL ? why : "-");
    }
    meshsync_history_close(history);
    return 0;
}

static int compare(meshsync_space *space, const meshsync_token *before, meshsync_error *error)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(before, version);
    meshsync_diff *diff = NULL;
    meshsync_difference found = {.size = sizeof found};
    if (meshsync_diff_open(space, version, NULL, NULL, &diff, error) != MESHSYNC_OK) {
        return failed("comparing", error);
    }
    while (meshsync_diff_next(diff, &found, error) == MESHSYNC_OK) {
        printf("%lld -> %lld\n", (long long)found.before.integer, (long long)found.after.integer);
    }
    meshsync_diff_close(diff);
    return 0;
}

static int undo_to(meshsync_space *space, const meshsync_token *before, meshsync_error *error)
{
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    meshsync_token_format(before, version);
    const meshsync_undo_selection selection = {
        .size = sizeof selection, .to = version, .collection = "prices", .why = "the wrong file"};
    meshsync_undo_report report = {.size = sizeof report};
    if (meshsync_undo(space, &selection, &report, error) != MESHSYNC_OK) {
        return failed("undo", error);
    }
    printf("%llu of %llu prices are back\n", (unsigned long long)report.restored,
           (unsigned long long)report.changed);
    return 0;
}

int main(void)
{
    const meshsync_bytes key = meshsync_bytes_of("bread");
    const meshsync_path path = {&key, 1};
    const meshsync_value value = meshsync_value_int(1200);
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_token before;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options_init(&options, sizeof options);
    options.path = "looking-back-data";
    int code = meshsync_node_open(&options, &node, &error) ||
               meshsync_space_create(node, "shop", &space, &error) ||
               meshsync_collection_create(space, "prices", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                          NULL, 0, &error) ||
               meshsync_put(space, "prices", key, &value, &before, &error);
    code = code != 0 ? failed("opening", &error) : change(space, &path, &error);
    code = code != 0 ? code : read_at(space, &path, &before, &error);
    code = code != 0 ? code : print_history(space, &path, &error);
    code = code != 0 ? code : compare(space, &before, &error);
    code = code != 0 ? code : undo_to(space, &before, &error);
    meshsync_node_close(node);
    return code;
}
