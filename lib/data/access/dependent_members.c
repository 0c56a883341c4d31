/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the members whose membership depends on a given device or ticket. To find them, the
 * permission rules are evaluated again with selected records left out. A guest of a ticket is a
 * device that joined with that ticket. */
#include "access/dependent_members.h"

#include "access/key_lineage.h"
#include "access/permissions_data.h"

/*
 * Maximum number of log records to search when finding the changes that causally precede a ticket's
 * withdrawal. The limit bounds the time spent on one withdrawal. A member record beyond the limit
 * is assumed to precede the withdrawal. The node that withdrew the ticket needs no search, so its
 * result is always exact.
 */
enum { GUESTS_TRACE_MAX = 16384 };

/* State for computing one set of devices. */
struct guests {
    struct msy_perms *perms;
    struct msy_store_txn *txn;
    uint32_t space;
    uint8_t bit;   /* The set's bit in perms_device.sets. */
    uint32_t root; /* Index of the device for which the set is computed. */
    bool keeps;    /* True to leave devices that were granted a role out of the set. */
    bool *ignored; /* For each record, true to evaluate the rules without it. Owned. */
};

static bool guests_in(const struct guests *at, uint32_t device)
{
    return (at->perms->answers[device].sets & at->bit) != 0;
}

static bool guests_granted(struct msy_perms *perms, uint32_t device)
{
    return perms->answers[device].now.member &&
           msy_rules_why(perms->rules, device).decided != MSY_RULES_NONE;
}

/* Evaluates the permission rules without the records flagged in at->ignored. Each device that loses
 * its membership as a result is added to the set being computed. */
static meshsync_status guests_add_dropped(struct guests *at, bool *added)
{
    struct msy_perms *perms = at->perms;
    struct msy_rules_input input = perms->input;
    struct msy_rules *rules = NULL;
    input.ignored = at->ignored;
    meshsync_status status = msy_rules_new(perms->alloc, &input, &rules);
    for (uint32_t i = 0; i < perms->devices_count && status == MESHSYNC_OK; i++) {
        if (perms->answers[i].now.member && !guests_in(at, i) &&
            !msy_rules_may(rules, i, NULL).member) {
            perms->answers[i].sets |= at->bit;
            *added = true;
        }
    }
    msy_rules_free(rules);
    return status;
}

/* ---- Dependent members ---- */

/* Adds to the set being computed each member whose ticket was issued by a device already in the
 * set. It does not matter which device admitted the member. */
static void guests_add_invited(struct guests *at)
{
    struct msy_perms *perms = at->perms;
    for (bool added = true; added;) {
        added = false;
        for (uint32_t i = 0; i < perms->devices_count; i++) {
            struct perms_device *device = &perms->answers[i];
            if (!device->now.member || device->joined == 0 || guests_in(at, i) ||
                i == perms->input.founder) {
                continue;
            }
            const uint32_t made = perms->tickets[perms->records[device->joined - 1].subject].made;
            if (made != 0 && guests_in(at, msy_perms_author(perms, made - 1)) &&
                !(at->keeps && guests_granted(perms, i))) {
                device->sets |= at->bit;
                added = true;
            }
        }
    }
}

/*
 * Grows the set of devices with guests_add_invited() and guests_add_dropped() until it stops
 * changing, then removes the non-members. The rules are evaluated without any record written by a
 * device in the set. Even invitations are left out, because a stolen device can sign a new
 * invitation for the key of a used ticket.
 */
static meshsync_status guests_close(struct guests *at)
{
    struct msy_perms *perms = at->perms;
    meshsync_status status = MESHSYNC_OK;
    for (bool added = true; added && status == MESHSYNC_OK;) {
        guests_add_invited(at);
        for (uint32_t i = 0; i < perms->source.records_count; i++) {
            at->ignored[i] = at->ignored[i] || guests_in(at, msy_perms_author(perms, i));
        }
        added = false;
        status = guests_add_dropped(at, &added);
    }
    for (uint32_t i = 0; i < perms->devices_count; i++) {
        if (!perms->answers[i].now.member) {
            perms->answers[i].sets &= (uint8_t)~at->bit;
        }
    }
    return status;
}

/* Adds the members that joined with a ticket of a device in the set, where either device has
 * rotated its key since. */
