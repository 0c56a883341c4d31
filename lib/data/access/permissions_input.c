/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the "access", "invite" and "member" records of a space by walking the history of each
 * control path in the log. */
#include "access/permissions_input.h"

#include <stdlib.h>

#include "access/membership.h"
#include "access/permissions_index.h"
#include "access/record_encoding.h"
#include "base/dynamic_array.h"
#include "base/limits.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "secure/crypto.h"
#include "secure/ticket_format.h"
#include "wire/msgpack_check.h"

/* Abbreviating a shorter list of superseded decisions saves less than it costs. */
enum { RECORDS_ABBREVIATED_KILLS_MIN = 3 };
/* Estimates for msy_records.cost. */
enum { RECORDS_READ_COST = 3, RECORDS_PROOF_COST = 64, RECORDS_KILLS_PER_COST = 4 };

static const struct {
    const char *word;
    enum msy_rules_type type;
} records_types[] = {
    {"access", MSY_RULES_DECISION}, {"invite", MSY_RULES_INVITATION}, {"member", MSY_RULES_MEMBER}};

/* State for reading one control path. */
struct records_at {
    struct msy_records *list;
    const struct msy_records_source *from;
    struct msy_pathlog back;
    enum msy_rules_type type;
    meshsync_bytes path;
    uint8_t key[32];       /* Second component of the path. */
    struct msy_actor last; /* The most recently looked-up actor. */
    uint8_t device[32];    /* Device of the actor `last`. */
    bool known;
    uint64_t since;     /* Changes up to this LSN are skipped, as the list already has them. */
    uint64_t paths_old; /* The list's paths_sum, as it was at LSN `since`. */
};

int msy_records_order(const struct msy_records_dot *a, const struct msy_records_dot *b)
{
    int order = msy_actor_compare(&a->ref.actor, &b->ref.actor);
    if (order != 0) {
        return order;
    }
    if (a->ref.seq != b->ref.seq) {
        return a->ref.seq < b->ref.seq ? -1 : 1;
    }
    if (a->ref.hash_prefix != b->ref.hash_prefix) {
        return a->ref.hash_prefix < b->ref.hash_prefix ? -1 : 1;
    }
    return a->index < b->index ? -1 : a->index > b->index;
}

static int records_sort(const void *a, const void *b)
{
    return msy_records_order(&((const struct msy_records_entry *)a)->dot,
                             &((const struct msy_records_entry *)b)->dot);
}

static int records_order_dot(const void *record, const void *dot)
{
    return msy_records_order(&((const struct msy_records_entry *)record)->dot,
                             (const struct msy_records_dot *)dot);
}

bool msy_records_find(const struct msy_records *list, const struct msy_records_dot *dot,
                      uint32_t *index)
{
    return msy_array_find(list->records, list->records_count, sizeof *list->records, dot,
                          records_order_dot, index);
}

void msy_records_init(struct msy_records *list, struct msy_alloc *alloc)
{
    memset(list, 0, sizeof *list);
    list->alloc = alloc;
}

void msy_records_fini(struct msy_records *list)
{
    msy_free(list->alloc, list->records, list->records_cap * sizeof *list->records);
    msy_free(list->alloc, list->tips, list->tips_cap * sizeof *list->tips);
    msy_free(list->alloc, list->kills, list->kills_cap * sizeof *list->kills);
    msy_records_init(list, list->alloc);
}

/* ---- One record ---- */

static bool records_add_tip(struct msy_records *list, const struct msy_tip *tip)
{
    if (!msy_array_grow(list->alloc, &list->tips, &list->tips_cap, list->tips_count + 1,
                        sizeof *list->tips)) {
        return false;
    }
    list->tips[list->tips_count++] = *tip;
    return true;
}

