/* SPDX-License-Identifier: Apache-2.0 */
/* Writes bundle files from the log. bundle.h describes the layout. */
#include "archive/bundle.h"

#include "archive/bundle_catch_up.h"
#include "archive/bundle_claim.h"
#include "archive/bundle_compress.h"
#include "archive/bundle_crypt.h"
#include "archive/bundle_tags.h"
#include "node/snapshot.h"
#include "secure/crypto.h"
#include "state/state.h"
#include "wire/change_trim.h"
#include "wire/message_snapshot.h"

/* Target size of one CHANGES or IMAGE message in a bundle, in bytes. */
#define MSY_BUNDLE_MESSAGE_BYTES_GOOD (256u << 10)
/* Maximum number of entries that bundle_expand() adds to a bundle's version vector. */
#define MSY_BUNDLE_EPOCHS_MAX 4096u

/* Reads a stream to its end, because its writer may be the one who waits for the reply. */
static meshsync_status bundle_skip_tail(struct msy_bundle *base)
{
    size_t len = MSY_BUNDLE_MESSAGE_BYTES_GOOD;
    meshsync_status status = msy_buf_reserve(&base->buf, len);
    while (status == MESHSYNC_OK && len > 0) {
        status = msy_file_read_tail(&base->file, base->buf.data, &len, 0, base->error);
    }
    return status;
}

/* Reads the version vector and tag requests of the bundle at path, which must belong to the
 * space. */
