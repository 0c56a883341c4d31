/* SPDX-License-Identifier: Apache-2.0 */
/* Takes list nodes, chunks and fine blocks from an earlier version instead of fetching them. The
 * result is verified like fetched bytes, so a wrong match or a damaged base only costs time. */
#include <stdlib.h>

#include "base/dynamic_array.h"
#include "transfer/machine.h"

/* Chunks are looked for this far to either side, which bounds the index of a base to 8 MiB. */
#define BASE_REACH_BYTES (UINT64_C(8) << 30)
enum {
    BASE_MARGIN_BYTES = 256 << 10, /* How far fine blocks are looked for without an anchor. */
    BASE_EDGE_BLOCK_BYTES = 128,   /* With 4 bytes of hash, an edge list costs 3%. */
    BASE_EDGE_BYTES = 2 * MSY_FINE_BYTES_MAX, /* Fine blocks fall into step again within this. */
    BASE_FINE_BYTES_MIN = 1024, /* A shorter range has too few blocks to save anything. */
    BASE_SAMPLE_CHUNKS = 512,
    BASE_GUESS_MISSES = 64, /* Parts that may try a guess in vain: as many as can be in flight. */
    BASE_GUESS_PROBES = 32, /* After that, one part in this many tries. */
    BASE_MISSES_MAX = 8 /* After this many useless fine lists, only one part in as many tries. */
};

bool msy_xfer_base_is_promising(const struct xfer_fetch *fetch)
{
    return fetch->base.size > 0 &&
           (fetch->guess_misses == NULL || *fetch->guess_misses < BASE_GUESS_MISSES);
}

void msy_xfer_base_has_helped(struct xfer_fetch *fetch)
{
    fetch->was_helped = true;
    if (fetch->guess_misses != NULL) {
        *fetch->guess_misses = 0;
    }
}

/* Counts a try as a miss until it has helped. Returns false if it is not worth making. */
static bool base_may_try(uint8_t *misses)
{
    *misses = *misses + 1 == BASE_GUESS_MISSES + BASE_GUESS_PROBES ? BASE_GUESS_MISSES
                                                                   : (uint8_t)(*misses + 1);
    return *misses <= BASE_GUESS_MISSES;
}

static struct msy_transfer_guess base_guess(const struct xfer_fetch *fetch)
{
    const struct msy_transfer_port *port = &fetch->space->transfer->port;
    struct msy_transfer_guess guess = {.count = 0};
    port->guess(port->user, fetch->space->number, &fetch->root, &guess);
    return guess;
}

void msy_xfer_base_open(struct xfer_fetch *fetch)
{
    struct msy_cstore *store = fetch->space->store;
    struct msy_cstore_info info;
    if (fetch->has_base && fetch->base.size == 0 &&
        (fetch->is_base_borrowed ? msy_cstore_find_local(store, fetch->base.id, &info)
                                 : msy_cstore_find(store, fetch->base.id, &info)) == MESHSYNC_OK &&
        info.is_local && msy_cstore_hold(store, &info.root) == MESHSYNC_OK) {
        fetch->base = info.root;
    }
    if (fetch->base.size > 0) {
        return;
    }
    const struct msy_transfer_guess guess = base_guess(fetch);
    uint8_t *misses = &fetch->space->guess_misses[guess.series];
    const struct xfer_want *want = msy_xfer_first(&fetch->wants);
    /* A large range needs its lists anyway, so looking for its chunks costs little. */
    const bool is_large = want != NULL && xfer_length(want->range) > MSY_CONTENT_PART_BYTES_MAX;
    if (guess.count > 0 && (is_large || base_may_try(misses)) &&
        msy_cstore_hold(store, &guess.bases[0]) == MESHSYNC_OK) {
        fetch->base = guess.bases[0];
        fetch->guess_misses = misses;
        fetch->has_base = false;
    }
}

bool msy_xfer_base_list(struct xfer_fetch *fetch, const struct msy_content_root *node)
{
    struct msy_cstore *store = fetch->space->store;
    struct msy_buf *list = &fetch->space->transfer->list;
    msy_buf_reset(list);
    return fetch->base.size > 0 &&
           msy_cstore_list_get(store, &fetch->base, node->id, list) == MESHSYNC_OK &&
           msy_list_verify(node, msy_buf_bytes(list)) &&
           msy_xfer_check(fetch,
                          msy_cstore_list_put(store, &fetch->root, node->id, msy_buf_bytes(list)));
}

