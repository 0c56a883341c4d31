/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and verifies a log record in parts. Declared in log/history.h. */
#include "log/log.h"

#include "wire/change.h"

/* The disk reads this far ahead of the checksum, also between two steps. */
enum { SLICES_AHEAD_BYTES = 4 * MSY_RECORD_SLICE_BYTES };

/* This much of a record is in its first encrypted page. Up to twice as much is read whole. */
enum { SLICES_HEAD_BYTES = 4000 };

/* For bulk rows, the processor reads a few rows ahead, and the disk a slice at each stride. */
enum { SLICES_CACHE_BYTES = 512, SLICES_STRIDE_BYTES = 64 << 10 };

static size_t slices_min(size_t a, size_t b)
{
    return a < b ? a : b;
}

meshsync_status msy_history_record_slice(struct msy_store_txn *txn, uint64_t lsn,
                                         struct msy_record_check *check, struct msy_record *record)
{
    const meshsync_status status = msy_history_record_raw(txn, lsn, record);
    if (status != MESHSYNC_OK || msy_record_is_stub(record)) {
        *check = (struct msy_record_check){.began = true};
        return status;
    }
    const uint8_t *data = record->all.data;
    const size_t len = record->all.len - MSY_RECORD_CRC_BYTES;
    const uint32_t expected = msy_get_be32(data + len);
    check->began = false;
    if (check->lsn != lsn || check->len != len || check->expected != expected) {
        *check = (struct msy_record_check){.lsn = lsn,
                                           .len = len,
                                           .left = msy_record_has_checksum(record) ? len : 0,
                                           .expected = expected,
                                           .crc = msy_record_crc(lsn, data, 0),
                                           .began = true};
    }
    if (check->left == 0) {
        return MESHSYNC_OK;
    }
    const size_t at = len - check->left;
    const size_t bytes = slices_min(check->left, MSY_RECORD_SLICE_BYTES);
    const size_t fetched = at == 0 ? 0 : slices_min(at + SLICES_AHEAD_BYTES, len);
    msy_store_prefetch(
        msy_bytes(data + fetched, slices_min(at + bytes + SLICES_AHEAD_BYTES, len) - fetched));
    check->crc = msy_crc32c(check->crc, data + at, bytes);
    check->left -= bytes;
    if (check->left > 0 || check->crc == expected) {
        return check->left > 0 ? MESHSYNC_E_BUSY : MESHSYNC_OK;
    }
    check->lsn = 0;
    return msy_store_suspect(txn, lsn, MESHSYNC_E_STORE_CORRUPT);
}

static meshsync_status slices_get(struct msy_store_txn *txn, uint64_t lsn,
                                  struct msy_store_range *range, meshsync_bytes *bytes)
{
    uint8_t key[8];
    return msy_store_suspect(
        txn, lsn, msy_store_get_range(txn, MSY_TABLE_LOG, msy_key_log(key, lsn), range, bytes));
}

/* Reads a record, or only the start of a long one in an encrypted store. In that case it sets
 * *change_len, cuts record->change short, and leaves the trailer empty. */
static meshsync_status slices_start(struct msy_store_txn *txn, uint64_t lsn,
                                    struct msy_record *record, size_t *change_len)
{
    struct msy_store_range range = {.len = SLICES_HEAD_BYTES};
    meshsync_bytes start = {NULL, 0};
    const meshsync_status status =
        msy_store_decrypts(txn) ? slices_get(txn, lsn, &range, &start) : MESHSYNC_E_NOT_FOUND;
    *change_len = 0;
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? msy_history_record_raw(txn, lsn, record) : status;
    }
    if (start.len == range.total) {
        return msy_store_suspect(txn, lsn, msy_record_read(start, record));
    }
    const size_t len = msy_get_be32(start.data + MSY_RECORD_HEAD_BYTES - 4);
    if (len < 2 * (size_t)SLICES_HEAD_BYTES || start.data[0] != MSY_RECORD_VERSION ||
        len > range.total - MSY_RECORD_HEAD_BYTES - MSY_RECORD_CRC_BYTES) {
        return msy_history_record_raw(txn, lsn, record);
    }
    *record = (struct msy_record){
        .all = {start.data, range.total},
        .flags = start.data[1],
        .space = msy_get_be32(start.data + 2),
        .hash = start.data + 6,
        .change = {start.data + MSY_RECORD_HEAD_BYTES, start.len - MSY_RECORD_HEAD_BYTES}};
    *change_len = len;
    return MESHSYNC_OK;
}

static __attribute__((noinline)) bool slices_has_header(meshsync_bytes change)
{
    struct msy_change_header header;
    meshsync_bytes ignored;
    const uint8_t *signature = NULL;
    return msy_change_parse_header(change, &header, &ignored, &signature, &ignored) == MESHSYNC_OK;
}

meshsync_status msy_history_record_head(struct msy_store_txn *txn, uint64_t lsn,
                                        struct msy_record *record)
{
    size_t change_len = 0;
    const meshsync_status status = slices_start(txn, lsn, record, &change_len);
    return change_len == 0 || slices_has_header(record->change)
               ? status
               : msy_history_record_raw(txn, lsn, record);
}