static meshsync_status bundle_base(struct msy_bundle *base, const char *path,
                                   const meshsync_space *space)
{
    uint8_t type = 0;
    meshsync_bytes content = {NULL, 0};
    struct msy_tips tips;
    struct msy_tip tip;
    base->file.label = "the base";
    meshsync_status status = msy_bundle_open(base, space->node, path);
    if (status == MESHSYNC_OK &&
        memcmp(base->info.space, space->id, sizeof base->info.space) != 0) {
        status = msy_fail(base->error, MESHSYNC_E_INVALID, "the base belongs to another space");
    }
    if (status == MESHSYNC_OK && base->file.has_tail && base->file.is_stream) {
        status = bundle_skip_tail(base);
    }
    while (status == MESHSYNC_OK) {
        status = msy_bundle_next(base, &type, &content);
        if (status == MESHSYNC_OK && type == MSY_MESSAGE_TAG) {
            status = msy_bundle_note_tag_request(base, content);
            continue;
        }
        if (status != MESHSYNC_OK || type != MSY_MESSAGE_VECTOR) {
            break; /* These messages are at the start of the file. */
        }
        if (!msy_message_get_tips(content, &tips)) {
            return msy_bundle_malformed(base);
        }
        while (status == MESHSYNC_OK && msy_tips_next(&tips, &tip)) {
            status = msy_vector_raise(&base->vector, &tip);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* ---- Writing ---- */

static meshsync_status bundle_put_vector(struct msy_bundle *bundle)
{
    const struct msy_vector *vector = &bundle->vector;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t at = 0; at < vector->count && status == MESHSYNC_OK;) {
        uint32_t left = vector->count - at;
        uint32_t n = left < MSY_MESSAGE_TIPS_MAX ? left : (uint32_t)MSY_MESSAGE_TIPS_MAX;
        status = msy_message_put_tips(&bundle->buf, MSY_MESSAGE_VECTOR, BUNDLE_CHANNEL,
                                      n < left ? 1 : 0, vector->tips + at, n);
        if (status == MESHSYNC_OK) {
            status = msy_bundle_flush(bundle);
        }
        at += n;
    }
    return status;
}

/* Checks that the change in a log record matches the record's hash. */
static meshsync_status bundle_verify(struct msy_bundle *bundle, const struct msy_record *record)
{
    if (bundle->change == NULL) {
        bundle->change = (struct msy_change *)msy_new(bundle->alloc, sizeof *bundle->change);
        if (bundle->change == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_change_init(bundle->change, bundle->alloc);
    }
    meshsync_status status = msy_change_parse(bundle->change, record->change, NULL);
    if (status == MESHSYNC_OK) {
        status =
            msy_change_check(&msy_hasher_default, bundle->change, record->hash, &bundle->hashes);
    }
    return status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY ? status
                                                                   : MESHSYNC_E_STORE_CORRUPT;
}

/* Fills `out` with the verified change minus its erased values, or empties it if there are none. */
static meshsync_status bundle_redact(struct msy_bundle *bundle, struct msy_erasure_mask *mask,
                                     struct msy_store_txn *txn, struct msy_buf *out)
{
    const struct msy_change *change = bundle->change;
    const struct msy_tip origin = {.actor = change->header.actor, .seq = change->header.seq};
    uint8_t *forms = msy_new(bundle->alloc, change->ops_count + 1);
    meshsync_status status = forms != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    bool has_erased = false;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        bool is_erased = false;
        if (op->kind == MSY_OP_VALUE) {
            status = msy_erasure_mask_covers(mask, txn, change->collections[op->collection],
                                             op->path, &origin, &is_erased);
        }
        forms[i] = is_erased ? (uint8_t)MSY_OP_REDACTED : (uint8_t)op->form;
        has_erased = has_erased || is_erased;
    }
    msy_buf_reset(out);
    if (status == MESHSYNC_OK && has_erased) {
        status = msy_change_trim(&msy_hasher_default, change, forms, out);
    }
    msy_free(bundle->alloc, forms, change->ops_count + 1);
    return status;
}

/* Appends one CHANGES message to the bundle's buffer. The message holds about
 * MSY_BUNDLE_MESSAGE_BYTES_GOOD bytes of changes, which are taken from `stream`. */
static meshsync_status bundle_put_message(struct msy_bundle *bundle, struct msy_stream *stream,
                                          struct msy_store_txn *txn)
{
    uint64_t lsn = 0;
    struct msy_record record;
    struct msy_erasure_filter erasures = {.mask = NULL};
    struct msy_buf redacted;
    msy_buf_init(&redacted, bundle->alloc, MSY_MESSAGE_BYTES_MAX);
    meshsync_status status =
        msy_message_begin_changes(&bundle->buf, BUNDLE_CHANNEL, MSY_CHANGES_DURABLE);
    /* A member needs the values of an unfinished erasure, which a revocation can still cancel. */
    if (status == MESHSYNC_OK && bundle->job != NULL &&
        bundle->job->secrecy == MESHSYNC_ARCHIVE_AUDIT) {
        status = msy_erasure_filter_update(&erasures, bundle->alloc, txn, stream->space);
    }
    while (status == MESHSYNC_OK && stream->count > 0 &&
           bundle->buf.len < MSY_BUNDLE_MESSAGE_BYTES_GOOD) {
        status = msy_stream_peek(stream, txn, &lsn, &record);
        if (status == MESHSYNC_OK && msy_record_lacks_ops(&record)) {
            status = MESHSYNC_E_FORGOTTEN;
        }
        /* A checksum was compared when the record was read. */
        if (status == MESHSYNC_OK && (!msy_record_has_checksum(&record) || erasures.mask != NULL)) {
            status = bundle_verify(bundle, &record);
        }
        if (status == MESHSYNC_OK && erasures.mask != NULL) {
            status = bundle_redact(bundle, erasures.mask, txn, &redacted);
        }
        if (status == MESHSYNC_OK && !msy_record_full(&record)) {
            struct msy_space_row_descriptor row;
            status = msy_space_descriptor(txn, record.space, &row);
            status = status == MESHSYNC_OK ? msy_unproven_check(txn, row.id, lsn) : status;
            msy_wipe(&row, sizeof row);
        }
        if (status == MESHSYNC_OK) {
            status = msy_message_put_change(
                &bundle->buf, 0, redacted.len > 0 ? msy_buf_bytes(&redacted) : record.change);
        }
        if (status == MESHSYNC_OK) {
            bundle->info.changes += 1;
            bundle->info.redacted += msy_record_full(&record) && redacted.len == 0 ? 0 : 1;
            status = msy_stream_advance(stream, txn);
        }
    }
    msy_buf_fini(&redacted);
    msy_erasure_mask_free(erasures.mask);
    return status;
}

static meshsync_status bundle_unreadable(const struct msy_bundle *bundle, meshsync_status status)
{
    if (status == MESHSYNC_E_BUSY) {
        return msy_fail(bundle->error, status, MSY_UNPROVEN_MESSAGE);
    }
    return status == MESHSYNC_E_FORGOTTEN
               ? msy_fail(bundle->error, status,
                          "the receiver lacks changes that were compacted here, and no signed "
                          "snapshot covers them yet: compact the space again, or use a base that "
                          "includes these changes")
               : msy_fail(bundle->error, status, "the log cannot be read: %s",
                          meshsync_strerror(status));
}

/* Plans the changes that the receiver lacks. Sets *complete to false if some of them are discarded
 * or have lost ops. */
static meshsync_status bundle_plan(const struct msy_bundle *bundle, struct msy_stream *stream,
                                   struct msy_store_txn *txn, const struct msy_vector *theirs,
                                   bool *complete)
{
    struct msy_watermark watermark = {.past = 0};
    struct msy_stream probe;
    msy_stream_init(&probe, bundle->alloc);
    meshsync_status status = msy_stream_plan(stream, txn, stream->space, theirs,
                                             bundle->vector.tips, bundle->vector.count);
    status = status == MESHSYNC_OK ? msy_watermark_read(txn, stream->space, &watermark) : status;
    status = status == MESHSYNC_OK ? msy_stream_copy(&probe, stream) : status;
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK && probe.count > 0 &&
           probe.segments[0].next_lsn < watermark.past) {
        msy_store_release(txn, mark);
        struct msy_record record;
        status = msy_history_record_raw(txn, probe.segments[0].next_lsn, &record);
        if (status == MESHSYNC_OK) {
            status = msy_record_lacks_ops(&record) ? MESHSYNC_E_FORGOTTEN
                                                   : msy_stream_advance(&probe, txn);
        }
    }
    msy_stream_fini(&probe);
    *complete = status != MESHSYNC_E_FORGOTTEN;
    status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    return *complete ? status : MESHSYNC_OK;
}

/* Writes the message in bundle->buf, if `status` says that it was built. */
static meshsync_status bundle_emit(struct msy_bundle *bundle, meshsync_status status)
{
    return status == MESHSYNC_OK ? msy_bundle_flush(bundle) : bundle_unreadable(bundle, status);
}

static meshsync_status bundle_put_image(struct msy_bundle *bundle, const struct msy_pins *pins,
                                        const struct msy_cert *cert)
{
    struct msy_image_position position = {.len = 0};
    struct msy_buf rows;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&rows, bundle->alloc, MSY_MESSAGE_BYTES_MAX);
    const uint32_t mark = msy_store_mark(pins->txn);
    while (status == MESHSYNC_OK && !msy_image_at_end(&position)) {
        msy_store_release(pins->txn, mark);
        const struct msy_image_position after = position;
        msy_buf_reset(&rows);
        status = msy_image_read(pins->txn, pins->space, cert->digest, &position,
                                MSY_BUNDLE_MESSAGE_BYTES_GOOD, &rows);
        const struct msy_image_message message = {
            .status = msy_image_at_end(&position) ? MSY_IMAGE_STATUS_LAST : MSY_IMAGE_STATUS_MORE,
            .after = msy_bytes(after.key, after.len),
            .rows = msy_buf_bytes(&rows)};
        status = bundle_emit(
            bundle, status == MESHSYNC_OK ? msy_message_put_image(&bundle->buf, &message) : status);
    }
    msy_buf_fini(&rows);
    bundle->info.snapshots += 1;
    return status;
}

