/* SPDX-License-Identifier: Apache-2.0 */
/* A key object is an envelope with keys, and a signed manifest of who gets them. */
#include "storage/key_objects.h"

#include "bucket/bucket.h"
#include "secure/aead.h"
#include "storage/backend.h"
#include "storage/key_rules.h"
#include "storage/key_seal.h"
#include "storage/spare.h"
#include "storage/storage_time.h"

enum {
    GRANT_NAME_BYTES = MSY_KEY_OBJECT_NAME_BYTES,
    GRANT_BYTES_MAX = 4 << 20, /* Enough for 20,000 keys. */
    GRANT_OBJECTS_MAX = 100000
};

/* Precedes the keys in the envelope, so that the recovery key alone can open a storage. */
struct grant_descriptor {
    uint8_t version, founder[32], nonce[16], discovery[32];
};

struct grant_signed {
    char label[32];
    uint8_t hash[MSY_HASH_BYTES];
};

static struct grant_signed grant_sum_key(const struct msy_storage *storage,
                                         const struct msy_key_record *record)
{
    struct grant_signed sum = {.label = "meshsync storage key 1"};
    const meshsync_bytes parts[] = {msy_bytes(storage->space->id, sizeof storage->space->id),
                                    msy_bytes(record, offsetof(struct msy_key_record, signature))};
    msy_hash(sum.hash, sizeof sum.hash, parts, 2);
    return sum;
}

/* `front` is the envelope with its length. */
static struct grant_signed grant_sum(const struct msy_storage *storage, meshsync_bytes front,
                                     meshsync_bytes manifest)
{
    struct grant_signed sum = {.label = "meshsync key object 1"};
    const meshsync_bytes parts[] = {msy_bytes(storage->space->id, sizeof storage->space->id), front,
                                    manifest};
    msy_hash(sum.hash, sizeof sum.hash, parts, 3);
    return sum;
}

static void grant_manifest_key(const struct msy_storage *storage, uint8_t key[MSY_AEAD_KEY_BYTES])
{
    msy_derive_key(key, storage->state->row.discovery, "meshsync key manifest 1",
                   msy_bytes(storage->space->id, sizeof storage->space->id));
}

static const char *grant_name(const struct msy_known_grant *known, char name[GRANT_NAME_BYTES])
{
    memcpy(name, "keys/", sizeof "keys/");
    msy_hex_encode(name + 5, known->id, sizeof known->id);
    return name;
}

/* The stored size keeps the mark of an archived object, which supplies nobody. */
static size_t grant_size(const struct msy_known_grant *known)
{
    return (size_t)(msy_get_be64(known->bytes) & ~MSY_BUCKET_ARCHIVED);
}

static meshsync_status grant_remember(struct msy_buf *grants, const struct msy_known_grant *known,
                                      meshsync_bytes manifest)
{
    const size_t start = msy_buf_begin(grants);
    (void)msy_buf_append(grants, known, sizeof *known);
    (void)msy_buf_append(grants, manifest.data, manifest.len);
    return msy_buf_end(grants, start);
}

static void grant_drop(struct msy_buf *grants, struct msy_grant_cursor *at)
{
    memmove(grants->data + at->start, grants->data + at->end, grants->len - at->end);
    grants->len -= at->end - at->start;
    at->end = at->start;
}

/* ---- Writing ---- */

