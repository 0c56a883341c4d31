/* SPDX-License-Identifier: Apache-2.0 */
#include "access/guests.h"

#include "access/permissions_data.h"

/* How far back from a withdrawal, in log records, its causes are traced. This bounds the time for
 * one withdrawal. A member record that arrived here even earlier counts as a cause. The withdrawing
 * node needs no tracing, so its answer is always exact. */
enum { GUESTS_TRACE_MAX = 16384 };

/* One computation of a set. */
struct guests {
    struct msy_judge *judge;
    struct msy_store_txn *txn;
    uint32_t space;
    uint8_t bit;   /* Of the set. */
    uint32_t root; /* The device that the set is relative to. */
    bool keeps;    /* A granted role keeps a device out of the set. */
    bool *ignored; /* For each record; owned. */
};

static bool guests_in(const struct guests *at, uint32_t device)
{
    return (at->judge->answers[device].sets & at->bit) != 0;
}

static bool guests_granted(struct msy_judge *judge, uint32_t device)
{
    return judge->answers[device].now.member &&
           msy_fold_why(judge->fold, device).decided != MSY_FOLD_NONE;
}

/* Evaluates the rules without the ignored records, and adds the members that drop out. */
static meshsync_status guests_add_dropped(struct guests *at, bool *added)
{
    struct msy_judge *judge = at->judge;
    struct msy_fold_input input = judge->input;
    struct msy_fold *fold = NULL;
    input.ignored = at->ignored;
    meshsync_status status = msy_fold_new(judge->alloc, &input, &fold);
    for (uint32_t i = 0; i < judge->devices_count && status == MESHSYNC_OK; i++) {
        if (judge->answers[i].now.member && !guests_in(at, i) &&
            !msy_fold_may(fold, i, NULL).member) {
            judge->answers[i].sets |= at->bit;
            *added = true;
        }
    }
    msy_fold_free(fold);
    return status;
}

/* ---- Dependent members ---- */

/* Adds the members whose ticket a device in the set made, even if somebody else admitted them. */
static void guests_add_invited(struct guests *at)
{
    struct msy_judge *judge = at->judge;
    for (bool added = true; added;) {
        added = false;
        for (uint32_t i = 0; i < judge->devices_count; i++) {
            struct judge_device *device = &judge->answers[i];
            if (!device->now.member || device->joined == 0 || guests_in(at, i) ||
                i == judge->input.founder) {
                continue;
            }
            const uint32_t made = judge->tickets[judge->records[device->joined - 1].subject].made;
            if (made != 0 && guests_in(at, msy_judge_author(judge, made - 1)) &&
                !(at->keeps && guests_granted(judge, i))) {
                device->sets |= at->bit;
                added = true;
            }
        }
    }
}

/* Applies both rules until the set is stable, then drops the devices that are not members.
 * Invitations are ignored like decisions: a thief can sign its own for the key of a used ticket. */
static meshsync_status guests_close(struct guests *at)
{
    struct msy_judge *judge = at->judge;
    meshsync_status status = MESHSYNC_OK;
    for (bool added = true; added && status == MESHSYNC_OK;) {
        guests_add_invited(at);
        for (uint32_t i = 0; i < judge->gather.records_count; i++) {
            at->ignored[i] = at->ignored[i] || guests_in(at, msy_judge_author(judge, i));
        }
        added = false;
        status = guests_add_dropped(at, &added);
    }
    for (uint32_t i = 0; i < judge->devices_count; i++) {
        if (!judge->answers[i].now.member) {
            judge->answers[i].sets &= (uint8_t)~at->bit;
        }
    }
    return status;
}

static meshsync_status guests_find_dependent(struct guests *at)
{
    at->judge->answers[at->root].sets |= at->bit;
    meshsync_status status = guests_close(at);
    at->judge->answers[at->root].sets &= (uint8_t)~at->bit;
    return status;
}

/* ---- Late members ---- */

/* The causes of the change at `top`, among the log records before it. */
struct guests_trace {
    uint64_t top;
    uint64_t floor;               /* All records up to this LSN count as causes. */
    bool cause[GUESTS_TRACE_MAX]; /* By distance from top. */
    struct msy_change_header header;
};

