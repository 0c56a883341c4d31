/* SPDX-License-Identifier: Apache-2.0 */
#include "access/permissions.h"

#include <stdlib.h>

#include "access/permissions_data.h"
#include "base/array.h"

/* ---- Keys ---- */

static int judge_order(const void *a, const void *b)
{
    const uint64_t left = msy_get_be64(a); /* Keys are random: these bytes mostly decide. */
    const uint64_t right = msy_get_be64(b);
    return left != right ? (left < right ? -1 : 1) : memcmp(a, b, 32);
}

static bool judge_add_key(struct msy_alloc *alloc, uint8_t (**keys)[32], uint32_t *count,
                          uint32_t *cap, const uint8_t key[32])
{
    if (!msy_array_grow(alloc, keys, cap, *count + 1, sizeof **keys)) {
        return false;
    }
    memcpy((*keys)[*count], key, 32);
    *count += 1;
    return true;
}

static void judge_sort_keys(uint8_t (*keys)[32], uint32_t *count)
{
    uint32_t kept = 0;
    if (*count > 1) {
        qsort(keys, *count, sizeof *keys, judge_order);
    }
    for (uint32_t i = 0; i < *count; i++) {
        if (kept == 0 || memcmp(keys[kept - 1], keys[i], sizeof *keys) != 0) {
            memmove(keys[kept++], keys[i], sizeof *keys);
        }
    }
    *count = kept;
}

static bool judge_find_key(const uint8_t (*keys)[32], uint32_t count, const uint8_t key[32],
                           uint32_t *at)
{
    return msy_array_find(keys, count, sizeof *keys, key, judge_order, at);
}

const struct judge_device *msy_judge_find(const struct msy_judge *judge, const uint8_t device[32],
                                          uint32_t *index)
{
    return judge_find_key((const uint8_t(*)[32])judge->devices, judge->devices_count, device, index)
               ? &judge->answers[*index]
               : NULL;
}

static meshsync_status judge_list_keys(struct msy_judge *judge, const uint8_t founder[32],
                                       const struct msy_access_terms *terms)
{
    bool good = judge_add_key(judge->alloc, &judge->devices, &judge->devices_count,
                              &judge->devices_cap, founder);
    if (good && terms->terms.has_recovery) {
        good = judge_add_key(judge->alloc, &judge->devices, &judge->devices_count,
                             &judge->devices_cap, terms->terms.recovery);
    }
    for (uint32_t i = 0; i < judge->gather.records_count && good; i++) {
        const struct msy_gather_record *record = &judge->gather.records[i];
        /* The records of one actor stand together. */
        good = (i > 0 && memcmp(record->author, record[-1].author, sizeof record->author) == 0) ||
               judge_add_key(judge->alloc, &judge->devices, &judge->devices_count,
                             &judge->devices_cap, record->author);
        if (good && record->type == MSY_FOLD_DECISION) {
            good = judge_add_key(judge->alloc, &judge->devices, &judge->devices_count,
                                 &judge->devices_cap, record->subject);
        } else if (good) {
            good = judge_add_key(judge->alloc, &judge->keys, &judge->keys_count, &judge->keys_cap,
                                 record->subject);
        }
    }
    if (!good) {
        return MESHSYNC_E_NO_MEMORY;
    }
    judge_sort_keys(judge->devices, &judge->devices_count);
    judge_sort_keys(judge->keys, &judge->keys_count);
    return MESHSYNC_OK;
}

/* ---- Chains ---- */

static uint32_t *judge_slot(struct msy_judge *judge, const struct msy_actor *id)
{
    return &judge->slots[msy_get_be64(id->id) % JUDGE_SLOTS];
}

static bool judge_chain(const struct msy_judge *judge, const struct msy_actor *id, uint32_t *index)
{
    uint32_t next = judge->slots[msy_get_be64(id->id) % JUDGE_SLOTS];
    while (next != 0 && !msy_actor_equal(&judge->named[next - 1].id, id)) {
        next = judge->named[next - 1].next;
    }
    *index = next - 1;
    return next != 0;
}

