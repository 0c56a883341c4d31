/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the paths that an erasure means, in its collection and in related branches. */
#ifndef MSY_API_ERASE_TARGETS_H
#define MSY_API_ERASE_TARGETS_H

#include <meshsync/erase.h>

#include "node/node.h"

struct msy_erase_target {
    meshsync_erasable collection;
    struct msy_buf keys; /* Encoded paths, each after its length as a be16. */
};

/* The first target is the erasure's own collection. */
struct msy_erase_targets {
    struct msy_erase_target *items;
    uint32_t count, cap;
};

struct msy_erase_path {
    meshsync_bytes encoded;
    meshsync_path path;
    meshsync_bytes parts[MESHSYNC_PATH_PARTS_MAX];
    uint8_t bytes[MESHSYNC_PATH_BYTES_MAX];
};

/* Validates the erasure, and fails if a path matches nothing. Zero `targets` first, and call
 * msy_erase_targets_fini() after a failure too. */
meshsync_status msy_erase_targets_find(meshsync_space *space, const meshsync_erasure *erasure,
                                       struct msy_erase_targets *targets, meshsync_error *error);
/* The same for a collection and its related branches, without any paths. */
meshsync_status msy_erase_targets_related(meshsync_space *space, const char *collection,
                                          struct msy_erase_targets *targets, meshsync_error *error);
void msy_erase_targets_fini(meshsync_space *space, struct msy_erase_targets *targets);
meshsync_status msy_erase_keys_add(struct msy_buf *keys, meshsync_bytes encoded);
/* Takes the next path from such a list. Returns false at its end. */
bool msy_erase_keys_next(struct msy_cursor *keys, struct msy_erase_path *next);

#endif
