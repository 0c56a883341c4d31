/* SPDX-License-Identifier: Apache-2.0 */
/* Finds out from the manifests who has which key. */
#include "storage/key_supply.h"

#include "bucket/bucket.h"
#include "storage/key_objects.h"
#include "storage/key_rules.h"
#include "storage/marker.h"

/* A new node makes one request for each key object. */
enum { SUPPLY_REDUNDANT_OBJECTS_MAX = 16 };

struct supply {
    struct msy_storage *storage;
    const struct msy_party *parties;
    const struct msy_known_key *keys;
    size_t parties_count, keys_count;
    bool *has; /* A row of keys for each party, and one row of scratch space. */
    struct msy_buf recipients, key_ids;
};

static bool supply_is_self(const struct msy_storage *storage, const uint8_t key[32])
{
    return memcmp(key, storage->space->node->id, 32) == 0;
}

/* A key object is also the evidence that a guest came in time. The guest's own object is none, and
 * another guest's holds only while that guest is confirmed. */
static bool supply_lacks_witness(const struct msy_storage_state *state,
                                 const struct msy_party *party, const uint8_t signer[32])
{
    const struct msy_party *witness = msy_audience_find(&state->audience, signer);
    const struct msy_party *self = msy_audience_find(&state->audience, state->view.self);
    return party->is_guest &&
           (witness == party || (witness->is_guest && self != NULL && !self->is_guest));
}

static bool supply_is_archived(const struct msy_known_grant *known)
{
    return (msy_get_be64(known->bytes) & MSY_BUCKET_ARCHIVED) != 0;
}

static void supply_count(struct supply *supply, const struct msy_key_manifest *manifest,
                         bool needs_witness)
{
    const struct msy_storage_state *state = supply->storage->state;
    bool *named = supply->has + supply->parties_count * supply->keys_count;
    memset(named, 0, supply->keys_count);
    for (size_t at = 0; at < manifest->key_ids.len; at += MSY_STORAGE_KEY_ID_BYTES) {
        const struct msy_known_key *key = msy_keys_find(
            &state->ledger, msy_bytes(manifest->key_ids.data + at, MSY_STORAGE_KEY_ID_BYTES));
        if (key != NULL) {
            named[key - supply->keys] = true;
        }
    }
    for (size_t at = 0; at < manifest->recipients.len; at += 32) {
        const struct msy_party *party =
            msy_audience_find(&state->audience, manifest->recipients.data + at);
        if (party == NULL ||
            (needs_witness && supply_lacks_witness(state, party, manifest->signer))) {
            continue;
        }
        for (size_t k = 0; k < supply->keys_count; k++) {
            supply->has[(size_t)(party - supply->parties) * supply->keys_count + k] |= named[k];
        }
    }
}

static meshsync_status supply_count_trusted(struct supply *supply,
                                            const struct msy_grant_cursor *at)
{
    const bool is_own = supply_is_self(supply->storage, at->manifest.signer);
    bool counts = false;
    const meshsync_status status =
        is_own || msy_keys_trusts(supply->storage->state, at->manifest.signer)
            ? msy_keys_has_causes(supply->storage, &at->manifest, &counts)
            : MESHSYNC_OK;
    if (counts && !supply_is_archived(at->known)) {
        supply_count(supply, &at->manifest, !is_own);
    }
    return status;
}

/* Returns false without memory. */
static bool supply_init(struct supply *supply, struct msy_storage *storage)
{
    const struct msy_storage_state *state = storage->state;
    *supply =
        (struct supply){.storage = storage,
                        .parties = (const void *)state->audience.parties.data,
                        .keys = (const void *)state->ledger.keys.data,
                        .parties_count = state->audience.parties.len / sizeof *supply->parties,
                        .keys_count = state->ledger.keys.len / sizeof *supply->keys};
    supply->has = msy_new_array(storage->alloc, supply->parties_count + 1, supply->keys_count);
    msy_buf_init(&supply->recipients, storage->alloc, UINT32_MAX);
    msy_buf_init(&supply->key_ids, storage->alloc, UINT32_MAX);
    return supply->has != NULL;
}

static void supply_fini(struct supply *supply)
{
    msy_buf_fini(&supply->key_ids);
    msy_buf_fini(&supply->recipients);
    msy_free(supply->storage->alloc, supply->has, (supply->parties_count + 1) * supply->keys_count);
}

/* Lists the recipients that lack a key, and the keys that any of them lacks. */
static meshsync_status supply_choose(struct supply *supply)
{
    bool *lacked = supply->has + supply->parties_count * supply->keys_count;
    meshsync_status status = MESHSYNC_OK;
    memset(lacked, 0, supply->keys_count);
    for (size_t i = 0; i < supply->parties_count && status == MESHSYNC_OK; i++) {
        const struct msy_party *party = &supply->parties[i];
        const bool gets = msy_party_gets_keys(party) ||
                          (!party->is_excluded && supply_is_self(supply->storage, party->key));
        bool lacks = false;
        for (size_t k = 0; gets && k < supply->keys_count; k++) {
            if (supply->keys[k].is_accepted != 0 && !supply->has[i * supply->keys_count + k]) {
                lacks = lacked[k] = true;
            }
        }
        status = lacks ? msy_buf_append(&supply->recipients, party->key, 32) : status;
        if (status == MESHSYNC_OK && party->is_guest && msy_party_gets_keys(party) &&
            !supply_is_self(supply->storage, party->key)) {
            /* The objects that confirm it may be lost, or their signers revoked. */
            status = msy_keys_confirm(supply->storage->state, party->key);
        }
    }
    for (size_t k = 0; k < supply->keys_count && status == MESHSYNC_OK; k++) {
        status = msy_buf_append(&supply->key_ids, supply->keys[k].public_key,
                                lacked[k] ? MSY_STORAGE_KEY_ID_BYTES : 0);
    }
    return status;
}

