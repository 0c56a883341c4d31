/* SPDX-License-Identifier: Apache-2.0 */
/* Builds a permission snapshot and answers queries on it. To build a snapshot, the access records
 * in the log are converted into arrays for the permission rules (access/rules.h). */
#include "access/permissions_snapshot.h"

#include <stdlib.h>

#include "access/permissions_data.h"
#include "base/dynamic_array.h"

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

static bool perms_find_key(const uint8_t (*keys)[32], uint32_t count, const uint8_t key[32],
                           uint32_t *at)
{
    return msy_array_find(keys, count, sizeof *keys, key, perms_order, at);
}

const struct perms_device *msy_perms_find(const struct msy_perms *perms, const uint8_t device[32],
                                          uint32_t *index)
{
    return perms_find_key((const uint8_t(*)[32])perms->devices, perms->devices_count, device, index)
               ? &perms->answers[*index]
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

static bool perms_chain(const struct msy_perms *perms, const struct msy_actor *id, uint32_t *index)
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
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    /* Ignore the chain if no access record mentions its device. */
    if (status == MESHSYNC_OK &&
        !perms_find_key((const uint8_t(*)[32])perms->devices, perms->devices_count, epoch.device,
                        &step->device)) {
        status = MESHSYNC_E_NOT_FOUND;
    }
    return status;
}

