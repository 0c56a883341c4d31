/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the local files that a peer may have renamed to the files of a batch. */
#ifndef MSY_FOLDER_ORIGIN_H
#define MSY_FOLDER_ORIGIN_H

#include "folder/action.h"

enum { MSY_ORIGIN_PATHS = 4 };

enum msy_origin_evidence {
    MSY_ORIGIN_NONE,
    MSY_ORIGIN_POSSIBLE, /* Nothing tells the files apart. */
    MSY_ORIGIN_LIKELY,   /* They share their name or many bytes. */
    MSY_ORIGIN_COPIED,   /* They have equal bytes, */
    MSY_ORIGIN_RENAMED   /* and one path goes while the other comes. */
};

struct msy_origin {
    const char *paths[MSY_ORIGIN_PATHS]; /* One per restriction, the most likely first. */
    uint32_t restrictions[MSY_ORIGIN_PATHS];
    uint32_t count;
    enum msy_origin_evidence evidence; /* For the first path, */
    size_t common_end;                 /* which ends with this many bytes of the new one. */
    bool has_more;
};

/* Returns a hash of the permissions by which a path differs from a new one, or 0 if they keep
 * nobody out. It is called for every path that the batch may remove, with `is_removed`. */
typedef uint32_t msy_origin_restriction_fn(struct msy_folder *folder, const char *local,
                                           bool is_removed);

/* Fills one zeroed origin per action of a staged batch. The paths last as long as the batch. */
void msy_origin_find(struct msy_folder_batch *batch, msy_origin_restriction_fn *restriction,
                     struct msy_origin *origins);

#endif
