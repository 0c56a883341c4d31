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

/* The record is the be64 offset of the bytes, and the bytes. */
void msy_xfer_remnant_load(struct xfer_fetch *fetch)
{
    const struct msy_transfer_port *port = &fetch->space->transfer->port;
    struct msy_buf record;
    struct msy_cursor in;
    uint64_t first = 0;
    if (fetch->is_remnant_loaded || port->load_remnant == NULL) {
        return;
    }
    fetch->is_remnant_loaded = true;
    msy_buf_init(&record, fetch->space->alloc, REMNANT_BYTES_MAX);
    port->load_remnant(port->user, fetch->space->number, &fetch->root, &fetch->began, &record);
    msy_cursor_init(&in, msy_buf_bytes(&record));
    fetch->is_remnant_saved = msy_cursor_be64(&in, &first);
    if (fetch->is_remnant_saved && fetch->remnant == NULL && first < fetch->root.size) {
        remnant_set(fetch, xfer_span(first, first + msy_cursor_left(&in)),
                    record.data + sizeof first);
    }
    msy_buf_fini(&record);
}

void msy_xfer_remnant_save(struct xfer_fetch *fetch)
{
    const struct msy_transfer_port *port = &fetch->space->transfer->port;
    const struct msy_byte_span span = fetch->remnant_span;
    struct msy_buf record;
    msy_buf_init(&record, fetch->space->alloc, REMNANT_BYTES_MAX);
    if (fetch->is_remnant_loaded && fetch->remnant != NULL &&
        msy_buf_append_be64(&record, span.first) == MESHSYNC_OK &&
        msy_buf_append(&record, fetch->remnant, (size_t)xfer_length(span)) == MESHSYNC_OK) {
        fetch->is_remnant_saved = true;
        port->save_remnant(port->user, fetch->space->number, &fetch->root, &fetch->began,
                           msy_buf_bytes(&record));
    }
    msy_buf_fini(&record);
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
