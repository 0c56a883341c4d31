/* SPDX-License-Identifier: Apache-2.0 */
#include "access/records.h"

#include <stdlib.h>

#include "access/access.h"
#include "access/decision.h"
#include "base/array.h"
#include "base/limits.h"
#include "base/path.h"
#include "leaf/control.h"
#include "leaf/leaf.h"
#include "leaf/path_history.h"
#include "secure/ticket.h"
#include "wire/msgpack_check.h"

/* Where one path is read. */
struct gather_at {
    struct msy_gather *gather;
    const struct msy_gather_from *from;
    struct msy_back back;
    enum msy_fold_type type;
    meshsync_bytes path;
    uint8_t key[32];       /* The second part of the path. */
    struct msy_actor last; /* The actor that was looked up last, */
    uint8_t device[32];    /* and its device. */
    bool known;
    uint64_t since;     /* Changes up to this one are not read: an earlier gathering has them. */
    uint32_t paths_old; /* Paths that such changes wrote. */
};

int msy_gather_order(const struct msy_gather_dot *a, const struct msy_gather_dot *b)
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

static int gather_sort(const void *a, const void *b)
{
    return msy_gather_order(&((const struct msy_gather_record *)a)->dot,
                            &((const struct msy_gather_record *)b)->dot);
}

static int gather_order_dot(const void *record, const void *dot)
{
    return msy_gather_order(&((const struct msy_gather_record *)record)->dot,
                            (const struct msy_gather_dot *)dot);
}

bool msy_gather_find(const struct msy_gather *gather, const struct msy_gather_dot *dot,
                     uint32_t *index)
{
    return msy_array_find(gather->records, gather->records_count, sizeof *gather->records, dot,
                          gather_order_dot, index);
}

void msy_gather_init(struct msy_gather *gather, struct msy_alloc *alloc)
{
    memset(gather, 0, sizeof *gather);
    gather->alloc = alloc;
}

void msy_gather_fini(struct msy_gather *gather)
{
    msy_free(gather->alloc, gather->records, gather->records_cap * sizeof *gather->records);
    msy_free(gather->alloc, gather->tips, gather->tips_cap * sizeof *gather->tips);
    msy_free(gather->alloc, gather->kills, gather->kills_cap * sizeof *gather->kills);
    msy_gather_init(gather, gather->alloc);
}

/* ---- One record ---- */

