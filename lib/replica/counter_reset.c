/* SPDX-License-Identifier: Apache-2.0 */
/* Implements counter resets before space version 3. A reset lists the amount that each actor has
 * added to the counter. The amounts are read from the history of the counter's path in the log. */
#include "replica/counter_reset.h"

#include "base/dynamic_array.h"
#include "replica/apply.h"
#include "replica/common.h"
#include "replica/counter_fold.h"
#include "replica/intent.h"
#include "state/state.h"
#include "wire/msgpack_check.h"

struct reset_sums {
    struct msy_leaf_reset *items;
    uint32_t count, cap;
    struct msy_alloc *alloc;
};

/* Returns the entry for `actor` in `sums`, adding it if necessary. Raises the entry's sequence
 * number to at least `seq`. Returns NULL if out of memory. */
static struct msy_leaf_reset *reset_item(struct reset_sums *sums, const struct msy_actor *actor,
                                         uint64_t seq)
{
    struct msy_leaf_reset *found = NULL;
    for (uint32_t i = 0; i < sums->count && found == NULL; i++) {
        if (msy_actor_equal(&sums->items[i].actor, actor)) {
            found = &sums->items[i];
        }
    }
    if (found == NULL) {
        if (!msy_array_grow(sums->alloc, &sums->items, &sums->cap, sums->count + 1,
                            sizeof *sums->items)) {
            return NULL;
        }
        found = &sums->items[sums->count];
        memset(found, 0, sizeof *found);
        found->actor = *actor;
        sums->count += 1;
    }
    found->seq = seq > found->seq ? seq : found->seq;
    return found;
}

static meshsync_status reset_add(struct reset_sums *sums, const struct msy_actor *actor,
                                 uint64_t seq, struct msy_totals totals)
{
    struct msy_leaf_reset *item = reset_item(sums, actor, seq);
    if (item == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    item->plus += totals.plus;
    item->minus += totals.minus;
    return MESHSYNC_OK;
}

/* Adds the amounts that an earlier reset lists. */
static meshsync_status reset_add_listed(struct reset_sums *sums, meshsync_bytes payload)
{
    struct msy_counter_range range;
    struct msy_cursor cursor;
    uint32_t count = 0;
    meshsync_status status =
        msy_ranges_open(&cursor, payload, &count) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_ranges_next(&cursor, &range)
                     ? reset_add(sums, &range.actor, range.last, range.after)
                     : MESHSYNC_E_STORE_CORRUPT;
    }
    return status;
}

/* The current position in a backward scan of a path's history. */
struct reset_place {
    meshsync_bytes collection; /* Name of the collection. */
    meshsync_bytes path;
    uint64_t lsn;
};

static bool reset_is_at(const struct msy_change *change, uint32_t index,
                        const struct reset_place *place)
{
    const struct msy_op *op = &change->ops[index];
    return msy_bytes_equal(op->path, place->path) &&
           msy_bytes_equal(change->collections[op->collection], place->collection);
}

/* Adds up the increments that one change made at the path. Sets *before to the LSN of the previous
 * change that wrote the path. A local reset ends the scan, because it lists all earlier amounts. */
static meshsync_status reset_visit(struct reset_sums *sums, const struct msy_change *change,
                                   const struct reset_place *place, const struct msy_record *record,
                                   uint64_t *before)
{
    const bool local = (record->flags & (MSY_RECORD_LOCAL | MSY_RECORD_EXACT)) == MSY_RECORD_LOCAL;
    struct msy_cursor cursor;
    meshsync_status status = MESHSYNC_OK;
    *before = 0;
    for (uint32_t i = change->ops_count; i > 0 && status == MESHSYNC_OK; i--) {
        const struct msy_op *op = &change->ops[i - 1];
        if (op->kind == MSY_OP_RESET && local && reset_is_at(change, i - 1, place)) {
            return reset_add_listed(sums, op->payload);
        }
        if (op->kind == MSY_OP_ADD && reset_is_at(change, i - 1, place)) {
            status = reset_add(sums, &change->header.actor, change->header.seq,
                               msy_totals_of_op(op->payload));
        }
    }
    msy_cursor_init(&cursor, record->trailer);
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        uint64_t previous = 0;
        if (!msy_cursor_varint(&cursor, &previous)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        if (previous < place->lsn && previous > *before && reset_is_at(change, i, place)) {
            *before = previous;
        }
    }
    return status;
}

