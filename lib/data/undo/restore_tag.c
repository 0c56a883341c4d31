/* SPDX-License-Identifier: Apache-2.0 */
/* Reverts one path to a pinned tag whose history is gone. There are no changes to disable, so the
 * tag's values are simply written again. Declared in undo/helpers.h. */
#include <stdlib.h>

#include "leaf/control.h"
#include "leaf/folded.h"
#include "state/tag_read.h"
#include "state/ttl_read_filter.h"
#include "undo/helpers.h"
#include "wire/counter_base.h"
#include "wire/msgpack_check.h"

static int restore_order(const void *a, const void *b)
{
    return msy_sibling_compare((const struct msy_sibling_order *)a,
                               (const struct msy_sibling_order *)b);
}

/* Sorts the entries of a leaf as a read does. */
static meshsync_status restore_sort(const struct msy_undo_path *at, const struct msy_leaf *leaf,
                                    struct msy_sibling_order *order)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < leaf->entries_count && leaf->entries_count > 1; i++) {
        status = status == MESHSYNC_OK ? msy_control_order(at->txn, &leaf->entries[i], &order[i])
                                       : status;
        order[i].entry = i;
    }
    qsort(order, leaf->entries_count, sizeof *order, restore_order);
    return status;
}

/* Sets *same if both leaves have the same values in the same order, ignoring their authors. */
static meshsync_status restore_same(const struct msy_undo_path *at,
                                    const struct msy_sibling_order *now,
                                    const struct msy_sibling_order *then, bool *same)
{
    meshsync_status status = MESHSYNC_OK;
    *same = at->now.entries_count == at->then.entries_count;
    for (uint32_t i = 0; i < at->now.entries_count && *same; i++) {
        const struct msy_leaf_entry *entries[] = {&at->now.entries[now[i].entry],
                                                  &at->then.entries[then[i].entry]};
        meshsync_bytes payloads[2];
        if (memcmp(entries[0]->op_hash, entries[1]->op_hash, sizeof entries[0]->op_hash) == 0) {
            continue;
        }
        for (int k = 0; k < 2 && status == MESHSYNC_OK; k++) {
            status = msy_control_payload(at->txn, entries[k], &payloads[k]);
        }
        *same = status == MESHSYNC_OK && entries[0]->kind == entries[1]->kind &&
                msy_bytes_equal(payloads[0], payloads[1]);
    }
    return status;
}

/* Makes the original the first reference of the next op. A concurrent erasure finds the copy by
 * this reference (replica/erasure_copies.h). */
static meshsync_status restore_reference(struct msy_undo_path *at,
                                         const struct msy_leaf_entry *entry)
{
    struct msy_sibling_order origin;
    const uint32_t place = at->dots.count;
    meshsync_status status = MESHSYNC_OK;
    if (entry->lsn == 0 && (status = msy_control_order(at->txn, entry, &origin)) == MESHSYNC_OK) {
        at->discarded = (struct msy_ref){
            .actor = origin.actor, .seq = origin.seq, .hash_prefix = origin.hash_prefix};
    }
    if (status == MESHSYNC_OK) {
        status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
    }
    if (status == MESHSYNC_OK) {
        at->dots.items[place] = at->dots.items[0];
        at->dots.items[0] = (struct msy_undo_dot){entry->lsn, entry->index};
    }
    return status;
}

/* Lists the current entries for removal. One that the tag also has is left to the op that copies
 * it. */
static meshsync_status restore_remove(struct msy_undo_path *at)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->now.entries[i];
        if (entry->kind > MSY_OP_CLEAR || msy_leaf_find(&at->then, entry->lsn, entry->index) < 0) {
            status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
        }
    }
    return status;
}