static meshsync_status gather_tips(struct msy_gather *gather, struct msy_decision_list list,
                                   struct msy_gather_record *record)
{
    struct msy_tip tip;
    record->from_first = gather->tips_count;
    while (msy_decision_next_tip(&list, &tip)) {
        if (!msy_array_grow(gather->alloc, &gather->tips, &gather->tips_cap, gather->tips_count + 1,
                            sizeof *gather->tips)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        gather->tips[gather->tips_count++] = tip;
        record->from_count += 1;
    }
    return MESHSYNC_OK;
}

static meshsync_status gather_kills(struct msy_gather *gather, const struct msy_back_change *change,
                                    struct msy_back_said *said, struct msy_gather_record *record)
{
    record->kills_first = gather->kills_count;
    record->kills_count = said->kills_count;
    if (!msy_array_grow(gather->alloc, &gather->kills, &gather->kills_cap,
                        gather->kills_count + said->kills_count, sizeof *gather->kills)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    for (uint32_t i = 0; i < record->kills_count; i++) {
        struct msy_gather_dot *kill = &gather->kills[gather->kills_count++];
        msy_back_kill(change, said, &kill->ref, &kill->index);
    }
    return MESHSYNC_OK;
}

static bool gather_decision(meshsync_bytes array, struct msy_decision *decision,
                            struct msy_gather_record *record)
{
    if (!msy_decision_read(array, decision)) {
        return false;
    }
    record->out = decision->out;
    record->own = decision->own;
    record->actions = decision->actions;
    record->level = decision->level;
    memcpy(record->invite, decision->invite, sizeof record->invite);
    return true;
}

/* [1, role, expires, uses], which gives all that its author has, or an array of version 2. */
static bool gather_invitation(meshsync_bytes array, struct msy_gather_record *record)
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

/* A device joins by a record of its own. */
static bool gather_member(const struct gather_at *at, meshsync_bytes array,
                          struct msy_gather_record *record)
{
    uint8_t proof[64];
    return memcmp(record->author, at->key, sizeof at->key) == 0 &&
           msy_access_read_member(array, record->subject, proof) &&
           msy_ticket_check_once(at->from->verified, at->from->id, record->subject, at->key, proof);
}

static meshsync_status gather_author(struct gather_at *at, const struct msy_back_change *change,
                                     struct msy_gather_record *record)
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

static meshsync_status gather_add(struct msy_gather *gather, const struct msy_gather_record *record)
{
    if (!msy_array_grow(gather->alloc, &gather->records, &gather->records_cap,
                        gather->records_count + 1, sizeof *gather->records)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    gather->records[gather->records_count++] = *record;
    return MESHSYNC_OK;
}

static meshsync_status gather_value(struct gather_at *at, const struct msy_back_change *change,
                                    const struct msy_back_op *op, struct msy_back_said *said)
{
    struct msy_gather *gather = at->gather;
    struct msy_gather_record record = {.type = at->type,
                                       .dot = {msy_back_ref(change), op->index},
                                       .level = MSY_FOLD_LEVEL_OTHERS,
                                       .lsn = change->lsn};
    struct msy_decision decision = {0};
    meshsync_bytes array;
    uint64_t hlc = 0;
    bool good = false;
    if (said->kind != MSY_OP_VALUE || !msy_control_array(said->payload, &array)) {
        return MESHSYNC_OK;
    }
    /* A member record follows from its op alone, and its proof costs a signature check. */
    const struct msy_gather *earlier = at->type == MSY_FOLD_MEMBER ? at->from->earlier : NULL;
    uint32_t index = 0;
    if (earlier != NULL && msy_gather_find(earlier, &record.dot, &index)) {
        return gather_add(gather, &earlier->records[index]);
    }
    memcpy(record.subject, at->key, sizeof record.subject);
    meshsync_status status = gather_author(at, change, &record);
    if (status != MESHSYNC_OK) {
        return status;
    }
    switch (at->type) {
    case MSY_FOLD_DECISION: good = gather_decision(array, &decision, &record); break;
    case MSY_FOLD_INVITATION: good = gather_invitation(array, &record); break;
    case MSY_FOLD_MEMBER:
        good = gather_member(at, array, &record);
        status = msy_control_stamp(at->from->txn, change->lsn, &hlc);
        record.time_ms = hlc >> 16;
        break;
    }
    if (!good || status != MESHSYNC_OK) {
        return status;
    }
    if (at->type == MSY_FOLD_DECISION) {
        status = gather_tips(gather, decision.from, &record);
        status = status == MESHSYNC_OK ? gather_kills(gather, change, said, &record) : status;
    }
    return status == MESHSYNC_OK ? gather_add(gather, &record) : status;
}

/* ---- All of them ---- */

/* Who made an invitation can end it earlier, by another record. Looks at the records from `first`
 * on that have the key at hand. */
static void gather_end(const struct gather_at *at, uint32_t first)
{
    struct msy_gather *gather = at->gather;
    for (uint32_t i = first; i < gather->records_count; i++) {
        struct msy_gather_record *record = &gather->records[i];
        const bool ours = record->type == MSY_FOLD_INVITATION &&
                          memcmp(record->subject, at->key, sizeof at->key) == 0;
        for (uint32_t k = first; k < gather->records_count && ours; k++) {
            const struct msy_gather_record *other = &gather->records[k];
            if (other->type == MSY_FOLD_INVITATION && other->time_ms != 0 &&
                (record->open_ms == 0 || other->time_ms < record->open_ms) &&
                memcmp(other->subject, at->key, sizeof at->key) == 0 &&
                memcmp(other->author, record->author, sizeof record->author) == 0) {
                record->open_ms = other->time_ms;
            }
        }
    }
}

/* Each change that wrote the path names the one before. */
static meshsync_status gather_path(struct gather_at *at, uint64_t lsn)
{
    struct msy_gather *gather = at->gather;
    const uint32_t first = gather->records_count;
    meshsync_status status = MESHSYNC_OK;
    gather->lsn = lsn > gather->lsn ? lsn : gather->lsn;
    gather->paths_count += 1;
    while (lsn > at->since && status == MESHSYNC_OK) {
        struct msy_back_change *change = NULL;
        const struct msy_back_op *ops = NULL;
        uint32_t count = 0;
        status = msy_back_change(&at->back, lsn, &change);
        if (status != MESHSYNC_OK) {
            return status;
        }
        lsn = 0;
        msy_back_ops(change, msy_bytes(NULL, 0), at->path, &ops, &count);
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_back_said said;
            msy_back_read(change, &ops[i], &said);
            lsn = ops[i].before != 0 ? ops[i].before : lsn;
            status = gather_value(at, change, &ops[i], &said);
        }
    }
    at->paths_old += lsn != 0 ? 1 : 0;
    if (at->type == MSY_FOLD_INVITATION && gather->records_count > first) {
        gather_end(at, lsn != 0 ? 0 : first);
    }
    return status;
}

/* All paths that begin with a word and have a key behind it. */
static meshsync_status gather_word(struct gather_at *at, uint32_t number, const char *word)
{
    uint8_t prefix[MSY_KEY_BYTES_MAX];
    uint8_t scratch[MSY_KEY_BYTES_MAX];
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_leaf leaf;
    struct msy_store_each row = {.txn = at->from->txn, .table = MSY_TABLE_STATE};
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(word)); /* It has room. */
    row.prefix = msy_key_state(prefix, at->from->space, number, msy_bytes(path, len));
    msy_leaf_init(&leaf, at->gather->alloc);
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
            row.status = gather_path(at, leaf.last_lsn);
        }
    }
    at->path = msy_bytes(NULL, 0); /* It was on this stack. */
    msy_leaf_fini(&leaf);
    return row.status;
}

