/* SPDX-License-Identifier: Apache-2.0 */
/* Writes an envelope to memory, to a file or, if the disk is full, straight to the relay. */
#include "courier/upload.h"

#include "courier/compression.h"
#include "node/envelope_file.h"
#include "presence/address_book.h"
#include "relay/partial.h"

enum {
    UPLOAD_PLAIN_BYTES_MAX = 1024, /* Fewer bytes of messages are not worth compressing. */
    UPLOAD_PIECE_BYTES_MIN = MSY_MAILBOX_INLINE_BYTES_MAX + 1, /* A relay takes no less. */
    UPLOAD_CHUNK_BYTES = 128 << 10,
    /* The file ends with the upload's id, its `replace_before` and upload_context(). */
    UPLOAD_AT_CONTEXT = 16,
    UPLOAD_TRAILER_BYTES = UPLOAD_AT_CONTEXT + MSY_HASH_BYTES
};

struct upload {
    struct msy_courier *courier;
    struct msy_relay_view now; /* Later states of the space. */
    struct msy_buf buf;        /* A small envelope, or a chunk of a large one. */
    struct msy_envelope_file file;
    uint64_t size, size_max, offset;
    uint64_t id, replace_before;
    bool overflows; /* The envelope did not fit in `size_max`, or on the disk. */
    bool may_pause;
    meshsync_error *error;
};

static void upload_init(struct upload *upload, struct msy_courier *courier, meshsync_error *error)
{
    *upload = (struct upload){.courier = courier, .file.fd = -1, .error = error};
    msy_relay_view_init(&upload->now, courier->view.space);
    upload->now.erasures_lsn = courier->view.erasures_lsn; /* It need not count them again. */
    upload->now.erasures = courier->view.erasures;
    msy_buf_init(&upload->buf, &courier->node->alloc, UINT32_MAX);
}

static void upload_discard(struct upload *upload)
{
    if (upload->file.fd >= 0) {
        (void)msy_envelope_file_remove(upload->courier->view.space, MSY_ENVELOPE_OUT);
    }
    msy_envelope_file_close(&upload->file);
}

static void upload_fini(struct upload *upload)
{
    msy_envelope_file_close(&upload->file);
    msy_buf_fini(&upload->buf);
    msy_relay_view_fini(&upload->now);
}

/* Hashes all that must be unchanged for the file to be used again. */
static void upload_context(const struct upload *upload, uint8_t hash[MSY_HASH_BYTES])
{
    struct msy_courier *courier = upload->courier;
    uint8_t bits[MSY_COMPRESSION_BITS_BYTES] = {0};
    const bool compresses = msy_compression_offer(courier, bits) != 0;
    const uint64_t flags = (courier->view.admin ? 1u : 0u) | (compresses ? 0u : 2u);
    const uint64_t values[] = {upload->id, upload->replace_before, upload->size,
                               courier->view.erasures, flags};
    uint8_t numbers[sizeof values];
    for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
        msy_put_be64(numbers + i * sizeof *values, values[i]);
    }
    const meshsync_bytes parts[] = {msy_key_name("meshsync upload 1"),
                                    msy_bytes(numbers, sizeof numbers),
                                    msy_buf_bytes(&courier->view.recipients)};
    msy_hash(hash, MSY_HASH_BYTES, parts, 3);
}

/* ---- Sending ---- */

/* Precedes each piece, because a recipient can read a partial envelope. */
static meshsync_status upload_check(struct upload *upload)
{
    const struct msy_relay_view *view = &upload->courier->view;
    const meshsync_status status = msy_relay_view_open(&upload->now, upload->error);
    msy_relay_view_close(&upload->now);
    /* The second attempt goes on, or frequent erasures would keep all changes from arriving. */
    bool holds = upload->now.erasures == view->erasures || upload->courier->started_over;
    for (size_t at = 0; at < view->recipients.len && holds; at += 32) {
        holds = msy_relay_view_may(&upload->now, view->recipients.data + at, 0);
    }
    return status == MESHSYNC_OK && !holds ? MESHSYNC_E_CONFLICT : status;
}

static meshsync_status upload_put(void *user, meshsync_bytes bytes)
{
    struct upload *upload = user;
    meshsync_status status = msy_courier_spend(upload->courier, bytes.len);
    upload->offset += bytes.len;
    if (status == MESHSYNC_OK && upload->offset > MSY_MAILBOX_INLINE_BYTES_MAX) {
        status = upload_check(upload);
    }
    return status == MESHSYNC_OK
               ? msy_mailbox_put_write(upload->courier->client, bytes, upload->error)
               : status;
}

