/* SPDX-License-Identifier: Apache-2.0 */
/* Divides a block of the target into segments, by finding the base's bytes that resemble it. */
#ifndef MSY_PATCH_ALIGN_H
#define MSY_PATCH_ALIGN_H

#include "patch/anchors.h"
#include "patch/table.h"

struct msy_aligner {
    struct msy_patch_reader *base;
    uint64_t base_size;
    const struct msy_anchors *anchors; /* NULL until the base is indexed. */
    uint64_t shift;  /* Base offset minus target offset, modulo 2^64. It carries over. */
    bool was_lost;   /* Set if a part did not resemble the base, so that anchors might help. */
    uint8_t *source; /* Gets the base's bytes for each of the block's, or zeros. */
    uint8_t *spare;  /* Working memory. Both have the size of a block. */
};

/* Adds the segments to an empty block, whose bytes are in `target`. */
meshsync_status msy_align_block(struct msy_aligner *aligner, const uint8_t *target,
                                struct msy_patch_block *block);
/* The same without the base's bytes, from the parts that are known to be identical. */
void msy_align_matches(const struct msy_patch_match *matches, size_t count,
                       struct msy_patch_block *block);

#endif
