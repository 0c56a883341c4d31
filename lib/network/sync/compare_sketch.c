/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Set reconciliation of two large version vectors whose digests differ (docs/internals/protocol.md,
 * section 6). The traffic is proportional to the number of differing entries.
 *
 *   requester                                     responder
 *        SEEK  symbols 0 to n         ------->    copies its current vector
 *        subtracts its own entries    <-------    SKETCH
 *        SEEK  more symbols           ------->
 *        decodes the sketch           <-------    SKETCH
 *        SWAP  its differing entries  ------->    derives the requester's vector
 *        derives the responder's      <-------    SWAP  its differing entries
 *
 * Each side checks the derived vector against a digest. It requests the full vector if the digest
 * differs, if many entries differ, or if decoding takes too many rounds. A sketch item consists of
 * a 32-bit hash of the actor, which is the actor's id in this session, and a 32-bit hash of the
 * whole entry.
 */
#include "sync/compare_sketch.h"

#include <string.h>

#include "clock/sketch.h"
#include "peer/peer.h"
#include "sync/compare.h"
#include "sync/compare_acks.h"
#include "sync/compare_sketch_local.h"
#include "sync/compare_vector_advertise.h"
#include "sync/compare_vector_hash.h"
#include "sync/compare_vector_receive.h"
#include "sync/fetch_missing.h"

/* Maximum number of SEEK messages (requests for sketch symbols) before we request the full vector
 * instead. Each SEEK costs a pass over the vector. */
#define MSY_SKETCH_ROUNDS_MAX 12u

/* Context for handling a SWAP. */
struct sketch_at {
    struct msy_mesh *mesh;
    struct msy_store_txn *txn;
    struct msy_mesh_link *link;
    struct msy_channel *channel;
    struct msy_mesh_space *space;
};

bool msy_sketch_may(const struct msy_mesh *mesh, const struct msy_channel *channel,
                    const struct msy_mesh_space *space)
{
    return msy_channel_is(channel, MSY_DIR_BOTH) && channel->has_ours &&
           space->vector.count >= mesh->offer.sketch_tips_min;
}

/* --- requesting symbols ----------------------------------------------------------------------- */

static meshsync_status sketch_put_seek(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       const struct msy_channel *channel, uint32_t count)
{
    struct msy_sketching *seeking = channel->compare->learn.seeking;
    const uint64_t numbers[3] = {channel->ours, seeking->given, count};
    size_t start = link->plain.len;
    meshsync_status status = msy_message_put_numbers(&link->plain, MSY_MESSAGE_SEEK, numbers, 3);
    mesh->stats.clock_bytes_out += link->plain.len - start;
    seeking->given += count;
    seeking->rounds += 1;
    return status;
}

meshsync_status msy_sketch_seek(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                struct msy_channel *channel, const struct msy_mesh_space *space)
{
    uint32_t count = space->vector.count / MSY_SKETCH_TIPS_PER_FIRST;
    count = count < MSY_SKETCH_FIRST_MIN ? MSY_SKETCH_FIRST_MIN : count;
    count = count > MSY_SKETCH_FIRST_MAX ? MSY_SKETCH_FIRST_MAX : count;
    msy_sketching_free(mesh, &channel->compare->learn.seeking);
    meshsync_status status = msy_sketching_new(mesh, link, space, &channel->compare->learn.seeking);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_learn_move(channel, MSY_LEARN_SEEKS);
    mesh->stats.clocks_sought += 1;
    return sketch_put_seek(mesh, link, channel, count);
}

/* Returns how many more symbols to request after decoding failed, or 0 if the full vector is
 * cheaper. */
static uint32_t sketch_more(const struct msy_sketching *seeking, uint32_t guess, uint64_t theirs)
{
    uint64_t total = (uint64_t)guess * 27 / 20 + 4;
    uint64_t least = seeking->given + seeking->given / 12 + 4;
    total = total < least ? least : total;
    if (seeking->rounds >= MSY_SKETCH_ROUNDS_MAX || total > MSY_SKETCH_SYMBOLS_MAX ||
        total > seeking->mine.count + theirs) {
        return 0;
    }
    return (uint32_t)total - seeking->given;
}

/* --- sending symbols -------------------------------------------------------------------------- */

