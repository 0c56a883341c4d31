/* SPDX-License-Identifier: Apache-2.0 */
/* A patch may become the only copy of its target. Each block is therefore parsed and decoded again,
 * against a second read of the base, before it counts. */
#include "patch/encode.h"

/* Scattered sources multiply along a chain. A block that would make its readers do more than this
 * does without the base. */
enum { ENCODE_DECODED_BYTES_MAX = 128 << 20, ENCODE_VERSION_BYTES_MAX = 16 << 20 };

meshsync_status msy_encoder_new(struct msy_alloc *alloc, const struct msy_patch_job *job,
                                struct msy_encoder **encoder)
{
    struct msy_encoder *made = msy_resize(alloc, NULL, 0, sizeof *made);
    *encoder = NULL;
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->alloc = alloc;
    made->job = job;
    made->coder = msy_coder_new(alloc, true);
    made->aligner = (struct msy_aligner){
        .base_size = job->base_root.size, .source = made->source, .spare = made->spare};
    msy_read_plan_init(&made->plan, alloc);
    meshsync_status status = msy_patch_reader_new(alloc, job->target, &made->reader, NULL);
    if (status == MESHSYNC_OK && job->base != NULL) {
        status = msy_patch_reader_new(alloc, job->base, &made->aligner.base, NULL);
    }
    if (status != MESHSYNC_OK || made->coder == NULL) {
        msy_encoder_free(made);
        return status == MESHSYNC_OK ? MESHSYNC_E_NO_MEMORY : status;
    }
    *encoder = made;
    return MESHSYNC_OK;
}

void msy_encoder_free(struct msy_encoder *encoder)
{
    if (encoder != NULL) {
        msy_patch_reader_free(encoder->aligner.base);
        msy_patch_reader_free(encoder->reader);
        msy_coder_free(encoder->coder);
        msy_read_plan_fini(&encoder->plan);
        msy_free(encoder->alloc, encoder, sizeof *encoder);
    }
}

static meshsync_status encode_bound_sources(struct msy_encoder *encoder)
{
    const struct msy_patch_job *job = encoder->job;
    const struct msy_patch_chain *lineage = job->lineage != NULL ? job->lineage : job->base;
    struct msy_patch_block *block = &encoder->block;
    if (lineage == NULL || lineage->count == 0) {
        return MESHSYNC_OK;
    }
    const struct msy_read_plan *plan = &encoder->plan;
    const meshsync_status status =
        msy_read_plan_make(&encoder->plan, lineage, block->segments, block->count);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_LIMIT) {
        return status;
    }
    /* A reader adds this block's own spans and bytes, hence the margins. */
    if (status == MESHSYNC_E_LIMIT || plan->decoded_bytes > ENCODE_DECODED_BYTES_MAX ||
        plan->widest_bytes > ENCODE_VERSION_BYTES_MAX || plan->spans.len > plan->spans.max / 4) {
        msy_block_detach(block, MSY_SEGMENT_COPIED);
        msy_block_detach(block, MSY_SEGMENT_CHANGED);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_encoder_align(struct msy_encoder *encoder, uint64_t offset)
{
    const struct msy_patch_job *job = encoder->job;
    const uint32_t step = msy_patch_block_bytes(&job->base_root);
    const uint64_t left = job->target_root.size - offset;
    const size_t len = left < step ? (size_t)left : step;
    msy_block_init(&encoder->block, (struct msy_patch_range){offset, offset + len});
    meshsync_status status = msy_patch_read(encoder->reader, offset, encoder->target, len, NULL);
    if (status == MESHSYNC_OK && job->base != NULL) {
        status = msy_align_block(&encoder->aligner, encoder->target, &encoder->block);
    } else if (status == MESHSYNC_OK) {
        msy_align_matches(job->matches, job->matches_count, &encoder->block);
    }
    return status == MESHSYNC_OK ? encode_bound_sources(encoder) : status;
}

/* Gets the block's rest, and moves its source to the start of that buffer. */
static const uint8_t *encode_gather(struct msy_encoder *encoder)
{
    const struct msy_patch_block *block = &encoder->block;
    const bool has_copies = block->rest_len < block->range.end - block->range.first;
    for (uint32_t i = 0, at = 0, rest_at = 0; has_copies && i < block->count; i++) {
        const struct msy_segment *segment = &block->segments[i];
        if (segment->kind != MSY_SEGMENT_COPIED) {
            memcpy(encoder->spare + rest_at, encoder->target + at, segment->len);
            memmove(encoder->source + rest_at, encoder->source + at, segment->len);
            rest_at += segment->len;
        }
        at += segment->len;
    }
    return has_copies ? encoder->spare : encoder->target;
}

/* Reads the base for the parsed entry. Compares the copies, and collects the source. */
static meshsync_status encode_check_base(struct msy_encoder *encoder)
{
    const struct msy_patch_block *block = &encoder->parsed;
    uint8_t *rest = encoder->coder->rest;
    for (uint32_t i = 0, at = 0; encoder->aligner.base != NULL && i < block->count; i++) {
        const struct msy_segment *segment = &block->segments[i];
        const bool is_copied = segment->kind == MSY_SEGMENT_COPIED;
        meshsync_status status = MESHSYNC_OK;
        if (segment->kind == MSY_SEGMENT_NEW) {
            memset(rest, 0, segment->len);
        } else {
            status = msy_patch_read(encoder->aligner.base, segment->base_offset,
                                    is_copied ? encoder->source : rest, segment->len, NULL);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (is_copied && memcmp(encoder->source, encoder->target + at, segment->len) != 0) {
            return MESHSYNC_E_BUSY;
        }
        rest += is_copied ? 0 : segment->len;
        at += segment->len;
    }
    return MESHSYNC_OK;
}

static meshsync_status encode_check(struct msy_encoder *encoder, meshsync_bytes entry)
{
    struct msy_patch_block *block = &encoder->parsed;
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, entry);
    msy_block_init(block, encoder->block.range);
    if (!msy_block_entry_decode(&cursor, encoder->job->base_root.size, block)) {
        return MESHSYNC_E_INTERNAL;
    }
    const meshsync_status status = encode_check_base(encoder);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (!msy_coder_decode(encoder->coder, block)) {
        return MESHSYNC_E_BUSY;
    }
    const uint8_t *rest = encoder->coder->rest;
    for (uint32_t i = 0, at = 0; i < block->count; at += block->segments[i++].len) {
        const struct msy_segment *segment = &block->segments[i];
        if (segment->kind == MSY_SEGMENT_COPIED) {
            continue;
        }
        if (memcmp(rest, encoder->target + at, segment->len) != 0) {
            return MESHSYNC_E_BUSY;
        }
        rest += segment->len;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_encoder_finish(struct msy_encoder *encoder, struct msy_buf *table,
                                   struct msy_buf *stored)
{
    const size_t entry = table->len;
    msy_coder_encode(encoder->coder, &encoder->block, encode_gather(encoder), encoder->source);
    meshsync_status status = msy_block_entry_encode(&encoder->block, table);
    if (status == MESHSYNC_OK) {
        status = encode_check(encoder, msy_bytes(table->data + entry, table->len - entry));
    }
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(stored, encoder->coder->stored, encoder->block.stored_len);
    }
    return status;
}