static meshsync_status gather_words(struct gather_at *at, uint32_t number)
{
    static const struct {
        const char *word;
        enum msy_fold_type type;
    } words[] = {{"access", MSY_FOLD_DECISION},
                 {"invite", MSY_FOLD_INVITATION},
                 {"member", MSY_FOLD_MEMBER}};
    meshsync_status status = MESHSYNC_OK;
    msy_back_init(&at->back, at->gather->alloc, at->from->txn, at->from->space);
    for (uint32_t i = 0; i < sizeof words / sizeof *words && status == MESHSYNC_OK; i++) {
        at->type = words[i].type;
        status = gather_word(at, number, words[i].word);
    }
    msy_back_fini(&at->back);
    return status;
}

static meshsync_status gather_copy(struct msy_gather *to, const struct msy_gather *from)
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
    return MESHSYNC_OK;
}

/* Records are only ever added, so those of an earlier gathering hold. *fits: the store agrees. It
 * does not when the transaction is older than that one's, or a lost leaf was mended since. */
static meshsync_status gather_more(struct msy_gather *gather, const struct msy_gather_from *from,
                                   uint32_t number, bool *fits)
{
    const struct msy_gather *earlier = from->earlier;
    struct gather_at at = {.gather = gather, .from = from, .since = earlier->lsn};
    meshsync_status status = gather_copy(gather, earlier);
    if (status == MESHSYNC_OK) {
        status = gather_words(&at, number);
    }
    *fits = gather->lsn >= earlier->lsn && at.paths_old == earlier->paths_count;
    return status;
}

meshsync_status msy_gather_all(struct msy_gather *gather, const struct msy_gather_from *from)
{
    struct gather_at at = {.gather = gather, .from = from};
    uint32_t number = 0;
    bool done = false;
    meshsync_status status =
        msy_control_number(from->txn, from->space, msy_bytes(NULL, 0), &number);
    if (status != MESHSYNC_OK) { /* Nothing was written yet. */
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (from->earlier != NULL) {
        status = gather_more(gather, from, number, &done);
    }
    if (status == MESHSYNC_OK && !done) {
        msy_gather_fini(gather);
        status = gather_words(&at, number);
    }
    if (gather->records_count > 1) {
        qsort(gather->records, gather->records_count, sizeof *gather->records, gather_sort);
    }
    return status;
}
