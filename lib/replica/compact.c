/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The floor of a space moves in the order of the log, one change at a time. What a change killed is
 * noted as dead at its victims. Of a change of which nothing lives any more only the name is left.
 * One of which little lives is trimmed, once the floor has come to its end.
 *
 * Where collections have floors of their own, each floor passes only the ops of its collections,
 * and a change is left alone until all its ops are passed.
 */
#include "replica/compact.h"

#include "base/error.h"
#include "base/path.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/compact_checkpoint.h"
#include "replica/compact_liveness.h"
#include "replica/compact_trim.h"

/* What one step looks at, at the most, whatever its brake says. */
enum { FORGET_OPS_MAX = 65536, FORGET_RECORDS_MAX = 65536 };
/* Of the store's spare room for each op: where little is left, steps are short enough to fit. */
enum { FORGET_OP_BYTES = 512 };

struct msy_forget {
    struct msy_alloc *alloc;
    struct msy_victims *victims;
    struct msy_change change; /* That the floor passes. */
    struct msy_buf bytes;     /* Of it: what a store lends ends with the next write. */
    struct msy_buf record;
    struct msy_buf leaves;           /* Keys of those that nobody needs any more, with lengths. */
    struct msy_change_header header; /* Of another change. */
    struct msy_leaf leaf;
};

struct forget_step {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_forget *own;
    uint32_t collection; /* Whose floor it is. */
    bool divided;        /* The space has several. */
    struct msy_floor floor;
    uint64_t end;       /* Where the floor is to stop. */
    uint32_t forgotten; /* Changes. */
    uint32_t trimmed;
    bool trims; /* More are to be trimmed. */
    uint32_t ops;
};

static void forget_free(struct msy_forget *forget)
{
    if (forget == NULL) {
        return;
    }
    msy_victims_free(forget->victims);
    msy_change_fini(&forget->change);
    msy_buf_fini(&forget->bytes);
    msy_buf_fini(&forget->record);
    msy_buf_fini(&forget->leaves);
    msy_leaf_fini(&forget->leaf);
    msy_free(forget->alloc, forget, sizeof *forget);
}

void msy_forget_drop(struct msy_replica *replica)
{
    forget_free(replica->forget);
    replica->forget = NULL;
}

static meshsync_status forget_new(struct msy_replica *replica)
{
    struct msy_alloc *alloc = replica->alloc;
    struct msy_forget *made = NULL;
    if (replica->forget != NULL) {
        return MESHSYNC_OK;
    }
    made = (struct msy_forget *)msy_new_array(alloc, 1, sizeof *made);
    if (made == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    made->alloc = alloc;
    msy_change_init(&made->change, alloc);
    msy_buf_init(&made->bytes, alloc, MSY_CHANGE_BYTES_MAX);
    msy_buf_init(&made->record, alloc, (size_t)MSY_CHANGE_BYTES_MAX * 2);
    msy_buf_init(&made->leaves, alloc, (size_t)MSY_CHANGE_OPS_MAX * (4 + MSY_KEY_BYTES_MAX));
    msy_leaf_init(&made->leaf, alloc);
    made->victims = msy_victims_new(replica);
    if (made->victims == NULL) {
        forget_free(made);
        return MESHSYNC_E_NO_MEMORY;
    }
    replica->forget = made;
    return MESHSYNC_OK;
}

/* ---- Several floors ---- */

/* Policies are looked at in each step, so that no floor passes what a new one keeps. */
static meshsync_status forget_divide(struct forget_step *at)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_policy policy = {.name = ""};
    uint32_t collection = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        status = msy_policy_next_history(txn, at->space->number, &policy, &collection);
        if (status == MESHSYNC_OK) {
            status = msy_floors_divide(txn, at->space->number, collection);
        }
    }
    return status == MESHSYNC_E_END
               ? msy_floors_has(txn, at->space->number, at->collection, &at->divided)
               : status;
}

