/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the changes and the note of an envelope from one view, and books its receipt. */
#include "courier/send.h"

#include "courier/admission.h"
#include "courier/blob_secret.h"
#include "courier/compression.h"
#include "courier/upload.h"

/* In an envelope with more changes, the size of the note does not matter. */
enum { SENDER_RUN_CHANGES_MAX = 16 };

struct sender {
    struct msy_courier *courier;
    struct msy_note note;
    uint8_t proof[MSY_NOTE_PROOF_BYTES];
    struct msy_buf encoded, tags;
    size_t asked; /* The new value of courier->asked.handled. */
    uint8_t decompressors[MSY_COMPRESSION_BITS_BYTES];
    int level;
    meshsync_error *error;
};

bool msy_courier_has_extras(const struct msy_courier *courier)
{
    const struct msy_relay_view *view = &courier->view;
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    return (view->seals != 0 && view->seals != at->seals) || courier->wanted.len > 0 ||
           !courier->ledger.secret_is_shared || courier->greets ||
           msy_compression_is_unannounced(courier) ||
           courier->asked.handled < courier->asked.ids.len ||
           (view->tags.len > 0 && msy_note_requests(msy_buf_bytes(&view->tags)) != at->tags);
}

/* Adds the stream's next change to `tips`. `unsigned_tips` has those that only a later change of
 * their actor authenticates. */
static meshsync_status sender_take(struct msy_stream *stream, struct msy_store_txn *txn,
                                   struct msy_change_header *header, struct msy_vector *tips,
                                   struct msy_vector *unsigned_tips, uint64_t *bytes)
{
    struct msy_tip tip = {.actor = stream->segments[0].actor, .seq = stream->segments[0].next_seq};
    struct msy_record record;
    meshsync_bytes header_bytes, body;
    const uint8_t *signature = NULL;
    uint64_t lsn = 0;
    meshsync_status status = msy_stream_peek(stream, txn, &lsn, &record);
    if (status != MESHSYNC_OK || msy_record_lacks_ops(&record)) {
        return status == MESHSYNC_OK ? MESHSYNC_E_FORGOTTEN : status;
    }
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    *bytes += record.change.len;
    status = msy_change_parse_header(record.change, header, &header_bytes, &signature, &body);
    msy_vector_drop(unsigned_tips, &tip.actor);
    status =
        status == MESHSYNC_OK && signature == NULL ? msy_vector_raise(unsigned_tips, &tip) : status;
    status = status == MESHSYNC_OK ? msy_vector_raise(tips, &tip) : status;
    return status == MESHSYNC_OK ? msy_stream_advance(stream, txn) : status;
}

