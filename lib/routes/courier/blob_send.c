/* SPDX-License-Identifier: Apache-2.0 */
/* Passes over the unsent contents. A list node goes before its chunks, so readers can follow an
 * upload, and garbage collection can see what it has stored so far. */
#include "courier/blob_send.h"

#include "courier/blob_secret.h"

enum {
    SEND_NAMES_MIN = 32,
    SEND_NAMES_SHARE = 8, /* The names of a batch take at most this part of the window. */
    SEND_BATCHES = 3      /* One awaits the relay's confirmation, one is put, and one is probed. */
};

struct send_batch {
    struct msy_blob_item items[MSY_BLOBS_BATCH_MAX];
    uint8_t names[MSY_BLOBS_BATCH_MAX][MSY_BLOB_NAME_BYTES];
    uint8_t present[MSY_BLOBS_BATCH_MAX];
    uint32_t count, done;
};

/* One turn. The relay is asked about a batch before the previous one is put, so that the link
 * never waits for the answer. */
struct send_run {
    struct msy_blobs *blobs;
    struct send_batch batches[SEND_BATCHES];
    uint64_t booked, gathered; /* Numbers of batches. */
    bool stops;
};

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

static bool send_has_room(const struct msy_blobs *blobs)
{
    const uint64_t bytes = msy_mailbox_link(blobs->courier->client).upload_bytes / SEND_NAMES_SHARE;
    return msy_blobs_have_room(blobs) &&
           (blobs->count < SEND_NAMES_MIN || blobs->count < bytes / MSY_BLOB_NAME_BYTES);
}