/* Does the floor at hand pass the ops of a collection? */
static meshsync_status forget_owns(const struct forget_step *at, uint32_t collection, bool *owns)
{
    bool has = false;
    meshsync_status status =
        at->divided && at->collection == MSY_FLOORS_OTHERS
            ? msy_floors_has(at->replica->txn, at->space->number, collection, &has)
            : MESHSYNC_OK;
    *owns = at->collection == MSY_FLOORS_OTHERS ? !has : collection == at->collection;
    return status;
}

/* Have the other floors passed the ops of a change that are theirs? */
static meshsync_status forget_passed(const struct forget_step *at, const struct msy_victim *victim,
                                     bool *passed)
{
    meshsync_status status = MESHSYNC_OK;
    *passed = true;
    for (uint32_t i = 0;
         at->divided && i < victim->collections_count && *passed && status == MESHSYNC_OK; i++) {
        const uint32_t collection = msy_victim_collection(victim, i);
        struct msy_floor floor = {.lsn = 0};
        status = forget_owns(at, collection, passed);
        if (status == MESHSYNC_OK && !*passed) {
            status = msy_floors_read(at->replica->txn, at->space->number, collection, &floor);
            *passed = victim->lsn < floor.lsn;
        }
    }
    return status;
}

/* ---- What must stay ---- */

static meshsync_status forget_is_tip(const struct forget_step *at, const struct msy_tip *tip,
                                     bool *is)
{
    uint8_t key[MSY_CLOCK_KEY_BYTES];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(at->replica->txn, MSY_TABLE_CLOCK,
                      msy_key_clock(key, at->space->number, &tip->actor), &value);
    *is = status == MESHSYNC_OK && value.len == MSY_TIP_VALUE_BYTES &&
          msy_get_be64(value.data) <= tip->seq;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* The first fork of an actor is always on the path that has its name. */
static meshsync_status forget_forked(const struct forget_step *at, const struct msy_actor *actor,
                                     bool *forked)
{
    uint8_t key[MSY_POINT_KEY_BYTES];
    struct msy_store_each row = {.txn = at->replica->txn, .table = MSY_TABLE_NAMES};
    *forked = false;
    if (!msy_store_forked(at->replica->txn)) {
        return MESHSYNC_OK;
    }
    row.prefix = msy_key_point(key, at->space->number, actor, 0);
    row.prefix.len -= 8;
    while (msy_store_each(&row)) {
        *forked = true;
        row.status = MESHSYNC_E_END;
    }
    return row.status;
}

/*
 * One signature proves a run of changes, so that of a change in front of others was perhaps never
 * looked at. Once its successor is only a name, nothing else proves it to a newcomer.
 */
static meshsync_status forget_proven(const struct forget_step *at, const struct msy_tip *next,
                                     bool *proven)
{
    struct msy_replica *replica = at->replica;
    struct msy_record record;
    struct msy_change_header *header = &at->own->header;
    meshsync_bytes header_bytes;
    meshsync_bytes body;
    const uint8_t *signature = NULL;
    uint8_t device[32];
    uint64_t lsn = 0;
    *proven = true;
    meshsync_status status =
        msy_history_find(replica->txn, at->space->number, &next->actor, next->seq - 1, NULL, &lsn);
    if (status == MESHSYNC_OK) {
        status = msy_history_record(replica->txn, lsn, &record);
    }
    if (status != MESHSYNC_OK || msy_record_forgotten(&record) ||
        (record.flags & MSY_RECORD_LOCAL) != 0) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (msy_change_parse_header(record.change, header, &header_bytes, &signature, &body) !=
        MESHSYNC_OK) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    status = msy_replica_device(replica, at->space->number, &next->actor, device);
    msy_buf_reset(&at->own->record);
    if (status == MESHSYNC_OK) {
        status = msy_change_signed_bytes(header_bytes, &at->own->record);
    }
    *proven = status == MESHSYNC_OK && msy_verify_once(replica->verified, signature,
                                                       msy_buf_bytes(&at->own->record), device);
    return status;
}

/* ---- Names ---- */

/* Leaves only the name of a change of which nothing lives, unless it must stay for now. */
static meshsync_status forget_name(struct forget_step *at, struct msy_victim *victim)
{
    struct msy_store_txn *txn = at->replica->txn;
    const uint32_t space = at->space->number;
    const uint64_t lsn = victim->lsn;
    struct msy_record record;
    bool stays = false;
    meshsync_status status = msy_history_record_raw(txn, lsn, &record);
    if (status == MESHSYNC_OK) {
        status = msy_control_header(&record, &at->own->header);
    }
    if (status != MESHSYNC_OK || at->own->header.seq == 1) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    struct msy_tip tip = {.actor = at->own->header.actor, .seq = at->own->header.seq};
    const uint32_t flags = record.flags;
    memcpy(tip.hash, record.hash, sizeof tip.hash);
    status = forget_is_tip(at, &tip, &stays);
    if (status == MESHSYNC_OK && stays) {
        return msy_floor_spare(txn, space, &tip.actor, lsn);
    }
    if (status == MESHSYNC_OK) {
        status = forget_forked(at, &tip.actor, &stays);
    }
    if (status == MESHSYNC_OK && !stays) {
        bool proven = false;
        status = forget_proven(at, &tip, &proven);
        stays = !proven;
    }
    if (status != MESHSYNC_OK || stays) {
        return status;
    }
    status = msy_floor_put_name(txn, space, lsn, &tip, flags);
    if (status == MESHSYNC_OK) {
        msy_victims_gone(at->own->victims, victim);
        at->forgotten += 1;
    }
    return status;
}

/* Looks at a change that the floor has passed, or is passing, after ops of it died. */
static meshsync_status forget_spent(struct forget_step *at, struct msy_victim *victim)
{
    bool passed = msy_victim_spent(victim) || (!victim->listed && msy_victim_sparse(victim));
    meshsync_status status = passed ? forget_passed(at, victim, &passed) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || !passed) {
        return status;
    }
    status = msy_victim_spent(victim) ? forget_name(at, victim) : MESHSYNC_OK;
    if (status != MESHSYNC_OK || victim->listed || !msy_victim_sparse(victim)) {
        return status;
    }
    victim->listed = true;
    return msy_floor_list_trim(at->replica->txn, at->space->number, victim->lsn);
}

