/* SPDX-License-Identifier: Apache-2.0 */
/* A growable hash table from column names to positions. */
#ifndef MSY_TABLE_NAME_INDEX_H
#define MSY_TABLE_NAME_INDEX_H

#include "base/buf.h"

#define MSY_NAME_ABSENT UINT32_MAX

/* An index that is all zeros is empty. The names are borrowed. */
struct msy_name_index {
    struct msy_name_slot *slots;
    uint32_t cap;
    uint32_t count;
};

/* Frees the index and leaves it empty. */
void msy_name_index_fini(struct msy_name_index *index, struct msy_alloc *alloc);
/* Returns the position of a name, or MSY_NAME_ABSENT. */
uint32_t msy_name_index_find(const struct msy_name_index *index, meshsync_bytes name);
/* Adds a name. Returns E_EXISTS, and keeps the old position, if the index already has it. */
meshsync_status msy_name_index_add(struct msy_name_index *index, struct msy_alloc *alloc,
                                   meshsync_bytes name, uint32_t position);

#endif
