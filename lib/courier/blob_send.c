/* SPDX-License-Identifier: Apache-2.0 */
/* Passes over the unsent contents. A list node goes before its chunks, so readers can follow an
 * upload, and garbage collection can see what it has stored so far. */
#include "courier/blob_send.h"

#include "courier/blob_secret.h"

/* Advances to the next unsent content, and leaves its offset at the end if it is skipped. */
static meshsync_status send_advance(struct msy_blobs *blobs)
{
    struct msy_files_space *own = blobs->own;
    struct msy_cstore_info info;
    bool is_current = false;
    if (!blobs->is_sending) {
        if (!own->relayed.has_offers) {
            return MESHSYNC_E_END;
        }
        own->relayed.has_offers = blobs->has_oversized = false;
        blobs->sending = (struct msy_content_root){.size = 0};
    }
    meshsync_status status = msy_files_root_next(own, MSY_ROW_UNSENT, &blobs->sending);
    blobs->is_sending = status != MESHSYNC_E_END;
    blobs->sending_offset = blobs->sending.size;
    status = status == MESHSYNC_OK ? msy_cstore_info(own->store, &blobs->sending, &info) : status;
    status = status == MESHSYNC_OK ? msy_blobs_is_current(blobs, &info, &is_current) : status;
    if (status != MESHSYNC_OK) {
        return msy_files_ended(status);
    }
    const bool is_owed = info.is_used && msy_ids_have(&blobs->courier->owed.ids, info.root.id);
    if (!(is_current || is_owed) || !(info.is_complete || info.has_copies)) {
        return msy_relayed_withdraw(own, &info.root);
    }
    /* A part of a file that can never fit would only take the room of the others. */
    const bool fits = (info.is_stored ? info.disk_bytes : info.root.size) <
                      msy_mailbox_state(blobs->courier->client)->quota_bytes / 8 * 7;
    blobs->has_oversized = blobs->has_oversized || (!fits && is_current);
    blobs->sending_offset = fits && info.is_complete ? 0 : blobs->sending_offset;
    return MESHSYNC_OK;
}

/* A batch never spans two passes. */
static meshsync_status send_gather(struct msy_blobs *blobs)
{
    meshsync_status status = msy_blobs_take_turn(blobs);
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK &&
                         msy_blobs_have_room(blobs) && (i == 0 || blobs->is_sending);
         i++) {
        if (!blobs->is_sending || blobs->sending_offset >= blobs->sending.size) {
            status = send_advance(blobs);
            continue;
        }
        struct msy_cstore_tree tree;
        msy_cstore_tree_init(&tree, blobs->own->store, &blobs->sending);
        while (status == MESHSYNC_OK && blobs->sending_offset < blobs->sending.size &&
               msy_blobs_have_room(blobs)) {
            status = msy_blobs_add_next(blobs, &tree.cursor, &blobs->sending_offset);
        }
        msy_tree_cursor_fini(&tree.cursor);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    msy_files_end_turn(blobs->own->files);
    return status;
}

/* A round does not wait for the cold tier. */
static meshsync_status send_stall(void *user, meshsync_status cause)
{
    (void)user;
    return cause;
}

static meshsync_status send_seal(struct msy_blobs *blobs, const struct msy_blob_item *blob,
                                 meshsync_bytes *sealed)
{
    const struct msy_content_root *part = &blob->item.root;
    struct msy_cstore_reader *reader = NULL;
    struct msy_buf node;
    uint8_t *chunk = blobs->buffer + MSY_AEAD_NONCE_BYTES;
    size_t len = 0;
    msy_buf_init(&node, blobs->own->alloc, MSY_LIST_NODE_BYTES_MAX);
    meshsync_status status =
        part->levels > 0 ? msy_cstore_list_get(blobs->own->store, &blob->content, part->id, &node)
                         : msy_cstore_reader_new(blobs->own->store, &blob->content, &reader);
    if (status == MESHSYNC_OK && reader != NULL) {
        msy_cstore_reader_await(reader, &(struct msy_cstore_progress){.stalled = send_stall});
        status = msy_cstore_read(reader, blob->item.offset, chunk,
                                 msy_files_min(part->size, MSY_CHUNK_BYTES_MAX), &len);
    }
    if (status == MESHSYNC_OK) {
        *sealed =
            msy_blob_seal(blobs, part, len > 0 ? msy_bytes(chunk, len) : msy_buf_bytes(&node));
    }
    msy_cstore_reader_free(reader);
    msy_buf_fini(&node);
    return status;
}

