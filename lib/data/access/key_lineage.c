/* SPDX-License-Identifier: Apache-2.0 */
/* Follows the key rotations that a space has recorded, in both directions. */
#include "access/key_lineage.h"

#include "access/permissions_data.h"

/* Successors of one key that are searched for a confirmation. Honest rotations rarely fork. */
enum { KEYS_SEARCH_MAX = 2 * MSY_SUCCESSION_LINKS_MAX };

static struct msy_access keys_access(const struct msy_key_source *at, const uint8_t key[32])
{
    struct msy_access access = {.member = true, .why = MSY_ACCESS_INVITED};
    if (at->perms != NULL) {
        msy_perms_why(at->perms, key, &access);
    }
    return access;
}

/* An old key admits its successor with a decision, or in version 1 with an invitation. */
static meshsync_status keys_next_candidate(const struct msy_key_source *at, const uint8_t old[32],
                                           uint8_t key[32])
{
    const uint8_t *next = NULL;
    if (at->perms == NULL) {
        return msy_access_next_record(at->txn, at->space, "invite", old, key);
    }
    for (uint32_t i = 0; i < at->perms->source.records_count; i++) {
        const struct msy_records_entry *record = &at->perms->source.records[i];
        const bool admits =
            record->type == MSY_RULES_INVITATION ? at->perms->upgraded : record->own;
        if (admits && memcmp(record->author, old, 32) == 0 &&
            memcmp(record->subject, key, 32) > 0 &&
            (next == NULL || memcmp(record->subject, next, 32) < 0)) {
            next = record->subject;
        }
    }
    if (next == NULL) {
        return MESHSYNC_E_END;
    }
    memcpy(key, next, 32);
    return MESHSYNC_OK;
}

/* Iterates over the direct successors of `old` in order of id. Start with a `key` of zeros. */
static meshsync_status keys_next_successor(const struct msy_key_source *at, const uint8_t old[32],
                                           uint8_t key[32])
{
    meshsync_status status = MESHSYNC_OK;
    while ((status = keys_next_candidate(at, old, key)) == MESHSYNC_OK) {
        uint8_t before[32];
        memcpy(before, key, sizeof before);
        status = msy_access_previous(at->txn, at->space, before);
        if (status == MESHSYNC_OK ? memcmp(before, old, 32) == 0 : status != MESHSYNC_E_END) {
            break;
        }
    }
    return status;
}