/* Stops early at the end of a budget. */
static meshsync_status upload_put_file(struct upload *upload)
{
    struct msy_courier *courier = upload->courier;
    const uint64_t left = upload->size - upload->offset;
    const uint64_t until =
        upload->offset + (upload->may_pause ? msy_courier_allowance(courier, courier->out_bytes,
                                                                    UPLOAD_PIECE_BYTES_MIN, left)
                                            : left);
    msy_mailbox_put_seek(courier->client, upload->id, upload->offset);
    msy_buf_reset(&upload->buf);
    meshsync_status status = msy_buf_reserve(&upload->buf, UPLOAD_CHUNK_BYTES);
    while (status == MESHSYNC_OK && upload->offset < until) {
        const size_t len = until - upload->offset < UPLOAD_CHUNK_BYTES
                               ? (size_t)(until - upload->offset)
                               : UPLOAD_CHUNK_BYTES;
        status = msy_envelope_file_read(&upload->file, upload->offset, upload->buf.data, len)
                     ? upload_put(upload, msy_bytes(upload->buf.data, len))
                     : msy_fail(upload->error, MESHSYNC_E_IO,
                                "cannot read the envelope in the node's folder: check the disk");
        if (upload->may_pause && upload->size - upload->offset > UPLOAD_CHUNK_BYTES &&
            msy_quota_wait_ms(&courier->quota, msy_node_unix_ms(courier->node)) > 0) {
            break;
        }
    }
    return status;
}

/* Commits, pauses or abandons the upload. */
static meshsync_status upload_end(struct upload *upload, meshsync_status status,
                                  struct msy_receipt *receipt)
{
    struct msy_courier *courier = upload->courier;
    const struct msy_relay_view *view = &courier->view;
    const bool pauses = upload->offset < upload->size;
    *receipt = (struct msy_receipt){.kind = MSY_RECEIPT_OPENED,
                                    .bytes = upload->size,
                                    .recipients = view->recipients.data,
                                    .recipients_count = view->recipients.len / 32,
                                    .stride = 32};
    memcpy(receipt->sender, view->self, sizeof receipt->sender);
    status = status == MESHSYNC_OK ? upload_check(upload) : status;
    if (status == MESHSYNC_OK) {
        status = pauses ? msy_mailbox_put_pause(courier->client, upload->error)
                        : msy_mailbox_put_commit(courier->client, &receipt->at, upload->error);
    }
    courier->started_over = status == MESHSYNC_E_CONFLICT && upload->now.erasures != view->erasures;
    const bool is_cut = status == MESHSYNC_E_UNREACHABLE || status == MESHSYNC_E_CANCELLED;
    if (is_cut && upload->file.fd >= 0) {
        msy_mailbox_disconnect(courier->client); /* The abort must not reach the relay. */
    }
    if (status != MESHSYNC_OK) {
        msy_mailbox_put_abort(courier->client);
    }
    if (!(status == MESHSYNC_OK ? pauses : is_cut) || upload->now.erasures != view->erasures) {
        upload_discard(upload);
    }
    return status;
}

/* Asks how much of the upload the relay has. One that cannot say gets all in one attempt. */
static meshsync_status upload_locate(struct upload *upload)
{
    uint64_t arriving = 0;
    const meshsync_status status =
        msy_mailbox_uploads(upload->courier->client, &upload->buf, &arriving, upload->error);
    const struct msy_mailbox_upload *all = (const void *)upload->buf.data;
    for (size_t i = 0; i < upload->buf.len / sizeof *all; i++) {
        if (all[i].id == upload->id && all[i].size < upload->size) {
            upload->offset = all[i].size;
        }
    }
    upload->may_pause = status == MESHSYNC_OK;
    return status == MESHSYNC_E_UNSUPPORTED ? MESHSYNC_OK : status;
}

bool msy_upload_has_no_rival(struct msy_courier *courier)
{
    struct msy_buf list;
    uint64_t arriving = 0;
    msy_buf_init(&list, &courier->node->alloc, UINT32_MAX);
    bool is_alone = courier->node->simulation == NULL &&
                    msy_mailbox_uploads(courier->client, &list, &arriving, NULL) == MESHSYNC_OK &&
                    arriving == 0;
    const struct msy_mailbox_upload *all = (const void *)list.data;
    for (size_t i = 0; is_alone && i < list.len / sizeof *all; i++) {
        is_alone = all[i].id != 0 || all[i].idle_ms > MSY_MAILBOX_FOLLOW_MS_MAX;
    }
    msy_buf_fini(&list);
    return is_alone;
}