/* A batch never spans two passes. */
static meshsync_status send_gather(struct msy_blobs *blobs)
{
    blobs->count = 0;
    blobs->bytes = 0;
    meshsync_status status = msy_blobs_take_turn(blobs);
    for (uint32_t i = 0; i < MSY_FILES_SLICE_ITEMS && status == MESHSYNC_OK &&
                         send_has_room(blobs) && (i == 0 || blobs->is_sending);
         i++) {
        if (!blobs->is_sending || blobs->sending_offset >= blobs->sending.size) {
            status = send_advance(blobs);
            continue;
        }
        struct msy_cstore_tree tree;
        msy_cstore_tree_init(&tree, blobs->own->store, &blobs->sending);
        while (status == MESHSYNC_OK && blobs->sending_offset < blobs->sending.size &&
               send_has_room(blobs)) {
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
        /* An upload counts among the reads for peers, for which folders keep deleted files. */
        (void)msy_cstore_read_raw(blobs->own->store, &blob->content, 0, chunk, 0);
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

/* Takes over the gathered batch, and asks which of its blobs the mailbox has. */
static meshsync_status send_probe(struct send_run *run)
{
    struct msy_blobs *blobs = run->blobs;
    struct send_batch *batch = &run->batches[run->gathered++ % SEND_BATCHES];
    batch->count = blobs->count;
    batch->done = blobs->count = 0;
    memcpy(batch->items, blobs->batch, batch->count * sizeof *batch->items);
    memcpy(batch->names, blobs->names, batch->count * sizeof *batch->names);
    const meshsync_status status = msy_blob_secret_check(blobs->courier, blobs->error);
    return status != MESHSYNC_OK
               ? status
               : msy_mailbox_probe_begin(blobs->courier->client, batch->names[0], batch->count,
                                         batch->present, blobs->error);
}

/* True if the blob was put after the relay was asked about it. */
static bool send_is_repeated(const struct send_run *run, const uint8_t *name)
{
    for (const struct send_batch *at = run->batches; at < run->batches + SEND_BATCHES; at++) {
        for (uint32_t i = 0; i < at->done; i++) {
            if (at->names[i][0] == name[0] && at->present[i] != 0 &&
                memcmp(at->names[i], name, MSY_BLOB_NAME_BYTES) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* A caller that waits for a file is as urgent as a change. The fetch queue may have grown too. */
static bool send_turn_is_over(struct msy_blobs *blobs)
{
    if (msy_blobs_turn_is_over(blobs, true)) {
        return true;
    }
    if (msy_node_mono_ms(blobs->courier->node) < blobs->turn_min_ms) {
        return false;
    }
    const bool is_over =
        msy_blobs_take_turn(blobs) != MESHSYNC_OK || blobs->own->relayed.wants.len > 0;
    msy_files_end_turn(blobs->own->files);
    return is_over;
}

/* Uploads the start of a batch, without waiting for the relay's confirmation. */
static meshsync_status send_put(struct send_run *run, struct send_batch *batch)
{
    struct msy_blobs *blobs = run->blobs;
    struct msy_courier *courier = blobs->courier;
    meshsync_status status = MESHSYNC_OK;
    for (; !run->stops && batch->done < batch->count && status == MESHSYNC_OK; batch->done++) {
        const uint8_t *name = batch->names[batch->done];
        meshsync_bytes sealed = {NULL, 0};
        if (batch->present[batch->done] == 0 && !send_is_repeated(run, name)) {
            status = send_seal(blobs, &batch->items[batch->done], &sealed);
        }
        if (status == MESHSYNC_E_TIMEOUT || status == MESHSYNC_E_UNREACHABLE) {
            blobs->lacks_tier = status == MESHSYNC_E_UNREACHABLE;
            run->stops = true;
            return MESHSYNC_OK;
        }
        /* Bytes that are gone are offered again when they are back. */
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        if (sealed.len > 0 && (status = msy_courier_spend(courier, sealed.len)) == MESHSYNC_OK) {
            status = msy_mailbox_blob_put(courier->client, name, sealed, blobs->error);
            batch->present[batch->done] = 1;
            run->stops = !msy_blobs_may_send(courier) || send_turn_is_over(blobs);
        }
    }
    msy_progress_moved(&courier->node->progress); /* Also if the mailbox had all of them. */
    run->stops = run->stops || send_turn_is_over(blobs);
    return status;
}

/* Withdraws the contents that end in the batches before `end`, whose blobs must be durable. */
static meshsync_status send_book(struct send_run *run, uint64_t end)
{
    meshsync_status status = msy_blobs_take_turn(run->blobs);
    for (; run->booked < end && status == MESHSYNC_OK; run->booked++) {
        const struct send_batch *batch = &run->batches[run->booked % SEND_BATCHES];
        for (uint32_t i = 0; i < batch->done && status == MESHSYNC_OK; i++) {
            const struct msy_blob_item *blob = &batch->items[i];
            if (blob->item.root.levels == 0 &&
                blob->item.offset + blob->item.root.size * blob->item.repeats ==
                    blob->content.size) {
                status = msy_relayed_withdraw(run->blobs->own, &blob->content);
            }
        }
        if (status != MESHSYNC_OK || batch->done < batch->count) {
            break;
        }
    }
    msy_files_end_turn(run->blobs->own->files);
    return status;
}

/* Puts a batch while the next one is probed. */
static meshsync_status send_overlap(struct send_run *run, uint64_t number)
{
    struct msy_blobs *blobs = run->blobs;
    meshsync_status status = blobs->is_sending ? send_gather(blobs) : MESHSYNC_OK;
    const bool has_next = blobs->count > 0;
    status = status == MESHSYNC_OK && has_next ? send_probe(run) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = send_put(run, &run->batches[number % SEND_BATCHES]);
    if (!has_next) {
        return status;
    }
    meshsync_status earlier =
        msy_mailbox_probe_end(blobs->courier->client, status == MESHSYNC_OK ? blobs->error : NULL);
    earlier = earlier == MESHSYNC_OK ? send_book(run, number) : earlier;
    return status != MESHSYNC_OK ? status : earlier;
}

static meshsync_status send_stream(struct send_run *run)
{
    struct msy_mailbox *client = run->blobs->courier->client;
    meshsync_error *error = run->blobs->error;
    meshsync_status status = send_probe(run);
    status = status == MESHSYNC_OK ? msy_mailbox_probe_end(client, error) : status;
    for (uint64_t i = 0; i < run->gathered && !run->stops && status == MESHSYNC_OK; i++) {
        status = send_overlap(run, i);
    }
    const meshsync_status flushed =
        msy_mailbox_blobs_flush(client, status == MESHSYNC_OK ? error : NULL);
    status = status == MESHSYNC_OK ? flushed : status;
    return status == MESHSYNC_OK ? send_book(run, run->gathered) : status;
}

static void send_rewind(struct msy_blobs *blobs, const struct msy_blob_item *to)
{
    blobs->is_sending = true;
    blobs->sending = to->content;
    blobs->sending_offset = to->item.offset;
}

meshsync_status msy_blobs_send(struct msy_blobs *blobs)
{
    struct send_run *run = NULL;
    meshsync_status status = send_gather(blobs);
    if (status == MESHSYNC_OK && blobs->count > 0) {
        blobs->has_sent = true;
        status = msy_blobs_may_send(blobs->courier) ? MESHSYNC_E_NO_MEMORY : MESHSYNC_E_END;
        run = status != MESHSYNC_E_END ? msy_new(blobs->own->alloc, sizeof *run) : NULL;
    }
    if (run != NULL) {
        run->blobs = blobs;
        status = send_stream(run);
    }
    if (run != NULL && run->booked < run->gathered) {
        const struct send_batch *batch = &run->batches[run->booked % SEND_BATCHES];
        send_rewind(blobs, &batch->items[status == MESHSYNC_OK ? batch->done : 0]);
    } else if (blobs->count > 0) {
        send_rewind(blobs, blobs->batch);
    }
    msy_free(blobs->own->alloc, run, sizeof *run);
    return status;
}
