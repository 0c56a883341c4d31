/* SPDX-License-Identifier: Apache-2.0 */
/* An envelope that cannot be stored may bring a revocation. Its sender then leaves out the revoked
 * device, so this node sends only to the members that all such envelopes are addressed to. */
#include "courier/full_disk.h"

#include "archive/bundle_envelope.h"
#include "courier/blobs.h"
#include "courier/receipt.h"
#include "courier/recipients.h"
#include "courier/send.h"

struct skim {
    struct msy_courier *courier;
    struct msy_mailbox_item item;
    struct msy_parcel parcel;
    struct msy_note note;
    meshsync_error *error;
};

static meshsync_status skim_fetch(void *user, uint64_t offset, void *out, size_t len)
{
    struct skim *skim = user;
    skim->courier->in_bytes += len;
    return msy_mailbox_read_range(skim->courier->client, &skim->item, offset, out, len,
                                  skim->error);
}

static meshsync_status skim_raise(struct msy_vector *vector, const struct msy_vector *tips)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < tips->count && status == MESHSYNC_OK; i++) {
        status = msy_vector_raise(vector, &tips->tips[i]);
    }
    return status;
}

static meshsync_status skim_recipients(struct skim *skim)
{
    const struct msy_envelope_reading *reading = &skim->parcel.reading;
    const struct msy_buf *members = &skim->courier->view.recipients;
    struct msy_unstored *unstored = &skim->courier->unstored;
    meshsync_status status = MESHSYNC_OK;
    for (size_t at = 0; at < members->len && status == MESHSYNC_OK; at += 32) {
        bool found = msy_ids_have(&unstored->absent, members->data + at) ||
                     memcmp(members->data + at, skim->courier->view.self, 32) == 0;
        for (size_t i = 0; i < reading->entries_count && !found; i++) {
            found = memcmp(reading->entries + i * MSY_ENVELOPE_ENTRY_BYTES, members->data + at,
                           MSY_RECEIPT_RECIPIENT_BYTES) == 0;
        }
        status = found ? status : msy_buf_append(&unstored->absent, members->data + at, 32);
    }
    return status;
}

/* The note is not verified. A forged one can only make this node send less, as an omission can. */
static meshsync_status skim_item(struct skim *skim)
{
    struct msy_courier *courier = skim->courier;
    const struct msy_ledger_log log = courier->view.log;
    const struct msy_envelope_io io = {.read = skim_fetch, .user = skim, .size = skim->item.size};
    const struct msy_envelope_reading *reading = &skim->parcel.reading;
    struct msy_note *note = &skim->note;
    bool has = false;
    meshsync_status status = msy_parcel_open(&skim->parcel, io);
    courier->ledger.omitted = courier->ledger.omitted || msy_receipt_omits(reading);
    if (status != MESHSYNC_OK ||
        (reading->state != MSY_ENVELOPE_OPEN && reading->state != MSY_ENVELOPE_VERIFIED)) {
        return status;
    }
    msy_store_release(log.txn, 0);
    status = msy_note_read(skim->parcel.note, note);
    status = status == MESHSYNC_OK ? msy_ledger_log_has(log, &note->news, &has) : status;
    if (status == MESHSYNC_OK && note->secret.since != 0 &&
        memcmp(note->secret.key, courier->ledger.secret.key, sizeof note->secret.key) != 0) {
        courier->unstored.has_other_secret = true;
    }
    if (status == MESHSYNC_OK && !has) {
        return skim_recipients(skim);
    }
    if (status == MESHSYNC_OK && memcmp(skim->item.sender, courier->node->id, 32) == 0) {
        status = msy_history_resolve_vector(log.txn, log.space, &note->news);
        status = status == MESHSYNC_OK ? skim_raise(&courier->unstored.sent, &note->news) : status;
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

static meshsync_status skim_mailbox(struct skim *skim)
{
    struct msy_unstored *unstored = &skim->courier->unstored;
    struct msy_mailbox_page page = {.more = true};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && page.more) {
        status = msy_mailbox_read(skim->courier->client, unstored->after, &page, skim->error);
        if (status == MESHSYNC_OK && page.reset) {
            unstored->is_on = false; /* The next step starts over. */
            return MESHSYNC_E_CONFLICT;
        }
        while (status == MESHSYNC_OK && msy_mailbox_page_next(&page, &skim->item)) {
            status = skim->item.is_join ? status : skim_item(skim);
        }
        unstored->after = status == MESHSYNC_OK ? page.end : unstored->after;
    }
    return status;
}

static meshsync_status skim_send(struct skim *skim)
{
    struct msy_courier *courier = skim->courier;
    struct msy_relay_view *view = &courier->view;
    struct msy_vector *base = &skim->note.base;
    size_t kept = 0;
    meshsync_status status = msy_vector_copy(base, &courier->ledger.held);
    status = status == MESHSYNC_OK ? skim_raise(base, &courier->unstored.sent) : status;
    status = status == MESHSYNC_OK
                 ? msy_ledger_lacks(base, view->log, &view->tips, &skim->note.news)
                 : status;
    if (status != MESHSYNC_OK || skim->note.news.count == 0 ||
        msy_quota_wait_ms(&courier->quota, msy_node_unix_ms(courier->node)) > 0) {
        return status;
    }
    struct msy_buf *recipients = &view->recipients; /* The next look restores them. */
    for (size_t at = 0; at < recipients->len; at += 32) {
        if (!msy_ids_have(&courier->unstored.absent, recipients->data + at)) {
            memmove(recipients->data + 32 * kept++, recipients->data + at, 32);
        }
    }
    recipients->len = 32 * kept;
    return msy_courier_send(courier, base, skim->error);
}

meshsync_status msy_courier_send_unread(struct msy_courier *courier, meshsync_error *error)
{
    struct msy_unstored *unstored = &courier->unstored;
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    struct skim skim = {.courier = courier, .error = error};
    if (!unstored->is_on || unstored->after.seq < at->cursor) {
        unstored->is_on = true;
        unstored->has_other_secret = false;
        unstored->after = (struct msy_mailbox_position){at->cursor, at->mark};
        msy_vector_reset(&unstored->sent);
        msy_buf_reset(&unstored->absent);
    }
    msy_parcel_init(&skim.parcel, courier->view.space, courier->envelope, error);
    msy_note_init(&skim.note, &courier->node->alloc);
    meshsync_status status = msy_courier_look(courier, error);
    status = status == MESHSYNC_OK && !courier->view.member ? MESHSYNC_E_REFUSED : status;
    status = status == MESHSYNC_OK ? msy_relay_view_check_size(&courier->view, error) : status;
    status = status == MESHSYNC_OK ? skim_mailbox(&skim) : status;
    status = status == MESHSYNC_OK && msy_courier_is_omitted(courier) ? MESHSYNC_E_REFUSED : status;
    status = status == MESHSYNC_OK ? skim_send(&skim) : status;
    msy_relay_view_close(&courier->view);
    msy_note_fini(&skim.note);
    msy_parcel_fini(&skim.parcel);
    if (status == MESHSYNC_OK && courier->ledger.secret_is_shared && !unstored->has_other_secret &&
        unstored->absent.len == 0) {
        status = msy_blobs_step(courier, error);
    }
    return status;
}