/* The change before the one at hand was the last of its chain when nothing of it lived any more. */
static meshsync_status forget_before(struct forget_step *at)
{
    const struct msy_change_header *header = &at->own->change.header;
    const struct msy_actor *actor = header->seq > 1 ? &header->actor : &header->predecessor.actor;
    struct msy_victim *victim = NULL;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_spared(at->replica->txn, at->space->number, actor, &lsn);
    if (status != MESHSYNC_OK || lsn == 0) {
        return status;
    }
    status = msy_floor_spare(at->replica->txn, at->space->number, actor, 0);
    if (status == MESHSYNC_OK) {
        status = msy_victims_get(at->own->victims, lsn, &victim);
    }
    return status == MESHSYNC_OK ? forget_spent(at, victim) : status;
}

/* ---- The change that the floor passes ---- */

/* Was a path above written at or behind the floor? Then what died below it is still told by the
 * history of the leaf there, also when nothing lives in it any more. */
static meshsync_status forget_written_above(const struct forget_step *at, uint32_t collection,
                                            meshsync_bytes path, bool *written)
{
    struct msy_leaf *leaf = &at->own->leaf;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    size_t len = msy_path_first_bytes(path);
    meshsync_status status = MESHSYNC_OK;
    *written = false;
    while (len < path.len && !*written && status == MESHSYNC_OK) {
        const meshsync_bytes key =
            msy_key_state(bytes, at->space->number, collection, msy_bytes(path.data, len));
        status = msy_store_get(at->replica->txn, MSY_TABLE_STATE, key, &value);
        if (status == MESHSYNC_OK) {
            msy_leaf_reset(leaf);
            status = msy_store_doubt_leaf(at->replica->txn, key, msy_leaf_read(leaf, key, value));
            *written = status == MESHSYNC_OK && leaf->last_lsn >= at->floor.lsn;
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        const size_t part = msy_path_first_bytes(msy_bytes(path.data + len, path.len - len));
        len = part == 0 ? path.len : len + part;
    }
    return status;
}

/* Looks at the leaf of an op. *kept: its path has a counter, whose history must stay whole. A leaf
 * that nobody needs any more goes with the change: all of it may still turn out to stay. */
static meshsync_status forget_leaf(struct forget_step *at, uint32_t collection,
                                   const struct msy_op *op, bool *kept)
{
    struct msy_leaf *leaf = &at->own->leaf;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    const meshsync_bytes key = msy_key_state(bytes, at->space->number, collection, op->path);
    meshsync_status status = msy_store_get(at->replica->txn, MSY_TABLE_STATE, key, &value);
    *kept = false;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    msy_leaf_reset(leaf);
    status = msy_store_doubt_leaf(at->replica->txn, key, msy_leaf_read(leaf, key, value));
    if (status != MESHSYNC_OK) {
        return status;
    }
    *kept = leaf->has_counter;
    bool needed = leaf->entries_count > 0 || leaf->has_counter || op->kind == MSY_OP_CLEAR ||
                  leaf->last_lsn != at->floor.lsn;
    if (!needed) { /* Nobody has written there since. */
        status = forget_written_above(at, collection, op->path, &needed);
    }
    if (status == MESHSYNC_OK && !needed) {
        (void)msy_buf_append_be32(&at->own->leaves, (uint32_t)key.len);
        status = msy_buf_append(&at->own->leaves, key.data, key.len);
    }
    return status;
}

/* Last of all: a step may end in the middle of a change, at something damaged. */
static meshsync_status forget_leaves(struct forget_step *at)
{
    struct msy_cursor cursor;
    uint32_t len = 0;
    meshsync_bytes key;
    meshsync_status status = MESHSYNC_OK;
    msy_cursor_init(&cursor, msy_buf_bytes(&at->own->leaves));
    while (status == MESHSYNC_OK && msy_cursor_be32(&cursor, &len) &&
           msy_cursor_bytes(&cursor, len, &key)) {
        status = msy_store_del(at->replica->txn, MSY_TABLE_STATE, key);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status; /* Two ops at one path. */
    }
    return status;
}

/* *missing: the victim is not here, and may come. */
static meshsync_status forget_kill(struct forget_step *at, const struct msy_kill *kill,
                                   struct msy_victim_op *op, bool *missing)
{
    const struct msy_change *change = &at->own->change;
    struct msy_victim *victim = NULL;
    meshsync_status status = MESHSYNC_OK;
    op->lsn = at->floor.lsn;
    op->index = kill->index;
    if (kill->ref > 0) {
        const struct msy_ref *ref = &change->refs[kill->ref - 1];
        uint8_t prefix[8];
        msy_put_be64(prefix, ref->hash_prefix);
        status = msy_history_find(at->replica->txn, at->space->number, &ref->actor, ref->seq,
                                  prefix, &op->lsn);
    }
    if (status != MESHSYNC_OK) {
        *missing = *missing || status == MESHSYNC_E_NOT_FOUND;
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    status = msy_victims_kill(at->own->victims, op, &victim);
    return status == MESHSYNC_OK && op->lsn < at->floor.lsn ? forget_spent(at, victim) : status;
}

/* What the ops killed. *keeps: something will need these ops. */
static meshsync_status forget_ops(struct forget_step *at, bool *keeps)
{
    const struct msy_change *change = &at->own->change;
    struct msy_collection_state *collection = NULL;
    uint32_t asked = UINT32_MAX; /* The collection of which `owns` is. */
    bool owns = true;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        const meshsync_bytes name = change->collections[op->collection];
        bool kept = name.len == 0;
        if (kept || op->form == MSY_OP_GONE) {
            continue; /* Control records stay, all of them. */
        }
        status = msy_replica_collection(at->replica, at->space, name, false, &collection);
        if (status == MESHSYNC_OK && asked != op->collection) {
            status = forget_owns(at, collection->number, &owns);
            asked = op->collection;
        }
        if (status != MESHSYNC_OK || !owns) {
            continue;
        }
        status = forget_leaf(at, collection->number, op, &kept);
        struct msy_victim_op victim = {.collection = collection->number, .path = op->path};
        for (uint32_t k = 0; k < op->kills_count && !kept && status == MESHSYNC_OK; k++) {
            status = forget_kill(at, &change->kills[op->kills_first + k], &victim, keeps);
        }
        *keeps = *keeps || kept;
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* was_hole: it did not count when another floor passed it. */
static meshsync_status forget_pass(struct forget_step *at, bool was_hole)
{
    struct msy_forget *own = at->own;
    struct msy_victim *victim = NULL;
    bool counts = true;
    msy_buf_reset(&own->leaves);
    at->ops += own->change.ops_count;
    meshsync_status status =
        msy_history_counts(at->replica->txn, at->space->number, at->floor.lsn, &counts);
    /* What does not count has killed nothing. It stays, since its device may be taken back. */
    counts = counts && !was_hole;
    bool keeps = !counts;
    if (status == MESHSYNC_OK && counts) {
        status = forget_ops(at, &keeps);
    }
    if (status == MESHSYNC_OK) {
        status = forget_before(at);
    }
    if (status == MESHSYNC_OK) {
        status = msy_victims_get(own->victims, at->floor.lsn, &victim);
    }
    if (status == MESHSYNC_OK && keeps && (!victim->stays || !counts)) {
        victim->stays = true;
        status = msy_apply_flag(at->replica, at->floor.lsn,
                                MSY_RECORD_STAYS | (counts ? 0u : MSY_RECORD_HOLE));
    } else if (status == MESHSYNC_OK) {
        status = forget_spent(at, victim);
    }
    if (status == MESHSYNC_OK && own->change.header.hlc > at->floor.hlc) {
        at->floor.hlc = own->change.header.hlc;
    }
    return status == MESHSYNC_OK ? forget_leaves(at) : status;
}

static meshsync_status forget_change(struct forget_step *at, const struct msy_record *record)
{
    struct msy_forget *own = at->own;
    const struct msy_change_header *header = &own->change.header;
    msy_buf_reset(&own->bytes);
    meshsync_status status = msy_buf_append(&own->bytes, record->change.data, record->change.len);
    if (status == MESHSYNC_OK) {
        status = msy_change_parse(&own->change, msy_buf_bytes(&own->bytes), NULL);
    }
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    status = forget_pass(at, (record->flags & MSY_RECORD_HOLE) != 0);
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    /* The floor stays before the change, some of whose victims may be names already. */
    status = msy_floor_ground(at->replica->txn, at->space->number, &header->actor, header->seq);
    return status == MESHSYNC_OK ? MESHSYNC_E_STORE_CORRUPT : status;
}

static uint64_t forget_ops_max(const struct forget_step *at)
{
    const uint64_t fit = msy_store_spare(at->replica->txn) / FORGET_OP_BYTES;
    return fit < FORGET_OPS_MAX ? fit : FORGET_OPS_MAX;
}

/* Comes before anything is forgotten or trimmed (log/compact_watermark.h). */
static meshsync_status forget_ground(const struct forget_step *at)
{
    struct msy_replica *replica = at->replica;
    uint64_t lsn = 0;
    meshsync_status status =
        msy_erased_newest(replica->txn, replica->alloc, at->space->number, &lsn);
    return status == MESHSYNC_OK && lsn >= at->floor.lsn
               ? msy_floor_erased(replica->txn, at->space->number, lsn)
               : status;
}

/* ---- Trimming ---- */

/* All that the floor has passed goes: what it killed is noted. */
static meshsync_status forget_choose(const struct msy_trim_op *op, enum msy_op_form *form)
{
    *form = op->dead || op->op->kind == MSY_OP_ERASE ? MSY_OP_GONE : MSY_OP_WHOLE;
    return MESHSYNC_OK;
}

/* A damaged change stays as it is, and so does one for whose new form there is no room. */
static meshsync_status forget_trim(struct forget_step *at, uint64_t lsn)
{
    struct msy_record record;
    struct msy_trim trim = {.lsn = lsn, .choose = forget_choose, .only_smaller = true};
    meshsync_status status = msy_history_record_raw(at->replica->txn, lsn, &record);
    if (status == MESHSYNC_OK && !msy_record_forgotten(&record) &&
        (record.flags & MSY_RECORD_STAYS) == 0) {
        status = msy_trim(at->replica, at->space, &trim);
    }
    at->trimmed += trim.ops > 0 ? 1 : 0;
    at->ops += trim.work;
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT && status != MESHSYNC_E_BUSY) {
        return status;
    }
    const meshsync_status done = msy_floor_unlist_trim(at->replica->txn, at->space->number, lsn);
    return done == MESHSYNC_OK && status == MESHSYNC_E_STORE_CORRUPT ? status : done;
}

static meshsync_status forget_trim_some(struct forget_step *at, struct msy_replica_brake *brake,
                                        meshsync_error *error)
{
    uint64_t lsn = 0;
    bool enough = at->ops > 0; /* The step has moved the floor. */
    meshsync_status status = msy_history_next_trim(at->replica->txn, at->space->number, &lsn);
    status = status == MESHSYNC_OK && !enough ? forget_ground(at) : status;
    while (status == MESHSYNC_OK && !enough) {
        at->replica->forgot = true;
        status = forget_trim(at, lsn);
        if (status == MESHSYNC_OK) {
            status = msy_history_next_trim(at->replica->txn, at->space->number, &lsn);
        }
        enough = brake->enough(brake) || at->ops >= forget_ops_max(at);
    }
    at->trims = status == MESHSYNC_OK;
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status, "a change cannot be read, and is not trimmed: compact again");
    }
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

/* ---- The step ---- */

/* Goes on from the floor. What ends it too early is said, and what was done before that holds. */
static meshsync_status forget_go_on(struct forget_step *at, uint64_t end,
                                    struct msy_replica_brake *brake)
{
    struct msy_record record;
    const uint64_t ops_max = forget_ops_max(at);
    uint32_t records = 0;
    bool enough = false;
    while (at->floor.lsn < end && !enough) {
        uint64_t lsn = at->floor.lsn;
        /* Records of other spaces are passed without a look at their bytes. */
        meshsync_status status = msy_history_record_raw(at->replica->txn, lsn, &record);
        if (status == MESHSYNC_E_NOT_FOUND ||
            (status == MESHSYNC_OK && record.space == at->space->number)) {
            status = msy_history_record_from(at->replica->txn, &lsn, &record);
        }
        if (status == MESHSYNC_E_END || lsn >= end) {
            at->floor.lsn = end;
            return MESHSYNC_OK;
        }
        at->floor.lsn = lsn;
        if (status == MESHSYNC_OK && record.space == at->space->number &&
            !msy_record_forgotten(&record)) {
            status = forget_change(at, &record);
        }
        if (status != MESHSYNC_OK) {
            return status;
        }
        at->floor.lsn += 1;
        records += 1;
        enough = brake->enough(brake) || at->ops >= ops_max || records >= FORGET_RECORDS_MAX;
    }
    return MESHSYNC_OK;
}

static meshsync_status forget_step(struct forget_step *at, const struct msy_replica_event *event,
                                   meshsync_error *error)
{
    struct msy_replica *replica = at->replica;
    const uint64_t end = at->end;
    meshsync_status status =
        msy_floors_read(replica->txn, at->space->number, at->collection, &at->floor);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(
            error, status,
            "what the space has forgotten so far cannot be read: it forgets no more; set "
            "the store aside and join again, or restore a backup");
        return MESHSYNC_OK;
    }
    at->floor.lsn = at->floor.lsn == 0 ? 1 : at->floor.lsn;
    if (status != MESHSYNC_OK || at->floor.lsn >= end) {
        return status;
    }
    status = msy_writeset_flush_leaves(&replica->set);
    if (status == MESHSYNC_OK) {
        msy_writeset_drop_lent(&replica->set);
        status = forget_divide(at);
    }
    if (status == MESHSYNC_OK && at->collection != MSY_FLOORS_OTHERS && !at->divided) {
        at->end = at->floor.lsn; /* Its policy is gone again. */
        return MESHSYNC_OK;
    }
    status = status == MESHSYNC_OK ? forget_ground(at) : status;
    status = status == MESHSYNC_OK ? forget_new(replica) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    at->own = replica->forget;
    msy_victims_begin(at->own->victims, at->space);
    status = forget_go_on(at, end, event->brake);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status,
                       "change %llu of the log cannot be read: nothing from there on is forgotten",
                       (unsigned long long)at->floor.lsn);
        status = MESHSYNC_OK;
    }
    if (status == MESHSYNC_OK) {
        status = msy_victims_flush(at->own->victims);
    }
    if (status == MESHSYNC_OK) {
        at->floor.past = at->floor.past > at->floor.lsn ? at->floor.past : at->floor.lsn;
        status = msy_floors_move(replica->txn, at->space->number, at->collection, &at->floor);
        replica->forgot = true;
    }
    return status;
}

