/* SPDX-License-Identifier: Apache-2.0 */
/* Resets folded counters, derives them after a change, and folds counters at an upgrade. */
#include "replica/counter_fold.h"

#include "base/error.h"
#include "base/path_encoding.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/repair_state.h"
#include "replica/supersede.h"
#include "state/state.h"
#include "wire/counter_base.h"

/* ---- Resets ---- */

/* Supersedes as many RESET ops as fit in the change, oldest first. One that remains does no harm,
 * because the new reset includes its ranges. */
static meshsync_status fold_supersede(struct msy_commit *at, struct msy_folded *folded)
{
    uint32_t count = 0;
    for (; count < folded->resets_count; count++) {
        const struct msy_folded_reset *reset = &folded->resets[count];
        struct msy_ref ref;
        if (reset->lsn == at->lsn) {
            msy_builder_kill_own(&at->replica->builder, reset->index);
            continue;
        }
        const meshsync_status status = msy_replica_ref(at->replica, reset->lsn, &ref);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (!msy_supersede_if_room(at, &ref, reset->index)) {
            break;
        }
    }
    folded->resets_count -= count;
    if (count > 0) {
        memmove(folded->resets, folded->resets + count,
                folded->resets_count * sizeof *folded->resets);
    }
    return MESHSYNC_OK;
}

meshsync_status msy_fold_reset(struct msy_commit *at, struct msy_leaf *leaf,
                               struct msy_buf *payload)
{
    meshsync_status status = msy_folded_ensure(leaf);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_folded *folded = leaf->folded;
    const uint64_t serial = leaf->resets_count > 0
                                ? msy_counter_base_serial(&leaf->resets->actor, leaf->resets->seq)
                                : 0;
    const struct msy_counter_range base = {.last = serial + 1};
    status = msy_ranges_begin(payload, folded->sums_count + (serial > 0 ? 1 : 0));
    status = status == MESHSYNC_OK && serial > 0 ? msy_ranges_put(payload, &base) : status;
    /* The op is not in the log yet, but later writes of the change must see its effect. */
    leaf->resets_count = 0;
    leaf->plus = 0;
    leaf->minus = 0;
    folded->remaining = 0;
    for (uint32_t i = 0; i < folded->sums_count && status == MESHSYNC_OK; i++) {
        const struct msy_folded_sum *sum = &folded->sums[i];
        const struct msy_counter_range range = {
            .actor = sum->actor, .last = sum->seq, .after = sum->totals};
        const struct msy_leaf_reset reset = {sum->actor, sum->seq, sum->totals.plus,
                                             sum->totals.minus};
        leaf->plus += sum->totals.plus;
        leaf->minus += sum->totals.minus;
        status = msy_ranges_put(payload, &range);
        status = status == MESHSYNC_OK ? msy_leaf_add_reset(leaf, &reset) : status;
    }
    return status == MESHSYNC_OK ? fold_supersede(at, folded) : status;
}

/* ---- Deriving ---- */

/* The write set is emptied when it has this many leaves. It has room for a change's ops on top. */
enum { FOLD_LEAVES_MAX = 16384 };

struct fold {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_rewind rewind;
    bool alarms; /* True to report a version 2 undo that has no effect. */
};

static meshsync_status fold_leaf(struct fold *at, const struct msy_change *change,
                                 const struct msy_op *op, struct msy_ws_leaf **leaf)
{
    struct msy_collection_state *collection = NULL;
    const meshsync_status status = msy_replica_collection(
        at->replica, at->space, change->collections[op->collection], false, &collection);
    return status == MESHSYNC_OK ? msy_writeset_leaf(&at->replica->set, at->space->number,
                                                     collection->number, op->path, leaf)
                                 : status;
}

