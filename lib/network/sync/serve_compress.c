/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Compresses outgoing changes and decompresses incoming ones (docs/internals/protocol.md, section
 * 12). Before the output of a step is encrypted, each large message with changes or rows
 * is replaced by a PACKED message. A channel allocates a compressor for its first large message and
 * frees it when idle. An idle session therefore uses no memory for compression.
 */
#include "sync/serve_compress.h"

#include "peer/peer.h"
#include "sync/pace_daily_quota.h"
#include "sync/pace_metered.h"
#include "sync/pace_rate_limit.h"
#include "sync/serve.h"

/* Default zstd compression level. */
#define MSY_PACK_LEVEL 1
/* Minimum size of a message that starts a compression stream. */
#define MSY_PACK_START_BYTES 4096u
/* Minimum size of a message that is compressed once a stream exists. */
#define MSY_PACK_BYTES_MIN 128u
/* Idle time after which a compression stream is freed. */
#define MSY_PACK_IDLE_MS 10000u

enum { PACK_CHANNEL_BYTES = 4 };

bool msy_pack_is_enabled(const struct msy_mesh_link *link)
{
    return (link->features & (MSY_FEATURE_PACKED | MSY_FEATURE_FRAMES)) != 0;
}

/* Returns false if each stream ends with its first message. */
static bool pack_keeps_streams(const struct msy_mesh_link *link)
{
    return (link->features & MSY_FEATURE_PACKED) != 0;
}

/* --- compression ------------------------------------------------------------------------------ */

static struct msy_channel *pack_channel(const struct msy_mesh_link *link, uint32_t number)
{
    for (uint32_t i = 0; i < link->channels_count; i++) {
        if (link->channels[i]->has_ours && link->channels[i]->ours == number) {
            return link->channels[i];
        }
    }
    return NULL;
}

/* Returns the channel whose compressor handles the message, and creates the compressor if
 * necessary. Returns NULL if the message is to be sent uncompressed. */
static struct msy_channel *pack_for(struct msy_mesh *mesh, struct msy_mesh_link *link, uint8_t type,
                                    meshsync_bytes content)
{
    if ((type != MSY_MESSAGE_CHANGES && type != MSY_MESSAGE_IMAGE &&
         type != MSY_MESSAGE_FRAGMENT) ||
        content.len < MSY_PACK_BYTES_MIN || content.len > MSY_COMPRESS_PLAIN_BYTES_MAX ||
        (content.data[0] & MSY_CHANGES_INTRODUCTION) != 0) {
        return NULL;
    }
    struct msy_channel *channel = pack_channel(link, msy_get_be32(content.data + 1));
    if (channel == NULL || channel->serve->compressor != NULL ||
        (content.len < MSY_PACK_START_BYTES && type != MSY_MESSAGE_FRAGMENT) ||
        link->serve->compressors_count >= MSY_PACK_STREAMS_MAX) {
        return channel != NULL && channel->serve->compressor != NULL ? channel : NULL;
    }
    int level =
        mesh->compression == MESHSYNC_COMPRESS_AUTO ? MSY_PACK_LEVEL : (int)mesh->compression;
    if (msy_compress_new(mesh->alloc, level, &channel->serve->compressor) != MESHSYNC_OK) {
        return NULL; /* Out of memory: send the message uncompressed. */
    }
    link->serve->compressors_count += 1;
    return channel;
}

static void pack_drop(struct msy_mesh_link *link, struct msy_channel *channel)
{
    if (channel->serve->compressor != NULL) {
        msy_compress_free(channel->serve->compressor);
        channel->serve->compressor = NULL;
        link->serve->compressors_count -= 1;
    }
}

/* Appends one message to mesh->serve->packing, compressed if that is worthwhile. */
static meshsync_status pack_message(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes message)
{
    const meshsync_bytes content = {message.data + MSY_MESSAGE_HEAD_BYTES,
                                    message.len - MSY_MESSAGE_HEAD_BYTES};
    struct msy_channel *channel = pack_for(mesh, link, message.data[0], content);
    struct msy_buf *out = &mesh->serve->packing;
    size_t start = out->len;
    if (channel == NULL) {
        return msy_buf_append(out, message.data, message.len);
    }
    meshsync_status status = msy_message_begin_packed(out, channel->ours);
    size_t unit_at = out->len;
    if (status == MESHSYNC_OK) {
        status = msy_compress_put(channel->serve->compressor, content, out);
    }
    if (!pack_keeps_streams(link)) {
        pack_drop(link, channel);
    }
    if (status == MESHSYNC_OK && msy_compress_is_packed(out->data + unit_at)) {
        msy_message_end(out, start);
        channel->serve->compressor_ms = mesh->now_ms;
        size_t packed = out->len - start;
        size_t saved = packed < message.len ? message.len - packed : 0;
        msy_rate_refund(&link->serve->rate, saved); /* Limits apply to compressed bytes. */
        msy_rate_refund(&mesh->serve->rate, saved);
        msy_quota_refund(&mesh->serve->quota, saved);
        msy_pace_metered_refund(link, saved);
        mesh->stats.packed_bytes_in += message.len;
        mesh->stats.packed_bytes_out += packed;
        return MESHSYNC_OK;
    }
    out->len = start;
    return status == MESHSYNC_OK ? msy_buf_append(out, message.data, message.len) : status;
}

