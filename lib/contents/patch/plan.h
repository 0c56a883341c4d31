/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the bytes of each version in a chain that a read needs, from the block tables alone. A read
 * then works upwards through the versions, and decodes no block twice. */
#ifndef MSY_PATCH_PLAN_H
#define MSY_PATCH_PLAN_H

#include "patch/table.h"

enum {
    MSY_READ_PLAN_VERSION_BYTES_MAX = 64 << 20,
    MSY_READ_PLAN_DECODED_BYTES_MAX = 1 << 30,
    MSY_READ_PLAN_SPANS_MAX = 1 << 18 /* In all versions together. */
};

struct msy_needed_span {
    uint64_t first, end;
    size_t at; /* Its place in a buffer that holds the needed bytes of its version. */
};
/* The needed bytes of one version, in order, with a gap between neighbours. */
struct msy_needed {
    const struct msy_needed_span *items;
    size_t count, bytes;
};

struct msy_read_plan {
    struct msy_buf spans; /* Of all versions, from the last one down. */
    size_t starts[MSY_PATCH_CHAIN_MAX + 2];
    uint32_t links;
    uint64_t decoded_bytes;       /* The rests of all blocks that the read decodes. */
    size_t widest_bytes;          /* The most that it needs of one version. */
    struct msy_patch_block block; /* Working memory, also for the plan's user. */
};
void msy_read_plan_init(struct msy_read_plan *plan, struct msy_alloc *alloc);
void msy_read_plan_fini(struct msy_read_plan *plan);

/* Returns E_STORE_CORRUPT unless each patch has the base that the chain gives it. */
meshsync_status msy_chain_check(const struct msy_patch_chain *chain);
uint64_t msy_chain_size(const struct msy_patch_chain *chain);

/* Plans a read of the segments that are not new, where the chain yields their base. Returns E_LIMIT
 * beyond the limits above. */
meshsync_status msy_read_plan_make(struct msy_read_plan *plan, const struct msy_patch_chain *chain,
                                   const struct msy_segment *segments, size_t count);
/* Version 0 is the chain's `plain`, and version n the target of its nth patch. */
struct msy_needed msy_read_plan_spans(const struct msy_read_plan *plan, uint32_t version);

/* Returns the index of the first span that ends after `offset`, or their number. */
size_t msy_needed_find(struct msy_needed spans, uint64_t offset);
/* Gets the first block at or after *offset that has needed bytes, and moves *offset to its end.
 * `is_decoded` says whether any of them are in its rest. Returns false after the last one. */
bool msy_needed_next_block(struct msy_needed spans, const struct msy_patch *patch, uint64_t *offset,
                           struct msy_patch_block *block, bool *is_decoded);

#endif
