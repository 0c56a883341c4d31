/* SPDX-License-Identifier: Apache-2.0 */
/* Answers GET_IMAGE with IMAGE messages, and has the replica keep the image meanwhile. A download
 * is only a digest and a position, so no transaction outlives a message. */
#include "sync/serve_image.h"

#include "sync/pace_metered.h"
#include "sync/serve.h"
#include "sync/serve_priority_scan.h"
#include "sync/serve_snapshots.h"

/* A running download renews its lease at this interval. */
#define MSY_IMAGE_RENEW_MS 30000u
/* Under a rate limit, a message holds the rows of a quarter of a second, but at least this much. */
#define MSY_IMAGE_BATCH_BYTES_MIN 512u

/* Renews or ends the peer's lease (replica/image_lease.h). */
static void image_lease(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                        struct msy_channel *channel, bool leased)
{
    struct msy_serve_image *image = &channel->serve->image;
    uint8_t *bytes = msy_effect_alloc(mesh, sizeof link->device + sizeof image->digest);
    struct msy_mesh_effect *effect = bytes != NULL ? msy_effect_add(mesh, MSY_MESH_REMEMBER) : NULL;
    if (effect != NULL) {
        memcpy(bytes, link->device, sizeof link->device);
        memcpy(bytes + sizeof link->device, image->digest, sizeof image->digest);
        effect->load = MSY_MESH_LOAD_LEASE;
        effect->space = channel->space;
        effect->bytes = msy_bytes(bytes, sizeof link->device + (leased ? sizeof image->digest : 0));
    }
    image->leased = leased;
    image->renew_ms = mesh->now_ms + MSY_IMAGE_RENEW_MS;
}

static void image_load_ranks(struct msy_mesh *mesh, const struct msy_channel *channel)
{
    struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    struct msy_store_txn *txn = NULL;
    if (space != NULL && msy_store_begin(mesh->store, MSY_TXN_READ, &txn) == MESHSYNC_OK) {
        msy_serve_ranks(mesh, txn, space);
    }
    msy_store_abort(txn);
}

