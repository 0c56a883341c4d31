/* SPDX-License-Identifier: Apache-2.0 */
/* Applies the rules for storage keys to the ledger. It makes no request. */
#include "storage/key_rules.h"

#include "secure/aead.h"
#include "storage/storage_time.h"

struct msy_known_key *msy_keys_find(const struct msy_storage_ledger *ledger, meshsync_bytes prefix)
{
    struct msy_known_key *keys = (void *)ledger->keys.data;
    for (size_t i = 0; i < ledger->keys.len / sizeof *keys; i++) {
        if (memcmp(keys[i].public_key, prefix.data, prefix.len) == 0) {
            return &keys[i];
        }
    }
    return NULL;
}

bool msy_keys_trusts(const struct msy_storage_state *state, const uint8_t device[32])
{
    const struct msy_party *party = msy_audience_find(&state->audience, device);
    return msy_party_gets_keys(party) && !party->is_ticket && !party->is_read_key;
}

meshsync_status msy_keys_has_causes(const struct msy_storage *storage,
                                    const struct msy_key_manifest *manifest, bool *has)
{
    struct msy_note note;
    *has = false;
    msy_note_init(&note, storage->alloc);
    meshsync_status status = msy_note_read(manifest->note, &note);
    status = status == MESHSYNC_OK ? msy_ledger_log_has(storage->state->view.log, &note.news, has)
                                   : status;
    msy_note_fini(&note);
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

/* Rule 5. Only an opened object counts, because anyone can name a key in a manifest. */
static meshsync_status rules_accept(struct msy_storage *storage)
{
    struct msy_storage_state *state = storage->state;
    meshsync_status status = MESHSYNC_OK;
    for (struct msy_grant_cursor at = {0};
         status == MESHSYNC_OK && msy_grant_next(&state->ledger.grants, &at);) {
        const struct msy_party *signer = msy_audience_find(&state->audience, at.manifest.signer);
        const meshsync_bytes ids = at.manifest.key_ids;
        bool has = false;
        if (at.known->is_opened != 0 && signer != NULL && !signer->is_ticket &&
            !signer->is_read_key) {
            status = msy_keys_has_causes(storage, &at.manifest, &has);
        }
        for (size_t i = 0; has && i < ids.len; i += MSY_STORAGE_KEY_ID_BYTES) {
            struct msy_known_key *key =
                msy_keys_find(&state->ledger, msy_bytes(ids.data + i, MSY_STORAGE_KEY_ID_BYTES));
            if (key != NULL) {
                key->is_accepted = 1;
            }
        }
    }
    return status;
}

static meshsync_status rules_list(struct msy_storage *storage, uint64_t now_ms)
{
    const struct msy_ledger_log log = storage->state->view.log;
    struct msy_perms *perms = NULL;
    meshsync_status status =
        msy_spaces_borrow_perms(storage->space->node, log.txn, log.space, &perms);
    if (status == MESHSYNC_OK) {
        status = msy_audience_list(&storage->space->node->spaces.perms_cache, log.txn, log.space,
                                   perms, now_ms, &storage->state->audience);
    }
    msy_spaces_return_perms(storage->space->node);
    return status;
}

/* Rule 5: the last expiry time that has passed for a member, unless both this machine and the
 * storage show that the member's clock was ahead. */
static uint64_t rules_expired_ms(const struct msy_storage *storage, uint64_t now_ms)
{
    const struct msy_storage_state *state = storage->state;
    const meshsync_node *node = storage->space->node;
    const uint64_t later_ms = state->clock_offset_ms < 0 ? msy_node_unix_ms(node) : now_ms;
    const uint64_t most_ms =
        state->has_time ? later_ms + node->options.clock_ahead_ms_max : UINT64_MAX;
    const struct msy_known_key *keys = (const void *)state->ledger.keys.data;
    uint64_t last_ms = 0;
    for (size_t i = 0; i < state->ledger.keys.len / sizeof *keys; i++) {
        const uint64_t at_ms = msy_get_be64(keys[i].record.expired_ms);
        if (keys[i].is_accepted != 0 && at_ms > last_ms && at_ms <= most_ms &&
            msy_relay_view_may(&state->view, keys[i].record.creator, 0)) {
            last_ms = at_ms;
        }
    }
    return last_ms;
}

meshsync_status msy_keys_confirm(struct msy_storage_state *state, const uint8_t device[32])
{
    return msy_list_find(&state->ledger.confirmed, 32, msy_bytes(device, 32)) != NULL
               ? MESHSYNC_OK
               : msy_buf_append(&state->ledger.confirmed, device, 32);
}

uint64_t msy_keys_deadline_ms(const struct msy_storage_state *state, const uint8_t device[32])
{
    const struct msy_party *party = msy_audience_find(&state->audience, device);
    if (party == NULL || party->is_confirmed || party->has_ticket_key) {
        return 0;
    }
    const struct msy_party *sponsor = msy_audience_find(&state->audience, party->sponsor);
    return sponsor == NULL || sponsor->is_confirmed ? party->expires_ms : 0;
}

/* Returns true if that is news. A mention of a ticket confirms no device that has taken its key. */
static bool rules_confirm_each(const struct msy_audience *audience, meshsync_bytes keys)
{
    bool is_news = false;
    for (size_t at = 0; at < keys.len; at += 32) {
        struct msy_party *party = msy_audience_find(audience, keys.data + at);
        if (party != NULL && !party->is_confirmed && !party->has_ticket_key) {
            is_news = party->is_confirmed = true;
        }
    }
    return is_news;
}

/* Rule 6. Confirmation spreads from the devices that need none, so late guests cannot confirm each
 * other. */
static void rules_confirm(const struct msy_storage_state *state)
{
    struct msy_party *parties = (void *)state->audience.parties.data;
    (void)rules_confirm_each(&state->audience, msy_buf_bytes(&state->ledger.confirmed));
    for (bool has_news = true; has_news;) {
        has_news = false;
        for (size_t i = 0; i < state->audience.parties.len / sizeof *parties; i++) {
            const struct msy_party *sponsor =
                msy_audience_find(&state->audience, parties[i].sponsor);
            if (!parties[i].is_confirmed && !parties[i].is_late &&
                (sponsor == NULL || sponsor->is_confirmed)) {
                has_news = parties[i].is_confirmed = true;
            }
        }
        for (struct msy_grant_cursor at = {0}; msy_grant_next(&state->ledger.grants, &at);) {
            has_news |= msy_keys_trusts(state, at.manifest.signer) &&
                        rules_confirm_each(&state->audience, at.manifest.recipients);
        }
    }
}

/* A manifest that this node cannot unseal shows only the start of each recipient. */
static bool rules_may_be_excluded(const struct msy_audience *audience, const uint8_t *recipient)
{
    const struct msy_party *parties = (const void *)audience->parties.data;
    bool may = false;
    for (size_t i = 0; !may && i < audience->parties.len / sizeof *parties; i++) {
        may = parties[i].is_excluded &&
              memcmp(parties[i].key, recipient, MSY_SEALED_RECIPIENT_BYTES) == 0;
    }
    return may;
}

static bool rules_is_disclosed(const struct msy_storage_state *state,
                               const struct msy_known_key *key)
{
    for (struct msy_grant_cursor at = {0}; msy_grant_next(&state->ledger.grants, &at);) {
        bool names = false;
        for (size_t i = 0; i < at.manifest.key_ids.len; i += MSY_STORAGE_KEY_ID_BYTES) {
            names |= memcmp(at.manifest.key_ids.data + i, key->public_key,
                            MSY_STORAGE_KEY_ID_BYTES) == 0;
        }
        names = names && msy_keys_trusts(state, at.manifest.signer);
        for (size_t i = 0; names && i < at.manifest.recipients.len; i += 32) {
            const uint8_t *recipient = at.manifest.recipients.data + i;
            const struct msy_party *party = msy_audience_find(&state->audience, recipient);
            if (msy_key_manifest_sealed(&at.manifest) != NULL
                    ? rules_may_be_excluded(&state->audience, recipient)
                    : party != NULL && party->is_excluded) {
                return true;
            }
        }
    }
    return false;
}

/* Rule 4. */
static bool rules_may_write(const struct msy_storage *storage, const struct msy_known_key *key)
{
    const struct msy_storage_state *state = storage->state;
    return memcmp(key->record.exclusions, state->audience.exclusions, 32) == 0 &&
           (msy_keys_trusts(state, key->record.creator) ||
            memcmp(key->record.creator, storage->space->node->id, 32) == 0) &&
           !rules_is_disclosed(state, key);
}

static meshsync_status rules_export(struct msy_storage *storage)
{
    struct msy_storage_state *state = storage->state;
    const struct msy_known_key *keys = (const void *)state->ledger.keys.data;
    const size_t count = state->ledger.keys.len / sizeof *keys;
    msy_buf_reset(&state->exported);
    const meshsync_status status = msy_buf_reserve(&state->exported, count * sizeof *storage->keys);
    struct msy_storage_key *out = (void *)state->exported.data;
    storage->keys = out;
    storage->keys_count = 0;
    storage->write_key = NULL;
    for (size_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        if (keys[i].is_accepted == 0) {
            continue;
        }
        struct msy_storage_key *key = &out[storage->keys_count++];
        state->exported.len += sizeof *key;
        memcpy(key->id, keys[i].public_key, sizeof key->id);
        msy_derive_key(key->secret, keys[i].record.seed, "meshsync storage secret 1",
                       msy_bytes(storage->space->id, sizeof storage->space->id));
        if (storage->write_key == NULL && rules_may_write(storage, &keys[i])) {
            storage->write_key = key;
            memcpy(state->write_public, keys[i].public_key, sizeof state->write_public);
        }
    }
    return status;
}

meshsync_status msy_keys_judge(struct msy_storage *storage)
{
    const uint64_t now_ms = msy_storage_now_ms(storage);
    meshsync_status status = rules_list(storage, now_ms);
    status = status == MESHSYNC_OK ? rules_accept(storage) : status;
    const uint64_t expired_ms = rules_expired_ms(storage, now_ms);
    status =
        status == MESHSYNC_OK && expired_ms > now_ms ? rules_list(storage, expired_ms) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    rules_confirm(storage->state);
    return rules_export(storage);
}