/* Sets *lacks if `theirs` does not cover a snapshot's cut, and then adds that cut to `after`. */
static meshsync_status bundle_lacks_cut(const struct msy_pins *pins, const struct msy_cert *cert,
                                        const struct msy_vector *theirs, struct msy_vector *after,
                                        bool *lacks)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < msy_cert_tips_count(cert) && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = msy_cert_tip(cert, i);
        bool covers = false;
        status = msy_history_resolve_tip(pins->txn, pins->space, &tip);
        if (status == MESHSYNC_OK) {
            status =
                msy_history_covers(pins->txn, pins->space, theirs, &tip.actor, tip.seq, &covers);
        }
        *lacks = *lacks || !covers;
        status = status == MESHSYNC_OK && !covers ? msy_vector_raise(after, &tip) : status;
    }
    return status;
}

/* Writes the certificate of each held snapshot. If `after` is not NULL, also writes the images that
 * `theirs` does not cover, and adds their cuts to `after`. */
static meshsync_status bundle_put_snapshots(struct msy_bundle *bundle, struct msy_pins pins,
                                            const struct msy_vector *theirs,
                                            struct msy_vector *after)
{
    for (;;) {
        struct msy_slot slot;
        bool skips = true;
        bool lacks = false;
        meshsync_status status = msy_pins_next_slot(&pins, &slot);
        if (status == MESHSYNC_OK && msy_slot_seals(&slot)) {
            status = msy_seal_contained(pins.txn, pins.space, &slot.cert, pins.slot, &skips);
        }
        if (status == MESHSYNC_OK && !skips && after != NULL) {
            status = bundle_lacks_cut(&pins, &slot.cert, theirs, after, &lacks);
        }
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? MESHSYNC_OK : bundle_unreadable(bundle, status);
        }
        const struct msy_snapshot_message message = {.certificate = slot.cert.bytes};
        status =
            skips ? status : bundle_emit(bundle, msy_message_put_snapshot(&bundle->buf, &message));
        status =
            status == MESHSYNC_OK && lacks ? bundle_put_image(bundle, &pins, &slot.cert) : status;
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
}

