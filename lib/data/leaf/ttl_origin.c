/* SPDX-License-Identifier: Apache-2.0 */
/* Stores runs and spans as rows of the NAMES table (docs/internals/storage.md). */
#include "leaf/ttl_origin.h"

#include "leaf/control.h"
#include "log/log.h"

enum { RUN_KEY_BYTES = 5 + MESHSYNC_NAME_BYTES_MAX, RUN_ROW_BYTES = 20 };
enum { SPAN_PREFIX_BYTES = 13, SPAN_KEY_BYTES = SPAN_PREFIX_BYTES + 4, SPAN_ROW_BYTES = 12 };

static meshsync_status origin_absent_is_ok(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* ---- Runs ---- */

static meshsync_bytes origin_run_key(uint8_t key[RUN_KEY_BYTES], uint32_t space,
                                     meshsync_bytes name)
{
    const size_t len = name.len < MESHSYNC_NAME_BYTES_MAX ? name.len : MESHSYNC_NAME_BYTES_MAX;
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_UNTIMED;
    if (len > 0) {
        memcpy(key + 5, name.data, len);
    }
    return msy_bytes(key, 5 + len);
}

meshsync_status msy_origin_run_get(struct msy_store_txn *txn, uint32_t space,
                                   meshsync_bytes collection, struct msy_origin_run *run)
{
    uint8_t key[RUN_KEY_BYTES];
    meshsync_bytes row;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, origin_run_key(key, space, collection), &row);
    *run = (struct msy_origin_run){.last_hlc = 0};
    if (status == MESHSYNC_OK && row.len == RUN_ROW_BYTES) {
        *run = (struct msy_origin_run){msy_get_be64(row.data), msy_get_be64(row.data + 8),
                                       msy_get_be32(row.data + 16)};
    }
    return origin_absent_is_ok(status);
}

meshsync_status msy_origin_run_put(struct msy_store_txn *txn, uint32_t space,
                                   meshsync_bytes collection, const struct msy_origin_run *run)
{
    uint8_t bytes[RUN_KEY_BYTES], row[RUN_ROW_BYTES];
    const meshsync_bytes key = origin_run_key(bytes, space, collection);
    if (run == NULL) {
        return msy_store_del(txn, MSY_TABLE_NAMES, key);
    }
    msy_put_be64(row, run->first_hlc);
    msy_put_be64(row + 8, run->last_hlc);
    msy_put_be32(row + 16, run->queued);
    return msy_store_put(txn, MSY_TABLE_NAMES, key, msy_bytes(row, sizeof row), MSY_PUT_ANY);
}

/* ---- Spans ---- */

struct origin_span {
    uint32_t first, end;
    uint64_t origin;
};

static meshsync_bytes origin_span_key(uint8_t key[SPAN_KEY_BYTES], uint32_t space, uint64_t lsn,
                                      uint32_t end)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_ORIGIN;
    msy_put_be64(key + 5, lsn);
    msy_put_be32(key + SPAN_PREFIX_BYTES, end);
    return msy_bytes(key, SPAN_KEY_BYTES);
}

meshsync_status msy_origin_span_put(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    uint32_t first, uint32_t end, uint64_t origin)
{
    uint8_t key[SPAN_KEY_BYTES], row[SPAN_ROW_BYTES];
    msy_put_be32(row, first);
    msy_put_be64(row + 4, origin);
    return msy_store_put(txn, MSY_TABLE_NAMES, origin_span_key(key, space, lsn, end),
                         msy_bytes(row, sizeof row), MSY_PUT_ANY);
}

/* Gets the first span that ends after op `index`, or E_END. A damaged one lets no op expire. */
static meshsync_status origin_span_from(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                        uint32_t index, struct origin_span *span)
{
    uint8_t from[SPAN_KEY_BYTES];
    struct msy_store_iter *iter = NULL;
    meshsync_bytes key = {NULL, 0}, row = {NULL, 0};
    meshsync_status status = msy_store_iter_open(txn, MSY_TABLE_NAMES, &iter);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_seek(iter, origin_span_key(from, space, lsn, index + 1), &key, &row);
    if (key.len == SPAN_KEY_BYTES && memcmp(key.data, from, SPAN_PREFIX_BYTES) == 0) {
        const bool is_whole = status == MESHSYNC_OK && row.len == SPAN_ROW_BYTES;
        *span = (struct origin_span){is_whole ? msy_get_be32(row.data) : index,
                                     msy_get_be32(key.data + SPAN_PREFIX_BYTES),
                                     is_whole ? msy_get_be64(row.data + 4) : MSY_ORIGIN_NEVER};
        status = status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    } else if (status == MESHSYNC_OK) {
        status = MESHSYNC_E_END;
    }
    msy_store_iter_close(iter);
    return status;
}

meshsync_status msy_origin_spans_copy(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                      uint32_t to_space, uint64_t to_lsn)
{
    struct origin_span span = {.end = 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && span.end < UINT32_MAX &&
           (status = origin_span_from(txn, space, lsn, span.end, &span)) == MESHSYNC_OK) {
        status = msy_origin_span_put(txn, to_space, to_lsn, span.first, span.end, span.origin);
    }
    return status == MESHSYNC_E_STORE_CORRUPT
               ? msy_origin_span_put(txn, to_space, to_lsn, span.end, UINT32_MAX, MSY_ORIGIN_NEVER)
           : status == MESHSYNC_E_END ? MESHSYNC_OK
                                      : status;
}

meshsync_status msy_origin_spans_drop(struct msy_store_txn *txn, uint32_t space, uint64_t lsn)
{
    uint8_t key[SPAN_KEY_BYTES];
    struct origin_span span = {.end = 0};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = origin_span_from(txn, space, lsn, 0, &span)) == MESHSYNC_OK) {
        status = msy_store_del(txn, MSY_TABLE_NAMES, origin_span_key(key, space, lsn, span.end));
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : origin_absent_is_ok(status);
}

meshsync_status msy_origin_of(struct msy_store_txn *txn, uint32_t space,
                              struct msy_origin_change *cache, uint64_t lsn, uint32_t index,
                              uint64_t *origin)
{
    struct origin_span span = {.end = 0};
    meshsync_status status = MESHSYNC_OK;
    *origin = MSY_ORIGIN_NEVER;
    if (lsn != cache->lsn) {
        struct msy_record record;
        uint64_t hlc = MSY_ORIGIN_NEVER;
        status = msy_history_record_head(txn, lsn, &record);
        if (status == MESHSYNC_OK && (record.flags & MSY_RECORD_LOCAL) != 0) {
            status = msy_control_timestamp(txn, lsn, &hlc);
        }
        *cache = (struct msy_origin_change){status == MESHSYNC_OK ? lsn : 0, hlc};
    }
    if (status != MESHSYNC_OK || cache->hlc == MSY_ORIGIN_NEVER) {
        return origin_absent_is_ok(status);
    }
    status = origin_span_from(txn, space, lsn, index, &span);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return origin_absent_is_ok(status);
    }
    *origin = status == MESHSYNC_OK && span.first <= index ? span.origin : cache->hlc;
    return MESHSYNC_OK;
}