static int base_order(const void *left, const void *right)
{
    const struct xfer_match *a = left;
    const struct xfer_match *b = right;
    if (a->hash != b->hash) {
        return a->hash < b->hash ? -1 : 1;
    }
    return (a->offset > b->offset) - (a->offset < b->offset);
}

static void base_sort(struct msy_buf *matches)
{
    if (matches->len > 0) {
        qsort(matches->data, matches->len / sizeof(struct xfer_match), sizeof(struct xfer_match),
              base_order);
    }
}

/* Moves key->offset to the nearest occurrence of key->hash. */
static bool base_look_up(const struct msy_buf *matches, struct xfer_match *key)
{
    const struct xfer_match *items = (const void *)matches->data;
    uint32_t count = (uint32_t)(matches->len / sizeof *items);
    uint32_t at = 0;
    (void)msy_array_find(items, count, sizeof *items, key, base_order, &at);
    bool is_after = at < count && items[at].hash == key->hash;
    bool is_before = at > 0 && items[at - 1].hash == key->hash;
    if (is_before &&
        (!is_after || key->offset - items[at - 1].offset < items[at].offset - key->offset)) {
        key->offset = items[at - 1].offset;
    } else if (is_after) {
        key->offset = items[at].offset;
    }
    return is_before || is_after;
}

/* Returns offset + shift, limited to the base. */
static uint64_t base_offset(const struct xfer_fetch *fetch, uint64_t offset, int64_t shift)
{
    int64_t sum = (int64_t)offset + shift;
    return sum < 0 ? 0 : xfer_min((uint64_t)sum, fetch->base.size);
}

static void base_index(struct xfer_fetch *fetch, uint64_t center)
{
    struct xfer_trees *trees = fetch->trees;
    struct msy_cstore_tree tree;
    struct msy_tree_item item;
    uint64_t at = center - xfer_min(center, BASE_REACH_BYTES);
    uint64_t end = at + 2 * BASE_REACH_BYTES;
    trees->indexed = xfer_span(at, end > fetch->base.size ? end : end - BASE_REACH_BYTES / 2);
    trees->reindex_bytes = fetch->stored_bytes + BASE_REACH_BYTES / 64;
    msy_buf_reset(&trees->base_chunks);
    msy_cstore_tree_init(&tree, fetch->space->store, &fetch->base);
    while (at < end && msy_tree_find(&tree.cursor, at, 0, &item) == MESHSYNC_OK) {
        struct xfer_match match = {msy_get_be64(item.root.id), item.offset};
        if (msy_buf_append(&trees->base_chunks, &match, sizeof match) != MESHSYNC_OK) {
            break;
        }
        at = item.offset + item.root.size * item.repeats;
    }
    msy_tree_cursor_fini(&tree.cursor);
    base_sort(&trees->base_chunks);
}

/* Counts the chunks from `offset` on that the base has, as far as their lists have arrived. */
static uint32_t base_count_shared(struct xfer_fetch *fetch, uint64_t offset)
{
    struct msy_tree_item item;
    uint32_t count = 0;
    base_index(fetch, base_offset(fetch, offset, 0));
    for (uint32_t i = 0; i < BASE_SAMPLE_CHUNKS &&
                         msy_tree_find(&fetch->trees->tree.cursor, offset, 0, &item) == MESHSYNC_OK;
         i++) {
        struct xfer_match key = {msy_get_be64(item.root.id), item.offset};
        count += base_look_up(&fetch->trees->base_chunks, &key);
        offset = item.offset + item.root.size * item.repeats;
    }
    return count;
}

