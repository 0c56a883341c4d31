/* SPDX-License-Identifier: Apache-2.0 */
#include "log/compact_collections.h"

#include "log/excluded.h"
#include "log/schema.h"

enum { FLOORS_PREFIX_BYTES = 5, FLOORS_KEY_BYTES = FLOORS_PREFIX_BYTES + 4 };

static meshsync_bytes floors_key(uint8_t key[FLOORS_KEY_BYTES], uint32_t space, uint32_t collection)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_FLOOR;
    msy_put_be32(key + FLOORS_PREFIX_BYTES, collection);
    return msy_bytes(key, FLOORS_KEY_BYTES);
}

/* E_NOT_FOUND. */
static meshsync_status floors_get(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                  struct msy_floor *floor)
{
    uint8_t key[FLOORS_KEY_BYTES];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_forgot(txn)
            ? msy_store_get(txn, MSY_TABLE_NAMES, floors_key(key, space, collection), &value)
            : MESHSYNC_E_NOT_FOUND;
    return status == MESHSYNC_OK ? msy_floor_unpack(value, floor) : status;
}

static meshsync_status floors_put(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                  const struct msy_floor *floor)
{
    uint8_t key[FLOORS_KEY_BYTES];
    uint8_t value[MSY_FLOOR_BYTES];
    return msy_store_put(txn, MSY_TABLE_NAMES, floors_key(key, space, collection),
                         msy_floor_pack(floor, value), MSY_PUT_ANY);
}

meshsync_status msy_floors_next(struct msy_store_txn *txn, uint32_t space, uint32_t *collection,
                                struct msy_floor *floor)
{
    uint8_t key[FLOORS_KEY_BYTES];
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(key, FLOORS_PREFIX_BYTES),
                                 .from = floors_key(key, space, *collection)};
    meshsync_status status = MESHSYNC_E_END;
    if (!msy_store_forgot(txn)) {
        return status;
    }
    while (msy_store_each(&row)) {
        status = row.key.len == sizeof key ? msy_floor_unpack(row.value, floor)
                                           : MESHSYNC_E_STORE_CORRUPT;
        *collection = status == MESHSYNC_OK ? msy_get_be32(row.key.data + FLOORS_PREFIX_BYTES) : 0;
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK ? status : row.status;
}

static meshsync_status floors_lowest(struct msy_store_txn *txn, uint32_t space,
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
                                struct msy_floor *floor)
{
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    if (collection == MSY_FLOORS_ANY) {
        return floors_lowest(txn, space, floor);
    }
    if (collection != MSY_FLOORS_ALL) {
        status = floors_get(txn, space, collection, floor);
    }
    if (status == MESHSYNC_E_NOT_FOUND && collection != MSY_FLOORS_ALL &&
        collection != MSY_FLOORS_OTHERS) {
        status = floors_get(txn, space, MSY_FLOORS_OTHERS, floor);
    }
    return status == MESHSYNC_E_NOT_FOUND ? msy_floor_read(txn, space, floor) : status;
}

meshsync_status msy_floors_has(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               bool *has)
{
    struct msy_floor floor;
    meshsync_status status = floors_get(txn, space, collection, &floor);
    *has = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_floors_moves(struct msy_store_txn *txn, uint32_t space, uint64_t *moves)
{
    struct msy_floor floor = {.lsn = 0};
    meshsync_status status = msy_floor_read(txn, space, &floor);
    *moves = 0;
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        *moves += floor.lsn;
        status = msy_floors_next(txn, space, &collection, &floor);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_floors_divide(struct msy_store_txn *txn, uint32_t space, uint32_t collection)
{
    struct msy_floor floor;
    bool has = false;
    meshsync_status status = msy_floors_has(txn, space, collection, &has);
    if (status != MESHSYNC_OK || has) {
        return status;
    }
    status = msy_floors_read(txn, space, MSY_FLOORS_OTHERS, &floor);
    if (status == MESHSYNC_OK) {
        status = msy_log_need(txn, MSY_NEED_FORGOTTEN | MSY_NEED_FLOORS);
    }
    if (status == MESHSYNC_OK) {
        status = floors_put(txn, space, MSY_FLOORS_OTHERS, &floor);
    }
    return status == MESHSYNC_OK ? floors_put(txn, space, collection, &floor) : status;
}

static void floors_lift(struct msy_floor *floor, const struct msy_floor *to)
{
    floor->lsn = to->lsn > floor->lsn ? to->lsn : floor->lsn;
    floor->past = to->past > floor->past ? to->past : floor->past;
    floor->hlc = to->hlc > floor->hlc ? to->hlc : floor->hlc;
}

meshsync_status msy_floors_move(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                const struct msy_floor *floor)
{
    struct msy_floor highest;
    bool has = false;
    meshsync_status status = msy_floors_has(txn, space, collection, &has);
    if (status == MESHSYNC_OK && has) {
        status = floors_put(txn, space, collection, floor);
    }
    if (status == MESHSYNC_OK) {
        status = msy_floor_read(txn, space, &highest);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    floors_lift(&highest, floor);
    return msy_floor_write(txn, space, &highest);
}

meshsync_status msy_floors_raise(struct msy_store_txn *txn, uint32_t space, uint64_t past,
                                 uint64_t hlc)
{
    const struct msy_floor to = {.past = past, .hlc = hlc};
    struct msy_floor floor = {.lsn = 0};
    meshsync_status status = msy_floor_read(txn, space, &floor);
    if (status == MESHSYNC_OK) {
        floor.past = past;
        floor.hlc = hlc;
        status = msy_floor_write(txn, space, &floor);
    }
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        status = msy_floors_next(txn, space, &collection, &floor);
        if (status == MESHSYNC_OK) {
            floors_lift(&floor, &to);
            status = floors_put(txn, space, collection, &floor);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
