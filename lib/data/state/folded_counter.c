/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the ranges that a folded counter's RESET ops cancel, and derives the counter's value. */
#include "state/folded_counter.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "state/rewind_counter.h"
#include "wire/msgpack_check.h"

/* ---- Lists of ranges ---- */

void msy_cancelled_fini(struct msy_cancelled_list *list)
{
    msy_free(list->alloc, list->items, list->cap * sizeof *list->items);
    *list = (struct msy_cancelled_list){.alloc = list->alloc};
}

meshsync_status msy_cancelled_add(struct msy_cancelled_list *list, const struct msy_cancelled *item)
{
    if (!msy_array_grow(list->alloc, &list->items, &list->cap, list->count + 1,
                        sizeof *list->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    list->items[list->count] = *item;
    list->count += 1;
    return MESHSYNC_OK;
}

enum cancelled_kind { CANCELLED_RESET, CANCELLED_RUN, CANCELLED_SINGLE };

static enum cancelled_kind cancelled_kind(const struct msy_counter_range *range)
{
    return range->hash_prefix != 0 ? CANCELLED_SINGLE
           : range->first == 0     ? CANCELLED_RESET
                                   : CANCELLED_RUN;
}

enum { CANCELLED_PLACE = 3, CANCELLED_END = 6, CANCELLED_KEY = 10 };

/* Compares the first `count` numbers of two ranges' sort keys. The totals are part of the key, so
 * that the result is the same everywhere even if two authors state different totals. */
static int cancelled_compare(const struct msy_counter_range *left,
                             const struct msy_counter_range *right, size_t count)
{
    const struct msy_counter_range *sides[2] = {left, right};
    uint64_t keys[2][CANCELLED_KEY];
    const int order = msy_actor_compare(&left->actor, &right->actor);
    for (size_t i = 0; i < 2 && order == 0; i++) {
        const struct msy_counter_range *of = sides[i];
        const uint64_t key[CANCELLED_KEY] = {cancelled_kind(of), of->first,       of->hash_prefix,
                                             of->last,           of->after.plus,  of->after.minus,
                                             of->after.count,    of->before.plus, of->before.minus,
                                             of->before.count};
        memcpy(keys[i], key, sizeof key);
    }
    for (size_t i = 0; i < count && order == 0; i++) {
        if (keys[0][i] != keys[1][i]) {
            return keys[0][i] < keys[1][i] ? -1 : 1;
        }
    }
    return order;
}

static int cancelled_order(const void *a, const void *b)
{
    return cancelled_compare(&((const struct msy_cancelled *)a)->range,
                             &((const struct msy_cancelled *)b)->range, CANCELLED_KEY);
}

static int cancelled_place_order(const void *item, const void *range)
{
    return cancelled_compare(&((const struct msy_cancelled *)item)->range,
                             (const struct msy_counter_range *)range, CANCELLED_PLACE);
}

/* Extends `into` by the next range in sort order, if the two can be joined. */
static bool cancelled_join(struct msy_counter_range *into, const struct msy_counter_range *next)
{
    const enum cancelled_kind kind = cancelled_kind(next);
    if (!msy_actor_equal(&into->actor, &next->actor) || cancelled_kind(into) != kind) {
        return false;
    }
    if (kind == CANCELLED_SINGLE) {
        return into->first == next->first && into->hash_prefix == next->hash_prefix;
    }
    if (next->first > into->last && memcmp(&next->before, &into->after, sizeof next->before) != 0) {
        return false;
    }
    if (next->last > into->last || kind == CANCELLED_RESET) {
        into->last = next->last;
        into->after = next->after;
    }
    return true;
}

void msy_cancelled_merge(struct msy_cancelled_list *list)
{
    uint32_t count = 0;
    if (list->count > 1) {
        qsort(list->items, list->count, sizeof *list->items, cancelled_order);
    }
    for (uint32_t i = 0; i < list->count; i++) {
        if (count == 0 || !cancelled_join(&list->items[count - 1].range, &list->items[i].range)) {
            list->items[count++] = list->items[i];
        }
    }
    list->count = count;
}

bool msy_cancelled_contains(const struct msy_cancelled_list *list,
                            const struct msy_counter_range *range)
{
    uint32_t at = 0;
    if (!msy_array_find(list->items, list->count, sizeof *list->items, range, cancelled_place_order,
                        &at)) {
        if (at == 0 || cancelled_kind(range) != CANCELLED_RUN) {
            return false;
        }
        at -= 1;
    }
    const struct msy_counter_range *found = &list->items[at].range;
    if (cancelled_kind(range) == CANCELLED_RESET) { /* Two can end within the same change. */
        return cancelled_compare(found, range, CANCELLED_END) >= 0;
    }
    return msy_actor_equal(&found->actor, &range->actor) &&
           cancelled_kind(found) == cancelled_kind(range) && found->last >= range->last;
}

/* ---- Upgrade records ---- */

/* Considers one upgrade record, [1, 3, flags, vector], if the founder wrote it. */
static meshsync_status upgrade_consider(const struct msy_pathlog *back, uint64_t lsn,
                                        meshsync_bytes array, struct msy_upgrade_query *query)
{
    struct msy_space_row_descriptor row;
    struct msy_vector vector;
    struct msy_cursor cursor;
    meshsync_bytes part = {NULL, 0};
    uint8_t author[32];
    uint64_t at_ms = 0;
    uint32_t count = 0;
    bool saw = false;
    meshsync_status status = msy_access_author(back->txn, back->space, lsn, author, &at_ms);
    status = status == MESHSYNC_OK ? msy_access_row(back->txn, back->space, &row) : status;
    const bool founder = status == MESHSYNC_OK && memcmp(author, row.founder, sizeof author) == 0;
    msy_wipe(&row, sizeof row);
    if (!founder) {
        return status;
    }
    msy_cursor_init(&cursor, array);
    bool lists = msy_mp_array(&cursor, &count) && count >= 4;
    for (uint32_t i = 0; i < 4 && lists; i++) {
        lists = msy_mp_raw(&cursor, &part);
    }
    msy_vector_init(&vector, back->alloc);
    status = lists ? msy_clear_read_vector(part, &vector) : MESHSYNC_E_PROTOCOL;
    if (status == MESHSYNC_OK && query->tip.seq > 0) {
        status = msy_history_includes(back->txn, back->space, &vector, &query->tip.actor,
                                      query->tip.seq, &saw);
    }
    msy_vector_fini(&vector);
    query->folds = true;
    query->honored = query->honored && saw;
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_OK : status;
}

static meshsync_status upgrade_walk(struct msy_pathlog *back, meshsync_bytes path, uint64_t lsn,
                                    struct msy_upgrade_query *query)
{
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(back->txn);
    while (lsn != 0 && status == MESHSYNC_OK) {
        msy_store_release(back->txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        uint32_t count = 0;
        status = msy_pathlog_change(back, lsn, &found);
        lsn = 0;
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(found, msy_bytes(NULL, 0), path, &ops, &count);
        }
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded op;
            meshsync_bytes array;
            msy_pathlog_read(found, &ops[i], &op);
            lsn = ops[i].before > lsn ? ops[i].before : lsn;
            if (op.kind == MSY_OP_VALUE && msy_control_array(op.payload, &array) &&
                msy_control_upgrade_version(array) >= 3 && query->has(query->user, found->lsn)) {
                status = upgrade_consider(back, found->lsn, array, query);
            }
        }
    }
    return status;
}

meshsync_status msy_upgrade_query(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                  uint32_t space, struct msy_upgrade_query *query)
{
    struct msy_access_terms terms = {.version = 0};
    struct msy_pathlog back;
    struct msy_leaf leaf;
    uint8_t path[16];
    size_t len = 0;
    meshsync_status status = msy_access_terms(txn, space, &terms);
    query->folds = terms.version >= 3;
    query->honored = !query->folds;
    if (status != MESHSYNC_OK || query->folds) {
        return status;
    }
    (void)msy_path_append(path, &len, sizeof path, msy_key_name("upgrade")); /* Always fits. */
    msy_leaf_init(&leaf, alloc);
    msy_pathlog_init(&back, alloc, txn, space);
    status = msy_control_leaf(txn, space, msy_bytes(path, len), &leaf);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = upgrade_walk(&back, msy_bytes(path, len), leaf.last_lsn, query);
    }
    msy_pathlog_fini(&back);
    msy_leaf_fini(&leaf);
    return status;
}

