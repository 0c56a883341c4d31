/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the bytes of an interrupted request that cannot be verified yet, so that the next request
 * asks only for the rest. They stay in memory, and a metered fetch also saves them. */
#include "transfer/machine.h"

enum { REMNANT_BYTES_MAX = 16 << 20 }; /* Of all fetches: at least 16 interrupted parts. */

static void remnant_set(struct xfer_fetch *fetch, struct msy_byte_span span, const uint8_t *bytes)
{
    struct msy_transfer *transfer = fetch->space->transfer;
    const size_t length = (size_t)xfer_length(span);
    if (length == 0) {
        return;
    }
    msy_xfer_remnant_drop(fetch);
    if (transfer->remnant_bytes + length <= xfer_room(transfer, REMNANT_BYTES_MAX)) {
        fetch->remnant = msy_resize(transfer->alloc, NULL, 0, length);
    }
    if (fetch->remnant != NULL) {
        memcpy(fetch->remnant, bytes, length);
        fetch->remnant_span = span;
        transfer->remnant_bytes += length;
    }
}

void msy_xfer_part_salvage(struct xfer_request *request)
{
    struct xfer_fetch *fetch = request->source->fetch;
    if (!msy_xfer_part_store(request)) {
        msy_xfer_remnant_delete(fetch);
        return;
    }
    if (request->stored_us == 0 || request->awaited.count == 0) {
        return;
    }
    const struct msy_byte_span span =
        xfer_span(request->range.first + request->stored_bytes, request->awaited.items[0].first);
    remnant_set(fetch, span, request->data + request->stored_bytes);
}

void msy_xfer_remnant_load(struct xfer_fetch *fetch)
{
    struct msy_buf bytes;
    uint64_t first = 0;
    msy_buf_init(&bytes, fetch->space->alloc, REMNANT_BYTES_MAX);
    if (!fetch->is_remnant_loaded && fetch->remnant == NULL &&
        msy_cstore_remnant_get(fetch->space->store, &fetch->root, &first, &bytes) == MESHSYNC_OK) {
        remnant_set(fetch, xfer_span(first, first + bytes.len), bytes.data);
    }
    fetch->is_remnant_loaded = true;
    msy_buf_fini(&bytes);
}

void msy_xfer_remnant_save(struct xfer_fetch *fetch)
{
    const struct msy_byte_span span = fetch->remnant_span;
    struct msy_cstore_range chunks = {span.first, fetch->root.size};
    struct msy_tree_item item;
    if (fetch->remnant == NULL) {
        return;
    }
    /* A small content is requested without its list. */
    if (fetch->trees != NULL &&
        msy_tree_find(&fetch->trees->tree.cursor, span.first, 0, &item) == MESHSYNC_OK &&
        item.root.size >= xfer_length(span)) {
        chunks.end = span.first + item.root.size;
    }
    (void)msy_cstore_remnant_put(fetch->space->store, &fetch->root, chunks,
                                 msy_bytes(fetch->remnant, (size_t)xfer_length(span)));
}

void msy_xfer_remnant_delete(struct xfer_fetch *fetch)
{
    msy_xfer_remnant_drop(fetch);
    (void)msy_cstore_remnant_put(fetch->space->store, &fetch->root, (struct msy_cstore_range){0},
                                 msy_bytes(NULL, 0));
}

struct msy_byte_span msy_xfer_remnant_within(const struct xfer_fetch *fetch,
                                             struct msy_byte_span range)
{
    /* The last byte is always requested, so that every part ends with an answer. */
    const uint64_t first = xfer_max(range.first, fetch->remnant_span.first);
    return xfer_span(first, xfer_max(first, xfer_min(range.end - 1, fetch->remnant_span.end)));
}

void msy_xfer_remnant_use(struct xfer_request *request)
{
    struct xfer_fetch *fetch = request->source->fetch;
    const struct msy_byte_span span = msy_xfer_remnant_within(fetch, request->range);
    if (xfer_length(span) > 0 && msy_xfer_part_allocate(request)) {
        memcpy(request->data + (span.first - request->range.first),
               fetch->remnant + (span.first - fetch->remnant_span.first),
               (size_t)xfer_length(span));
        msy_xfer_exclude(fetch, &request->awaited, span);
        request->used_remnant = true;
    }
}
