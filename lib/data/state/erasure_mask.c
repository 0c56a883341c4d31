/* SPDX-License-Identifier: Apache-2.0 */
/* Indexes the CLEAR ops of unfinished erasures by path, and applies them to leaves. */
#include "state/erasure_mask.h"

#include <stdlib.h>

#include "base/arena.h"
#include "base/dynamic_array.h"
#include "base/path_encoding.h"
#include "leaf/control.h"
#include "state/erasure_list.h"

struct mask_clear {
    meshsync_bytes key, vector; /* Stored in the arena. */
};

struct msy_erasure_mask {
    struct msy_alloc *alloc;
    uint32_t space;
    const struct msy_pathlog *log; /* Of the rewind, if the mask has one. */
    struct msy_arena arena;
    struct mask_clear *clears; /* Sorted by key. */
    uint32_t count, cap;
    struct msy_vector vector;
};

static int mask_order(const void *a, const void *b)
{
    return msy_bytes_compare(((const struct mask_clear *)a)->key,
                             ((const struct mask_clear *)b)->key);
}

void msy_erasure_mask_free(struct msy_erasure_mask *mask)
{
    if (mask != NULL) {
        msy_vector_fini(&mask->vector);
        msy_arena_fini(&mask->arena);
        msy_free(mask->alloc, mask->clears, mask->cap * sizeof *mask->clears);
        msy_free(mask->alloc, mask, sizeof *mask);
    }
}