/* ---- Undos of space version 2 ---- */

static bool folded_exists(const void *rewind, uint64_t lsn)
{
    return msy_rewind_exists((const struct msy_rewind *)rewind, lsn);
}

/* Adds the runs of a version 2 undo to rewind->runs, unless the undo is ignored. */
static meshsync_status folded_old_undo(struct msy_rewind *rewind,
                                       const struct msy_pathlog_change *found,
                                       const struct msy_pathlog_decoded *op,
                                       struct msy_cancelled_list *list)
{
    const struct msy_pathlog *back = &rewind->pathlog;
    struct msy_upgrade_query query = {
        .has = folded_exists, .user = rewind, .tip = msy_rewind_tip(found)};
    const meshsync_status status = msy_upgrade_query(back->alloc, back->txn, back->space, &query);
    list->old_undo = true;
    list->ignored = list->ignored || !query.honored;
    return status == MESHSYNC_OK && query.honored
               ? msy_rewind_add_runs(rewind, found, op, true, true)
               : status;
}

/* Gets the lowest LSN that rewind->runs can include. */
static meshsync_status folded_runs_start(const struct msy_rewind *rewind, uint64_t *start)
{
    meshsync_status status = MESHSYNC_OK;
    *start = UINT64_MAX;
    for (uint32_t i = 0; i < rewind->runs_count && status == MESHSYNC_OK; i++) {
        const struct msy_ref *low = &rewind->runs[i].low;
        uint8_t prefix[8];
        uint64_t lsn = 0;
        msy_put_be64(prefix, low->hash_prefix);
        status = msy_history_find(rewind->pathlog.txn, rewind->pathlog.space, &low->actor, low->seq,
                                  prefix, &lsn);
        *start = status != MESHSYNC_OK ? 0 : lsn < *start ? lsn : *start;
    }
    return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
}