/*
 * Adds each device's earlier epochs (runs of consecutively numbered changes) to the version vector,
 * newest first. The vector normally lists only a device's latest epoch, and the earlier epochs are
 * understood to be included. But a receiver that lacks the latest epoch cannot tell which epochs
 * preceded it. At most MSY_BUNDLE_EPOCHS_MAX epochs are added. If some are left out, the receiver's
 * reply merely contains some unnecessary changes.
 */
static meshsync_status bundle_expand(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                     uint32_t space)
{
    struct msy_vector *vector = &bundle->vector;
    struct msy_alloc *alloc = bundle->file.alloc;
    const uint32_t cap = vector->count + MSY_BUNDLE_EPOCHS_MAX;
    struct msy_tip *queue = (struct msy_tip *)msy_new_array(alloc, cap, sizeof *queue);
    uint32_t count = vector->count;
    meshsync_status status = queue == NULL ? MESHSYNC_E_NO_MEMORY : MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        queue[i] = vector->tips[i];
    }
    for (uint32_t i = 0; i < count && count < cap && status == MESHSYNC_OK; i++) {
        struct msy_epoch epoch;
        status = msy_history_epoch(txn, space, &queue[i].actor, &epoch);
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            continue;
        }
        const struct msy_tip *known = msy_vector_get(vector, &epoch.predecessor.actor);
        if (known == NULL || known->seq < epoch.predecessor.seq) {
            queue[count] = epoch.predecessor;
            count += 1;
            status = msy_vector_raise(vector, &epoch.predecessor);
        }
    }
    msy_free(alloc, queue, cap * sizeof *queue);
    return status;
}

/* Writes the planned changes, or those that follow `after` if it is not NULL. */
static meshsync_status bundle_put_changes(struct msy_bundle *bundle, struct msy_stream *stream,
                                          struct msy_store_txn *txn, const struct msy_vector *after)
{
    meshsync_status status = MESHSYNC_OK;
    if (after != NULL) { /* Only the changes after the images remain. */
        msy_stream_fini(stream);
        stream->gaps = MSY_GAPS_SKIP;
        struct msy_vector now; /* Unlike bundle->vector, it has only the tips. */
        msy_vector_init(&now, bundle->alloc);
        status = msy_history_vector(txn, stream->space, &now);
        if (status == MESHSYNC_OK) {
            status = msy_stream_plan(stream, txn, stream->space, after, now.tips, now.count);
        }
        msy_vector_fini(&now);
        status = status == MESHSYNC_OK ? status : bundle_unreadable(bundle, status);
    }
    const uint32_t mark = msy_store_mark(txn);
    while (status == MESHSYNC_OK && stream->count > 0) {
        msy_store_release(txn, mark);
        status = bundle_emit(bundle, bundle_put_message(bundle, stream, txn));
    }
    return status;
}

/* Writes the vector, and everything that a receiver with the vector `theirs` lacks. If `theirs` is
 * NULL, writes only the vector. */
