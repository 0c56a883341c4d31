/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A minimal program: opens a node, creates a space and a collection, writes a value and reads it
 * back. The data persists in the directory hello-data.
 */
#include <meshsync/meshsync.h>
#include <stdio.h>

int main(void)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry = {.kind = 0};
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_bytes key = meshsync_bytes_of("greeting");
    const meshsync_value value = meshsync_value_string("hello, mesh");
    meshsync_options_init(&options, sizeof options);
    options.path = "hello-data";

    /* [hello] */
    /* Each call returns 0 on success. */
    int failed = meshsync_node_open(&options, &node, &error) ||
                 (meshsync_space_find(node, "home", &space, &error) &&
                  meshsync_space_create(node, "home", &space, &error)) ||
                 meshsync_collection_create(space, "notes", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                            NULL, 0, &error) ||
                 meshsync_put(space, "notes", key, &value, NULL, &error) ||
                 meshsync_snapshot_open(space, &snapshot, &error) ||
                 meshsync_get(snapshot, "notes", &(meshsync_path){&key, 1}, &entry, &error);
    /* [hello end] */
    if (failed) {
        fprintf(stderr, "hello: %s\n", error.message);
    } else {
        printf("%.*s\n", (int)entry.value.bytes.len, (const char *)entry.value.bytes.data);
    }
    meshsync_snapshot_close(snapshot);
    meshsync_node_close(node);
    return failed;
}