static meshsync_status perms_add_chain(struct msy_perms *perms, const struct perms_step *step)
{
    uint32_t before = 0;
    if (!msy_array_grow(perms->alloc, &perms->named, &perms->named_cap, perms->named_count + 1,
                        sizeof *perms->named) ||
        !msy_array_grow(perms->alloc, &perms->chains, &perms->chains_cap, perms->chains_count + 1,
                        sizeof *perms->chains)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_rules_chain chain = {.device = step->device, .before = MSY_RULES_NONE};
    if (step->goes_on && perms_chain(perms, &step->before.actor, &before)) {
        chain.before = (int32_t)before;
        chain.before_seq = step->before.seq;
    }
    uint32_t *slot = perms_slot(perms, &step->id);
    perms->named[perms->named_count] = (struct perms_chain){.id = step->id, .next = *slot};
    perms->named_count += 1;
    *slot = perms->named_count;
    perms->chains[perms->chains_count++] = chain;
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
    bool more = !perms_chain(perms, &id, &index);
    meshsync_status status = MESHSYNC_OK;
    while (more && status == MESHSYNC_OK) {
        if (!msy_array_grow(perms->alloc, &steps, &cap, count + 1, sizeof *steps)) {
            status = MESHSYNC_E_NO_MEMORY;
            continue;
        }
        status = perms_step_back(perms, txn, space, &id, &steps[count]);
        id = steps[count].before.actor;
        more = steps[count].goes_on && !perms_chain(perms, &id, &index);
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
    return perms_chain(perms, &tip.actor, &place->chain) ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* ---- Input of the permission rules ---- */

static meshsync_status perms_allocate(struct msy_perms *perms)
{
    const struct msy_records *gather = &perms->source;
    perms->answers = msy_new_array(perms->alloc, perms->devices_count, sizeof *perms->answers);
    perms->records =
        msy_new_array(perms->alloc, gather->records_count + 1u, sizeof *perms->records);
    perms->about = msy_new_array(perms->alloc, gather->records_count + 1u, sizeof *perms->about);
    perms->from = msy_new_array(perms->alloc, gather->tips_count + 1u, sizeof *perms->from);
    perms->kills = msy_new_array(perms->alloc, gather->kills_count + 1u, sizeof *perms->kills);
    perms->tickets = msy_new_array(perms->alloc, perms->keys_count + 1u, sizeof *perms->tickets);
    return perms->tickets != NULL && perms->answers != NULL && perms->records != NULL &&
                   perms->about != NULL && perms->from != NULL && perms->kills != NULL
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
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
    return MESHSYNC_OK;
}

static meshsync_status perms_records(struct msy_perms *perms, struct msy_store_txn *txn,
                                     uint32_t space)
{
    const struct msy_records *gather = &perms->source;
    for (uint32_t i = 0; i < gather->records_count; i++) {
        const struct msy_records_entry *gathered = &gather->records[i];
        struct msy_rules_record *record = &perms->records[i];
        *record = (struct msy_rules_record){.type = gathered->type,
                                            .actions = gathered->actions,
                                            .level = gathered->level,
                                            .revokes = gathered->revokes,
                                            .own = gathered->own,
                                            .signer = gathered->signer,
                                            .labelled = gathered->labelled,
                                            .limited = gathered->uses != 0,
                                            .time_ms = gathered->time_ms};
        if (gathered->type != MSY_RULES_DECISION) {
            (void)perms_find_key((const uint8_t(*)[32])perms->keys, perms->keys_count,
                                 gathered->subject, &record->subject);
            continue;
        }
        (void)perms_find_key((const uint8_t(*)[32])perms->devices, perms->devices_count,
                             gathered->subject, &record->subject);
        meshsync_status status = perms_decision(perms, txn, space, i);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* Assigns each record to a chain (a linear part of its author's history). If no decision's cutoff
 * refers to the real chain, only the author matters, so a placeholder chain is used. Each device
 * has one placeholder, stored after the chains listed in `named`. */
static meshsync_status perms_positions(struct msy_perms *perms, struct msy_store_txn *txn,
                                       uint32_t space)
{
    const struct msy_records *gather = &perms->source;
    if (!msy_array_grow(perms->alloc, &perms->chains, &perms->chains_cap,
                        perms->named_count + perms->devices_count, sizeof *perms->chains)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < perms->devices_count; i++) {
        perms->chains[perms->chains_count++] =
            (struct msy_rules_chain){.device = i, .before = MSY_RULES_NONE};
    }
    for (uint32_t i = 0; i < gather->records_count; i++) {
        const struct msy_records_entry *record = &gather->records[i];
        struct msy_rules_position *at = &perms->records[i].at;
        struct msy_tip tip = {.actor = record->dot.ref.actor, .seq = record->dot.ref.seq};
        uint32_t device = 0;
        msy_put_be64(tip.hash, record->dot.ref.hash_prefix);
        /* An unapplied change comes after every cutoff, whatever position it claims. */
        const bool named = perms->named_count > 0 && record->lsn != 0;
        meshsync_status status = named ? msy_history_resolve_tip(txn, space, &tip) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status;
        }
        at->seq = tip.seq;
        if (!named || !perms_chain(perms, &tip.actor, &at->chain)) {
            (void)perms_find_key((const uint8_t(*)[32])perms->devices, perms->devices_count,
                                 record->author, &device);
            at->chain = perms->named_count + device;
        }
    }
    return MESHSYNC_OK;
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
            device->steady = device->steady && record->from_count == 0;
        }
    }
}

struct perms_ticket *msy_perms_ticket(const struct msy_perms *perms, const uint8_t key[32])
{
    uint32_t at = 0;
    return perms_find_key((const uint8_t(*)[32])perms->keys, perms->keys_count, key, &at)
               ? &perms->tickets[at]
               : NULL;
}

static uint64_t perms_lsn(const struct msy_perms *perms, uint32_t number)
{
    return number != 0 ? perms->source.records[number - 1].lsn : 0;
}

/* Finds each device's latest member record, and the records that create and withdraw tickets. */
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
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        if (records[i].type != MSY_RULES_INVITATION) {
            continue;
        }
        struct perms_ticket *ticket = &perms->tickets[perms->records[i].subject];
        if (i + 1 != ticket->made && records[i].time_ms != 0 &&
            msy_perms_author(perms, i) == msy_perms_author(perms, ticket->made - 1) &&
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
    struct msy_rules_input input = {.recovery = MSY_RULES_NONE};
    meshsync_status status = perms_list_keys(perms, founder, terms);
    if (status == MESHSYNC_OK) {
        status = perms_allocate(perms);
    }
    if (status == MESHSYNC_OK) {
        status = perms_records(perms, txn, space);
    }
    if (status == MESHSYNC_OK) {
        status = perms_positions(perms, txn, space);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_perms_find(perms, founder, &input.founder);
    perms->recovery = UINT32_MAX;
    perms->upgraded = terms->version == 1;
    perms->lenient = perms->upgraded || terms->terms.lenient;
    if (terms->terms.has_recovery) {
        (void)msy_perms_find(perms, terms->terms.recovery, &perms->recovery);
        input.recovery = (int32_t)perms->recovery;
    }
    input.needs_label = perms->source.label[0] != 0;
    input.chains = perms->chains;
    input.chains_count = perms->chains_count;
    input.records = perms->records;
    input.records_count = perms->source.records_count;
    input.devices_count = perms->devices_count;
    input.keys_count = perms->keys_count;
    perms_sort_about(perms);
    perms_count_tickets(perms);
    perms_index_tickets(perms);
    msy_guests_tally(perms);
    perms->input = input;
    status = msy_rules_new(perms->alloc, &input, &perms->rules);
    for (uint32_t i = 0; i < perms->devices_count && status == MESHSYNC_OK; i++) {
        perms->answers[i].now = msy_rules_may(perms->rules, i, NULL);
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
    const uint32_t records = perms->source.records_count + 1;
    msy_rules_free(perms->rules);
    msy_free(alloc, perms->tickets, (perms->keys_count + 1u) * sizeof *perms->tickets);
    msy_free(alloc, perms->kills, (perms->source.kills_count + 1u) * sizeof *perms->kills);
    msy_free(alloc, perms->from, (perms->source.tips_count + 1u) * sizeof *perms->from);
    msy_free(alloc, perms->about, records * sizeof *perms->about);
    msy_free(alloc, perms->records, records * sizeof *perms->records);
    msy_free(alloc, perms->answers, perms->devices_count * sizeof *perms->answers);
    msy_free(alloc, perms->chains, perms->chains_cap * sizeof *perms->chains);
    msy_free(alloc, perms->named, perms->named_cap * sizeof *perms->named);
    msy_free(alloc, perms->keys, perms->keys_cap * sizeof *perms->keys);
    msy_free(alloc, perms->devices, perms->devices_cap * sizeof *perms->devices);
    msy_records_fini(&perms->source);
    msy_free(alloc, perms, sizeof *perms);
}

/* ---- Queries ---- */

struct msy_rules_answer msy_perms_now(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    return found != NULL ? found->now : (struct msy_rules_answer){.level = MSY_RULES_LEVEL_OTHERS};
}

bool msy_perms_upgraded(const struct msy_perms *perms)
{
    return perms->upgraded;
}

const char *msy_perms_label(const struct msy_perms *perms)
{
    return perms->source.label;
}

bool msy_perms_lenient(const struct msy_perms *perms)
{
    return perms->lenient;
}

bool msy_perms_steady(const struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    return found == NULL || found->steady;
}

struct msy_rules_answer msy_perms_at(struct msy_perms *perms, const uint8_t device[32],
                                     const struct msy_actor *chain, uint64_t seq)
{
    uint32_t index = 0;
    struct msy_rules_position place = {.seq = seq};
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->steady || !perms_chain(perms, chain, &place.chain)) {
        return msy_perms_now(perms, device); /* No decision exempts this change, so the current
                                                permissions apply. */
    }
    return msy_rules_may(perms->rules, index, &place);
}

uint64_t msy_perms_cutoff(const struct msy_perms *perms, const uint8_t device[32],
                          const struct msy_actor *chain, uint64_t seq)
{
    uint32_t index = 0;
    uint32_t number = 0;
    uint64_t cut = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->steady || !perms_chain(perms, chain, &number)) {
        return 0;
    }
    for (uint32_t i = 0; i < found->about_count; i++) {
        const struct msy_rules_record *record =
            &perms->records[perms->about[found->about_first + i]];
        for (uint32_t k = 0; k < record->from_count; k++) {
            const struct msy_rules_position *tip = &record->from[k];
            cut = tip->chain == number && tip->seq < seq && tip->seq > cut ? tip->seq : cut;
        }
    }
    /* If a later chain branches off this chain, a cutoff in the later chain covers this chain up to
     * the branch point. */
    for (uint32_t i = 0; i < perms->named_count; i++) {
        const struct msy_rules_chain *later = &perms->chains[i];
        const bool behind = later->before == (int32_t)number && later->before_seq < seq;
        cut = behind && later->before_seq > cut ? later->before_seq : cut;
    }
    return cut;
}

/* Returns the next access decision about a device that takes effect, or NULL if there is none. The
 * search starts at index *at. */
static const struct msy_records_entry *perms_next_effective(const struct msy_perms *perms,
                                                            const struct perms_device *device,
                                                            uint32_t *at, uint32_t *force)
{
    while (device != NULL && *at < device->about_count) {
        uint32_t record = perms->about[device->about_first + *at];
        *at += 1;
        *force = msy_rules_effective_level(perms->rules, record);
        if (*force < MSY_RULES_LEVELS) {
            return &perms->source.records[record];
        }
    }
    return NULL;
}

bool msy_perms_same(const struct msy_perms *a, const struct msy_perms *b, const uint8_t device[32])
{
    uint32_t index_a = 0;
    uint32_t index_b = 0;
    uint32_t at_a = 0;
    uint32_t at_b = 0;
    uint32_t force_a = 0;
    uint32_t force_b = 0;
    const struct msy_records_entry *next_a = NULL;
    const struct msy_records_entry *next_b = NULL;
    struct msy_rules_answer joined_a = {.member = false};
    struct msy_rules_answer joined_b = {.member = false};
    const struct perms_device *found_a = msy_perms_find(a, device, &index_a);
    const struct perms_device *found_b = msy_perms_find(b, device, &index_b);
    if (found_a != NULL) {
        joined_a = msy_rules_joined(a->rules, index_a);
    }
    if (found_b != NULL) {
        joined_b = msy_rules_joined(b->rules, index_b);
    }
    if (joined_a.member != joined_b.member || joined_a.actions != joined_b.actions) {
        return false;
    }
    do {
        next_a = perms_next_effective(a, found_a, &at_a, &force_a);
        next_b = perms_next_effective(b, found_b, &at_b, &force_b);
        if ((next_a == NULL) != (next_b == NULL) ||
            (next_a != NULL &&
             (force_a != force_b || msy_records_order(&next_a->dot, &next_b->dot) != 0))) {
            return false;
        }
    } while (next_a != NULL);
    return true;
}

const uint8_t *msy_perms_device(const struct msy_perms *perms, uint32_t index)
{
    return index < perms->devices_count ? perms->devices[index] : NULL;
}

const uint8_t *msy_perms_next_applicant(const struct msy_perms *perms, uint32_t *index)
{
    while (*index < perms->devices_count) {
        const struct perms_device *device = &perms->answers[(*index)++];
        if (device->joined != 0 && (!device->now.member || device->rejoined)) {
            return perms->devices[*index - 1];
        }
    }
    return NULL;
}

uint64_t msy_perms_used(const struct msy_perms *perms, const uint8_t invite[32])
{
    const struct perms_ticket *ticket = msy_perms_ticket(perms, invite);
    return ticket != NULL ? ticket->used : 0;
}

bool msy_perms_overuse(const struct msy_perms *perms, const uint8_t device[32],
                       struct msy_perms_overuse *over)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || found->about_count == 0 || !found->steady) {
        return false;
    }
    const struct msy_records_entry *decision =
        &perms->source.records[perms->about[found->about_first]];
    const struct perms_ticket *ticket = msy_perms_ticket(perms, decision->invite);
    if (ticket == NULL || ticket->uses == 0 || ticket->used <= ticket->uses) {
        return false;
    }
    *over = (struct msy_perms_overuse){
        .admitter = decision->author, .uses = ticket->uses, .used = ticket->used};
    return true;
}

bool msy_perms_admits(const struct msy_perms *perms, const uint8_t device[32],
                      const uint8_t invite[32], uint64_t at_ms)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found != NULL && !found->now.member &&
        msy_rules_why(perms->rules, index).decided != MSY_RULES_NONE) {
        return false; /* An administrator revoked the device. */
    }
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        const struct msy_records_entry *record = &perms->source.records[i];
        if (record->type == MSY_RULES_INVITATION && msy_rules_admits(perms->rules, i) &&
            (record->open_ms == 0 || at_ms <= record->open_ms) &&
            memcmp(record->subject, invite, sizeof record->subject) == 0 &&
            (record->uses == 0 || perms->tickets[perms->records[i].subject].used < record->uses)) {
            return true;
        }
    }
    return false;
}

