/* SPDX-License-Identifier: Apache-2.0 */
/*
 * A temporary directory with a node and a space that lasts for the life of the process, for fuzz
 * targets that use the public API.
 */
#ifndef TESTS_FUZZ_NODE_FIXTURE_H
#define TESTS_FUZZ_NODE_FIXTURE_H

#include <meshsync/meshsync.h>

enum { PLACE_PATH_BYTES = 256, PLACE_MAP_BYTES = 64 << 20 };

struct place {
    meshsync_node *node;
    meshsync_space *space;
    char folder[PLACE_PATH_BYTES]; /* The node's is "node" in it. */
};

/* Made at the first call. Its folder goes when the process ends in order. */
struct place *place_get(void);
/* A name in the folder; path has twice PLACE_PATH_BYTES. */
void place_path(const char *name, char *path);
/* A node that is small enough for a fuzzer; the result of opening. */
meshsync_status place_open(const char *folder, meshsync_node **node);

#endif
