/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Undoes changes to the values, set elements and markers at one path. The undo removes the entries
 * that the undone changes wrote. If an entry was superseded only by undone changes, the undo
 * restores it by writing a copy. The copy's op supersedes the original dot. The original thus
 * cannot reappear if the undone changes are later excluded.
 *
 * A copy has a new timestamp, and would wrongly win under last-writer-wins. The undo therefore also
 * rewrites the siblings that were newer than the original. When the undo sorts siblings, each copy
 * is sorted by the timestamp of its original. If more siblings arrive later, repeating the undo
 * puts them in the right order too.
 */
#include "undo/helpers.h"

#include <stdlib.h>

#include "base/dynamic_array.h"
#include "clock/hlc.h"
#include "leaf/clear.h"
#include "leaf/control.h"
#include "leaf/lww_order.h"
#include "leaf/ttl_origin.h"
#include "wire/value_ttl.h"

enum {
    UNDO_STEPS_MAX = 64,  /* Maximum length of a chain of restored copies that is followed to find
                             the original value. */
    UNDO_BELOW_MAX = 4096 /* Maximum number of descendant paths examined for one value. */
};

struct values_item {
    struct msy_sibling_order order; /* Sort key of the original value, if this value is a copy
                                       restored by an undo. */
    struct msy_sibling_order stamp; /* Sort key of the op that wrote this value. */
    uint64_t lsn;                   /* lsn and index form the value's dot. */
    uint32_t index;
    meshsync_bytes payload;
    meshsync_bytes stored; /* The payload before values_revert_cells(). */
    bool back;             /* True if the undo restores or removes this value. */
};

struct values {
    struct msy_undo_path *at;
    struct values_item *items; /* Owned. */
    uint32_t count, cap;
    bool alone; /* True if the list has at most one item, so that no sort keys are needed. */
};

/* ---- Following references ---- */

/* An op, identified by `dot`, and the first dot that it references. */
struct values_first {
    struct msy_undo_dot dot;
    struct msy_ref ref;
    uint32_t index;
    bool found;
    bool deletes_one; /* True if the op does nothing but delete the referenced dot. */
    meshsync_bytes payload;
};

static meshsync_status values_read_first(void *user, struct msy_undo_op *op, bool *stop)
{
    struct values_first *first = (struct values_first *)user;
    if (op->op->index == first->dot.index) {
        first->payload = op->decoded.payload;
        first->deletes_one = op->decoded.kind == MSY_OP_ERASE && op->decoded.kills_count == 1;
        first->found = op->decoded.kills_count > 0;
        if (first->found) {
            msy_pathlog_next_kill(op->change, &op->decoded, &first->ref, &first->index);
        }
        *stop = true;
    }
    return MESHSYNC_OK;
}

/* Reads the op at first->dot into *first. Then reads the first op that it references into *older.
 * older->payload stays empty if either op is not at the current path. */
static meshsync_status values_read_referenced(struct msy_undo_path *at, struct values_first *first,
                                              struct values_first *older)
{
    uint8_t prefix[8];
    meshsync_status status =
        msy_undo_ops(at, at->path, first->dot.lsn, first->dot.lsn, values_read_first, first);
    if (status != MESHSYNC_OK || !first->found) {
        return status;
    }
    msy_put_be64(prefix, first->ref.hash_prefix);
    older->dot.index = first->index;
    status = msy_history_find(at->txn, at->undo->space, &first->ref.actor, first->ref.seq, prefix,
                              &older->dot.lsn);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                                                : status;
    }
    return msy_undo_ops(at, at->path, older->dot.lsn, older->dot.lsn, values_read_first, older);
}

static bool values_expired(meshsync_bytes payload, uint64_t now_ms)
{
    const uint64_t due_ms = msy_timed_open(&payload);
    return due_ms != 0 && due_ms <= now_ms;
}

/* Sets *is to true if the op only deleted an expired value. Such an automatic delete does not
 * prevent an undo from restoring an older value. */
