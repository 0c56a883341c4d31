/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The paths of the hidden map in which libmeshsync-ml tracks branches. Undo, drop and erasure keep
 * it up to date. See docs/internals/branches.md.
 */
#ifndef MSY_BASE_BRANCH_RECORDS_H
#define MSY_BASE_BRANCH_RECORDS_H

#include <meshsync/write.h>

#include <string.h>

#include "base/buf.h"
#include "base/internal_collections.h"

#define MSY_BRANCHES_NOTE "branch of " /* The note of its tags, before the name of the source. */
#define MSY_BRANCHES_COPY "copy"
#define MSY_BRANCHES_BASE "base"
#define MSY_BRANCHES_DROPPED "dropped"  /* The drops of columns that were merged. */
#define MSY_BRANCHES_DELETED "/deleted" /* A first part that no branch has as its name. */

/* More hashed parts might not fit in a path. */
enum { MSY_BRANCHES_DEPTH_MAX = 16 };

/* It points into itself, and has room for one more part. */
struct msy_branches_path {
    meshsync_path path;
    meshsync_bytes parts[MSY_BRANCHES_DEPTH_MAX + 3];
    uint8_t hashes[MSY_BRANCHES_DEPTH_MAX][8];
};

/* Gets the path below which the base of a branch's path and of its descendants is recorded. */
static inline void msy_branches_path(struct msy_branches_path *out, const char *branch,
                                     const meshsync_path *path)
{
    size_t count = 0;
    out->parts[0] = msy_bytes(branch, strlen(branch));
    out->parts[1] = msy_bytes(MSY_BRANCHES_BASE, strlen(MSY_BRANCHES_BASE));
    for (; count < path->parts_count && count < MSY_BRANCHES_DEPTH_MAX; count++) {
        uint64_t hash = UINT64_C(0xcbf29ce484222325); /* FNV-1a. */
        for (size_t i = 0; i < path->parts[count].len; i++) {
            hash = (hash ^ path->parts[count].data[i]) * UINT64_C(0x100000001b3);
        }
        msy_put_be64(out->hashes[count], hash);
        out->parts[2 + count] = msy_bytes(out->hashes[count], sizeof out->hashes[count]);
    }
    out->path = (meshsync_path){out->parts, 2 + count};
}

#endif
