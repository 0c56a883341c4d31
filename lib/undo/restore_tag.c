/* SPDX-License-Identifier: Apache-2.0 */
/* Reverts one path to a pinned tag whose history is gone. There are no changes to disable, so the
 * tag's values are simply written again. Declared in undo/helpers.h. */
#include <stdlib.h>

#include "leaf/control.h"
#include "state/tag_read.h"
#include "state/ttl_read_filter.h"
#include "undo/helpers.h"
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

static meshsync_status restore_entries(struct msy_undo_path *at, struct msy_sibling_order *order)
{
    static const uint8_t nil[] = {0xc0};
    struct msy_sibling_order *then = order + at->now.entries_count;
    bool same = false;
    meshsync_status status = restore_sort(at, &at->now, order);
    status = status == MESHSYNC_OK ? restore_sort(at, &at->then, then) : status;
    status = status == MESHSYNC_OK ? restore_same(at, order, then, &same) : status;
    for (uint32_t i = 0; i < at->now.entries_count && status == MESHSYNC_OK && !same; i++) {
        status = msy_undo_dot_add(at, &at->dots, at->now.entries[i].lsn, at->now.entries[i].index);
    }
    for (uint32_t i = 0; i < at->then.entries_count && status == MESHSYNC_OK && !same; i++) {
        const struct msy_leaf_entry *entry = &at->then.entries[then[i].entry];
        meshsync_bytes payload;
        status = msy_control_payload(at->txn, entry, &payload);
        if (status == MESHSYNC_OK && entry->kind > MSY_OP_CLEAR) {
            at->effect.lost = true; /* A later release wrote it. */
        } else if (status == MESHSYNC_OK) {
            at->effect.restored = true;
            status = msy_undo_write(at, entry->kind, payload);
        }
    }
    return status == MESHSYNC_OK && at->dots.count > 0
               ? msy_undo_write(at, MSY_OP_ERASE, msy_bytes(nil, sizeof nil))
               : status;
}

/* Adds the difference to a counter. One that the tag lacks is left at zero. */
static meshsync_status restore_counter(struct msy_undo_path *at)
{
    const bool had = msy_undo_has_counter(&at->then);
    const uint64_t delta = (uint64_t)msy_leaf_sum(&at->then) - (uint64_t)msy_leaf_sum(&at->now);
    if (delta == 0 && (!had || msy_undo_has_counter(&at->now))) {
        return MESHSYNC_OK;
    }
    msy_buf_reset(&at->payload);
    at->effect.restored = at->effect.restored || had;
    const meshsync_status status = msy_mp_put_int(&at->payload, (int64_t)delta);
    return status == MESHSYNC_OK ? msy_undo_write(at, MSY_OP_ADD, msy_buf_bytes(&at->payload))
                                 : status;
}

meshsync_status msy_undo_restore_tag(struct msy_undo_path *at)
{
    const uint32_t count = at->then.entries_count;
    meshsync_status status = msy_leaf_drop_expired(at->txn, &at->then, at->undo->now_ms);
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
    return status == MESHSYNC_OK ? restore_counter(at) : status;
}