static meshsync_status values_is_expiry(struct msy_undo_path *at, struct msy_undo_dot dot, bool *is)
{
    struct values_first first = {.dot = dot};
    struct values_first older = {.found = false};
    meshsync_status status =
        msy_store_timed(at->txn) ? values_read_referenced(at, &first, &older) : MESHSYNC_OK;
    *is = false;
    if (status == MESHSYNC_OK && first.deletes_one) {
        status = msy_undo_header(at, dot.lsn);
        *is = values_expired(older.payload, msy_hlc_ms(at->header->hlc));
    }
    return status;
}

/* ---- Checking for newer writes ---- */

struct values_check {
    struct msy_undo_path *at;
    const struct msy_leaf_entry *entry; /* The entry that would be restored. */
    struct msy_ref ref;                 /* The change that wrote the entry. */
    struct msy_vector vector;           /* Vector of the CLEAR op being examined. */
    bool above;                         /* True while examining the ops at an ancestor of the
                                           entry's path. */
    bool dead;                          /* True if the entry was removed by a change that is not
                                           being undone. */
    bool affected;                      /* True if the entry was removed by a change that is
                                           selected for undo. */
};

/* Sets *removes to true if the op supersedes the entry. An op does so by referencing the entry's
 * dot, or by being a CLEAR that covers the entry. */
static meshsync_status values_removes(struct values_check *check, struct msy_undo_op *op,
                                      bool *removes)
{
    const struct msy_undo_path *at = check->at;
    *removes = false;
    if (op->decoded.kind == MSY_OP_CLEAR) {
        meshsync_status status = msy_clear_read_vector(op->decoded.payload, &check->vector);
        return status == MESHSYNC_OK
                   ? msy_history_includes(at->txn, at->undo->space, &check->vector,
                                          &check->ref.actor, check->ref.seq, removes)
                   : status;
    }
    for (uint32_t i = 0; i < op->decoded.kills_count && !check->above && !*removes; i++) {
        struct msy_ref ref;
        uint32_t index = 0;
        msy_pathlog_next_kill(op->change, &op->decoded, &ref, &index);
        *removes = index == check->entry->index && ref.seq == check->ref.seq &&
                   ref.hash_prefix == check->ref.hash_prefix &&
                   msy_actor_equal(&ref.actor, &check->ref.actor);
    }
    return MESHSYNC_OK;
}

/* NOLINTBEGIN(readability-non-const-parameter): the signature is that of msy_undo_visit. */
static meshsync_status values_visit(void *user, struct msy_undo_op *op, bool *stop)
{
    struct values_check *check = (struct values_check *)user;
    struct msy_undo_path *at = check->at;
    const uint64_t lsn = op->change->lsn;
    const bool writes = check->above ? op->decoded.kind == MSY_OP_VALUE
                                     : op->decoded.kind != MSY_OP_RESET && lsn != check->entry->lsn;
    bool removes = false;
    (void)stop;
    meshsync_status status = values_removes(check, op, &removes);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (op->omitted) {
        check->affected = check->affected ||
                          (removes && (msy_undo_flags(at->undo, lsn) & MSY_UNDO_SELECTED) != 0);
        return removes ? msy_undo_dot_add(at, &at->killers, lsn, 0) : MESHSYNC_OK;
    }
    check->dead = check->dead || removes;
    return writes ? msy_undo_dot_add(at, &at->later, lsn, op->op->index) : MESHSYNC_OK;
}

/* Adds an op to at->later if it writes a map field. Such a write turns the parent path into a map,
 * even if the field is later deleted. */
static meshsync_status values_visit_field(void *user, struct msy_undo_op *op, bool *stop)
{
    struct msy_undo_path *at = (struct msy_undo_path *)user;
    const uint32_t kind = op->decoded.kind;
    (void)stop;
    return op->omitted || kind == MSY_OP_ERASE || kind == MSY_OP_RESET || kind == MSY_OP_CLEAR
               ? MESHSYNC_OK
               : msy_undo_dot_add(at, &at->later, op->change->lsn, op->op->index);
}
/* NOLINTEND(readability-non-const-parameter) */

