/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An index of the paths at which the archive tells each tag of a series from the next newer one.
 * One pass over the archive builds it, and spares each comparison its own pass. It is only in
 * memory, and is built once the comparisons without it have cost as much as building it.
 */
#ifndef MSY_STATE_TAG_INDEX_H
#define MSY_STATE_TAG_INDEX_H

#include "state/tag_paths.h"

/* An import adds this to the serial of each computed tag that it leads. The lower bits keep the
 * entry's first LSN. */
#define MSY_TAG_SERIAL_STEP (UINT64_C(1) << 40)

struct msy_tag_index {
    enum { MSY_INDEX_NONE = 0, MSY_INDEX_BUILDING, MSY_INDEX_READY, MSY_INDEX_FAILED } stage;
    uint32_t space, misses;
    uint32_t current; /* The rank of the tag that is being pinned. */
    uint64_t imports; /* The number of calls to msy_tag_index_imported(). */
    uint64_t stamp;   /* Of the state at which an index of held tags was begun. */
    struct msy_archive_key next;
    struct msy_buf tags, hits;
};

/* Two entries of a table, of which `held` is HELD. */
struct msy_tag_pair {
    struct msy_store_txn *txn;
    uint32_t space;
    struct msy_pinned_tag tag, held;
    uint64_t rows_max; /* The call may read about this many rows for the index. */
};

void msy_tag_index_init(struct msy_tag_index *index, struct msy_alloc *alloc);
/* Frees the memory. The index stays usable. */
void msy_tag_index_reset(struct msy_tag_index *index);
/* Continues to build the index, if that has begun. */
void msy_tag_index_build(struct msy_tag_index *index, struct msy_store_txn *txn, uint64_t rows_max);
/* Replaces msy_paths_add_rows() for an unfinished tag and the one that was finished before it.
 * Returns false, and adds nothing, if the index cannot tell. Call it before collecting. */
bool msy_tag_index_add(struct msy_tag_index *index, const struct msy_tag_pair *pair,
                       struct msy_tag_paths *paths);
/* The owner must call this after each import of rows (msy_tag_job_choose()). */
void msy_tag_index_imported(struct msy_tag_index *index, const struct msy_pinned_tag *entry,
                            bool leads);
/* Like msy_paths_add_between(), for such a pair. With `index` NULL, both tags are HELD. */
void msy_paths_add_pins(struct msy_tag_paths *paths, const struct msy_tag_pair *pair,
                        struct msy_tag_index *index);
/* Adds the paths at which two HELD tags differ in more than the ops between their bounds. */
void msy_paths_add_held(struct msy_tag_paths *paths, const struct msy_tag_pair *pair);

#endif