static meshsync_status guests_trace_tip(const struct guests *at, struct guests_trace *trace,
                                        const struct msy_tip *tip)
{
    uint64_t lsn = 0;
    meshsync_status status =
        msy_history_find(at->txn, at->space, &tip->actor, tip->seq, tip->hash, &lsn);
    if (status == MESHSYNC_OK && trace->top - lsn < GUESTS_TRACE_MAX) {
        trace->cause[trace->top - lsn] = true;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Marks the direct causes of a change. */
static meshsync_status guests_trace_change(const struct guests *at, struct guests_trace *trace,
                                           uint64_t lsn)
{
    struct msy_change_header *header = &trace->header;
    struct msy_record record;
    meshsync_bytes unused;
    const uint8_t *signature = NULL;
    meshsync_status status = msy_history_record_raw(at->txn, lsn, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* A local change follows everything before it. A stub does not name its causes. */
    if ((record.flags & MSY_RECORD_LOCAL) != 0 || msy_record_forgotten(&record)) {
        trace->floor = lsn;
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
        status = guests_trace_tip(at, trace, &header->predecessor);
    }
    for (uint32_t i = 0; i < header->heads_count && status == MESHSYNC_OK; i++) {
        status = guests_trace_tip(at, trace, &header->heads[i]);
    }
    return status;
}

/* Compares all member records under a ticket with its withdrawal. Later judges inherit the
 * results with the records. */
static meshsync_status guests_compare(const struct guests *at, uint32_t key)
{
    struct msy_judge *judge = at->judge;
    struct guests_trace *trace = msy_new(judge->alloc, sizeof *trace);
    if (trace == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = MESHSYNC_OK;
    trace->top = judge->gather.records[judge->tickets[key].withdrawn - 1].lsn;
    trace->floor = trace->top > GUESTS_TRACE_MAX ? trace->top - GUESTS_TRACE_MAX : 0;
    trace->cause[0] = true;
    uint64_t next = trace->top; /* The marks from this LSN up are final. */
    for (uint32_t i = 0; i < judge->gather.records_count && status == MESHSYNC_OK; i++) {
        struct msy_gather_record *record = &judge->gather.records[i];
        if (record->type != MSY_FOLD_MEMBER || judge->records[i].subject != key ||
            record->compared) {
            continue;
        }
        for (; next > record->lsn && record->lsn > trace->floor && status == MESHSYNC_OK; next--) {
            if (trace->cause[trace->top - next]) {
                status = guests_trace_change(at, trace, next);
            }
        }
        record->compared = status == MESHSYNC_OK;
        record->late = record->lsn > trace->top ||
                       (record->lsn > trace->floor && !trace->cause[trace->top - record->lsn]);
    }
    msy_free(judge->alloc, trace, sizeof *trace);
    return status;
}

static meshsync_status guests_find_late(struct guests *at, bool own)
{
    struct msy_judge *judge = at->judge;
    meshsync_status status = MESHSYNC_OK;
    bool any = false;
    for (uint32_t i = 0; i < judge->gather.records_count && status == MESHSYNC_OK; i++) {
        const struct msy_gather_record *record = &judge->gather.records[i];
        if (record->type != MSY_FOLD_MEMBER) {
            continue;
        }
        const uint32_t key = judge->records[i].subject;
        const uint32_t withdrawn = judge->tickets[key].withdrawn;
        const uint32_t device = msy_judge_author(judge, i);
        if (withdrawn == 0 || judge->records[withdrawn - 1].counted ||
            (own && msy_judge_author(judge, withdrawn - 1) != at->root) ||
            guests_granted(judge, device)) {
            continue; /* A grant accepts the device, and with it the device's own guests. */
        }
        status = record->compared ? MESHSYNC_OK : guests_compare(at, key);
        at->ignored[i] = record->late;
        any = any || record->late;
        /* It was revoked on arrival, but others may have admitted the guests of its tickets. */
        if (record->late && !judge->answers[device].now.member && judge->answers[device].steady) {
            judge->answers[device].sets |= at->bit;
        }
    }
    at->keeps = true;
    return status == MESHSYNC_OK && any ? guests_close(at) : status;
}

/* ---- Guests of a joining device ---- */

/* Evaluates the rules as if the device were the founder. */
static meshsync_status guests_find_expected(struct guests *at)
{
    struct msy_judge *judge = at->judge;
    struct msy_fold_input input = judge->input;
    struct msy_fold *fold = NULL;
    input.founder = at->root;
    meshsync_status status = msy_fold_new(judge->alloc, &input, &fold);
    for (uint32_t i = 0; i < judge->devices_count && status == MESHSYNC_OK; i++) {
        if (msy_fold_may(fold, i, NULL).actions == MSY_ACTIONS_ALL &&
            msy_fold_why(judge->fold, i).decided == MSY_FOLD_NONE) {
            judge->answers[i].sets |= at->bit;
        }
    }
    msy_fold_free(fold);
    return status;
}

/* ---- Queries ---- */

meshsync_status msy_guests_find(struct msy_judge *judge, struct msy_store_txn *txn, uint32_t space,
                                enum msy_guests_set set, const uint8_t *device)
{
    struct guests at = {.judge = judge, .txn = txn, .space = space, .bit = (uint8_t)(1u << set)};
    const size_t size = judge->gather.records_count + 1u;
    if ((judge->sets_known & at.bit) != 0 &&
        (device == NULL || memcmp(judge->sets_of[set], device, 32) == 0)) {
        return MESHSYNC_OK;
    }
    judge->sets_known &= (uint8_t)~at.bit;
    for (uint32_t i = 0; i < judge->devices_count; i++) {
        judge->answers[i].sets &= (uint8_t)~at.bit;
    }
    if (device != NULL) {
        if (msy_judge_find(judge, device, &at.root) == NULL) {
            return MESHSYNC_OK;
        }
        memcpy(judge->sets_of[set], device, 32);
    }
    at.ignored = msy_new(judge->alloc, size);
    if (at.ignored == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    const meshsync_status status = set == MSY_GUESTS_DEPENDENT ? guests_find_dependent(&at)
                                   : set == MSY_GUESTS_EXPECTED
                                       ? guests_find_expected(&at)
                                       : guests_find_late(&at, device != NULL);
    msy_free(judge->alloc, at.ignored, size);
    if (status == MESHSYNC_OK) {
        judge->sets_known |= at.bit;
    }
    return status;
}

bool msy_guests_has(const struct msy_judge *judge, enum msy_guests_set set,
                    const uint8_t device[32])
{
    uint32_t index = 0;
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    return found != NULL && (found->sets >> set & 1) != 0;
}

const uint8_t *msy_guests_next(const struct msy_judge *judge, enum msy_guests_set set,
                               const uint8_t *after)
{
    uint32_t index = 0;
    if (after != NULL && msy_judge_find(judge, after, &index) != NULL) {
        index += 1;
    }
    while (index < judge->devices_count && (judge->answers[index].sets >> set & 1) == 0) {
        index += 1;
    }
    return msy_judge_device(judge, index);
}

bool msy_guests_ticket(const struct msy_judge *judge, const uint8_t device[32],
                       struct msy_guests_ticket *ticket)
{
    uint32_t index = 0;
    const struct judge_device *found = msy_judge_find(judge, device, &index);
    if (found == NULL || found->joined == 0) {
        return false;
    }
    const uint32_t key = judge->records[found->joined - 1].subject;
    const struct judge_ticket *used = &judge->tickets[key];
    const bool unlimited = used->made != 0 && used->uses == 0 && used->withdrawn == 0;
    ticket->key = judge->keys[key];
    ticket->expires_ms = unlimited ? judge->records[used->made - 1].time_ms : 0;
    return true;
}

bool msy_guests_authorized(const struct msy_judge *judge, const uint8_t invite[32])
{
    const struct judge_ticket *ticket = msy_judge_ticket(judge, invite);
    return ticket != NULL && ticket->made != 0 && msy_fold_opens(judge->fold, ticket->made - 1);
}

uint64_t msy_guests_count(const struct msy_judge *judge, const uint8_t invite[32],
                          uint64_t *last_ms)
{
    const struct judge_ticket *ticket = msy_judge_ticket(judge, invite);
    uint64_t count = 0;
    *last_ms = 0;
    for (uint32_t i = 0; i < judge->gather.records_count; i++) {
        const struct msy_fold_record *record = &judge->records[i];
        if (record->type == MSY_FOLD_MEMBER && &judge->tickets[record->subject] == ticket) {
            count += judge->answers[msy_judge_author(judge, i)].joined == i + 1 ? 1 : 0;
            *last_ms = record->time_ms > *last_ms ? record->time_ms : *last_ms;
        }
    }
    return count;
}