/* ---- Sealing ---- */

static meshsync_status upload_store(void *user, meshsync_bytes bytes)
{
    struct upload *upload = user;
    struct msy_courier *courier = upload->courier;
    upload->size += bytes.len;
    if (upload->size <= MSY_RELAY_WHOLE_BYTES_MAX && upload->size <= upload->size_max) {
        return msy_buf_append(&upload->buf, bytes.data, bytes.len);
    }
    bool fits = upload->size <= upload->size_max && !courier->unstored.is_on;
    if (fits && upload->file.fd < 0) {
        courier->has_no_files = false;
        fits = msy_envelope_file_open(&upload->file, courier->view.space, MSY_ENVELOPE_OUT, true) &&
               msy_envelope_file_append(&upload->file, msy_buf_bytes(&upload->buf));
    }
    upload->overflows = !fits || !msy_envelope_file_append(&upload->file, bytes);
    msy_progress_moved(&courier->node->progress); /* Sealing a large space takes long. */
    return upload->overflows                                ? MESHSYNC_E_LIMIT
           : msy_progress_closing(&courier->node->progress) ? MESHSYNC_E_CANCELLED
                                                            : MESHSYNC_OK;
}

static meshsync_status upload_write(struct upload *upload, struct msy_parcel_plan plan, int level,
                                    meshsync_status (*write)(void *user, meshsync_bytes bytes))
{
    const struct msy_courier *courier = upload->courier;
    meshsync_bundle_info info;
    plan.level = level;
    plan.io = (struct msy_envelope_io){.write = write, .user = upload};
    upload_discard(upload);
    msy_buf_reset(&upload->buf);
    upload->size = 0;
    upload->overflows = false;
    const meshsync_status status =
        msy_parcel_write(courier->view.space, courier->envelope, &plan, &info, upload->error);
    return upload->overflows ? MESHSYNC_OK : status;
}

/* Returns the size up to which an envelope stays uncompressed. On loopback, compression only saves
 * the mailbox's quota. */
static uint64_t upload_plain_max(const struct msy_courier *courier,
                                 const struct msy_parcel_plan *plan)
{
    const uint64_t bytes = UPLOAD_PLAIN_BYTES_MAX + plan->note.len +
                           plan->recipients.len / 32 * MSY_ENVELOPE_ENTRY_BYTES;
    return courier->node->options.compression == MESHSYNC_COMPRESS_AUTO &&
                   msy_mesh_address_is_local(courier->ledger.place.address)
               ? MSY_RELAY_WHOLE_BYTES_MAX
               : bytes;
}

static meshsync_status upload_seal(struct upload *upload, const struct msy_parcel_plan *plan)
{
    uint8_t trailer[UPLOAD_TRAILER_BYTES];
    upload->size_max = plan->level != 0 ? upload_plain_max(upload->courier, plan) : UINT64_MAX;
    meshsync_status status = upload_write(upload, *plan, 0, upload_store);
    if (upload->overflows && plan->level != 0) {
        upload->size_max = MSY_RELAY_WHOLE_BYTES_MAX;
        status = upload_write(upload, *plan, plan->level, upload_store);
    }
    if (upload->overflows && plan->level != 0) {
        /* A member that got the changes from a peer or a bundle can then skip the download. */
        struct msy_parcel_plan large = *plan;
        large.signs_preface = true;
        upload->size_max = UINT64_MAX;
        status = upload_write(upload, large, plan->level, upload_store);
    }
    if (status == MESHSYNC_OK && !upload->overflows && upload->file.fd >= 0) {
        upload->id = 1 + msy_courier_random(upload->courier, UINT64_MAX);
        msy_put_be64(trailer, upload->id);
        msy_put_be64(trailer + sizeof upload->id, upload->replace_before);
        upload_context(upload, trailer + UPLOAD_AT_CONTEXT);
        /* After a power failure, a valid trailer must imply a whole envelope. */
        upload->overflows =
            !msy_envelope_file_sync(&upload->file) ||
            !msy_envelope_file_append(&upload->file, msy_bytes(trailer, sizeof trailer));
    }
    return status;
}

