/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies chunks and stores them. No fetched or copied byte reaches the store in another way. */
#include "transfer/machine.h"

enum {
    CHUNKS_SYNC_US = 2000000, /* The most time whose chunks a crash can lose. */
    CHUNKS_REPEATS_MAX = 128  /* Copies of a chunk that one call writes, unless they are holes. */
};

meshsync_status msy_xfer_read(struct xfer_space *space, const struct msy_content_root *root,
                              struct msy_byte_span range)
{
    struct msy_buf *bytes = &space->transfer->bytes;
    size_t length = (size_t)xfer_length(range);
    msy_buf_reset(bytes);
    space->transfer->work_bytes -= (int64_t)length;
    meshsync_status status =
        range.end > root->size ? MESHSYNC_E_NOT_FOUND : msy_buf_reserve(bytes, length);
    if (status == MESHSYNC_OK) {
        status = msy_cstore_read_raw(space->store, root, range.first, bytes->data, length);
        bytes->len = length;
    }
    return status;
}

void msy_xfer_chunks_gained(struct xfer_fetch *fetch, struct msy_byte_span span, uint64_t bytes)
{
    struct xfer_space *space = fetch->space;
    struct msy_transfer *transfer = space->transfer;
    msy_xfer_exclude(fetch, &fetch->missing, span);
    msy_xfer_exclude(fetch, &fetch->rare, span);
    fetch->stored_bytes += bytes;
    fetch->attempts = 0;
    if (xfer_contains(span, fetch->remnant_span.end - 1)) {
        msy_xfer_remnant_drop(fetch);
    }
    msy_xfer_jobs_release(fetch, span);
    space->stored_bytes += bytes;
    space->has_gained = true;
    space->sync_us = xfer_min(space->sync_us, transfer->now_us + CHUNKS_SYNC_US);
    (void)msy_xfer_rate_add(&space->store_rate, bytes, transfer->now_us, XFER_SECOND_US / 4);
    XFER_EACH (xfer_job, watcher, &fetch->watchers, in_fetch) {
        if (watcher->spans.count < MSY_CONTENT_SPANS_MAX &&
            msy_spans_add(space->alloc, &watcher->spans, span)) {
            msy_xfer_append(&watcher->peer->reporting, &watcher->in_peer, watcher);
        }
    }
    msy_xfer_fetch_changed(fetch);
    if (!fetch->is_patch) {
        transfer->port.readable(transfer->port.user, space->number, &fetch->root);
    }
}

static void chunks_write(struct xfer_fetch *fetch, uint64_t offset, meshsync_bytes bytes,
                         uint64_t repeats)
{
    struct xfer_space *space = fetch->space;
    if (bytes.len == 0) {
        return;
    }
    if (repeats > CHUNKS_REPEATS_MAX &&
        (bytes.data[0] != 0 || memcmp(bytes.data, bytes.data + 1, bytes.len - 1) != 0)) {
        repeats = CHUNKS_REPEATS_MAX;
    }
    struct msy_byte_span span = xfer_span(offset, offset + bytes.len * repeats);
    /* An erasure drops the link of a patch, and must not be undone by the bytes on their way. */
    struct msy_cstore_link link;
    if (!msy_spans_overlap(&fetch->missing, span) ||
        (fetch->is_patch &&
         !msy_xfer_check(fetch, msy_cstore_link_of_patch(space->store, &fetch->root, &link))) ||
        !msy_xfer_check(fetch, msy_cstore_write(space->store, &fetch->root, offset, bytes, repeats,
                                                &fetch->is_complete))) {
        return;
    }
    msy_xfer_chunks_gained(fetch, span, xfer_length(span));
}

