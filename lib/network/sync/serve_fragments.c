/* SPDX-License-Identifier: Apache-2.0 */
/* Cuts large messages into fragments, and skips a prefix whose digest the peer has shown. */
#include "sync/serve_fragments.h"

#include <string.h>

#include "secure/crypto.h"
#include "sync/resume_mark.h"
#include "sync/serve.h"

/* A message that exceeds its limit by no more than this is sent whole. */
#define MSY_FRAGMENT_SLACK_BYTES 4096u
/* The last fragment of a budget has at least this size, so that the framing stays negligible. */
#define MSY_FRAGMENT_BYTES_MIN 1024u
/* An id covers this much of a payload, which includes the header of a change or a row. */
#define MSY_FRAGMENT_ID_INPUT_BYTES 1024u

bool msy_fragments_needed(size_t payload_len, uint64_t room)
{
    /* A small change of about the budget's size still arrives in one round. */
    const uint64_t limit = room < MSY_CHANGES_BYTES_TARGET ? room + room / 2 : room;
    return payload_len > msy_min_u64(limit, MSY_CHANGES_BYTES_TARGET) + MSY_FRAGMENT_SLACK_BYTES;
}

/* Returns the mark of none of the payload's bytes. */
static struct msy_resume_mark outgoing_name(uint8_t type, meshsync_bytes payload)
{
    struct msy_resume_mark mark = {.id = {0}};
    uint8_t hash[16];
    const meshsync_bytes parts[2] = {
        {&type, 1}, {payload.data, (size_t)msy_min_u64(payload.len, MSY_FRAGMENT_ID_INPUT_BYTES)}};
    msy_hash(hash, sizeof hash, parts, 2);
    memcpy(mark.id, hash, sizeof mark.id);
    return mark;
}

/* Returns the longest known prefix that leaves something to send. It is not yet verified. */
static struct msy_resume_mark outgoing_longest(const struct msy_serve_channel *serve, uint8_t type,
                                               meshsync_bytes payload)
{
    const struct msy_resume_mark *marks = (const struct msy_resume_mark *)serve->marks.data;
    const size_t count = serve->marks.len / sizeof *marks;
    struct msy_resume_mark best = outgoing_name(type, payload);
    for (size_t i = 0; i <= count; i++) {
        const struct msy_resume_mark *mark = i < count ? &marks[i] : &serve->stopped;
        const uint32_t len = msy_get_be32(mark->len);
        if (memcmp(mark->id, best.id, sizeof best.id) == 0 && len > msy_get_be32(best.len) &&
            len < payload.len) {
            best = *mark;
        }
    }
    return best;
}

bool msy_fragments_begun(const struct msy_channel *channel, uint8_t type, meshsync_bytes payload)
{
    if (payload.len <= MSY_FRAGMENT_SLACK_BYTES ||
        (channel->serve->marks.len == 0 && msy_get_be32(channel->serve->stopped.len) == 0)) {
        return false;
    }
    const struct msy_resume_mark mark = outgoing_longest(channel->serve, type, payload);
    return msy_get_be32(mark.len) > 0;
}

static meshsync_bytes outgoing_payload(const struct msy_outgoing *out)
{
    return msy_bytes(out->next.head.data + out->next.head.len, out->next.payload_len);
}

/* Chooses where to begin. A push skips nothing, because the peer's marks are only as recent as its
 * last request. */
static void outgoing_rewind(struct msy_outgoing *out, const struct msy_channel *channel)
{
    struct msy_fragment *next = &out->next;
    const meshsync_bytes payload = outgoing_payload(out);
    struct msy_resume_chain chain;
    next->first = true;
    next->skipped = outgoing_longest(channel->serve, next->type, payload);
    if ((next->type == MSY_MESSAGE_CHANGES && !next->paced) ||
        !msy_resume_mark_matches(&next->skipped, &chain, payload)) {
        next->skipped = outgoing_name(next->type, payload);
    }
    out->at = msy_get_be32(next->skipped.len);
}

/* Takes the buffer of link->plain, and gives the link a copy of the messages before `start`, which
 * are smaller. */
static meshsync_status outgoing_take(struct msy_outgoing *out, struct msy_mesh_link *link,
                                     const struct msy_channel *channel, size_t start,
                                     size_t payload_len)
{
    struct msy_buf earlier;
    msy_buf_init(&earlier, link->plain.alloc, link->plain.max);
    const meshsync_status status = msy_buf_append(&earlier, link->plain.data, start);
    if (status != MESHSYNC_OK) {
        link->plain.len = start;
        return status;
    }
    const size_t head = start + MSY_MESSAGE_HEAD_BYTES;
    out->message = link->plain;
    link->plain = earlier;
    out->next.channel = channel->ours;
    out->next.type = out->message.data[start];
    out->next.payload_len = (uint32_t)payload_len;
    out->next.head = msy_bytes(out->message.data + head, out->message.len - head - payload_len);
    outgoing_rewind(out, channel);
    return MESHSYNC_OK;
}

/* Forgets the marks of a payload that is complete, because the peer deletes its prefix. */
static void outgoing_complete(const struct msy_outgoing *out, struct msy_serve_channel *serve)
{
    struct msy_resume_mark *marks = (struct msy_resume_mark *)serve->marks.data;
    const size_t count = serve->marks.len / sizeof *marks;
    for (size_t i = 0; i <= count; i++) {
        struct msy_resume_mark *mark = i < count ? &marks[i] : &serve->stopped;
        if (memcmp(mark->id, out->next.skipped.id, sizeof mark->id) == 0) {
            msy_put_be32(mark->len, 0);
        }
    }
}

