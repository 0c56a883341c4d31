/* SPDX-License-Identifier: Apache-2.0 */
/* Downloads the blobs that exist only under an earlier secret, and uploads them under the current
 * one. An old blob is dropped only after its new copy is durable. */
#include "courier/blob_renew.h"

#include "courier/blob_find.h"
#include "courier/blob_secret.h"
#include "courier/blob_send.h"

enum { RENEW_ROW_BYTES = 4400 }; /* The most that a blob costs beyond its size. */

struct renew_batch {
    struct msy_blobs *blobs;
    struct msy_buf sealed;
    uint32_t lens[MSY_BLOBS_BATCH_MAX];
};

/* A member that uploads under an earlier secret after this point has yet to read the current one,
 * and then uploads again. */
static bool renew_is_informed(const struct msy_courier *courier)
{
    const struct msy_ledger *ledger = &courier->ledger;
    return ledger->secret_is_shared && ledger->at.stuck == 0 &&
           ledger->at.broken == MSY_FAULT_NONE && !courier->unstored.is_on;
}

static meshsync_status renew_list(struct msy_blobs *blobs)
{
    struct msy_buf *listed = &blobs->renewal.listed;
    struct msy_buf names;
    uint8_t after[MSY_BLOB_NAME_BYTES];
    msy_buf_reset(listed);
    msy_buf_init(&names, listed->alloc, MSY_MAILBOX_PIECE_BYTES_MAX);
    meshsync_status status =
        msy_mailbox_blobs_list(blobs->courier->client, NULL, &names, blobs->error);
    while (status == MESHSYNC_OK && names.len > 0) {
        for (size_t at = 0; at < names.len && status == MESHSYNC_OK; at += sizeof after) {
            status = msy_buf_append(listed, names.data + at, MSY_BLOB_MARK_BYTES);
        }
        memcpy(after, names.data + names.len - sizeof after, sizeof after);
        msy_buf_reset(&names);
        if (status == MESHSYNC_OK) {
            status = msy_mailbox_blobs_list(blobs->courier->client, after, &names, blobs->error);
        }
    }
    msy_buf_fini(&names);
    return status;
}

meshsync_status msy_blobs_renew_begin(struct msy_blobs *blobs)
{
    struct msy_courier *courier = blobs->courier;
    struct msy_blob_renewal *renewal = &blobs->renewal;
    const size_t count = courier->ledger.earlier_count;
    const uint8_t informed = renew_is_informed(courier);
    const meshsync_bytes parts[] = {msy_bytes(blobs->secret, (1 + count) * MSY_AEAD_KEY_BYTES),
                                    msy_bytes(&informed, 1)};
    uint8_t hash[16];
    if (count == 0) {
        msy_buf_fini(&renewal->listed);
        renewal->secrets = 0;
        renewal->has_gaps = false;
        return MESHSYNC_OK;
    }
    msy_hash(hash, sizeof hash, parts, 2);
    if (renewal->secrets == msy_get_be64(hash) &&
        !(renewal->has_gaps && msy_courier_may(courier, &renewal->retry))) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = renew_list(blobs);
    msy_courier_back_off(courier, &renewal->retry, MSY_COURIER_REPAIR_MS_MAX);
    msy_blob_walk_begin(&renewal->walk, blobs, &(struct msy_content_root){.size = 0});
    renewal->secrets = status == MESHSYNC_OK ? msy_get_be64(hash) : 0;
    renewal->has_ended = renewal->has_gaps = false;
    blobs->pass_version = 0; /* Missing files may be readable now. */
    return status;
}

/* Advances to the next content, and skips it if it is unused or this node uploads it anyway. */
static meshsync_status renew_advance(struct msy_blobs *blobs)
{
    struct msy_blob_walk *walk = &blobs->renewal.walk;
    struct msy_cstore_info info = {.root = walk->tree.root};
    bool is_current = false;
    meshsync_status status = msy_blobs_take_turn(blobs);
    status = status == MESHSYNC_OK ? msy_cstore_next(blobs->own->store, &info) : status;
    status = status == MESHSYNC_OK ? msy_blobs_is_current(blobs, &info, &is_current) : status;
    msy_files_end_turn(blobs->own->files);
    if (status == MESHSYNC_OK) {
        msy_blob_walk_begin(walk, blobs, &info.root);
        walk->offset = !info.is_used || (is_current && info.is_stored) ? info.root.size : 0;
    }
    return status;
}

/* Fills the batch with blobs to move, for at most half of the mailbox's free space, or with one
 * chunk. The size of the next chunk is not known yet, so it counts as the largest. */
