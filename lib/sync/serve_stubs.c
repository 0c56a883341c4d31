/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names in a stream, and answers to roll calls (docs/internals/protocol.md, section 18). A node
 * forgets changes of which nothing lives (log/compact_progress.h). A peer that lacks them gets
 * their names in their place, in the order of the stream: names that follow each other share a
 * message, by actor.
 *
 * Peers of earlier versions get no names, and a device that may not delete sends none. There the
 * segment of the stream ends, and the peer asks others. The same holds for trimmed changes: what is
 * left out of them is not signed either.
 */
#include "sync/serve_stubs.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "peer/peer.h"
#include "sync/compare_acks.h"
#include "sync/pace_metered.h"
#include "sync/serve.h"
#include "sync/serve_catch_up.h"
#include "sync/serve_push.h"
#include "wire/message_stubs.h"

/* What reading a name costs of a turn, compared with the bytes of changes. */
enum { NAMES_READ_BYTES = 64 };

/* --- names ----------------------------------------------------------------------------------- */

static int names_order(const void *a, const void *b)
{
    const struct msy_tip *x = a;
    const struct msy_tip *y = b;
    int order = msy_actor_compare(&x->actor, &y->actor);
    return order != 0 ? order : (x->seq > y->seq) - (x->seq < y->seq);
}