/* A grant by one of the key's own predecessors confirms nothing. */
static meshsync_status keys_granted(const struct msy_key_source *at, const uint8_t key[32],
                                    bool *granted)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(at->perms, key, &index);
    for (uint32_t i = 0; found != NULL && i < found->about_count && !*granted; i++) {
        const uint32_t number = at->perms->about[found->about_first + i];
        const struct msy_records_entry *record = &at->perms->source.records[number];
        meshsync_status status = MESHSYNC_OK;
        uint8_t before[32];
        memcpy(before, key, sizeof before);
        *granted = !record->revokes &&
                   msy_rules_effective_level(at->perms->rules, number) < MSY_RULES_LEVELS;
        for (uint32_t k = 0; *granted && k < MSY_SUCCESSION_LINKS_MAX && status == MESHSYNC_OK;
             k++) {
            status = msy_access_previous(at->txn, at->space, before);
            *granted = memcmp(before, record->author, sizeof before) != 0;
        }
        if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status keys_confirmed(const struct msy_key_source *at, const uint8_t key[32],
                                      bool *confirmed)
{
    uint8_t queue[KEYS_SEARCH_MAX][32];
    uint32_t count = at->perms != NULL ? 1 : 0;
    meshsync_status status = MESHSYNC_OK;
    memcpy(queue[0], key, sizeof queue[0]);
    *confirmed = false;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK && !*confirmed; i++) {
        uint8_t next[32] = {0};
        status = keys_granted(at, queue[i], confirmed);
        while (status == MESHSYNC_OK && !*confirmed && count < KEYS_SEARCH_MAX &&
               (status = keys_next_successor(at, queue[i], next)) == MESHSYNC_OK) {
            memcpy(queue[count++], next, sizeof next);
        }
        status = status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    return status;
}

static bool keys_revoked(const struct msy_key_source *at, const uint8_t key[32])
{
    return keys_access(at, key).why == MSY_ACCESS_REMOVED;
}

meshsync_status msy_keys_inherited(const struct msy_key_source *at, const uint8_t device[32],
                                   struct msy_key_chain *chain)
{
    meshsync_status status = MESHSYNC_OK;
    bool confirmed = false;
    memcpy(chain->keys[0], device, sizeof chain->keys[0]);
    for (chain->count = 1; chain->count <= MSY_SUCCESSION_LINKS_MAX; chain->count++) {
        const uint8_t *key = chain->keys[chain->count - 1];
        uint8_t *old = chain->keys[chain->count];
        memcpy(old, key, sizeof chain->keys[0]);
        status = msy_access_previous(at->txn, at->space, old);
        if (status == MESHSYNC_OK && !confirmed &&
            (keys_revoked(at, old) || keys_revoked(at, key))) {
            status = keys_confirmed(at, key, &confirmed);
            status = status == MESHSYNC_OK && !confirmed ? MESHSYNC_E_END : status;
        }
        if (status != MESHSYNC_OK) {
            break;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Takes one step forward, or returns E_END. Only an administrator can choose among several
 * successors, so a reference stays with the old key until one of them ranks highest. */
static meshsync_status keys_advance(const struct msy_key_source *at, uint8_t device[32])
{
    uint8_t next[32] = {0};
    uint8_t best[32];
    uint32_t best_rank = 0;
    bool unique = false;
    bool confirmed = false;
    meshsync_status status = MESHSYNC_OK;
    while ((status = keys_next_successor(at, device, next)) == MESHSYNC_OK &&
           (status = keys_confirmed(at, next, &confirmed)) == MESHSYNC_OK) {
        const uint32_t member = keys_access(at, next).member ? 1 : 0;
        const uint32_t rank = confirmed ? 2 + member : keys_revoked(at, device) ? 0 : member;
        unique = rank > best_rank || (unique && rank < best_rank);
        if (rank > best_rank) {
            best_rank = rank;
            memcpy(best, next, sizeof best);
        }
    }
    if (status != MESHSYNC_E_END || !unique) {
        return status;
    }
    memcpy(device, best, sizeof best);
    return MESHSYNC_OK;
}

meshsync_status msy_keys_current(const struct msy_key_source *at, uint8_t device[32])
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < MSY_SUCCESSION_LINKS_MAX && status == MESHSYNC_OK; i++) {
        status = keys_advance(at, device);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Sets *found if `old` is an earlier key of `key`. */
static meshsync_status keys_precedes(const struct msy_key_source *at, const uint8_t old[32],
                                     const uint8_t key[32], bool *found)
{
    uint8_t before[32];
    meshsync_status status = MESHSYNC_OK;
    memcpy(before, key, sizeof before);
    for (uint32_t i = 0; i < MSY_SUCCESSION_LINKS_MAX && status == MESHSYNC_OK && !*found; i++) {
        status = msy_access_previous(at->txn, at->space, before);
        *found = status == MESHSYNC_OK && memcmp(before, old, sizeof before) == 0;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_keys_next_other(const struct msy_key_source *at, const uint8_t device[32],
                                    uint8_t other[32])
{
    const struct msy_perms *perms = at->perms;
    uint8_t before[32];
    memcpy(before, device, sizeof before);
    const bool rotated = msy_access_previous(at->txn, at->space, before) != MESHSYNC_E_END;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < perms->devices_count && status == MESHSYNC_OK; i++) {
        const uint8_t *key = msy_perms_device(perms, i);
        bool found = false;
        if (perms->answers[perms->device_order[i]].now.actions == 0 ||
            memcmp(key, other, 32) <= 0) {
            continue;
        }
        status = keys_precedes(at, device, key, &found);
        status = status == MESHSYNC_OK && rotated ? keys_precedes(at, key, device, &found) : status;
        if (found) {
            memcpy(other, key, 32);
            return MESHSYNC_OK;
        }
    }
    return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
}

static meshsync_status keys_are_spared(const struct msy_key_source *at, const uint8_t device[32],
                                       const uint8_t *heir, const uint8_t other[32], bool *spared)
{
    uint8_t key[32];
    bool is_later = false;
    meshsync_status status = keys_precedes(at, device, other, &is_later);
    memcpy(key, other, sizeof key);
    *spared = heir != NULL && memcmp(key, heir, sizeof key) == 0;
    while (status == MESHSYNC_OK && is_later && !*spared && memcmp(key, device, sizeof key) != 0) {
        *spared = heir != NULL && memcmp(key, heir, sizeof key) == 0;
        status = keys_granted(at, key, spared);
        status = status == MESHSYNC_OK ? msy_access_previous(at->txn, at->space, key) : status;
    }
    return status;
}

meshsync_status msy_keys_next_shared(const struct msy_key_source *at, const uint8_t device[32],
                                     const uint8_t *heir, uint8_t other[32])
{
    meshsync_status status = MESHSYNC_OK;
    for (bool spared = true; status == MESHSYNC_OK && spared;) {
        status = msy_keys_next_other(at, device, other);
        status = status == MESHSYNC_OK ? keys_are_spared(at, device, heir, other, &spared) : status;
    }
    return status;
}
