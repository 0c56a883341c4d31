/* SPDX-License-Identifier: Apache-2.0 */
/* Sets up a courier, stores its ledger, times its retries and reports the faults of its relay. */
#include "courier/courier.h"

#include "courier/blob_state.h"
#include "courier/compression.h"
#include "courier/recipients.h"
#include "secure/envelope.h"

enum {
    COURIER_PAUSE_MS_MIN = 250,
    COURIER_ALARM_MS = 60000 /* A fault that recurs sooner is only counted. */
};

void msy_courier_init(struct msy_courier *courier, meshsync_space *space)
{
    meshsync_node *node = space->node;
    const meshsync_options *options = &node->options;
    const uint64_t all = options->send_bytes_per_s;
    const uint64_t each = options->send_peer_bytes_per_s;
    memset(courier, 0, sizeof *courier);
    courier->node = node;
    msy_relay_view_init(&courier->view, space);
    msy_ledger_init(&courier->ledger, &node->alloc);
    msy_vector_init(&courier->scanned, &node->alloc);
    msy_buf_init(&courier->sent, &node->alloc, UINT32_MAX);
    msy_buf_init(&courier->wanted, &node->alloc, (size_t)MSY_NOTE_TAGS_MAX * MSY_NOTE_TAG_BYTES);
    msy_buf_init(&courier->revoked, &node->alloc,
                 (size_t)32 * (MSY_MAILBOX_DEVICES_MAX - MSY_LEDGER_MEMBERS_MAX));
    msy_buf_init(&courier->asked.ids, &node->alloc,
                 (size_t)MSY_RELAYED_WANTS_MAX * MSY_CONTENT_ID_BYTES);
    msy_buf_init(&courier->decompressors, &node->alloc, (size_t)32 * MSY_MAILBOX_DEVICES_MAX);
    courier->owed = courier->asked;
    msy_vector_init(&courier->unstored.sent, &node->alloc);
    msy_buf_init(&courier->unstored.absent, &node->alloc, (size_t)32 * MSY_MAILBOX_DEVICES_MAX);
    msy_quota_init(&courier->quota, options->send_day_bytes, options->send_hours);
    msy_rate_init(&courier->rate, each != 0 && (all == 0 || each < all) ? each : all,
                  options->send_burst_bytes, msy_node_mono_ms(node));
}

void msy_courier_fini(struct msy_courier *courier)
{
    msy_blobs_free(courier->blobs);
    msy_relay_view_fini(&courier->view);
    msy_ledger_fini(&courier->ledger);
    msy_envelope_free(courier->envelope);
    msy_buf_fini(&courier->sent);
    msy_buf_fini(&courier->decompressors);
    msy_buf_fini(&courier->revoked);
    msy_buf_fini(&courier->wanted);
    msy_buf_fini(&courier->asked.ids);
    msy_buf_fini(&courier->owed.ids);
    msy_buf_fini(&courier->unstored.absent);
    msy_vector_fini(&courier->unstored.sent);
    msy_vector_fini(&courier->scanned);
}

const struct msy_relay_place *msy_courier_place(const struct msy_courier *courier)
{
    return courier->entering ? &courier->next : &courier->ledger.place;
}

meshsync_status msy_courier_new_client(const struct msy_courier *courier,
                                       const struct msy_identity *identity,
                                       struct msy_mailbox **client, meshsync_error *error)
{
    const struct msy_relay_place *place = msy_courier_place(courier);
    struct msy_mailbox_address at;
    memcpy(at.address, place->address, sizeof at.address);
    memcpy(at.relay_key, place->relay_key, sizeof at.relay_key);
    memcpy(at.id, place->id, sizeof at.id);
    const meshsync_status status =
        msy_mailbox_new(&courier->node->alloc, identity, &at, client, error);
    if (status == MESHSYNC_OK) {
        msy_mailbox_set_proxy(*client, msy_network_proxy(courier->node->network));
        msy_mailbox_set_keepalive(*client, courier->node->options.keepalive_ms);
        msy_mailbox_set_progress(*client, &courier->node->progress.moved_ms);
    }
    return status;
}

meshsync_status msy_courier_look(struct msy_courier *courier, meshsync_error *error)
{
    struct msy_relay_view *view = &courier->view;
    meshsync_status status = msy_relay_view_open(view, error);
    if (status == MESHSYNC_OK) {
        status = msy_recipients_choose(courier);
        const struct msy_blob_secret *secret = &courier->ledger.secret;
        if (secret->since != 0 &&
            memcmp(secret->revoked, view->revoked, sizeof view->revoked) != 0) {
            msy_ledger_retire_secret(&courier->ledger);
        }
    }
    return status;
}

meshsync_status msy_courier_save(struct msy_courier *courier, meshsync_error *error)
{
    struct msy_buf row;
    msy_relay_view_close(&courier->view);
    if (courier->only_reads) {
        return MESHSYNC_OK;
    }
    msy_compression_settle(courier);
    msy_buf_init(&row, &courier->node->alloc, UINT32_MAX);
    meshsync_status status = msy_buf_append_u8(&row, MSY_RELAY_ROW_LEDGER);
    if (status == MESHSYNC_OK && courier->ledger.place.address[0] != '\0') {
        status = msy_ledger_write(&courier->ledger, &row);
    }
    if (status == MESHSYNC_OK) {
        status =
            msy_relay_submit(courier->view.space, MSY_REPLICA_RELAY, msy_buf_bytes(&row), error);
    }
    msy_buf_fini(&row);
    courier->saved = courier->ledger.at;
    courier->save_ms = 0;
    /* An older position only causes some items to be read again. */
    return status == MESHSYNC_E_STORE_FULL || status == MESHSYNC_E_DISK_FULL ? MESHSYNC_OK : status;
}

