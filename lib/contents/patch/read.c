/* SPDX-License-Identifier: Apache-2.0 */
/* Reads ranges of a chain's target, one block of its last patch at a time. */
#include "base/error.h"
#include "patch/coder.h"
#include "patch/plan.h"

struct msy_patch_reader {
    struct msy_alloc *alloc;
    struct msy_patch_chain chain;
    struct msy_read_plan plan;
    struct msy_coder *coder;
    struct msy_buf versions[2]; /* The needed bytes of a version, and of the next one. */
    /* By the parity of a block's number, because a shifted range lies in two neighbours. */
    struct read_kept {
        struct msy_buf bytes; /* Empty if there is none. */
        uint64_t offset;
    } kept[2];
};

meshsync_status msy_patch_reader_new(struct msy_alloc *alloc, const struct msy_patch_chain *chain,
                                     struct msy_patch_reader **reader, meshsync_error *error)
{
    *reader = NULL;
    const meshsync_status status = msy_chain_check(chain);
    if (status != MESHSYNC_OK) {
        return msy_patch_failed(status, error);
    }
    struct msy_patch_reader *made = msy_new(alloc, sizeof *made);
    if (made == NULL) {
        return msy_patch_failed(MESHSYNC_E_NO_MEMORY, error);
    }
    made->alloc = alloc;
    made->chain = *chain;
    msy_read_plan_init(&made->plan, alloc);
    for (size_t i = 0; i < 2; i++) {
        msy_buf_init(&made->versions[i], alloc, MSY_READ_PLAN_VERSION_BYTES_MAX);
        msy_buf_init(&made->kept[i].bytes, alloc, MSY_PATCH_BLOCK_BYTES);
    }
    *reader = made;
    return MESHSYNC_OK;
}

void msy_patch_reader_free(struct msy_patch_reader *reader)
{
    if (reader == NULL) {
        return;
    }
    for (size_t i = 0; i < 2; i++) {
        msy_buf_fini(&reader->versions[i]);
        msy_buf_fini(&reader->kept[i].bytes);
    }
    msy_coder_free(reader->coder);
    msy_read_plan_fini(&reader->plan);
    msy_free(reader->alloc, reader, sizeof *reader);
}

/* The needed bytes of a version. */
struct read_version {
    struct msy_needed spans;
    uint8_t *bytes;
};

/* The plan guarantees that one span holds the byte at `offset`. */
static const uint8_t *read_at(const struct read_version *version, uint64_t offset)
{
    const struct msy_needed_span *span =
        &version->spans.items[msy_needed_find(version->spans, offset)];
    return version->bytes + span->at + (offset - span->first);
}