static meshsync_status guests_add_rotated(struct guests *at, bool *added)
{
    struct msy_perms *perms = at->perms;
    const struct msy_key_source keys = {at->txn, at->space, perms};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < perms->devices_count && status == MESHSYNC_OK; i++) {
        const uint32_t joined = i != perms->input.founder ? perms->answers[i].joined : 0;
        const uint32_t made =
            joined != 0 ? perms->tickets[perms->records[joined - 1].subject].made : 0;
        uint32_t index = made != 0 ? msy_perms_author(perms, made - 1) : 0;
        uint8_t key[32];
        memcpy(key, perms->devices[index], sizeof key);
        /* While the issuer's old key is valid, the new key may be a thief's. */
        if (made != 0 && !guests_in(at, index) && !perms->answers[index].now.member) {
            status = msy_keys_current(&keys, key);
        }
        if (made == 0 || status != MESHSYNC_OK || msy_perms_find(perms, key, &index) == NULL ||
            !guests_in(at, index)) {
            continue;
        }
        memcpy(key, perms->devices[i], sizeof key);
        status = perms->answers[i].now.member ? MESHSYNC_OK : msy_keys_current(&keys, key);
        if (msy_perms_find(perms, key, &index) != NULL && perms->answers[index].now.member &&
            !guests_in(at, index)) {
            perms->answers[index].sets |= at->bit;
            *added = true;
        }
    }
    return status;
}

static meshsync_status guests_find_dependent(struct guests *at)
{
    meshsync_status status = MESHSYNC_OK;
    at->perms->answers[at->root].sets |= at->bit;
    for (bool added = true; added && status == MESHSYNC_OK;) {
        added = false;
        status = guests_close(at);
        at->perms->answers[at->root].sets |= at->bit; /* The device may be revoked already. */
        status = status == MESHSYNC_OK ? guests_add_rotated(at, &added) : status;
    }
    at->perms->answers[at->root].sets &= (uint8_t)~at->bit;
    return status;
}

/* ---- Members that joined after their ticket was withdrawn ---- */

/* The causal dependencies of the change at LSN `top`. */
struct guests_trace {
    uint64_t top;
    uint64_t oldest;              /* All records up to this LSN are treated as dependencies. */
    bool cause[GUESTS_TRACE_MAX]; /* Entry i is true if the change at LSN top - i is a
                                     dependency. */
    struct msy_change_header header;
};

