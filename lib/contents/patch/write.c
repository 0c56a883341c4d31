/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Writes a patch in batches. A batch has a fixed number of runs, each of which one lane encodes.
 * All runs start from the shift with which the previous batch ended, so the result does not depend
 * on which lane takes which run.
 *
 * Most new checkpoints have every tensor in its old place. The base is therefore indexed only when
 * a batch first loses track of it, and that batch is then repeated.
 */
#include "base/error.h"
#include "patch/encode.h"
#include "patch/lanes.h"

enum {
    WRITE_RUN_BYTES = 2 * MSY_PATCH_BLOCK_BYTES,
    WRITE_RUNS = MSY_LANES_MAX,
    WRITE_BATCH_BYTES = WRITE_RUNS * WRITE_RUN_BYTES,
    WRITE_SAMPLES = 8
};

struct write_run {
    struct msy_buf table, stored;
    uint64_t shift;
    bool needs_anchors;
    meshsync_status status;
};

struct msy_patch_writer {
    struct msy_alloc *alloc;
    struct msy_patch_job job;
    struct msy_encoder *encoders[MSY_LANES_MAX];
    uint32_t lanes;
    struct msy_anchors anchors;
    uint64_t indexed_bytes; /* Of the base. */
    uint64_t offset, shift; /* With which the next batch starts. */
    struct write_run runs[WRITE_RUNS];
    uint32_t runs_count, runs_given;
    struct msy_buf table;
    bool has_ended;
};

static bool write_chain_fits(const struct msy_patch_chain *chain, uint64_t size)
{
    return chain == NULL ||
           (msy_chain_check(chain) == MESHSYNC_OK && msy_chain_size(chain) == size);
}

static bool write_job_is_valid(const struct msy_patch_job *job)
{
    const uint64_t size = job->target_root.size, base_size = job->base_root.size;
    uint64_t done = 0;
    for (size_t i = 0; i < job->matches_count; i++) {
        const struct msy_patch_match *match = &job->matches[i];
        if (match->offset < done || match->offset > size || match->len > size - match->offset ||
            match->base_offset > base_size || match->len > base_size - match->base_offset) {
            return false;
        }
        done = match->offset + match->len;
    }
    return size >= MSY_PATCH_TARGET_BYTES_MIN && size <= MSY_PATCH_TARGET_BYTES_MAX &&
           job->target != NULL && write_chain_fits(job->target, size) &&
           write_chain_fits(job->base, base_size) && write_chain_fits(job->lineage, base_size);
}

static meshsync_status write_failed(meshsync_status status, meshsync_error *error)
{
    if (status == MESHSYNC_E_BUSY) {
        return msy_fail(error, status, "a file changed while its patch was written: try again");
    }
    return msy_patch_failed(status, error);
}

meshsync_status msy_patch_writer_new(struct msy_alloc *alloc, const struct msy_patch_job *job,
                                     struct msy_patch_writer **writer, meshsync_error *error)
{
    *writer = NULL;
    if (!write_job_is_valid(job)) {
        return write_failed(MESHSYNC_E_INVALID, error);
    }
    struct msy_patch_writer *made = msy_new(alloc, sizeof *made);
    if (made == NULL) {
        return write_failed(MESHSYNC_E_NO_MEMORY, error);
    }
    made->alloc = alloc;
    made->job = *job;
    if (job->base_root.size == 0) {
        made->job.base = NULL;
        made->job.base_root = (struct msy_content_root){.size = 0};
    }
    made->lanes =
        msy_lanes_count(alloc, job->target_root.size > WRITE_RUN_BYTES ? job->threads : 1);
    msy_buf_init(&made->table, alloc, MSY_PATCH_TABLE_BYTES_MAX);
    for (size_t i = 0; i < WRITE_RUNS; i++) {
        msy_buf_init(&made->runs[i].table, alloc, WRITE_RUN_BYTES);
        msy_buf_init(&made->runs[i].stored, alloc, WRITE_RUN_BYTES);
    }
    for (uint32_t i = 0; i < made->lanes; i++) {
        const meshsync_status status = msy_encoder_new(alloc, &made->job, &made->encoders[i]);
        if (status != MESHSYNC_OK) {
            msy_patch_writer_free(made);
            return write_failed(status, error);
        }
    }
    *writer = made;
    return MESHSYNC_OK;
}

void msy_patch_writer_free(struct msy_patch_writer *writer)
{
    if (writer == NULL) {
        return;
    }
    for (uint32_t i = 0; i < writer->lanes; i++) {
        msy_encoder_free(writer->encoders[i]);
    }
    for (size_t i = 0; i < WRITE_RUNS; i++) {
        msy_buf_fini(&writer->runs[i].table);
        msy_buf_fini(&writer->runs[i].stored);
    }
    msy_buf_fini(&writer->table);
    msy_anchors_fini(&writer->anchors);
    msy_free(writer->alloc, writer, sizeof *writer);
}

static void write_run(void *user, uint32_t lane, uint32_t item)
{
    struct msy_patch_writer *writer = user;
    struct msy_encoder *encoder = writer->encoders[lane];
    struct write_run *run = &writer->runs[item];
    const uint64_t first = writer->offset + (uint64_t)item * WRITE_RUN_BYTES;
    msy_buf_reset(&run->table);
    msy_buf_reset(&run->stored);
    run->status = MESHSYNC_OK;
    encoder->aligner.anchors = writer->anchors.slots == NULL ? NULL : &writer->anchors;
    encoder->aligner.shift = writer->shift;
    encoder->aligner.was_lost = false;
    for (uint64_t at = first; at < first + WRITE_RUN_BYTES && at < writer->job.target_root.size;
         at = encoder->block.range.end) {
        run->status = msy_encoder_align(encoder, at);
        run->needs_anchors = encoder->aligner.was_lost && encoder->aligner.anchors == NULL;
        if (run->status == MESHSYNC_OK && !run->needs_anchors) {
            run->status = msy_encoder_finish(encoder, &run->table, &run->stored);
        }
        if (run->status != MESHSYNC_OK || run->needs_anchors) {
            return;
        }
    }
    run->shift = encoder->aligner.shift;
}

