/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The state of finding a tag's cut and reading the tag in slices, one per transaction. The
 * functions return E_BUSY once they have used up their budget, and go on at the next call. Commits
 * may come in between. After an access decision, compaction or a fork, the caller must start again.
 */
#ifndef MSY_STATE_TAG_SLICES_H
#define MSY_STATE_TAG_SLICES_H

#include "state/tag_source.h"

/* A position among the changes that are excluded now or in a tag. It starts as zeros. */
struct msy_flip_position {
    uint64_t lsn;   /* The next change that is excluded now, or UINT64_MAX after the last. */
    uint32_t range; /* The next range of the tag. */
    uint64_t seq;   /* The next change of that range, or 0 at its start. */
};

struct msy_cut_search {
    uint64_t left; /* The budget, in changes and epochs. */
    enum { MSY_SEARCH_EPOCHS = 0, MSY_SEARCH_GAPS, MSY_SEARCH_EXCLUDED, MSY_SEARCH_DONE } stage;
    struct msy_cut cut;
    uint64_t lsn_last;     /* The caller sets this to the end of the log. */
    struct msy_buf epochs; /* See cut.epochs. It serves all cuts up to epochs_lsn. */
    uint64_t epochs_lsn;
    struct msy_buf gaps; /* Runs of changes that remain to be marked in the cut. */
    struct msy_flip_position flips;
};

#endif
