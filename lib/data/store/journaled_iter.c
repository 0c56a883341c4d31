/* SPDX-License-Identifier: Apache-2.0 */
/* Cursors of the journaled store, which merge the rows of the B-tree and the memtable. */
#include "store/journaled.h"

#include "base/buf.h"
#include "base/error.h"

static struct journaled_iter *journaled_iter(struct msy_store_iter *iter)
{
    return (struct journaled_iter *)iter;
}

static struct journaled_txn *iter_txn(const struct journaled_iter *iter)
{
    return (struct journaled_txn *)iter->head.txn;
}

meshsync_status msy_journaled_iter_open(struct msy_store_txn *base, enum msy_table table,
                                        struct msy_store_iter **out)
{
    struct journaled_txn *txn = (struct journaled_txn *)base;
    struct journaled_iter *iter = txn->idle;
    (void)table; /* store.c records the table in struct msy_store_iter. */
    if (iter != NULL) {
        txn->idle = iter->next;
    } else {
        iter = (struct journaled_iter *)msy_new(txn->store->alloc, sizeof *iter);
        if (iter == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    iter->tree = NULL;
    txn->iters_open++;
    *out = &iter->head;
    return MESHSYNC_OK;
}

void msy_journaled_iter_close(struct msy_store_iter *base)
{
    struct journaled_iter *iter = journaled_iter(base);
    struct journaled_txn *txn = iter_txn(iter);
    msy_store_iter_close(iter->tree);
    iter->tree = NULL;
    iter->next = txn->idle;
    txn->idle = iter;
    txn->iters_open--;
}

void msy_journaled_free_iters(struct journaled_txn *txn)
{
    while (txn->idle != NULL) {
        struct journaled_iter *iter = txn->idle;
        txn->idle = iter->next;
        msy_free(txn->store->alloc, iter, sizeof *iter);
    }
}

/* Opens the B-tree cursor on the first move. Reopens the cursor if the transaction has since
 * switched from the memtable to writing the B-tree directly. */
static meshsync_status iter_ready(struct journaled_iter *iter)
{
    const struct journaled_txn *txn = iter_txn(iter);
    if (iter->tree != NULL && iter->tree->txn == txn->tree) {
        return MESHSYNC_OK;
    }
    msy_store_iter_close(iter->tree);
    const meshsync_status status = msy_store_iter_open(txn->tree, iter->head.table, &iter->tree);
    if (status == MESHSYNC_OK) {
        iter->tree->keeps_prefix = iter->head.keeps_prefix;
    }
    return status;
}

static void iter_move_tree(struct journaled_iter *iter, enum msy_store_move move,
                           meshsync_bytes key)
{
    struct journaled_side *side = &iter->in_tree;
    side->checked = false;
    side->status = iter->tree->ops->move(iter->tree, move, key, &side->row.key, &side->row.value);
}

static void iter_move_memory(struct journaled_iter *iter, enum msy_store_move move,
                             meshsync_bytes key)
{
    const struct journaled_txn *txn = iter_txn(iter);
    bool found = msy_memtable_find(txn->memtable, txn->snapshot, iter->head.table, move, key,
                                   &iter->in_memory.row);
    iter->in_memory.status = found ? MESHSYNC_OK : MESHSYNC_E_END;
}

static void iter_next_memory(struct journaled_iter *iter)
{
    const struct journaled_txn *txn = iter_txn(iter);
    bool found = msy_memtable_next(txn->memtable, txn->snapshot, &iter->in_memory.row);
    iter->in_memory.status = found ? MESHSYNC_OK : MESHSYNC_E_END;
}

/* Steps in the current direction. */
static inline __attribute__((always_inline)) void iter_step_merged(struct journaled_iter *iter)
{
    if (iter->in_tree.taken) {
        iter_move_tree(iter, iter->back ? MSY_MOVE_PREV : MSY_MOVE_NEXT, iter->in_tree.row.key);
    }
    if (iter->in_memory.taken && iter->back) {
        iter_move_memory(iter, MSY_MOVE_PREV, iter->in_memory.row.key);
    } else if (iter->in_memory.taken) {
        iter_next_memory(iter);
    }
}

/* Reverses direction by repositioning the B-tree cursor and the memtable cursor at the current
 * key. */
static void iter_reverse(struct journaled_iter *iter, bool back)
{
    iter->back = back;
    if (back) {
        iter_move_tree(iter, MSY_MOVE_BEFORE, iter->key);
        iter_move_memory(iter, MSY_MOVE_BEFORE, iter->key);
        return;
    }
    iter_move_tree(iter, MSY_MOVE_AT_LEAST, iter->key);
    if (iter->in_tree.status == MESHSYNC_OK && msy_bytes_equal(iter->in_tree.row.key, iter->key)) {
        iter_move_tree(iter, MSY_MOVE_NEXT, iter->key);
    }
    iter_move_memory(iter, MSY_MOVE_NEXT, iter->key);
}

/* If the memtable's entry comes first, the caller may never see the B-tree's entry, whose key may
 * only seem to come later. */
static bool iter_may_pass_tree(struct journaled_iter *iter)
{
    struct journaled_side *tree = &iter->in_tree;
    tree->checked =
        tree->checked || tree->status != MESHSYNC_OK ||
        msy_store_key_is_intact(msy_store_on_disk(iter_txn(iter)->tree), iter->head.table,
                                &(struct msy_store_row){tree->row.key, tree->row.value});
    return tree->checked;
}

/* Takes the entry of one side, or of both if `order` is 0. */
static inline void iter_take(struct journaled_iter *iter, int order, meshsync_bytes *key,
                             meshsync_bytes *value)
{
    const struct msy_memtable_row *row = order >= 0 ? &iter->in_memory.row : &iter->in_tree.row;
    iter->in_tree.taken = order <= 0;
    iter->in_memory.taken = order >= 0;
    *key = iter->key = row->key;
    *value = row->value;
}

/* Steps past a deleted row, and releases the pages after `mark`, which is at first UINT32_MAX. */
static __attribute__((noinline)) uint32_t iter_skip_deleted(struct journaled_iter *iter,
                                                            uint32_t mark)
{
    (void)__atomic_fetch_add(&iter_txn(iter)->store->skips_count, 1, __ATOMIC_RELAXED);
    mark = mark == UINT32_MAX ? msy_store_mark(iter->head.txn) : mark;
    msy_store_release(iter->head.txn, mark);
    iter_step_merged(iter);
    return mark;
}

/* Returns the next entry in key order, from either the B-tree or the memtable. If both have the
 * same key, the memtable's version is newer, and may be a deletion. */
static inline __attribute__((always_inline)) meshsync_status
iter_choose(struct journaled_iter *iter, bool back, meshsync_bytes *key, meshsync_bytes *value)
{
    struct journaled_side *tree = &iter->in_tree;
    struct journaled_side *memory = &iter->in_memory;
    uint32_t mark = UINT32_MAX;
    while (tree->status == MESHSYNC_OK || memory->status == MESHSYNC_OK) {
        int order = tree->status == MESHSYNC_OK ? -1 : 1;
        if (tree->status == MESHSYNC_OK && memory->status == MESHSYNC_OK) {
            order = msy_bytes_compare(tree->row.key, memory->row.key);
            order = back ? -order : order;
        } else if (tree->status != MESHSYNC_OK && tree->status != MESHSYNC_E_END) {
            return tree->status;
        }
        if (order >= 0 && !iter_may_pass_tree(iter)) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
        if (order < 0 || !memory->row.del) {
            iter_take(iter, order, key, value);
            return MESHSYNC_OK;
        }
        tree->taken = order == 0;
        memory->taken = true;
        mark = iter_skip_deleted(iter, mark);
    }
    return tree->status;
}

static __attribute__((noinline)) meshsync_status
iter_move_any(struct journaled_iter *iter, enum msy_store_move move, meshsync_bytes key,
              meshsync_bytes *found_key, meshsync_bytes *value)
{
    bool back = move == MSY_MOVE_LAST || move == MSY_MOVE_BEFORE || move == MSY_MOVE_PREV;
    meshsync_status status = iter_ready(iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (iter_txn(iter)->memtable == NULL) {
        return iter->tree->ops->move(iter->tree, move, key, found_key, value);
    }
    if (move != MSY_MOVE_NEXT && move != MSY_MOVE_PREV) {
        iter->back = back;
        iter_move_tree(iter, move, key);
        iter_move_memory(iter, move, key);
    } else if (back == iter->back) {
        iter_step_merged(iter);
    } else {
        iter_reverse(iter, back);
    }
    return iter_choose(iter, back, found_key, value);
}

meshsync_status msy_journaled_move(struct msy_store_iter *base, enum msy_store_move move,
                                   meshsync_bytes key, meshsync_bytes *found_key,
                                   meshsync_bytes *value)
{
    struct journaled_iter *iter = journaled_iter(base);
    /* A step follows a move, whose B-tree cursor lasts as long as the transaction's memtable. */
    if (move != MSY_MOVE_NEXT || iter_txn(iter)->memtable == NULL || iter->back) {
        return iter_move_any(iter, move, key, found_key, value);
    }
    iter_step_merged(iter);
    return iter_choose(iter, false, found_key, value);
}