/* One step back on the way from a tip to what is known. */
struct judge_step {
    struct msy_actor id;
    uint32_t device;
    bool goes_on; /* Its device has a chain before it. */
    struct msy_tip before;
};

static meshsync_status judge_step_back(struct msy_judge *judge, struct msy_store_txn *txn,
                                       uint32_t space, const struct msy_actor *id,
                                       struct judge_step *step)
{
    struct msy_epoch epoch;
    struct msy_epoch older;
    meshsync_status status = msy_history_epoch(txn, space, id, &epoch);
    *step = (struct judge_step){.id = *id, .goes_on = epoch.has_predecessor};
    step->before = epoch.predecessor;
    if (status == MESHSYNC_OK && step->goes_on) { /* Who lies may name somebody else's. */
        status = msy_history_epoch(txn, space, &epoch.predecessor.actor, &older);
        step->goes_on =
            status == MESHSYNC_OK && memcmp(older.device, epoch.device, sizeof epoch.device) == 0;
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    /* Of a device that no record speaks of: its chains never matter. */
    if (status == MESHSYNC_OK &&
        !judge_find_key((const uint8_t(*)[32])judge->devices, judge->devices_count, epoch.device,
                        &step->device)) {
        status = MESHSYNC_E_NOT_FOUND;
    }
    return status;
}

static meshsync_status judge_name(struct msy_judge *judge, const struct judge_step *step)
{
    uint32_t before = 0;
    if (!msy_array_grow(judge->alloc, &judge->named, &judge->named_cap, judge->named_count + 1,
                        sizeof *judge->named) ||
        !msy_array_grow(judge->alloc, &judge->chains, &judge->chains_cap, judge->chains_count + 1,
                        sizeof *judge->chains)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct msy_fold_chain chain = {.device = step->device, .before = MSY_FOLD_NONE};
    if (step->goes_on && judge_chain(judge, &step->before.actor, &before)) {
        chain.before = (int32_t)before;
        chain.before_seq = step->before.seq;
    }
    uint32_t *slot = judge_slot(judge, &step->id);
    judge->named[judge->named_count] = (struct judge_chain){.id = step->id, .next = *slot};
    judge->named_count += 1;
    *slot = judge->named_count;
    judge->chains[judge->chains_count++] = chain;
    return MESHSYNC_OK;
}

/* Adds a chain and those that lead to it, the oldest first. E_NOT_FOUND: it does not matter. */
static meshsync_status judge_follow(struct msy_judge *judge, struct msy_store_txn *txn,
                                    uint32_t space, struct msy_actor id)
{
    struct judge_step *steps = NULL;
    uint32_t count = 0;
    uint32_t cap = 0;
    uint32_t index = 0;
    bool more = !judge_chain(judge, &id, &index);
    meshsync_status status = MESHSYNC_OK;
    while (more && status == MESHSYNC_OK) {
        if (!msy_array_grow(judge->alloc, &steps, &cap, count + 1, sizeof *steps)) {
            status = MESHSYNC_E_NO_MEMORY;
            continue;
        }
        status = judge_step_back(judge, txn, space, &id, &steps[count]);
        id = steps[count].before.actor;
        more = steps[count].goes_on && !judge_chain(judge, &id, &index);
        count += 1;
    }
    while (count > 0 && status == MESHSYNC_OK) {
        count -= 1;
        status = judge_name(judge, &steps[count]);
    }
    msy_free(judge->alloc, steps, cap * sizeof *steps);
    return status;
}

/* The place of a tip. E_NOT_FOUND: its change is not here, or does not matter. */
static meshsync_status judge_place(struct msy_judge *judge, struct msy_store_txn *txn,
                                   uint32_t space, struct msy_tip tip, struct msy_fold_place *place)
{
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, space, &tip.actor, tip.seq, tip.hash, &lsn);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_history_name(txn, space, &tip);
    if (status == MESHSYNC_OK) {
        status = judge_follow(judge, txn, space, tip.actor);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    place->seq = tip.seq;
    return judge_chain(judge, &tip.actor, &place->chain) ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
}

/* ---- The fold's input ---- */

static meshsync_status judge_allocate(struct msy_judge *judge)
{
    const struct msy_gather *gather = &judge->gather;
    judge->answers = msy_new_array(judge->alloc, judge->devices_count, sizeof *judge->answers);
    judge->records =
        msy_new_array(judge->alloc, gather->records_count + 1u, sizeof *judge->records);
    judge->about = msy_new_array(judge->alloc, gather->records_count + 1u, sizeof *judge->about);
    judge->from = msy_new_array(judge->alloc, gather->tips_count + 1u, sizeof *judge->from);
    judge->kills = msy_new_array(judge->alloc, gather->kills_count + 1u, sizeof *judge->kills);
    judge->tickets = msy_new_array(judge->alloc, judge->keys_count + 1u, sizeof *judge->tickets);
    return judge->tickets != NULL && judge->answers != NULL && judge->records != NULL &&
                   judge->about != NULL && judge->from != NULL && judge->kills != NULL
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

/* What a decision leaves as it was, and which other ones it replaces. */
static meshsync_status judge_decision(struct msy_judge *judge, struct msy_store_txn *txn,
                                      uint32_t space, uint32_t number)
{
    const struct msy_gather *gather = &judge->gather;
    const struct msy_gather_record *gathered = &gather->records[number];
    struct msy_fold_record *record = &judge->records[number];
    struct msy_fold_place *from = &judge->from[gathered->from_first];
    uint32_t *kills = &judge->kills[gathered->kills_first];
    record->from = from;
    record->kills = kills;
    for (uint32_t i = 0; i < gathered->from_count; i++) {
        meshsync_status status = judge_place(
            judge, txn, space, gather->tips[gathered->from_first + i], &from[record->from_count]);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return status;
        }
        record->from_count += status == MESHSYNC_OK ? 1 : 0;
    }
    for (uint32_t i = 0; i < gathered->kills_count; i++) {
        uint32_t at = 0;
        if (msy_gather_find(gather, &gather->kills[gathered->kills_first + i], &at)) {
            kills[record->kills_count++] = at;
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status judge_records(struct msy_judge *judge, struct msy_store_txn *txn,
                                     uint32_t space)
{
    const struct msy_gather *gather = &judge->gather;
    for (uint32_t i = 0; i < gather->records_count; i++) {
        const struct msy_gather_record *gathered = &gather->records[i];
        struct msy_fold_record *record = &judge->records[i];
        *record = (struct msy_fold_record){.type = gathered->type,
                                           .actions = gathered->actions,
                                           .level = gathered->level,
                                           .out = gathered->out,
                                           .own = gathered->own,
                                           .counted = gathered->uses != 0,
                                           .time_ms = gathered->time_ms};
        if (gathered->type != MSY_FOLD_DECISION) {
            (void)judge_find_key((const uint8_t(*)[32])judge->keys, judge->keys_count,
                                 gathered->subject, &record->subject);
            continue;
        }
        (void)judge_find_key((const uint8_t(*)[32])judge->devices, judge->devices_count,
                             gathered->subject, &record->subject);
        meshsync_status status = judge_decision(judge, txn, space, i);
        if (status != MESHSYNC_OK) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* Where the records stand. Of a change that no `from` leads to only the device matters: each has a
 * chain for all of these, behind the named ones. */
static meshsync_status judge_places(struct msy_judge *judge, struct msy_store_txn *txn,
                                    uint32_t space)
{
    const struct msy_gather *gather = &judge->gather;
    if (!msy_array_grow(judge->alloc, &judge->chains, &judge->chains_cap,
                        judge->named_count + judge->devices_count, sizeof *judge->chains)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < judge->devices_count; i++) {
        judge->chains[judge->chains_count++] =
            (struct msy_fold_chain){.device = i, .before = MSY_FOLD_NONE};
    }
    for (uint32_t i = 0; i < gather->records_count; i++) {
        const struct msy_gather_record *record = &gather->records[i];
        struct msy_fold_place *at = &judge->records[i].at;
        struct msy_tip tip = {.actor = record->dot.ref.actor, .seq = record->dot.ref.seq};
        uint32_t device = 0;
        msy_put_be64(tip.hash, record->dot.ref.hash_prefix);
        meshsync_status status =
            judge->named_count > 0 ? msy_history_name(txn, space, &tip) : MESHSYNC_OK;
        if (status != MESHSYNC_OK) {
            return status;
        }
        at->seq = tip.seq;
        if (!judge_chain(judge, &tip.actor, &at->chain)) {
            (void)judge_find_key((const uint8_t(*)[32])judge->devices, judge->devices_count,
                                 record->author, &device);
            at->chain = judge->named_count + device;
        }
    }
    return MESHSYNC_OK;
}

/* ---- Making one ---- */

/* The decisions about each device, side by side. */
static void judge_sort_about(struct msy_judge *judge)
{
    uint32_t first = 0;
    for (uint32_t i = 0; i < judge->gather.records_count; i++) {
        const struct msy_fold_record *record = &judge->records[i];
        if (record->type == MSY_FOLD_DECISION) {
            judge->answers[record->subject].about_count += 1;
        }
    }
    for (uint32_t i = 0; i < judge->devices_count; i++) {
        judge->answers[i].about_first = first;
        first += judge->answers[i].about_count;
        judge->answers[i].about_count = 0;
        judge->answers[i].steady = true;
    }
    for (uint32_t i = 0; i < judge->gather.records_count; i++) {
        const struct msy_fold_record *record = &judge->records[i];
        if (record->type == MSY_FOLD_DECISION) {
            struct judge_device *device = &judge->answers[record->subject];
            judge->about[device->about_first + device->about_count] = i;
            device->about_count += 1;
            device->steady = device->steady && record->from_count == 0;
        }
    }
}

struct judge_ticket *msy_judge_ticket(const struct msy_judge *judge, const uint8_t key[32])
{
    uint32_t at = 0;
    return judge_find_key((const uint8_t(*)[32])judge->keys, judge->keys_count, key, &at)
               ? &judge->tickets[at]
               : NULL;
}

static uint64_t judge_lsn(const struct msy_judge *judge, uint32_t number)
{
    return number != 0 ? judge->gather.records[number - 1].lsn : 0;
}

/* Finds each device's latest member record, and the records that create and withdraw tickets. */
static void judge_index_tickets(struct msy_judge *judge)
{
    const struct msy_gather_record *records = judge->gather.records;
    for (uint32_t i = 0; i < judge->gather.records_count; i++) {
        if (records[i].type == MSY_FOLD_MEMBER) {
            uint32_t *joined = &judge->answers[msy_judge_author(judge, i)].joined;
            *joined = records[i].lsn > judge_lsn(judge, *joined) ? i + 1 : *joined;
        } else if (records[i].type == MSY_FOLD_INVITATION) {
            uint32_t *made = &judge->tickets[judge->records[i].subject].made;
            *made = *made == 0 || records[i].lsn < judge_lsn(judge, *made) ? i + 1 : *made;
        }
    }
    for (uint32_t i = 0; i < judge->gather.records_count; i++) {
        if (records[i].type != MSY_FOLD_INVITATION) {
            continue;
        }
        struct judge_ticket *ticket = &judge->tickets[judge->records[i].subject];
        if (i + 1 != ticket->made && records[i].time_ms != 0 &&
            msy_judge_author(judge, i) == msy_judge_author(judge, ticket->made - 1) &&
            (ticket->withdrawn == 0 || records[i].lsn < judge_lsn(judge, ticket->withdrawn))) {
            ticket->withdrawn = i + 1;
        }
    }
}

static void judge_count_tickets(struct msy_judge *judge)
{
    const struct msy_gather_record *records = judge->gather.records;
    for (uint32_t i = 0; i < judge->gather.records_count; i++) {
        if (records[i].type == MSY_FOLD_INVITATION) {
            struct judge_ticket *ticket = &judge->tickets[judge->records[i].subject];
            ticket->uses = records[i].uses > ticket->uses ? records[i].uses : ticket->uses;
        }
    }
    for (uint32_t i = 0; i < judge->devices_count; i++) {
        const uint32_t *about = &judge->about[judge->answers[i].about_first];
        for (uint32_t k = 0; k < judge->answers[i].about_count; k++) {
            struct judge_ticket *ticket = msy_judge_ticket(judge, records[about[k]].invite);
            if (ticket != NULL && ticket->counted != i + 1) {
                ticket->counted = i + 1;
                ticket->used += 1;
            }
        }
    }
}

static meshsync_status judge_make(struct msy_judge *judge, struct msy_store_txn *txn,
                                  uint32_t space, const uint8_t founder[32],
                                  const struct msy_access_terms *terms)
{
    struct msy_fold_input input = {.recovery = MSY_FOLD_NONE};
    meshsync_status status = judge_list_keys(judge, founder, terms);
    if (status == MESHSYNC_OK) {
        status = judge_allocate(judge);
    }
    if (status == MESHSYNC_OK) {
        status = judge_records(judge, txn, space);
    }
    if (status == MESHSYNC_OK) {
        status = judge_places(judge, txn, space);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    (void)msy_judge_find(judge, founder, &input.founder);
    judge->recovery = UINT32_MAX;
    judge->upgraded = terms->version == 1;
    judge->lenient = judge->upgraded || terms->terms.lenient;
    if (terms->terms.has_recovery) {
        (void)msy_judge_find(judge, terms->terms.recovery, &judge->recovery);
        input.recovery = (int32_t)judge->recovery;
    }
    input.chains = judge->chains;
    input.chains_count = judge->chains_count;
    input.records = judge->records;
    input.records_count = judge->gather.records_count;
    input.devices_count = judge->devices_count;
    input.keys_count = judge->keys_count;
    judge_sort_about(judge);
    judge_count_tickets(judge);
    judge_index_tickets(judge);
    judge->input = input;
    status = msy_fold_new(judge->alloc, &input, &judge->fold);
    for (uint32_t i = 0; i < judge->devices_count && status == MESHSYNC_OK; i++) {
        judge->answers[i].now = msy_fold_may(judge->fold, i, NULL);
    }
    return status;
}

meshsync_status msy_judge_new(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                              struct msy_verified *verified, const struct msy_judge *earlier,
                              struct msy_judge **out)
{
    struct msy_space_row_descriptor row;
    struct msy_access_terms terms;
    struct msy_judge *judge = (struct msy_judge *)msy_new(alloc, sizeof *judge);
    *out = NULL;
    if (judge == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    judge->alloc = alloc;
    msy_gather_init(&judge->gather, alloc);
    meshsync_status status = msy_access_row(txn, space, &row);
    const struct msy_gather_from from = {.txn = txn,
                                         .space = space,
                                         .id = row.id,
                                         .verified = verified,
                                         .earlier = earlier != NULL ? &earlier->gather : NULL};
    if (status == MESHSYNC_OK) {
        status = msy_access_terms(txn, space, &terms);
    }
    if (status == MESHSYNC_OK) {
        status = msy_gather_all(&judge->gather, &from);
    }
    if (status == MESHSYNC_OK) {
        status = judge_make(judge, txn, space, row.founder, &terms);
    }
    msy_wipe(&row, sizeof row);
    if (status != MESHSYNC_OK) {
        msy_judge_free(judge);
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    *out = judge;
    return MESHSYNC_OK;
}

void msy_judge_free(struct msy_judge *judge)
{
    if (judge == NULL) {
        return;
    }
    struct msy_alloc *alloc = judge->alloc;
    const uint32_t records = judge->gather.records_count + 1;
    msy_fold_free(judge->fold);
    msy_free(alloc, judge->tickets, (judge->keys_count + 1u) * sizeof *judge->tickets);
    msy_free(alloc, judge->kills, (judge->gather.kills_count + 1u) * sizeof *judge->kills);
    msy_free(alloc, judge->from, (judge->gather.tips_count + 1u) * sizeof *judge->from);
    msy_free(alloc, judge->about, records * sizeof *judge->about);
    msy_free(alloc, judge->records, records * sizeof *judge->records);
    msy_free(alloc, judge->answers, judge->devices_count * sizeof *judge->answers);
    msy_free(alloc, judge->chains, judge->chains_cap * sizeof *judge->chains);
    msy_free(alloc, judge->named, judge->named_cap * sizeof *judge->named);
    msy_free(alloc, judge->keys, judge->keys_cap * sizeof *judge->keys);
    msy_free(alloc, judge->devices, judge->devices_cap * sizeof *judge->devices);
    msy_gather_fini(&judge->gather);
    msy_free(alloc, judge, sizeof *judge);
}

/* ---- Answers ---- */

struct msy_fold_answer msy_judge_now(const struct msy_judge *judge, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    return found != NULL ? found->now : (struct msy_fold_answer){.level = MSY_FOLD_LEVEL_OTHERS};
}

bool msy_judge_upgraded(const struct msy_judge *judge)
{
    return judge->upgraded;
}

bool msy_judge_lenient(const struct msy_judge *judge)
{
    return judge->lenient;
}

bool msy_judge_steady(const struct msy_judge *judge, const uint8_t device[32])
{
    uint32_t index = 0;
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    return found == NULL || found->steady;
}

struct msy_fold_answer msy_judge_at(struct msy_judge *judge, const uint8_t device[32],
                                    const struct msy_actor *chain, uint64_t seq)
{
    uint32_t index = 0;
    struct msy_fold_place place = {.seq = seq};
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    if (found == NULL || found->steady || !judge_chain(judge, chain, &place.chain)) {
        return msy_judge_now(judge, device); /* No decision's `from` leads there. */
    }
    return msy_fold_may(judge->fold, index, &place);
}

uint64_t msy_judge_cut(const struct msy_judge *judge, const uint8_t device[32],
                       const struct msy_actor *chain, uint64_t seq)
{
    uint32_t index = 0;
    uint32_t number = 0;
    uint64_t cut = 0;
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    if (found == NULL || found->steady || !judge_chain(judge, chain, &number)) {
        return 0;
    }
    for (uint32_t i = 0; i < found->about_count; i++) {
        const struct msy_fold_record *record =
            &judge->records[judge->about[found->about_first + i]];
        for (uint32_t k = 0; k < record->from_count; k++) {
            const struct msy_fold_place *tip = &record->from[k];
            cut = tip->chain == number && tip->seq < seq && tip->seq > cut ? tip->seq : cut;
        }
    }
    /* A later chain that leads to such a tip leaves all before it as it was, too. */
    for (uint32_t i = 0; i < judge->named_count; i++) {
        const struct msy_fold_chain *later = &judge->chains[i];
        const bool behind = later->before == (int32_t)number && later->before_seq < seq;
        cut = behind && later->before_seq > cut ? later->before_seq : cut;
    }
    return cut;
}

/* The next decision about a device that has force, from *at on; NULL: there is none. */
static const struct msy_gather_record *judge_forced(const struct msy_judge *judge,
                                                    const struct judge_device *device, uint32_t *at,
                                                    uint32_t *force)
{
    while (device != NULL && *at < device->about_count) {
        uint32_t record = judge->about[device->about_first + *at];
        *at += 1;
        *force = msy_fold_force(judge->fold, record);
        if (*force < MSY_FOLD_LEVELS) {
            return &judge->gather.records[record];
        }
    }
    return NULL;
}

bool msy_judge_same(const struct msy_judge *a, const struct msy_judge *b, const uint8_t device[32])
{
    uint32_t index_a = 0;
    uint32_t index_b = 0;
    uint32_t at_a = 0;
    uint32_t at_b = 0;
    uint32_t force_a = 0;
    uint32_t force_b = 0;
    const struct msy_gather_record *next_a = NULL;
    const struct msy_gather_record *next_b = NULL;
    struct msy_fold_answer joined_a = {.member = false};
    struct msy_fold_answer joined_b = {.member = false};
    const struct judge_device *found_a = msy_judge_find(a, device, &index_a);
    const struct judge_device *found_b = msy_judge_find(b, device, &index_b);
    if (found_a != NULL) {
        joined_a = msy_fold_joined(a->fold, index_a);
    }
    if (found_b != NULL) {
        joined_b = msy_fold_joined(b->fold, index_b);
    }
    if (joined_a.member != joined_b.member || joined_a.actions != joined_b.actions) {
        return false;
    }
    do {
        next_a = judge_forced(a, found_a, &at_a, &force_a);
        next_b = judge_forced(b, found_b, &at_b, &force_b);
        if ((next_a == NULL) != (next_b == NULL) ||
            (next_a != NULL &&
             (force_a != force_b || msy_gather_order(&next_a->dot, &next_b->dot) != 0))) {
            return false;
        }
    } while (next_a != NULL);
    return true;
}

const uint8_t *msy_judge_device(const struct msy_judge *judge, uint32_t index)
{
    return index < judge->devices_count ? judge->devices[index] : NULL;
}

uint64_t msy_judge_used(const struct msy_judge *judge, const uint8_t invite[32])
{
    const struct judge_ticket *ticket = msy_judge_ticket(judge, invite);
    return ticket != NULL ? ticket->used : 0;
}

bool msy_judge_overuse(const struct msy_judge *judge, const uint8_t device[32],
                       struct msy_judge_overuse *over)
{
    uint32_t index = 0;
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    if (found == NULL || found->about_count == 0 || !found->steady) {
        return false;
    }
    const struct msy_gather_record *decision =
        &judge->gather.records[judge->about[found->about_first]];
    const struct judge_ticket *ticket = msy_judge_ticket(judge, decision->invite);
    if (ticket == NULL || ticket->uses == 0 || ticket->used <= ticket->uses) {
        return false;
    }
    *over = (struct msy_judge_overuse){
        .opener = decision->author, .uses = ticket->uses, .used = ticket->used};
    return true;
}

bool msy_judge_opens(const struct msy_judge *judge, const uint8_t device[32],
                     const uint8_t invite[32], uint64_t at_ms)
{
    uint32_t index = 0;
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    if (found != NULL && !found->now.member &&
        msy_fold_why(judge->fold, index).decided != MSY_FOLD_NONE) {
        return false; /* An administrator put it out. */
    }
    for (uint32_t i = 0; i < judge->gather.records_count; i++) {
        const struct msy_gather_record *record = &judge->gather.records[i];
        if (record->type == MSY_FOLD_INVITATION && msy_fold_opens(judge->fold, i) &&
            (record->open_ms == 0 || at_ms <= record->open_ms) &&
            memcmp(record->subject, invite, sizeof record->subject) == 0 &&
            (record->uses == 0 || judge->tickets[judge->records[i].subject].used < record->uses)) {
            return true;
        }
    }
    return false;
}

void msy_judge_why(struct msy_judge *judge, const uint8_t device[32], struct msy_access *access)
{
    uint32_t index = 0;
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    *access = (struct msy_access){.why = MSY_ACCESS_STRANGER, .level = MSY_FOLD_LEVEL_OTHERS};
    if (found == NULL) {
        return;
    }
    const struct msy_fold_why why = msy_fold_why(judge->fold, index);
    access->actions = found->now.member ? found->now.actions : 0;
    access->member = found->now.member;
    access->level = found->now.level;
    if (index == judge->recovery) {
        access->why = MSY_ACCESS_RECOVERY;
    } else if (why.decided != MSY_FOLD_NONE) {
        access->why = found->now.member ? MSY_ACCESS_DECIDED : MSY_ACCESS_REMOVED;
        access->decision_lsn = judge->gather.records[why.decided].lsn;
    } else if (found->now.level == 1) {
        access->why = MSY_ACCESS_FOUNDER;
    } else if (why.under != MSY_FOLD_NONE) {
        access->why = MSY_ACCESS_INVITED;
        access->member_lsn = judge->gather.records[why.let_in].lsn;
        access->invite_lsn = judge->gather.records[why.under].lsn;
    } else if (why.let_in != MSY_FOLD_NONE) {
        access->why = MSY_ACCESS_LET_IN;
        access->decision_lsn = judge->gather.records[why.let_in].lsn;
    }
}
