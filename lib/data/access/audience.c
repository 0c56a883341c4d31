/* SPDX-License-Identifier: Apache-2.0 */
/* Derives the recipients and the exclusions of storage keys from the access records. */
#include "access/audience.h"

#include <stdlib.h>

#include "access/permissions_data.h"
#include "access/recipients.h"
#include "access/rules_invitation.h"
#include "access/suspended_ticket.h"
#include "access/write_key.h"

static int audience_order(const void *a, const void *b)
{
    return memcmp(a, b, 32);
}

struct msy_party *msy_audience_find(const struct msy_audience *audience, const uint8_t key[32])
{
    const size_t count = audience->parties.len / sizeof(struct msy_party);
    return count > 0 ? bsearch(key, audience->parties.data, count, sizeof(struct msy_party),
                               audience_order)
                     : NULL;
}

/* The number of decisions tells a second revocation from the first, whose key the party has got
 * when it was reinstated. */
static void audience_digest(struct msy_audience *audience, const struct msy_party *party,
                            uint32_t decisions)
{
    uint8_t count[4], next[sizeof audience->exclusions];
    if (party->is_excluded) {
        audience->has_outsider = true;
        msy_put_be32(count, decisions);
        const meshsync_bytes parts[] = {
            {audience->exclusions, sizeof next}, {party->key, 32}, {count, sizeof count}};
        msy_hash(next, sizeof next, parts, 3);
        memcpy(audience->exclusions, next, sizeof next);
    }
}

/* Anyone can sign another invitation for a ticket's key, so the admitting one names the sponsor. */
static void audience_set_guest(struct msy_party *party, const struct msy_perms *perms,
                               uint32_t invitation, uint64_t now_ms)
{
    const uint32_t key = perms->records[invitation].subject;
    const struct perms_ticket *ticket = &perms->tickets[key];
    const uint32_t issuer = msy_perms_author(perms, invitation);
    const uint64_t expires_ms = perms->records[ticket->made - 1].time_ms;
    memcpy(party->sponsor, perms->devices[issuer], sizeof party->sponsor);
    party->is_guest = true;
    const bool is_cut_off = !perms->answers[issuer].now.member ||
                            !msy_guests_authorized(perms, perms->keys[key]) ||
                            msy_guests_has(perms, MSY_GUESTS_LATE, party->key) ||
                            (party->is_excluded && ticket->withdrawn != 0);
    party->is_late = is_cut_off || (expires_ms != 0 && expires_ms <= now_ms);
    party->expires_ms = is_cut_off ? 0 : expires_ms;
}

static meshsync_status audience_add_device(struct msy_audience *audience, struct msy_perms *perms,
                                           uint32_t index, uint64_t now_ms)
{
    const struct perms_device *device = &perms->answers[index];
    const struct msy_rules_why why = msy_rules_why(perms->rules, index);
    const bool is_key = msy_perms_key_grant(perms, device) != 0;
    /* A write key writes to the storage like a member, but nobody awaits its acknowledgements. */
    struct msy_party party = {
        .is_excluded = !device->now.member,
        .is_read_key =
            is_key && msy_perms_write_key(perms, perms->devices[index]) == MSY_WRITE_KEY_NONE,
        .may_write = (device->now.actions & (MSY_ACTION_WRITE | MSY_ACTION_TAG)) != 0 &&
                     index != perms->recovery && !is_key};
    memcpy(party.key, perms->devices[index], sizeof party.key);
    if (party.is_excluded && !msy_recipient_is_former(perms, party.key)) {
        return MESHSYNC_OK;
    }
    /* Revoking a late guest must not confirm the devices that it has admitted. */
    const bool needs_sponsor = party.is_excluded || (why.decided == MSY_RULES_NONE &&
                                                     device->now.level >= MSY_RULES_LEVELS);
    const struct msy_rules_why admission = msy_rules_admission(perms->rules, index);
    if (needs_sponsor && admission.invitation != MSY_RULES_NONE) {
        audience_set_guest(&party, perms, (uint32_t)admission.invitation, now_ms);
    } else if (needs_sponsor && admission.admitted_by != MSY_RULES_NONE) {
        memcpy(party.sponsor,
               perms->devices[msy_perms_author(perms, (uint32_t)admission.admitted_by)], 32);
    }
    party.has_ticket_key = msy_perms_ticket(perms, party.key) != NULL;
    audience_digest(audience, &party, device->about_count);
    return msy_buf_append(&audience->parties, &party, sizeof party);
}

struct audience_space {
    struct msy_perms_cache *cache;
    struct msy_store_txn *txn;
    uint32_t number;
};

static meshsync_status audience_add_ticket(struct msy_audience *audience,
                                           const struct audience_space *space,
                                           const struct msy_perms *perms, uint32_t index,
                                           uint64_t now_ms)
{
    const struct perms_ticket *ticket = &perms->tickets[index];
    uint32_t at = 0;
    if (ticket->made == 0 || perms->source.records[ticket->made - 1].uses != 0 ||
        perms->input.needs_label) {
        audience->has_outsider |= ticket->made != 0;
        return MESHSYNC_OK;
    }
    const uint32_t issuer = msy_perms_author(perms, ticket->made - 1);
    const uint64_t expires_ms = perms->records[ticket->made - 1].time_ms;
    const bool has_expired = expires_ms != 0 && expires_ms <= now_ms;
    const bool has_ended = has_expired || ticket->withdrawn != 0;
    struct msy_party party = {.is_ticket = true,
                              .is_excluded = has_ended || !perms->answers[issuer].now.member ||
                                             !msy_guests_authorized(perms, perms->keys[index])};
    memcpy(party.key, perms->keys[index], sizeof party.key);
    const meshsync_status status =
        party.is_excluded ? MESHSYNC_OK
                          : msy_ticket_suspended(space->cache, space->txn, space->number, party.key,
                                                 &party.is_excluded);
    memcpy(party.sponsor, perms->devices[issuer], sizeof party.sponsor);
    if (has_expired && expires_ms > audience->expired_ms) {
        audience->expired_ms = expires_ms;
    }
    audience_digest(audience, &party, has_ended ? UINT32_MAX : perms->answers[issuer].about_count);
    /* An invitation whose key is a device's must not stand in for that device. */
    return status == MESHSYNC_OK && msy_perms_find(perms, party.key, &at) == NULL
               ? msy_buf_append(&audience->parties, &party, sizeof party)
               : status;
}

meshsync_status msy_audience_list(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                  uint32_t space, struct msy_perms *perms, uint64_t now_ms,
                                  struct msy_audience *audience)
{
    const struct audience_space at = {cache, txn, space};
    msy_buf_reset(&audience->parties);
    memset(audience->exclusions, 0, sizeof audience->exclusions);
    audience->expired_ms = 0;
    audience->has_outsider = false;
    if (perms == NULL) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_guests_find(perms, txn, space, MSY_GUESTS_LATE, NULL);
    for (uint32_t i = 0; i < perms->devices_count && status == MESHSYNC_OK; i++) {
        status = audience_add_device(audience, perms, perms->device_order[i], now_ms);
    }
    for (uint32_t i = 0; i < perms->keys_count && status == MESHSYNC_OK; i++) {
        status = audience_add_ticket(audience, &at, perms, perms->key_order[i], now_ms);
    }
    if (audience->parties.len > 0) {
        qsort(audience->parties.data, audience->parties.len / sizeof(struct msy_party),
              sizeof(struct msy_party), audience_order);
    }
    return status;
}