/* Describes a leaf for the row hooks. Returns E_TYPE unless all its entries are rows. */
static meshsync_status restore_as_rows(struct msy_undo_path *at, const struct msy_leaf *leaf,
                                       struct msy_undo_values *rows)
{
    struct msy_undo_value *items =
        msy_arena_take(&at->row.arena, (leaf->entries_count + 1) * sizeof *items);
    meshsync_status status = items != NULL ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    for (uint32_t i = 0; i < leaf->entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &leaf->entries[i];
        items[i] = (struct msy_undo_value){.lsn = entry->lsn};
        status = entry->kind == MSY_OP_VALUE
                     ? msy_control_payload(at->txn, entry, &items[i].payload)
                     : MESHSYNC_E_TYPE;
        items[i].reverted = items[i].payload;
        if (status == MESHSYNC_OK) {
            status = at->undo->rows->is_row(items[i].payload)
                         ? msy_control_order(at->txn, entry, &items[i].op)
                         : MESHSYNC_E_TYPE;
        }
    }
    *rows = (struct msy_undo_values){items, leaf->entries_count};
    return status;
}

/* Writes the tag's values as one row, which refers first to `oldest`. Returns E_TYPE if the table
 * cannot merge them. */
static meshsync_status restore_row(struct msy_undo_path *at, uint32_t oldest)
{
    struct msy_undo_values now, then;
    meshsync_bytes payload = {NULL, 0};
    meshsync_status status = at->undo->rows != NULL && at->then.entries_count > 0
                                 ? restore_as_rows(at, &at->then, &then)
                                 : MESHSYNC_E_TYPE;
    status = status == MESHSYNC_OK ? restore_as_rows(at, &at->now, &now) : status;
    status =
        status == MESHSYNC_OK ? at->undo->rows->combine(&at->row, now, then, &payload) : status;
    if (status != MESHSYNC_OK || payload.len == 0) {
        return status;
    }
    const struct msy_leaf_entry *original = &at->then.entries[oldest];
    status = restore_reference(at, original);
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->now.entries[i];
        if (entry->lsn != original->lsn || entry->index != original->index) {
            status = msy_undo_dot_add(at, &at->dots, entry->lsn, entry->index);
        }
    }
    at->effect.restored = true;
    return status == MESHSYNC_OK ? msy_undo_write(at, MSY_OP_VALUE, payload) : status;
}

static meshsync_status restore_entries(struct msy_undo_path *at, struct msy_sibling_order *order)
{
    static const uint8_t nil[] = {0xc0};
    struct msy_sibling_order *then = order + at->now.entries_count;
    bool same = false;
    meshsync_status status = restore_sort(at, &at->now, order);
    status = status == MESHSYNC_OK ? restore_sort(at, &at->then, then) : status;
    status = status == MESHSYNC_OK ? restore_same(at, order, then, &same) : status;
    if (status != MESHSYNC_OK || same ||
        (status = restore_row(at, then[0].entry)) != MESHSYNC_E_TYPE) {
        return status;
    }
    status = restore_remove(at);
    for (uint32_t i = 0; i < at->then.entries_count && status == MESHSYNC_OK; i++) {
        const struct msy_leaf_entry *entry = &at->then.entries[then[i].entry];
        meshsync_bytes payload;
        status = msy_control_payload(at->txn, entry, &payload);
        if (status == MESHSYNC_OK && entry->kind > MSY_OP_CLEAR) {
            at->effect.lost = true; /* A later release wrote it. */
        } else if (status == MESHSYNC_OK) {
            at->effect.restored = true;
            status = restore_reference(at, entry);
            status = status == MESHSYNC_OK ? msy_undo_write(at, entry->kind, payload) : status;
        }
    }
    return status == MESHSYNC_OK && at->dots.count > 0
               ? msy_undo_write(at, MSY_OP_ERASE, msy_bytes(nil, sizeof nil))
               : status;
}

/* Returns the sums of the increments that no reset cancels. They are zero only if the counter is
 * absent. */
static struct msy_totals restore_totals(const struct msy_leaf *leaf)
{
    struct msy_totals totals = {.plus = leaf->plus, .minus = leaf->minus};
    for (uint32_t i = 0; i < leaf->resets_count; i++) {
        totals.plus -= leaf->resets[i].plus;
        totals.minus -= leaf->resets[i].minus;
    }
    if (totals.plus == 0 && totals.minus == 0 && msy_undo_has_counter(leaf)) {
        totals.plus = totals.minus = 1;
    }
    return totals;
}

