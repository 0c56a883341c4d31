/* SPDX-License-Identifier: Apache-2.0 */
/* Collects receipts, and judges each by the members at the time of booking. */
#include "courier/receipt.h"

#include "archive/bundle.h"
#include "courier/blob_secret.h"
#include "courier/compression.h"
#include "courier/recipients.h"

meshsync_status msy_receipt_add(struct msy_buf *list, const struct msy_receipt *receipt)
{
    const size_t start = msy_buf_begin(list);
    (void)msy_buf_append(list, receipt, sizeof *receipt);
    (void)msy_buf_append(list, receipt->note.data, receipt->note.len);
    for (size_t i = 0; i < receipt->recipients_count; i++) {
        (void)msy_buf_append(list, receipt->recipients + i * receipt->stride,
                             MSY_RECEIPT_RECIPIENT_BYTES);
    }
    return msy_buf_end(list, start);
}

static bool receipt_is_for_all(const struct msy_relay_view *view, const struct msy_receipt *receipt)
{
    const size_t count = receipt->recipients_count;
    bool found = true;
    for (size_t i = 0; i < view->recipients.len / 32 && found; i++) {
        found = false;
        for (size_t k = 0; k < count && !found; k++) { /* Both lists usually have the same order. */
            found = memcmp(msy_receipt_recipient(receipt, (i + k) % count).data,
                           view->recipients.data + 32 * i, MSY_RECEIPT_RECIPIENT_BYTES) == 0;
        }
    }
    return found;
}

/* Each member accounts for one entry, since a stranger's key may start like a member's. */
static bool receipt_is_for_members_only(const struct msy_relay_view *view,
                                        const struct msy_receipt *receipt)
{
    const uint8_t *last = NULL;
    for (size_t i = 0; i < receipt->recipients_count; i++) {
        const uint8_t *key = msy_relay_view_find(view, msy_receipt_recipient(receipt, i));
        if (key == NULL || key == last) {
            return false;
        }
        last = key;
    }
    return true;
}

meshsync_status msy_note_track_tags(struct msy_ledger_log log, meshsync_bytes tags,
                                    struct msy_buf *wanted, struct msy_buf *owed)
{
    meshsync_status status = MESHSYNC_OK;
    int chains = 0;
    for (size_t i = 0; i < tags.len && status == MESHSYNC_OK; i += MSY_NOTE_TAG_BYTES) {
        const uint8_t *entry = tags.data + i;
        const uint8_t kind = entry[MSY_TAG_ID_BYTES];
        struct msy_pinned_tag own;
        if (kind == MSY_NOTE_FILE_REQUEST && owed != NULL && owed->len < owed->max) {
            status = msy_buf_append(owed, entry, MSY_TAG_ID_BYTES);
        }
        chains = kind == MSY_REQUEST_CHAINS ? kind : chains;
        if (kind == MSY_NOTE_FILE_REQUEST || kind == MSY_NOTE_EARLIER_SECRET ||
            kind == MSY_REQUEST_CHAINS) {
            continue;
        }
        int flag = chains;
        for (size_t at = 0; at < wanted->len; at += MSY_NOTE_TAG_BYTES) {
            if (memcmp(wanted->data + at, entry, MSY_TAG_ID_BYTES) == 0) {
                flag &= wanted->data[at + MSY_TAG_ID_BYTES]; /* One answer serves both members. */
                wanted->len -= MSY_NOTE_TAG_BYTES;
                memmove(wanted->data + at, wanted->data + wanted->len, MSY_NOTE_TAG_BYTES);
            }
        }
        status = msy_tag_table_lookup(log.txn, log.space, entry, &own);
        if (status == MESHSYNC_OK && !msy_pin_is_fetched(own.state) && wanted->len < wanted->max &&
            (kind == MSY_BASE_NOW || kind == MSY_BASE_NONE)) {
            uint8_t request[MSY_NOTE_TAG_BYTES];
            memcpy(request, entry, MSY_TAG_ID_BYTES);
            request[MSY_TAG_ID_BYTES] = (uint8_t)(kind | flag);
            status = msy_buf_append(wanted, request, sizeof request);
        }
    }
    return status;
}