static meshsync_status renew_gather(struct msy_blobs *blobs)
{
    const struct msy_mailbox_state *state = msy_mailbox_state(blobs->courier->client);
    const uint64_t limit = state->quota_bytes / 8 * 7;
    const uint64_t room = limit - msy_files_min(limit, state->envelope_bytes + state->blob_bytes);
    const uint64_t budget = blobs->courier->order.bytes_max;
    /* Changes wait behind a batch, so it is short on a slow link. */
    const uint64_t fit =
        2 * (msy_mailbox_link(blobs->courier->client).upload_bytes + blobs->renewal.skipped_bytes);
    struct msy_blob_walk *walk = &blobs->renewal.walk;
    meshsync_status status = MESHSYNC_OK;
    blobs->count = 0;
    blobs->bytes = 0;
    while (status == MESHSYNC_OK && msy_blobs_have_room(blobs) &&
           (blobs->count == 0 ||
            blobs->bytes + MSY_CHUNK_BYTES_MAX + (uint64_t)blobs->count * RENEW_ROW_BYTES <=
                room / 2) &&
           blobs->bytes < fit && (budget == 0 || blobs->bytes < budget)) {
        status =
            walk->offset < walk->tree.root.size ? msy_blob_walk_next(walk) : renew_advance(blobs);
    }
    blobs->renewal.has_ended = status == MESHSYNC_E_END;
    status = msy_files_ended(status) == MESHSYNC_OK ? msy_blobs_locate(blobs, 0) : status;
    const uint32_t count = blobs->count;
    blobs->count = 0;
    for (uint32_t i = 0; i < count; i++) {
        const struct msy_blob_item item = blobs->batch[i];
        if (item.secret != 0) {
            msy_blobs_add(blobs, &item);
        }
    }
    blobs->renewal.skipped_bytes = blobs->count == 0 ? blobs->bytes : 0;
    return status;
}

static meshsync_status renew_on_blob(void *user, size_t index, meshsync_bytes sealed)
{
    struct renew_batch *batch = user;
    struct msy_blobs *blobs = batch->blobs;
    meshsync_bytes plain;
    if (!msy_blob_open_item(blobs, &blobs->batch[index], sealed, &plain)) {
        /* Another member may have moved it to a secret that is not the current one either. */
        blobs->renewal.has_gaps = blobs->renewal.has_gaps || sealed.len == 0;
        return MESHSYNC_OK;
    }
    plain.data = memmove(blobs->buffer + MSY_AEAD_NONCE_BYTES, plain.data, plain.len);
    sealed = msy_blob_seal(blobs, &blobs->batch[index].item.root, plain);
    batch->lens[index] = (uint32_t)sealed.len;
    return msy_buf_append(&batch->sealed, sealed.data, sealed.len);
}

static meshsync_status renew_move(struct renew_batch *batch)
{
    struct msy_blobs *blobs = batch->blobs;
    struct msy_mailbox *client = blobs->courier->client;
    meshsync_status status = msy_mailbox_blobs_get(client, blobs->names, blobs->count,
                                                   renew_on_blob, batch, blobs->error);
    for (size_t i = 0, at = 0; i < blobs->count && status == MESHSYNC_OK; at += batch->lens[i++]) {
        uint8_t name[MSY_BLOB_NAME_BYTES];
        msy_blob_name(blobs, 0, &blobs->batch[i].item.root, name);
        status = msy_courier_spend(blobs->courier, batch->lens[i]);
        if (status == MESHSYNC_OK && batch->lens[i] > 0) {
            status = msy_mailbox_blob_put(
                client, name, msy_bytes(batch->sealed.data + at, batch->lens[i]), blobs->error);
        }
    }
    status = status == MESHSYNC_OK ? msy_mailbox_blobs_flush(client, blobs->error) : status;
    return status == MESHSYNC_OK && msy_mailbox_state(client)->role == MSY_MAILBOX_ADMIN &&
                   msy_blobs_are_tight(blobs)
               ? msy_mailbox_blobs_drop(client, blobs->names, blobs->count, UINT64_MAX, 0,
                                        blobs->error)
               : status;
}

meshsync_status msy_blobs_renew(struct msy_blobs *blobs)
{
    struct msy_courier *courier = blobs->courier;
    struct msy_blob_renewal *renewal = &blobs->renewal;
    if (renewal->secrets == 0 || renewal->has_ended || !renew_is_informed(courier) ||
        !msy_blobs_may_send(courier)) {
        return MESHSYNC_E_END;
    }
    struct renew_batch batch = {.blobs = blobs};
    msy_buf_init(&batch.sealed, &courier->node->alloc, MSY_BLOBS_BATCH_MAX * sizeof blobs->buffer);
    meshsync_status status = renew_gather(blobs);
    if (status == MESHSYNC_OK && blobs->count > 0) {
        /* Only an administrator can make room, by dropping the old copies. */
        const bool fits = msy_mailbox_state(courier->client)->role == MSY_MAILBOX_ADMIN ||
                          !msy_blobs_are_tight(blobs);
        status = fits ? renew_move(&batch) : MESHSYNC_E_STORE_FULL;
    }
    msy_buf_fini(&batch.sealed);
    if (status != MESHSYNC_OK) { /* The files stay readable, and a later pass moves them. */
        renewal->has_ended = renewal->has_gaps = true;
    }
    return msy_files_is_full(status) ? MESHSYNC_E_END : status;
}

bool msy_blobs_renew_end(struct msy_blobs *blobs)
{
    const struct msy_blob_renewal *renewal = &blobs->renewal;
    const bool ends = renewal->secrets != 0 && renewal->has_ended && !renewal->has_gaps;
    if (ends) {
        msy_blob_secret_discard_earlier(blobs->courier);
    } else if (renewal->has_gaps) {
        msy_courier_due(blobs->courier, renewal->retry.at_ms);
    }
    return ends;
}