/* Lists the increments in rewind->runs, which every image keeps. `by` is the newest undo. */
static meshsync_status folded_list_undone(struct msy_rewind *rewind, struct msy_folded_reset by,
                                          struct msy_cancelled_list *list)
{
    const struct msy_writers_query writers = {.txn = rewind->pathlog.txn,
                                              .space = rewind->pathlog.space,
                                              .collection = msy_key_name(rewind->collection),
                                              .path = rewind->path,
                                              .dead_too = true}; /* Folded increments are marked. */
    uint64_t lsn = by.lsn;
    uint64_t start = 0;
    meshsync_status status = folded_runs_start(rewind, &start);
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    while (status == MESHSYNC_OK && lsn != 0 && lsn >= start) {
        msy_store_release(rewind->pathlog.txn, mark);
        struct msy_pathlog_change *found = NULL;
        const struct msy_pathlog_op *ops = NULL;
        struct msy_totals undone = {0};
        uint32_t count = 0;
        uint64_t before = 0;
        status = msy_pathlog_excerpt(&rewind->pathlog, lsn, msy_key_name(rewind->collection),
                                     rewind->path, &found);
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(found, msy_key_name(rewind->collection), rewind->path, &ops, &count);
        }
        for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
            struct msy_pathlog_decoded op;
            bool named = false;
            before = ops[i].before > before ? ops[i].before : before;
            msy_pathlog_read(found, &ops[i], &op);
            status = msy_rewind_is_undone(rewind, found, ops[i].index, &named);
            if (named && op.kind == MSY_OP_ADD) {
                undone = msy_totals_add(undone, msy_totals_of_op(op.payload));
            }
        }
        if (status == MESHSYNC_OK && undone.count > 0) {
            const struct msy_cancelled item = {msy_folded_single(found, undone), by};
            status = msy_cancelled_add(list, &item);
        }
        if (status == MESHSYNC_OK && before == 0 && lsn > start && rewind->horizon > 0) {
            status = msy_writers_before(&rewind->writers, &writers, lsn, &before);
        }
        lsn = before;
    }
    return status;
}

/* ---- Reading the ranges ---- */

struct msy_counter_range msy_folded_single(const struct msy_pathlog_change *found,
                                           struct msy_totals totals)
{
    return (struct msy_counter_range){.actor = found->actor,
                                      .first = found->seq,
                                      .last = found->seq,
                                      .after = totals,
                                      .hash_prefix = msy_get_be64(found->hash)};
}