/* Lowers the note's tips to the first changes that use up a budget. An image cannot be split. */
static meshsync_status sender_limit(struct sender *sender, uint64_t bytes_max)
{
    const struct msy_ledger_log log = sender->courier->view.log;
    struct msy_alloc *alloc = sender->encoded.alloc;
    struct msy_note *note = &sender->note;
    struct msy_change_header *header = msy_new(alloc, sizeof *header);
    struct msy_vector tips, unsigned_tips;
    struct msy_stream stream;
    uint64_t bytes = 0;
    msy_vector_init(&tips, alloc);
    msy_vector_init(&unsigned_tips, alloc);
    msy_stream_init(&stream, alloc);
    meshsync_status status = header == NULL
                                 ? MESHSYNC_E_NO_MEMORY
                                 : msy_stream_plan(&stream, log.txn, log.space, &note->base,
                                                   note->news.tips, note->news.count);
    while (status == MESHSYNC_OK && stream.count > 0 &&
           (bytes < bytes_max || unsigned_tips.count > 0)) {
        msy_store_release(log.txn, 0);
        status = sender_take(&stream, log.txn, header, &tips, &unsigned_tips, &bytes);
    }
    status =
        status == MESHSYNC_OK && stream.count > 0 ? msy_vector_copy(&note->news, &tips) : status;
    sender->courier->slices += status == MESHSYNC_OK && stream.count > 0 ? 1 : 0;
    msy_stream_fini(&stream);
    msy_vector_fini(&unsigned_tips);
    msy_vector_fini(&tips);
    msy_free(alloc, header, sizeof *header);
    return status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Returns false if the note's list is full. */
static bool sender_list(struct sender *sender, const uint8_t *id, uint8_t kind)
{
    return sender->tags.len < (size_t)2 * MSY_NOTE_TAGS_MAX * MSY_NOTE_TAG_BYTES &&
           msy_buf_append(&sender->tags, id, MSY_TAG_ID_BYTES) == MESHSYNC_OK &&
           msy_buf_append_u8(&sender->tags, kind) == MESHSYNC_OK;
}

/* Lists this node's new requests, the requests that the envelope answers, and earlier secrets. */
static meshsync_status sender_list_tags(struct sender *sender, bool full)
{
    const struct msy_courier *courier = sender->courier;
    const meshsync_bytes own = msy_buf_bytes(&courier->view.tags);
    const size_t start = msy_buf_begin(&sender->tags);
    if (full || msy_note_requests(own) != courier->ledger.at.tags) {
        (void)msy_buf_append(&sender->tags, own.data, own.len);
    }
    for (size_t at = 0; at < courier->wanted.len; at += MSY_NOTE_TAG_BYTES) {
        (void)sender_list(sender, courier->wanted.data + at, MSY_NOTE_TAG_ANSWERED);
    }
    const bool shares =
        sender->note.secret.since != 0 && msy_mailbox_state(courier->client)->blobs > 0;
    for (size_t i = 0; shares && i < courier->ledger.earlier_count; i++) {
        (void)sender_list(sender, courier->ledger.earlier[i], MSY_NOTE_EARLIER_SECRET);
    }
    sender->asked = courier->asked.handled;
    while (sender->asked < courier->asked.ids.len &&
           sender_list(sender, courier->asked.ids.data + sender->asked, MSY_NOTE_FILE_REQUEST)) {
        sender->asked += MSY_TAG_ID_BYTES;
    }
    sender->note.tags = msy_buf_bytes(&sender->tags);
    return msy_buf_end(&sender->tags, start);
}

/* True if the changes after `from` up to `to` are this node's, and each depends only on the one
 * before it. A failure only costs a longer note. */
static bool sender_is_run(const struct sender *sender, const struct msy_tip *from,
                          const struct msy_tip *to)
{
    const struct msy_ledger_log log = sender->courier->view.log;
    struct msy_change_header *header = msy_new(sender->encoded.alloc, sizeof *header);
    bool is_run = header != NULL && to->seq - from->seq <= SENDER_RUN_CHANGES_MAX;
    for (uint64_t seq = to->seq; is_run && seq > from->seq; seq--) {
        struct msy_record record;
        meshsync_bytes header_bytes, body;
        const uint8_t *signature = NULL;
        uint64_t lsn = 0;
        msy_store_release(log.txn, 0);
        is_run = msy_history_find(log.txn, log.space, &to->actor, seq,
                                  seq == to->seq ? to->hash : header->prev, &lsn) == MESHSYNC_OK &&
                 msy_history_record(log.txn, lsn, &record) == MESHSYNC_OK &&
                 (record.flags & MSY_RECORD_LOCAL) != 0 && !msy_record_lacks_ops(&record) &&
                 msy_change_parse_header(record.change, header, &header_bytes, &signature, &body) ==
                     MESHSYNC_OK &&
                 header->heads_count == 0;
    }
    msy_free(sender->encoded.alloc, header, sizeof *header);
    return is_run;
}

/* The whole base has a tip for each member, which can outweigh the changes. */
static meshsync_status sender_write_note(struct sender *sender)
{
    struct msy_note note = sender->note;
    const struct msy_tip *from =
        note.news.count == 1 ? msy_vector_get(&note.base, &note.news.tips[0].actor) : NULL;
    if (from != NULL && sender_is_run(sender, from, &note.news.tips[0])) {
        note.base.tips += from - note.base.tips;
        note.base.count = 1;
    }
    return msy_note_write(&note, &sender->encoded);
}

static meshsync_status sender_describe(struct sender *sender, const struct msy_vector *base)
{
    const struct msy_courier *courier = sender->courier;
    const struct msy_relay_view *view = &courier->view;
    const uint64_t day_bytes = courier->quota.bytes_per_day;
    struct msy_note *note = &sender->note;
    note->mailbox = msy_get_be64(courier->ledger.place.id);
    note->read = courier->unstored.is_on ? courier->unstored.after.seq : courier->ledger.at.cursor;
    note->erasures = view->erasures;
    note->seals = view->seals;
    meshsync_status status = msy_vector_copy(&note->base, base);
    msy_blob_secret_offer(sender->courier, note);
    sender->level = msy_compression_offer(sender->courier, sender->decompressors);
    if (note->secret.since != 0 || msy_compression_is_unannounced(courier)) {
        note->secret = courier->ledger.secret; /* Release 0.3 ignores only what follows a secret. */
        note->decompressors = msy_bytes(sender->decompressors, (view->recipients.len / 32 + 7) / 8);
    }
    if (status == MESHSYNC_OK) {
        status = msy_ledger_lacks(base, view->log, &view->tips, &note->news);
    }
    if (status == MESHSYNC_OK && base->count > 0 &&
        (courier->order.bytes_max > 0 || day_bytes > 0)) {
        status = sender_limit(sender,
                              courier->order.bytes_max > 0 ? courier->order.bytes_max : day_bytes);
    }
    if (status == MESHSYNC_OK && base->count == 0) {
        note->proof = sender->proof;
        status = msy_courier_prove(courier, courier->node->id, sender->proof);
    }
    status = status == MESHSYNC_OK ? sender_list_tags(sender, base->count == 0) : status;
    return status == MESHSYNC_OK ? sender_write_note(sender) : status;
}

static meshsync_status sender_upload(struct sender *sender, bool full, struct msy_receipt *receipt)
{
    struct msy_courier *courier = sender->courier;
    const struct msy_relay_view *view = &courier->view;
    const struct msy_ledger_numbers *at = &courier->ledger.at;
    const struct msy_parcel_plan plan = {
        .excerpt = {view->log.txn, view->log.space, &sender->note.base, &sender->note.news,
                    msy_buf_bytes(&courier->wanted), full || view->seals != at->seals},
        .recipients = msy_buf_bytes(&view->recipients),
        .note = msy_buf_bytes(&sender->encoded),
        .signs_preface = full,
        .level = sender->level};
    /* An envelope that this node could not open or store may have the only copy of a change. */
    const bool spares = courier->unstored.is_on ||
                        (at->unread != 0 && at->root == 0 && view->erasures <= at->root_erasures &&
                         at->stored_bytes < at->quota_bytes / 2);
    const bool replaces = full && !spares && view->admin &&
                          msy_mailbox_state(courier->client)->role == MSY_MAILBOX_ADMIN;
    return msy_upload_begin(
        courier, &plan,
        replaces ? msy_ledger_first_kept(&courier->ledger, courier->node->id, &sender->note) : 0,
        receipt, sender->error);
}

static meshsync_status sender_book(struct msy_courier *courier, const struct msy_receipt *receipt,
                                   meshsync_error *error)
{
    msy_buf_reset(&courier->sent);
    courier->sent_at = receipt->at;
    const meshsync_status status = msy_receipt_add(&courier->sent, receipt);
    /* If other items came first, the reader books the receipt after them. */
    return status == MESHSYNC_OK && receipt->at.seq == courier->ledger.at.cursor + 1
               ? msy_receipts_book(courier, &courier->sent, error)
               : status;
}

meshsync_status msy_courier_resume(struct msy_courier *courier, meshsync_error *error)
{
    struct msy_receipt receipt = {.bytes = 0};
    struct msy_parcel parcel;
    if (courier->has_no_files) {
        return MESHSYNC_E_END;
    }
    msy_parcel_init(&parcel, courier->view.space, courier->envelope, error);
    meshsync_status status = msy_upload_resume(courier, &parcel, &receipt, error);
    status = status == MESHSYNC_OK && receipt.at.seq != 0 ? sender_book(courier, &receipt, error)
                                                          : status;
    msy_parcel_fini(&parcel);
    return status;
}

meshsync_status msy_courier_send(struct msy_courier *courier, const struct msy_vector *base,
                                 meshsync_error *error)
{
    struct msy_alloc *alloc = &courier->node->alloc;
    struct sender sender = {.courier = courier, .error = error};
    struct msy_receipt receipt = {.bytes = 0};
    msy_note_init(&sender.note, alloc);
    msy_buf_init(&sender.encoded, alloc, MSY_PARCEL_NOTE_BYTES_MAX);
    msy_buf_init(&sender.tags, alloc, MSY_PARCEL_NOTE_BYTES_MAX);
    meshsync_status status = sender_describe(&sender, base);
    status = status == MESHSYNC_OK ? sender_upload(&sender, base->count == 0, &receipt) : status;
    if (status == MESHSYNC_OK && receipt.at.seq != 0) {
        courier->asked.handled = sender.asked;
        courier->greets = false;
        status = sender_book(courier, &receipt, error);
    }
    msy_buf_fini(&sender.tags);
    msy_buf_fini(&sender.encoded);
    msy_note_fini(&sender.note);
    return status;
}