void msy_perms_why(struct msy_perms *perms, const uint8_t device[32], struct msy_access *access)
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    *access = (struct msy_access){.why = MSY_ACCESS_STRANGER, .level = MSY_RULES_LEVEL_OTHERS};
    if (found == NULL) {
        return;
    }
    const struct msy_rules_why why = msy_rules_why(perms->rules, index);
    access->actions = found->now.member ? found->now.actions & msy_guests_limit(perms, device) : 0;
    access->member = found->now.member;
    access->signer = found->now.signer;
    access->read_key = msy_perms_key_grant(perms, found) != 0;
    access->level = found->now.level;
    if (index == perms->recovery) {
        access->why = MSY_ACCESS_RECOVERY;
    } else if (why.decided != MSY_RULES_NONE) {
        access->why = found->now.member ? MSY_ACCESS_DECIDED : MSY_ACCESS_REMOVED;
        access->decision_lsn = perms->source.records[why.decided].lsn;
    } else if (found->now.level == 1) {
        access->why = MSY_ACCESS_FOUNDER;
    } else if (why.invitation != MSY_RULES_NONE) {
        access->why = MSY_ACCESS_INVITED;
        access->member_lsn = perms->source.records[why.admitted_by].lsn;
        access->invite_lsn = perms->source.records[why.invitation].lsn;
    } else if (why.admitted_by != MSY_RULES_NONE) {
        access->why = MSY_ACCESS_ADMITTED;
        access->decision_lsn = perms->source.records[why.admitted_by].lsn;
    }
}

