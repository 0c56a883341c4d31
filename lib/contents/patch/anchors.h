/* SPDX-License-Identifier: Apache-2.0 */
/* An index of a base that finds where data has moved. It looks at every fourth byte. In an array of
 * floats those are the high bytes, which training rarely changes, so one index serves both
 * identical data and tensors. */
#ifndef MSY_PATCH_ANCHORS_H
#define MSY_PATCH_ANCHORS_H

#include "patch/patch.h"

struct msy_anchors {
    struct msy_alloc *alloc;
    struct msy_anchor *slots;
    uint32_t slot_bits;
    uint64_t spacing; /* The base has at most one anchor in this many bytes. */
};
/* It takes at most 16 MiB. After a failure, the index still needs msy_anchors_fini(). */
meshsync_status msy_anchors_init(struct msy_anchors *anchors, struct msy_alloc *alloc,
                                 uint64_t base_size);
/* Accepts a zeroed index. */
void msy_anchors_fini(struct msy_anchors *anchors);
/* Indexes a part of the base that starts at a multiple of MSY_PATCH_BLOCK_BYTES. */
void msy_anchors_add(struct msy_anchors *anchors, uint64_t offset, meshsync_bytes bytes);
/* Looks for an anchor in `bytes`, from *at up to `end`. If there is one, sets *at to
 * it, gets its offset in the base, and returns true. */
bool msy_anchors_find(const struct msy_anchors *anchors, meshsync_bytes bytes, size_t *at,
                      size_t end, uint64_t *base_offset);

#endif