/* Names can mislead, so the guess with the most identical chunks becomes the base. */
static void base_choose(struct xfer_fetch *fetch, uint64_t offset)
{
    const struct msy_transfer_guess guess = base_guess(fetch);
    struct msy_content_root best = fetch->base;
    uint32_t most = 0;
    for (uint32_t i = 0; i < guess.count && guess.count > 1; i++) {
        fetch->base = guess.bases[i];
        const uint32_t shared = base_count_shared(fetch, offset);
        if (shared > most && msy_cstore_hold(fetch->space->store, &fetch->base) == MESHSYNC_OK) {
            msy_cstore_release(fetch->space->store, &best);
            best = fetch->base;
            most = shared;
        }
    }
    fetch->base = best;
    base_index(fetch, base_offset(fetch, offset, 0));
}

bool msy_xfer_base_find(struct xfer_fetch *fetch, const struct msy_tree_item *chunk, int64_t *shift)
{
    if (fetch->base.size == 0) {
        return false;
    }
    if (fetch->guess_misses != NULL && fetch->trees->indexed.end == 0) {
        base_choose(fetch, chunk->offset);
    }
    struct xfer_match key = {msy_get_be64(chunk->root.id),
                             base_offset(fetch, chunk->offset, *shift)};
    if (!xfer_contains(fetch->trees->indexed, key.offset) &&
        fetch->stored_bytes >= fetch->trees->reindex_bytes) {
        base_index(fetch, key.offset);
    }
    if (!base_look_up(&fetch->trees->base_chunks, &key)) {
        return false;
    }
    *shift = (int64_t)key.offset - (int64_t)chunk->offset;
    msy_xfer_base_has_helped(fetch);
    return true;
}

void msy_xfer_base_copy(struct xfer_fetch *fetch, const struct xfer_chunks *chunks)
{
    struct xfer_space *space = fetch->space;
    uint64_t first = base_offset(fetch, chunks->range.first, fetch->shift);
    struct msy_cstore_range range = {first, first + xfer_length(chunks->range)};
    uint64_t damaged_bytes = 0;
    if (msy_xfer_read(space, &fetch->base, xfer_span(range.first, range.end)) != MESHSYNC_OK) {
        msy_xfer_base_drop(fetch);
    } else if (!msy_xfer_chunks_store(fetch, chunks, space->transfer->bytes.data)) {
        (void)msy_cstore_verify(space->store, &fetch->base, &range, &damaged_bytes);
        msy_xfer_base_drop(fetch);
    }
}

static bool base_has_chunk_at(struct xfer_fetch *fetch, uint64_t offset, int64_t *shift)
{
    struct msy_tree_item item;
    return msy_tree_find(&fetch->trees->tree.cursor, offset, 0, &item) == MESHSYNC_OK &&
           msy_xfer_base_find(fetch, &item, shift);
}

bool msy_xfer_base_anchor(struct xfer_request *request)
{
    struct xfer_fetch *fetch = request->source->fetch;
    struct xfer_anchors *anchors = &request->anchors;
    struct msy_byte_span range = request->range;
    request->names_base = fetch->base.size > 0 && (fetch->guess_misses == NULL ||
                                                   fetch->root.size <= MSY_CONTENT_PART_BYTES_MAX ||
                                                   base_may_try(fetch->guess_misses));
    if (!request->names_base) {
        return false;
    }
    bool is_last = range.end == fetch->root.size;
    anchors->left_shift = range.first == 0 ? 0 : fetch->shift;
    anchors->right_shift = is_last ? (int64_t)fetch->base.size - (int64_t)range.end : fetch->shift;
    anchors->has_left =
        range.first == 0 || base_has_chunk_at(fetch, range.first - 1, &anchors->left_shift);
    anchors->has_right = is_last || base_has_chunk_at(fetch, range.end, &anchors->right_shift);
    return xfer_length(range) >= BASE_FINE_BYTES_MIN &&
           (anchors->has_left || anchors->has_right || fetch->fine_misses < BASE_MISSES_MAX ||
            msy_prng_below(&fetch->space->transfer->prng, BASE_MISSES_MAX) == 0);
}