struct msy_guests_joins msy_guests_joins(const struct msy_perms *perms, const uint8_t device[32])
{
    struct msy_guests_joins joins = {.count = 0};
    const struct msy_records_entry *records = perms->source.records;
    const struct msy_records_entry *latest = NULL;
    uint32_t retries = 0;
    for (uint32_t i = 0; i < perms->source.records_count; i++) {
        if (records[i].type != MSY_RULES_MEMBER || memcmp(records[i].author, device, 32) != 0) {
            continue;
        }
        joins.count += 1;
        retries += records[i].retries ? 1 : 0;
        /* A device that erased the space receives its older record after it wrote the new one. */
        if (latest == NULL || records[i].time_ms > latest->time_ms ||
            (records[i].time_ms == latest->time_ms && records[i].lsn > latest->lsn)) {
            const uint32_t made = perms->tickets[perms->records[i].subject].made;
            latest = &records[i];
            joins.actions = made != 0 ? records[made - 1].actions : latest->stated;
        }
    }
    joins.refused = retries > 0 && retries + 1 == joins.count;
    return joins;
}

uint32_t msy_guests_limit(struct msy_perms *perms, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct perms_device *found = msy_perms_find(perms, device, &index);
    if (found == NULL || !found->rejoined || found->now.level < MSY_RULES_LEVELS ||
        perms->input.needs_label || msy_rules_why(perms->rules, index).decided != MSY_RULES_NONE) {
        return MSY_ACTIONS_ALL;
    }
    const uint32_t actions = msy_guests_joins(perms, device).actions;
    return actions != 0 ? actions : MSY_ACTIONS_ALL;
}