static meshsync_status bundle_put_all(struct msy_bundle *bundle, struct msy_stream *stream,
                                      struct msy_store_txn *txn, struct msy_vector *theirs,
                                      struct msy_vector *after)
{
    const struct msy_pins pins = {.txn = txn, .space = stream->space};
    bool complete = true;
    meshsync_status status = msy_history_vector(txn, pins.space, &bundle->vector);
    if (status == MESHSYNC_OK && theirs != NULL) {
        status = msy_history_resolve_vector(txn, pins.space, theirs);
        status = status == MESHSYNC_OK ? msy_vector_copy(after, theirs) : status;
        status =
            status == MESHSYNC_OK ? bundle_plan(bundle, stream, txn, theirs, &complete) : status;
    }
    status = status == MESHSYNC_OK ? bundle_expand(bundle, txn, pins.space) : status;
    if (status != MESHSYNC_OK) {
        return msy_fail(bundle->error, status, "cannot plan the bundle: %s",
                        meshsync_strerror(status));
    }
    status = bundle_put_vector(bundle);
    status = status == MESHSYNC_OK ? msy_bundle_put_tag_requests(bundle, txn, pins.space) : status;
    if (status == MESHSYNC_OK) {
        status = msy_bundle_put_claim(bundle, txn, pins.space);
        status =
            status != MESHSYNC_OK || bundle->buf.len > 0 ? bundle_emit(bundle, status) : status;
    }
    if (status == MESHSYNC_OK) {
        const meshsync_bytes missing = bundle->job->missing;
        status =
            msy_file_write(&bundle->file, missing.data, missing.len, bundle->at, bundle->error);
        bundle->at += missing.len;
    }
    if (status == MESHSYNC_OK && theirs != NULL) {
        status = bundle_put_snapshots(bundle, pins, theirs, complete ? NULL : after);
    }
    return status == MESHSYNC_OK ? bundle_put_changes(bundle, stream, txn, complete ? NULL : after)
                                 : status;
}

meshsync_status msy_bundle_put_excerpt(struct msy_bundle *bundle,
                                       const struct msy_bundle_excerpt *excerpt)
{
    const struct msy_pins pins = {.txn = excerpt->txn, .space = excerpt->space};
    struct msy_bundle base;
    struct msy_stream stream;
    struct msy_vector after;
    bool complete = true;
    msy_bundle_init(&base, bundle->alloc, bundle->error);
    msy_stream_init(&stream, bundle->alloc);
    msy_vector_init(&after, bundle->alloc);
    stream.space = pins.space;
    meshsync_status status = msy_buf_append(&base.wanted, excerpt->tags.data, excerpt->tags.len);
    status = status == MESHSYNC_OK ? msy_vector_copy(&base.vector, excerpt->base) : status;
    status = status == MESHSYNC_OK ? msy_vector_copy(&after, excerpt->base) : status;
    status = status == MESHSYNC_OK ? msy_vector_copy(&bundle->vector, excerpt->tips) : status;
    if (status == MESHSYNC_OK) {
        status = bundle_plan(bundle, &stream, pins.txn, excerpt->base, &complete);
    }
    if (status == MESHSYNC_OK && (excerpt->certificates || !complete)) {
        status = bundle_put_snapshots(bundle, pins, excerpt->base, complete ? NULL : &after);
    }
    if (status == MESHSYNC_OK) {
        status = bundle_put_changes(bundle, &stream, pins.txn, complete ? NULL : &after);
    }
    status =
        status == MESHSYNC_OK ? msy_bundle_put_tags(bundle, pins.txn, pins.space, &base) : status;
    msy_vector_fini(&after);
    msy_stream_fini(&stream);
    msy_bundle_fini(&base);
    return status;
}

/* Returns the oldest layout that can hold the bundle. */
static uint32_t bundle_layout(const struct msy_bundle *bundle)
{
    if (bundle->level != 0) {
        return bundle->job->has_tail ? BUNDLE_VERSION_COMPRESSED_TAIL : BUNDLE_VERSION_COMPRESSED;
    }
    return bundle->job->has_tail        ? BUNDLE_VERSION_TAIL
           : bundle->info.snapshots > 0 ? BUNDLE_VERSION_IMAGES
                                        : BUNDLE_VERSION;
}

static meshsync_status bundle_finish(struct msy_bundle *bundle)
{
    uint8_t *header = bundle->header;
    memcpy(header, BUNDLE_MAGIC, BUNDLE_MAGIC_BYTES);
    msy_put_be32(header + BUNDLE_AT_VERSION, bundle_layout(bundle));
    header[BUNDLE_AT_HAS_FILES] = bundle->job->has_files ? 1 : 0;
    memcpy(header + BUNDLE_AT_SPACE, bundle->info.space, sizeof bundle->info.space);
    msy_put_be64(header + BUNDLE_AT_LENGTH, bundle->at - BUNDLE_HEADER_BYTES);
    msy_put_be64(header + BUNDLE_AT_CHANGES, bundle->info.changes);
    memcpy(header + BUNDLE_AT_MAKER, bundle->info.maker, sizeof bundle->info.maker);
    bundle->info.bytes = bundle->at + MSY_HASH_BYTES;
    return msy_file_seal(&bundle->file, bundle->at, bundle->error);
}

