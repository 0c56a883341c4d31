/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a member fetches, uploads and drops blobs. */
#include "courier/blobs.h"

#include "courier/blob_collect.h"
#include "courier/blob_fetch.h"
#include "courier/blob_renew.h"
#include "courier/blob_secret.h"
#include "courier/blob_send.h"
#include "files/base_chunks.h"
#include "files/collect_erasure.h"
#include "files/follower.h"
#include "files/spaces.h"
#include "files/worker.h"

enum {
    BLOBS_SLICE_MS = 1000, /* Between steps for a stream of changes, files get this time, */
    BLOBS_SLICE_TRIPS = 8, /* or this many round trips, since a step idles the link for a few, */
    BLOBS_SLICE_MS_MAX = 5000,
    BLOBS_TURN_SLICES = 6, /* and one direction gets this many slices while the other waits. */
    BLOBS_GROWTH_BYTES = 1 << 20 /* Less garbage is not worth a collection. */
};

static uint64_t blobs_fingerprint(const struct msy_blobs *blobs)
{
    uint8_t hash[MSY_AEAD_KEY_BYTES];
    msy_derive_key(hash, blobs->secret, "meshsync blob fingerprint 1", msy_bytes(NULL, 0));
    return msy_get_be64(hash);
}

/* ---- With the turn of lib/contents/files ---- */

static meshsync_status blobs_save(struct msy_blobs *blobs)
{
    const struct msy_blobs_saved *saved = &blobs->saved;
    const uint64_t numbers[] = {saved->mailbox,    saved->run,      saved->drops,
                                saved->kept_bytes, saved->erasures, saved->secret};
    uint8_t value[sizeof numbers];
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        msy_put_be64(value + i * sizeof numbers[0], numbers[i]);
    }
    return msy_files_row_put(blobs->own, MSY_ROW_RELAYED, msy_bytes(NULL, 0),
                             msy_bytes(value, sizeof value));
}

static meshsync_status blobs_load(struct msy_blobs *blobs)
{
    struct msy_blobs_saved *saved = &blobs->saved;
    uint64_t *const numbers[] = {&saved->mailbox,    &saved->run,      &saved->drops,
                                 &saved->kept_bytes, &saved->erasures, &saved->secret};
    struct msy_cursor in;
    const meshsync_status status =
        msy_files_row_get(blobs->own, MSY_ROW_RELAYED, msy_bytes(NULL, 0));
    msy_cursor_init(
        &in, msy_bytes(blobs->own->row.data, status == MESHSYNC_OK ? blobs->own->row.len : 0));
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        (void)msy_cursor_be64(&in, numbers[i]);
    }
    blobs->own->relayed.is_on = true;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Lists all contents as unsent if the secret is new, or the mailbox may have lost blobs.
 * Otherwise returns E_END. */
static meshsync_status blobs_recheck(struct msy_blobs *blobs)
{
    const struct msy_mailbox_state *state = msy_mailbox_state(blobs->courier->client);
    struct msy_blobs_saved *saved = &blobs->saved;
    const uint64_t secret = blobs_fingerprint(blobs);
    struct msy_cstore_info info = {.is_used = false};
    meshsync_status status = MESHSYNC_OK;
    if (saved->secret == secret && saved->run == state->run && saved->drops == state->blob_drops) {
        return MESHSYNC_E_END;
    }
    while (status == MESHSYNC_OK &&
           (status = msy_cstore_next(blobs->own->store, &info)) == MESHSYNC_OK &&
           (!info.is_used || (status = msy_relayed_offer(blobs->own, &info.root)) == MESHSYNC_OK)) {
        msy_files_end_turn(blobs->own->files);
        status = msy_blobs_take_turn(blobs);
    }
    if (status != MESHSYNC_E_END) {
        return status;
    }
    blobs->is_sending = false;
    blobs->pass_version = 0;
    if (saved->secret != secret) {
        blobs->jobs_count = 0;
        memset(blobs->positions, 0, sizeof blobs->positions);
        saved->kept_bytes = 0;
    }
    saved->mailbox = msy_get_be64(blobs->courier->ledger.place.id);
    saved->secret = secret;
    saved->run = state->run;
    saved->drops = state->blob_drops;
    return blobs_save(blobs);
}

static meshsync_status blobs_with_turn(struct msy_blobs *blobs,
                                       meshsync_status (*use)(struct msy_blobs *blobs))
{
    meshsync_status status = msy_blobs_take_turn(blobs);
    status = status == MESHSYNC_OK ? use(blobs) : status;
    msy_files_end_turn(blobs->own->files);
    return status;
}

/* Waits until the content worker knows all references. Returns E_TIMEOUT at the slice's end. */
static meshsync_status blobs_index(struct msy_blobs *blobs)
{
    return msy_follower_catch_up(blobs->own, blobs->until_ms);
}