static meshsync_status values_visit_descendants(struct msy_undo_path *at)
{
    struct msy_store_each row = {.txn = at->txn, .table = MSY_TABLE_STATE, .prefix = at->key};
    uint32_t seen = 0;
    while (msy_store_each(&row)) {
        if (row.key.len > at->key.len) {
            row.status = seen++ < UNDO_BELOW_MAX
                             ? msy_undo_ops_at(at, row.key, values_visit_field, at)
                             : MESHSYNC_E_END;
        }
    }
    return row.status;
}

/* Sets *knew if the author of the change at lsn had seen a change that superseded the entry. */
static meshsync_status values_saw_removal(struct msy_undo_path *at, uint64_t lsn, bool *knew)
{
    meshsync_status status = MESHSYNC_OK;
    *knew = false;
    for (uint32_t i = 0; i < at->killers.count && !*knew && status == MESHSYNC_OK; i++) {
        if (lsn > at->killers.items[i].lsn) {
            status = msy_undo_follows(at, lsn, at->killers.items[i].lsn, knew);
        }
    }
    return status;
}

/* Sets *blocked to true if a newer write prevents the entry from being restored. A write does so if
 * its author had seen the entry's removal. Had the entry not been removed, that write would have
 * overwritten it. */
static meshsync_status values_blocked(struct msy_undo_path *at, const struct msy_leaf_entry *entry,
                                      bool *blocked)
{
    struct values_check check = {.at = at, .entry = entry};
    msy_vector_init(&check.vector, at->alloc);
    at->killers.count = 0;
    at->later.count = 0;
    meshsync_status status = msy_undo_header(at, entry->lsn);
    check.ref = (struct msy_ref){
        .actor = at->header->actor, .seq = at->header->seq, .hash_prefix = at->header_hash};
    if (status == MESHSYNC_OK) {
        status = msy_undo_ops(at, at->path, at->now.last_lsn, at->undo->from, values_visit, &check);
    }
    check.above = true;
    if (status == MESHSYNC_OK) {
        status = msy_undo_ops_above(at, values_visit, &check);
    }
    if (status == MESHSYNC_OK && at->schema.type == MESHSYNC_MAP && entry->kind == MSY_OP_VALUE) {
        status = values_visit_descendants(at);
    }
    *blocked = check.dead;
    for (uint32_t i = 0; i < at->later.count && !*blocked && status == MESHSYNC_OK; i++) {
        bool expiry = false;
        status = values_is_expiry(at, at->later.items[i], &expiry);
        if (status == MESHSYNC_OK && !expiry) {
            status = values_saw_removal(at, at->later.items[i].lsn, blocked);
        }
    }
    at->effect.superseded = at->effect.superseded || (*blocked && check.affected);
    msy_vector_fini(&check.vector);
    return status;
}

/* ---- Ordering siblings ---- */

/* If *dot is a copy that an undo restored, replaces *dot with the dot of the original value. */
static meshsync_status values_origin(struct msy_undo_path *at, struct msy_undo_dot *dot)
{
    for (uint32_t step = 0; step < UNDO_STEPS_MAX; step++) {
        struct values_first first = {.dot = *dot};
        struct values_first older = {.found = false};
        bool wrote = false;
        meshsync_status status = msy_undo_wrote(at, dot->lsn, &wrote);
        if (status == MESHSYNC_OK && wrote) {
            status = values_read_referenced(at, &first, &older);
        }
        if (status != MESHSYNC_OK || !first.found ||
            !msy_bytes_equal(older.payload, first.payload)) {
            return status;
        }
        *dot = older.dot;
    }
    return MESHSYNC_OK;
}

static int values_by_order(const void *a, const void *b)
{
    const struct values_item *left = (const struct values_item *)a;
    const struct values_item *right = (const struct values_item *)b;
    const int order = msy_sibling_compare(&left->order, &right->order);
    return order != 0 ? order : msy_sibling_compare(&left->stamp, &right->stamp);
}

static int values_by_stamp(const void *a, const void *b)
{
    return msy_sibling_compare(&((const struct values_item *)a)->stamp,
                               &((const struct values_item *)b)->stamp);
}

static void values_sort(struct values *list, int (*order)(const void *a, const void *b))
{
    if (list->count > 1) {
        qsort(list->items, list->count, sizeof *list->items, order);
    }
}

