/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the mailbox a page at a time. The changes of a page share one commit. */
#include "courier/receive.h"

#include "archive/bundle_envelope.h"
#include "courier/admission.h"
#include "courier/download.h"
#include "courier/receipt.h"

/* A long catch-up stores its position after this many bytes. */
enum { RECEIVE_SAVE_BYTES = 16 << 20 };

struct reader {
    struct msy_courier *courier;
    bool again; /* The items are already in the ledger. */
    struct msy_mailbox_page page;
    struct msy_mailbox_item item;
    struct msy_download download; /* Of `item`. */
    struct msy_parcel parcel;
    struct msy_parcel_stack verified; /* The small envelopes of the page. */
    struct msy_work *batch;
    bool is_applying; /* The writer has the previous page, and will fill in `applied`. */
    struct msy_answer applied;
    struct msy_buf receipts;
    meshsync_error *error;
};

/* Lets the writer apply the batch while this thread decrypts the next page. */
static bool reader_hand_over(struct reader *reader)
{
    meshsync_node *node = reader->courier->node;
    struct msy_work *work = reader->batch;
    if (work == NULL || node->simulation != NULL) {
        return false;
    }
    memset(&reader->applied, 0, sizeof reader->applied);
    work->answer = &reader->applied;
    work->event.type = MSY_REPLICA_CHANGES;
    work->event.space = reader->courier->view.space->number;
    work->event.bytes = msy_buf_bytes(&work->bytes);
    reader->is_applying = msy_writer_put(&node->writer, work, MSY_WRITER_BLOCK) == MESHSYNC_OK;
    reader->batch = reader->is_applying ? NULL : work;
    return reader->is_applying;
}

static meshsync_status reader_commit(struct reader *reader)
{
    struct msy_courier *courier = reader->courier;
    struct msy_answer *applied = &reader->applied;
    if (reader->is_applying) {
        reader->is_applying = false;
        msy_wakeup_wait(&courier->node->writer.wakeups[applied->wakeup], &applied->done);
        if (applied->status != MESHSYNC_OK && applied->status != MESHSYNC_E_PROTOCOL) {
            msy_buf_reset(&reader->receipts);
            return msy_fail_from(reader->error, applied->status, &applied->error, "%s",
                                 applied->error.message);
        }
    }
    meshsync_status status =
        msy_bundle_submit(&reader->parcel.bundle, courier->view.space, &reader->batch);
    if (status != MESHSYNC_OK) {
        msy_buf_reset(&reader->receipts); /* Their changes were not stored. */
    }
    if (status == MESHSYNC_OK && (reader->receipts.len > 0 || reader->again)) {
        status = msy_receipts_book(courier, &reader->receipts, reader->error);
    }
    msy_relay_view_close(&courier->view);
    return status;
}

/* Sets *skips if a large envelope has nothing new for this node. Otherwise every member would
 * download the whole space after each admission. */
static meshsync_status reader_may_skip(struct reader *reader, bool *skips)
{
    struct msy_courier *courier = reader->courier;
    const struct msy_relay_view *view = &courier->view;
    struct msy_note note;
    msy_note_init(&note, &courier->node->alloc);
    meshsync_status status = reader_commit(reader);
    status = status == MESHSYNC_OK ? msy_courier_look(courier, reader->error) : status;
    if (status == MESHSYNC_OK && msy_note_read(reader->parcel.note, &note) == MESHSYNC_OK &&
        note.seals == view->seals && note.tags.len == 0 &&
        msy_relay_view_may(view, reader->parcel.reading.sender,
                           note.erasures > 0 ? MSY_RELAY_REDACTS : 0)) {
        status = msy_ledger_log_has(view->log, &note.news, skips);
    }
    msy_relay_view_close(&courier->view);
    msy_note_fini(&note);
    return status;
}

/* Sets *trusts if the sender of the verified parcel may vouch for its redactions. */
static meshsync_status reader_trusts(struct reader *reader, bool *trusts)
{
    struct msy_courier *courier = reader->courier;
    const uint8_t *sender = reader->parcel.reading.sender;
    meshsync_status status = MESHSYNC_OK;
    const bool behind = courier->view.incomplete && reader->parcel.signed_preface &&
                        !msy_relay_view_may(&courier->view, sender, MSY_RELAY_REDACTS);
    if (courier->view.joining || behind) { /* An earlier envelope may have brought the rights. */
        status = reader_commit(reader);
        status = status == MESHSYNC_OK ? msy_courier_look(courier, reader->error) : status;
    }
    *trusts = msy_relay_view_may(&courier->view, sender, MSY_RELAY_REDACTS);
    if (status == MESHSYNC_OK && !*trusts && (courier->view.joining || behind)) {
        status = msy_courier_newcomer_trusts(courier, sender, reader->parcel.note, trusts);
    }
    msy_relay_view_close(&courier->view);
    return status;
}

