/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up a path in a Git index of version 2 to 4, as gitformat-index(5) specifies it. */
#ifndef MSY_NODE_GIT_INDEX_H
#define MSY_NODE_GIT_INDEX_H

#include "base/buf.h"

/* The byte ranges point into the index. */
struct msy_git_lookup {
    bool is_listed;
    uint32_t position;      /* Of the path's entry. */
    bool is_in_sparse;      /* One entry stands for a whole directory above the path. */
    meshsync_bytes shared;  /* If the index is split, the hash that names its shared part. */
    meshsync_bytes deleted; /* A bitmap of the shared entries that no longer count. */
};

/* A path that ends with a slash stands for the last entry below it.
 * Returns false if the index is malformed or has another version. */
bool msy_git_index_find(meshsync_bytes index, const char *path, struct msy_git_lookup *found);
/* Tests a bit of `deleted`. */
bool msy_git_bitmap_has(meshsync_bytes bitmap, uint32_t position);

#endif