static meshsync_status blobs_await_erasures(struct msy_blobs *blobs)
{
    const uint64_t until_ms = blobs->own->files->now_ms + BLOBS_SLICE_MS;
    meshsync_status status = MESHSYNC_OK;
    blobs->own->erasure_at_ms = 0;
    msy_files_wake_space(blobs->own);
    while (status == MESHSYNC_OK && !msy_eraser_is_idle(blobs->own)) {
        status = msy_files_await(blobs->own, until_ms);
    }
    return status;
}

static meshsync_status blobs_offer_again(struct msy_blobs *blobs)
{
    blobs->is_sending = false;
    blobs->own->relayed.has_offers = true;
    return MESHSYNC_OK;
}

static meshsync_status blobs_offer_owed(struct msy_blobs *blobs)
{
    struct msy_file_requests *owed = &blobs->courier->owed;
    meshsync_status status = blobs_index(blobs);
    while (status == MESHSYNC_OK && owed->handled < owed->ids.len) {
        struct msy_cstore_info info;
        status = msy_cstore_find(blobs->own->store, owed->ids.data + owed->handled, &info);
        status = status == MESHSYNC_OK ? msy_relayed_offer(blobs->own, &info.root) : status;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        owed->handled += status == MESHSYNC_OK ? MSY_CONTENT_ID_BYTES : 0;
    }
    return status;
}

/* ---- Steps ---- */

static uint64_t blobs_room(const struct msy_mailbox_state *state)
{
    return state->quota_bytes -
           msy_files_min(state->quota_bytes, state->envelope_bytes + state->blob_bytes);
}

/* Collects after an erasure or a change of secret, when the blobs have doubled, and after news if
 * space is short. Under a tentative secret, all files of the other members would seem unused. */
