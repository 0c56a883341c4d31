/* SPDX-License-Identifier: Apache-2.0 */
/* The frequent strings of a column, as a Misra-Gries summary. */
#ifndef MSY_ML_PROFILE_FREQUENT_H
#define MSY_ML_PROFILE_FREQUENT_H

#include <meshsync/profile.h>

#include "ml/common/common.h"

/* All zeros is an empty summary. Strings are identified by their hashes. */
struct msy_frequent {
    uint32_t count;
    uint64_t hashes[MESHSYNC_PROFILE_FREQUENT_MAX];
    uint64_t counts[MESHSYNC_PROFILE_FREQUENT_MAX];
    uint8_t heads[256]; /* Chains of equal low hash bytes. A link is an index plus 1, or 0. */
    uint8_t next[MESHSYNC_PROFILE_FREQUENT_MAX];
    char labels[MESHSYNC_PROFILE_FREQUENT_MAX][MESHSYNC_PROFILE_TEXT_BYTES_MAX];
};

/* Returns the index of a string, or -1. */
int msy_frequent_find(const struct msy_frequent *frequent, uint64_t hash);
void msy_frequent_add(struct msy_frequent *frequent, uint64_t hash, meshsync_bytes text,
                      uint64_t count);

#endif