static meshsync_status fold_derive(struct fold *at, struct msy_ws_leaf *leaf)
{
    bool ignored = false;
    msy_writeset_mark(&at->replica->set, leaf);
    meshsync_status status = msy_rewind_enter(&at->rewind, msy_bytes(leaf->key, leaf->key_len));
    status = status == MESHSYNC_OK ? msy_folded_derive(&at->rewind, &leaf->leaf, &ignored) : status;
    if (status != MESHSYNC_OK || !ignored || !at->alarms) {
        return status;
    }
    struct msy_replica_effect *effect = msy_replica_effect(at->replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    at->alarms = false;
    effect->space = at->space->number;
    (void)msy_fail(&effect->error, MESHSYNC_E_CONFLICT,
                   "an undo in \"%s\" was concurrent with the upgrade and left its counters "
                   "unchanged: undo again",
                   at->rewind.collection);
    return MESHSYNC_OK;
}

/* ---- The upgrade ---- */

/* Writes the modified leaves, and forgets them if there are many. */
static meshsync_status fold_flush(struct fold *at, bool always)
{
    struct msy_writeset *set = &at->replica->set;
    if (!always && set->count < FOLD_LEAVES_MAX) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_writeset_flush_leaves(set);
    if (status == MESHSYNC_OK && set->count >= FOLD_LEAVES_MAX) {
        msy_writeset_drop_leaves(set);
    }
    msy_rewind_expire(&at->rewind);
    return status;
}

/* Adds a stored counter op to its leaf. `place` has the LSN and the hash of its change. */
static meshsync_status fold_stored_op(struct fold *at, const struct msy_change *change,
                                      uint32_t index, struct msy_folded_omitted place)
{
    struct msy_store_txn *txn = at->replica->txn;
    const struct msy_op *op = &change->ops[index];
    const struct msy_dot dot = {change->header.actor, change->header.seq, index};
    struct msy_ws_leaf *leaf = NULL;
    bool authorized = true;
    bool dead = false;
    meshsync_status status = msy_history_authorized(txn, at->space->number, place.lsn, &authorized);
    status = status == MESHSYNC_OK ? fold_leaf(at, change, op, &leaf) : status;
    if (status == MESHSYNC_OK) { /* In a copy that is being installed, an op can be dead already. */
        status = msy_history_dead(txn, at->space->number, place.lsn, index, &dead);
    }
    if (status != MESHSYNC_OK || dead || (op->kind == MSY_OP_RESET && !authorized)) {
        return status;
    }
    msy_writeset_mark(&at->replica->set, leaf);
    status = msy_apply_counter(at->space, &leaf->leaf, &dot, place.lsn, op->kind, op->payload);
    if (status != MESHSYNC_OK || authorized) {
        return status;
    }
    place.sum = (struct msy_folded_sum){dot.actor, dot.seq, msy_totals_of_op(op->payload)};
    return msy_folded_omit(&leaf->leaf, &place);
}

/* Folds the counters from the log. The leaves do not tell which paths have increments, because all
 * increments of a counter may be excluded or undone. */
static meshsync_status fold_log(struct fold *at, struct msy_change *change)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(at->replica->txn);
    for (uint64_t lsn = 1; status == MESHSYNC_OK; lsn++) {
        msy_store_release(at->replica->txn, mark);
        struct msy_record record;
        status = msy_history_record_from(at->replica->txn, &lsn, &record);
        if (status != MESHSYNC_OK || record.space != at->space->number ||
            msy_record_is_stub(&record)) {
            continue;
        }
        const struct msy_folded_omitted place = {.lsn = lsn,
                                                 .hash_prefix = msy_get_be64(record.hash)};
        status = msy_change_parse(change, record.change, NULL);
        status = status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
        for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count; i++) {
            const uint32_t kind = change->ops[i].kind;
            if (kind == MSY_OP_ADD || kind == MSY_OP_RESET) {
                status = fold_stored_op(at, change, i, place);
            }
        }
        status = status == MESHSYNC_OK ? fold_flush(at, false) : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

/* Derives the folded counters of the space from the state key in `from` on. Returns E_END after the
 * last one, and OK if the write set is full. */
static meshsync_status fold_derive_some(struct fold *at, uint8_t from[MSY_KEY_BYTES_MAX],
                                        size_t *from_len)
{
    struct msy_replica *replica = at->replica;
    uint8_t prefix[4];
    struct msy_store_each row = {.txn = replica->txn,
                                 .table = MSY_TABLE_STATE,
                                 .prefix = msy_bytes(prefix, sizeof prefix),
                                 .from = msy_bytes(from, *from_len)};
    bool full = false;
    msy_put_be32(prefix, at->space->number);
    while (msy_store_each(&row)) {
        struct msy_ws_leaf *leaf = NULL;
        full = replica->set.count >= FOLD_LEAVES_MAX;
        if (full) {
            memcpy(from, row.key.data, row.key.len);
            *from_len = row.key.len;
            row.status = MESHSYNC_E_END;
            continue;
        }
        row.status = msy_store_flag_leaf(replica->txn, row.key,
                                         msy_leaf_read(&replica->scratch_leaf, row.key, row.value));
        if (row.status == MESHSYNC_OK && msy_leaf_is_folded(&replica->scratch_leaf)) {
            row.status = msy_writeset_leaf_key(&replica->set, row.key, &leaf);
            row.status = row.status == MESHSYNC_OK ? fold_derive(at, leaf) : row.status;
        }
    }
    return row.status == MESHSYNC_OK && !full ? MESHSYNC_E_END : row.status;
}

static meshsync_status fold_upgrade(struct fold *at, bool converts)
{
    struct msy_alloc *alloc = at->replica->alloc;
    struct msy_change *change = (struct msy_change *)msy_new(alloc, sizeof *change);
    uint8_t from[MSY_KEY_BYTES_MAX];
    size_t from_len = 0;
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_repair_drop(at->replica); /* A running repair would restore the old leaves. */
    msy_change_init(change, alloc);
    meshsync_status status = converts ? fold_log(at, change) : MESHSYNC_OK;
    msy_change_fini(change);
    msy_free(alloc, change, sizeof *change);
    const uint32_t mark = msy_store_mark(at->replica->txn);
    while (status == MESHSYNC_OK) {
        msy_store_release(at->replica->txn, mark);
        status = fold_flush(at, true);
        status = status == MESHSYNC_OK ? fold_derive_some(at, from, &from_len) : status;
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_fold_upgrade(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change, uint32_t version_before)
{
    const bool converts = version_before < 3;
    if (!converts &&
        (change->ops_count == 0 || change->collections[change->ops[0].collection].len > 0 ||
         !msy_control_is(change->ops[0].path, "upgrade"))) {
        return MESHSYNC_OK;
    }
    struct fold at = {.replica = replica, .space = space, .alarms = !space->hidden};
    meshsync_status status =
        msy_rewind_init(&at.rewind, replica->alloc, replica->txn, space->number);
    status = status == MESHSYNC_OK ? fold_upgrade(&at, converts) : status;
    msy_rewind_fini(&at.rewind);
    return status;
}

/* A filter for the keys of one slice of an install. It lets few other keys pass. */
enum { FOLD_FILTER_BYTES = 2048 };

static uint32_t fold_key_bit(meshsync_bytes path)
{
    return msy_crc32c(0, path.data, msy_path_first_bytes(path)) % (8 * FOLD_FILTER_BYTES);
}

static bool fold_wants(const void *filter, meshsync_bytes path)
{
    const uint32_t bit = fold_key_bit(path);
    return (((const uint8_t *)filter)[bit / 8] >> bit % 8 & 1) != 0;
}

/* An install derives a change in slices, none of which should index all of its ops. */
static meshsync_status fold_filter(struct fold *at, const struct msy_change *slice)
{
    uint8_t *filter = (uint8_t *)msy_arena_take(&at->replica->set.arena, FOLD_FILTER_BYTES);
    if (filter == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memset(filter, 0, FOLD_FILTER_BYTES);
    for (uint32_t i = 0; i < slice->ops_count; i++) {
        if (slice->ops[i].kind == MSY_OP_RESET) {
            const uint32_t bit = fold_key_bit(slice->ops[i].path);
            filter[bit / 8] |= (uint8_t)(1U << bit % 8);
        }
    }
    msy_pathlog_filter(&at->rewind.pathlog, fold_wants, filter);
    return MESHSYNC_OK;
}

meshsync_status msy_fold_change(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_change *change)
{
    struct fold at = {.replica = replica, .space = space};
    bool resets = false;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        if (op->kind == MSY_OP_RESET) {
            resets = true;
            at.alarms = at.alarms || (!space->hidden &&
                                      msy_rewind_is_undo(op->kind, op->kills_count, op->payload));
        }
    }
    if (!resets) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_rewind_init(&at.rewind, replica->alloc, replica->txn, space->number);
    status = status == MESHSYNC_OK && space->hidden ? fold_filter(&at, change) : status;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        struct msy_ws_leaf *leaf = NULL;
        if (change->ops[i].kind == MSY_OP_RESET) {
            status = fold_leaf(&at, change, &change->ops[i], &leaf);
            status = status == MESHSYNC_OK ? fold_derive(&at, leaf) : status;
        }
    }
    msy_rewind_fini(&at.rewind);
    return status;
}

meshsync_status msy_fold_sum(struct msy_replica *replica, struct msy_space_state *space,
                             const struct msy_image_sum *row)
{
    const struct msy_folded_sum sum = {row->actor, row->seq, row->totals};
    struct msy_collection_state *collection = NULL;
    struct msy_ws_leaf *leaf = NULL;
    meshsync_status status =
        msy_replica_collection(replica, space, row->collection, true, &collection);
    if (status == MESHSYNC_OK) {
        status =
            msy_writeset_leaf(&replica->set, space->number, collection->number, row->path, &leaf);
    }
    status = status == MESHSYNC_OK ? msy_folded_raise(&leaf->leaf, &sum) : status;
    if (status == MESHSYNC_OK) {
        msy_writeset_mark(&replica->set, leaf);
    }
    return status;
}