/* Reads everything in one transaction, as a backup does. Compaction could otherwise release an
 * image or discard a change while the file is being written. */
static meshsync_status bundle_fill(struct msy_bundle *bundle, meshsync_space *space,
                                   struct msy_bundle *base, struct msy_bundle_crypt *crypt)
{
    meshsync_snapshot *state = NULL;
    struct msy_stream stream;
    struct msy_vector after;
    bundle->at = BUNDLE_HEADER_BYTES;
    memcpy(bundle->info.space, space->id, sizeof bundle->info.space);
    memcpy(bundle->info.maker, space->node->id, sizeof bundle->info.maker);
    meshsync_status status = msy_snapshot_new(space, NULL, &state, bundle->error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_store_txn *txn = state->txn;
    msy_stream_init(&stream, bundle->alloc);
    msy_vector_init(&after, bundle->alloc);
    stream.space = msy_space_in(txn, space->number);
    /* Only a request says who will read the bundle. Any other base may be an old one. */
    const bool asked = base->end != 0 && msy_get_be64(base->header + BUNDLE_AT_CHANGES) == 0 &&
                       base->info.recipients == 0;
    status = msy_bundle_encrypt(crypt, bundle, space, txn, base->end != 0 ? base->info.maker : NULL,
                                asked);
    if (status == MESHSYNC_OK) {
        status = bundle_put_all(bundle, &stream, txn,
                                bundle->job->content == MSY_BUNDLE_CHANGES ? &base->vector : NULL,
                                &after);
    }
    status = status == MESHSYNC_OK ? msy_bundle_put_tags(bundle, txn, stream.space, base) : status;
    if (status == MESHSYNC_OK) {
        meshsync_digest digest = {.size = sizeof digest};
        status = msy_space_digest(txn, stream.space, &digest);
        status = status == MESHSYNC_OK ? msy_bundle_date(bundle, space, txn, base) : status;
        status = status == MESHSYNC_OK ? status : bundle_unreadable(bundle, status);
        memcpy(bundle->info.digest, digest.digest, sizeof digest.digest);
    }
    status = status == MESHSYNC_OK ? bundle->job->select(bundle->job->user, state, base) : status;
    msy_snapshot_free(state);
    msy_vector_fini(&after);
    msy_stream_fini(&stream);
    return status == MESHSYNC_OK ? bundle_finish(bundle) : status;
}

meshsync_status msy_bundle_write(meshsync_space *space, const char *path, const char *base,
                                 const struct msy_bundle_job *job, meshsync_bundle_info *info,
                                 meshsync_error *error)
{
    struct msy_bundle theirs;
    struct msy_bundle bundle;
    meshsync_status status = MESHSYNC_OK;
    if (space->local) {
        return msy_fail(error, MESHSYNC_E_STATE, "this node never shares the local space \"%s\"",
                        space->name);
    }
    msy_bundle_init(&theirs, &space->node->alloc, error);
    msy_bundle_init(&bundle, &space->node->alloc, error);
    bundle.job = job;
    bundle.level = job->compresses ? msy_bundle_level(space->node->options.compression) : 0;
    if (base != NULL) {
        status = bundle_base(&theirs, base, space);
        if (status == MESHSYNC_OK &&
            memcmp(theirs.info.maker, space->node->id, sizeof theirs.info.maker) != 0) {
            status = msy_bundle_check_maker(&theirs, space, job->secrecy == MESHSYNC_ARCHIVE_AUDIT);
        }
    }
    if (status == MESHSYNC_OK) {
        status = msy_file_create(&bundle.file, path, space->node->options.path, error);
    }
    if (status == MESHSYNC_OK) {
        struct msy_bundle_crypt crypt = {.at = 0};
        status = bundle_fill(&bundle, space, &theirs, &crypt);
        status = status == MESHSYNC_OK ? job->written(job->user, &bundle) : status;
        status = msy_bundle_encrypt_end(&crypt, &bundle, status);
        status = msy_file_finish(&bundle.file, path, status, error);
    }
    *info = bundle.info;
    msy_bundle_fini(&bundle);
    msy_bundle_fini(&theirs);
    return status;
}