static meshsync_status blobs_collect(struct msy_blobs *blobs)
{
    struct msy_courier *courier = blobs->courier;
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    const bool erases = blobs->saved.erasures != courier->view.erasures;
    /* A restored or repaired mailbox may hold erased blobs again. */
    if (courier->was_reset && courier->view.erasures > 0) {
        blobs->must_collect = true;
    }
    courier->was_reset = false;
    const bool is_renewed =
        blobs->must_collect ||
        (blobs->saved.mailbox != 0 && blobs->saved.secret != blobs_fingerprint(blobs));
    const bool is_short = blobs_room(state) < state->quota_bytes / 4 + MSY_MAILBOX_PIECE_BYTES_MAX;
    if (!courier->view.admin || state->role != MSY_MAILBOX_ADMIN || state->blobs == 0 ||
        at->stuck != 0 || at->broken != MSY_FAULT_NONE || at->cursor != state->last ||
        (courier->ledger.secret_is_tentative && !is_short && !erases) ||
        !(erases || is_renewed ||
          state->blob_bytes > 2 * blobs->saved.kept_bytes + BLOBS_GROWTH_BYTES ||
          (is_short && blobs->collected_cursor != at->cursor)) ||
        !msy_courier_may(courier, &blobs->collect)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = blobs_with_turn(blobs, blobs_index);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool is_erased = !erases || blobs_with_turn(blobs, blobs_await_erasures) == MESHSYNC_OK;
    status = msy_blobs_collect(blobs, erases || is_short, !is_short && is_erased);
    msy_courier_back_off(courier, &blobs->collect, (uint64_t)10 * MSY_COURIER_RETRY_MS_MAX);
    if (status != MESHSYNC_OK || !is_erased) {
        msy_courier_due(courier, blobs->collect.at_ms);
        return status == MESHSYNC_E_CONFLICT ? MESHSYNC_OK : status;
    }
    blobs->collected_cursor = at->cursor;
    blobs->must_collect = false;
    blobs->saved.kept_bytes = state->blob_bytes;
    blobs->saved.erasures = courier->view.erasures;
    return blobs_with_turn(blobs, blobs_save);
}

/* A failed upload does not stop fetching. It is kept, and tried again with more room or later. */
static meshsync_status blobs_send(struct msy_blobs *blobs)
{
    struct msy_courier *courier = blobs->courier;
    const uint64_t room = blobs_room(msy_mailbox_state(courier->client));
    meshsync_status status =
        blobs->refusal.status == MESHSYNC_OK ? msy_blobs_send(blobs) : MESHSYNC_E_END;
    if (blobs->has_oversized) { /* Any reply may bring a higher quota, which must not be missed. */
        blobs->refused_room = msy_files_min(blobs->refused_room, room);
    }
    if (status == MESHSYNC_OK && blobs->lacks_tier) {
        status = msy_fail(blobs->error, MESHSYNC_E_UNREACHABLE, MSY_CSTORE_COLD_FAILURE);
    }
    if (msy_files_is_full(status) || blobs->lacks_tier) {
        blobs->lacks_tier = false;
        (void)msy_fail(&blobs->refusal, status, "%s",
                       blobs->error->status == status ? blobs->error->message
                                                      : meshsync_strerror(status));
        blobs->refused_room = blobs_room(msy_mailbox_state(courier->client));
        msy_courier_back_off(courier, &blobs->send, MSY_COURIER_REPAIR_MS_MAX);
        msy_courier_due(courier, blobs->send.at_ms);
        status = MESHSYNC_E_END;
    }
    return status;
}

/* Moves blobs to the current secret, until the slice ends. */
static meshsync_status blobs_renew(struct msy_blobs *blobs)
{
    meshsync_status status = MESHSYNC_OK;
    do {
        status = msy_blobs_renew(blobs);
    } while (status == MESHSYNC_OK && msy_node_mono_ms(blobs->courier->node) < blobs->until_ms);
    return status;
}

/* Follows a step in which this node has uploaded all that it has. */
static meshsync_status blobs_finish(struct msy_blobs *blobs)
{
    struct msy_courier *courier = blobs->courier;
    /* An envelope that has arrived meanwhile may have replaced the secret of those uploads. */
    if (blobs->has_sent && msy_mailbox_state(courier->client)->last > courier->ledger.at.cursor) {
        return MESHSYNC_E_TIMEOUT;
    }
    msy_buf_reset(&courier->owed.ids);
    courier->owed.handled = 0;
    if (!msy_blobs_renew_end(blobs)) {
        return MESHSYNC_OK;
    }
    blobs->must_collect = true;
    blobs->collect.at_ms = 0;
    return blobs_collect(blobs);
}

/* Gives each kind of transfer a turn, until none has work. Returns E_TIMEOUT on news. */
static meshsync_status blobs_transfer(struct msy_blobs *blobs)
{
    const struct msy_courier *courier = blobs->courier;
    const uint64_t trips_ms = BLOBS_SLICE_TRIPS * msy_mailbox_link(courier->client).rtt_ms;
    const uint64_t slice_ms =
        trips_ms > BLOBS_SLICE_MS ? msy_files_min(trips_ms, BLOBS_SLICE_MS_MAX) : BLOBS_SLICE_MS;
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t turn = 0, idle = 0; idle < 4 && status == MESHSYNC_OK; turn++) {
        const uint64_t now_ms = msy_node_mono_ms(courier->node);
        const uint64_t part = turn % 4;
        blobs->turn_min_ms =
            turn < 4 && blobs->until_ms != UINT64_MAX ? now_ms + slice_ms : blobs->until_ms;
        blobs->turn_max_ms = now_ms + BLOBS_TURN_SLICES * slice_ms;
        status = part == 0                    ? blobs_with_turn(blobs, blobs_recheck)
                 : part == 2                  ? msy_blobs_fetch(blobs)
                 : courier->node->is_read_key ? MESHSYNC_E_END
                 : part == 1                  ? blobs_renew(blobs)
                                              : blobs_send(blobs);
        idle = status == MESHSYNC_E_END ? idle + 1 : 0;
        status = msy_files_ended(status);
        if (status == MESHSYNC_OK && part == 3 && idle < 4 &&
            msy_node_mono_ms(courier->node) >= blobs->until_ms && msy_blobs_have_news(blobs)) {
            return MESHSYNC_E_TIMEOUT;
        }
    }
    return status;
}

/* Returns E_TIMEOUT if work remains. */
static meshsync_status blobs_work(struct msy_blobs *blobs)
{
    struct msy_courier *courier = blobs->courier;
    meshsync_status status = blobs_with_turn(blobs, blobs_load);
    blobs->has_sent = false;
    blobs->fetch.at_ms = courier->order.retry ? 0 : blobs->fetch.at_ms;
    if (status == MESHSYNC_OK && (courier->order.hurry || courier->ledger.earlier_count > 0)) {
        status = blobs_with_turn(blobs, blobs_index);
    }
    if (status == MESHSYNC_OK && courier->owed.handled < courier->owed.ids.len) {
        status = blobs_with_turn(blobs, blobs_offer_owed);
    }
    status = status == MESHSYNC_OK ? msy_blobs_renew_begin(blobs) : status;
    status = status == MESHSYNC_OK ? blobs_collect(blobs) : status;
    if (status == MESHSYNC_OK &&
        (courier->order.retry ||
         blobs_room(msy_mailbox_state(courier->client)) > blobs->refused_room ||
         (blobs->refusal.status != MESHSYNC_OK && msy_courier_may(courier, &blobs->send)))) {
        blobs->refusal.status = MESHSYNC_OK;
        blobs->refused_room = UINT64_MAX;
        status = blobs_with_turn(blobs, blobs_offer_again);
    }
    status = status == MESHSYNC_OK ? blobs_transfer(blobs) : status;
    if (status == MESHSYNC_OK &&
        blobs_room(msy_mailbox_state(courier->client)) > blobs->refused_room) {
        msy_courier_due(courier, 0);
    }
    if (status == MESHSYNC_OK && courier->complete && blobs->refusal.status == MESHSYNC_OK &&
        !courier->node->is_read_key) {
        status = blobs_finish(blobs);
    }
    return status == MESHSYNC_OK && courier->order.hurry
               ? msy_cstore_sync(blobs->own->store, blobs->error)
               : status;
}