static meshsync_status records_tips(struct msy_records *list, struct msy_decision decision,
                                    struct msy_records_entry *record)
{
    struct msy_tip tip;
    bool good = true;
    record->from_first = list->tips_count;
    record->from_count = decision.from.count;
    while (good && msy_decision_next_tip(&decision.from, &tip)) {
        good = records_add_tip(list, &tip);
    }
    if (decision.stolen) {
        record->seen_first = list->tips_count;
        record->seen_count = decision.seen.count;
        record->valid_count = (uint32_t)(decision.valid.len / sizeof tip.hash);
        while (good && msy_decision_next_tip(&decision.seen, &tip)) {
            good = records_add_tip(list, &tip);
        }
    }
    for (uint32_t i = 0; good && i < record->valid_count; i++) {
        tip = (struct msy_tip){.seq = 0};
        memcpy(tip.hash, decision.valid.data + i * sizeof tip.hash, sizeof tip.hash);
        good = records_add_tip(list, &tip);
    }
    return good ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
}

static meshsync_status records_supersedes(struct msy_records *list,
                                          const struct msy_pathlog_change *change,
                                          struct msy_pathlog_decoded *said,
                                          struct msy_records_entry *record)
{
    record->kills_first = list->kills_count;
    record->kills_count = said->kills_count;
    if (!msy_array_grow(list->alloc, &list->kills, &list->kills_cap,
                        list->kills_count + said->kills_count, sizeof *list->kills)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < record->kills_count; i++) {
        struct msy_records_dot *kill = &list->kills[list->kills_count++];
        msy_pathlog_next_kill(change, said, &kill->ref, &kill->index);
    }
    return MESHSYNC_OK;
}

static bool records_decision(meshsync_bytes array, struct msy_decision *decision,
                             struct msy_records_entry *record)
{
    if (!msy_decision_read(array, decision)) {
        return false;
    }
    record->revokes = decision->revokes;
    record->own = decision->own;
    record->signer = decision->signer;
    record->stolen = decision->stolen;
    record->actions = decision->actions;
    record->level = decision->level;
    memcpy(record->invite, decision->invite, sizeof record->invite);
    return true;
}

static bool records_has_label(struct msy_decision_list labels, const char *required)
{
    meshsync_bytes label;
    while (msy_decision_next_label(&labels, &label)) {
        if (msy_bytes_equal(label, msy_key_name(required))) {
            return true;
        }
    }
    return false;
}

/* Parses a version 2 invitation, or the version 1 form [1, role, expires, uses], which grants all
 * permissions of its issuer. */
static bool records_invitation(meshsync_bytes array, struct msy_records_entry *record)
{
    struct msy_decision_invite invite;
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t role = 0;
    if (msy_decision_read_invite(array, &invite)) {
        record->actions = invite.actions;
        record->own = invite.own;
        record->uses = invite.uses;
        record->time_ms = invite.expires_ms;
        return true;
    }
    record->actions = MSY_ACTIONS_ALL;
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 4 && msy_mp_uint(&cursor, &version) &&
           version == 1 && msy_mp_uint(&cursor, &role) && msy_mp_uint(&cursor, &record->time_ms);
}

/* Parses a member record. Returns true only if the joining device wrote the record itself and its
 * ticket proof is correct. Replaces record->subject, the device, with the invitation. */
static bool records_member(const struct msy_records_source *from, meshsync_bytes array,
                           struct msy_records_entry *record)
{
    uint8_t proof[64];
    struct msy_cursor cursor;
    uint32_t count = 0;
    uint64_t version = 0;
    uint64_t role = 0;
    msy_cursor_init(&cursor, array);
    if (msy_mp_array(&cursor, &count) && msy_mp_uint(&cursor, &version) &&
        msy_mp_uint(&cursor, &role)) {
        record->stated = (uint8_t)(role & MSY_ACTIONS_ALL);
    }
    return memcmp(record->author, record->subject, sizeof record->author) == 0 &&
           msy_access_read_member(array, record->subject, proof) &&
           msy_ticket_check_cached(from->verified, from->id, record->subject, record->author,
                                   proof);
}