bool msy_xfer_chunks_store(struct xfer_fetch *fetch, const struct xfer_chunks *chunks,
                           const uint8_t *data)
{
    meshsync_bytes bytes[XFER_PART_CHUNKS_MAX] = {{NULL, 0}};
    uint8_t hashes[XFER_PART_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    size_t end = 0;
    for (uint32_t i = 0; i < chunks->count; i++) {
        bytes[i] = msy_bytes(data + end, (size_t)chunks->roots[i].size);
        end += bytes[i].len;
    }
    msy_chunks_hash(bytes, chunks->count, hashes);
    size_t first = 0;
    for (uint32_t i = 0; i < chunks->count; i++) {
        if (memcmp(hashes[i], chunks->roots[i].id, sizeof hashes[i]) != 0) {
            size_t bad = (size_t)(bytes[i].data - data);
            chunks_write(fetch, chunks->range.first + first, msy_bytes(data + first, bad - first),
                         1);
            first = bad + bytes[i].len;
        }
    }
    chunks_write(fetch, chunks->range.first + first, msy_bytes(data + first, end - first),
                 chunks->repeats);
    return first == 0;
}

/* A small content has at most one list node, which is therefore its root. */
static meshsync_status chunks_keep_list(void *user, const struct msy_content_root *root,
                                        meshsync_bytes node)
{
    struct xfer_fetch *fetch = user;
    return msy_root_same(root, &fetch->root)
               ? msy_cstore_list_put(fetch->space->store, root, root->id, node)
               : MESHSYNC_OK;
}

void msy_xfer_whole_cut(const struct xfer_request *request, struct xfer_cut *cut)
{
    const struct msy_content_root *root = &request->source->fetch->root;
    cut->chunks[0] = msy_bytes(request->data, (size_t)root->size);
    cut->count = root->levels > 0 ? msy_chunks_cut(cut->chunks[0], cut->chunks) : 1;
}

/* Verifies a small content by computing its list, which saves the round trip to fetch it. */
static bool chunks_store_whole(const struct xfer_request *request)
{
    struct xfer_fetch *fetch = request->source->fetch;
    meshsync_bytes chunks[XFER_PART_CHUNKS_MAX];
    uint8_t hashes[XFER_PART_CHUNKS_MAX][MSY_CONTENT_ID_BYTES];
    struct xfer_cut cut = request->cut;
    if (cut.count == 0) {
        cut = (struct xfer_cut){.chunks = chunks, .hashes = hashes};
        msy_xfer_whole_cut(request, &cut);
        msy_chunks_hash(chunks, cut.count, hashes);
    }
    struct msy_tree_builder builder;
    struct msy_content_root root = {0};
    meshsync_status status = MESHSYNC_OK;
    msy_tree_builder_init(&builder, fetch->space->alloc);
    builder.emit = chunks_keep_list;
    builder.user = fetch;
    for (size_t i = 0; i < cut.count && status == MESHSYNC_OK; i++) {
        struct msy_list_entry entry = {.length = cut.chunks[i].len, .repeats = 1};
        memcpy(entry.hash, cut.hashes[i], sizeof entry.hash);
        status = msy_tree_builder_add(&builder, &entry);
    }
    status = status == MESHSYNC_OK ? msy_tree_builder_finish(&builder, &root) : status;
    msy_tree_builder_fini(&builder);
    if (!msy_xfer_check(fetch, status)) {
        return true;
    }
    if (!msy_root_same(&root, &fetch->root)) {
        return false;
    }
    chunks_write(fetch, 0, msy_bytes(request->data, (size_t)root.size), 1);
    return true;
}

bool msy_xfer_part_store(struct xfer_request *request)
{
    struct xfer_fetch *fetch = request->source->fetch;
    struct xfer_chunks chunks = {.range = request->range, .repeats = 1};
    if (request->data == NULL) {
        return true;
    }
    if (request->is_whole && request->awaited.count > 0) {
        /* Continue by chunks, so that even short sessions add up. */
        fetch->is_chunked |= fetch->root.levels > 0;
        return true;
    }
    if (request->is_whole) {
        return chunks_store_whole(request);
    }
    uint64_t end =
        request->awaited.count > 0 ? request->awaited.items[0].first : request->range.end;
    chunks.range.first += request->stored_bytes;
    uint64_t at = chunks.range.first;
    while (at < end && chunks.count < XFER_PART_CHUNKS_MAX) {
        struct msy_tree_item item;
        /* If the store has lost the list, the next plan requests it again. */
        if (msy_tree_find(&fetch->trees->tree.cursor, at, 0, &item) != MESHSYNC_OK ||
            item.root.size > end - at) {
            break;
        }
        chunks.roots[chunks.count++] = item.root;
        at += item.root.size;
    }
    chunks.repeats = xfer_length(request->claim) / xfer_length(request->range);
    if (!msy_xfer_chunks_store(fetch, &chunks, request->data + request->stored_bytes)) {
        return false;
    }
    request->stored_bytes = at - request->range.first;
    return true;
}

bool msy_xfer_part_allocate(struct xfer_request *request)
{
    if (request->data == NULL) {
        request->data =
            msy_resize(request->peer->space->alloc, NULL, 0, (size_t)xfer_length(request->range));
    }
    return msy_xfer_check(request->source->fetch,
                          request->data != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY);
}
