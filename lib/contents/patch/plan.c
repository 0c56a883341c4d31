/* SPDX-License-Identifier: Apache-2.0 */
/* Follows a range down a chain. Copied bytes need only themselves in the base. Any other byte needs
 * the whole source of its block. */
#include "patch/plan.h"

#include <stdlib.h>

#include "wire/message_content.h"

void msy_read_plan_init(struct msy_read_plan *plan, struct msy_alloc *alloc)
{
    memset(plan, 0, offsetof(struct msy_read_plan, block));
    msy_buf_init(&plan->spans, alloc, MSY_READ_PLAN_SPANS_MAX * sizeof(struct msy_needed_span));
}

void msy_read_plan_fini(struct msy_read_plan *plan)
{
    msy_buf_fini(&plan->spans);
}

meshsync_status msy_chain_check(const struct msy_patch_chain *chain)
{
    if (chain->count > MSY_PATCH_CHAIN_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    for (uint32_t i = 0; i < chain->count; i++) {
        const struct msy_content_root *base = &chain->patches[i]->footer.base;
        const bool fits = i == 0 ? base->size == 0 || base->size == chain->plain.size
                                 : msy_root_same(base, &chain->patches[i - 1]->footer.target);
        if (!fits) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
    }
    return MESHSYNC_OK;
}

uint64_t msy_chain_size(const struct msy_patch_chain *chain)
{
    return chain->count == 0 ? chain->plain.size
                             : chain->patches[chain->count - 1]->footer.target.size;
}

struct msy_needed msy_read_plan_spans(const struct msy_read_plan *plan, uint32_t version)
{
    const size_t *start = &plan->starts[plan->links - version];
    struct msy_needed spans = {.count = start[1] - start[0]};
    if (spans.count > 0) {
        spans.items = (const struct msy_needed_span *)(const void *)plan->spans.data + start[0];
        const struct msy_needed_span *last = &spans.items[spans.count - 1];
        spans.bytes = last->at + (size_t)(last->end - last->first);
    }
    return spans;
}

size_t msy_needed_find(struct msy_needed spans, uint64_t offset)
{
    size_t low = 0, high = spans.count;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (spans.items[middle].end > offset) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    return low;
}

bool msy_needed_next_block(struct msy_needed spans, const struct msy_patch *patch, uint64_t *offset,
                           struct msy_patch_block *block, bool *is_decoded)
{
    const size_t next = msy_needed_find(spans, *offset);
    if (next == spans.count) {
        return false;
    }
    const uint64_t first = spans.items[next].first > *offset ? spans.items[next].first : *offset;
    msy_patch_block_get(patch, (size_t)(first / patch->block_bytes), block);
    *is_decoded = false;
    *offset = block->range.first;
    for (uint32_t i = 0; i < block->count; i++) {
        const size_t found = msy_needed_find(spans, *offset);
        *offset += block->segments[i].len;
        *is_decoded |= block->segments[i].kind != MSY_SEGMENT_COPIED && found < spans.count &&
                       spans.items[found].first < *offset;
    }
    return true;
}

static meshsync_status plan_add(struct msy_read_plan *plan, uint64_t first, uint64_t len)
{
    const struct msy_needed_span span = {first, first + len, 0};
    return msy_buf_append(&plan->spans, &span, sizeof span);
}

static int plan_compare(const void *left, const void *right)
{
    const struct msy_needed_span *a = left, *b = right;
    return (a->first > b->first) - (a->first < b->first);
}

/* Sorts and merges the spans that were added for a version. */
static meshsync_status plan_close(struct msy_read_plan *plan, uint32_t version)
{
    size_t *start = &plan->starts[plan->links - version];
    const size_t count = plan->spans.len / sizeof(struct msy_needed_span) - start[0];
    start[1] = start[0];
    if (count == 0) {
        return MESHSYNC_OK;
    }
    struct msy_needed_span *spans = (struct msy_needed_span *)(void *)plan->spans.data + start[0],
                           *last = spans;
    qsort(spans, count, sizeof *spans, plan_compare);
    for (size_t i = 1; i < count; i++) {
        if (spans[i].first <= last->end) {
            last->end = spans[i].end > last->end ? spans[i].end : last->end;
        } else if (last->at + (last->end - last->first) <= MSY_READ_PLAN_VERSION_BYTES_MAX) {
            last[1] = (struct msy_needed_span){spans[i].first, spans[i].end,
                                               last->at + (size_t)(last->end - last->first)};
            last++;
        } else {
            return MESHSYNC_E_LIMIT;
        }
    }
    const uint64_t bytes = last->at + (last->end - last->first);
    if (bytes > MSY_READ_PLAN_VERSION_BYTES_MAX) {
        return MESHSYNC_E_LIMIT;
    }
    start[1] += (size_t)(last + 1 - spans);
    plan->spans.len = start[1] * sizeof *spans;
    plan->widest_bytes = bytes > plan->widest_bytes ? (size_t)bytes : plan->widest_bytes;
    return MESHSYNC_OK;
}

/* Adds the base's bytes for the needed parts of a copied segment, which starts at `offset`. */
static meshsync_status plan_copy(struct msy_read_plan *plan, uint32_t version,
                                 const struct msy_segment *segment, uint64_t offset)
{
    const uint64_t limit = offset + segment->len;
    for (size_t i = msy_needed_find(msy_read_plan_spans(plan, version), offset);; i++) {
        const struct msy_needed spans = msy_read_plan_spans(plan, version); /* Adding moves them. */
        if (i == spans.count || spans.items[i].first >= limit) {
            return MESHSYNC_OK;
        }
        const uint64_t first = spans.items[i].first > offset ? spans.items[i].first : offset;
        const uint64_t end = spans.items[i].end < limit ? spans.items[i].end : limit;
        const meshsync_status status =
            plan_add(plan, segment->base_offset + (first - offset), end - first);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
}

static meshsync_status plan_descend(struct msy_read_plan *plan, const struct msy_patch *patch,
                                    uint32_t version)
{
    struct msy_patch_block *block = &plan->block;
    uint64_t next = 0;
    bool is_decoded = false;
    while (msy_needed_next_block(msy_read_plan_spans(plan, version), patch, &next, block,
                                 &is_decoded)) {
        uint64_t offset = block->range.first;
        plan->decoded_bytes += is_decoded ? block->rest_len : 0;
        if (plan->decoded_bytes > MSY_READ_PLAN_DECODED_BYTES_MAX) {
            return MESHSYNC_E_LIMIT;
        }
        for (uint32_t i = 0; i < block->count; i++) {
            const struct msy_segment *segment = &block->segments[i];
            meshsync_status status = MESHSYNC_OK;
            if (segment->kind == MSY_SEGMENT_COPIED) {
                status = plan_copy(plan, version, segment, offset);
            } else if (segment->kind == MSY_SEGMENT_CHANGED && is_decoded) {
                status = plan_add(plan, segment->base_offset, segment->len);
            }
            if (status != MESHSYNC_OK) {
                return status;
            }
            offset += segment->len;
        }
    }
    return plan_close(plan, version - 1);
}

meshsync_status msy_read_plan_make(struct msy_read_plan *plan, const struct msy_patch_chain *chain,
                                   const struct msy_segment *segments, size_t count)
{
    msy_buf_reset(&plan->spans);
    plan->links = chain->count;
    plan->decoded_bytes = plan->widest_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        if (segments[i].kind == MSY_SEGMENT_NEW) {
            continue;
        }
        const meshsync_status status = plan_add(plan, segments[i].base_offset, segments[i].len);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    meshsync_status status = plan_close(plan, chain->count);
    for (uint32_t version = chain->count; version > 0 && status == MESHSYNC_OK; version--) {
        status = plan_descend(plan, chain->patches[version - 1], version);
    }
    return status;
}

static meshsync_status plan_report(struct msy_read_plan *plan, const struct msy_patch_chain *chain,
                                   msy_patch_need_fn need, void *user)
{
    const struct msy_needed plain = msy_read_plan_spans(plan, 0);
    struct msy_patch_block *block = &plan->block;
    meshsync_status status = MESHSYNC_OK;
    for (size_t i = 0; i < plain.count && status == MESHSYNC_OK; i++) {
        status = need(user, -1, (struct msy_patch_range){plain.items[i].first, plain.items[i].end});
    }
    for (uint32_t link = 0; link < chain->count; link++) {
        const struct msy_needed spans = msy_read_plan_spans(plan, link + 1);
        uint64_t next = 0;
        bool is_decoded = false;
        while (status == MESHSYNC_OK &&
               msy_needed_next_block(spans, chain->patches[link], &next, block, &is_decoded)) {
            const struct msy_patch_range stored = {block->stored_offset,
                                                   block->stored_offset + block->stored_len};
            status = is_decoded ? need(user, (int32_t)link, stored) : MESHSYNC_OK;
        }
    }
    return status;
}

meshsync_status msy_patch_needs(struct msy_alloc *alloc, const struct msy_patch_chain *chain,
                                struct msy_patch_range range, msy_patch_need_fn need, void *user)
{
    meshsync_status status = msy_chain_check(chain);
    if (status != MESHSYNC_OK || range.first >= range.end) {
        return status;
    }
    const uint64_t size = msy_chain_size(chain);
    if (range.end > size) {
        return MESHSYNC_E_INVALID;
    }
    if (chain->count == 0) {
        return need(user, -1, range);
    }
    const uint32_t step = chain->patches[chain->count - 1]->block_bytes;
    struct msy_read_plan *plan = msy_new(alloc, sizeof *plan);
    if (plan == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_read_plan_init(plan, alloc);
    /* A reader produces whole blocks of the last patch. */
    for (uint64_t at = range.first / step * step; at < range.end && status == MESHSYNC_OK;
         at += step) {
        const struct msy_segment block = {at, size - at < step ? (uint32_t)(size - at) : step,
                                          MSY_SEGMENT_COPIED};
        status = msy_read_plan_make(plan, chain, &block, 1);
        if (status == MESHSYNC_OK) {
            status = plan_report(plan, chain, need, user);
        }
    }
    msy_read_plan_fini(plan);
    msy_free(alloc, plan, sizeof *plan);
    return status;
}