bool msy_blobs_may_send(struct msy_courier *courier)
{
    const uint64_t pause_ms = msy_quota_wait_ms(&courier->quota, msy_node_unix_ms(courier->node));
    const bool allowed = pause_ms == 0 && (courier->order.bytes_max == 0 ||
                                           courier->out_bytes < courier->order.bytes_max);
    if (!allowed) {
        courier->complete = false;
        msy_courier_due(courier, msy_node_mono_ms(courier->node) + pause_ms);
    }
    return allowed;
}

/* Uploads the start of the batch, and sets *done to its length. */
static meshsync_status send_batch(struct msy_blobs *blobs, uint32_t *done)
{
    struct msy_courier *courier = blobs->courier;
    uint8_t present[MSY_BLOBS_BATCH_MAX];
    meshsync_status status = msy_blob_secret_check(courier, blobs->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status =
        msy_mailbox_blobs_have(courier->client, blobs->names, blobs->count, present, blobs->error);
    for (bool goes_on = true; goes_on && *done < blobs->count && status == MESHSYNC_OK; ++*done) {
        meshsync_bytes sealed = {NULL, 0};
        status = present[*done] == 0 ? send_seal(blobs, &blobs->batch[*done], &sealed) : status;
        if (status == MESHSYNC_E_TIMEOUT || status == MESHSYNC_E_UNREACHABLE) {
            blobs->lacks_tier = status == MESHSYNC_E_UNREACHABLE;
            status = MESHSYNC_OK;
            break;
        }
        /* Bytes that are gone are offered again when they are back. */
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        if (sealed.len > 0 && (status = msy_courier_spend(courier, sealed.len)) == MESHSYNC_OK) {
            status = msy_mailbox_blob_put(courier->client,
                                          blobs->names + (size_t)*done * MSY_BLOB_NAME_BYTES,
                                          sealed, blobs->error);
            goes_on =
                msy_blobs_may_send(courier) && msy_node_mono_ms(courier->node) < blobs->until_ms;
        }
    }
    return status == MESHSYNC_OK ? msy_mailbox_blobs_flush(courier->client, blobs->error) : status;
}

static meshsync_status send_book(struct msy_blobs *blobs, uint32_t done)
{
    meshsync_status status = msy_blobs_take_turn(blobs);
    for (uint32_t i = 0; i < done && status == MESHSYNC_OK; i++) {
        const struct msy_blob_item *blob = &blobs->batch[i];
        if (blob->item.root.levels == 0 &&
            blob->item.offset + blob->item.root.size * blob->item.repeats == blob->content.size) {
            status = msy_relayed_withdraw(blobs->own, &blob->content);
        }
    }
    msy_files_end_turn(blobs->own->files);
    return status;
}

meshsync_status msy_blobs_send(struct msy_blobs *blobs)
{
    uint32_t done = 0;
    blobs->count = 0;
    blobs->bytes = 0;
    meshsync_status status = send_gather(blobs);
    if (status == MESHSYNC_OK && blobs->count > 0) {
        blobs->has_sent = true;
        status = msy_blobs_may_send(blobs->courier) ? send_batch(blobs, &done) : MESHSYNC_E_END;
        status = status == MESHSYNC_OK ? send_book(blobs, done) : status;
    }
    done = status == MESHSYNC_OK ? done : 0;
    if (done < blobs->count) {
        blobs->is_sending = true;
        blobs->sending = blobs->batch[done].content;
        blobs->sending_offset = blobs->batch[done].item.offset;
    }
    return status;
}