static meshsync_status read_decode(struct msy_patch_reader *reader, const struct msy_patch *patch,
                                   const struct msy_patch_block *block,
                                   const struct read_version *base)
{
    if (reader->coder == NULL) {
        reader->coder = msy_coder_new(reader->alloc, false);
    }
    struct msy_coder *coder = reader->coder;
    if (coder == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status status = patch->source.read(patch->source.user, block->stored_offset,
                                                      coder->stored, block->stored_len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    for (uint32_t i = 0, at = 0; block->has_source && i < block->count; i++) {
        const struct msy_segment *segment = &block->segments[i];
        if (segment->kind == MSY_SEGMENT_CHANGED) {
            memcpy(coder->rest + at, read_at(base, segment->base_offset), segment->len);
        } else if (segment->kind == MSY_SEGMENT_NEW) {
            memset(coder->rest + at, 0, segment->len);
        }
        at += segment->kind == MSY_SEGMENT_COPIED ? 0 : segment->len;
    }
    return msy_coder_decode(coder, block) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
}

/* Fills the parts of a block that the target needs. */
static void read_assemble(const struct msy_coder *coder, const struct msy_patch_block *block,
                          const struct read_version *base, const struct read_version *target)
{
    uint64_t offset = block->range.first;
    size_t rest_at = 0;
    for (uint32_t i = 0; i < block->count; i++) {
        const struct msy_segment *segment = &block->segments[i];
        const bool is_copied = segment->kind == MSY_SEGMENT_COPIED;
        const uint64_t limit = offset + segment->len;
        for (size_t k = msy_needed_find(target->spans, offset);
             k < target->spans.count && target->spans.items[k].first < limit; k++) {
            const struct msy_needed_span *span = &target->spans.items[k];
            const uint64_t first = span->first > offset ? span->first : offset;
            const uint64_t end = span->end < limit ? span->end : limit;
            const uint8_t *from = is_copied ? read_at(base, segment->base_offset + (first - offset))
                                            : coder->rest + rest_at + (first - offset);
            memcpy(target->bytes + span->at + (first - span->first), from, (size_t)(end - first));
        }
        rest_at += is_copied ? 0 : segment->len;
        offset = limit;
    }
}

static meshsync_status read_link(struct msy_patch_reader *reader, const struct msy_patch *patch,
                                 const struct read_version *base, const struct read_version *target)
{
    struct msy_patch_block *block = &reader->plan.block;
    uint64_t next = 0;
    bool is_decoded = false;
    while (msy_needed_next_block(target->spans, patch, &next, block, &is_decoded)) {
        const meshsync_status status =
            is_decoded ? read_decode(reader, patch, block, base) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status;
        }
        read_assemble(reader->coder, block, base, target);
    }
    return MESHSYNC_OK;
}

static meshsync_status read_block(struct msy_patch_reader *reader, uint64_t offset, uint32_t len,
                                  uint8_t *out)
{
    const struct msy_patch_chain *chain = &reader->chain;
    const struct msy_segment wanted = {offset, len, MSY_SEGMENT_COPIED};
    meshsync_status status = msy_read_plan_make(&reader->plan, chain, &wanted, 1);
    for (uint32_t i = 0; i < chain->count && status == MESHSYNC_OK; i++) {
        status =
            msy_buf_reserve(&reader->versions[i % 2], msy_read_plan_spans(&reader->plan, i).bytes);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct read_version base = {msy_read_plan_spans(&reader->plan, 0), reader->versions[0].data};
    for (size_t i = 0; i < base.spans.count && status == MESHSYNC_OK; i++) {
        const struct msy_needed_span *span = &base.spans.items[i];
        status = chain->plain.read(chain->plain.user, span->first, base.bytes + span->at,
                                   (size_t)(span->end - span->first));
    }
    for (uint32_t i = 1; i <= chain->count && status == MESHSYNC_OK; i++) {
        struct read_version target = {msy_read_plan_spans(&reader->plan, i), NULL};
        target.bytes = i == chain->count ? out : reader->versions[i % 2].data;
        status = read_link(reader, chain->patches[i - 1], &base, &target);
        base = target;
    }
    return status;
}

static meshsync_status read_keep(struct msy_patch_reader *reader, struct read_kept *kept,
                                 uint64_t offset, uint32_t len)
{
    msy_buf_reset(&kept->bytes);
    meshsync_status status = msy_buf_reserve(&kept->bytes, len);
    if (status == MESHSYNC_OK) {
        status = read_block(reader, offset, len, kept->bytes.data);
    }
    kept->bytes.len = status == MESHSYNC_OK ? len : 0;
    kept->offset = offset;
    return status;
}

meshsync_status msy_patch_read(struct msy_patch_reader *reader, uint64_t offset, void *buffer,
                               size_t len, meshsync_error *error)
{
    const struct msy_patch_chain *chain = &reader->chain;
    const uint64_t size = msy_chain_size(chain);
    if (offset > size || len > size - offset) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the range exceeds the file: read less");
    }
    if (chain->count == 0 && len > 0) {
        return msy_patch_failed(chain->plain.read(chain->plain.user, offset, buffer, len), error);
    }
    for (uint8_t *out = buffer; len > 0;) {
        const uint32_t step = chain->patches[chain->count - 1]->block_bytes;
        const uint64_t first = offset / step * step;
        const uint32_t block_len = size - first < step ? (uint32_t)(size - first) : step;
        const size_t skip = (size_t)(offset - first);
        const size_t part = len < block_len - skip ? len : block_len - skip;
        struct read_kept *kept = &reader->kept[offset / step % 2];
        const bool is_kept = kept->bytes.len > 0 && kept->offset == first;
        const bool is_direct = !is_kept && part == block_len;
        meshsync_status status = MESHSYNC_OK;
        if (is_direct) {
            status = read_block(reader, first, block_len, out);
        } else if (!is_kept) {
            status = read_keep(reader, kept, first, block_len);
        }
        if (status != MESHSYNC_OK) {
            return msy_patch_failed(status, error);
        }
        if (!is_direct) {
            memcpy(out, kept->bytes.data + skip, part);
        }
        out += part;
        offset += part;
        len -= part;
    }
    return MESHSYNC_OK;
}