meshsync_status msy_keys_create(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    const meshsync_node *node = storage->space->node;
    struct msy_known_key key = {.is_accepted = 1};
    meshsync_status status = msy_storage_identify(storage, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    node->entropy.fill(node->entropy.user, key.record.seed, sizeof key.record.seed);
    msy_sign_public(key.public_key, key.record.seed);
    memcpy(key.record.creator, node->id, sizeof key.record.creator);
    memcpy(key.record.exclusions, state->audience.exclusions, sizeof key.record.exclusions);
    msy_put_be64(key.record.expired_ms, state->audience.expired_ms);
    const struct grant_signed sum = grant_sum_key(storage, &key.record);
    msy_identity_sign(state->identity, msy_bytes(&sum, sizeof sum), key.record.signature);
    status = msy_buf_append(&state->ledger.keys, &key, sizeof key);
    msy_wipe(&key, sizeof key);
    return status;
}

static meshsync_status grant_append(void *user, meshsync_bytes bytes)
{
    return msy_buf_append(user, bytes.data, bytes.len);
}

static meshsync_status grant_put_envelope(const struct msy_storage *storage,
                                          const struct msy_key_manifest *manifest,
                                          struct msy_buf *out)
{
    const struct msy_storage_state *state = storage->state;
    const struct msy_envelope_io io = {.write = grant_append, .user = out};
    struct grant_descriptor space = {.version = (uint8_t)state->row.version};
    memcpy(space.founder, state->row.founder, sizeof space.founder);
    memcpy(space.nonce, state->row.nonce, sizeof space.nonce);
    memcpy(space.discovery, state->row.discovery, sizeof space.discovery);
    meshsync_status status = msy_buf_append_be32(out, 0);
    if (status == MESHSYNC_OK) {
        status = msy_envelope_begin(state->envelope, manifest->recipients,
                                    storage->space->node->entropy, io);
    }
    status = status == MESHSYNC_OK
                 ? msy_envelope_write(state->envelope, msy_bytes(&space, sizeof space))
                 : status;
    msy_wipe(&space, sizeof space);
    for (size_t at = 0; at < manifest->key_ids.len && status == MESHSYNC_OK;
         at += MSY_STORAGE_KEY_ID_BYTES) {
        const struct msy_known_key *key = msy_keys_find(
            &state->ledger, msy_bytes(manifest->key_ids.data + at, MSY_STORAGE_KEY_ID_BYTES));
        status = msy_envelope_write(state->envelope, msy_bytes(&key->record, sizeof key->record));
    }
    status = status == MESHSYNC_OK ? msy_envelope_end(state->envelope) : status;
    if (status == MESHSYNC_OK) {
        msy_put_be32(out->data, (uint32_t)out->len - 4);
    }
    return status;
}

static meshsync_status grant_put_manifest(const struct msy_storage *storage,
                                          meshsync_bytes manifest, struct msy_buf *out)
{
    const struct grant_signed sum = grant_sum(storage, msy_buf_bytes(out), manifest);
    const size_t len = manifest.len + MSY_SIGN_BYTES;
    uint8_t key[MSY_AEAD_KEY_BYTES];
    const meshsync_status status = msy_buf_reserve(out, len + MSY_AEAD_EXTRA_BYTES);
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint8_t *plain = out->data + out->len + MSY_AEAD_NONCE_BYTES;
    memcpy(plain, manifest.data, manifest.len);
    msy_identity_sign(storage->state->identity, msy_bytes(&sum, sizeof sum), plain + manifest.len);
    grant_manifest_key(storage, key);
    msy_aead_seal(out->data + out->len, msy_bytes(plain, len), msy_bytes(NULL, 0), key);
    msy_wipe(key, sizeof key);
    out->len += len + MSY_AEAD_EXTRA_BYTES;
    return status;
}

meshsync_status msy_keys_upload(struct msy_storage *storage, meshsync_bytes recipients,
                                meshsync_bytes key_ids, meshsync_error *error)
{
    const struct msy_note causes = {.news = storage->state->view.tips};
    struct msy_known_grant known = {.is_opened = 1};
    struct msy_buf note, encoded, object;
    char name[GRANT_NAME_BYTES] = "";
    msy_buf_init(&note, storage->alloc, GRANT_BYTES_MAX);
    msy_buf_init(&encoded, storage->alloc, GRANT_BYTES_MAX);
    msy_buf_init(&object, storage->alloc, GRANT_BYTES_MAX);
    meshsync_status status = msy_storage_identify(storage, error);
    status = status == MESHSYNC_OK ? msy_note_write(&causes, &note) : status;
    const struct msy_key_manifest manifest = {storage->space->node->id, recipients, key_ids,
                                              msy_buf_bytes(&note)};
    status = status == MESHSYNC_OK ? msy_keys_seal(storage, &manifest, &encoded) : status;
    status = status == MESHSYNC_OK ? grant_put_envelope(storage, &manifest, &object) : status;
    status = status == MESHSYNC_OK ? grant_put_manifest(storage, msy_buf_bytes(&encoded), &object)
                                   : status;
    if (status == MESHSYNC_OK) {
        const meshsync_bytes bytes = msy_buf_bytes(&object);
        msy_hash(known.id, sizeof known.id, &bytes, 1);
        msy_put_be64(known.bytes, bytes.len);
        status = msy_storage_put(storage, grant_name(&known, name), bytes, error);
    }
    if (status == MESHSYNC_OK) {
        status = grant_remember(&storage->state->ledger.grants, &known, msy_buf_bytes(&encoded));
    }
    status = status == MESHSYNC_OK ? msy_keys_unseal(storage) : status;
    msy_buf_fini(&object);
    msy_buf_fini(&encoded);
    msy_buf_fini(&note);
    return status;
}

meshsync_status msy_keys_delete(struct msy_storage *storage, struct msy_grant_cursor *at,
                                meshsync_error *error)
{
    char name[GRANT_NAME_BYTES] = "";
    const meshsync_status status = msy_storage_delete(storage, grant_name(at->known, name), error);
    if (status == MESHSYNC_OK) {
        grant_drop(&storage->state->ledger.grants, at);
    }
    return status;
}

/* ---- Reading ---- */

struct grant_reader {
    struct msy_storage *storage;
    struct msy_identity *ticket; /* NULL, like its envelope, if this node has kept no ticket. */
    struct msy_envelope *ticket_envelope;
    struct msy_buf listed, object, plain;
    meshsync_bytes envelope, encoded; /* These and the manifest point into `object`. */
    struct msy_key_manifest manifest;
    bool is_damaged; /* The object that was verified last. */
};

/* The name of a key object is its hash. */
static bool grant_is_intact(const struct grant_reader *reader, const struct msy_known_grant *known)
{
    const meshsync_bytes object = msy_buf_bytes(&reader->object);
    uint8_t id[sizeof known->id];
    msy_hash(id, sizeof id, &object, 1);
    return memcmp(id, known->id, sizeof id) == 0;
}

/* Rule 2. Decrypts the manifest in place. */
static bool grant_verify(struct grant_reader *reader, const struct msy_known_grant *known)
{
    const meshsync_bytes object = msy_buf_bytes(&reader->object);
    uint8_t key[MSY_AEAD_KEY_BYTES];
    struct msy_cursor in;
    uint32_t len = 0;
    reader->is_damaged = !grant_is_intact(reader, known);
    msy_cursor_init(&in, object);
    if (reader->is_damaged || !msy_cursor_be32(&in, &len) ||
        !msy_cursor_bytes(&in, len, &reader->envelope) ||
        msy_cursor_left(&in) < MSY_AEAD_EXTRA_BYTES + MSY_SIGN_BYTES) {
        return false;
    }
    const meshsync_bytes front = {object.data, (size_t)len + 4},
                         sealed = {in.at, msy_cursor_left(&in)};
    uint8_t *plain = reader->object.data + front.len + MSY_AEAD_NONCE_BYTES;
    grant_manifest_key(reader->storage, key);
    const bool is_authentic = msy_aead_open(plain, sealed, msy_bytes(NULL, 0), key);
    msy_wipe(key, sizeof key);
    reader->encoded = msy_bytes(plain, sealed.len - MSY_AEAD_EXTRA_BYTES - MSY_SIGN_BYTES);
    const struct grant_signed sum = grant_sum(reader->storage, front, reader->encoded);
    msy_cursor_init(&in, reader->encoded);
    return is_authentic && msy_key_manifest_read(&in, &reader->manifest) &&
           msy_cursor_left(&in) == 0 &&
           msy_verify(plain + reader->encoded.len, msy_bytes(&sum, sizeof sum),
                      reader->manifest.signer);
}

static meshsync_status grant_read_envelope(void *user, uint64_t offset, void *out, size_t len)
{
    memcpy(out, ((const struct grant_reader *)user)->envelope.data + offset, len);
    return MESHSYNC_OK;
}

static meshsync_status grant_take_key(const struct msy_storage *storage,
                                      const struct msy_key_record *record, const uint8_t *id,
                                      bool *good)
{
    struct msy_storage_ledger *ledger = &storage->state->ledger;
    const struct msy_known_key *old =
        msy_keys_find(ledger, msy_bytes(id, MSY_STORAGE_KEY_ID_BYTES));
    if (old != NULL) {
        *good = msy_secret_equal(old->record.seed, record->seed, sizeof record->seed);
        return MESHSYNC_OK;
    }
    struct msy_known_key key = {.record = *record};
    const struct grant_signed sum = grant_sum_key(storage, record);
    msy_sign_public(key.public_key, record->seed);
    *good = memcmp(key.public_key, id, MSY_STORAGE_KEY_ID_BYTES) == 0 &&
            msy_verify(record->signature, msy_bytes(&sum, sizeof sum), record->creator);
    const meshsync_status status =
        *good ? msy_buf_append(&ledger->keys, &key, sizeof key) : MESHSYNC_OK;
    msy_wipe(&key, sizeof key);
    return status;
}

/* Fills reader->plain, which the caller wipes. */
static meshsync_status grant_decrypt(struct grant_reader *reader, struct msy_envelope *envelope,
                                     struct msy_envelope_reading *reading)
{
    const struct msy_envelope_io io = {
        .read = grant_read_envelope, .user = reader, .size = reader->envelope.len};
    msy_buf_init(&reader->plain, reader->object.alloc, GRANT_BYTES_MAX);
    meshsync_status status = msy_envelope_open(envelope, io, reading);
    while (status == MESHSYNC_OK && reading->state == MSY_ENVELOPE_OPEN) {
        status = msy_envelope_next(envelope, reading);
        status = status == MESHSYNC_OK ? grant_append(&reader->plain, reading->segment) : status;
    }
    return status;
}

static meshsync_status grant_open(struct grant_reader *reader, struct msy_envelope *envelope,
                                  struct msy_known_grant *known)
{
    const size_t count = reader->manifest.key_ids.len / MSY_STORAGE_KEY_ID_BYTES;
    struct msy_envelope_reading reading;
    struct msy_buf *plain = &reader->plain;
    meshsync_status status = grant_decrypt(reader, envelope, &reading);
    /* Another signer could put a copied envelope before a manifest with an older vector. */
    bool good =
        reading.state == MSY_ENVELOPE_VERIFIED &&
        memcmp(reading.sender, reader->manifest.signer, 32) == 0 &&
        plain->len == sizeof(struct grant_descriptor) + count * sizeof(struct msy_key_record);
    for (size_t i = 0; i < count && good && status == MESHSYNC_OK; i++) {
        const struct msy_key_record *records =
            (const void *)(plain->data + sizeof(struct grant_descriptor));
        status =
            grant_take_key(reader->storage, &records[i],
                           reader->manifest.key_ids.data + i * MSY_STORAGE_KEY_ID_BYTES, &good);
    }
    known->is_opened = good;
    msy_list_wipe(plain);
    return status;
}

/* Replaces a damaged object in the reader with its spare, if that can be read. */
static meshsync_status grant_use_spare(struct grant_reader *reader, const char *name,
                                       meshsync_error *error)
{
    char spare[MSY_SPARE_NAME_BYTES];
    uint64_t bytes = 0;
    meshsync_status status = msy_spare_size(reader->storage, name, &bytes, error);
    if (status == MESHSYNC_OK && bytes > 0 && bytes <= GRANT_BYTES_MAX) {
        status = msy_storage_get(reader->storage, msy_spare_name(name, spare), 0, (size_t)bytes,
                                 &reader->object, error);
    }
    return status;
}

static meshsync_status grant_fetch(struct grant_reader *reader, struct msy_known_grant *known,
                                   bool *changed, meshsync_error *error)
{
    struct msy_storage *storage = reader->storage;
    char name[GRANT_NAME_BYTES] = "";
    meshsync_status status = msy_storage_get(storage, grant_name(known, name), 0, grant_size(known),
                                             &reader->object, error);
    if (status == MESHSYNC_E_STATE && grant_size(known) != msy_get_be64(known->bytes)) {
        storage->state->archived_keys = *error; /* Another object may have the same keys. */
        msy_error_clear(error);
        return MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK && !grant_is_intact(reader, known)) {
        status = grant_use_spare(reader, name, error);
    }
    if (status != MESHSYNC_OK) {
        *changed = true;
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (!grant_verify(reader, known)) { /* Writers supply its keys again. */
        if (reader->is_damaged) {
            memcpy(storage->state->damaged_keys, name, sizeof name);
        }
        return reader->is_damaged && msy_storage_has_flag(storage, MESHSYNC_STORAGE_REPAIR) &&
                       storage->state->has_compacted
                   ? msy_storage_delete(storage, name, error)
                   : status;
    }
    *changed = true;
    status = msy_storage_identify(storage, error);
    status = status == MESHSYNC_OK ? grant_open(reader, storage->state->envelope, known) : status;
    if (status == MESHSYNC_OK && known->is_opened == 0 && reader->ticket != NULL) {
        status = grant_open(reader, reader->ticket_envelope, known);
    }
    return status == MESHSYNC_OK
               ? grant_remember(&storage->state->ledger.grants, known, reader->encoded)
               : status;
}

static meshsync_status grant_listed(void *listing, const char *name, uint64_t bytes)
{
    struct msy_known_grant known = {.is_opened = 0};
    msy_put_be64(known.bytes, bytes);
    return strlen(name) == GRANT_NAME_BYTES - 1 && grant_size(&known) <= GRANT_BYTES_MAX &&
                   msy_name_unhex(name + 5, known.id, sizeof known.id)
               ? msy_buf_append(listing, &known, sizeof known)
               : MESHSYNC_OK;
}

static meshsync_status grant_listed_spare(void *listing, const char *spare, uint64_t bytes)
{
    char name[MSY_LOG_NAME_BYTES];
    return msy_spare_original(spare, name) ? grant_listed(listing, name, bytes) : MESHSYNC_OK;
}

/* A ticket may open the objects that were read before this node had it. */
static meshsync_status grant_load_ticket(struct grant_reader *reader, meshsync_error *error)
{
    static const uint8_t none[32];
    struct msy_storage_state *state = reader->storage->state;
    const uint8_t *seed = state->recovery_seed != NULL ? state->recovery_seed
                          : state->row.joining         ? state->row.invite_seed
                                                       : state->ticket_seed;
    if (msy_secret_equal(seed, none, sizeof none)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_identity_new(seed, &reader->ticket, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (memcmp(state->ledger.at.ticket, msy_identity_public(reader->ticket), 32) != 0) {
        memcpy(state->ledger.at.ticket, msy_identity_public(reader->ticket), 32);
        msy_buf_reset(&state->ledger.grants);
    }
    return msy_envelope_new(reader->storage->alloc, reader->ticket, NULL, &reader->ticket_envelope);
}

static void grant_reader_fini(struct grant_reader *reader)
{
    msy_envelope_free(reader->ticket_envelope);
    msy_identity_free(reader->ticket);
    msy_buf_fini(&reader->object);
    msy_buf_fini(&reader->listed);
}

meshsync_status msy_keys_read(struct msy_storage *storage, bool *changed, meshsync_error *error)
{
    struct grant_reader reader = {.storage = storage};
    struct msy_buf *grants = &storage->state->ledger.grants;
    msy_buf_init(&reader.listed, storage->alloc,
                 GRANT_OBJECTS_MAX * sizeof(struct msy_known_grant));
    msy_buf_init(&reader.object, storage->alloc, GRANT_BYTES_MAX);
    storage->state->damaged_keys[0] = '\0';
    msy_error_clear(&storage->state->archived_keys);
    meshsync_status status = grant_load_ticket(&reader, error);
    if (status == MESHSYNC_OK) {
        status =
            msy_bucket_list_marked(&storage->backend, "keys/", grant_listed, &reader.listed, error);
    }
    struct msy_known_grant *listed = (void *)reader.listed.data;
    for (struct msy_grant_cursor at = {0}; status == MESHSYNC_OK && msy_grant_next(grants, &at);) {
        struct msy_known_grant *same =
            msy_list_find(&reader.listed, sizeof *same,
                          msy_bytes(at.known, offsetof(struct msy_known_grant, is_opened)));
        if (same != NULL) {
            reader.listed.len -= sizeof *same;
            *same = listed[reader.listed.len / sizeof *same];
        } else {
            grant_drop(grants, &at);
            *changed = true;
        }
    }
    for (size_t i = 0; i < reader.listed.len / sizeof *listed && status == MESHSYNC_OK; i++) {
        status = grant_fetch(&reader, &listed[i], changed, error);
    }
    grant_reader_fini(&reader);
    return status == MESHSYNC_OK ? msy_keys_unseal(storage) : status;
}

meshsync_status msy_keys_find_own(struct msy_storage *storage, bool *exists, meshsync_error *error)
{
    struct grant_reader reader = {.storage = storage};
    msy_buf_init(&reader.listed, storage->alloc,
                 GRANT_OBJECTS_MAX * sizeof(struct msy_known_grant));
    msy_buf_init(&reader.object, storage->alloc, GRANT_BYTES_MAX);
    meshsync_status status =
        storage->backend.list(storage->backend.user, "keys/", grant_listed, &reader.listed, error);
    const struct msy_known_grant *listed = (const void *)reader.listed.data;
    const size_t count = reader.listed.len / sizeof *listed;
    *exists = false;
    for (size_t i = 0; i < count && status == MESHSYNC_OK && !*exists; i++) {
        char name[GRANT_NAME_BYTES] = "";
        status = msy_storage_get(storage, grant_name(&listed[i], name), 0,
                                 (size_t)msy_get_be64(listed[i].bytes), &reader.object, error);
        *exists = status == MESHSYNC_OK && grant_verify(&reader, &listed[i]);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* It was just replaced. */
    }
    grant_reader_fini(&reader);
    return status;
}

/* A guest uploads a key object for itself along with its join. Unlike its envelope, that object
 * stays until an administrator has confirmed the guest. */
meshsync_status msy_keys_confirm_timely(struct msy_storage *storage, meshsync_error *error)
{
    struct msy_storage_state *state = storage->state;
    meshsync_status status = MESHSYNC_OK;
    for (struct msy_grant_cursor at = {0}; storage->may_write && status == MESHSYNC_OK &&
                                           msy_grant_next(&state->ledger.grants, &at);) {
        const uint64_t deadline_ms = msy_keys_deadline_ms(state, at.manifest.signer);
        char name[GRANT_NAME_BYTES] = "";
        uint64_t stored_ms = 0;
        if (deadline_ms != 0) {
            status = msy_storage_time_of(storage, grant_name(at.known, name), &stored_ms, error);
        }
        if (status == MESHSYNC_OK && stored_ms != 0 && stored_ms <= deadline_ms) {
            status = msy_keys_confirm(state, at.manifest.signer);
            status = status == MESHSYNC_OK ? msy_keys_judge(storage) : status;
            /* Its own guests may follow. Each start confirms another device, so the loop ends. */
            at = (struct msy_grant_cursor){0};
        }
    }
    return status;
}

/* Returns E_END unless the reader's ticket opens its object. */
static meshsync_status grant_describe(struct grant_reader *reader, struct msy_ticket *ticket)
{
    struct msy_envelope_reading reading;
    struct msy_cursor in;
    uint32_t len = 0;
    msy_cursor_init(&in, msy_buf_bytes(&reader->object));
    if (!msy_cursor_be32(&in, &len) || !msy_cursor_bytes(&in, len, &reader->envelope)) {
        return MESHSYNC_E_END;
    }
    meshsync_status status = grant_decrypt(reader, reader->ticket_envelope, &reading);
    const struct grant_descriptor *space = (const void *)reader->plain.data;
    if (status == MESHSYNC_OK &&
        (reading.state != MSY_ENVELOPE_VERIFIED || reader->plain.len < sizeof *space)) {
        status = MESHSYNC_E_END;
    }
    if (status == MESHSYNC_OK) {
        ticket->version = space->version;
        memcpy(ticket->founder, space->founder, sizeof space->founder);
        memcpy(ticket->nonce, space->nonce, sizeof space->nonce);
        memcpy(ticket->discovery, space->discovery, sizeof space->discovery);
        msy_space_id(ticket->space, space->founder, space->nonce);
    }
    msy_list_wipe(&reader->plain);
    return status;
}

/* The listed objects from `first_spare` on are spares. */
static meshsync_status grant_search(struct grant_reader *reader, const meshsync_cold_tier *backend,
                                    size_t first_spare, struct msy_ticket *ticket,
                                    meshsync_error *error)
{
    const struct msy_known_grant *listed = (const void *)reader->listed.data;
    const struct msy_known_grant *damaged = NULL;
    char name[GRANT_NAME_BYTES] = "", spare[MSY_SPARE_NAME_BYTES];
    meshsync_status status = MESHSYNC_E_END;
    bool has_archived = false;
    for (size_t i = 0; i < reader->listed.len / sizeof *listed && status == MESHSYNC_E_END; i++) {
        size_t len = (size_t)msy_get_be64(listed[i].bytes);
        msy_buf_reset(&reader->object);
        status = len > 0 ? msy_buf_reserve(&reader->object, len) : MESHSYNC_E_END;
        if (status == MESHSYNC_OK) {
            (void)grant_name(&listed[i], name);
            status = msy_backend_read(backend, i < first_spare ? name : msy_spare_name(name, spare),
                                      0, reader->object.data, &len, error);
        }
        reader->object.len = status == MESHSYNC_OK ? len : 0;
        damaged = grant_is_intact(reader, &listed[i]) ? damaged : &listed[i];
        status = status == MESHSYNC_OK ? grant_describe(reader, ticket) : status;
        has_archived = has_archived || status == MESHSYNC_E_STATE;
        status = status == MESHSYNC_E_STATE ? MESHSYNC_E_END : status;
    }
    if (status == MESHSYNC_E_END && has_archived) {
        return MESHSYNC_E_STATE; /* `error` names the object. */
    }
    if (status == MESHSYNC_E_END && damaged != NULL) {
        return msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                        "the storage has no readable keys for this recovery key, and its object %s "
                        "is damaged; restore that from a backup, or start a repair of the storage "
                        "on a member",
                        grant_name(damaged, name));
    }
    return status != MESHSYNC_E_END
               ? status
               : msy_fail(error, MESHSYNC_E_REFUSED,
                          "no storage at this URL has keys for this recovery key; check the URL, "
                          "and that the key belongs to this space");
}

meshsync_status msy_keys_find_space(struct msy_alloc *alloc, const meshsync_cold_tier *backend,
                                    const uint8_t seed[32], struct msy_ticket *ticket,
                                    meshsync_error *error)
{
    struct grant_reader reader = {.storage = NULL};
    msy_buf_init(&reader.listed, alloc, GRANT_OBJECTS_MAX * sizeof(struct msy_known_grant));
    msy_buf_init(&reader.object, alloc, GRANT_BYTES_MAX);
    meshsync_status status = msy_identity_new(seed, &reader.ticket, error);
    if (status == MESHSYNC_OK) {
        status = msy_envelope_new(alloc, reader.ticket, NULL, &reader.ticket_envelope);
    }
    if (status == MESHSYNC_OK) {
        status = backend->list(backend->user, "keys/", grant_listed, &reader.listed, error);
    }
    const size_t first_spare = reader.listed.len / sizeof(struct msy_known_grant);
    if (status == MESHSYNC_OK) {
        status =
            backend->list(backend->user, MSY_SPARE_KEYS, grant_listed_spare, &reader.listed, error);
    }
    status =
        status == MESHSYNC_OK ? grant_search(&reader, backend, first_spare, ticket, error) : status;
    grant_reader_fini(&reader);
    return status;
}