static meshsync_status mask_add(const struct msy_pathlog *log, struct msy_erasure_mask **made,
                                meshsync_bytes key, meshsync_bytes vector)
{
    struct msy_alloc *alloc = log->alloc;
    struct msy_erasure_mask *mask = *made;
    if (mask == NULL) {
        mask = *made = msy_new(alloc, sizeof *mask);
        if (mask == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        mask->alloc = alloc;
        mask->space = log->space;
        msy_arena_init(&mask->arena, alloc);
        msy_vector_init(&mask->vector, alloc);
    }
    uint8_t *bytes = msy_arena_take(&mask->arena, key.len + vector.len);
    if (bytes == NULL ||
        !msy_array_grow(alloc, &mask->clears, &mask->cap, mask->count + 1, sizeof *mask->clears)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    memcpy(bytes, key.data, key.len);
    memcpy(bytes + key.len, vector.data, vector.len);
    mask->clears[mask->count++] =
        (struct mask_clear){{bytes, key.len}, {bytes + key.len, vector.len}};
    return MESHSYNC_OK;
}

static meshsync_status mask_add_change(const struct msy_pathlog *log,
                                       struct msy_erasure_mask **made,
                                       const struct msy_pathlog_change *change)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const meshsync_bytes name = change->collections[change->ops[i].collection];
        struct msy_pathlog_decoded op;
        uint8_t key[MSY_KEY_BYTES_MAX];
        uint32_t number = 0;
        msy_pathlog_read(change, &change->ops[i], &op);
        if (op.kind == MSY_OP_CLEAR && name.len > 0 &&
            (status = msy_control_number(log->txn, log->space, name, &number)) == MESHSYNC_OK) {
            status =
                mask_add(log, made, msy_key_state(key, log->space, number, op.path), op.payload);
        }
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status;
}

static meshsync_status mask_load(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_focus *focus, struct msy_erasure_mask **made)
{
    struct msy_erased erased = {.done = false};
    meshsync_status status = msy_erased_init(&erased, alloc, txn, space);
    if (focus != NULL) {
        msy_focus_apply(focus, &erased.pathlog);
    }
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK &&
           !erased.done) {
        status = erased.change->authorized ? mask_add_change(&erased.pathlog, made, erased.change)
                                           : status;
    }
    msy_erased_fini(&erased);
    if (*made != NULL && (*made)->count > 1) {
        qsort((*made)->clears, (*made)->count, sizeof(struct mask_clear), mask_order);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_erasure_mask_open(struct msy_rewind *rewind)
{
    const struct msy_pathlog *log = &rewind->pathlog;
    const meshsync_status status = mask_load(log->alloc, log->txn, log->space, NULL, &rewind->mask);
    if (rewind->mask != NULL) {
        rewind->mask->log = log;
    }
    return status;
}

meshsync_status msy_erasure_filter_update(struct msy_erasure_filter *filter,
                                          struct msy_alloc *alloc, struct msy_store_txn *txn,
                                          uint32_t space)
{
    struct msy_invalidation marked = {.at = 0};
    uint64_t newest = 0;
    meshsync_status status = msy_erased_newest(txn, alloc, space, &newest);
    status = status == MESHSYNC_OK && newest != 0 ? msy_history_invalidation(txn, space, &marked)
                                                  : status;
    if (status != MESHSYNC_OK || (newest == filter->newest && marked.at == filter->marked_at)) {
        return status;
    }
    msy_erasure_mask_free(filter->mask);
    *filter = (struct msy_erasure_filter){.marked_at = marked.at, .focus = filter->focus};
    status = mask_load(alloc, txn, space, filter->focus, &filter->mask);
    filter->newest = status == MESHSYNC_OK ? newest : UINT64_MAX;
    return status;
}

/* With a NULL origin, any erasure of the key or of an ancestor counts. */
static meshsync_status mask_find(struct msy_erasure_mask *mask, struct msy_store_txn *txn,
                                 meshsync_bytes key, const struct msy_tip *origin, bool *covers)
{
    struct mask_clear sought = {.key = {key.data, MSY_STATE_PREFIX_BYTES}};
    meshsync_status status = MESHSYNC_OK;
    for (size_t part = 1; sought.key.len < key.len && part > 0;) {
        uint32_t at = 0;
        part = msy_path_first_bytes(msy_bytes(key.data + sought.key.len, key.len - sought.key.len));
        sought.key.len += part;
        (void)msy_array_find(mask->clears, mask->count, sizeof sought, &sought, mask_order, &at);
        while (status == MESHSYNC_OK && !*covers && at < mask->count &&
               mask_order(&mask->clears[at], &sought) == 0) {
            *covers = origin == NULL;
            status = msy_clear_read_vector(mask->clears[at++].vector, &mask->vector);
            if (status == MESHSYNC_OK && origin != NULL) {
                status = msy_history_includes(txn, mask->space, &mask->vector, &origin->actor,
                                              origin->seq, covers);
            }
        }
    }
    return status == MESHSYNC_E_PROTOCOL ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_erasure_mask_covers(struct msy_erasure_mask *mask, struct msy_store_txn *txn,
                                        meshsync_bytes collection, meshsync_bytes path,
                                        const struct msy_tip *origin, bool *covers)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    uint32_t number = 0;
    *covers = false;
    const meshsync_status status = mask != NULL
                                       ? msy_control_number(txn, mask->space, collection, &number)
                                       : MESHSYNC_E_NOT_FOUND;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return mask_find(mask, txn, msy_key_state(key, mask->space, number, path), origin, covers);
}

meshsync_status msy_erasure_mask_apply(struct msy_erasure_mask *mask, meshsync_bytes key,
                                       struct msy_leaf *leaf)
{
    struct msy_store_txn *txn = mask->log->txn;
    bool is_erased = false;
    meshsync_status status = mask_find(mask, txn, key, NULL, &is_erased);
    for (uint32_t i = leaf->entries_count; is_erased && i > 0 && status == MESHSYNC_OK; i--) {
        const struct msy_leaf_entry *entry = &leaf->entries[i - 1];
        struct msy_sibling_order order;
        bool covers = false;
        if (entry->kind == MSY_OP_VALUE &&
            (status = msy_control_order(txn, entry, &order)) == MESHSYNC_OK) {
            const struct msy_tip origin = {.actor = order.actor, .seq = order.seq};
            status = mask_find(mask, txn, key, &origin, &covers);
        }
        if (status == MESHSYNC_OK && covers) {
            msy_leaf_remove(leaf, i - 1);
        }
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}
