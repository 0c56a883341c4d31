/* SPDX-License-Identifier: Apache-2.0 */
/* A sealed manifest travels in the note of an ordinary one, against which a node can verify the
 * object before it has the key. */
#include "storage/key_seal.h"

#include "secure/aead.h"
#include "storage/key_rules.h"

static void seal_derive(const struct msy_storage *storage, const struct msy_known_key *key,
                        uint8_t secret[MSY_AEAD_KEY_BYTES])
{
    msy_derive_key(secret, key->record.seed, "meshsync key manifest 2",
                   msy_bytes(storage->space->id, sizeof storage->space->id));
}

static meshsync_status seal_note(const struct msy_storage *storage,
                                 const struct msy_key_manifest *manifest, struct msy_buf *note)
{
    static const uint8_t zeros[MSY_AEAD_NONCE_BYTES];
    const struct msy_storage_state *state = storage->state;
    struct msy_sealed_header header = {.mark = MSY_SEALED_MARK};
    uint8_t secret[MSY_AEAD_KEY_BYTES];
    memcpy(header.key_id, state->write_public, sizeof header.key_id);
    meshsync_status status = msy_buf_append(note, &header, sizeof header);
    status = status == MESHSYNC_OK ? msy_buf_append(note, zeros, MSY_AEAD_NONCE_BYTES) : status;
    status = status == MESHSYNC_OK ? msy_key_manifest_write(manifest, note) : status;
    status = status == MESHSYNC_OK ? msy_buf_append(note, zeros, MSY_AEAD_TAG_BYTES) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint8_t *sealed = note->data + sizeof header;
    seal_derive(storage,
                msy_keys_find(&state->ledger, msy_bytes(header.key_id, sizeof header.key_id)),
                secret);
    msy_aead_seal(
        sealed,
        msy_bytes(sealed + MSY_AEAD_NONCE_BYTES, note->len - sizeof header - MSY_AEAD_EXTRA_BYTES),
        msy_bytes(manifest->signer, 32), secret);
    msy_wipe(secret, sizeof secret);
    return status;
}

meshsync_status msy_keys_seal(const struct msy_storage *storage,
                              const struct msy_key_manifest *manifest, struct msy_buf *out)
{
    MSY_ASSERT(storage->write_key != NULL);
    if (!storage->state->audience.has_outsider) {
        return msy_key_manifest_write(manifest, out);
    }
    struct msy_buf recipients, note;
    msy_buf_init(&recipients, storage->alloc, out->max);
    msy_buf_init(&note, storage->alloc, out->max);
    meshsync_status status = seal_note(storage, manifest, &note);
    for (size_t at = 0; at < manifest->recipients.len && status == MESHSYNC_OK; at += 32) {
        uint8_t cut[32] = {0};
        memcpy(cut, manifest->recipients.data + at, MSY_SEALED_RECIPIENT_BYTES);
        status = msy_buf_append(&recipients, cut, sizeof cut);
    }
    const struct msy_key_manifest outer = {manifest->signer, msy_buf_bytes(&recipients),
                                           manifest->key_ids, msy_buf_bytes(&note)};
    status = status == MESHSYNC_OK ? msy_key_manifest_write(&outer, out) : status;
    msy_buf_fini(&note);
    msy_buf_fini(&recipients);
    return status;
}

/* Leaves `plain` empty unless it gets a manifest with the signer and the keys of the outer one,
 * against which the object was verified. */
static meshsync_status seal_open(const struct msy_storage *storage,
                                 const struct msy_key_manifest *outer, struct msy_buf *plain)
{
    const struct msy_sealed_header *header = msy_key_manifest_sealed(outer);
    const struct msy_known_key *key =
        header != NULL ? msy_keys_find(&storage->state->ledger,
                                       msy_bytes(header->key_id, sizeof header->key_id))
                       : NULL;
    msy_buf_reset(plain);
    const meshsync_status status =
        key != NULL ? msy_buf_reserve(plain, outer->note.len) : MESHSYNC_OK;
    if (key == NULL || status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes sealed = {outer->note.data + sizeof *header,
                                   outer->note.len - sizeof *header};
    const size_t len = sealed.len - MSY_AEAD_EXTRA_BYTES;
    uint8_t secret[MSY_AEAD_KEY_BYTES];
    struct msy_key_manifest inner;
    struct msy_cursor in;
    seal_derive(storage, key, secret);
    msy_cursor_init(&in, msy_bytes(plain->data, len));
    const bool good = msy_aead_open(plain->data, sealed, msy_bytes(outer->signer, 32), secret) &&
                      msy_key_manifest_read(&in, &inner) && msy_cursor_left(&in) == 0 &&
                      memcmp(inner.signer, outer->signer, 32) == 0 &&
                      msy_bytes_equal(inner.key_ids, outer->key_ids);
    msy_wipe(secret, sizeof secret);
    plain->len = good ? len : 0;
    return status;
}

meshsync_status msy_keys_unseal(struct msy_storage *storage)
{
    struct msy_buf *grants = &storage->state->ledger.grants;
    struct msy_buf plain;
    meshsync_status status = MESHSYNC_OK;
    msy_buf_init(&plain, storage->alloc, grants->max);
    for (struct msy_grant_cursor at = {0}; status == MESHSYNC_OK && msy_grant_next(grants, &at);) {
        status = seal_open(storage, &at.manifest, &plain);
        if (plain.len > 0) { /* It is shorter than the manifest that held it. */
            const size_t start = at.start + sizeof *at.known, end = start + plain.len;
            memcpy(grants->data + start, plain.data, plain.len);
            memmove(grants->data + end, grants->data + at.end, grants->len - at.end);
            grants->len -= at.end - end;
            at.end = end;
        }
    }
    msy_buf_fini(&plain);
    return status;
}