/* Reads a window of the base into transfer->bytes, and indexes its blocks in transfer->matches. */
static bool base_index_blocks(struct xfer_fetch *fetch, struct msy_byte_span window)
{
    struct msy_transfer *transfer = fetch->space->transfer;
    struct msy_cursor list;
    struct xfer_match match = {0, window.first};
    uint32_t length = 0;
    msy_buf_reset(&transfer->list);
    msy_buf_reset(&transfer->matches);
    if (window.first >= window.end ||
        msy_xfer_read(fetch->space, &fetch->base, window) != MESHSYNC_OK ||
        msy_fine_list_append(msy_buf_bytes(&transfer->bytes), &transfer->list) != MESHSYNC_OK) {
        return false;
    }
    msy_cursor_init(&list, msy_buf_bytes(&transfer->list));
    for (; msy_fine_list_next(&list, &length, &match.hash); match.offset += length) {
        match.hash = match.hash << 16 | length; /* A match then lies within the window. */
        if (msy_buf_append(&transfer->matches, &match, sizeof match) != MESHSYNC_OK) {
            return false;
        }
    }
    base_sort(&transfer->matches);
    return true;
}

/* Notes where a shift begins. Without memory, the edges there are merely not trimmed. */
static void base_note_run(struct xfer_request *request, uint64_t offset, int64_t shift)
{
    struct xfer_match run = {offset, (uint64_t)shift};
    (void)msy_buf_append(&request->runs, &run, sizeof run);
}

static void base_copy_blocks(struct xfer_request *request, meshsync_bytes blocks,
                             struct msy_byte_span window)
{
    struct xfer_fetch *fetch = request->source->fetch;
    struct msy_transfer *transfer = fetch->space->transfer;
    struct msy_cursor list;
    uint32_t length = 0;
    uint64_t hash = 0;
    if (!base_index_blocks(fetch, window)) {
        return;
    }
    msy_cursor_init(&list, blocks);
    for (uint64_t at = request->range.first; msy_fine_list_next(&list, &length, &hash);
         at += length) {
        struct xfer_match key = {hash << 16 | length, base_offset(fetch, at, fetch->fine_shift)};
        if (base_look_up(&transfer->matches, &key) && msy_xfer_part_allocate(request)) {
            memcpy(request->data + (at - request->range.first),
                   transfer->bytes.data + (key.offset - window.first), length);
            msy_xfer_exclude(fetch, &request->awaited, xfer_span(at, at + length));
            int64_t shift = (int64_t)key.offset - (int64_t)at;
            if (shift != fetch->fine_shift || !request->used_base) {
                base_note_run(request, at, shift);
            }
            fetch->fine_shift = shift;
            request->used_base = true;
        }
    }
}

static bool base_list_covers(meshsync_bytes blocks, uint64_t bytes)
{
    struct msy_cursor list;
    uint32_t length = 0;
    uint32_t count = 0;
    uint64_t hash = 0;
    uint64_t total = 0;
    for (msy_cursor_init(&list, blocks); msy_fine_list_next(&list, &length, &hash); count++) {
        list.failed |= length > MSY_FINE_BYTES_MAX;
        total += length;
    }
    return !list.failed && total == bytes && count <= MSY_CONTENT_SPANS_MAX;
}

bool msy_xfer_base_refine(struct xfer_request *request, meshsync_bytes list)
{
    struct xfer_fetch *fetch = request->source->fetch;
    struct xfer_anchors *anchors = &request->anchors;
    if (!base_list_covers(list, xfer_length(request->range))) {
        return false;
    }
    /* Where every chunk has changed, the blocks of the preceding part tell the shift. */
    int64_t shift = anchors->has_left ? anchors->left_shift : fetch->fine_shift;
    int64_t reach = (int64_t)xfer_length(request->range) + BASE_MARGIN_BYTES;
    uint64_t first = base_offset(fetch, request->range.first,
                                 anchors->has_left ? shift : shift - BASE_MARGIN_BYTES);
    uint64_t end =
        base_offset(fetch, request->range.end,
                    anchors->has_right ? anchors->right_shift : shift + BASE_MARGIN_BYTES);
    anchors->left_shift = fetch->fine_shift = shift;
    if (first < end && end - first <= 2 * (uint64_t)reach) {
        base_copy_blocks(request, list, xfer_span(first, end));
    } else {
        /* Much was deleted or moved here, so each edge has its own surroundings. */
        base_copy_blocks(request, list, xfer_span(first, base_offset(fetch, first, reach)));
        base_copy_blocks(request, list, xfer_span(base_offset(fetch, end, -reach), end));
    }
    if (anchors->has_left || request->used_base) {
        base_note_run(request, request->range.first, shift);
    }
    if (anchors->has_right) {
        base_note_run(request, request->range.end, anchors->right_shift);
    }
    base_sort(&request->runs);
    fetch->fine_misses = request->used_base ? 0 : fetch->fine_misses + 1;
    return true;
}

