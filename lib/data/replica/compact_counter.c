/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the paths that have had a counter. The leaf does not always tell: it has no counter while
 * all increments are undone or excluded, although a later reset must list them. */
#include "replica/compact_counter.h"

#include "state/state.h"

/* After this many earlier writes that stay for no visible reason, a path is assumed to have had a
 * counter. Otherwise each write to such a path would read its whole history. */
enum { UNFOLDED_UNEXPLAINED_MAX = 16 };

static bool unfolded_is_counter(uint32_t kind)
{
    return kind == MSY_OP_ADD || kind == MSY_OP_RESET;
}

static meshsync_status unfolded_in_leaf(const struct msy_compact_step *at, uint32_t collection,
                                        meshsync_bytes path, bool *has)
{
    struct msy_store_txn *txn = at->replica->txn;
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    meshsync_bytes value;
    const meshsync_bytes key = msy_key_state(bytes, at->space->number, collection, path);
    msy_leaf_reset(&at->own->leaf);
    meshsync_status status = msy_store_get(txn, MSY_TABLE_STATE, key, &value);
    if (status == MESHSYNC_OK) {
        status = msy_store_flag_leaf(txn, key, msy_leaf_read(&at->own->leaf, key, value));
    }
    *has = status == MESHSYNC_OK && at->own->leaf.has_counter;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Gets the LSN of the previous write to the path of an op. `index` must not decrease. */
static meshsync_status unfolded_previous(struct msy_compact_step *at, uint32_t index, uint64_t *lsn)
{
    struct msy_compact_slice *slice = &at->own->slice;
    struct msy_cursor cursor;
    msy_cursor_init(&cursor, msy_buf_bytes(&at->own->links));
    cursor.at += slice->link_at;
    while (msy_cursor_varint(&cursor, lsn) && slice->link < index) {
        slice->link += 1;
        slice->link_at = at->own->links.len - msy_cursor_left(&cursor);
    }
    *lsn = *lsn < at->own->lsn ? *lsn : 0;
    return cursor.failed ? MESHSYNC_E_STORE_CORRUPT : MESHSYNC_OK;
}

static bool unfolded_among(const struct msy_pathlog_change *change,
                           const struct msy_pathlog_op *ops, uint32_t count)
{
    struct msy_pathlog_decoded op = {.kind = MSY_OP_VALUE};
    for (uint32_t i = 0; i < count && !unfolded_is_counter(op.kind); i++) {
        msy_pathlog_read(change, &ops[i], &op);
    }
    return unfolded_is_counter(op.kind);
}

/* The watermark has passed the earlier writes, so the search ends at one that it did not retain. */
static meshsync_status unfolded_in_history(struct msy_compact_step *at, const struct msy_op *op,
                                           uint64_t lsn, bool *has)
{
    struct msy_store_txn *txn = at->replica->txn;
    struct msy_pathlog *history = &at->own->history;
    const meshsync_bytes name = at->own->change.collections[op->collection];
    if (history->space != at->space->number) {
        msy_pathlog_reset(history);
        history->space = at->space->number;
    }
    history->txn = txn;
    msy_pathlog_expire(history);
    const uint32_t mark = msy_store_mark(txn);
    for (uint32_t unexplained = 0; lsn != 0 && !*has;) {
        struct msy_pathlog_change *change = NULL;
        const struct msy_pathlog_op *ops = NULL;
        struct msy_record record;
        uint32_t count = 0;
        msy_store_release(txn, mark);
        meshsync_status status = msy_history_record_head(txn, lsn, &record);
        if (status != MESHSYNC_OK || (record.flags & MSY_RECORD_RETAINED) == 0) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
        }
        status = msy_pathlog_change(history, lsn, &change);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (change->authorized && change->ops_count <= MSY_COMPACT_SLICE_OPS &&
            !unfolded_among(change, change->ops, change->ops_count)) {
            unexplained += 1;
        }
        msy_pathlog_ops(change, name, op->path, &ops, &count);
        *has = unfolded_among(change, ops, count) || unexplained == UNFOLDED_UNEXPLAINED_MAX;
        lsn = count > 0 ? ops[0].before : 0;
    }
    return MESHSYNC_OK;
}

meshsync_status msy_compact_counter_needs(struct msy_compact_step *at, uint32_t collection,
                                          uint32_t index, bool *needs)
{
    const struct msy_change *change = &at->own->change;
    const struct msy_op *op = &change->ops[index];
    struct msy_compact_slice *slice = &at->own->slice;
    uint64_t lsn = 0;
    *needs = unfolded_is_counter(op->kind);
    meshsync_status status =
        *needs ? MESHSYNC_OK : unfolded_in_leaf(at, collection, op->path, needs);
    if (status != MESHSYNC_OK || *needs || change->collections[op->collection].len == 0) {
        return status;
    }
    /* A change that stays anyway needs no search. */
    for (; slice->searched < change->ops_count && !slice->incomplete; slice->searched++) {
        slice->incomplete = unfolded_is_counter(change->ops[slice->searched].kind);
    }
    status = slice->incomplete ? MESHSYNC_OK : unfolded_previous(at, index, &lsn);
    return status == MESHSYNC_OK ? unfolded_in_history(at, op, lsn, needs) : status;
}
