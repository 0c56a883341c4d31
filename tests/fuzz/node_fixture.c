/* SPDX-License-Identifier: Apache-2.0 */
/* Creates and removes the temporary node of a fuzz target. */
#include "fuzz/node_fixture.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>

#include "fuzz/kit.h"

enum { PLACE_FILES_MAX = 8 };

static struct place place;

void place_path(const char *name, char *path)
{
    (void)snprintf(path, (size_t)2 * PLACE_PATH_BYTES, "%s/%s", place.folder, name);
}

static int place_remove(const char *path, const struct stat *about, int type, struct FTW *at)
{
    (void)about;
    (void)type;
    (void)at;
    return remove(path);
}

static void place_end(void)
{
    (void)meshsync_node_close(place.node); /* The process ends anyway. */
    (void)nftw(place.folder, place_remove, PLACE_FILES_MAX, FTW_DEPTH | FTW_PHYS);
}

meshsync_status place_open(const char *folder, meshsync_node **node)
{
    meshsync_options options;
    meshsync_options_init(&options, sizeof options);
    options.path = folder;
    options.store_map_bytes = PLACE_MAP_BYTES;
    options.store_bytes_max = PLACE_MAP_BYTES;
    return meshsync_node_open(&options, node, NULL);
}

struct place *place_get(void)
{
    char path[2 * PLACE_PATH_BYTES];
    if (place.node != NULL) {
        return &place;
    }
    const char *tmp = getenv("TMPDIR");
    (void)snprintf(place.folder, sizeof place.folder, "%s/meshsync-fuzz-XXXXXX",
                   tmp != NULL ? tmp : "/tmp");
    kit_must(mkdtemp(place.folder) != NULL);
    place_path("node", path);
    kit_must(place_open(path, &place.node) == MESHSYNC_OK);
    kit_must(meshsync_space_create(place.node, "s", &place.space, NULL) == MESHSYNC_OK);
    (void)atexit(place_end);
    return &place;
}