/* Skips whole blocks of varints, in a loop that compilers vectorize. */
static void slices_skip_varints(struct msy_cursor *cursor, uint32_t count)
{
    enum { BLOCK_BYTES = 128 };
    while (count > BLOCK_BYTES && msy_cursor_left(cursor) >= BLOCK_BYTES) {
        uint8_t ends = 0;
        for (size_t i = 0; i < BLOCK_BYTES; i++) {
            ends = (uint8_t)(ends + (cursor->at[i] < 0x80));
        }
        count -= ends;
        cursor->at += BLOCK_BYTES;
    }
    while (count > 0 && msy_cursor_left(cursor) > 0) {
        count -= *cursor->at++ < 0x80;
    }
}

meshsync_status msy_history_previous(struct msy_store_txn *txn, uint64_t lsn, uint32_t index,
                                     uint64_t *previous)
{
    struct msy_record record;
    struct msy_cursor cursor;
    size_t change_len = 0;
    meshsync_status status = slices_start(txn, lsn, &record, &change_len);
    *previous = lsn;
    if (change_len > 0) {
        uint8_t longest[MSY_VARINT_BYTES_MAX];
        struct msy_store_range range = {.at = MSY_RECORD_HEAD_BYTES + change_len,
                                        .len = ((size_t)index + 1) * msy_put_varint(longest, lsn)};
        status = slices_get(txn, lsn, &range, &record.trailer);
    } else if (status == MESHSYNC_OK && record.all.len <= SLICES_HEAD_BYTES &&
               !msy_record_checksum_ok(&record, lsn)) {
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    msy_cursor_init(&cursor, record.trailer);
    slices_skip_varints(&cursor, index);
    if (!msy_cursor_varint(&cursor, previous)) {
        *previous = lsn;
    }
    return MESHSYNC_OK;
}

/* Like msy_record_payload_at(), for a record whose trailer has not been read. */
static meshsync_status slices_payload_at(struct msy_store_txn *txn, uint64_t lsn,
                                         const struct msy_record *record, uint32_t index,
                                         uint32_t *at)
{
    const size_t back = MSY_RECORD_CRC_BYTES + 4 * ((size_t)index + 1);
    struct msy_store_range range = {
        .at = back < record->all.len ? record->all.len - back : SIZE_MAX, .len = 4};
    meshsync_bytes bytes;
    const meshsync_status status = slices_get(txn, lsn, &range, &bytes);
    *at = bytes.len == 4 ? msy_get_be32(bytes.data) : UINT32_MAX;
    return status;
}

/* Finds the change of a payload, and corrects *at if the record lists offsets. Otherwise sets
 * found->lsn, because the result then serves all payloads of the change. */
static meshsync_status slices_find(struct msy_store_txn *txn, uint64_t lsn, uint32_t index,
                                   uint32_t *at, struct msy_store_recent *found)
{
    struct msy_record record;
    found->lsn = 0;
    const meshsync_status status = slices_start(txn, lsn, &record, &found->change_len);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const bool listed = (record.flags & MSY_RECORD_OFFSETS) != 0;
    found->lsn = listed ? 0 : lsn;
    found->change = record.change;
    if (found->change_len == 0) {
        *at = msy_record_payload_at(&record, index, *at);
        found->change_len = record.change.len;
        return MESHSYNC_OK;
    }
    return listed ? slices_payload_at(txn, lsn, &record, index, at) : MESHSYNC_OK;
}

/* A scan reads the rows of a change in order. The rule needs no state, so it also serves a scan
 * that alternates between changes, and few random reads meet it. */
static void slices_look_ahead(struct msy_store_txn *txn, meshsync_bytes change, size_t at)
{
    const size_t left = change.len - at;
    if (left > SLICES_CACHE_BYTES + 64) {
        __builtin_prefetch(change.data + at + SLICES_CACHE_BYTES);
        __builtin_prefetch(change.data + at + SLICES_CACHE_BYTES + 64);
    }
    if (at % SLICES_STRIDE_BYTES < SLICES_CACHE_BYTES) {
        msy_store_prefetch_cold(
            txn, msy_bytes(change.data + at, slices_min(left, MSY_RECORD_SLICE_BYTES)));
    }
}

meshsync_status msy_history_payload(struct msy_store_txn *txn, uint64_t lsn, uint32_t index,
                                    uint32_t leaf_at, uint32_t len, meshsync_bytes *payload)
{
    const bool bulk = len <= MSY_LEAF_INLINE_BYTES_MAX;
    struct msy_store_recent once = {.lsn = 0};
    struct msy_store_recent *found = bulk ? msy_store_recent(txn) : NULL;
    uint32_t at = leaf_at;
    found = found != NULL ? found : &once;
    if (found->lsn != lsn || lsn == 0) {
        const meshsync_status status = slices_find(txn, lsn, index, &at, found);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
    }
    if ((size_t)at + len <= found->change.len) {
        *payload = msy_bytes(found->change.data + at, len);
        if (bulk) {
            slices_look_ahead(txn, found->change, at);
        }
        return MESHSYNC_OK;
    }
    struct msy_store_range range = {.at = MSY_RECORD_HEAD_BYTES + (size_t)at, .len = len};
    return (size_t)at + len <= found->change_len
               ? slices_get(txn, lsn, &range, payload)
               : msy_store_suspect(txn, lsn, MESHSYNC_E_STORE_CORRUPT);
}