static meshsync_status sketch_send_symbols(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                           const struct msy_channel *channel, uint32_t count)
{
    struct msy_sketching *sketching = channel->compare->show.sketching;
    uint32_t all = sketching->given + count;
    struct msy_sketch_symbol *symbols = msy_new_array(mesh->alloc, all, sizeof *symbols);
    if (symbols == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < sketching->mine.count; i++) {
        msy_sketch_add(symbols, all, msy_sketching_item(sketching->key, &sketching->mine.tips[i]));
    }
    msy_buf_reset(&mesh->scratch);
    meshsync_status status = msy_sketch_pack(&mesh->scratch, symbols + sketching->given, count);
    msy_free(mesh->alloc, symbols, all * sizeof *symbols);
    const struct msy_sketch_part part = {.channel = channel->ours,
                                         .first = sketching->given,
                                         .tips = sketching->mine.count,
                                         .symbols = msy_buf_bytes(&mesh->scratch)};
    size_t start = link->plain.len;
    if (status == MESHSYNC_OK) {
        status = msy_message_put_sketch(&link->plain, &part);
    }
    mesh->stats.clock_bytes_out += link->plain.len - start;
    sketching->given = all;
    sketching->rounds += 1;
    return status;
}

/* Sends our full vector because we cannot continue the peer's sketch comparison. Sends nothing if
 * we have already sent the full vector. */
static meshsync_status sketch_send_full_vector(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                               struct msy_channel *channel)
{
    if (channel->compare->show.state != MSY_SHOW_NOTHING) {
        msy_advertise_vector(mesh, link, channel);
    }
    return link->state == MSY_LINK_LIVE ? msy_learn_stop_waiting(mesh, link, channel) : MESHSYNC_OK;
}

meshsync_status msy_sketch_on_seek(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    uint64_t numbers[3];
    struct msy_channel *channel = NULL;
    if (!msy_message_get_numbers(content, numbers, 3) || numbers[2] == 0 ||
        numbers[1] > MSY_SKETCH_SYMBOLS_MAX || numbers[2] > MSY_SKETCH_SYMBOLS_MAX - numbers[1]) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, numbers[0], MSY_DIR_OUT, &channel);
    struct msy_mesh_space *space = NULL;
    if (status == MESHSYNC_OK && channel != NULL) {
        space = msy_space_find(mesh, channel->space);
    }
    if (space == NULL) {
        return status;
    }
    /* Decide whether this request starts a new comparison. The peer may still be continuing the
     * previous comparison, even if we have sent a new digest. */
    bool begins = channel->compare->show.state == MSY_SHOW_DIGEST &&
                  (numbers[1] == 0 || channel->compare->show.sketching == NULL);
    if (begins) {
        status = msy_space_vector(mesh, NULL, space);
        begins = space->vector.count >= mesh->offer.sketch_tips_min;
    }
    if (status == MESHSYNC_OK && begins) {
        msy_advertise_move(channel, MSY_SHOW_SKETCH);
        msy_sketching_free(mesh, &channel->compare->show.sketching);
        status = msy_sketching_new(mesh, link, space, &channel->compare->show.sketching);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_sketching *sketching = channel->compare->show.sketching;
    if (sketching == NULL) {
        return sketch_send_full_vector(mesh, link, channel);
    }
    if (numbers[1] != sketching->given || sketching->rounds >= MSY_SKETCH_ROUNDS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    channel->compare->learn.waiting_ms = mesh->now_ms;
    return sketch_send_symbols(mesh, link, channel, (uint32_t)numbers[2]);
}

/* --- exchanging differences ------------------------------------------------------------------- */

/* Encodes some of `rows` into `out`. If `pairs` is true, encodes the rows for actors that both
 * sides have; `rows` must then be sorted by id. Otherwise encodes the other rows in full; `rows`
 * must then be sorted by actor. */
static meshsync_status sketch_put_rows(const struct msy_sketching *side,
                                       const struct msy_sketch_row *rows, uint32_t count,
                                       bool pairs, bool with_id, struct msy_buf *out)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_tip *tip = &side->mine.tips[rows[i].index];
        if (rows[i].pair != pairs) {
            continue;
        }
        status =
            pairs ? msy_swap_put_pair(out, with_id, rows[i].id, tip) : msy_swap_put_tip(out, tip);
    }
    return status;
}

/* Sends a SWAP message with our differing vector entries. mesh->scratch must already hold the ids
 * of the actors whose entries we request. `rows` is sorted by id on entry and on return. */