static meshsync_status values_push(struct values *list, const struct msy_leaf_entry *entry,
                                   bool back)
{
    struct msy_undo_path *at = list->at;
    struct msy_undo_dot origin = {entry->lsn, entry->index};
    if (!msy_array_grow(at->alloc, &list->items, &list->cap, list->count + 1,
                        sizeof *list->items)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    struct values_item *item = &list->items[list->count];
    *item = (struct values_item){.lsn = entry->lsn, .index = entry->index, .back = back};
    meshsync_status status = msy_control_payload(at->txn, entry, &item->payload);
    item->stored = item->payload;
    if (status != MESHSYNC_OK || list->alone) {
        list->count += status == MESHSYNC_OK ? 1 : 0;
        return status;
    }
    status = msy_undo_order(at, origin, &item->stamp);
    if (status == MESHSYNC_OK) {
        status = values_origin(at, &origin);
    }
    if (status == MESHSYNC_OK) {
        status = msy_undo_order(at, origin, &item->order);
    }
    list->count += status == MESHSYNC_OK ? 1 : 0;
    return status;
}

static void values_fini(struct values *list)
{
    msy_free(list->at->alloc, list->items, list->cap * sizeof *list->items);
}

/* ---- Siblings ---- */

/* Removes duplicates, which arise when concurrent undos restore the same value. */
static meshsync_status values_deduplicate(struct values *list)
{
    meshsync_status status = MESHSYNC_OK;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < list->count && status == MESHSYNC_OK; i++) {
        const struct values_item *item = &list->items[i];
        if (kept > 0 && msy_sibling_compare(&list->items[kept - 1].order, &item->order) == 0) {
            status = item->back
                         ? MESHSYNC_OK
                         : msy_undo_dot_add(list->at, &list->at->dots, item->lsn, item->index);
        } else {
            list->items[kept++] = *item;
        }
    }
    list->count = kept;
    return status;
}

static bool values_same(const struct values *a, const struct values *b)
{
    bool same = a->count == b->count;
    for (uint32_t i = 0; i < a->count && same; i++) {
        same = msy_bytes_equal(a->items[i].payload, b->items[i].payload);
    }
    return same;
}

/* Returns the index of the first sibling in `wanted` that must be written. All earlier siblings
 * already exist, in the right order. */
static uint32_t values_first_written(const struct values *wanted, const struct values *live)
{
    uint32_t first = 0;
    for (uint32_t i = 0; i < live->count && first < wanted->count; i++) {
        const struct values_item *item = &live->items[i];
        if (item->back) {
            continue; /* This value will be removed. */
        }
        if (wanted->items[first].back || wanted->items[first].lsn != item->lsn ||
            wanted->items[first].index != item->index) {
            break;
        }
        first += 1;
    }
    return first;
}

/* Writes a value that is made of `items`. A TTL that arrives late counts from the latest of their
 * origins. A row whose cells were reverted is also made of its earlier versions. */
static meshsync_status values_write_from(struct msy_undo_path *at, const struct values_item *items,
                                         uint32_t count, meshsync_bytes payload)
{
    const uint32_t space = at->undo->space;
    struct msy_origin_change cache = {.lsn = 0};
    struct msy_origin_run run;
    uint64_t origin = MSY_ORIGIN_NEVER;
    bool is_reverted = false;
    meshsync_status status =
        msy_origin_run_get(at->txn, space, msy_key_name(at->schema.name), &run);
    uint64_t latest = run.first_hlc;
    for (uint32_t i = 0; i < count && latest != MSY_ORIGIN_NEVER && status == MESHSYNC_OK; i++) {
        status = msy_origin_of(at->txn, space, &cache, items[i].lsn, items[i].index, &origin);
        latest =
            msy_origin_run_has(&run, origin) ? msy_origin_later(latest, origin) : MSY_ORIGIN_NEVER;
        is_reverted = is_reverted || items[i].payload.data != items[i].stored.data;
    }
    for (uint32_t i = 0; is_reverted && i < at->row.count && status == MESHSYNC_OK; i++) {
        const struct msy_undo_value *value = &at->row.versions[i].value;
        if (!at->row.versions[i].omitted) {
            status = msy_origin_of(at->txn, space, &cache, value->lsn, value->op.index, &origin);
            latest = msy_origin_run_has(&run, origin) ? msy_origin_later(latest, origin)
                                                      : MSY_ORIGIN_NEVER;
        }
    }
    at->ttl_origin = latest;
    return status == MESHSYNC_OK ? msy_undo_write(at, MSY_OP_VALUE, payload) : status;
}

