/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the per-collection compaction watermarks, which are rows of the NAMES table. */
#include "log/compact_collections.h"

#include "log/schema.h"
#include "log/store_version.h"

enum { ROW_PREFIX_BYTES = 5, ROW_KEY_BYTES = ROW_PREFIX_BYTES + 4 };

static meshsync_bytes watermarks_key(uint8_t key[ROW_KEY_BYTES], uint32_t space,
                                     uint32_t collection)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_WATERMARK;
    msy_put_be32(key + ROW_PREFIX_BYTES, collection);
    return msy_bytes(key, ROW_KEY_BYTES);
}

/* Reads a collection's own watermark. Returns E_NOT_FOUND if it has none. */
static meshsync_status watermarks_get(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, struct msy_watermark *watermark)
{
    uint8_t key[ROW_KEY_BYTES];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_has_compacted(txn)
            ? msy_store_get(txn, MSY_TABLE_NAMES, watermarks_key(key, space, collection), &value)
            : MESHSYNC_E_NOT_FOUND;
    return status == MESHSYNC_OK ? msy_watermark_unpack(value, watermark) : status;
}

static meshsync_status watermarks_put(struct msy_store_txn *txn, uint32_t space,
                                      uint32_t collection, const struct msy_watermark *watermark)
{
    uint8_t key[ROW_KEY_BYTES];
    uint8_t value[MSY_WATERMARK_BYTES];
    return msy_store_put(txn, MSY_TABLE_NAMES, watermarks_key(key, space, collection),
                         msy_watermark_pack(watermark, value), MSY_PUT_ANY);
}

meshsync_status msy_watermarks_next(struct msy_store_txn *txn, uint32_t space, uint32_t *collection,
                                    struct msy_watermark *watermark)
{
    uint8_t key[ROW_KEY_BYTES];
    struct msy_store_each row = {.txn = txn,
                                 .table = MSY_TABLE_NAMES,
                                 .prefix = msy_bytes(key, ROW_PREFIX_BYTES),
                                 .from = watermarks_key(key, space, *collection)};
    meshsync_status status = MESHSYNC_E_END;
    if (!msy_store_has_compacted(txn)) {
        return status;
    }
    while (msy_store_each(&row)) {
        status = row.key.len == sizeof key ? msy_watermark_unpack(row.value, watermark)
                                           : MESHSYNC_E_STORE_CORRUPT;
        *collection = status == MESHSYNC_OK ? msy_get_be32(row.key.data + ROW_PREFIX_BYTES) : 0;
        row.status = MESHSYNC_E_END;
    }
    return row.status == MESHSYNC_OK ? status : row.status;
}

static meshsync_status watermarks_lowest(struct msy_store_txn *txn, uint32_t space,
                                         struct msy_watermark *lowest)
{
    struct msy_watermark one = {.lsn = 0};
    meshsync_status status = msy_watermark_read(txn, space, lowest);
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        status = msy_watermarks_next(txn, space, &collection, &one);
        if (status == MESHSYNC_OK) {
            lowest->lsn = one.lsn < lowest->lsn ? one.lsn : lowest->lsn;
            lowest->past = one.past < lowest->past ? one.past : lowest->past;
            lowest->hlc = one.hlc < lowest->hlc ? one.hlc : lowest->hlc;
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_watermarks_read(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                    struct msy_watermark *watermark)
{
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    if (collection == MSY_WATERMARKS_LOWEST) {
        return watermarks_lowest(txn, space, watermark);
    }
    if (collection != MSY_WATERMARKS_HIGHEST) {
        status = watermarks_get(txn, space, collection, watermark);
    }
    if (status == MESHSYNC_E_NOT_FOUND && collection != MSY_WATERMARKS_HIGHEST &&
        collection != MSY_WATERMARKS_SHARED) {
        status = watermarks_get(txn, space, MSY_WATERMARKS_SHARED, watermark);
    }
    return status == MESHSYNC_E_NOT_FOUND ? msy_watermark_read(txn, space, watermark) : status;
}

meshsync_status msy_watermarks_has(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                   bool *has)
{
    struct msy_watermark watermark;
    meshsync_status status = watermarks_get(txn, space, collection, &watermark);
    *has = status == MESHSYNC_OK;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_watermarks_progress(struct msy_store_txn *txn, uint32_t space, uint64_t *moves)
{
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    *moves = 0;
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        *moves += watermark.lsn;
        status = msy_watermarks_next(txn, space, &collection, &watermark);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_watermarks_split(struct msy_store_txn *txn, uint32_t space, uint32_t collection)
{
    struct msy_watermark watermark;
    bool has = false;
    meshsync_status status = msy_watermarks_has(txn, space, collection, &has);
    if (status != MESHSYNC_OK || has) {
        return status;
    }
    status = msy_watermarks_read(txn, space, MSY_WATERMARKS_SHARED, &watermark);
    if (status == MESHSYNC_OK) {
        status = msy_log_need(txn, MSY_NEED_COMPACTED);
    }
    if (status == MESHSYNC_OK) {
        status = watermarks_put(txn, space, MSY_WATERMARKS_SHARED, &watermark);
    }
    return status == MESHSYNC_OK ? watermarks_put(txn, space, collection, &watermark) : status;
}

static void watermarks_raise_to(struct msy_watermark *watermark, const struct msy_watermark *to)
{
    watermark->lsn = to->lsn > watermark->lsn ? to->lsn : watermark->lsn;
    watermark->past = to->past > watermark->past ? to->past : watermark->past;
    watermark->hlc = to->hlc > watermark->hlc ? to->hlc : watermark->hlc;
}

meshsync_status msy_watermarks_advance(struct msy_store_txn *txn, uint32_t space,
                                       uint32_t collection, const struct msy_watermark *watermark)
{
    struct msy_watermark highest;
    bool has = false;
    meshsync_status status = msy_watermarks_has(txn, space, collection, &has);
    if (status == MESHSYNC_OK && has) {
        status = watermarks_put(txn, space, collection, watermark);
    }
    if (status == MESHSYNC_OK) {
        status = msy_watermark_read(txn, space, &highest);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    watermarks_raise_to(&highest, watermark);
    return msy_watermark_write(txn, space, &highest);
}

meshsync_status msy_watermarks_raise(struct msy_store_txn *txn, uint32_t space, uint64_t past,
                                     uint64_t hlc)
{
    const struct msy_watermark to = {.past = past, .hlc = hlc};
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    if (status == MESHSYNC_OK) {
        watermark.past = past;
        watermark.hlc = hlc;
        status = msy_watermark_write(txn, space, &watermark);
    }
    for (uint32_t collection = 0; status == MESHSYNC_OK; collection++) {
        status = msy_watermarks_next(txn, space, &collection, &watermark);
        if (status == MESHSYNC_OK) {
            watermarks_raise_to(&watermark, &to);
            status = watermarks_put(txn, space, collection, &watermark);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