meshsync_status msy_upload_begin(struct msy_courier *courier, const struct msy_parcel_plan *plan,
                                 uint64_t replace_before, struct msy_receipt *receipt,
                                 meshsync_error *error)
{
    const meshsync_options *options = &courier->node->options;
    struct upload upload;
    upload_init(&upload, courier, error);
    upload.replace_before = replace_before;
    meshsync_status status = upload_seal(&upload, plan);
    if (!upload.overflows) {
        msy_relay_view_close(&courier->view);
    }
    if (status == MESHSYNC_OK && upload.file.fd >= 0 &&
        (courier->order.bytes_max | options->send_day_bytes | options->send_hours) != 0) {
        status = upload_locate(&upload);
    }
    msy_mailbox_put_begin(courier->client, replace_before);
    if (status != MESHSYNC_OK) {
        upload_discard(&upload);
    } else if (upload.overflows) {
        status = upload_write(&upload, *plan, plan->level, upload_put);
        upload.size = upload.offset;
    } else {
        status = upload.file.fd >= 0 ? upload_put_file(&upload)
                                     : upload_put(&upload, msy_buf_bytes(&upload.buf));
    }
    msy_relay_view_close(&courier->view);
    status = upload_end(&upload, status, receipt);
    receipt->note = plan->note;
    upload_fini(&upload);
    return status;
}

/* ---- Resuming ---- */

static meshsync_status upload_get(void *user, uint64_t offset, void *out, size_t len)
{
    return msy_envelope_file_read(user, offset, out, len) ? MESHSYNC_OK : MESHSYNC_E_IO;
}

static bool upload_load(struct upload *upload, struct msy_parcel *parcel)
{
    uint8_t trailer[UPLOAD_TRAILER_BYTES], context[MSY_HASH_BYTES];
    struct msy_envelope_file *file = &upload->file;
    if (!msy_envelope_file_open(file, upload->courier->view.space, MSY_ENVELOPE_OUT, false) ||
        file->size < sizeof trailer ||
        !msy_envelope_file_read(file, file->size - sizeof trailer, trailer, sizeof trailer)) {
        return false;
    }
    upload->size = file->size - sizeof trailer;
    upload->id = msy_get_be64(trailer);
    upload->replace_before = msy_get_be64(trailer + sizeof upload->id);
    upload_context(upload, context);
    const struct msy_envelope_io io = {.read = upload_get, .user = file, .size = upload->size};
    return memcmp(context, trailer + UPLOAD_AT_CONTEXT, sizeof context) == 0 &&
           msy_parcel_open(parcel, io) == MESHSYNC_OK && parcel->reading.state == MSY_ENVELOPE_OPEN;
}

/* False if another member has meanwhile sent the same, or the mailbox has lost items. */
static bool upload_is_needed(const struct msy_courier *courier, meshsync_bytes encoded)
{
    const struct msy_ledger *ledger = &courier->ledger;
    struct msy_vector lacking;
    struct msy_note note;
    msy_note_init(&note, &courier->node->alloc);
    msy_vector_init(&lacking, &courier->node->alloc);
    bool is_needed = msy_note_read(encoded, &note) == MESHSYNC_OK && note.read <= ledger->at.cursor;
    if (is_needed && note.base.count == 0) {
        is_needed = ledger->at.root <= note.read;
    } else if (is_needed && note.tags.len == 0) {
        is_needed = msy_ledger_lacks(&ledger->held, courier->view.log, &note.news, &lacking) ==
                        MESHSYNC_OK &&
                    lacking.count > 0;
    }
    msy_vector_fini(&lacking);
    msy_note_fini(&note);
    return is_needed;
}

/* The envelope may replace all others, so a disk must not have damaged it while it rested. */
static bool upload_is_intact(struct msy_parcel *parcel)
{
    while (parcel->reading.state == MSY_ENVELOPE_OPEN) {
        (void)msy_envelope_next(parcel->envelope, &parcel->reading); /* The state has the result. */
    }
    return parcel->reading.state == MSY_ENVELOPE_VERIFIED;
}

meshsync_status msy_upload_resume(struct msy_courier *courier, struct msy_parcel *parcel,
                                  struct msy_receipt *receipt, meshsync_error *error)
{
    struct upload upload;
    upload_init(&upload, courier, error);
    meshsync_status status = upload_load(&upload, parcel) &&
                                     upload_is_needed(courier, parcel->note) &&
                                     upload_is_intact(parcel)
                                 ? upload_locate(&upload)
                                 : MESHSYNC_OK;
    if (status == MESHSYNC_OK && upload.offset == 0) {
        upload_discard(&upload);
        status = MESHSYNC_E_END;
    } else if (status == MESHSYNC_OK) {
        msy_relay_view_close(&courier->view);
        msy_mailbox_put_begin(courier->client, upload.replace_before);
        status = upload_end(&upload, upload_put_file(&upload), receipt);
        receipt->note = parcel->note;
    }
    upload_fini(&upload);
    return status;
}