static meshsync_status values_write(struct values *wanted, const struct values *live)
{
    struct msy_undo_path *at = wanted->at;
    const bool ordered =
        at->schema.view != MESHSYNC_VIEW_MAX && at->schema.view != MESHSYNC_VIEW_MIN;
    const uint32_t first = ordered ? values_first_written(wanted, live) : 0;
    struct msy_undo_dots gone = at->dots; /* Dots to remove. The first op written supersedes
                                             them. */
    meshsync_status status = MESHSYNC_OK;
    at->dots = (struct msy_undo_dots){.items = NULL};
    for (uint32_t i = first; i < wanted->count && status == MESHSYNC_OK; i++) {
        const struct values_item *item = &wanted->items[i];
        if (!ordered && !item->back) {
            continue;
        }
        status = msy_undo_dot_add(at, &at->dots, item->lsn, item->index);
        for (uint32_t k = 0; k < gone.count && status == MESHSYNC_OK; k++) {
            status = msy_undo_dot_add(at, &at->dots, gone.items[k].lsn, gone.items[k].index);
        }
        gone.count = 0;
        if (status == MESHSYNC_OK) {
            status = values_write_from(at, item, 1, item->payload);
        }
        at->effect.restored = at->effect.restored || item->back;
    }
    for (uint32_t k = 0; k < gone.count && status == MESHSYNC_OK; k++) { /* If no value was written,
                                                                            pass the dots to remove
                                                                            on to the next op. */
        status = msy_undo_dot_add(at, &at->dots, gone.items[k].lsn, gone.items[k].index);
    }
    msy_free(at->alloc, gone.items, gone.cap * sizeof *gone.items);
    return status;
}

/* Collects the values that the path should have after the undo. */
static meshsync_status values_gather_wanted(struct values *wanted)
{
    struct msy_undo_path *at = wanted->at;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->then.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->then.entries[i];
        const bool back = msy_leaf_find(&at->now, entry->lsn, entry->index) < 0;
        bool blocked = entry->kind != MSY_OP_VALUE;
        status = back && !blocked ? values_blocked(at, entry, &blocked) : MESHSYNC_OK;
        if (status == MESHSYNC_OK && !blocked) {
            status = values_push(wanted, entry, back);
        }
        if (status == MESHSYNC_OK && !blocked &&
            values_expired(wanted->items[wanted->count - 1].payload, at->undo->now_ms)) {
            wanted->count -= 1;
            at->effect.lost = at->effect.lost || back;
        }
    }
    return status;
}

/* Takes the cells of undone writes out of the later rows that have copied them. */
static meshsync_status values_revert_cells(struct values *wanted)
{
    struct msy_undo_path *at = wanted->at;
    const struct msy_undo_row_hooks *rows = at->undo->rows;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; rows != NULL && i < wanted->count && status == MESHSYNC_OK; i++) {
        struct values_item *item = &wanted->items[i];
        uint32_t version = 0;
        if (item->lsn < at->undo->from || !rows->is_row(item->payload)) {
            continue;
        }
        status = at->row.count == 0 ? msy_undo_row_read(at) : MESHSYNC_OK;
        if (status == MESHSYNC_OK &&
            msy_undo_row_find(at, (struct msy_undo_dot){item->lsn, item->index}, &version)) {
            status = rows->revert(&at->row, version, &item->payload);
        }
        item->back = item->back || item->payload.data != item->stored.data;
    }
    at->effect.lost = at->effect.lost || at->row.lost;
    return status;
}