/* Finds where the floor is to stop. error: why the space cannot forget, or not now. E_BUSY: the
 * next step can say. */
static meshsync_status forget_plan(struct forget_step *at, const struct msy_replica_event *event,
                                   meshsync_error *error)
{
    struct msy_replica *replica = at->replica;
    bool known = true;
    bool allowed = true;
    at->end = event->lsn <= replica->lsn_last ? event->lsn : replica->lsn_last + 1;
    meshsync_status status =
        at->space->row.version == 2
            ? msy_checkpoint_allowed(replica->txn, at->space->number, &known, &allowed)
            : MESHSYNC_OK;
    if (status == MESHSYNC_OK && !allowed) {
        (void)msy_fail(error, MESHSYNC_E_UNSUPPORTED, "the terms of the space keep all history");
    } else if (status == MESHSYNC_OK && msy_store_doubted(replica->store) == at->space->number) {
        (void)msy_fail(error, MESHSYNC_E_BUSY, "the space is being repaired: try again later");
    } else if (status == MESHSYNC_OK) {
        status = msy_confirm_limit(replica, at->space, event->ask_bytes, &at->end);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        (void)msy_fail(error, status,
                       "a record of the space is damaged: nothing is forgotten until a peer has "
                       "given it back");
        return MESHSYNC_OK;
    }
    return status;
}