meshsync_status msy_serve_on_get_image(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       meshsync_bytes content)
{
    struct msy_get_image get;
    struct msy_channel *channel = NULL;
    if (!msy_message_get_get_image(content, &get)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, get.channel, MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    if (get.kind == MSY_GET_CERTIFICATE) {
        return msy_serve_certificate(mesh, link, channel, get.name);
    }
    struct msy_serve_image *image = &channel->serve->image;
    msy_fragments_stop(mesh, link, channel, MSY_MESSAGE_IMAGE);
    image->active = get.kind == MSY_GET_ROWS;
    if (image->active) {
        image->serial = get.serial;
        image->renew_ms = 0;
        image->position.len = (uint8_t)get.after.len;
        memcpy(image->position.key, get.after.data, get.after.len);
        memcpy(image->digest, get.name, sizeof image->digest);
        link->serve->serves = true;
        image_load_ranks(mesh, channel);
        msy_mesh_link_wake(mesh, link, &link->serve_at_ms, mesh->now_ms);
    }
    return MESHSYNC_OK;
}

void msy_serve_image_abort(struct msy_mesh *mesh, struct msy_mesh_link *link,
                           struct msy_channel *channel, enum msy_image_status why)
{
    const struct msy_image_message message = {
        .channel = channel->ours, .serial = channel->serve->image.serial, .status = why};
    channel->serve->image.active = false;
    msy_fragments_stop(mesh, link, channel, MSY_MESSAGE_IMAGE);
    msy_session_wrote(mesh, link, msy_message_put_image(&link->plain, &message));
}

uint64_t msy_serve_batch_bytes(const struct msy_mesh *mesh, const struct msy_mesh_link *link,
                               enum msy_rank rank)
{
    const uint64_t rates[2] = {link->serve->rate.bytes_per_s, mesh->serve->rate.bytes_per_s};
    uint64_t bytes = msy_min_u64(MSY_CHANGES_BYTES_TARGET, msy_pace_metered_room(mesh, link, rank));
    for (uint32_t i = 0; i < 2; i++) {
        bytes = rates[i] > 0 ? msy_min_u64(bytes, rates[i] / 4) : bytes;
    }
    return bytes > MSY_IMAGE_BATCH_BYTES_MIN ? bytes : MSY_IMAGE_BATCH_BYTES_MIN;
}

static void image_advance(struct msy_serve_channel *serve,
                          const struct msy_image_position *position, size_t rows_len)
{
    serve->image.position = *position;
    serve->image.active = !msy_image_at_end(position);
    serve->credit -= (int64_t)rows_len;
}

/* Sends the next rows, or makes them the channel's outgoing message. */
static meshsync_status image_next_batch(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                        struct msy_mesh_link *link, struct msy_channel *channel,
                                        enum msy_rank rank, uint64_t *bytes)
{
    struct msy_serve_image *image = &channel->serve->image;
    struct msy_image_position next = image->position;
    struct msy_buf *rows = &mesh->serve->packing; /* Unused until the step's output is flushed. */
    const size_t start = link->plain.len;
    msy_buf_reset(rows);
    meshsync_status status = mesh->ports.image_read(txn, channel->space, image->digest, &next,
                                                    msy_serve_batch_bytes(mesh, link, rank), rows);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        msy_effect_alarm(mesh, link, channel->space,
                         "cannot send a damaged snapshot to a peer until it is repaired");
    }
    if (status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_STORE_CORRUPT) {
        msy_serve_image_abort(mesh, link, channel, MSY_IMAGE_STATUS_UNAVAILABLE);
        return MESHSYNC_OK;
    }
    const struct msy_image_message message = {
        .channel = channel->ours,
        .serial = image->serial,
        .status = !msy_image_at_end(&next) ? MSY_IMAGE_STATUS_MORE : MSY_IMAGE_STATUS_LAST,
        .after = msy_bytes(image->position.key, image->position.len),
        .rows = msy_buf_bytes(rows)};
    if (status == MESHSYNC_OK) {
        status = msy_message_put_image(&link->plain, &message);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_fragments_needed(rows->len, msy_pace_metered_room(mesh, link, rank)) ||
        msy_fragments_begun(channel, MSY_MESSAGE_IMAGE, message.rows)) {
        status = msy_fragments_start(mesh, link, channel, start, rows->len);
        if (status == MESHSYNC_OK) {
            channel->serve->outgoing->position = next;
        }
        return status;
    }
    image_advance(channel->serve, &next, rows->len);
    *bytes = rows->len;
    link->changes_start = start; /* Has the message compressed. */
    link->changes_end = link->plain.len;
    return MESHSYNC_OK;
}

meshsync_status msy_serve_image_rows(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                     struct msy_mesh_link *link, struct msy_channel *channel,
                                     enum msy_rank rank, uint64_t *bytes)
{
    struct msy_serve_channel *serve = channel->serve;
    *bytes = 0;
    msy_fragments_stop(mesh, link, channel, MSY_MESSAGE_CHANGES);
    meshsync_status status = serve->outgoing == NULL
                                 ? image_next_batch(mesh, txn, link, channel, rank, bytes)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK && serve->outgoing != NULL) {
        status = msy_fragments_next(link, channel, msy_serve_batch_bytes(mesh, link, rank), bytes);
        if (status == MESHSYNC_E_END) {
            image_advance(serve, &serve->outgoing->position, serve->outgoing->next.payload_len);
            msy_fragments_free(mesh, channel);
            status = MESHSYNC_OK;
        }
    }
    if (*bytes > 0 && serve->image.renew_ms <= mesh->now_ms) {
        image_lease(mesh, link, channel, true);
    }
    return status;
}

bool msy_serve_image_is_active(const struct msy_channel *channel)
{
    return channel->serve->image.active;
}

void msy_serve_image_settle(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                            struct msy_channel *channel, bool streamed)
{
    if (!channel->serve->image.leased || channel->serve->image.active) {
        return;
    }
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    if (streamed || (space != NULL && msy_channel_has_all(channel, &space->vector))) {
        image_lease(mesh, link, channel, false);
    }
}