/* Collects the path's current values in `live`, and sets the `back` flag on each value to remove.
 * If an earlier undo already restored a value in `wanted`, the restored copy replaces that value in
 * `wanted`. */
static meshsync_status values_gather_live(struct values *live, struct values *wanted)
{
    struct msy_undo_path *at = wanted->at;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->now.entries[i];
        if (entry->kind != MSY_OP_VALUE) {
            continue;
        }
        status = values_push(live, entry, msy_leaf_find(&at->then, entry->lsn, entry->index) < 0);
        if (status != MESHSYNC_OK) {
            return status;
        }
        struct values_item *item = &live->items[live->count - 1];
        if (values_expired(item->payload, at->undo->now_ms)) {
            live->count -= 1; /* Skip an expired value, because TTL expiry will delete it. */
            continue;
        }
        for (uint32_t k = 0; k < wanted->count && item->back && !live->alone; k++) {
            if (wanted->items[k].back &&
                msy_sibling_compare(&wanted->items[k].order, &item->order) == 0 &&
                msy_bytes_equal(wanted->items[k].payload, item->payload)) {
                item->back = false;
                wanted->items[k] = *item;
            }
        }
        status = item->back ? msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index) : status;
    }
    return status;
}

/* Describes a list for the row hooks. Returns E_TYPE unless all its values are rows. */
static meshsync_status values_as_rows(const struct values *list, struct msy_undo_values *rows)
{
    struct msy_undo_path *at = list->at;
    struct msy_undo_value *items =
        msy_arena_take(&at->row.arena, (list->count + 1) * sizeof *items);
    meshsync_status status = items != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < list->count && status == MESHSYNC_OK; i++) {
        const struct values_item *item = &list->items[i];
        items[i] = (struct msy_undo_value){
            .lsn = item->lsn, .payload = item->stored, .reverted = item->payload};
        status =
            at->undo->rows->is_row(item->stored)
                ? msy_undo_order(at, (struct msy_undo_dot){item->lsn, item->index}, &items[i].op)
                : MESHSYNC_E_TYPE;
    }
    *rows = (struct msy_undo_values){items, list->count};
    return status;
}

static meshsync_status values_supersede(struct msy_undo_path *at, const struct values_item *item)
{
    for (uint32_t i = 0; i < at->dots.count; i++) {
        if (at->dots.items[i].lsn == item->lsn && at->dots.items[i].index == item->index) {
            return MESHSYNC_OK;
        }
    }
    return msy_undo_dot_add(at, &at->dots, item->lsn, item->index);
}

/* Writes the wanted values as one row. Returns E_TYPE if the table cannot merge them. */
static meshsync_status values_write_row(const struct values *wanted, const struct values *live)
{
    struct msy_undo_path *at = wanted->at;
    struct msy_undo_values now, then;
    meshsync_bytes payload = {NULL, 0};
    meshsync_status status = at->undo->rows != NULL && wanted->count > 0
                                 ? values_as_rows(wanted, &then)
                                 : MESHSYNC_E_TYPE;
    status = status == MESHSYNC_OK ? values_as_rows(live, &now) : status;
    if (status == MESHSYNC_OK && at->row.count == 0) {
        status = msy_undo_row_read(at); /* To recognize the cells that undone writes have set. */
    }
    status =
        status == MESHSYNC_OK ? at->undo->rows->combine(&at->row, now, then, &payload) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    at->dots.count = 0;
    if (payload.len == 0) {
        return MESHSYNC_OK;
    }
    /* An erasure finds the row by its first reference, so the restored values come first. */
    for (uint32_t i = 0; i < wanted->count && status == MESHSYNC_OK; i++) {
        status = wanted->items[i].back ? values_supersede(at, &wanted->items[i]) : MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < wanted->count && status == MESHSYNC_OK; i++) {
        status = values_supersede(at, &wanted->items[i]);
    }
    for (uint32_t i = 0; i < live->count && status == MESHSYNC_OK; i++) {
        status = values_supersede(at, &live->items[i]);
    }
    at->effect.restored = true;
    return status == MESHSYNC_OK ? values_write_from(at, wanted->items, wanted->count, payload)
                                 : status;
}