/* Resets a folded counter, and states the tag's value as its base. Resets are united, and only one
 * base takes effect, so concurrent undos restore the value once. */
static meshsync_status restore_folded(struct msy_undo_path *at)
{
    const struct msy_totals now = restore_totals(&at->now);
    const struct msy_totals then = restore_totals(&at->then);
    const bool had = msy_undo_has_counter(&at->then);
    const bool differs =
        msy_leaf_sum(&at->then) != msy_leaf_sum(&at->now) || had != msy_undo_has_counter(&at->now);
    const bool changed = at->effect.changed || differs;
    if (now.plus == then.plus && now.minus == then.minus) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_folded_ensure(&at->now);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_folded *folded = at->now.folded;
    const struct msy_leaf_reset *first = at->now.resets;
    const uint64_t serial =
        at->now.resets_count > 0 ? msy_counter_base_serial(&first->actor, first->seq) : 0;
    const struct msy_counter_range base = {.last = serial + 1,
                                           .after = msy_totals_sub((struct msy_totals){0}, then)};
    msy_buf_reset(&at->payload);
    status = msy_ranges_begin(&at->payload, folded->sums_count + 1);
    status = status == MESHSYNC_OK ? msy_ranges_put(&at->payload, &base) : status;
    for (uint32_t i = 0; i < folded->sums_count && status == MESHSYNC_OK; i++) {
        const struct msy_folded_sum *sum = &folded->sums[i];
        const struct msy_counter_range prefix = {
            .actor = sum->actor, .last = sum->seq, .after = sum->totals};
        status = msy_ranges_put(&at->payload, &prefix);
    }
    for (uint32_t i = 0; i < folded->resets_count && status == MESHSYNC_OK; i++) {
        status = msy_undo_dot_add(at, &at->dots, folded->resets[i].lsn, folded->resets[i].index);
    }
    if (status == MESHSYNC_OK) {
        status = msy_undo_write(at, MSY_OP_RESET, msy_buf_bytes(&at->payload));
    }
    at->effect.changed = changed;
    at->effect.restored = at->effect.restored || (had && differs);
    return status;
}

/* Before space version 3, adds the difference to a counter. One that the tag lacks is left at zero.
 * Concurrent undos each add it, so the report counts the counter as being at risk. */
static meshsync_status restore_counter(struct msy_undo_path *at)
{
    const bool had = msy_undo_has_counter(&at->then);
    const uint64_t delta = (uint64_t)msy_leaf_sum(&at->then) - (uint64_t)msy_leaf_sum(&at->now);
    if (delta == 0 && (!had || msy_undo_has_counter(&at->now))) {
        return MESHSYNC_OK;
    }
    msy_buf_reset(&at->payload);
    at->effect.restored = at->effect.restored || had;
    at->effect.added = true;
    const meshsync_status status = msy_mp_put_int(&at->payload, (int64_t)delta);
    return status == MESHSYNC_OK ? msy_undo_write(at, MSY_OP_ADD, msy_buf_bytes(&at->payload))
                                 : status;
}

meshsync_status msy_undo_restore_tag(struct msy_undo_path *at)
{
    const uint32_t count = at->then.entries_count;
    meshsync_status status = msy_leaf_drop_expired(at->txn, at->key, &at->then, at->undo->now_ms);
    at->effect.lost = at->rewind.pinned->erased || at->then.entries_count < count;
    at->effect.existed = !msy_leaf_empty(&at->now);
    at->effect.exists = !msy_leaf_empty(&at->then);
    const uint32_t all = at->now.entries_count + at->then.entries_count + 1;
    struct msy_sibling_order *order =
        (struct msy_sibling_order *)msy_new_array(at->alloc, all, sizeof *order);
    if (status == MESHSYNC_OK) {
        status = order != NULL ? restore_entries(at, order) : MESHSYNC_E_NO_MEMORY;
    }
    msy_free(at->alloc, order, all * sizeof *order);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return at->rewind.folded ? restore_folded(at) : restore_counter(at);
}