static meshsync_status records_author(struct records_at *at,
                                      const struct msy_pathlog_change *change,
                                      struct msy_records_entry *record)
{
    struct msy_epoch epoch;
    if (!at->known || !msy_actor_equal(&at->last, &change->actor)) {
        meshsync_status status =
            msy_history_epoch(at->from->txn, at->from->space, &change->actor, &epoch);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        at->known = true;
        at->last = change->actor;
        memcpy(at->device, epoch.device, sizeof at->device);
    }
    memcpy(record->author, at->device, sizeof record->author);
    return MESHSYNC_OK;
}

static meshsync_status records_add(struct msy_records *list, const struct msy_records_entry *record)
{
    if (!msy_array_grow(list->alloc, &list->records, &list->records_cap, list->records_count + 1,
                        sizeof *list->records)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    list->records[list->records_count++] = *record;
    list->cost += record->type == MSY_RULES_MEMBER
                      ? RECORDS_PROOF_COST
                      : RECORDS_READ_COST + record->kills_count / RECORDS_KILLS_PER_COST;
    return MESHSYNC_OK;
}

static meshsync_status records_value(struct records_at *at, const struct msy_pathlog_change *change,
                                     const struct msy_pathlog_op *op,
                                     struct msy_pathlog_decoded *said)
{
    struct msy_records *list = at->list;
    struct msy_records_entry record = {.type = at->type,
                                       .dot = {msy_pathlog_ref(change), op->index},
                                       .level = MSY_RULES_LEVEL_OTHERS,
                                       .lsn = change->lsn};
    struct msy_decision decision = {0};
    meshsync_bytes array;
    uint64_t hlc = 0;
    bool good = false;
    if (said->kind != MSY_OP_VALUE || !msy_control_array(said->payload, &array)) {
        return MESHSYNC_OK;
    }
    /* If a previous collection already holds this member record, reuse it to save a signature
     * check. This is safe because the record's validity depends only on the op that wrote it. */
    const struct msy_records *earlier = at->type == MSY_RULES_MEMBER ? at->from->earlier : NULL;
    uint32_t index = 0;
    if (earlier != NULL && msy_records_find(earlier, &record.dot, &index)) {
        return records_add(list, &earlier->records[index]);
    }
    memcpy(record.subject, at->key, sizeof record.subject);
    meshsync_status status = records_author(at, change, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    switch (at->type) {
    case MSY_RULES_DECISION: good = records_decision(array, &decision, &record); break;
    case MSY_RULES_INVITATION: good = records_invitation(array, &record); break;
    case MSY_RULES_MEMBER:
        good = records_member(at->from, array, &record);
        record.retries = said->kills_count > 0;
        status = msy_control_timestamp(at->from->txn, change->lsn, &hlc);
        record.time_ms = hlc >> 16;
        break;
    }
    if (!good || status != MESHSYNC_OK) {
        return status;
    }
    if (at->type == MSY_RULES_DECISION) {
        record.labelled = records_has_label(decision.labels, at->from->label);
        record.read_key = !record.labelled && !record.revokes &&
                          records_has_label(decision.labels, MSY_READ_KEY_LABEL);
        status = records_tips(list, decision, &record);
        status = status == MESHSYNC_OK ? records_supersedes(list, change, said, &record) : status;
    }
    return status == MESHSYNC_OK ? records_add(list, &record) : status;
}

/* ---- All records ---- */

/* Computes the earliest expiry time (open_ms) for the records of the invitation at->key, starting
 * at index `first`. The issuer can shorten an invitation's lifetime by writing another record. */
static void records_expiry(const struct records_at *at, uint32_t first)
{
    struct msy_records *list = at->list;
    for (uint32_t i = first; i < list->records_count; i++) {
        struct msy_records_entry *record = &list->records[i];
        const bool ours = record->type == MSY_RULES_INVITATION &&
                          memcmp(record->subject, at->key, sizeof at->key) == 0;
        for (uint32_t k = first; k < list->records_count && ours; k++) {
            const struct msy_records_entry *other = &list->records[k];
            if (other->type == MSY_RULES_INVITATION && other->time_ms != 0 &&
                (record->open_ms == 0 || other->time_ms < record->open_ms) &&
                memcmp(other->subject, at->key, sizeof at->key) == 0 &&
                memcmp(other->author, record->author, sizeof record->author) == 0) {
                record->open_ms = other->time_ms;
            }
        }
    }
}

/* Collects the records ever written at at->path, newest first. Each change links to the previous
 * change that wrote the path. */
static meshsync_status records_path(struct records_at *at, uint64_t lsn)
{
    struct msy_records *list = at->list;
    const uint32_t first = list->records_count;
    meshsync_status status = MESHSYNC_OK;
    list->lsn = lsn > list->lsn ? lsn : list->lsn;
    list->paths_sum += lsn;
    const uint32_t mark = msy_store_mark(at->from->txn);
    while (lsn > at->since && status == MESHSYNC_OK) {
        msy_store_release(at->from->txn, mark);
        struct msy_pathlog_change *change = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        status = msy_pathlog_change(&at->back, lsn, &change);
        if (status != MESHSYNC_OK) {
            return status;
        }
        lsn = 0;
        msy_pathlog_ops(change, msy_bytes(NULL, 0), at->path, &ops, &count);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded said;
            msy_pathlog_read(change, &ops[i], &said);
            lsn = ops[i].before != 0 ? ops[i].before : lsn;
            status = records_value(at, change, &ops[i], &said);
        }
    }
    at->paths_old += lsn;
    if (at->type == MSY_RULES_INVITATION && list->records_count > first) {
        records_expiry(at, lsn != 0 ? 0 : first);
    }
    return status;
}

/* Collects the records at every control path of the form word/key, where key is a public key. */
static meshsync_status records_of_type(struct records_at *at, uint32_t number, const char *word)
{
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint8_t scratch[MSY_KEY_BYTES_MAX];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_leaf leaf;
    struct msy_store_each row = {.txn = at->from->txn, .table = MSY_TABLE_STATE, .releases = true};
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(word)); /* The path always fits. */
    row.prefix = msy_key_state(prefix, at->from->space, number, msy_bytes(path, len));
    msy_leaf_init(&leaf, at->list->alloc);
    while (msy_store_each(&row)) {
        meshsync_bytes rest =
            msy_bytes(row.key.data + row.prefix.len, row.key.len - row.prefix.len);
        meshsync_bytes part;
        if (!msy_path_next(&rest, scratch, &part) || rest.len != 0 || part.len != sizeof at->key) {
            continue;
        }
        memcpy(at->key, part.data, sizeof at->key);
        at->path = msy_bytes(path, row.key.len - MSY_STATE_PREFIX_BYTES);
        memcpy(path, row.key.data + MSY_STATE_PREFIX_BYTES, at->path.len);
        row.status = msy_leaf_read(&leaf, row.key, row.value);
        if (row.status == MESHSYNC_OK) {
            row.status = records_path(at, leaf.last_lsn);
        }
    }
    at->path = msy_bytes(NULL, 0); /* Do not keep a pointer into this stack frame. */
    msy_leaf_fini(&leaf);
    return row.status;
}