/* Marks `tip`, a dependency of the change at LSN `of`. */
static meshsync_status guests_trace_tip(const struct guests *at, struct guests_trace *trace,
                                        uint64_t of, const struct msy_tip *tip)
{
    struct msy_watermark watermark;
    uint64_t lsn = 0;
    meshsync_status status =
        msy_history_find(at->txn, at->space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_E_FORGOTTEN) { /* It may have depended on any record before it. */
        status = msy_watermark_read(at->txn, at->space, &watermark);
        lsn = watermark.past < of ? watermark.past : of;
        trace->oldest = lsn > trace->oldest ? lsn - 1 : trace->oldest;
    } else if (status == MESHSYNC_OK && trace->top - lsn < GUESTS_TRACE_MAX) {
        trace->cause[trace->top - lsn] = true;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Marks the direct dependencies of the change at `lsn` in trace->cause. */
static meshsync_status guests_trace_change(const struct guests *at, struct guests_trace *trace,
                                           uint64_t lsn)
{
    struct msy_change_header *header = &trace->header;
    struct msy_record record;
    meshsync_bytes unused;
    const uint8_t *signature = NULL;
    meshsync_status status = msy_history_record_head(at->txn, lsn, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A local change depends on every earlier log record, unless an install has moved it. The
     * same is assumed for a stub (a compacted change), which does not list its dependencies. */
    if ((record.flags & (MSY_RECORD_LOCAL | MSY_RECORD_EXACT)) == MSY_RECORD_LOCAL ||
        msy_record_is_stub(&record)) {
        trace->oldest = lsn > trace->oldest ? lsn : trace->oldest;
        return MESHSYNC_OK;
    }
    if (msy_change_parse_header(record.change, header, &unused, &signature, &unused) !=
        MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    if (header->seq > 1) {
        header->predecessor = (struct msy_tip){.actor = header->actor, .seq = header->seq - 1};
        memcpy(header->predecessor.hash, header->prev, sizeof header->prev);
    }
    if (header->seq > 1 || header->has_predecessor) {
        status = guests_trace_tip(at, trace, lsn, &header->predecessor);
    }
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = guests_trace_tip(at, trace, lsn, &header->heads[i]);
    }
    return status;
}

/* Determines, for each device that joined with a ticket, whether the join causally precedes the
 * ticket's withdrawal. The result is stored with the device's member record, so later permission
 * snapshots inherit it. */
static meshsync_status guests_compare(const struct guests *at, uint32_t key)
{
    struct msy_perms *perms = at->perms;
    struct guests_trace *trace = msy_new(perms->alloc, sizeof *trace);
    if (trace == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = MESHSYNC_OK;
    trace->top = perms->source.records[perms->tickets[key].withdrawn - 1].lsn;
    trace->oldest = trace->top > GUESTS_TRACE_MAX ? trace->top - GUESTS_TRACE_MAX : 0;
    trace->cause[0] = true;
    const uint32_t mark = msy_store_mark(at->txn);
    uint64_t next = trace->top; /* trace->cause is final for this LSN and all higher LSNs. */
    for (uint32_t i = 0; i < perms->source.records_count && status == MESHSYNC_OK; i++) {
        struct msy_records_entry *record = &perms->source.records[i];
        if (record->type != MSY_RULES_MEMBER || perms->records[i].subject != key ||
            record->compared) {
            continue;
        }
        for (; next > record->lsn && record->lsn > trace->oldest && status == MESHSYNC_OK; next--) {
            if (trace->cause[trace->top - next]) {
                msy_store_release(at->txn, mark);
                status = guests_trace_change(at, trace, next);
            }
        }
        record->compared = status == MESHSYNC_OK;
        record->late = record->lsn > trace->top ||
                       (record->lsn > trace->oldest && !trace->cause[trace->top - record->lsn]);
    }
    msy_free(perms->alloc, trace, sizeof *trace);
    return status;
}

static meshsync_status guests_find_late(struct guests *at, bool own)
{
    struct msy_perms *perms = at->perms;
    meshsync_status status = MESHSYNC_OK;
    bool any = false;
    for (uint32_t i = 0; i < perms->source.records_count && status == MESHSYNC_OK; i++) {
        const struct msy_records_entry *record = &perms->source.records[i];
        if (record->type != MSY_RULES_MEMBER) {
            continue;
        }
        const uint32_t key = perms->records[i].subject;
        const uint32_t withdrawn = perms->tickets[key].withdrawn;
        const uint32_t device = msy_perms_author(perms, i);
        if (withdrawn == 0 || perms->records[withdrawn - 1].limited ||
            (own && msy_perms_author(perms, withdrawn - 1) != at->root) ||
            guests_granted(perms, device)) {
            continue; /* A device that was granted a role is skipped too. The grant approves the
                         device and the devices that it invited. */
        }
        status = record->compared ? MESHSYNC_OK : guests_compare(at, key);
        at->ignored[i] = record->late;
        any = any || record->late;
        /* If the device joined late and was revoked on arrival, add it to the set anyway. The
         * devices that it invited must be found, even if another member admitted them. */
        if (record->late && !perms->answers[device].now.member && perms->answers[device].steady) {
            perms->answers[device].sets |= at->bit;
        }
    }
    at->keeps = true;
    perms->sets_none_late |= any ? 0 : at->bit;
    return status == MESHSYNC_OK && any ? guests_close(at) : status;
}

/* ---- Devices invited by a device that is still joining ---- */

/* Finds the devices that would have all rights if the device at->root were the founder. */
static meshsync_status guests_find_expected(struct guests *at)
{
    struct msy_perms *perms = at->perms;
    struct msy_rules_input input = perms->input;
    struct msy_rules *rules = NULL;
    input.founder = at->root;
    meshsync_status status = msy_rules_new(perms->alloc, &input, &rules);
    for (uint32_t i = 0; i < perms->devices_count && status == MESHSYNC_OK; i++) {
        if (msy_rules_may(rules, i, NULL).actions == MSY_ACTIONS_ALL &&
            msy_rules_why(perms->rules, i).decided == MSY_RULES_NONE) {
            perms->answers[i].sets |= at->bit;
        }
    }
    msy_rules_free(rules);
    return status;
}

/* ---- Queries ---- */

meshsync_status msy_guests_find(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                                enum msy_guests_set set, const uint8_t *device)
{
    struct guests at = {.perms = perms, .txn = txn, .space = space, .bit = (uint8_t)(1u << set)};
    const size_t size = perms->source.records_count + 1u;
    if ((perms->sets_known & at.bit) != 0 &&
        (device == NULL || memcmp(perms->sets_of[set], device, 32) == 0)) {
        return MESHSYNC_OK;
    }
    perms->sets_known &= (uint8_t)~at.bit;
    perms->sets_none_late &= (uint8_t)~at.bit;
    for (uint32_t i = 0; i < perms->devices_count; i++) {
        perms->answers[i].sets &= (uint8_t)~at.bit;
    }
    if (device != NULL) {
        if (msy_perms_find(perms, device, &at.root) == NULL) {
            return MESHSYNC_OK;
        }
        memcpy(perms->sets_of[set], device, 32);
    }
    at.ignored = msy_new(perms->alloc, size);
    if (at.ignored == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status status = set == MSY_GUESTS_DEPENDENT ? guests_find_dependent(&at)
                                   : set == MSY_GUESTS_EXPECTED
                                       ? guests_find_expected(&at)
                                       : guests_find_late(&at, device != NULL);
    msy_free(perms->alloc, at.ignored, size);
    if (status == MESHSYNC_OK) {
        perms->sets_known |= at.bit;
    }
    return status;
}

bool msy_guests_has(const struct msy_perms *perms, enum msy_guests_set set,
                    const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    return found != NULL && ((found->sets & perms->sets_known) >> set & 1) != 0;
}

const uint8_t *msy_guests_next(const struct msy_perms *perms, enum msy_guests_set set,
                               const uint8_t *after)
{
    uint32_t index = 0;
    if ((perms->sets_none_late >> set & 1) != 0) {
        return NULL;
    }
    if (after != NULL &&
        msy_perms_rank(perms->devices, perms->device_order, perms->devices_count, after, &index)) {
        index += 1;
    }
    while (index < perms->devices_count &&
           (perms->answers[perms->device_order[index]].sets >> set & 1) == 0) {
        index += 1;
    }
    return msy_perms_device(perms, index);
}

bool msy_guests_ticket(const struct msy_perms *perms, const uint8_t device[32],
                       struct msy_guests_ticket *ticket)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->joined == 0) {
        return false;
    }
    const uint32_t key = perms->records[found->joined - 1].subject;
    const struct perms_ticket *used = &perms->tickets[key];
    const bool unlimited = used->made != 0 && used->uses == 0 && used->withdrawn == 0;
    ticket->key = perms->keys[key];
    ticket->expires_ms = unlimited ? perms->records[used->made - 1].time_ms : 0;
    return true;
}

bool msy_guests_authorized(const struct msy_perms *perms, const uint8_t invite[32])
{
    const struct perms_ticket *ticket = msy_perms_ticket(perms, invite);
    return ticket != NULL && ticket->made != 0 && msy_rules_admits(perms->rules, ticket->made - 1);
}

bool msy_guests_withdrawn(const struct msy_perms *perms, const uint8_t invite[32])
{
    const struct perms_ticket *ticket = msy_perms_ticket(perms, invite);
    return ticket != NULL && ticket->withdrawn != 0;
}

bool msy_guests_used(const struct msy_perms *perms, const uint8_t device[32],
                     const uint8_t invite[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->joined == 0) {
        return false;
    }
    const uint32_t end = found->rejoined ? perms->source.records_count : found->joined;
    for (uint32_t i = found->rejoined ? 0 : end - 1; i < end; i++) {
        const struct msy_records_entry *record = &perms->source.records[i];
        if (record->type == MSY_RULES_MEMBER && msy_perms_author(perms, i) == index &&
            memcmp(record->subject, invite, sizeof record->subject) == 0) {
            return true;
        }
    }
    return false;
}

uint64_t msy_guests_count(const struct msy_perms *perms, const uint8_t invite[32],
                          uint64_t *last_ms)
{
    const struct perms_ticket *ticket = msy_perms_ticket(perms, invite);
    *last_ms = ticket != NULL ? ticket->joined_ms : 0;
    return ticket != NULL ? ticket->guests : 0;
}