/* Finds a live RESET op in the log. */
static meshsync_status folded_load(struct msy_rewind *rewind, struct msy_folded_reset reset,
                                   struct msy_pathlog_change **found,
                                   struct msy_pathlog_decoded *op)
{
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    const meshsync_status status = msy_pathlog_excerpt(
        &rewind->pathlog, reset.lsn, msy_key_name(rewind->collection), rewind->path, found);
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_pathlog_ops(*found, msy_key_name(rewind->collection), rewind->path, &ops, &count);
    for (uint32_t i = count; i > 0; i--) {
        if (ops[i - 1].index == reset.index) {
            msy_pathlog_read(*found, &ops[i - 1], op);
            return MESHSYNC_OK;
        }
    }
    return msy_store_suspect(rewind->pathlog.txn, reset.lsn, MESHSYNC_E_STORE_CORRUPT);
}

static meshsync_status folded_list_payload(meshsync_bytes payload, struct msy_folded_reset by,
                                           struct msy_cancelled_list *list)
{
    struct msy_cancelled item = {.by = by};
    struct msy_cursor cursor;
    uint32_t count = 0;
    meshsync_status status =
        msy_ranges_open(&cursor, payload, &count) ? MESHSYNC_OK : MESHSYNC_E_STORE_CORRUPT;
    for (uint32_t i = 0; i < count && status == MESHSYNC_OK; i++) {
        status = msy_ranges_next(&cursor, &item.range) ? msy_cancelled_add(list, &item)
                                                       : MESHSYNC_E_STORE_CORRUPT;
    }
    return status;
}

meshsync_status msy_folded_ranges(struct msy_rewind *rewind, const struct msy_leaf *leaf,
                                  struct msy_cancelled_list *list)
{
    struct msy_folded_reset undo = {0};
    meshsync_status status = MESHSYNC_OK;
    rewind->runs_count = 0;
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    /* Newest first, because a version 2 undo disables earlier RESET ops. */
    for (uint32_t i = leaf->folded != NULL ? leaf->folded->resets_count : 0;
         i > 0 && status == MESHSYNC_OK; i--) {
        msy_store_release(rewind->pathlog.txn, mark);
        const struct msy_folded_reset reset = leaf->folded->resets[i - 1];
        struct msy_pathlog_change *found = NULL;
        struct msy_pathlog_decoded op = {0};
        bool disabled = false;
        status = folded_load(rewind, reset, &found, &op);
        if (status == MESHSYNC_OK) {
            status = msy_rewind_is_undone(rewind, found, reset.index, &disabled);
        }
        if (status != MESHSYNC_OK || disabled) {
            continue;
        }
        if (msy_rewind_is_undo(op.kind, op.kills_count, op.payload)) {
            undo = rewind->runs_count == 0 ? reset : undo;
            status = folded_old_undo(rewind, found, &op, list);
        } else {
            status = folded_list_payload(op.payload, reset, list);
        }
    }
    return status == MESHSYNC_OK && rewind->runs_count > 0 ? folded_list_undone(rewind, undo, list)
                                                           : status;
}

/* ---- Deriving the value ---- */

struct derive {
    struct msy_rewind *rewind;
    struct msy_leaf *leaf;
    struct msy_cancelled_list merged;
    struct msy_cancelled_list listed; /* Not merged. Filled only if the store has forks. */
    struct msy_totals left;           /* All increments, minus those that no reset cancels. */
};

static int derive_reset_order(const void *reset, const void *actor)
{
    return msy_actor_compare(&((const struct msy_leaf_reset *)reset)->actor,
                             (const struct msy_actor *)actor);
}

static const struct msy_leaf_reset *derive_reset_of(const struct msy_leaf *leaf,
                                                    const struct msy_actor *actor)
{
    uint32_t at = 0;
    return msy_array_find(leaf->resets, leaf->resets_count, sizeof *leaf->resets, actor,
                          derive_reset_order, &at)
               ? &leaf->resets[at]
               : NULL;
}

/* Sets *covered if a reset or a run includes a single change. After a fork, sequence numbers are
 * ambiguous, so the op's author must also have seen the change. */