/* Sends one fragment, and adds its size to *bytes. Returns E_END after the last. */
static meshsync_status outgoing_put(struct msy_outgoing *out, struct msy_mesh_link *link,
                                    struct msy_channel *channel, uint64_t room, uint64_t *bytes)
{
    const meshsync_bytes payload = outgoing_payload(out);
    const size_t start = link->plain.len;
    room = room < MSY_FRAGMENT_BYTES_MIN ? MSY_FRAGMENT_BYTES_MIN
                                         : msy_min_u64(room, MSY_FRAGMENT_BYTES);
    out->next.bytes =
        msy_bytes(payload.data + out->at, (size_t)msy_min_u64(room, payload.len - out->at));
    const meshsync_status status = msy_message_put_fragment(&link->plain, &out->next);
    if (status != MESHSYNC_OK) {
        return status;
    }
    link->changes_start = start; /* Has the message compressed. */
    link->changes_end = link->plain.len;
    out->next.first = false;
    out->at += out->next.bytes.len;
    *bytes += link->plain.len - start;
    if (out->at < payload.len) {
        return MESHSYNC_OK;
    }
    outgoing_complete(out, channel->serve);
    return MESHSYNC_E_END;
}

static meshsync_status outgoing_stop(const struct msy_outgoing *out, struct msy_mesh_link *link,
                                     struct msy_channel *channel)
{
    const struct msy_fragment stop = {.channel = channel->ours, .paced = out->next.paced};
    struct msy_resume_chain chain = {.len = 0};
    channel->serve->stopped = out->next.skipped;
    msy_resume_mark_set(&channel->serve->stopped, &chain,
                        msy_bytes(outgoing_payload(out).data, out->at));
    return msy_message_put_fragment(&link->plain, &stop);
}

meshsync_status msy_fragments_split(struct msy_mesh_link *link, struct msy_channel *channel,
                                    size_t start, uint64_t room, uint64_t *bytes)
{
    struct msy_outgoing out = {.at = 0};
    meshsync_status status = outgoing_take(&out, link, channel, start, (size_t)*bytes);
    *bytes = 0;
    if (status != MESHSYNC_OK) {
        return status;
    }
    while (status == MESHSYNC_OK && *bytes < room) {
        status = outgoing_put(&out, link, channel, room - *bytes, bytes);
    }
    status = status == MESHSYNC_OK ? outgoing_stop(&out, link, channel) : status;
    msy_buf_fini(&out.message);
    return status == MESHSYNC_OK      ? MESHSYNC_E_BUSY
           : status == MESHSYNC_E_END ? MESHSYNC_OK
                                      : status;
}

meshsync_status msy_fragments_start(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    struct msy_channel *channel, size_t start, size_t payload_len)
{
    struct msy_channel *other = link->serve->fragmenting;
    struct msy_outgoing *out = msy_new(mesh->alloc, sizeof *out);
    if (out == NULL) {
        link->plain.len = start;
        return MESHSYNC_E_NO_MEMORY;
    }
    out->next.paced = true;
    const meshsync_status status = outgoing_take(out, link, channel, start, payload_len);
    if (status != MESHSYNC_OK) {
        msy_free(mesh->alloc, out, sizeof *out);
        return status;
    }
    if (other != NULL && other->serve->outgoing != NULL) {
        msy_fragments_stop(mesh, link, other, other->serve->outgoing->next.type);
    }
    channel->serve->outgoing = out;
    link->serve->fragmenting = channel;
    return MESHSYNC_OK;
}

meshsync_status msy_fragments_next(struct msy_mesh_link *link, struct msy_channel *channel,
                                   uint64_t room, uint64_t *bytes)
{
    *bytes = 0;
    return outgoing_put(channel->serve->outgoing, link, channel, room, bytes);
}

void msy_fragments_stop(struct msy_mesh *mesh, struct msy_mesh_link *link,
                        struct msy_channel *channel, uint8_t type)
{
    const struct msy_outgoing *out = channel->serve->outgoing;
    if (out != NULL && out->next.type == type) {
        msy_session_wrote(mesh, link, outgoing_stop(out, link, channel));
        msy_fragments_free(mesh, channel);
    }
}

void msy_fragments_free(struct msy_mesh *mesh, struct msy_channel *channel)
{
    if (channel->serve->outgoing != NULL) {
        msy_buf_fini(&channel->serve->outgoing->message);
        msy_free(mesh->alloc, channel->serve->outgoing, sizeof *channel->serve->outgoing);
        channel->serve->outgoing = NULL;
    }
}

meshsync_status msy_serve_on_resume(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                    meshsync_bytes content)
{
    struct msy_resume resume;
    struct msy_channel *channel = NULL;
    (void)mesh;
    if (!msy_message_get_resume(content, &resume)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, resume.channel, MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    struct msy_serve_channel *serve = channel->serve;
    msy_buf_fini(&serve->marks);
    status = msy_buf_append(&serve->marks, resume.marks.data, resume.marks.len);
    if (resume.missed) {
        msy_put_be32(serve->stopped.len, 0);
        if (serve->outgoing != NULL && msy_get_be32(serve->outgoing->next.skipped.len) > 0) {
            outgoing_rewind(serve->outgoing, channel);
        }
    }
    return status;
}