meshsync_status msy_pack_link(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    size_t at = 0;
    meshsync_status status = MESHSYNC_OK;
    if (!msy_pack_is_enabled(link) || link->changes_end == 0) {
        return MESHSYNC_OK;
    }
    msy_buf_reset(&mesh->serve->packing);
    while (at < link->plain.len && status == MESHSYNC_OK) {
        uint8_t type = 0;
        uint32_t len = 0;
        msy_message_head(link->plain.data + at, &type, &len);
        status = pack_message(
            mesh, link, (meshsync_bytes){link->plain.data + at, MSY_MESSAGE_HEAD_BYTES + len});
        at += MSY_MESSAGE_HEAD_BYTES + len;
    }
    if (status == MESHSYNC_OK) {
        struct msy_buf packed = mesh->serve->packing;
        mesh->serve->packing = link->plain;
        link->plain = packed;
    }
    return status;
}

void msy_pack_expire(struct msy_mesh *mesh, struct msy_mesh_link *link)
{
    if (link->changes_end > 0) {
        return; /* This step's changes would start a new stream ahead of the old one's end. */
    }
    for (uint32_t i = 0; i < link->channels_count && link->serve->compressors_count > 0; i++) {
        struct msy_channel *channel = link->channels[i];
        if (channel->serve->compressor == NULL ||
            mesh->now_ms - channel->serve->compressor_ms < MSY_PACK_IDLE_MS) {
            continue;
        }
        pack_drop(link, channel);
        msy_session_wrote(mesh, link, msy_message_begin_packed(&link->plain, channel->ours));
    }
}

/* --- decompression ---------------------------------------------------------------------------- */

static void pack_drop_in(struct msy_mesh_link *link, struct msy_channel *channel)
{
    if (channel->serve->decompressor != NULL) {
        msy_decompress_free(channel->serve->decompressor);
        channel->serve->decompressor = NULL;
        link->serve->decompressors_count -= 1;
    }
}

/* Decompresses the payload of one PACKED message. The result must be CHANGES, IMAGE or FRAGMENT
 * for the same channel, without the INTRODUCTION flag. */
static meshsync_status pack_unit(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                 struct msy_channel *channel, meshsync_bytes unit,
                                 meshsync_bytes *changes)
{
    meshsync_status status = MESHSYNC_OK;
    if (channel->serve->decompressor == NULL) {
        if (link->serve->decompressors_count >= MSY_PACK_STREAMS_MAX) {
            return MESHSYNC_E_PROTOCOL;
        }
        status = msy_decompress_new(mesh->alloc, &channel->serve->decompressor);
        link->serve->decompressors_count += status == MESHSYNC_OK ? 1 : 0;
    }
    msy_buf_reset(&mesh->serve->packing);
    if (status == MESHSYNC_OK) {
        status = msy_decompress_take(channel->serve->decompressor, unit, &mesh->serve->packing);
    }
    if (!pack_keeps_streams(link)) {
        pack_drop_in(link, channel);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes content = msy_buf_bytes(&mesh->serve->packing);
    if (content.len < MSY_CHANGES_HEAD_BYTES || msy_get_be32(content.data + 1) != channel->theirs ||
        (content.data[0] & MSY_CHANGES_INTRODUCTION) != 0) {
        return MESHSYNC_E_PROTOCOL;
    }
    *changes = content;
    return MESHSYNC_OK;
}

meshsync_status msy_pack_open(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content, meshsync_bytes *changes)
{
    *changes = (meshsync_bytes){NULL, 0};
    if (!msy_pack_is_enabled(link) || content.len < PACK_CHANNEL_BYTES) {
        return MESHSYNC_E_PROTOCOL;
    }
    uint32_t number = msy_get_be32(content.data);
    const meshsync_bytes unit = {content.data + PACK_CHANNEL_BYTES,
                                 content.len - PACK_CHANNEL_BYTES};
    if (number >= link->slots_count) {
        return MESHSYNC_E_PROTOCOL;
    }
    struct msy_channel *channel = link->slots[number];
    if (channel == NULL) {
        return MESHSYNC_OK; /* We closed the channel, and its number is never reused. */
    }
    if (unit.len == 0) {
        pack_drop_in(link, channel);
        return MESHSYNC_OK;
    }
    return pack_unit(mesh, link, channel, unit, changes);
}

void msy_pack_free(struct msy_mesh_link *link, struct msy_channel *channel)
{
    pack_drop(link, channel);
    pack_drop_in(link, channel);
}