static meshsync_status derive_covered(struct derive *at, const struct msy_counter_range *single,
                                      bool *covered)
{
    const struct msy_pathlog *back = &at->rewind->pathlog;
    const struct msy_leaf_reset *reset = derive_reset_of(at->leaf, &single->actor);
    const struct msy_counter_range run = {
        .actor = single->actor, .first = single->first, .last = single->last};
    struct msy_rewind_add add = {.tip = {.actor = single->actor, .seq = single->last}};
    *covered =
        (reset != NULL && reset->seq >= single->last) || msy_cancelled_contains(&at->merged, &run);
    if (!*covered || at->listed.count == 0) {
        return MESHSYNC_OK;
    }
    msy_put_be64(add.tip.hash, single->hash_prefix);
    meshsync_status status = msy_history_find(back->txn, back->space, &add.tip.actor, add.tip.seq,
                                              add.tip.hash, &add.lsn);
    if (status != MESHSYNC_OK) { /* A change that follows a fork is never discarded. */
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                                                : status;
    }
    bool forked = false;
    status = msy_history_has_forked(back->txn, back->space, &single->actor, &forked);
    *covered = !forked;
    for (uint32_t i = 0; i < at->listed.count && !*covered && status == MESHSYNC_OK; i++) {
        const struct msy_cancelled *item = &at->listed.items[i];
        if (item->range.hash_prefix == 0 && msy_actor_equal(&item->range.actor, &single->actor) &&
            item->range.first <= single->last && single->last <= item->range.last &&
            item->by.lsn > add.lsn) {
            status = msy_rewind_reset_saw(at->rewind, item->by.lsn, &add, covered);
        }
    }
    return status;
}

static meshsync_status derive_subtract(struct derive *at, const struct msy_counter_range *range)
{
    struct msy_totals before = range->before;
    bool covered = false;
    meshsync_status status = MESHSYNC_OK;
    if (cancelled_kind(range) == CANCELLED_RESET) {
        const struct msy_leaf_reset reset = {range->actor, range->last, range->after.plus,
                                             range->after.minus};
        return msy_leaf_add_reset(at->leaf, &reset);
    }
    if (cancelled_kind(range) == CANCELLED_SINGLE) {
        status = derive_covered(at, range, &covered);
    } else {
        const struct msy_leaf_reset *reset = derive_reset_of(at->leaf, &range->actor);
        if (reset != NULL && reset->seq >= range->first) {
            covered = reset->seq > range->last;
            before = (struct msy_totals){.plus = reset->plus, .minus = reset->minus};
        }
    }
    if (!covered) {
        at->left = msy_totals_sub(at->left, msy_totals_sub(range->after, before));
    }
    return status;
}

/* Returns true if a RESET op lists this prefix. */
static bool derive_lists(meshsync_bytes payload, const struct msy_leaf_reset *prefix)
{
    struct msy_counter_range range;
    struct msy_cursor cursor;
    uint32_t count = 0;
    if (!msy_ranges_open(&cursor, payload, &count)) {
        return false;
    }
    for (; count > 0 && msy_ranges_next(&cursor, &range); count--) {
        if (cancelled_kind(&range) == CANCELLED_RESET &&
            msy_actor_equal(&range.actor, &prefix->actor) && range.last == prefix->seq &&
            range.after.plus == prefix->plus && range.after.minus == prefix->minus) {
            return true;
        }
    }
    return false;
}

/* A prefix ends within an omitted change if an undo has repeated one of that change's resets.
 * Subtracts the increments that follow the reset. Every node keeps all ops of such a change. */