static meshsync_status sketch_put_swap(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                       const struct msy_channel *channel,
                                       const struct msy_sketching *side,
                                       struct msy_sketch_row *rows, uint32_t count)
{
    struct msy_buf *out = &mesh->scratch;
    struct msy_swap swap = {.channel = channel->ours,
                            .reply = side == channel->compare->show.sketching,
                            .digest = side->digest};
    size_t asks = out->len;
    meshsync_status status = sketch_put_rows(side, rows, count, true, !swap.reply, out);
    size_t pairs = out->len;
    msy_sketching_by_index(rows, count);
    if (status == MESHSYNC_OK) {
        status = sketch_put_rows(side, rows, count, false, false, out);
    }
    msy_sketching_by_id(rows, count);
    swap.asks = (meshsync_bytes){out->data, asks};
    swap.pairs = (meshsync_bytes){out->data + asks, pairs - asks};
    swap.tips = (meshsync_bytes){out->data + pairs, out->len - pairs};
    size_t start = link->plain.len;
    if (status == MESHSYNC_OK) {
        status = msy_message_put_swap(&link->plain, &swap);
    }
    mesh->stats.clock_bytes_out += link->plain.len - start;
    return status;
}

/* Sends the differences from a decoded sketch to the peer. Clears *good if the decoded items are
 * inconsistent with our vector. */
static meshsync_status sketch_swap(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   const struct msy_channel *channel, struct msy_sketch_item *items,
                                   uint32_t count, bool *good)
{
    struct msy_sketching *seeking = channel->compare->learn.seeking;
    *good = msy_sketching_locate(seeking, items, count);
    if (!*good) {
        return MESHSYNC_OK;
    }
    if (count > 0) {
        seeking->rows = msy_new_array(mesh->alloc, count, sizeof *seeking->rows);
        if (seeking->rows == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        seeking->rows_cap = count;
    }
    msy_buf_reset(&mesh->scratch);
    meshsync_status status = msy_buf_reserve(&mesh->scratch, 1); /* Ensures that scratch.data is not
                                                                    NULL. */
    if (status == MESHSYNC_OK) {
        status = msy_sketching_rows(seeking, items, count, &mesh->scratch, good);
    }
    if (status == MESHSYNC_OK && *good) {
        seeking->swapped = true;
        status = sketch_put_swap(mesh, link, channel, seeking, seeking->rows, seeking->rows_count);
    }
    return status;
}

/* Tries to decode the sketch from the symbols received so far. */
static meshsync_status sketch_try(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  struct msy_channel *channel, uint64_t theirs)
{
    struct msy_sketching *seeking = channel->compare->learn.seeking;
    uint32_t have = (uint32_t)(seeking->symbols.len / MSY_SKETCH_SYMBOL_BYTES);
    struct msy_sketch_symbol *symbols = msy_new_array(mesh->alloc, have, sizeof *symbols);
    struct msy_sketch_item *items = msy_new_array(mesh->alloc, have, sizeof *items);
    meshsync_status status = symbols == NULL || items == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    uint32_t guess = 0;
    uint32_t count = 0;
    bool decoded = false;
    bool good = true;
    if (status == MESHSYNC_OK) {
        for (uint32_t i = 0; i < have; i++) {
            symbols[i] = msy_sketch_unpack(msy_buf_bytes(&seeking->symbols), i);
        }
        for (uint32_t i = 0; i < seeking->mine.count; i++) {
            msy_sketch_remove(symbols, have,
                              msy_sketching_item(seeking->key, &seeking->mine.tips[i]));
        }
        guess = msy_sketch_estimate(symbols, have, (int64_t)theirs - seeking->mine.count);
        decoded = msy_sketch_decode(symbols, have, items, &count);
    }
    if (decoded) {
        status = sketch_swap(mesh, link, channel, items, count, &good);
    }
    msy_free(mesh->alloc, symbols, have * sizeof *symbols);
    msy_free(mesh->alloc, items, have * sizeof *items);
    if (status != MESHSYNC_OK || (decoded && good)) {
        return status;
    }
    uint32_t more = decoded ? 0 : sketch_more(seeking, guess, theirs);
    return more > 0 ? sketch_put_seek(mesh, link, channel, more)
                    : msy_learn_ask(mesh, link, channel);
}

meshsync_status msy_sketch_on(struct msy_mesh *mesh, struct msy_mesh_link *link,
                              meshsync_bytes content)
{
    struct msy_sketch_part part;
    struct msy_channel *channel = NULL;
    if (!msy_message_get_sketch(content, &part) || part.tips > MSY_PEER_TIPS_MAX) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status = msy_channel_slot(link, part.channel, MSY_DIR_IN, &channel);
    if (status != MESHSYNC_OK || channel == NULL || channel->compare->learn.seeking == NULL) {
        return status;
    }
    struct msy_sketching *seeking = channel->compare->learn.seeking;
    uint64_t have = seeking->symbols.len / MSY_SKETCH_SYMBOL_BYTES;
    if (part.first != have || have + part.count != seeking->given) {
        return MESHSYNC_E_PROTOCOL; /* These are not the symbols that we requested. */
    }
    if (!msy_channel_is(channel, MSY_DIR_BOTH)) {
        return msy_learn_ask(mesh, link, channel); /* The peer is not allowed to see our entries. */
    }
    status = msy_buf_append(&seeking->symbols, part.symbols.data, part.symbols.len);
    return status == MESHSYNC_OK ? sketch_try(mesh, link, channel, part.tips) : status;
}

/* --- receiving differences -------------------------------------------------------------------- */

/* Requests the changes that the peer's differing vector entries name, unless we already have
 * them. */
static meshsync_status sketch_want(const struct sketch_at *at, const struct msy_sketching *side,
                                   const struct msy_sketch_row *rows, uint32_t count,
                                   const struct msy_swap *swap)
{
    struct msy_mesh *mesh = at->mesh;
    struct msy_cursor tips;
    struct msy_tip tip;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (rows[i].pair) {
            memset(&tip, 0, sizeof tip);
            tip.actor = side->mine.tips[rows[i].index].actor;
            tip.seq = rows[i].seq;
            memcpy(tip.hash, rows[i].prefix, sizeof rows[i].prefix);
            status = msy_want_add(mesh, at->txn, at->space, &tip, mesh->now_ms, false);
        }
    }
    msy_cursor_init(&tips, swap->tips);
    while (status == MESHSYNC_OK && msy_swap_tip(&tips, &tip)) {
        status = msy_want_add(mesh, at->txn, at->space, &tip, mesh->now_ms, false);
    }
    return status;
}

