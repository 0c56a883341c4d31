/* SPDX-License-Identifier: Apache-2.0 */
/* The log has no renames, but a commit that deletes a file and creates others may be one. Once the
 * file is erased or edited, no bytes tell which of those it became, so each of them counts. */
#include "files/survivor_moves.h"

#include "base/dynamic_array.h"

enum { MOVES_WHOLE = UINT32_MAX }; /* As an op's index, stands for the search of a whole commit. */

void msy_moves_init(struct msy_moves *moves, struct msy_alloc *alloc, struct msy_store_txn *txn,
                    uint32_t space)
{
    *moves = (struct msy_moves){.alloc = alloc};
    msy_pathlog_init(&moves->whole, alloc, txn, space);
    msy_pathlog_init(&moves->earlier, alloc, txn, space);
    msy_buf_init(&moves->trail, alloc, SIZE_MAX / 2);
}

void msy_moves_fini(struct msy_moves *moves)
{
    msy_free(moves->alloc, moves->done.items, moves->done.cap * sizeof *moves->done.items);
    msy_free(moves->alloc, moves->gone.items, moves->gone.cap * sizeof *moves->gone.items);
    msy_buf_fini(&moves->trail);
    msy_pathlog_fini(&moves->earlier);
    msy_pathlog_fini(&moves->whole);
}

static int moves_order(const void *item, const void *key)
{
    return memcmp(item, key, sizeof(struct msy_moves_item));
}

static bool moves_has(const struct msy_moves_set *set, struct msy_moves_item item, uint32_t *at)
{
    return msy_array_find(set->items, set->count, sizeof item, &item, moves_order, at);
}