static meshsync_status blobs_create(struct msy_courier *courier)
{
    meshsync_node *node = courier->node;
    struct msy_blobs *blobs = msy_new(&node->alloc, sizeof *blobs);
    if (blobs == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    blobs->courier = courier;
    blobs->secret = msy_guarded_new((size_t)(1 + MSY_LEDGER_EARLIER_MAX) * MSY_AEAD_KEY_BYTES);
    msy_base_chunks_init(&blobs->base_chunks, &node->alloc);
    msy_buf_init(&blobs->suspects, &node->alloc, (size_t)MSY_BLOBS_MARKS_MAX * MSY_BLOB_MARK_BYTES);
    blobs->renewal.listed = blobs->suspects;
    if (blobs->secret == NULL) {
        msy_blobs_free(blobs);
        return MESHSYNC_E_NO_MEMORY;
    }
    courier->blobs = blobs;
    return MESHSYNC_OK;
}

meshsync_status msy_blobs_step(struct msy_courier *courier, meshsync_error *error)
{
    const uint64_t now_ms = msy_node_mono_ms(courier->node);
    const bool has_blobs = msy_mailbox_state(courier->client)->blobs > 0;
    struct msy_files_space *own = NULL;
    if (courier->ledger.secret.since == 0) {
        return MESHSYNC_OK; /* The envelope that brings one is due. */
    }
    if (!has_blobs && courier->ledger.secret_is_shared) {
        msy_blob_secret_discard_earlier(courier);
    }
    meshsync_status status = msy_files_acquire(courier->view.space, has_blobs, &own, error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK && courier->blobs == NULL ? blobs_create(courier) : status;
    struct msy_blobs *blobs = courier->blobs;
    if (status == MESHSYNC_OK) {
        const struct msy_ledger *ledger = &courier->ledger;
        for (size_t i = 0; i <= ledger->earlier_count; i++) {
            msy_derive_key(blobs->secret + i * MSY_AEAD_KEY_BYTES,
                           i == 0 ? ledger->secret.key : ledger->earlier[i - 1], "meshsync blobs 1",
                           msy_bytes(ledger->place.id, MSY_MAILBOX_ID_BYTES));
        }
        blobs->own = own;
        blobs->error = error;
        /* A budget is for one step. */
        blobs->until_ms = courier->order.bytes_max > 0 ? UINT64_MAX : now_ms + BLOBS_SLICE_MS;
        status = blobs_work(blobs);
    }
    msy_files_release(own);
    if (status == MESHSYNC_E_TIMEOUT) {
        courier->complete = false;
        courier->continues = true;
        msy_courier_due(courier, 0);
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        msy_courier_due(courier, msy_node_mono_ms(courier->node) + MSY_COURIER_RETRY_MS_MAX);
        return status;
    }
    *error = blobs->refusal;
    return error->status == MESHSYNC_OK && blobs->has_oversized
               ? msy_fail(error, MESHSYNC_E_STORE_FULL,
                          "a file is too large for the mailbox: ask the relay's operator to raise "
                          "the quota")
               : error->status;
}

void msy_blobs_leave(struct msy_courier *courier)
{
    struct msy_files_space *own = NULL;
    struct msy_content_root root = {.size = 0};
    msy_blobs_free(courier->blobs);
    courier->blobs = NULL;
    if (msy_files_acquire(courier->view.space, false, &own, NULL) != MESHSYNC_OK) {
        return;
    }
    msy_files_take_turn(own->files);
    /* After a failure, the list is merely kept up for nothing. */
    if (own->is_attached && own->relayed.is_on &&
        msy_files_row_delete(own, MSY_ROW_RELAYED, msy_bytes(NULL, 0)) == MESHSYNC_OK) {
        while (msy_files_root_next(own, MSY_ROW_UNSENT, &root) == MESHSYNC_OK) {
            (void)msy_relayed_withdraw(own, &root);
        }
        own->relayed.is_on = false;
    }
    msy_files_end_turn(own->files);
    msy_files_release(own);
}