/* Derives the peer's vector from a SWAP message, and accepts the result if its digest matches. Then
 * adds the tips that the peer has announced since the comparison began. */
static meshsync_status sketch_learn(const struct sketch_at *at, const struct msy_sketching *side,
                                    const struct msy_sketch_row *rows, uint32_t count,
                                    const struct msy_swap *swap, bool *good)
{
    struct msy_mesh *mesh = at->mesh;
    struct msy_vector *noted = &at->channel->durable;
    uint8_t digest[MSY_CLOCK_BYTES] = {0};
    meshsync_status status = msy_sketching_merge(side, rows, count, swap, &mesh->tips);
    if (status == MESHSYNC_OK) {
        status = msy_clock_digest(mesh, at->link, &mesh->tips, digest);
    }
    *good = status == MESHSYNC_OK && mesh->tips.count <= MSY_PEER_TIPS_MAX &&
            memcmp(digest, swap->digest, sizeof digest) == 0;
    if (!*good) {
        return status;
    }
    for (uint32_t i = 0; i < noted->count && status == MESHSYNC_OK; i++) {
        status = msy_acks_raise(at->txn, at->space->number, &mesh->tips, &noted->tips[i]);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_vector_copy(noted, &mesh->tips);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = sketch_want(at, side, rows, count, swap);
    if (status != MESHSYNC_OK) {
        return status;
    }
    mesh->stats.clocks_swapped += 1;
    status = msy_learn_complete(mesh, at->txn, at->link, at->channel, at->space);
    return status;
}

/* Handles the reply to our SWAP. */
static meshsync_status sketch_on_reply(const struct sketch_at *at, const struct msy_swap *swap,
                                       bool *learned)
{
    struct msy_sketching *seeking = at->channel->compare->learn.seeking;
    struct msy_cursor pairs;
    struct msy_tip tip;
    uint32_t id = 0; /* Unused: a reply omits the actor ids and keeps the order of our request. */
    bool good = true;
    msy_cursor_init(&pairs, swap->pairs);
    for (uint32_t i = 0; i < seeking->rows_count && good; i++) {
        struct msy_sketch_row *row = &seeking->rows[i];
        good = !row->pair || msy_swap_pair(&pairs, false, &id, &tip);
        if (good && row->pair) {
            row->seq = tip.seq;
            memcpy(row->prefix, tip.hash, sizeof row->prefix);
        }
    }
    msy_sketching_by_index(seeking->rows, seeking->rows_count);
    meshsync_status status = MESHSYNC_OK;
    if (good) {
        status = sketch_learn(at, seeking, seeking->rows, seeking->rows_count, swap, &good);
    }
    *learned = good;
    return status == MESHSYNC_OK && !good ? msy_learn_ask(at->mesh, at->link, at->channel) : status;
}

/* Replies to a SWAP message with our differing entries. Also derives the peer's vector, unless that
 * vector is already known or the inbound direction is closed. Clears *good if the derived vector is
 * wrong. */
static meshsync_status sketch_answer(const struct sketch_at *at, const struct msy_swap *swap,
                                     struct msy_sketch_row *rows, uint32_t count, bool *good)
{
    struct msy_mesh *mesh = at->mesh;
    struct msy_channel *channel = at->channel;
    bool wants = msy_channel_is(channel, MSY_DIR_IN) && !channel->vector_known;
    msy_buf_reset(&mesh->scratch);
    meshsync_status status = msy_buf_reserve(&mesh->scratch, 1);
    if (status == MESHSYNC_OK) {
        status =
            sketch_put_swap(mesh, at->link, channel, channel->compare->show.sketching, rows, count);
    }
    msy_sketching_by_index(rows, count);
    if (status == MESHSYNC_OK && wants) {
        status = sketch_learn(at, channel->compare->show.sketching, rows, count, swap, good);
    }
    return status;
}

static meshsync_status sketch_on_request(const struct sketch_at *at, const struct msy_swap *swap,
                                         bool *learned)
{
    struct msy_mesh *mesh = at->mesh;
    struct msy_channel *channel = at->channel;
    uint32_t count = swap->pairs_count + swap->asks_count;
    struct msy_sketch_row *rows = msy_new_array(mesh->alloc, count + 1, sizeof *rows);
    bool told = channel->vector_known;
    bool good = true;
    if (rows == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = MESHSYNC_OK;
    if (msy_sketching_read(channel->compare->show.sketching, swap, rows, count)) {
        status = sketch_answer(at, swap, rows, count, &good);
    } else {
        status =
            sketch_send_full_vector(mesh, at->link, channel); /* Two actors may have the same id. */
    }
    msy_free(mesh->alloc, rows, (count + 1) * sizeof *rows);
    msy_sketching_free(mesh, &channel->compare->show.sketching);
    *learned = !told && channel->vector_known;
    if (status == MESHSYNC_OK && !good) {
        return msy_learn_ask(mesh, at->link, channel); /* The derived vector is wrong. */
    }
    return status == MESHSYNC_OK ? msy_learn_stop_waiting(mesh, at->link, channel) : status;
}

meshsync_status msy_sketch_on_swap(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                   meshsync_bytes content)
{
    struct msy_swap swap;
    struct sketch_at at = {.mesh = mesh, .link = link};
    struct msy_channel *channel = NULL;
    bool learned = false;
    if (!msy_message_get_swap(content, &swap)) {
        return MESHSYNC_E_PROTOCOL;
    }
    meshsync_status status =
        msy_channel_slot(link, swap.channel, swap.reply ? MSY_DIR_IN : MSY_DIR_OUT, &channel);
    if (status != MESHSYNC_OK || channel == NULL) {
        return status;
    }
    at.channel = channel;
    at.space = msy_space_find(mesh, channel->space);
    if (at.space == NULL || (swap.reply && (channel->compare->learn.seeking == NULL ||
                                            !channel->compare->learn.seeking->swapped))) {
        return MESHSYNC_OK; /* The peer has sent its full vector meanwhile. */
    }
    if (!swap.reply && channel->compare->show.sketching == NULL) {
        return sketch_send_full_vector(mesh, link, channel);
    }
    status = msy_store_begin(mesh->store, MSY_TXN_READ, &at.txn);
    if (status == MESHSYNC_OK) {
        status = msy_space_vector(mesh, at.txn, at.space);
    }
    if (status == MESHSYNC_OK) {
        status = swap.reply ? sketch_on_reply(&at, &swap, &learned)
                            : sketch_on_request(&at, &swap, &learned);
    }
    msy_store_abort(at.txn);
    if (status == MESHSYNC_OK && learned) {
        msy_learn_updated(mesh, at.space);
    }
    return status;
}