static meshsync_status derive_subtract_rest(struct derive *at,
                                            const struct msy_folded_omitted *omitted)
{
    const struct msy_folded_sum *sum = &omitted->sum;
    const struct msy_leaf_reset *prefix = derive_reset_of(at->leaf, &sum->actor);
    const struct msy_counter_range run = {.actor = sum->actor, .first = sum->seq, .last = sum->seq};
    struct msy_pathlog_change *found = NULL;
    const struct msy_pathlog_op *ops = NULL;
    struct msy_totals rest = {0};
    uint32_t count = 0;
    if (prefix == NULL || prefix->seq != sum->seq || msy_cancelled_contains(&at->merged, &run)) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_pathlog_excerpt(&at->rewind->pathlog, omitted->lsn,
                            msy_key_name(at->rewind->collection), at->rewind->path, &found);
    if (status == MESHSYNC_OK) {
        msy_pathlog_ops(found, msy_key_name(at->rewind->collection), at->rewind->path, &ops,
                        &count);
    }
    for (uint32_t i = count; i > 0; i--) {
        struct msy_pathlog_decoded op;
        msy_pathlog_read(found, &ops[i - 1], &op);
        if (op.kind == MSY_OP_ADD) {
            rest = msy_totals_add(rest, msy_totals_of_op(op.payload));
        } else if (op.kind == MSY_OP_RESET && derive_lists(op.payload, prefix)) {
            at->left = msy_totals_sub(at->left, rest);
            break;
        }
    }
    return status;
}

static int derive_omitted_order(const void *a, const void *b)
{
    const uint64_t left = ((const struct msy_folded_omitted *)a)->lsn;
    const uint64_t right = ((const struct msy_folded_omitted *)b)->lsn;
    return (left > right) - (left < right);
}

/* Fills at->merged with everything that is cancelled or omitted. */
static meshsync_status derive_collect(struct derive *at)
{
    struct msy_folded *folded = at->leaf->folded;
    meshsync_status status = msy_folded_ranges(at->rewind, at->leaf, &at->merged);
    for (uint32_t i = 0;
         i < at->merged.count && msy_store_forked(at->rewind->pathlog.txn) && status == MESHSYNC_OK;
         i++) {
        if (at->merged.items[i].range.hash_prefix == 0) {
            status = msy_cancelled_add(&at->listed, &at->merged.items[i]);
        }
    }
    if (folded->omitted_count > 1) {
        qsort(folded->omitted, folded->omitted_count, sizeof *folded->omitted,
              derive_omitted_order);
    }
    for (uint32_t i = 0; i < folded->omitted_count && status == MESHSYNC_OK; i++) {
        const struct msy_folded_omitted *omitted = &folded->omitted[i];
        const struct msy_cancelled item = {.range = {.actor = omitted->sum.actor,
                                                     .first = omitted->sum.seq,
                                                     .last = omitted->sum.seq,
                                                     .after = omitted->sum.totals,
                                                     .hash_prefix = omitted->hash_prefix}};
        status = msy_cancelled_add(&at->merged, &item);
    }
    msy_cancelled_merge(&at->merged);
    return status;
}

meshsync_status msy_folded_derive(struct msy_rewind *rewind, struct msy_leaf *leaf, bool *ignored)
{
    struct msy_alloc *alloc = rewind->pathlog.alloc;
    struct derive at = {
        .rewind = rewind, .leaf = leaf, .merged = {.alloc = alloc}, .listed = {.alloc = alloc}};
    struct msy_folded *folded = leaf->folded;
    if (folded == NULL) {
        return MESHSYNC_OK;
    }
    leaf->resets_count = 0;
    for (uint32_t i = 0; i < folded->sums_count; i++) {
        at.left = msy_totals_add(at.left, folded->sums[i].totals);
    }
    const uint32_t mark = msy_store_mark(rewind->pathlog.txn);
    meshsync_status status = derive_collect(&at);
    for (uint32_t i = 0; i < at.merged.count && status == MESHSYNC_OK; i++) {
        msy_store_release(rewind->pathlog.txn, mark);
        status = derive_subtract(&at, &at.merged.items[i].range); /* An actor's reset is first. */
    }
    for (uint32_t i = 0; i < folded->omitted_count && status == MESHSYNC_OK; i++) {
        msy_store_release(rewind->pathlog.txn, mark);
        status = derive_subtract_rest(&at, &folded->omitted[i]);
    }
    leaf->plus = at.left.plus;
    leaf->minus = at.left.minus;
    folded->remaining = leaf->resets_count == 0 ? at.left.count : 0;
    folded->old_undo = at.merged.old_undo;
    leaf->has_counter = leaf->resets_count > 0 || folded->remaining != 0;
    if (ignored != NULL) {
        *ignored = *ignored || at.merged.ignored;
    }
    msy_cancelled_fini(&at.merged);
    msy_cancelled_fini(&at.listed);
    return status;
}