static meshsync_status values_siblings(struct msy_undo_path *at)
{
    const bool alone = at->now.entries_count <= 1 && at->then.entries_count <= 1;
    struct values live = {.at = at, .alone = alone};
    struct values wanted = {.at = at, .alone = alone};
    meshsync_status status = values_gather_wanted(&wanted);
    if (status == MESHSYNC_OK) {
        status = values_revert_cells(&wanted);
    }
    if (status == MESHSYNC_OK) {
        status = values_gather_live(&live, &wanted);
    }
    at->effect.existed = live.count > 0;
    at->effect.exists = wanted.count > 0;
    if (status == MESHSYNC_OK) {
        values_sort(&live, values_by_stamp);
        values_sort(&wanted, values_by_order);
        status = values_deduplicate(&wanted);
    }
    if (status == MESHSYNC_OK && values_same(&live, &wanted)) {
        at->dots.count = 0; /* The path already has the values that the undo would give it. */
    } else if (status == MESHSYNC_OK) {
        status = values_write_row(&wanted, &live);
        status = status == MESHSYNC_E_TYPE ? values_write(&wanted, &live) : status;
        at->effect.scalar = at->effect.restored;
    }
    values_fini(&live);
    values_fini(&wanted);
    return status;
}

/* ---- Set elements and markers ---- */

static meshsync_status values_presence(struct msy_undo_path *at, uint32_t kind)
{
    static const uint8_t nil[1] = {0xc0};
    const uint32_t dots_before = at->dots.count;
    bool lives = false;
    bool back = false;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->now.entries[i];
        if (entry->kind == kind) {
            const bool goes = msy_leaf_find(&at->then, entry->lsn, entry->index) < 0;
            lives = lives || !goes;
            if (goes) {
                status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
            }
        }
    }
    const bool goes = at->dots.count > dots_before;
    for (uint32_t i = 0; i < at->then.entries_count && !lives && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->then.entries[i];
        bool blocked = false;
        if (entry->kind != kind || msy_leaf_find(&at->now, entry->lsn, entry->index) >= 0) {
            continue;
        }
        status = values_blocked(at, entry, &blocked);
        if (status == MESHSYNC_OK && !blocked) {
            back = true;
            status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
        }
    }
    at->effect.existed = at->effect.existed || lives || goes;
    at->effect.exists = at->effect.exists || lives || back;
    if (status != MESHSYNC_OK || !back) {
        return status;
    }
    if (goes) { /* If the element exists both before and after the undo, write nothing. */
        at->dots.count = dots_before;
        return MESHSYNC_OK;
    }
    at->effect.restored = true;
    return msy_undo_write(at, kind, msy_bytes(nil, sizeof nil));
}

/* Undoes entries whose op kind was added by a later release. Such entries can be removed but not
 * restored, because their meaning is unknown. */
static meshsync_status values_unknown(struct msy_undo_path *at)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->now.entries[i];
        if (entry->kind > MSY_OP_CLEAR && msy_leaf_find(&at->then, entry->lsn, entry->index) < 0) {
            status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
        }
    }
    for (uint32_t i = 0; i < at->then.entries_count; i++) {
        const struct msy_leaf_entry *entry = &at->then.entries[i];
        at->effect.lost =
            at->effect.lost ||
            (entry->kind > MSY_OP_CLEAR && msy_leaf_find(&at->now, entry->lsn, entry->index) < 0);
    }
    return status;
}

meshsync_status msy_undo_values(struct msy_undo_path *at)
{
    static const uint8_t nil[1] = {0xc0};
    at->dots.count = 0;
    meshsync_status status = values_siblings(at);
    if (status == MESHSYNC_OK) {
        status = values_presence(at, MSY_OP_MEMBER);
    }
    if (status == MESHSYNC_OK) {
        status = values_presence(at, MSY_OP_MARKER);
    }
    if (status == MESHSYNC_OK) {
        status = values_unknown(at);
    }
    return status == MESHSYNC_OK && at->dots.count > 0
               ? msy_undo_write(at, MSY_OP_ERASE, msy_bytes(nil, sizeof nil))
               : status;
}