/* Applies the parcel again, with its redactions, if it brings its sender's right to redact. */
static meshsync_status reader_reconsider(struct reader *reader)
{
    const meshsync_space *space = reader->courier->view.space;
    struct msy_parcel *parcel = &reader->parcel;
    bool trusts = false;
    meshsync_status status = reader_commit(reader);
    if (status == MESHSYNC_OK) {
        status = msy_bundle_may_redact(&parcel->bundle, space, parcel->reading.sender, &trusts);
    }
    return trusts ? msy_bundle_apply_excerpt(&parcel->bundle, space, true, &reader->batch) : status;
}

static meshsync_status reader_open(struct reader *reader, struct msy_receipt *receipt)
{
    const struct msy_relay_view *view = &reader->courier->view;
    struct msy_parcel *parcel = &reader->parcel;
    const struct msy_envelope_reading *reading = &parcel->reading;
    const struct msy_envelope_io io = {
        .read = msy_download_read, .user = &reader->download, .size = reader->item.size};
    bool skips = false;
    meshsync_status status = msy_parcel_pop(&reader->verified, parcel, reader->item.bytes.data)
                                 ? MESHSYNC_OK
                                 : msy_parcel_open(parcel, io);
    if (status == MESHSYNC_OK && parcel->signed_preface && reader->item.bytes.len == 0) {
        status = reader_may_skip(reader, &skips);
    }
    if (status == MESHSYNC_OK && !skips && reading->state == MSY_ENVELOPE_OPEN) {
        status = msy_download_whole(&reader->download);
    }
    status = status == MESHSYNC_OK && !skips ? msy_parcel_verify(parcel) : status;
    const bool dropped = reader->download.status == MESHSYNC_E_FORGOTTEN;
    if (status != MESHSYNC_OK || (!skips && reading->state != MSY_ENVELOPE_VERIFIED)) {
        receipt->kind = dropped || reading->state == MSY_ENVELOPE_FOREIGN ? MSY_RECEIPT_FOREIGN
                                                                          : MSY_RECEIPT_DAMAGED;
        receipt->omits = msy_receipt_omits(reading);
        return dropped || reader->download.status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK
                                                                              : status;
    }
    if (!skips) {
        bool trusted = false;
        status = reader_trusts(reader, &trusted);
        if (status == MESHSYNC_OK) {
            status =
                msy_bundle_apply_excerpt(&parcel->bundle, view->space, trusted, &reader->batch);
        }
        if (status == MESHSYNC_OK && !trusted && parcel->bundle.info.redacted > 0) {
            status = reader_reconsider(reader);
        }
    }
    receipt->kind = MSY_RECEIPT_OPENED;
    receipt->redacted = parcel->bundle.info.redacted > 0;
    receipt->note = parcel->note;
    receipt->recipients = reading->entries;
    receipt->recipients_count = reading->entries_count;
    receipt->stride = MSY_ENVELOPE_ENTRY_BYTES;
    memcpy(receipt->sender, reading->sender, sizeof receipt->sender);
    /* One member's bad envelope must not block the others. The ledger notes what is missing. */
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

/* Blames the relay for damage only after a second attempt without the bytes that were kept. */
static meshsync_status reader_download(struct reader *reader, struct msy_receipt *receipt)
{
    struct msy_download *download = &reader->download;
    meshsync_status status = MESHSYNC_OK;
    for (int tries = 0; tries < 2; tries++) {
        msy_download_init(download, reader->courier, &reader->item,
                          !reader->again && !reader->courier->only_reads, reader->error);
        status = reader_open(reader, receipt);
        msy_download_fini(download, status == MESHSYNC_OK || status == MESHSYNC_E_DISK_FULL);
        if (status != MESHSYNC_OK || receipt->kind == MSY_RECEIPT_OPENED || !download->is_resumed) {
            break;
        }
    }
    return status;
}

static meshsync_status reader_take(struct reader *reader)
{
    struct msy_courier *courier = reader->courier;
    const struct msy_mailbox_item *item = &reader->item;
    struct msy_receipt receipt = {.kind = MSY_RECEIPT_JOIN, .at = item->at, .bytes = item->size};
    meshsync_status status = MESHSYNC_OK;
    courier->in_bytes += item->bytes.len;
    if (!reader->again && courier->sent.len > 0 &&
        memcmp(&item->at, &courier->sent_at, sizeof item->at) == 0) {
        return msy_buf_append(&reader->receipts, courier->sent.data, courier->sent.len);
    }
    if (!item->is_join) {
        status = reader_download(reader, &receipt);
    } else if (!reader->again) {
        struct msy_ledger *ledger = &courier->ledger;
        if (!ledger->requests.waiting) {
            ledger->requests.waiting = true;
            ledger->requests.after = item->at.seq - 1;
            ledger->requests.mark = item->at.mark; /* A request repeats the mark before it. */
        }
        ledger->requests.last = item->at.seq;
        ledger->requests.deferred = false;
    }
    return status == MESHSYNC_OK && !reader->again ? msy_receipt_add(&reader->receipts, &receipt)
                                                   : status;
}

/* Whatever this leaves out is verified in its turn. */
static void reader_verify_ahead(struct reader *reader)
{
    const struct msy_courier *courier = reader->courier;
    struct msy_mailbox_page page = reader->page;
    struct msy_mailbox_item item;
    struct msy_buf list;
    msy_buf_init(&list, &courier->node->alloc, MSY_MAILBOX_PIECE_BYTES_MAX);
    msy_buf_reset(&reader->verified.kept);
    while (!reader->again && msy_mailbox_page_next(&page, &item)) {
        if (!item.is_join && item.bytes.len > 0 && item.at.seq != courier->sent_at.seq) {
            (void)msy_buf_append(&list, &item.bytes, sizeof item.bytes);
        }
    }
    const meshsync_bytes *envelopes = (const void *)list.data;
    for (size_t i = list.len / sizeof *envelopes; i > 0; i--) {
        msy_parcel_push(&reader->verified, &reader->parcel, envelopes[i - 1]);
    }
    msy_buf_fini(&list);
}

/* Sets *slow if the page had an item that took further requests. */
static meshsync_status reader_take_page(struct reader *reader, bool *slow)
{
    struct msy_courier *courier = reader->courier;
    const uint64_t bytes_max = courier->order.bytes_max;
    meshsync_status status = MESHSYNC_OK;
    reader_verify_ahead(reader);
    status = reader->is_applying ? reader_commit(reader) : status;
    while (status == MESHSYNC_OK && msy_mailbox_page_next(&reader->page, &reader->item)) {
        const bool large = reader->item.bytes.len == 0;
        if (large && bytes_max > 0 && courier->in_bytes >= bytes_max) {
            status = MESHSYNC_E_END;
        } else if (!reader->again || reader->item.at.seq >= courier->ledger.at.stuck) {
            status = reader_take(reader);
        }
        *slow = *slow || large;
    }
    if (status == MESHSYNC_OK && reader->page.more && reader_hand_over(reader)) {
        return status;
    }
    if (status == MESHSYNC_E_DISK_FULL || status == MESHSYNC_E_STORE_FULL) {
        msy_buf_reset(&reader->receipts); /* The refused batch may have had their changes. */
    }
    const meshsync_status committed = reader_commit(reader); /* Keep what came before a failure. */
    return committed != MESHSYNC_OK ? committed : status;
}

/* Takes note of what the relay says about the mailbox. */
static void reader_observe(struct reader *reader)
{
    struct msy_courier *courier = reader->courier;
    const struct msy_mailbox_state *state = msy_mailbox_state(courier->client);
    struct msy_ledger_numbers *at = &courier->ledger.at;
    if (reader->page.reset) {
        msy_courier_fault(courier, MSY_FAULT_WIPED);
        msy_ledger_rewind(&courier->ledger);
    }
    if (reader->page.reset || state->run != courier->run) {
        courier->allowed = 0;
    }
    if (state->run != courier->run || state->version != courier->version) {
        courier->send.at_ms = 0; /* There may be room again. */
    }
    courier->run = state->run;
    courier->version = state->version;
    courier->ledger.envelopes = state->envelopes;
    at->quota_bytes = state->quota_bytes;
    at->stored_bytes = state->envelope_bytes + state->blob_bytes;
}

/* Fetches the waiting join requests again and judges them. This must follow a read to the end,
 * because any later envelope may withdraw a ticket, use it up or revoke its issuer. */
static meshsync_status reader_judge_requests(struct reader *reader)
{
    struct msy_courier *courier = reader->courier;
    struct msy_ledger *ledger = &courier->ledger;
    struct msy_mailbox_page *page = &reader->page;
    struct msy_mailbox_position after = {ledger->requests.after, ledger->requests.mark};
    const uint64_t last = ledger->requests.last != 0 ? ledger->requests.last : ledger->at.cursor;
    meshsync_status status = MESHSYNC_OK;
    for (bool more = true; more && status == MESHSYNC_OK; after = page->end) {
        status = msy_mailbox_read(courier->client, after, page, reader->error);
        while (status == MESHSYNC_OK && msy_mailbox_page_next(page, &reader->item)) {
            if (reader->item.is_join && reader->item.at.seq <= last) {
                status = msy_courier_admit(courier, &reader->item, reader->error);
            }
        }
        more = page->more && page->end.seq > after.seq && page->end.seq < last;
    }
    ledger->requests.waiting = status != MESHSYNC_OK || ledger->requests.deferred;
    ledger->requests.deferred = ledger->requests.deferred && status == MESHSYNC_OK;
    return status;
}

static meshsync_status reader_run(struct reader *reader, struct msy_mailbox_position after)
{
    struct msy_courier *courier = reader->courier;
    const struct msy_mailbox_page *page = &reader->page;
    const uint64_t bytes_max = courier->order.bytes_max;
    uint64_t saved_bytes = courier->in_bytes;
    meshsync_status status = MESHSYNC_OK;
    /* The first page may have waited in a buffer while the device slept. A sender must have read
     * recently, so it asks again. */
    for (bool first = true, more = true; more && status == MESHSYNC_OK; first = false) {
        status = msy_mailbox_read(courier->client, after, &reader->page, reader->error);
        if (status != MESHSYNC_OK || (page->reset && (!first || reader->again))) {
            return status != MESHSYNC_OK ? status
                                         : msy_fail(reader->error, MESHSYNC_E_PROTOCOL, "%s",
                                                    msy_fault_text(MSY_FAULT_WIPED));
        }
        reader_observe(reader);
        more = page->more || (first && page->end.seq != after.seq);
        after = page->end;
        status = reader_take_page(reader, &more);
        if (status == MESHSYNC_OK && !reader->again && !reader->is_applying) {
            courier->ledger.at.cursor = after.seq;
            courier->ledger.at.mark = after.mark;
        }
        if (status == MESHSYNC_OK && courier->in_bytes - saved_bytes > RECEIVE_SAVE_BYTES) {
            saved_bytes = courier->in_bytes;
            status = msy_courier_save(courier, reader->error);
        }
        if (status == MESHSYNC_OK && page->more && bytes_max > 0 &&
            courier->in_bytes >= bytes_max) {
            status = MESHSYNC_E_END;
        }
    }
    if (status == MESHSYNC_OK && !reader->again && !courier->only_reads &&
        courier->ledger.requests.waiting && !courier->ledger.requests.deferred) {
        status = reader_judge_requests(reader);
    }
    status = status == MESHSYNC_OK ? msy_courier_look(courier, reader->error) : status;
    return status == MESHSYNC_OK ? msy_ledger_settle(&courier->ledger, courier->view.log,
                                                     msy_mailbox_state(courier->client)->first)
                                 : status;
}

static meshsync_status receive_from(struct msy_courier *courier, struct msy_mailbox_position after,
                                    bool again, meshsync_error *error)
{
    meshsync_node *node = courier->node;
    struct reader reader = {.courier = courier, .again = again, .error = error};
    meshsync_status status =
        courier->envelope != NULL
            ? MESHSYNC_OK
            : msy_envelope_new(&node->alloc,
                               node->simulation != NULL ? node->simulation->identity
                                                        : node->identity,
                               node->keyring, &courier->envelope);
    msy_relay_view_close(&courier->view);
    msy_parcel_init(&reader.parcel, courier->view.space, courier->envelope, error);
    msy_parcel_stack_init(&reader.verified, &node->alloc);
    msy_buf_init(&reader.receipts, &node->alloc, UINT32_MAX);
    status = status == MESHSYNC_OK ? reader_run(&reader, after) : status;
    if (reader.is_applying) { /* The run has ended early. */
        const meshsync_status committed = reader_commit(&reader);
        status = committed != MESHSYNC_OK ? committed : status;
    }
    msy_relay_view_close(&courier->view);
    msy_buf_fini(&reader.receipts);
    msy_parcel_stack_fini(&reader.verified);
    msy_parcel_fini(&reader.parcel);
    return status;
}

meshsync_status msy_courier_receive(struct msy_courier *courier, meshsync_error *error)
{
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    return receive_from(courier, (struct msy_mailbox_position){at->cursor, at->mark}, false, error);
}

meshsync_status msy_courier_reread(struct msy_courier *courier, meshsync_error *error)
{
    return receive_from(courier, (struct msy_mailbox_position){0, 0}, true, error);
}