/* An edit spoils a whole fine block or two. Edge lists recover most of these bytes, because a gap
 * begins like the base after the match before it, and ends like the base before the next one. */

/* Moves `block`, which starts zeroed, to the next block near either end of `gap`. */
static bool base_edge_next(struct msy_byte_span gap, struct msy_byte_span *block)
{
    block->first = xfer_max(block->end, gap.first);
    if (block->first == gap.first + BASE_EDGE_BYTES) {
        block->first = xfer_max(block->first, gap.end - BASE_EDGE_BYTES);
    }
    block->end = xfer_min(block->first + BASE_EDGE_BLOCK_BYTES, gap.end);
    return block->first < gap.end;
}

static uint32_t base_edge_hash(const uint8_t *data, struct msy_byte_span block)
{
    meshsync_bytes bytes = msy_bytes(data, (size_t)xfer_length(block));
    uint8_t hash[MSY_CONTENT_ID_BYTES];
    msy_chunks_hash(&bytes, 1, &hash);
    return msy_get_be32(hash);
}

meshsync_status msy_xfer_edges_append(const struct xfer_spans *spans, const uint8_t *data,
                                      struct msy_buf *list)
{
    size_t start = msy_buf_begin(list);
    for (uint32_t i = 0; i < spans->count; i++) {
        for (struct msy_byte_span block = {0, 0}; base_edge_next(spans->items[i], &block);) {
            (void)msy_buf_append_be32(
                list, base_edge_hash(data + (block.first - spans->items[0].first), block));
        }
    }
    return msy_buf_end(list, start);
}

/* Copies the edge blocks of a gap that the base has at `shift`, and consumes their hashes. */
static void base_trim_gap(struct xfer_request *request, struct msy_byte_span gap, int64_t shift,
                          struct msy_cursor *list)
{
    struct xfer_fetch *fetch = request->source->fetch;
    struct msy_byte_span window =
        xfer_span(base_offset(fetch, gap.first, shift), base_offset(fetch, gap.end, shift));
    bool is_read = window.first < window.end &&
                   msy_xfer_read(fetch->space, &fetch->base, window) == MESHSYNC_OK;
    uint32_t hash = 0;
    for (struct msy_byte_span block = {0, 0};
         base_edge_next(gap, &block) && msy_cursor_be32(list, &hash);) {
        uint64_t first = block.first + (uint64_t)shift;
        if (!is_read || !xfer_contains(window, first) || xfer_length(block) > window.end - first ||
            request->awaited.count >= MSY_CONTENT_SPANS_MAX ||
            !msy_spans_overlap(&request->awaited, block)) {
            continue;
        }
        const uint8_t *data = fetch->space->transfer->bytes.data + (first - window.first);
        if (base_edge_hash(data, block) == hash && msy_xfer_part_allocate(request)) {
            memcpy(request->data + (block.first - request->range.first), data,
                   (size_t)xfer_length(block));
            msy_xfer_exclude(fetch, &request->awaited, block);
            request->used_base = true;
        }
    }
}

bool msy_xfer_base_trim(struct xfer_request *request, meshsync_bytes list)
{
    const struct xfer_match *run = (const void *)request->runs.data;
    const struct xfer_match *last = run + request->runs.len / sizeof *run - 1;
    struct msy_cursor in;
    msy_cursor_init(&in, list);
    for (struct msy_byte_span gap = request->range;
         msy_spans_find(&request->awaited, NULL, NULL, &gap);
         gap = xfer_span(gap.end, request->range.end)) {
        struct msy_cursor again = in;
        while (run < last && run[1].hash <= gap.first) {
            run++;
        }
        base_trim_gap(request, gap, (int64_t)run->offset, &in);
        if (run < last && run[1].hash == gap.end) {
            base_trim_gap(request, gap, (int64_t)run[1].offset, &again);
        }
    }
    return !in.failed && msy_cursor_left(&in) == 0;
}