void msy_courier_due(struct msy_courier *courier, uint64_t at_ms)
{
    courier->due_ms = at_ms < courier->due_ms ? at_ms : courier->due_ms;
}

uint64_t msy_courier_random(const struct msy_courier *courier, uint64_t bound)
{
    uint8_t bytes[8];
    courier->node->entropy.fill(courier->node->entropy.user, bytes, sizeof bytes);
    return msy_get_be64(bytes) % bound;
}

void msy_courier_back_off(const struct msy_courier *courier, struct msy_backoff *backoff,
                          uint64_t max_ms)
{
    const uint64_t now_ms = msy_node_mono_ms(courier->node);
    const bool recent = backoff->pause_ms > 0 && now_ms < backoff->at_ms + max_ms;
    const uint64_t pause_ms = recent ? 2 * backoff->pause_ms : COURIER_PAUSE_MS_MIN;
    backoff->pause_ms = pause_ms < max_ms ? pause_ms : max_ms;
    backoff->at_ms = now_ms + backoff->pause_ms - msy_courier_random(courier, pause_ms / 4);
}

bool msy_courier_may(struct msy_courier *courier, const struct msy_backoff *backoff)
{
    const bool may = courier->order.retry || msy_node_mono_ms(courier->node) >= backoff->at_ms;
    msy_courier_due(courier, may ? UINT64_MAX : backoff->at_ms);
    return may;
}

meshsync_status msy_courier_spend(struct msy_courier *courier, uint64_t bytes)
{
    meshsync_node *node = courier->node;
    for (uint64_t now_ms = msy_node_mono_ms(node);
         !msy_rate_may(&courier->rate, MSY_RATE_BULK, now_ms); now_ms = msy_node_mono_ms(node)) {
        if (!msy_progress_sleep(&node->progress,
                                msy_rate_at_ms(&courier->rate, now_ms) - now_ms + 1)) {
            return MESHSYNC_E_CANCELLED;
        }
    }
    msy_rate_spend(&courier->rate, bytes);
    msy_quota_spend(&courier->quota, bytes, msy_node_unix_ms(node));
    courier->out_bytes += bytes;
    return MESHSYNC_OK;
}

uint64_t msy_courier_allowance(const struct msy_courier *courier, uint64_t spent, uint64_t least,
                               uint64_t left)
{
    const uint64_t budget = courier->order.bytes_max;
    const uint64_t allowed = budget > spent + least ? budget - spent : least;
    return budget == 0 || left <= allowed || left - allowed <= budget / 8 ? left : allowed;
}

void msy_courier_explain(const struct msy_courier *courier, const char *reason)
{
    if (courier->explain != NULL) {
        courier->explain(courier->user, reason);
    }
}

bool msy_ids_have(const struct msy_buf *ids, const uint8_t id[32])
{
    for (size_t at = 0; at < ids->len; at += 32) {
        if (memcmp(ids->data + at, id, 32) == 0) {
            return true;
        }
    }
    return false;
}

const char *msy_fault_text(uint64_t fault)
{
    switch (fault) {
    case MSY_FAULT_OMITTED: return "the relay omitted an envelope";
    case MSY_FAULT_DAMAGED: return "the relay delivered a damaged or forged envelope";
    case MSY_FAULT_REPLAYED: return "the relay repeated or reordered envelopes";
    case MSY_FAULT_WIPED: return "the relay lost envelopes, or was restored from an older copy";
    default: return "";
    }
}

void msy_courier_fault(struct msy_courier *courier, enum msy_fault fault)
{
    const meshsync_space *space = courier->view.space;
    const struct msy_log_ids ids = {.space = space->id, .peer = courier->ledger.place.relay_key};
    struct msy_ledger_numbers *at = &courier->ledger.at;
    const uint64_t now_ms = msy_node_unix_ms(courier->node);
    meshsync_error alarm;
    if (courier->only_reads) {
        return;
    }
    at->faults += 1;
    courier->greets = courier->greets || fault == MSY_FAULT_WIPED;
    courier->was_reset = courier->was_reset || fault == MSY_FAULT_WIPED;
    if (at->fault == (uint64_t)fault && now_ms - at->fault_ms < COURIER_ALARM_MS) {
        return;
    }
    at->fault = fault;
    at->fault_ms = now_ms;
    (void)msy_fail(&alarm, MESHSYNC_E_PROTOCOL,
                   "%s: the members send what is missing again; replace the relay if this recurs",
                   msy_fault_text(fault));
    msy_node_notice(courier->node, MESHSYNC_EVENT_ALARM, space->number, ids.peer, alarm.message);
    msy_log_about(&courier->node->log, MSY_LOG_WARN, "relay", &ids, "%s", alarm.message);
}