static meshsync_status write_batch(struct msy_patch_writer *writer)
{
    const uint64_t left = writer->job.target_root.size - writer->offset;
    const uint64_t len = left < WRITE_BATCH_BYTES ? left : WRITE_BATCH_BYTES;
    const uint32_t count = (uint32_t)((len + WRITE_RUN_BYTES - 1) / WRITE_RUN_BYTES);
    const size_t table_len = writer->table.len;
    msy_lanes_run(writer->lanes, count, write_run, writer);
    for (uint32_t i = 0; i < count; i++) {
        const struct write_run *run = &writer->runs[i];
        if (run->status != MESHSYNC_OK) {
            return run->status;
        }
        if (run->needs_anchors) {
            writer->table.len = table_len;
            return msy_anchors_init(&writer->anchors, writer->alloc, writer->job.base_root.size);
        }
        const meshsync_status status =
            msy_buf_append(&writer->table, run->table.data, run->table.len);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    writer->offset += len;
    writer->shift = writer->runs[count - 1].shift;
    writer->runs_count = count;
    writer->runs_given = 0;
    return MESHSYNC_OK;
}

static meshsync_status write_index(struct msy_patch_writer *writer)
{
    struct msy_encoder *encoder = writer->encoders[0];
    const uint64_t size = writer->job.base_root.size;
    const uint64_t limit = writer->indexed_bytes + WRITE_BATCH_BYTES;
    while (writer->indexed_bytes < size && writer->indexed_bytes < limit) {
        const uint64_t offset = writer->indexed_bytes, left = size - offset;
        const size_t len = left < MSY_PATCH_BLOCK_BYTES ? (size_t)left : MSY_PATCH_BLOCK_BYTES;
        const meshsync_status status =
            msy_patch_read(encoder->aligner.base, offset, encoder->source, len, NULL);
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_anchors_add(&writer->anchors, offset, msy_bytes(encoder->source, len));
        writer->indexed_bytes += len;
    }
    return MESHSYNC_OK;
}

static meshsync_status write_footer(struct msy_patch_writer *writer)
{
    while (writer->table.len < MSY_PATCH_TABLE_BYTES_MIN) {
        const meshsync_status status = msy_buf_append_u8(&writer->table, 0);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    const struct msy_patch_footer footer = {writer->job.target_root, writer->job.base_root,
                                            (uint32_t)writer->table.len};
    return msy_patch_footer_encode(&footer, &writer->table);
}

meshsync_status msy_patch_writer_next(struct msy_patch_writer *writer, meshsync_bytes *bytes,
                                      meshsync_error *error)
{
    *bytes = msy_bytes(NULL, 0);
    if (writer->runs_given < writer->runs_count) {
        *bytes = msy_buf_bytes(&writer->runs[writer->runs_given++].stored);
        return MESHSYNC_OK;
    }
    if (writer->anchors.slots != NULL && writer->indexed_bytes < writer->job.base_root.size) {
        return write_failed(write_index(writer), error);
    }
    if (writer->offset < writer->job.target_root.size) {
        return write_failed(write_batch(writer), error);
    }
    if (writer->has_ended) {
        return MESHSYNC_E_END;
    }
    const meshsync_status status = write_footer(writer);
    if (status == MESHSYNC_OK) {
        *bytes = msy_buf_bytes(&writer->table);
        writer->has_ended = true;
    }
    return write_failed(status, error);
}

meshsync_status msy_patch_estimate(struct msy_alloc *alloc, const struct msy_patch_job *job,
                                   uint64_t *bytes, meshsync_error *error)
{
    struct msy_patch_job alone = *job;
    struct msy_patch_writer *writer = NULL;
    alone.threads = 1;
    *bytes = 0;
    meshsync_status status = msy_patch_writer_new(alloc, &alone, &writer, error);
    if (writer == NULL) {
        return status;
    }
    struct msy_encoder *encoder = writer->encoders[0];
    struct write_run *run = &writer->runs[0];
    const uint64_t size = job->target_root.size, step = msy_patch_block_bytes(&job->base_root);
    const uint64_t blocks = (size + step - 1) / step;
    const uint64_t samples = blocks < WRITE_SAMPLES ? blocks : WRITE_SAMPLES;
    uint64_t plain = 0, stored = 0;
    for (uint64_t i = 0; i < samples && status == MESHSYNC_OK; i++) {
        msy_buf_reset(&run->table);
        msy_buf_reset(&run->stored);
        status = msy_encoder_align(encoder, (2 * i + 1) * blocks / (2 * samples) * step);
        if (status == MESHSYNC_OK) {
            status = msy_encoder_finish(encoder, &run->table, &run->stored);
        }
        plain += encoder->block.range.end - encoder->block.range.first;
        stored += run->table.len + run->stored.len;
    }
    if (status == MESHSYNC_OK && plain > 0) {
        *bytes = stored * size / plain + MSY_PATCH_FOOTER_BYTES;
    }
    msy_patch_writer_free(writer);
    return write_failed(status, error);
}
