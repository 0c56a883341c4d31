/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a permission snapshot: converts all access records into arrays for the permission rules
 * (access/rules.h), and evaluates the rules. */
#include "access/permissions_build.h"

#include <stdlib.h>

#include "access/permissions_data.h"
#include "base/dynamic_array.h"
#include "leaf/skip.h"

/* ---- Keys ---- */

static int perms_order(const void *a, const void *b)
{
    const uint8_t *left = a, *right = b; /* Keys are random, so two bytes usually decide. */
    const int order = (left[0] - right[0]) * 256 + left[1] - right[1];
    return order != 0 ? order : memcmp(a, b, 32);
}

static bool perms_add_key(struct msy_alloc *alloc, uint8_t (**keys)[32], uint32_t *count,
                          uint32_t *cap, const uint8_t key[32])
{
    if (*count > 0 && perms_order((*keys)[*count - 1], key) == 0) {
        return true;
    }
    if (!msy_array_grow(alloc, keys, cap, *count + 1, sizeof **keys)) {
        return false;
    }
    memcpy((*keys)[*count], key, 32);
    *count += 1;
    return true;
}

static void perms_sort_keys(uint8_t (*keys)[32], uint32_t *count)
{
    uint32_t kept = 0;
    if (*count > 1) {
        qsort(keys, *count, sizeof *keys, perms_order);
    }
    for (uint32_t i = 0; i < *count; i++) {
        if (kept == 0 || memcmp(keys[kept - 1], keys[i], sizeof *keys) != 0) {
            memmove(keys[kept++], keys[i], sizeof *keys);
        }
    }
    *count = kept;
}

struct perms_search {
    const uint8_t *keys, *key;
};

static int perms_order_index(const void *index, const void *sought)
{
    const struct perms_search *search = sought;
    return perms_order(search->keys + (size_t)32 * *(const uint32_t *)index, search->key);
}

bool msy_perms_rank(const void *keys, const uint32_t *order, uint32_t count, const uint8_t key[32],
                    uint32_t *rank)
{
    const struct perms_search search = {keys, key};
    return msy_array_find(order, count, sizeof *order, &search, perms_order_index, rank);
}

const struct perms_device *msy_perms_find(const struct msy_perms *perms, const uint8_t device[32],
                                          uint32_t *index)
{
    uint32_t rank = 0;
    if (!msy_perms_rank(perms->devices, perms->device_order, perms->devices_count, device, &rank)) {
        return NULL;
    }
    *index = perms->device_order[rank];
    return &perms->answers[*index];
}

struct perms_ticket *msy_perms_ticket(const struct msy_perms *perms, const uint8_t key[32])
{
    uint32_t rank = 0;
    return msy_perms_rank(perms->keys, perms->key_order, perms->keys_count, key, &rank)
               ? &perms->tickets[perms->key_order[rank]]
               : NULL;
}

static meshsync_status perms_list_keys(struct msy_perms *perms, const uint8_t founder[32],
                                       const struct msy_access_terms *terms)
{
    bool good = perms_add_key(perms->alloc, &perms->devices, &perms->devices_count,
                              &perms->devices_cap, founder);
    if (good && terms->terms.has_recovery) {
        good = perms_add_key(perms->alloc, &perms->devices, &perms->devices_count,
                             &perms->devices_cap, terms->terms.recovery);
    }
    for (uint32_t i = 0; i < perms->source.records_count && good; i++) {
        const struct msy_records_entry *record = &perms->source.records[i];
        /* Records of one actor are adjacent, so skip a repeated author. */
        good = (i > 0 && memcmp(record->author, record[-1].author, sizeof record->author) == 0) ||
               perms_add_key(perms->alloc, &perms->devices, &perms->devices_count,
                             &perms->devices_cap, record->author);
        if (good && record->type == MSY_RULES_DECISION) {
            good = perms_add_key(perms->alloc, &perms->devices, &perms->devices_count,
                                 &perms->devices_cap, record->subject);
        } else if (good) {
            good = perms_add_key(perms->alloc, &perms->keys, &perms->keys_count, &perms->keys_cap,
                                 record->subject);
        }
    }
    if (!good) {
        return MESHSYNC_E_NO_MEMORY;
    }
    perms_sort_keys(perms->devices, &perms->devices_count);
    perms_sort_keys(perms->keys, &perms->keys_count);
    return MESHSYNC_OK;
}

