/* SPDX-License-Identifier: Apache-2.0 */
/* The index of the CLEAR ops that the watermark has passed. A key is be32 space, the row type, be32
 * collection, the path, two zero bytes, be64 LSN and be32 op index. The value is the op's payload.
 * No part of a path starts with two zero bytes, so the rows of one path are adjacent. */
#include "replica/compact_clear.h"

#include "base/path_encoding.h"

enum { CLEAR_PREFIX_BYTES = 5, CLEAR_PATH_AT = 9, CLEAR_SUFFIX_BYTES = 12 };

static meshsync_bytes clear_key(uint8_t key[MSY_KEY_BYTES_MAX], uint32_t space,
                                const struct msy_liveness_op *op)
{
    uint8_t *end = key + CLEAR_PATH_AT + op->path.len;
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_CLEAR;
    msy_put_be32(key + CLEAR_PREFIX_BYTES, op->collection);
    memcpy(key + CLEAR_PATH_AT, op->path.data, op->path.len);
    end[0] = 0;
    end[1] = 0;
    msy_put_be64(end + 2, op->lsn);
    msy_put_be32(end + 10, op->index);
    return msy_bytes(key, CLEAR_PATH_AT + op->path.len + 2 + CLEAR_SUFFIX_BYTES);
}

meshsync_status msy_compact_clear_add(struct msy_compact_step *at, uint32_t collection,
                                      uint32_t index)
{
    struct msy_store_txn *txn = at->replica->txn;
    const struct msy_op *op = &at->own->change.ops[index];
    const struct msy_liveness_op place = {
        .lsn = at->own->lsn, .index = index, .collection = collection, .path = op->path};
    uint8_t bytes[MSY_KEY_BYTES_MAX];
    const meshsync_bytes key = clear_key(bytes, at->space->number, &place);
    meshsync_bytes listed;
    bool dead = false;
    meshsync_status status = msy_history_dead(txn, at->space->number, place.lsn, index, &dead);
    if (status == MESHSYNC_OK && !dead) {
        status = msy_store_get(txn, MSY_TABLE_NAMES, key, &listed);
        at->sweep.flags |= MSY_SWEEP_HAS_CLEARS;
    }
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    at->sweep.flags |= MSY_SWEEP_HAS_CHANGES | MSY_SWEEP_HAS_LEAVES;
    return msy_store_put(txn, MSY_TABLE_NAMES, key, op->payload, MSY_PUT_ANY);
}

/* Sets *cleared if the CLEAR op in the change at `lsn` covers the current change. */
static meshsync_status clear_covers(struct msy_compact_step *at, uint64_t lsn,
                                    meshsync_bytes payload, bool *cleared)
{
    struct msy_compaction *own = at->own;
    struct msy_record record;
    struct msy_clear clear = {.txn = at->replica->txn,
                              .space = at->space->number,
                              .header = &own->header,
                              .lsn = lsn,
                              .scratch = &own->scratch};
    meshsync_status status = msy_clear_read_vector(payload, &own->vector);
    if (status == MESHSYNC_OK && msy_store_forked(clear.txn)) { /* Only forks need the header. */
        status = msy_history_record(clear.txn, lsn, &record);
        status = status == MESHSYNC_OK ? msy_control_header(&record, &own->header) : status;
    }
    if (status == MESHSYNC_OK) {
        msy_clear_init(&clear, own->alloc);
        status = msy_clear_covers(&clear, &own->vector, &own->tip, own->lsn, cleared);
        msy_clear_fini(&clear);
    }
    return status == MESHSYNC_E_PROTOCOL || status == MESHSYNC_E_NOT_FOUND
               ? MESHSYNC_E_STORE_CORRUPT
               : status;
}

/* Tries the later CLEAR ops at exactly op->path. The first one almost always matches. */
static meshsync_status clear_at(struct msy_compact_step *at, const struct msy_liveness_op *op,
                                bool *cleared)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    struct msy_store_each row = {.txn = at->replica->txn,
                                 .table = MSY_TABLE_NAMES,
                                 .from = clear_key(key, at->space->number, op)};
    row.prefix = msy_bytes(key, row.from.len - CLEAR_SUFFIX_BYTES);
    while (msy_store_each(&row)) {
        row.status =
            row.key.len == row.from.len
                ? clear_covers(at, msy_get_be64(row.key.data + row.prefix.len), row.value, cleared)
                : MESHSYNC_E_STORE_CORRUPT;
        row.status = row.status == MESHSYNC_OK && *cleared ? MESHSYNC_E_END : row.status;
    }
    return row.status;
}

meshsync_status msy_compact_clear_covers(struct msy_compact_step *at, uint32_t collection,
                                         uint32_t index, bool *cleared)
{
    const meshsync_bytes path = at->own->change.ops[index].path;
    struct msy_liveness_op above = {
        .lsn = at->own->lsn + 1, .collection = collection, .path = msy_bytes(path.data, 0)};
    meshsync_status status = MESHSYNC_OK;
    *cleared = false;
    while (above.path.len < path.len && !*cleared && status == MESHSYNC_OK) {
        const size_t part =
            msy_path_first_bytes(msy_bytes(path.data + above.path.len, path.len - above.path.len));
        above.path.len = part == 0 ? path.len : above.path.len + part;
        status = clear_at(at, &above, cleared);
    }
    return status;
}

/* Gets the first key of the index. Leaves *len unchanged if there is none. */
static meshsync_status clear_first(struct msy_compact_step *at, uint8_t key[MSY_KEY_BYTES_MAX],
                                   size_t *len)
{
    uint8_t prefix[CLEAR_PREFIX_BYTES];
    struct msy_store_each row = {.txn = at->replica->txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(prefix, sizeof prefix)};
    msy_put_be32(prefix, at->space->number);
    prefix[4] = MSY_NAME_ROW_CLEAR;
    while (msy_store_each(&row)) {
        *len = row.key.len;
        memcpy(key, row.key.data, *len);
        row.status = *len >= CLEAR_PATH_AT + 2 + CLEAR_SUFFIX_BYTES ? MESHSYNC_E_END
                                                                    : MESHSYNC_E_STORE_CORRUPT;
    }
    return row.status;
}

meshsync_status msy_compact_clear_any(struct msy_compact_step *at, bool *any)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    const meshsync_status status = clear_first(at, key, &len);
    *any = len > 0;
    return status;
}

meshsync_status msy_compact_clear_take(struct msy_compact_step *at, uint64_t *lsn, uint32_t *index)
{
    uint8_t key[MSY_KEY_BYTES_MAX];
    size_t len = 0;
    const meshsync_status status = clear_first(at, key, &len);
    if (status != MESHSYNC_OK || len == 0) {
        return status == MESHSYNC_OK ? MESHSYNC_E_END : status;
    }
    *lsn = msy_get_be64(key + len - CLEAR_SUFFIX_BYTES);
    *index = msy_get_be32(key + len - 4);
    return msy_store_del(at->replica->txn, MSY_TABLE_NAMES, msy_bytes(key, len));
}
