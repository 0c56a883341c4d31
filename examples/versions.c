/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Demonstrates tags and aliases. The program tags the current data version, writes again, and reads
 * the tagged version. It then rolls out the next version by moving an alias.
 */
#include <meshsync/meshsync.h>
#include <stdio.h>

static int failed(const char *what, const meshsync_error *error)
{
    fprintf(stderr, "versions: %s: %s\n", what, error->message);
    return 1;
}

static int put(meshsync_space *space, int64_t price, meshsync_error *error)
{
    const meshsync_value value = meshsync_value_int(price);
    return meshsync_put(space, "prices", meshsync_bytes_of("bread"), &value, NULL, error) ==
                   MESHSYNC_OK
               ? 0
               : failed("put", error);
}

static int release(meshsync_space *space, const char *tag, meshsync_error *error)
{
    if (meshsync_tag_create(space, tag, NULL, "for the forecast", NULL, error) != MESHSYNC_OK ||
        meshsync_tag_alias(space, "prod", tag, NULL, error) != MESHSYNC_OK) {
        return failed("tag", error);
    }
    return 0;
}

static int read_at(meshsync_space *space, const char *version, meshsync_error *error)
{
    const meshsync_bytes key = meshsync_bytes_of("bread");
    const meshsync_path path = {&key, 1};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry;
    if (meshsync_snapshot_open_at(space, version, &snapshot, error) != MESHSYNC_OK ||
        meshsync_get(snapshot, "prices", &path, &entry, error) != MESHSYNC_OK) {
        meshsync_snapshot_close(snapshot);
        return failed("reading at a tag", error);
    }
    printf("%s: %lld\n", version, (long long)entry.value.integer);
    meshsync_snapshot_close(snapshot);
    return 0;
}

int main(void)
{
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options_init(&options, sizeof options);
    options.path = "versions-data";
    int code = meshsync_node_open(&options, &node, &error) ||
               meshsync_space_create(node, "shop", &space, &error) ||
               meshsync_collection_create(space, "prices", MESHSYNC_REGISTER, MESHSYNC_VIEW_LWW,
                                          NULL, 0, &error);
    code = code != 0 ? failed("opening", &error) : put(space, 12, &error);
    code = code != 0 ? code : release(space, "v1", &error);
    code = code != 0 ? code : put(space, 13, &error);
    code = code != 0 ? code : read_at(space, "prod", &error);
    code = code != 0 ? code : release(space, "v2", &error);
    code = code != 0 ? code : read_at(space, "prod", &error);
    code = code != 0 ? code : read_at(space, "v1", &error);
    meshsync_node_close(node);
    return code;
}