static meshsync_status reset_history(struct msy_commit *at, meshsync_bytes path, uint64_t lsn,
                                     struct reset_sums *sums)
{
    struct msy_change *change = (struct msy_change *)msy_new(at->replica->alloc, sizeof *change);
    meshsync_status status = MESHSYNC_OK;
    if (change == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_change_init(change, at->replica->alloc);
    const uint32_t mark = msy_store_mark(at->replica->txn);
    while (lsn != 0 && status == MESHSYNC_OK) {
        msy_store_release(at->replica->txn, mark);
        struct msy_record record;
        uint64_t before = 0;
        status = msy_history_follow(at->replica->txn, at->space->number, lsn, &record);
        if (status == MESHSYNC_E_FORGOTTEN) {
            status = MESHSYNC_OK;
            break; /* A path's history is never compacted after its first increment. */
        }
        if (status == MESHSYNC_OK) {
            status = msy_change_parse(change, record.change, NULL);
            status = status == MESHSYNC_OK || status == MESHSYNC_E_NO_MEMORY
                         ? status
                         : MESHSYNC_E_STORE_CORRUPT;
        }
        if (status != MESHSYNC_OK) {
            break;
        }
        const struct reset_place place = {.collection = at->name, .path = path, .lsn = lsn};
        status = reset_visit(sums, change, &place, &record, &before);
        lsn = before;
    }
    msy_change_fini(change);
    msy_free(at->replica->alloc, change, sizeof *change);
    return status;
}

/* Returns the LSN of the last change that wrote the path, not counting the change being built. */
static uint64_t reset_start(const struct msy_commit *at, const struct msy_ws_leaf *leaf)
{
    return leaf->leaf.last_lsn == at->lsn ? leaf->lsn_before : leaf->leaf.last_lsn;
}

static int reset_order(const struct msy_leaf_reset *a, const struct msy_leaf_reset *b)
{
    return msy_actor_compare(&a->actor, &b->actor);
}

static void reset_sort(struct reset_sums *sums)
{
    for (uint32_t i = 1; i < sums->count; i++) {
        struct msy_leaf_reset item = sums->items[i];
        uint32_t k = i;
        while (k > 0 && reset_order(&sums->items[k - 1], &item) > 0) {
            sums->items[k] = sums->items[k - 1];
            k--;
        }
        sums->items[k] = item;
    }
}

static meshsync_status reset_write(const struct reset_sums *sums, struct msy_buf *payload)
{
    meshsync_status status = msy_mp_put_array(payload, sums->count);
    for (uint32_t i = 0; i < sums->count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_reset *item = &sums->items[i];
        const uint64_t numbers[] = {item->seq, item->plus, item->minus};
        status = msy_mp_put_array(payload, 4);
        if (status == MESHSYNC_OK) {
            status = msy_mp_put_bin(payload, msy_bytes(item->actor.id, sizeof item->actor.id));
        }
        for (size_t k = 0; k < 3 && status == MESHSYNC_OK; k++) {
            status = msy_mp_put_uint(payload, numbers[k]);
        }
    }
    return status;
}

/* Returns true if the counter totals in a leaf may omit increments that were excluded or undone. */
static bool reset_sums_partial(const struct msy_replica *replica, bool undo_by_ref)
{
    return undo_by_ref || msy_store_has_excluded(replica->txn);
}

meshsync_status msy_commit_reset_payload(struct msy_commit *at, struct msy_ws_leaf *leaf,
                                         meshsync_bytes path, struct msy_buf *payload)
{
    struct reset_sums sums = {.alloc = at->replica->alloc};
    const bool partial = reset_sums_partial(at->replica, at->space->row.version > 1);
    meshsync_status status = reset_history(at, path, reset_start(at, leaf), &sums);
    if (status == MESHSYNC_OK && leaf->own_lsn == at->lsn) {
        const struct msy_dot self = msy_commit_dot(at, 0);
        status = reset_add(&sums, &self.actor, self.seq, leaf->own);
    }
    if (status == MESHSYNC_OK && partial) {
        /* Make the leaf's totals include every increment ever made to this counter, because the
         * reset subtracts all of those increments. */
        leaf->leaf.plus = 0;
        leaf->leaf.minus = 0;
        for (uint32_t i = 0; i < sums.count; i++) {
            leaf->leaf.plus += sums.items[i].plus;
            leaf->leaf.minus += sums.items[i].minus;
        }
    }
    if (status == MESHSYNC_OK) {
        reset_sort(&sums);
        status = reset_write(&sums, payload);
    }
    msy_free(sums.alloc, sums.items, sums.cap * sizeof *sums.items);
    return status;
}

/* ---- Recomputing counters ---- */

static meshsync_status reset_recompute_leaf(struct msy_replica *replica, struct msy_ws_leaf *at)
{
    struct msy_rewind rewind_state;
    struct msy_leaf sums;
    struct msy_leaf *leaf = &at->leaf;
    msy_leaf_init(&sums, replica->alloc);
    sums.last_lsn = leaf->last_lsn;
    meshsync_status status =
        msy_rewind_init(&rewind_state, replica->alloc, replica->txn, msy_get_be32(at->key));
    if (status == MESHSYNC_OK) {
        status = msy_rewind_counter(&rewind_state, msy_bytes(at->key, at->key_len), &sums);
    }
    leaf->resets_count = 0;
    for (uint32_t i = 0; i < sums.resets_count && status == MESHSYNC_OK; i++) {
        status = msy_leaf_add_reset(leaf, &sums.resets[i]);
    }
    leaf->plus = sums.plus;
    leaf->minus = sums.minus;
    leaf->has_counter = sums.has_counter;
    at->dirty = true;
    msy_rewind_fini(&rewind_state);
    msy_leaf_fini(&sums);
    return status;
}

meshsync_status msy_reset_recompute(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_change *change, bool own)
{
    if (space->row.version >= 3) {
        return msy_fold_change(replica, space, change);
    }
    const uint32_t count =
        reset_sums_partial(replica, space->row.version > 1) ? change->ops_count : 0;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        struct msy_collection_state *collection = NULL;
        struct msy_ws_leaf *leaf = NULL;
        if (op->kind != MSY_OP_RESET ||
            (own && !msy_rewind_is_undo(op->kind, op->kills_count, op->payload))) {
            continue;
        }
        status = msy_replica_collection(replica, space, change->collections[op->collection], false,
                                        &collection);
        if (status == MESHSYNC_OK) {
            status = msy_writeset_leaf(&replica->set, space->number, collection->number, op->path,
                                       &leaf);
        }
        if (status == MESHSYNC_OK) {
            status = reset_recompute_leaf(replica, leaf);
        }
    }
    return status;
}