/* Returns E_EXISTS if the set has the item. */
static meshsync_status moves_insert(struct msy_moves *moves, struct msy_moves_set *set,
                                    struct msy_moves_item item)
{
    uint32_t at = 0;
    if (moves_has(set, item, &at)) {
        return MESHSYNC_E_EXISTS;
    }
    if (!msy_array_grow(moves->alloc, &set->items, &set->cap, set->count + 1, sizeof item)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    msy_array_open_gap(set->items, set->count++, at, sizeof item);
    set->items[at] = item;
    return MESHSYNC_OK;
}

/* Returns the size and a checksum of the file that an op writes, or zeros if it has no bytes. */
static struct msy_moves_item moves_file(const struct msy_pathlog_decoded *op)
{
    struct msy_reference file;
    meshsync_value value = {.type = 0};
    if (op->kind == MSY_OP_VALUE) {
        (void)msy_value_decode_timed(op->payload, &value);
    }
    if (value.type != MESHSYNC_VALUE_CONTENT || !msy_reference_decode(value.bytes, &file) ||
        file.root.size == 0) {
        return (struct msy_moves_item){0, 0};
    }
    const meshsync_bytes bytes =
        msy_reference_is_inline(&file) ? file.data : msy_bytes(file.root.id, sizeof file.root.id);
    return (struct msy_moves_item){file.root.size, msy_crc32c(0, bytes.data, bytes.len)};
}

/* Adds the files that an op deletes to moves->gone, as far as the log still has them. */
static meshsync_status moves_note_gone(struct msy_moves *moves,
                                       const struct msy_pathlog_change *change,
                                       const struct msy_pathlog_op *op)
{
    struct msy_pathlog_decoded own, killed;
    meshsync_status status = MESHSYNC_OK;
    msy_pathlog_read(change, op, &own);
    for (uint32_t i = 0; own.kind == MSY_OP_ERASE && !op->redacted && i < own.kills_count; i++) {
        struct msy_pathlog_change *earlier = NULL;
        const struct msy_pathlog_op *ops = NULL;
        struct msy_ref ref;
        uint8_t hash[8];
        uint32_t index = 0, count = 0;
        uint64_t lsn = 0;
        msy_pathlog_next_kill(change, &own, &ref, &index);
        msy_put_be64(hash, ref.hash_prefix);
        status = msy_history_find(moves->earlier.txn, moves->earlier.space, &ref.actor, ref.seq,
                                  hash, &lsn);
        status =
            status == MESHSYNC_OK ? msy_pathlog_change(&moves->earlier, lsn, &earlier) : status;
        if (status == MESHSYNC_OK) {
            msy_pathlog_ops(earlier, change->collections[op->collection], own.path, &ops, &count);
        }
        if (count > 0) {
            msy_pathlog_read(earlier, &ops[count - 1], &killed);
            status = moves_insert(moves, &moves->gone, moves_file(&killed));
        }
        if (status != MESHSYNC_OK && status != MESHSYNC_E_EXISTS &&
            status != MESHSYNC_E_NOT_FOUND && status != MESHSYNC_E_FORGOTTEN) {
            return status;
        }
    }
    return MESHSYNC_OK;
}

/* An erased file is no longer a copy, but it may have been renamed again before that. */
static meshsync_status moves_take(struct msy_moves *moves, const struct msy_pathlog_change *change,
                                  const struct msy_pathlog_op *op, struct msy_buf *found)
{
    struct msy_pathlog_decoded decoded;
    msy_pathlog_read(change, op, &decoded);
    const struct msy_cstore_place place = {change->collections[op->collection], decoded.path};
    meshsync_status status =
        moves_insert(moves, &moves->done, (struct msy_moves_item){change->lsn, op->index});
    status = status == MESHSYNC_OK ? msy_survivors_add(&moves->trail, place) : status;
    status = status == MESHSYNC_OK && !op->redacted ? msy_survivors_add(found, place) : status;
    return status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
}

/* Takes the files that a commit creates, except the other files that it merely renames. */
static meshsync_status moves_take_new(struct msy_moves *moves,
                                      const struct msy_pathlog_change *change,
                                      struct msy_buf *found)
{
    meshsync_status status =
        moves_insert(moves, &moves->done, (struct msy_moves_item){change->lsn, MOVES_WHOLE});
    for (uint32_t i = 0; status == MESHSYNC_OK && i < change->ops_count; i++) {
        status = moves_note_gone(moves, change, &change->ops[i]);
    }
    for (uint32_t i = 0, at = 0; status == MESHSYNC_OK && i < change->ops_count; i++) {
        struct msy_pathlog_decoded op;
        msy_pathlog_read(change, &change->ops[i], &op);
        const struct msy_moves_item file = moves_file(&op);
        /* A rename may also replace a file. Among other writes, that passes as an edit. */
        if ((op.kills_count == 0 || change->ops_count == 2) &&
            (change->ops[i].redacted || (file.major != 0 && !moves_has(&moves->gone, file, &at)))) {
            status = moves_take(moves, change, &change->ops[i], found);
        }
    }
    return status == MESHSYNC_E_EXISTS ? MESHSYNC_OK : status;
}

meshsync_status msy_moves_search(struct msy_moves *moves, uint64_t lsn,
                                 struct msy_cstore_place place, struct msy_buf *found)
{
    struct msy_pathlog_change *change = NULL;
    const struct msy_pathlog_op *ops = NULL;
    uint32_t count = 0;
    bool has_equal = false;
    meshsync_status status = msy_pathlog_change(&moves->whole, lsn, &change);
    if (status != MESHSYNC_OK) {
        return status;
    }
    moves->gone.count = 0;
    msy_pathlog_ops(change, place.collection, place.path, &ops, &count);
    status = count > 0 ? moves_note_gone(moves, change, &ops[count - 1]) : status;
    for (uint32_t i = 0, at = 0; status == MESHSYNC_OK && i < change->ops_count; i++) {
        struct msy_pathlog_decoded op;
        msy_pathlog_read(change, &change->ops[i], &op);
        const struct msy_moves_item file = moves_file(&op);
        if (file.major != 0 && moves_has(&moves->gone, file, &at)) {
            has_equal = true;
            status = moves_take(moves, change, &change->ops[i], found);
        }
    }
    return status == MESHSYNC_OK && !has_equal ? moves_take_new(moves, change, found) : status;
}
