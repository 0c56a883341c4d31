/* SPDX-License-Identifier: Apache-2.0 */
/* Forms the requests for blobs, and tracks them so that no blob is requested twice. */
#include "courier/blob_flight.h"

/* A reply must hold a full batch, the chunk and the list nodes that exceed it, and their sizes. */
enum {
    FLIGHT_REQUEST_BYTES_MAX = MSY_MAILBOX_PIECE_BYTES_MAX / 4 * 3,
    FLIGHT_EXCESS_BYTES_MAX = 224 << 10
};

enum { FLIGHT_MISS_PARTS = 36 }; /* After 32 misses, a request still counts a ninth. */

/* The size of a list node is known only to be at most this. */
static uint64_t flight_bytes(const struct msy_blob_item *blob)
{
    const struct msy_content_root *part = &blob->item.root;
    const uint64_t entries =
        msy_files_min(part->size / MSY_CHUNK_BYTES_MIN + 1, MSY_LIST_ENTRIES_MAX);
    return MSY_AEAD_EXTRA_BYTES +
           (part->levels == 0 ? msy_files_min(part->size, MSY_CHUNK_BYTES_MAX)
                              : entries * (MSY_LIST_NODE_BYTES_MAX / MSY_LIST_ENTRIES_MAX));
}

bool msy_flight_begin(struct msy_blobs *blobs)
{
    const struct msy_courier *courier = blobs->courier;
    const uint64_t budget = courier->order.bytes_max > 0 ? courier->order.bytes_max : UINT64_MAX;
    const uint64_t left = budget - msy_files_min(budget, courier->in_bytes + blobs->flight_bytes);
    const uint64_t fit =
        msy_files_min(msy_mailbox_link(courier->client).request_bytes, FLIGHT_REQUEST_BYTES_MAX);
    blobs->count = 0;
    blobs->bytes = MSY_BLOBS_BATCH_BYTES_MAX - msy_files_min(left, fit);
    return msy_flight_has_room(blobs);
}

static bool flight_can_take(const struct msy_blobs *blobs, uint64_t excess)
{
    return blobs->count < MSY_BLOBS_BATCH_MAX &&
           blobs->bytes < MSY_BLOBS_BATCH_BYTES_MAX + excess &&
           blobs->requested + blobs->count - blobs->arrived < MSY_BLOBS_FLIGHT_MAX;
}

bool msy_flight_has_room(const struct msy_blobs *blobs)
{
    return flight_can_take(blobs, 0);
}

uint64_t msy_flight_add(struct msy_blobs *blobs, const struct msy_blob_item *blob)
{
    for (uint64_t i = blobs->arrived; i < blobs->requested + blobs->count; i++) {
        struct msy_blob_item *other = i < blobs->requested
                                          ? &blobs->flight[i % MSY_BLOBS_FLIGHT_MAX]
                                          : &blobs->batch[i - blobs->requested];
        if (other->item.root.id[0] == blob->item.root.id[0] &&
            other->item.offset == blob->item.offset &&
            other->item.root.levels == blob->item.root.levels &&
            msy_root_compare(&other->content, &blob->content) == 0) {
            other->is_ahead = other->is_ahead && blob->is_ahead;
            return i + 1;
        }
    }
    const uint64_t bytes = blobs->bytes + flight_bytes(blob);
    msy_blobs_add(blobs, blob);
    blobs->bytes = bytes;
    return blobs->requested + blobs->count;
}

void msy_flight_scout(struct msy_blobs *blobs, struct msy_tree_cursor *tree, uint64_t *offset,
                      uint64_t end)
{
    struct msy_blob_item node = {.content = tree->root, .is_ahead = true};
    while (tree->root.levels > 1 && *offset < end &&
           flight_can_take(blobs, FLIGHT_EXCESS_BYTES_MAX)) {
        if (msy_tree_find(tree, *offset, 0, &node.item) == MESHSYNC_E_NOT_FOUND) {
            (void)msy_flight_add(blobs, &node);
        }
        if (msy_tree_find(tree, *offset, 1, &node.item) != MESHSYNC_OK) {
            return; /* Its parent must arrive first. The job's own walk reports any error. */
        }
        *offset = node.item.offset + node.item.root.size;
    }
}

meshsync_status msy_flight_launch(struct msy_blobs *blobs)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < blobs->count; i++) {
        blobs->flight[blobs->requested++ % MSY_BLOBS_FLIGHT_MAX] = blobs->batch[i];
        bytes += flight_bytes(&blobs->batch[i]);
    }
    blobs->flight_bytes += bytes;
    /* Missing blobs do not load the link, as when this node follows an upload. */
    bytes -= bytes * (uint64_t)__builtin_popcount(blobs->recent_misses) / FLIGHT_MISS_PARTS;
    return msy_mailbox_blobs_ask(blobs->courier->client, blobs->names, blobs->count, bytes,
                                 blobs->error);
}

const struct msy_blob_item *msy_flight_take(struct msy_blobs *blobs, bool is_missing)
{
    blobs->recent_misses = blobs->recent_misses << 1 | is_missing;
    const struct msy_blob_item *blob = &blobs->flight[blobs->arrived++ % MSY_BLOBS_FLIGHT_MAX];
    blobs->flight_bytes -= flight_bytes(blob);
    return blob;
}

void msy_flight_abandon(struct msy_blobs *blobs)
{
    msy_mailbox_blobs_abandon(blobs->courier->client);
    blobs->arrived = blobs->requested;
    blobs->flight_bytes = 0;
    blobs->recent_misses = 0;
}