static meshsync_status records_of_all_types(struct records_at *at, uint32_t number)
{
    meshsync_status status = MESHSYNC_OK;
    msy_pathlog_init(&at->back, at->list->alloc, at->from->txn, at->from->space);
    for (uint32_t i = 0; i < sizeof records_types / sizeof *records_types && status == MESHSYNC_OK;
         i++) {
        at->type = records_types[i].type;
        status = records_of_type(at, number, records_types[i].word);
    }
    msy_pathlog_fini(&at->back);
    return status;
}

static meshsync_status records_copy(struct msy_records *to, const struct msy_records *from)
{
    struct msy_alloc *alloc = to->alloc;
    if (!msy_array_grow(alloc, &to->records, &to->records_cap, from->records_count + 1,
                        sizeof *to->records) ||
        !msy_array_grow(alloc, &to->tips, &to->tips_cap, from->tips_count + 1, sizeof *to->tips) ||
        !msy_array_grow(alloc, &to->kills, &to->kills_cap, from->kills_count + 1,
                        sizeof *to->kills)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (; to->records_count < from->records_count; to->records_count++) {
        to->records[to->records_count] = from->records[to->records_count];
    }
    for (; to->tips_count < from->tips_count; to->tips_count++) {
        to->tips[to->tips_count] = from->tips[to->tips_count];
    }
    for (; to->kills_count < from->kills_count; to->kills_count++) {
        to->kills[to->kills_count] = from->kills[to->kills_count];
    }
    memcpy(to->label, from->label, sizeof to->label);
    to->lsn = from->lsn;
    to->paths_sum = from->paths_sum;
    to->cost = from->cost;
    to->saved_cost = from->saved_cost;
    return MESHSYNC_OK;
}

/* Sorts the records, of which most are usually sorted already. */
static meshsync_status records_sort_new(struct msy_records *list)
{
    struct msy_records_entry *records = list->records;
    uint32_t old = 0;
    while (old < list->records_count &&
           (old == 0 || records_sort(&records[old - 1], &records[old]) < 0)) {
        old += 1;
    }
    uint32_t left = list->records_count - old;
    const size_t bytes = left * sizeof *records;
    if (left > 1) {
        qsort(records + old, left, sizeof *records, records_sort);
    }
    if (left == 0) {
        return MESHSYNC_OK;
    }
    struct msy_records_entry *added = msy_new(list->alloc, bytes);
    if (added == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(added, records + old, bytes);
    for (uint32_t end = old + left; left > 0; end--) {
        const bool is_old = old > 0 && records_sort(&records[old - 1], &added[left - 1]) > 0;
        records[end - 1] = is_old ? records[--old] : added[--left];
    }
    msy_free(list->alloc, added, bytes);
    return MESHSYNC_OK;
}

static int records_sort_dots(const void *a, const void *b)
{
    return msy_records_order(a, b);
}

/* True if a decision supersedes exactly those about its subject that precede it in the log. */
static bool records_kills_earlier(struct msy_records *list, const struct msy_records_entry *record)
{
    struct msy_records_dot *kills = list->kills + record->kills_first;
    uint32_t found = 0;
    qsort(kills, record->kills_count, sizeof *kills, records_sort_dots);
    for (uint32_t i = 0; i < list->records_count; i++) {
        const struct msy_records_entry *other = &list->records[i];
        if (other->type == MSY_RULES_DECISION && other->lsn < record->lsn &&
            memcmp(other->subject, record->subject, sizeof other->subject) == 0 &&
            (found == record->kills_count ||
             msy_records_order(&other->dot, &kills[found++]) != 0)) {
            return false;
        }
    }
    return found == record->kills_count;
}

/* Replaces the lists in `kills` from index `first` on with the flag kills_earlier, if possible. */
static meshsync_status records_abbreviate(struct msy_records *list, uint32_t first)
{
    struct msy_buf kept;
    msy_buf_init(&kept, list->alloc, SIZE_MAX / 2);
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < list->records_count && status == MESHSYNC_OK; i++) {
        struct msy_records_entry *record = &list->records[i];
        if (record->kills_count >= RECORDS_ABBREVIATED_KILLS_MIN && record->kills_first >= first &&
            records_kills_earlier(list, record)) {
            record->kills_earlier = true;
            record->kills_count = 0;
        }
        if (record->kills_count == 0) {
            record->kills_first = 0;
        } else if (record->kills_first >= first) {
            const struct msy_records_dot *kills = list->kills + record->kills_first;
            record->kills_first = first + (uint32_t)(kept.len / sizeof *kills);
            status = msy_buf_append(&kept, kills, record->kills_count * sizeof *kills);
        }
    }
    if (kept.len > 0) {
        memcpy(list->kills + first, kept.data, kept.len);
    }
    list->kills_count = first + (uint32_t)(kept.len / sizeof *list->kills);
    msy_buf_fini(&kept);
    return status;
}

/*
 * Adds the records that were written since the list was collected. The old ones stay valid because
 * records are never removed. Sets *fits to false if the store contradicts them. That happens if
 * this transaction is older than the list, or if the store has since been repaired.
 */
static meshsync_status records_extend(struct msy_records *list,
                                      const struct msy_records_source *from, uint32_t number,
                                      bool *fits)
{
    const struct msy_records old = *list;
    struct records_at at = {.list = list, .from = from, .since = old.lsn};
    list->lsn = list->paths_sum = 0;
    meshsync_status status = records_of_all_types(&at, number);
    *fits = list->lsn >= old.lsn && at.paths_old == old.paths_sum;
    status = status == MESHSYNC_OK ? records_sort_new(list) : status;
    return status == MESHSYNC_OK && list->kills_count > old.kills_count
               ? records_abbreviate(list, old.kills_count)
               : status;
}

meshsync_status msy_records_collect(struct msy_records *list, const struct msy_records_source *from)
{
    uint32_t number = 0;
    bool done = false;
    meshsync_status status =
        msy_control_number(from->txn, from->space, msy_bytes(NULL, 0), &number);
    if (status != MESHSYNC_OK) { /* If not found, no control record has been written yet. */
        memcpy(list->label, from->label, strlen(from->label));
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = from->earlier != NULL ? records_copy(list, from->earlier)
                                   : msy_records_load(list, from->txn, from->space);
    if (status == MESHSYNC_OK && strcmp(list->label, from->label) == 0) {
        status = records_extend(list, from, number, &done);
    }
    if (status == MESHSYNC_OK && !done) {
        msy_records_fini(list);
        memcpy(list->label, from->label, strlen(from->label));
        status = records_extend(list, from, number, &done);
    }
    return status;
}

/* ---- The records of one change ---- */

static meshsync_status records_of_change(struct records_at *at, uint64_t lsn, const char *word)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    struct msy_pathlog_change *change = NULL;
    const struct msy_pathlog_op *ops = NULL;
    size_t len = 0;
    uint32_t count = 0;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(word)); /* The path always fits. */
    meshsync_status status = msy_pathlog_change(&at->back, lsn, &change);
    if (status == MESHSYNC_OK) {
        msy_pathlog_below(change, msy_bytes(NULL, 0), msy_bytes(path, len), &ops, &count);
    }
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const uint32_t before = at->list->records_count;
        struct msy_pathlog_decoded said;
        msy_pathlog_read(change, &ops[i], &said);
        meshsync_bytes rest = msy_bytes(said.path.data + len, said.path.len - len), key;
        if (msy_path_next(&rest, path, &key) && rest.len == 0 && key.len == sizeof at->key) {
            memcpy(at->key, key.data, sizeof at->key);
            status = records_value(at, change, &ops[i], &said);
        }
        at->list->paths_sum += lsn - ops[i].before;
        status = status == MESHSYNC_OK && at->list->records_count == before ? MESHSYNC_E_NOT_FOUND
                                                                            : status;
    }
    return status;
}