/* ---- Chains ---- */

static uint32_t *perms_slot(struct msy_perms *perms, const struct msy_actor *id)
{
    return &perms->slots[msy_get_be64(id->id) % PERMS_SLOTS];
}

bool msy_perms_chain(const struct msy_perms *perms, const struct msy_actor *id, uint32_t *index)
{
    uint32_t next = perms->slots[msy_get_be64(id->id) % PERMS_SLOTS];
    while (next != 0 && !msy_actor_equal(&perms->named[next - 1].id, id)) {
        next = perms->named[next - 1].next;
    }
    *index = next - 1;
    return next != 0;
}

/* One chain (a linear part of a device's history) that was visited while following predecessor
 * links. The links are followed until they reach a chain that the snapshot already has. */
struct perms_step {
    struct msy_actor id;
    uint32_t device;
    bool goes_on; /* True if this chain continues an earlier chain of the same device. */
    struct msy_tip before;
};

static meshsync_status perms_step_back(struct msy_perms *perms, struct msy_store_txn *txn,
                                       uint32_t space, const struct msy_actor *id,
                                       struct perms_step *step)
{
    struct msy_epoch epoch;
    struct msy_epoch older;
    meshsync_status status = msy_history_epoch(txn, space, id, &epoch);
    *step = (struct perms_step){.id = *id, .goes_on = epoch.has_predecessor};
    step->before = epoch.predecessor;
    if (status == MESHSYNC_OK && step->goes_on) { /* The claimed predecessor may be forged. */
        status = msy_history_epoch(txn, space, &epoch.predecessor.actor, &older);
        step->goes_on =
            status == MESHSYNC_OK && memcmp(older.device, epoch.device, sizeof epoch.device) == 0;
        perms->dangling = perms->dangling || status == MESHSYNC_E_NOT_FOUND;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    /* Ignore the chain if no access record mentions its device. */
    if (status == MESHSYNC_OK && msy_perms_find(perms, epoch.device, &step->device) == NULL) {
        status = MESHSYNC_E_NOT_FOUND;
    }
    return status;
}

static bool perms_push_chain(struct msy_perms *perms, struct msy_rules_chain chain,
                             struct perms_chain name)
{
    if (!msy_array_grow(perms->alloc, &perms->named, &perms->named_cap, perms->chains_count + 1,
                        sizeof *perms->named) ||
        !msy_array_grow(perms->alloc, &perms->chains, &perms->chains_cap, perms->chains_count + 1,
                        sizeof *perms->chains)) {
        return false;
    }
    perms->named[perms->chains_count] = name;
    perms->chains[perms->chains_count++] = chain;
    return true;
}

meshsync_status msy_perms_add_placeholder(struct msy_perms *perms, uint32_t device)
{
    const struct msy_rules_chain chain = {.device = device, .before = MSY_RULES_NONE};
    perms->answers[device].placeholder = perms->chains_count;
    return perms_push_chain(perms, chain, (struct perms_chain){.next = 0}) ? MESHSYNC_OK
                                                                           : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status perms_add_chain(struct msy_perms *perms, const struct perms_step *step)
{
    uint32_t before = 0;
    struct msy_rules_chain chain = {.device = step->device, .before = MSY_RULES_NONE};
    if (step->goes_on && msy_perms_chain(perms, &step->before.actor, &before)) {
        chain.before = (int32_t)before;
        chain.before_seq = step->before.seq;
    }
    uint32_t *slot = perms_slot(perms, &step->id);
    if (!perms_push_chain(perms, chain, (struct perms_chain){.id = step->id, .next = *slot})) {
        return MESHSYNC_E_NO_MEMORY;
    }
    *slot = perms->chains_count;
    return MESHSYNC_OK;
}

/* Adds a chain of changes to the snapshot, preceded by the chains that it continues. Returns
 * E_NOT_FOUND if no access record mentions the chain's device. */
static meshsync_status perms_follow(struct msy_perms *perms, struct msy_store_txn *txn,
                                    uint32_t space, struct msy_actor id)
{
    struct perms_step *steps = NULL;
    uint32_t count = 0;
    uint32_t cap = 0;
    uint32_t index = 0;
    bool more = !msy_perms_chain(perms, &id, &index);
    meshsync_status status = MESHSYNC_OK;
    while (more && status == MESHSYNC_OK) {
        if (!msy_array_grow(perms->alloc, &steps, &cap, count + 1, sizeof *steps)) {
            status = MESHSYNC_E_NO_MEMORY;
            continue;
        }
        status = perms_step_back(perms, txn, space, &id, &steps[count]);
        id = steps[count].before.actor;
        more = steps[count].goes_on && !msy_perms_chain(perms, &id, &index);
        count += 1;
    }
    while (count > 0 && status == MESHSYNC_OK) {
        count -= 1;
        status = perms_add_chain(perms, &steps[count]);
    }
    msy_free(perms->alloc, steps, cap * sizeof *steps);
    return status;
}

/* Converts a reference to a change (`tip`) into a chain index and sequence number. Returns
 * E_NOT_FOUND if this node lacks the change, or if no access record mentions its device. */
static meshsync_status perms_position(struct msy_perms *perms, struct msy_store_txn *txn,
                                      uint32_t space, struct msy_tip tip,
                                      struct msy_rules_position *place)
{
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, space, &tip.actor, tip.seq, tip.hash, &lsn);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_FORGOTTEN) {
        return status;
    }
    status = msy_history_resolve_tip(txn, space, &tip);
    if (status == MESHSYNC_OK) {
        status = perms_follow(perms, txn, space, tip.actor);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    place->seq = tip.seq;
    return msy_perms_chain(perms, &tip.actor, &place->chain) ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* ---- Input of the permission rules ---- */

/* The arrays have capacity for this many more items, and one for every PERMS_SPARE_SHARE records.
 * A full snapshot is built again, which thus adds a constant cost to each appended record. */
enum { PERMS_SPARE_MIN = 16, PERMS_SPARE_SHARE = 4 };

static meshsync_status perms_allocate(struct msy_perms *perms)
{
    const struct msy_records *gather = &perms->source;
    struct msy_alloc *alloc = perms->alloc;
    const uint32_t spare = PERMS_SPARE_MIN + gather->records_count / PERMS_SPARE_SHARE;
    const struct perms_capacity cap = {.records = gather->records_count + spare,
                                       .devices = perms->devices_count + spare,
                                       .keys = perms->keys_count + spare,
                                       .tips = gather->tips_count + spare,
                                       .kills = gather->kills_count + 1};
    perms->cap = cap;
    perms->input.spare = spare;
    perms->answers = msy_new_array(alloc, cap.devices, sizeof *perms->answers);
    perms->device_order = msy_new_array(alloc, cap.devices, sizeof *perms->device_order);
    perms->records = msy_new_array(alloc, cap.records, sizeof *perms->records);
    perms->about = msy_new_array(alloc, cap.records, sizeof *perms->about);
    perms->from = msy_new_array(alloc, cap.tips, sizeof *perms->from);
    perms->kills = msy_new_array(alloc, cap.kills, sizeof *perms->kills);
    perms->tickets = msy_new_array(alloc, cap.keys, sizeof *perms->tickets);
    perms->key_order = msy_new_array(alloc, cap.keys, sizeof *perms->key_order);
    if (perms->answers == NULL || perms->device_order == NULL || perms->records == NULL ||
        perms->about == NULL || perms->from == NULL || perms->kills == NULL ||
        perms->tickets == NULL || perms->key_order == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < perms->keys_count; i++) {
        perms->key_order[i] = i;
    }
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < perms->devices_count && status == MESHSYNC_OK; i++) {
        perms->device_order[i] = i;
        status = msy_perms_add_placeholder(perms, i);
    }
    return status;
}

/* Converts two lists of an access decision to array indexes: its cutoff (`from`) and the decisions
 * that it supersedes. */
static meshsync_status perms_decision(struct msy_perms *perms, struct msy_store_txn *txn,
                                      uint32_t space, uint32_t number)
{
    const struct msy_records *gather = &perms->source;
    const struct msy_records_entry *gathered = &gather->records[number];
    struct msy_rules_record *record = &perms->records[number];
    struct msy_rules_position *from = &perms->from[gathered->from_first];
    uint32_t *kills = &perms->kills[gathered->kills_first];
    record->from = from;
    record->kills = kills;
    record->kills_earlier = gathered->kills_earlier;
    record->order = gathered->lsn;
    for (uint32_t i = 0; i < gathered->from_count; i++) {
        meshsync_status status = perms_position(
            perms, txn, space, gather->tips[gathered->from_first + i], &from[record->from_count]);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        record->from_count += status == MESHSYNC_OK ? 1 : 0;
    }
    for (uint32_t i = 0; i < gathered->kills_count; i++) {
        uint32_t at = 0;
        if (msy_records_find(gather, &gather->kills[gathered->kills_first + i], &at)) {
            kills[record->kills_count++] = at;
        }
    }
    perms->dangling = perms->dangling || record->from_count < gathered->from_count ||
                      record->kills_count < gathered->kills_count ||
                      (msy_perms_names_ticket(gathered->invite) &&
                       msy_perms_ticket(perms, gathered->invite) == NULL);
    return MESHSYNC_OK;
}

meshsync_status msy_perms_convert(struct msy_perms *perms, struct msy_store_txn *txn,
                                  uint32_t space, uint32_t number)
{
    const struct msy_records_entry *gathered = &perms->source.records[number];
    struct msy_rules_record *record = &perms->records[number];
    *record = (struct msy_rules_record){.type = gathered->type,
                                        .actions = gathered->actions,
                                        .level = gathered->level,
                                        .revokes = gathered->revokes,
                                        .own = gathered->own,
                                        .signer = gathered->signer,
                                        .labelled = gathered->labelled,
                                        .limited = gathered->uses != 0,
                                        .time_ms = gathered->time_ms};
    if (gathered->lsn > perms->source.records[perms->newest].lsn) {
        perms->newest = number;
    }
    if (gathered->type != MSY_RULES_DECISION) {
        record->subject = (uint32_t)(msy_perms_ticket(perms, gathered->subject) - perms->tickets);
        return MESHSYNC_OK;
    }
    (void)msy_perms_find(perms, gathered->subject, &record->subject);
    return perms_decision(perms, txn, space, number);
}

/* If no decision's cutoff refers to the record's real chain, only its author matters, so the
 * author's placeholder chain is used. */
meshsync_status msy_perms_place(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                                uint32_t number)
{
    const struct msy_records_entry *record = &perms->source.records[number];
    struct msy_rules_position *at = &perms->records[number].at;
    struct msy_tip tip = {.actor = record->dot.ref.actor, .seq = record->dot.ref.seq};
    uint32_t device = 0;
    msy_put_be64(tip.hash, record->dot.ref.hash_prefix);
    /* An unapplied change comes after every cutoff, whatever position it claims. */
    const bool named = perms->chains_count > perms->devices_count && record->lsn != 0;
    const meshsync_status status = named ? msy_history_resolve_tip(txn, space, &tip) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    at->seq = tip.seq;
    if (!named || !msy_perms_chain(perms, &tip.actor, &at->chain)) {
        (void)msy_perms_find(perms, record->author, &device);
        at->chain = perms->answers[device].placeholder;
    }
    if (record->type != MSY_RULES_MEMBER) {
        perms->answers[msy_perms_author(perms, number)].has_issued = true;
    }
    return MESHSYNC_OK;
}

void msy_perms_set_input(struct msy_perms *perms, uint32_t count)
{
    perms->input.chains = perms->chains;
    perms->input.chains_count = perms->chains_count;
    perms->input.records = perms->records;
    perms->input.records_count = count;
    perms->input.devices_count = perms->devices_count;
    perms->input.keys_count = perms->keys_count;
}

uint64_t msy_perms_repairs(struct msy_store_txn *txn)
{
    meshsync_bytes value;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_REPAIRS), &value);
    return status == MESHSYNC_OK && value.len == 8 ? msy_get_be64(value.data)
           : status == MESHSYNC_E_NOT_FOUND        ? 0
                                                   : UINT64_MAX;
}