meshsync_status msy_forget(struct msy_replica *replica, struct msy_space_state *space,
                           const struct msy_replica_event *event)
{
    struct forget_step at = {.replica = replica, .space = space, .collection = event->collection};
    meshsync_error error = {0};
    meshsync_status status = forget_plan(&at, event, &error);
    const bool later = status == MESHSYNC_E_BUSY;
    if (status == MESHSYNC_OK && error.status == MESHSYNC_OK) {
        status = forget_step(&at, event, &error);
    }
    const bool moved = !later && at.floor.lsn >= at.end;
    if (moved || error.status != MESHSYNC_OK) { /* What it knows of changes takes memory. */
        msy_forget_drop(replica);
    }
    if (status == MESHSYNC_OK && moved && error.status == MESHSYNC_OK) {
        status = forget_trim_some(&at, event->brake, &error);
    }
    if (status != MESHSYNC_OK && !later) {
        return status;
    }
    const bool done = moved && !at.trims;
    status = msy_replica_answer(replica, MSY_REPLICA_DONE, event->id, done ? 0 : space->number,
                                NULL, &error);
    if (status == MESHSYNC_OK) {
        struct msy_replica_effect *effect = &replica->effects->items[replica->effects->count - 1];
        effect->lsn_first = at.floor.lsn;
        effect->accepted = at.forgotten;
        effect->duplicate = at.trimmed;
        effect->pending = at.ops;
    }
    return status;
}