meshsync_status msy_records_append(struct msy_records *list, const struct msy_records_source *from,
                                   uint64_t lsn)
{
    struct records_at at = {.list = list, .from = from};
    meshsync_status status = MESHSYNC_OK;
    list->lsn = lsn;
    msy_pathlog_init(&at.back, list->alloc, from->txn, from->space);
    for (uint32_t i = 0; i < sizeof records_types / sizeof *records_types && status == MESHSYNC_OK;
         i++) {
        at.type = records_types[i].type;
        status = records_of_change(&at, lsn, records_types[i].word);
    }
    msy_pathlog_fini(&at.back);
    return status;
}

void msy_records_truncate(struct msy_records *list, const struct msy_records *before)
{
    list->records_count = before->records_count;
    list->tips_count = before->tips_count;
    list->kills_count = before->kills_count;
    list->lsn = before->lsn;
    list->paths_sum = before->paths_sum;
    list->cost = before->cost;
}

/* ---- Records of unapplied changes ---- */

bool msy_records_classify(const struct msy_change *change, uint32_t index,
                          enum msy_rules_type *type, uint8_t key[32])
{
    const struct msy_op *op = &change->ops[index];
    uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes rest = op->path, part;
    if (op->kind != MSY_OP_VALUE || change->collections[op->collection].len != 0 ||
        !msy_path_next(&rest, scratch, &part) || !msy_path_next(&rest, scratch, &part) ||
        rest.len != 0 || part.len != 32) {
        return false;
    }
    memcpy(key, part.data, part.len);
    *type = msy_control_is(op->path, "access")   ? MSY_RULES_DECISION
            : msy_control_is(op->path, "invite") ? MSY_RULES_INVITATION
                                                 : MSY_RULES_MEMBER;
    return *type != MSY_RULES_MEMBER || msy_control_is(op->path, "member");
}

