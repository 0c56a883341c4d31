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

/* The resets of one commit keep this much of the indexes of the changes that they read. */
enum { RESET_HISTORY_BYTES_MAX = 16 << 20 };

struct reset_sums {
    struct msy_leaf_reset *items; /* Ascending by actor. */
    uint32_t count, cap;
    struct msy_alloc *alloc;
};

static int reset_order(const void *item, const void *actor)
{
    return msy_actor_compare(&((const struct msy_leaf_reset *)item)->actor, actor);
}

/* Returns the entry for `actor` in `sums`, adding it if necessary. Raises the entry's sequence
 * number to at least `seq`. Returns NULL if out of memory. */
static struct msy_leaf_reset *reset_item(struct reset_sums *sums, const struct msy_actor *actor,
                                         uint64_t seq)
{
    uint32_t at = 0;
    if (!msy_array_find(sums->items, sums->count, sizeof *sums->items, actor, reset_order, &at)) {
        if (!msy_array_grow(sums->alloc, &sums->items, &sums->cap, sums->count + 1,
                            sizeof *sums->items)) {
            return NULL;
        }
        msy_array_open_gap(sums->items, sums->count++, at, sizeof *sums->items);
        sums->items[at] = (struct msy_leaf_reset){.actor = *actor};
    }
    struct msy_leaf_reset *found = &sums->items[at];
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

/* Adds up the increments that one change made at the path. Sets *before to the LSN of the previous
 * change that wrote the path. A local reset ends the scan, because it lists all earlier amounts. */
static meshsync_status reset_visit(struct reset_sums *sums, const struct msy_pathlog_change *change,
                                   meshsync_bytes collection, meshsync_bytes path, uint64_t *before)
{
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    meshsync_status status = MESHSYNC_OK;
    *before = 0;
    msy_pathlog_ops(change, collection, path, &ops, &count);
    for (uint32_t i = count; i > 0 && status == MESHSYNC_OK; i--) {
        struct msy_pathlog_decoded op;
        msy_pathlog_read(change, &ops[i - 1], &op);
        if (op.kind == MSY_OP_RESET && change->local && !change->exact) {
            *before = 0;
            return reset_add_listed(sums, op.payload);
        }
        if (op.kind == MSY_OP_ADD) {
            status = reset_add(sums, &change->actor, change->seq, msy_totals_of_op(op.payload));
        }
        *before = ops[i - 1].before > *before ? ops[i - 1].before : *before;
    }
    return status;
}

static bool reset_wants(const void *wanted, meshsync_bytes path)
{
    return msy_bytes_equal(*(const meshsync_bytes *)wanted, path);
}

/* A path's history is never compacted after its first increment, so a discarded change ends it. */
static meshsync_status reset_history(struct msy_commit *at, meshsync_bytes path, uint64_t lsn,
                                     struct reset_sums *sums)
{
    struct msy_replica *replica = at->replica;
    const bool first = at->history == NULL;
    meshsync_status status = MESHSYNC_OK;
    if (first) { /* Indexing all paths pays only from the second reset on. */
        at->history = (struct msy_pathlog *)msy_new(replica->alloc, sizeof *at->history);
        if (at->history == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        msy_pathlog_init(at->history, replica->alloc, replica->txn, at->space->number);
        msy_pathlog_filter(at->history, reset_wants, &path);
    }
    msy_pathlog_expire(at->history);
    const uint32_t mark = msy_store_mark(replica->txn);
    while (lsn != 0 && status == MESHSYNC_OK) {
        msy_store_release(replica->txn, mark);
        struct msy_pathlog_change *change = NULL;
        if (at->history->bytes_kept > RESET_HISTORY_BYTES_MAX) {
            msy_pathlog_reset(at->history);
        }
        status = msy_pathlog_change(at->history, lsn, &change);
        status = status == MESHSYNC_OK ? reset_visit(sums, change, at->name, path, &lsn) : status;
    }
    if (first) {
        msy_pathlog_filter(at->history, NULL, NULL);
    }
    return status;
}

void msy_commit_reset_end(struct msy_commit *at)
{
    if (at->history != NULL) {
        msy_pathlog_fini(at->history);
        msy_free(at->replica->alloc, at->history, sizeof *at->history);
        at->history = NULL;
    }
}

/* Returns the LSN of the last change that wrote the path, not counting the change being built. */
static uint64_t reset_start(const struct msy_commit *at, const struct msy_ws_leaf *leaf)
{
    return leaf->leaf.last_lsn == at->lsn ? leaf->lsn_before : leaf->leaf.last_lsn;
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
        status = reset_write(&sums, payload);
    }
    msy_free(sums.alloc, sums.items, sums.cap * sizeof *sums.items);
    return status;
}

/* ---- Recomputing counters ---- */

/* Lowers *start to the LSN of an actor's first stored change from `seq` on. */
static meshsync_status reset_lower_start(const struct msy_pathlog *log,
                                         const struct msy_actor *actor, uint64_t seq,
                                         uint64_t *start)
{
    static const uint8_t no_hash[8];
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    struct msy_store_each row = {.txn = log->txn,
                                 .table = MSY_TABLE_BY_ACTOR,
                                 .prefix = {key, MSY_CLOCK_KEY_BYTES},
                                 .from = msy_key_by_actor(key, log->space, actor, seq, no_hash)};
    uint64_t lsn = 0;
    while (msy_store_each(&row)) {
        lsn = row.value.len == 8 ? msy_get_be64(row.value.data) : 0;
        row.status = MESHSYNC_E_END;
    }
    *start = lsn < *start ? lsn : *start;
    return row.status;
}

/* Gets an LSN before which an earlier reset covers all increments that a new one covers. */
static meshsync_status reset_news_start(const struct msy_pathlog *log, meshsync_bytes payload,
                                        meshsync_bytes earlier, uint64_t *start)
{
    struct reset_sums now = {.alloc = log->alloc};
    struct reset_sums then = {.alloc = log->alloc};
    meshsync_status status = reset_add_listed(&now, payload);
    status = status == MESHSYNC_OK ? reset_add_listed(&then, earlier) : status;
    *start = now.count > 0 ? UINT64_MAX : 0;
    for (uint32_t i = 0; i < now.count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_reset *item = &now.items[i];
        const struct msy_leaf_reset *old = reset_item(&then, &item->actor, 0);
        bool forked = false;
        status = old == NULL ? MESHSYNC_E_NO_MEMORY
                             : msy_history_has_forked(log->txn, log->space, &item->actor, &forked);
        if (forked) {
            *start = 0;
        } else if (status == MESHSYNC_OK && memcmp(old, item, sizeof *item) != 0) {
            status = reset_lower_start(log, &item->actor, old->seq, start);
        }
    }
    msy_free(now.alloc, now.items, now.cap * sizeof *now.items);
    msy_free(then.alloc, then.items, then.cap * sizeof *then.items);
    return status;
}

/* Sets *exact if applying the reset in the change at `newest` has left the right sums. That is so
 * unless it is the first to cover an increment that was undone or excluded. Only the history since
 * about the previous reset can show that. */
static meshsync_status reset_is_exact(struct msy_pathlog *log, meshsync_bytes collection,
                                      const struct msy_op *reset, uint64_t newest, bool *exact)
{
    meshsync_status status = MESHSYNC_OK;
    uint64_t start = 0;
    bool compared = false;
    bool plain = true;
    const uint32_t mark = msy_store_mark(log->txn);
    for (uint64_t lsn = newest; lsn != 0 && lsn >= start && plain;) {
        msy_store_release(log->txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        status = msy_pathlog_excerpt(log, lsn, collection, reset->path, &found);
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_pathlog_ops(found, collection, reset->path, &ops, &count);
        plain = found->authorized && count > 0;
        lsn = 0;
        for (uint32_t i = count; i > 0 && plain; i--) {
            struct msy_pathlog_decoded op;
            msy_pathlog_read(found, &ops[i - 1], &op);
            lsn = ops[i - 1].before > lsn ? ops[i - 1].before : lsn;
            plain = op.kind != MSY_OP_RESET || op.kills_count == 0;
            if (plain && op.kind == MSY_OP_RESET && found->lsn != newest && !compared) {
                compared = true;
                status = reset_news_start(log, reset->payload, op.payload, &start);
                plain = status == MESHSYNC_OK && start > 0;
            }
        }
    }
    *exact = plain && compared;
    return status;
}

static meshsync_status reset_recompute_leaf(struct msy_replica *replica, struct msy_rewind *rewind,
                                            struct msy_ws_leaf *at)
{
    struct msy_leaf sums;
    struct msy_leaf *leaf = &at->leaf;
    msy_leaf_init(&sums, replica->alloc);
    sums.last_lsn = leaf->last_lsn;
    meshsync_status status = msy_rewind_counter(rewind, msy_bytes(at->key, at->key_len), &sums);
    leaf->resets_count = 0;
    for (uint32_t i = 0; i < sums.resets_count && status == MESHSYNC_OK; i++) {
        status = msy_leaf_add_reset(leaf, &sums.resets[i]);
    }
    leaf->plus = sums.plus;
    leaf->minus = sums.minus;
    leaf->has_counter = sums.has_counter;
    msy_writeset_mark(&replica->set, at);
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
    struct msy_rewind rewind;
    bool rewinds = false;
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
        if (status == MESHSYNC_OK && !rewinds) {
            rewinds = true;
            status = msy_rewind_init(&rewind, replica->alloc, replica->txn, space->number);
        }
        bool exact = false;
        if (status == MESHSYNC_OK) {
            status = reset_is_exact(&rewind.pathlog, change->collections[op->collection], op,
                                    leaf->leaf.last_lsn, &exact);
        }
        if (status == MESHSYNC_OK && !exact) {
            status = reset_recompute_leaf(replica, &rewind, leaf);
        }
    }
    if (rewinds) {
        msy_rewind_fini(&rewind);
    }
    return status;
}