static meshsync_status supply_run(struct msy_storage *storage, bool ignores_objects,
                                  meshsync_error *error)
{
    enum { BATCH_BYTES = 32 * MSY_ENVELOPE_RECIPIENTS_MAX };
    const struct msy_storage_state *state = storage->state;
    struct supply supply;
    if (!supply_init(&supply, storage)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = MESHSYNC_OK;
    for (struct msy_grant_cursor at = {0};
         !ignores_objects && status == MESHSYNC_OK && msy_grant_next(&state->ledger.grants, &at);) {
        status = supply_count_trusted(&supply, &at);
    }
    status = status == MESHSYNC_OK ? supply_choose(&supply) : status;
    if (status == MESHSYNC_OK && supply.recipients.len > 0) {
        status = msy_storage_raise_id(storage, error);
    }
    for (size_t at = 0; at < supply.recipients.len && status == MESHSYNC_OK; at += BATCH_BYTES) {
        const size_t left = supply.recipients.len - at;
        status = msy_keys_upload(
            storage,
            msy_bytes(supply.recipients.data + at, left < BATCH_BYTES ? left : BATCH_BYTES),
            msy_buf_bytes(&supply.key_ids), error);
    }
    supply_fini(&supply);
    return status;
}

/* It counts each object that its recipients would accept (rule 5), whereas a writer also replaces
 * those of former members. */
meshsync_status msy_keys_check_supplied(struct msy_storage *storage, meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    struct supply supply;
    bool lacks = false;
    if (state->ledger.keys.len == 0) {
        return MESHSYNC_OK;
    }
    if (!supply_init(&supply, storage)) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    for (struct msy_grant_cursor at = {0}; msy_grant_next(&state->ledger.grants, &at);) {
        const struct msy_party *signer = msy_audience_find(&state->audience, at.manifest.signer);
        if (signer != NULL && !signer->is_ticket && !signer->is_read_key &&
            !supply_is_archived(at.known)) {
            supply_count(&supply, &at.manifest, false);
        }
    }
    for (size_t i = 0; i < supply.parties_count * supply.keys_count; i++) {
        lacks |= !supply.has[i] && supply.keys[i % supply.keys_count].is_accepted != 0 &&
                 msy_party_gets_keys(&supply.parties[i / supply.keys_count]);
    }
    supply_fini(&supply);
    return !lacks ? MESHSYNC_OK
                  : msy_fail(error, MESHSYNC_E_STORE_CORRUPT,
                             "a key object of the storage is missing or archived, so a member, a "
                             "ticket, a read key or the recovery key cannot decrypt all of it; "
                             "push or sync on a member that may write");
}

meshsync_status msy_keys_supply(struct msy_storage *storage, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    /* If a ticket expires meanwhile, even the new key is outdated, and another one is needed. */
    while (status == MESHSYNC_OK && storage->write_key == NULL) {
        status = msy_keys_create(storage, error);
        status = status == MESHSYNC_OK ? msy_keys_judge(storage) : status;
    }
    return status == MESHSYNC_OK ? supply_run(storage, false, error) : status;
}

/* True if this node can supply all that an object does. */
static bool supply_replaces(const struct msy_storage *storage,
                            const struct msy_key_manifest *manifest)
{
    const struct msy_storage_state *state = storage->state;
    bool replaces = true;
    for (size_t at = 0; replaces && at < manifest->key_ids.len; at += MSY_STORAGE_KEY_ID_BYTES) {
        const struct msy_known_key *key = msy_keys_find(
            &state->ledger, msy_bytes(manifest->key_ids.data + at, MSY_STORAGE_KEY_ID_BYTES));
        replaces = key != NULL && key->is_accepted != 0;
    }
    for (size_t at = 0; replaces && at < manifest->recipients.len; at += 32) {
        const struct msy_party *party =
            msy_audience_find(&state->audience, manifest->recipients.data + at);
        replaces = party != NULL && (party->is_excluded || party->is_confirmed);
    }
    return replaces;
}

meshsync_status msy_keys_compact(struct msy_storage *storage, meshsync_error *error)
{
    const struct msy_storage_state *state = storage->state;
    const struct msy_buf *grants = &state->ledger.grants;
    const size_t parties = state->audience.parties.len / sizeof(struct msy_party);
    size_t count = 0, redundant = 0;
    /* A guest's objects would not prove to others that the guest itself came in time. */
    for (struct msy_grant_cursor at = {0}; state->view.admin && msy_grant_next(grants, &at);
         count++) {
        redundant += supply_replaces(storage, &at.manifest) ? 1 : 0;
    }
    if (redundant <= SUPPLY_REDUNDANT_OBJECTS_MAX + parties / MSY_ENVELOPE_RECIPIENTS_MAX) {
        return MESHSYNC_OK;
    }
    meshsync_status status = supply_run(storage, true, error);
    for (struct msy_grant_cursor at = {0};
         status == MESHSYNC_OK && count > 0 && msy_grant_next(grants, &at); count--) {
        status =
            supply_replaces(storage, &at.manifest) ? msy_keys_delete(storage, &at, error) : status;
    }
    return status;
}
