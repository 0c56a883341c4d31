/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes one block of a job, and proves that it decodes. */
#ifndef MSY_PATCH_ENCODE_H
#define MSY_PATCH_ENCODE_H

#include "patch/align.h"
#include "patch/coder.h"
#include "patch/plan.h"

/* For one thread at a time. */
struct msy_encoder {
    struct msy_alloc *alloc;
    const struct msy_patch_job *job;
    struct msy_patch_reader *reader; /* Of the target. */
    struct msy_coder *coder;
    struct msy_read_plan plan;
    struct msy_aligner aligner;
    struct msy_patch_block block, parsed;
    uint8_t target[MSY_PATCH_BLOCK_BYTES], spare[MSY_PATCH_BLOCK_BYTES];
    /* It comes last, because zstd's output differs if its input directly follows the prefix. */
    uint8_t source[MSY_PATCH_BLOCK_BYTES];
};
/* `job` is borrowed. */
meshsync_status msy_encoder_new(struct msy_alloc *alloc, const struct msy_patch_job *job,
                                struct msy_encoder **encoder);
/* Accepts NULL. */
void msy_encoder_free(struct msy_encoder *encoder);

/* Reads the block that starts at `offset`, and finds its segments. */
meshsync_status msy_encoder_align(struct msy_encoder *encoder, uint64_t offset);
/* Then appends its entry to `table`, and its encoded rest to `stored`. */
meshsync_status msy_encoder_finish(struct msy_encoder *encoder, struct msy_buf *table,
                                   struct msy_buf *stored);

#endif