/* The hash of the change before a run, which proves that the run belongs to the chain. */
static meshsync_status names_before(struct msy_store_txn *txn, uint32_t space,
                                    const struct msy_tip *first,
                                    uint8_t before[MSY_NAMES_HASH_BYTES])
{
    struct msy_record record;
    uint64_t lsn = 0;
    memset(before, 0, MSY_NAMES_HASH_BYTES);
    if (first->seq == 1) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_history_find(txn, space, &first->actor, first->seq - 1, NULL, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record(txn, lsn, &record);
    }
    if (status == MESHSYNC_OK) {
        memcpy(before, record.hash, MSY_NAMES_HASH_BYTES);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Says what killed the values of names, so that the peer knows when it has all of that: before the
 * first names of a stream, and again when we have forgotten or taken more since. */
static meshsync_status names_put_tips(struct msy_store_txn *txn, struct msy_channel *channel,
                                      struct msy_buf *out)
{
    struct msy_serve_channel *serve = channel->serve;
    struct msy_watermark floor;
    uint64_t erased = 0;
    meshsync_status status = msy_watermark_read(txn, channel->space, &floor);
    if (status == MESHSYNC_OK) {
        status = msy_history_erased(txn, channel->space, &erased);
    }
    if (status != MESHSYNC_OK || (serve->told_tips && serve->told_past == floor.past + erased)) {
        return status;
    }
    serve->told_tips = true;
    serve->told_past = floor.past + erased;
    return msy_names_tips(txn, channel->space, out);
}

/* Writes the collected names, which all go into one commit of the peer: within it their order is
 * free. */
static meshsync_status names_put(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                 struct msy_mesh_link *link, struct msy_channel *channel)
{
    struct msy_serve *serve = mesh->serve;
    struct msy_buf *out = &link->plain;
    const size_t start = out->len;
    size_t run = 0;
    uint8_t before[MSY_NAMES_HASH_BYTES];
    if (serve->names_count > 1) {
        qsort(serve->names, serve->names_count, sizeof *serve->names, names_order);
    }
    meshsync_status status = msy_message_begin_names(out, channel->ours);
    if (status == MESHSYNC_OK) {
        status = names_put_tips(txn, channel, out);
        msy_message_end(out, start);
    }
    for (uint32_t i = 0; i < serve->names_count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *name = &serve->names[i];
        if (i == 0 || !msy_actor_equal(&name[-1].actor, &name->actor) ||
            name[-1].seq + 1 != name->seq) {
            run = out->len;
            status = names_before(txn, channel->space, name, before);
            if (status == MESHSYNC_OK) {
                status = msy_message_put_run(out, start, &name->actor, name->seq, before);
            }
        }
        if (status == MESHSYNC_OK) {
            status = msy_message_put_name(out, start, run, name->hash);
        }
    }
    out->len = status == MESHSYNC_OK ? out->len : start;
    return status;
}

static bool names_takes(struct msy_mesh *mesh, struct msy_store_txn *txn,
                        const struct msy_mesh_link *link, const struct msy_channel *channel,
                        uint64_t feature)
{
    const struct msy_mesh_space *space = msy_space_find(mesh, channel->space);
    return (link->features & feature) == feature && space != NULL &&
           msy_space_trusts(mesh, txn, space, mesh->device);
}

/* The peer cannot have what the stream stands at: ends its segment. */
static void names_cut(struct msy_mesh *mesh, const struct msy_mesh_link *link,
                      struct msy_channel *channel, uint64_t feature)
{
    struct msy_serve_channel *serve = channel->serve;
    if (!serve->cut) {
        msy_log_write(mesh->log, MSY_LOG_WARN, "mesh",
                      "link %u: the peer cannot catch up in space %u from here: it lacks changes "
                      "that were forgotten or erased here, and %s",
                      link->number, channel->space,
                      (link->features & feature) != feature
                          ? "its version needs them whole; another node may still have them, else "
                            "it needs a newer version"
                          : "it takes what is left only from a device that may delete");
    }
    serve->cut = true;
    msy_vector_drop(&serve->served, &serve->stream.segments[0].actor);
    msy_stream_cut(&serve->stream);
}

/* Takes the name at which the stream stands, and steps on. */
static meshsync_status names_take(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  struct msy_channel *channel, const struct msy_record *record)
{
    struct msy_serve *serve = mesh->serve;
    struct msy_tip name;
    msy_record_stub_tip(record, &name);
    if (!msy_array_grow(mesh->alloc, &serve->names, &serve->names_cap, serve->names_count + 1,
                        sizeof *serve->names)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    serve->names[serve->names_count] = name;
    serve->names_count += 1;
    name.actor = channel->serve->stream.segments[0].actor; /* Its chain. */
    meshsync_status status = msy_acks_raise(txn, channel->space, &channel->sent, &name);
    return status == MESHSYNC_OK ? msy_stream_advance(&channel->serve->stream, txn) : status;
}

/* Sends the collected names, and the ground if that is due. */
static meshsync_status names_send(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  struct msy_mesh_link *link, struct msy_channel *channel,
                                  enum msy_rank rank)
{
    const size_t start = link->plain.len;
    meshsync_status status = names_put(mesh, txn, link, channel);
    if (status == MESHSYNC_OK) {
        uint64_t sent = link->plain.len - start - MSY_MESSAGE_HEAD_BYTES - MSY_CHANGES_HEAD_BYTES;
        link->plain.len = sent > 0 ? link->plain.len : start;
        channel->serve->credit -= (int64_t)sent;
        msy_serve_spend(mesh, link, sent);
        msy_turns_spend(&link->serve->turns_all, &channel->serve->turns, rank, sent);
        msy_turns_spend(&mesh->serve->turns_all, &link->serve->turns, rank, sent);
    }
    return status;
}

meshsync_status msy_serve_names(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                struct msy_mesh_link *link, struct msy_channel *channel,
                                uint64_t *bytes)
{
    struct msy_serve *serve = mesh->serve;
    struct msy_stream *stream = &channel->serve->stream;
    const enum msy_rank rank = msy_stream_rank(stream);
    const bool takes = names_takes(mesh, txn, link, channel, MSY_FEATURE_NAMES);
    struct msy_record record;
    uint64_t lsn = 0;
    uint32_t looked = 0;
    meshsync_status status = MESHSYNC_OK;
    serve->names_count = 0;
    for (; status == MESHSYNC_OK && looked < MSY_NAMES_MAX && stream->count > 0 &&
           msy_stream_rank(stream) == rank;
         looked++) {
        status = msy_stream_peek(stream, txn, &lsn, &record);
        if (status != MESHSYNC_OK || !msy_record_is_stub(&record)) {
            break;
        }
        if (takes) {
            status = names_take(mesh, txn, channel, &record);
        } else {
            names_cut(mesh, link, channel, MSY_FEATURE_NAMES);
        }
    }
    *bytes = (uint64_t)looked * NAMES_READ_BYTES;
    if (status != MESHSYNC_OK || serve->names_count == 0) {
        return status;
    }
    return names_send(mesh, txn, link, channel, rank);
}

meshsync_status msy_serve_trimmed(struct msy_mesh *mesh, struct msy_store_txn *txn,
                                  struct msy_mesh_link *link, struct msy_channel *channel,
                                  const struct msy_record *record)
{
    const uint64_t feature = MSY_FEATURE_NAMES | MSY_FEATURE_TRIMMED;
    const size_t start = link->plain.len;
    if (!names_takes(mesh, txn, link, channel, feature)) {
        names_cut(mesh, link, channel, feature);
        return MESHSYNC_E_BUSY;
    }
    mesh->serve->names_count = 0;
    meshsync_status status =
        msy_record_lacks_ops(record)
            ? names_send(mesh, txn, link, channel, msy_stream_rank(&channel->serve->stream))
            : MESHSYNC_OK;
    return status == MESHSYNC_OK && link->plain.len > start ? MESHSYNC_E_BUSY : status;
}

/* --- peers that had to do without ------------------------------------------------------------- */

bool msy_serve_is_lost(const struct msy_channel *channel, const struct msy_tip *tip)
{
    const struct msy_tip *sent =
        channel->serve->cut ? msy_vector_get(&channel->sent, &tip->actor) : NULL;
    const struct msy_tip *told =
        sent != NULL ? msy_vector_get(&channel->durable, &tip->actor) : NULL;
    return sent != NULL && (told == NULL || told->seq < sent->seq);
}

/* --- roll calls ------------------------------------------------------------------------------- */

meshsync_status msy_serve_on_roll(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content)
{
    uint64_t number = 0;
    meshsync_bytes ask;
    struct msy_channel *channel = NULL;
    struct msy_store_txn *txn = NULL;
    if ((link->features & MSY_FEATURE_NAMES) == 0 ||
        !msy_message_get_living(content, &number, &ask) || ask.len > MSY_LIVING_ASK_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, number, MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    struct msy_buf *answer = &mesh->serve->packing; /* Unused until the step is over. */
    msy_buf_reset(answer);
    if (mesh->ports.living_write != NULL && msy_serve_may(mesh, link, MSY_RATE_LIVE) &&
        msy_pace_metered_may(mesh, link, MSY_RANK_BULK) &&
        msy_session_backlog(link) <= MSY_PUSH_OUT_BYTES_MAX) {
        status = msy_store_begin(mesh->store, MSY_TXN_READ, &txn);
        if (status == MESHSYNC_OK) {
            status = mesh->ports.living_write(mesh->ports.user, txn, channel->space, ask,
                                              MSY_CHANGES_BYTES_TARGET, answer);
        }
        msy_store_abort(txn);
    }
    /* We cannot say now what lives: we lack changes ourselves, or our state is in doubt. An empty
     * answer sends the peer to another one. */
    if (status == MESHSYNC_E_STORE_CORRUPT || status == MESHSYNC_E_BUSY) {
        msy_buf_reset(answer);
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        msy_serve_spend(mesh, link, answer->len);
        status = msy_message_put_living(&link->plain, MSY_MESSAGE_LIVING, channel->ours,
                                        msy_buf_bytes(answer));
    }
    msy_buf_reset(answer);
    return status;
}