static meshsync_status receipt_book(struct msy_courier *courier, const struct msy_receipt *receipt,
                                    struct msy_note *note)
{
    const struct msy_relay_view *view = &courier->view;
    struct msy_ledger_numbers *at = &courier->ledger.at;
    /* A device that may vouch for redactions sends them again if their sender may not. */
    const bool doubtful = receipt->redacted &&
                          !msy_relay_view_may(view, receipt->sender, MSY_RELAY_REDACTS) &&
                          msy_relay_view_may(view, courier->node->id, MSY_RELAY_REDACTS);
    struct msy_ledger_item item = {receipt->at.seq, receipt->bytes, receipt->sender, note, false};
    bool replayed = false;
    courier->ledger.omitted = courier->ledger.omitted || receipt->omits;
    at->tail_bytes += receipt->kind != MSY_RECEIPT_JOIN ? receipt->bytes : 0;
    at->unread = receipt->kind == MSY_RECEIPT_FOREIGN ? item.seq : at->unread;
    if (receipt->kind == MSY_RECEIPT_FOREIGN && courier->ledger.secret.since == 0) {
        courier->ledger.secret_is_tentative = true;
    }
    if (receipt->kind == MSY_RECEIPT_DAMAGED) {
        msy_courier_fault(courier, MSY_FAULT_DAMAGED);
        at->broken = MSY_FAULT_DAMAGED;
    }
    meshsync_status status = msy_note_read(receipt->note, note);
    status = status == MESHSYNC_OK ? msy_recipients_adopt(courier, receipt, note) : status;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
    }
    item.for_all = !doubtful && receipt_is_for_all(view, receipt);
    status = msy_ledger_add(&courier->ledger, view->log, &item, &replayed);
    /* A relay shows the envelopes of a new mailbox to the devices that ask for a lost one. A
     * joining device knows only the mailbox of its ticket. */
    const bool forwarded = note->mailbox != msy_get_be64(courier->ledger.place.id) &&
                           (view->joining || note->mailbox == msy_get_be64(view->place.id));
    /* The nodes of a read key send their notes independently. */
    if (replayed && !forwarded && !msy_relay_view_may(view, item.sender, MSY_RELAY_READ_KEY)) {
        msy_courier_fault(courier, MSY_FAULT_REPLAYED);
    }
    const bool counts =
        status == MESHSYNC_OK && !replayed && msy_relay_view_may(view, item.sender, 0);
    const bool own = memcmp(item.sender, courier->node->id, sizeof receipt->sender) == 0;
    if (counts) {
        courier->heard_other = courier->heard_other || !own;
        /* A member that is added again gets a full envelope. One that was missed gets the rest. */
        if (note->base.count == 0 ||
            (at->root != 0 && at->stuck == 0 && note->read >= at->unread)) {
            courier->ledger.omitted = false;
        }
        msy_compression_take(courier, receipt, note);
        msy_blob_secret_take(courier, &item, receipt_is_for_members_only(view, receipt));
    }
    msy_blob_secret_keep(courier, &item);
    if (!counts || !item.for_all) {
        return status;
    }
    if (at->root == item.seq && at->unread != 0) {
        /* This node's root cannot replace the envelopes that it could not open. */
        at->keep = own ? 0 : at->keep;
        at->unread = !own && at->unread <= note->read ? 0 : at->unread;
    }
    const uint64_t requests = msy_note_requests(note->tags);
    at->seals = note->seals == view->seals ? note->seals : at->seals;
    at->tags = own && requests != 0 ? requests : at->tags;
    return msy_note_track_tags(view->log, note->tags, &courier->wanted, &courier->owed.ids);
}

meshsync_status msy_receipts_book(struct msy_courier *courier, struct msy_buf *list,
                                  meshsync_error *error)
{
    struct msy_note note;
    meshsync_status status = msy_courier_look(courier, error);
    msy_note_init(&note, list->alloc);
    for (size_t at = 0; at < list->len && status == MESHSYNC_OK;) {
        struct msy_receipt receipt;
        memcpy(&receipt, list->data + at, sizeof receipt);
        receipt.note.data = list->data + at + sizeof receipt;
        receipt.recipients = receipt.note.data + receipt.note.len;
        at += sizeof receipt + receipt.note.len +
              receipt.recipients_count * MSY_RECEIPT_RECIPIENT_BYTES;
        msy_store_release(courier->view.log.txn, 0);
        status = receipt_book(courier, &receipt, &note);
        if (status == MESHSYNC_OK) {
            courier->ledger.at.cursor = receipt.at.seq;
            courier->ledger.at.mark = receipt.at.mark;
        }
    }
    msy_note_fini(&note);
    msy_buf_reset(list);
    return status;
}