/* ---- Construction ---- */

/* Groups the decisions by the device that they are about. */
static void perms_sort_about(struct msy_perms *perms)
{
    uint32_t first = 0;
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        const struct msy_rules_record *record = &perms->records[i];
        if (record->type == MSY_RULES_DECISION) {
            perms->answers[record->subject].about_count += 1;
        }
    }
    for (uint32_t i = 0; i < perms->devices_count; i++) {
        perms->answers[i].about_first = first;
        first += perms->answers[i].about_count;
        perms->answers[i].about_count = 0;
        perms->answers[i].steady = true;
    }
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        const struct msy_rules_record *record = &perms->records[i];
        if (record->type == MSY_RULES_DECISION) {
            struct perms_device *device = &perms->answers[record->subject];
            perms->about[device->about_first + device->about_count] = i;
            device->about_count += 1;
            perms->about_count += 1;
            device->steady = device->steady && record->from_count == 0;
        }
    }
}

static uint64_t perms_lsn(const struct msy_perms *perms, uint32_t number)
{
    return number != 0 ? perms->source.records[number - 1].lsn : 0;
}

/* Finds each device's latest member record, and the record that creates each ticket. */
static void perms_index_tickets(struct msy_perms *perms)
{
    const struct msy_records_entry *records = perms->source.records;
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        if (records[i].type == MSY_RULES_MEMBER) {
            uint32_t *joined = &perms->answers[msy_perms_author(perms, i)].joined;
            perms->answers[msy_perms_author(perms, i)].rejoined = *joined != 0;
            *joined = records[i].lsn > perms_lsn(perms, *joined) ? i + 1 : *joined;
        } else if (records[i].type == MSY_RULES_INVITATION) {
            uint32_t *made = &perms->tickets[perms->records[i].subject].made;
            *made = *made == 0 || records[i].lsn < perms_lsn(perms, *made) ? i + 1 : *made;
        }
    }
}

