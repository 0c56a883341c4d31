/* SPDX-License-Identifier: Apache-2.0 */
/* Reads only the signed preface of a large envelope that has no news for this node. */
#include "storage/log_envelope.h"

#include "bucket/bucket.h"
#include "log/log.h"
#include "storage/key_rules.h"
#include "storage/spare.h"

/* The first request gets a small envelope whole, and the preface of a large one. */
enum { TAKE_FIRST_BYTES = 128 << 10 };

void msy_log_reader_init(struct msy_log_reader *reader, struct msy_storage *storage,
                         meshsync_error *error)
{
    *reader = (struct msy_log_reader){.storage = storage, .error = error};
    msy_parcel_init(&reader->parcel, storage->space, NULL, error);
    msy_note_init(&reader->note.changes, storage->alloc);
    msy_buf_init(&reader->window, storage->alloc, MSY_LOG_PART_BYTES);
}

void msy_log_reader_fini(struct msy_log_reader *reader)
{
    msy_buf_fini(&reader->window);
    msy_note_fini(&reader->note.changes);
    msy_parcel_fini(&reader->parcel);
    msy_envelope_free(reader->opener);
    msy_identity_free(reader->key);
}

static uint64_t take_size(const struct msy_known_envelope *known)
{
    return (uint64_t)msy_get_be32(known->name.number) * MSY_LOG_PART_BYTES +
           (known->name.is_head != 0 ? msy_get_be64(known->head_bytes) : MSY_LOG_PART_BYTES);
}

static meshsync_status take_download(struct msy_log_reader *reader, uint64_t offset)
{
    struct msy_log_name name = reader->known->name;
    char text[MSY_LOG_NAME_BYTES], spare[MSY_SPARE_NAME_BYTES];
    const uint32_t part = (uint32_t)(offset / MSY_LOG_PART_BYTES);
    const uint64_t within = offset % MSY_LOG_PART_BYTES, left = take_size(reader->known) - offset;
    const uint64_t most = offset == 0 ? TAKE_FIRST_BYTES : MSY_LOG_PART_BYTES - within;
    const size_t len = (size_t)(left < most ? left : most);
    name.is_head = name.is_head != 0 && part == msy_get_be32(name.number);
    msy_put_be32(name.number, part);
    msy_log_name_write(&name, text);
    reader->window_at = offset;
    const meshsync_status status =
        msy_storage_get(reader->storage, reader->reads_spare ? msy_spare_name(text, spare) : text,
                        within, len, &reader->window, reader->error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        const bool is_listed = msy_get_be64(reader->known->bytes) >= take_size(reader->known);
        reader->fault =
            part == 0 && name.is_head == 0 && !is_listed ? MSY_TAKE_ABANDONED : MSY_TAKE_VANISHED;
    } else if (status == MESHSYNC_E_STATE && (reader->known->flags & MSY_KNOWN_APPLIED) != 0 &&
               msy_bucket_is_backend(&reader->storage->backend)) {
        /* This node can replace the archived envelope. Any other must be restored, not deleted. */
        reader->fault = MSY_TAKE_DAMAGED;
    } else if (status == MESHSYNC_OK && (len == 0 || reader->window.len < len)) {
        reader->fault = MSY_TAKE_DAMAGED;
        return MESHSYNC_E_STORE_CORRUPT;
    } else if (status == MESHSYNC_OK && offset > 0) {
        msy_progress_moved(&reader->storage->space->node->progress);
    }
    return status;
}

static meshsync_status take_bytes(void *user, uint64_t offset, void *out, size_t len)
{
    struct msy_log_reader *reader = user;
    for (size_t done = 0; done < len;) {
        const uint64_t at = offset + done;
        if (at < reader->window_at || at - reader->window_at >= reader->window.len) {
            const meshsync_status status = take_download(reader, at);
            if (status != MESHSYNC_OK) {
                return status;
            }
        }
        const size_t start = (size_t)(at - reader->window_at), left = reader->window.len - start;
        const size_t n = len - done < left ? len - done : left;
        memcpy((uint8_t *)out + done, reader->window.data + start, n);
        done += n;
    }
    return MESHSYNC_OK;
}

static meshsync_status take_use_key(struct msy_log_reader *reader, const struct msy_known_key *key)
{
    msy_envelope_free(reader->opener);
    msy_identity_free(reader->key);
    reader->opener = NULL;
    reader->key = NULL;
    meshsync_status status = msy_identity_new(key->record.seed, &reader->key, reader->error);
    if (status == MESHSYNC_OK) {
        status = msy_envelope_new(reader->storage->alloc, reader->key, NULL, &reader->opener);
    }
    reader->parcel.envelope = reader->opener;
    return status;
}

/* True if a key object names the key. Any other unknown key is damage. */
static bool take_key_exists(const struct msy_storage_state *state, meshsync_bytes prefix)
{
    for (struct msy_grant_cursor at = {0}; msy_grant_next(&state->ledger.grants, &at);) {
        for (size_t i = 0; i < at.manifest.key_ids.len; i += MSY_STORAGE_KEY_ID_BYTES) {
            if (memcmp(at.manifest.key_ids.data + i, prefix.data, prefix.len) == 0) {
                return true;
            }
        }
    }
    return false;
}

