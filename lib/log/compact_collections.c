/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the per-collection compaction watermarks, which are rows of the NAMES table. */
#include "log/compact_collections.h"

#include "log/excluded.h"
#include "log/schema.h"

enum { ROW_PREFIX_BYTES = 5, ROW_KEY_BYTES = ROW_PREFIX_BYTES + 4 };

static meshsync_bytes watermarks_key(uint8_t key[ROW_KEY_BYTES], uint32_t space,
                                     uint32_t collection)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_FLOOR;
    msy_put_be32(key + ROW_PREFIX_BYTES, collection);
    return msy_bytes(key, ROW_KEY_BYTES);
}

/* Reads a collection's own watermark. Returns E_NOT_FOUND if it has none. */
static meshsync_status watermarks_get(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, struct msy_floor *watermark)
{
    uint8_t key[ROW_KEY_BYTES];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_forgot(txn)
            ? msy_store_get(txn, MSY_TABLE_NAMES, watermarks_key(key, space, collection), &value)
            : MESHSYNC_E_NOT_FOUND;
    return status == MESHSYNC_OK ? msy_floor_unpack(value, watermark) : status;
}

static meshsync_status watermarks_put(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, const struct msy_floor *watermark)
{
    uint8_t key[ROW_KEY_BYTES];
    uint8_t value[MSY_FLOOR_BYTES];
    return msy_store_put(txn, MSY_TABLE_NAMES, watermarks_key(key, space, collection),
                         msy_floor_pack(watermark, value), MSY_PUT_ANY);
}

meshsync_status msy_floors_next(struct msy_store_txn *txn, uint32_t space, uint32_t *collection,
                                struct msy_floor *watermark)
{
    uint8_t key[ROW_KEY_BYTES];
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(key, ROW_PREFIX_BYTES),
                                 .from = watermarks_key(key, space, *collection)};
    meshsync_status status = MESHSYNC_E_END;
    if (!msy_store_forgot(txn)) {
        return status;
    }
    while (msy_store_each(&row)) {
        status = row.key.len == sizeof key ? msy_floor_unpack(row.value, watermark)
                                           : MESHSYNC_E_STORE_CORRUPT;
        *collection = status == MESHSYNC_OK ? msy_get_be32(row.key.data + ROW_PREFIX_BYTES) : 0;
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK ? status : row.status;
}

static meshsync_status watermarks_lowest(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_floor *lowest)
{
    struct msy_floor one = {.lsn = 0};
    meshsync_status status = msy_floor_read(txn, space, lowest);
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        status = msy_floors_next(txn, space, &collection, &one);
        if (status == MESHSYNC_OK) {
            lowest->lsn = one.lsn < lowest->lsn ? one.lsn : lowest->lsn;
            lowest->past = one.past < lowest->past ? one.past : lowest->past;
            lowest->hlc = one.hlc < lowest->hlc ? one.hlc : lowest->hlc;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_floors_read(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                struct msy_floor *watermark)
{
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    if (collection == MSY_FLOORS_ANY) {
        return watermarks_lowest(txn, space, watermark);
    }
    if (collection != MSY_FLOORS_ALL) {
        status = watermarks_get(txn, space, collection, watermark);
    }
    if (status == MESHSYNC_E_NOT_FOUND && collection != MSY_FLOORS_ALL &&
        collection != MSY_FLOORS_OTHERS) {
        status = watermarks_get(txn, space, MSY_FLOORS_OTHERS, watermark);
    }
    return status == MESHSYNC_E_NOT_FOUND ? msy_floor_read(txn, space, watermark) : status;
}

meshsync_status msy_floors_has(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               bool *has)
{
    struct msy_floor watermark;
    meshsync_status status = watermarks_get(txn, space, collection, &watermark);
    *has = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_floors_moves(struct msy_store_txn *txn, uint32_t space, uint64_t *moves)
{
    struct msy_floor watermark = {.lsn = 0};
    meshsync_status status = msy_floor_read(txn, space, &watermark);
    *moves = 0;
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        *moves += watermark.lsn;
        status = msy_floors_next(txn, space, &collection, &watermark);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_floors_divide(struct msy_store_txn *txn, uint32_t space, uint32_t collection)
{
    struct msy_floor watermark;
    bool has = false;
    meshsync_status status = msy_floors_has(txn, space, collection, &has);
    if (status != MESHSYNC_OK || has) {
        return status;
    }
    status = msy_floors_read(txn, space, MSY_FLOORS_OTHERS, &watermark);
    if (status == MESHSYNC_OK) {
        status = msy_log_need(txn, MSY_NEED_FORGOTTEN | MSY_NEED_FLOORS);
    }
    if (status == MESHSYNC_OK) {
        status = watermarks_put(txn, space, MSY_FLOORS_OTHERS, &watermark);
    }
    return status == MESHSYNC_OK ? watermarks_put(txn, space, collection, &watermark) : status;
}

static void watermarks_raise_to(struct msy_floor *watermark, const struct msy_floor *to)
{
    watermark->lsn = to->lsn > watermark->lsn ? to->lsn : watermark->lsn;
    watermark->past = to->past > watermark->past ? to->past : watermark->past;
    watermark->hlc = to->hlc > watermark->hlc ? to->hlc : watermark->hlc;
}

meshsync_status msy_floors_move(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                const struct msy_floor *watermark)
{
    struct msy_floor highest;
    bool has = false;
    meshsync_status status = msy_floors_has(txn, space, collection, &has);
    if (status == MESHSYNC_OK && has) {
        status = watermarks_put(txn, space, collection, watermark);
    }
    if (status == MESHSYNC_OK) {
        status = msy_floor_read(txn, space, &highest);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    watermarks_raise_to(&highest, watermark);
    return msy_floor_write(txn, space, &highest);
}

meshsync_status msy_floors_raise(struct msy_store_txn *txn, uint32_t space, uint64_t past,
                                 uint64_t hlc)
{
    const struct msy_floor to = {.past = past, .hlc = hlc};
    struct msy_floor watermark = {.lsn = 0};
    meshsync_status status = msy_floor_read(txn, space, &watermark);
    if (status == MESHSYNC_OK) {
        watermark.past = past;
        watermark.hlc = hlc;
        status = msy_floor_write(txn, space, &watermark);
    }
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        status = msy_floors_next(txn, space, &collection, &watermark);
        if (status == MESHSYNC_OK) {
            watermarks_raise_to(&watermark, &to);
            status = watermarks_put(txn, space, collection, &watermark);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