/* An issuer or an administrator can withdraw a ticket. This needs the evaluated rules. */
static void perms_find_withdrawals(struct msy_perms *perms)
{
    const struct msy_records_entry *records = perms->source.records;
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        if (records[i].type != MSY_RULES_INVITATION) {
            continue;
        }
        struct perms_ticket *ticket = &perms->tickets[perms->records[i].subject];
        const uint32_t author = msy_perms_author(perms, i);
        if (i + 1 != ticket->made && records[i].time_ms != 0 &&
            (author == msy_perms_author(perms, ticket->made - 1) ||
             (records[i].time_ms == MSY_INVITE_ENDED_MS &&
              msy_rules_may(perms->rules, author, &perms->records[i].at).level <
                  MSY_RULES_LEVELS)) &&
            (ticket->withdrawn == 0 || records[i].lsn < perms_lsn(perms, ticket->withdrawn))) {
            ticket->withdrawn = i + 1;
        }
    }
}

static void perms_count_tickets(struct msy_perms *perms)
{
    const struct msy_records_entry *records = perms->source.records;
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        if (records[i].type == MSY_RULES_INVITATION) {
            struct perms_ticket *ticket = &perms->tickets[perms->records[i].subject];
            ticket->uses = records[i].uses > ticket->uses ? records[i].uses : ticket->uses;
        }
    }
    for (uint32_t i = 0; i < perms->devices_count; i++) {
        const uint32_t *about = &perms->about[perms->answers[i].about_first];
        for (uint32_t k = 0; k < perms->answers[i].about_count; k++) {
            struct perms_ticket *ticket = msy_perms_ticket(perms, records[about[k]].invite);
            if (ticket != NULL && ticket->counted != i + 1) {
                ticket->counted = i + 1;
                ticket->used += 1;
            }
        }
    }
}