/* Leaves reading->note empty unless the preface is authentic. */
static meshsync_status take_open(struct msy_log_reader *reader, struct msy_log_reading *reading)
{
    const struct msy_storage_state *state = reader->storage->state;
    const struct msy_envelope_io io = {
        .read = take_bytes, .user = reader, .size = take_size(reader->known)};
    struct msy_parcel *parcel = &reader->parcel;
    uint8_t proof[MSY_NOTE_PROOF_BYTES];
    meshsync_status status = reader->opener == NULL
                                 ? take_use_key(reader, (const void *)state->ledger.keys.data)
                                 : MESHSYNC_OK;
    status = status == MESHSYNC_OK ? msy_parcel_open(parcel, io) : status;
    if (status != MESHSYNC_OK || parcel->reading.entries_count == 0) {
        return status;
    }
    memcpy(reading->sender, parcel->reading.sender, sizeof reading->sender);
    if (parcel->reading.state == MSY_ENVELOPE_FOREIGN) {
        const meshsync_bytes prefix = {parcel->reading.entries, 8};
        const struct msy_known_key *key = msy_keys_find(&state->ledger, prefix);
        if (key == NULL) {
            reading->result = take_key_exists(state, prefix) ? MSY_TAKE_LOCKED : MSY_TAKE_DAMAGED;
            reading->may_have_news = true; /* It may be intact, and its key object lost. */
            return status;
        }
        status = take_use_key(reader, key);
        status = status == MESHSYNC_OK ? msy_parcel_open(parcel, io) : status;
    }
    if (status != MESHSYNC_OK || !parcel->signed_preface) {
        return status;
    }
    msy_sender_proof(state->row.discovery, reading->sender, proof);
    status = msy_log_note_read(parcel->note, &reader->note);
    if (status == MESHSYNC_OK && msy_secret_equal(proof, reader->note.proof, sizeof proof)) {
        status = msy_buf_append(&reading->note, parcel->note.data, parcel->note.len);
    }
    /* A later release may have written a signed note that this one cannot parse. */
    reading->may_have_news = status != MESHSYNC_OK || reading->note.len > 0;
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

/* Sets *trusts if the sender's redactions may be applied (rule 7, see key_rules.h). The view must
 * be open. */
static meshsync_status take_trusts(const struct msy_log_reader *reader, const uint8_t sender[32],
                                   bool *trusts)
{
    const struct msy_relay_view *view = &reader->storage->state->view;
    *trusts = msy_relay_view_may(view, sender, MSY_RELAY_REDACTS);
    return !*trusts && (view->joining || view->incomplete) && reader->note.changes.base.count == 0
               ? msy_relay_view_is_unrevoked(view, sender, trusts)
               : MESHSYNC_OK;
}

static meshsync_status take_apply(struct msy_log_reader *reader, struct msy_log_reading *reading,
                                  bool trusts)
{
    const meshsync_space *space = reader->storage->space;
    struct msy_bundle *bundle = &reader->parcel.bundle;
    struct msy_work *batch = NULL;
    meshsync_status status = msy_bundle_apply_excerpt(bundle, space, trusts, &batch);
    status = status == MESHSYNC_OK ? msy_bundle_submit(bundle, space, &batch) : status;
    reading->has_redactions = bundle->info.redacted > 0;
    if (status == MESHSYNC_OK && !trusts && reading->has_redactions) {
        status = msy_bundle_may_redact(bundle, space, reading->sender, &trusts);
        status = status == MESHSYNC_OK && trusts
                     ? msy_bundle_apply_excerpt(bundle, space, true, &batch)
                     : status;
        status = status == MESHSYNC_OK ? msy_bundle_submit(bundle, space, &batch) : status;
    }
    if (batch != NULL) {
        batch->release(batch);
    }
    return status;
}

static meshsync_status take_rest(struct msy_log_reader *reader, struct msy_log_reading *reading)
{
    struct msy_storage *storage = reader->storage;
    struct msy_relay_view *view = &storage->state->view;
    const struct msy_note *note = &reader->note.changes;
    bool has_base = false, has_news = false, trusts = false;
    meshsync_status status = msy_relay_view_open(view, reader->error);
    status = status == MESHSYNC_OK ? msy_ledger_log_has(view->log, &note->base, &has_base) : status;
    status = status == MESHSYNC_OK ? msy_ledger_log_has(view->log, &note->news, &has_news) : status;
    status = status == MESHSYNC_OK ? take_trusts(reader, reading->sender, &trusts) : status;
    /* Another copy of a change may have the values that arrived redacted. */
    const bool has_values =
        status == MESHSYNC_OK &&
        msy_unproven_check(view->log.txn, storage->space->id, UINT64_MAX) == MESHSYNC_OK;
    /* A tag that the replica is still trying to compute may need the data in this envelope. */
    const bool awaits_tags =
        status == MESHSYNC_OK && msy_tag_any_awaited(view->log.txn, view->log.space);
    msy_relay_view_close(view);
    reading->may_have_news = !has_base || !has_news;
    if (status != MESHSYNC_OK || reader->known->name.is_head == 0 || !has_base) {
        reading->result = reader->known->name.is_head != 0 ? MSY_TAKE_BASELESS
                          : has_news && has_base           ? MSY_TAKE_ABANDONED
                                                           : MSY_TAKE_UNFINISHED;
        return status;
    }
    const uint64_t size = take_size(reader->known);
    const bool skips = has_news && has_values && (note->seals == view->seals || note->seals == 0) &&
                       view->tags.len == 0 && !awaits_tags && (note->erasures == 0 || trusts);
    /* A changed size shows damage without a download. */
    if (!skips || msy_storage_has_flag(storage, MESHSYNC_STORAGE_REPAIR) ||
        size <= TAKE_FIRST_BYTES || size != msy_get_be64(reader->known->bytes) ||
        (reader->known->flags & MSY_KNOWN_DAMAGED) != 0) {
        status = msy_parcel_verify(&reader->parcel);
        if (status != MESHSYNC_OK || reader->parcel.reading.state != MSY_ENVELOPE_VERIFIED) {
            return status;
        }
    }
    if (!skips) {
        const bool had_news = has_news;
        status = take_apply(reader, reading, trusts);
        if (msy_storage_is_full(status)) {
            reader->full = status;
            reader->fault = MSY_TAKE_FULL;
        }
        if (status == MESHSYNC_OK || status == MESHSYNC_E_PROTOCOL) {
            status = msy_relay_view_open(view, reader->error);
        }
        status =
            status == MESHSYNC_OK ? msy_ledger_log_has(view->log, &note->news, &has_news) : status;
        msy_relay_view_close(view);
        storage->received += has_news && !had_news ? 1 : 0;
    }
    reading->result = has_news ? MSY_TAKE_APPLIED : MSY_TAKE_REFUSED;
    return status;
}

static meshsync_status take_run(struct msy_log_reader *reader,
                                const struct msy_known_envelope *known,
                                struct msy_log_reading *reading, bool applies)
{
    const bool has_keys = reader->storage->state->ledger.keys.len > 0;
    reader->known = known;
    reader->fault = MSY_TAKE_UNREAD;
    reading->result = has_keys ? MSY_TAKE_DAMAGED : MSY_TAKE_LOCKED;
    reading->may_have_news = !has_keys;
    msy_buf_reset(&reader->window);
    msy_buf_reset(&reading->note);
    meshsync_status status = has_keys ? take_open(reader, reading) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && applies && reading->note.len > 0) {
        status = take_rest(reader, reading);
    }
    if (reader->fault != MSY_TAKE_UNREAD) {
        reading->result = reader->fault;
        reading->may_have_news |= reader->fault == MSY_TAKE_VANISHED && reading->note.len == 0;
        return MESHSYNC_OK;
    }
    return status;
}