static bool records_add_kill(struct msy_records *list, struct msy_records_dot kill)
{
    if (!msy_array_grow(list->alloc, &list->kills, &list->kills_cap, list->kills_count + 1,
                        sizeof *list->kills)) {
        return false;
    }
    list->kills[list->kills_count++] = kill;
    return true;
}

meshsync_status msy_records_add_unapplied(struct msy_records *list,
                                          const struct msy_records_source *from,
                                          const struct msy_change *change, const uint8_t author[32])
{
    uint8_t hash[MSY_CHANGE_HASH_BYTES];
    msy_change_hash(&msy_hasher_default, change->header_bytes, change->signature, hash);
    const struct msy_ref own = {change->header.actor, change->header.seq, msy_get_be64(hash)};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        struct msy_records_entry record = {
            .dot = {own, i}, .level = MSY_RULES_LEVEL_OTHERS, .kills_first = list->kills_count};
        struct msy_decision decision = {0};
        meshsync_bytes array;
        bool good = false;
        if (!msy_records_classify(change, i, &record.type, record.subject) ||
            !msy_control_array(op->payload, &array)) {
            continue;
        }
        memcpy(record.author, author, sizeof record.author);
        switch (record.type) {
        case MSY_RULES_DECISION:
            good = records_decision(array, &decision, &record);
            record.labelled = good && records_has_label(decision.labels, from->label);
            record.had_cutoff = decision.from.count > 0;
            record.kills_count = op->kills_count;
            break;
        case MSY_RULES_INVITATION: good = records_invitation(array, &record); break;
        case MSY_RULES_MEMBER:
            good = records_member(from, array, &record);
            record.time_ms = change->header.hlc >> 16;
            break;
        }
        for (uint32_t k = 0; good && k < record.kills_count; k++) {
            const struct msy_kill kill = change->kills[op->kills_first + k];
            const struct msy_ref ref = kill.ref == 0 ? own : change->refs[kill.ref - 1];
            if (!records_add_kill(list, (struct msy_records_dot){ref, kill.index})) {
                return MESHSYNC_E_NO_MEMORY;
            }
        }
        status = good ? records_add(list, &record) : status;
    }
    return status;
}

meshsync_status msy_records_merge(struct msy_records *list, const struct msy_records *unapplied)
{
    const uint32_t stored = list->records_count, kills = list->kills_count;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < unapplied->kills_count && status == MESHSYNC_OK; i++) {
        status = records_add_kill(list, unapplied->kills[i]) ? status : MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < unapplied->records_count && status == MESHSYNC_OK; i++) {
        struct msy_records_entry record = unapplied->records[i];
        uint32_t index = 0;
        record.kills_first += kills;
        if (!msy_array_find(list->records, stored, sizeof record, &record.dot, records_order_dot,
                            &index)) {
            status = records_add(list, &record);
        }
    }
    if (list->records_count > stored) {
        uint32_t kept = 1; /* A second copy of a decision would never count as superseded. */
        qsort(list->records, list->records_count, sizeof *list->records, records_sort);
        for (uint32_t i = 1; i < list->records_count; i++) {
            const struct msy_records_entry record = list->records[i];
            if (records_sort(&list->records[kept - 1], &record) != 0) {
                list->records[kept++] = record;
            }
        }
        list->records_count = kept;
    }
    return status;
}