static meshsync_status perms_build(struct msy_perms *perms, struct msy_store_txn *txn,
                                   uint32_t space, const uint8_t founder[32],
                                   const struct msy_access_terms *terms)
{
    perms->input.recovery = MSY_RULES_NONE;
    meshsync_status status = perms_list_keys(perms, founder, terms);
    if (status == MESHSYNC_OK) {
        status = perms_allocate(perms);
    }
    for (uint32_t i = 0; i < perms->source.records_count && status == MESHSYNC_OK; i++) {
        status = msy_perms_convert(perms, txn, space, i);
    }
    for (uint32_t i = 0; i < perms->source.records_count && status == MESHSYNC_OK; i++) {
        status = msy_perms_place(perms, txn, space, i);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_perms_find(perms, founder, &perms->input.founder);
    perms->recovery = UINT32_MAX;
    perms->upgraded = terms->version == 1;
    perms->lenient = perms->upgraded || terms->terms.lenient;
    if (terms->terms.has_recovery) {
        (void)msy_perms_find(perms, terms->terms.recovery, &perms->recovery);
        perms->input.recovery = (int32_t)perms->recovery;
    }
    perms->input.needs_label = perms->source.label[0] != 0;
    perms->built_lsn = perms->source.lsn;
    perms->repairs = msy_perms_repairs(txn);
    msy_perms_set_input(perms, perms->source.records_count);
    perms_sort_about(perms);
    perms_count_tickets(perms);
    perms_index_tickets(perms);
    msy_guests_tally(perms);
    status = msy_rules_new(perms->alloc, &perms->input, &perms->rules);
    for (uint32_t i = 0; i < perms->devices_count && status == MESHSYNC_OK; i++) {
        perms->answers[i].now = msy_rules_may(perms->rules, i, NULL);
    }
    if (status == MESHSYNC_OK) {
        perms_find_withdrawals(perms);
    }
    return status;
}

static meshsync_status perms_new(struct msy_alloc *alloc, struct msy_records_source from,
                                 const struct msy_records *unapplied, struct msy_perms **out)
{
    struct msy_space_row_descriptor row;
    struct msy_access_terms terms;
    struct msy_perms *perms = (struct msy_perms *)msy_new(alloc, sizeof *perms);
    *out = NULL;
    if (perms == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    perms->alloc = alloc;
    msy_records_init(&perms->source, alloc);
    meshsync_status status = msy_access_row(from.txn, from.space, &row);
    from.id = row.id;
    if (status == MESHSYNC_OK) {
        status = msy_access_terms(from.txn, from.space, &terms);
    }
    if (status == MESHSYNC_OK) {
        from.label = terms.version >= 2 ? terms.terms.label : row.label;
        status = msy_records_collect(&perms->source, &from);
    }
    if (status == MESHSYNC_OK && unapplied != NULL) {
        status = msy_records_merge(&perms->source, unapplied);
    }
    if (status == MESHSYNC_OK) {
        status = perms_build(perms, from.txn, from.space, row.founder, &terms);
    }
    msy_wipe(&row, sizeof row);
    if (status != MESHSYNC_OK) {
        msy_perms_free(perms);
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    *out = perms;
    return MESHSYNC_OK;
}

meshsync_status msy_perms_new(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                              struct msy_sig_cache *verified, const struct msy_perms *earlier,
                              struct msy_perms **out)
{
    const struct msy_records_source from = {.txn = txn,
                                            .space = space,
                                            .verified = verified,
                                            .earlier = earlier != NULL ? &earlier->source : NULL};
    return perms_new(alloc, from, NULL, out);
}

meshsync_status msy_perms_extend(const struct msy_perms *stored, struct msy_store_txn *txn,
                                 uint32_t space, const struct msy_records *unapplied,
                                 struct msy_perms **out)
{
    const struct msy_records_source from = {.txn = txn, .space = space, .earlier = &stored->source};
    return perms_new(stored->alloc, from, unapplied, out);
}

void msy_perms_free(struct msy_perms *perms)
{
    if (perms == NULL) {
        return;
    }
    struct msy_alloc *alloc = perms->alloc;
    msy_rules_free(perms->rules);
    msy_free(alloc, perms->key_order, perms->cap.keys * sizeof *perms->key_order);
    msy_free(alloc, perms->tickets, perms->cap.keys * sizeof *perms->tickets);
    msy_free(alloc, perms->kills, perms->cap.kills * sizeof *perms->kills);
    msy_free(alloc, perms->from, perms->cap.tips * sizeof *perms->from);
    msy_free(alloc, perms->about, perms->cap.records * sizeof *perms->about);
    msy_free(alloc, perms->records, perms->cap.records * sizeof *perms->records);
    msy_free(alloc, perms->device_order, perms->cap.devices * sizeof *perms->device_order);
    msy_free(alloc, perms->answers, perms->cap.devices * sizeof *perms->answers);
    msy_free(alloc, perms->chains, perms->chains_cap * sizeof *perms->chains);
    msy_free(alloc, perms->named, perms->named_cap * sizeof *perms->named);
    msy_free(alloc, perms->keys, perms->keys_cap * sizeof *perms->keys);
    msy_free(alloc, perms->devices, perms->devices_cap * sizeof *perms->devices);
    msy_records_fini(&perms->source);
    msy_free(alloc, perms, sizeof *perms);
}