static bool take_is_broken(const struct msy_log_reading *reading)
{
    return reading->result == MSY_TAKE_DAMAGED || reading->result == MSY_TAKE_VANISHED ||
           reading->result == MSY_TAKE_ABANDONED;
}

/* If the spare is no better, the original's result stands. */
static meshsync_status take_spare(struct msy_log_reader *reader,
                                  const struct msy_known_envelope *known,
                                  struct msy_log_reading *reading)
{
    struct msy_known_envelope spare = *known;
    char name[MSY_LOG_NAME_BYTES];
    uint64_t head_bytes = 0;
    msy_log_name_write(&known->name, name);
    meshsync_status status = msy_spare_size(reader->storage, name, &head_bytes, reader->error);
    if (status != MESHSYNC_OK || head_bytes == 0) {
        return status;
    }
    msy_put_be64(spare.head_bytes, head_bytes);
    msy_put_be64(spare.bytes, take_size(&spare));
    reader->reads_spare = true;
    status = take_run(reader, &spare, reading, true);
    reader->reads_spare = false;
    reader->known = known;
    reading->is_from_spare = !take_is_broken(reading);
    return status != MESHSYNC_OK || reading->is_from_spare ? status
                                                           : take_run(reader, known, reading, true);
}

meshsync_status msy_log_reader_take(struct msy_log_reader *reader,
                                    const struct msy_known_envelope *known,
                                    struct msy_log_reading *reading)
{
    meshsync_status status = take_run(reader, known, reading, true);
    reading->is_from_spare = false;
    /* A node that has applied the envelope replaces it from its own store. */
    if (status == MESHSYNC_OK && take_is_broken(reading) && known->name.is_head != 0 &&
        (known->flags & MSY_KNOWN_APPLIED) == 0) {
        status = take_spare(reader, known, reading);
    }
    if (reading->result == MSY_TAKE_DAMAGED && reading->note.len == 0) {
        reading->may_have_news |= msy_storage_is_pushed(reader->storage);
    }
    return status;
}

meshsync_status msy_log_reader_peek(struct msy_log_reader *reader,
                                    const struct msy_known_envelope *known,
                                    struct msy_log_reading *reading)
{
    return take_run(reader, known, reading, false);
}
