/* SPDX-License-Identifier: Apache-2.0 */
/* Verifies the checksum of a log record in slices. Declared in log/history.h. */
#include "log/log.h"

/* The disk reads this far ahead of the checksum, also between two steps. */
enum { SLICES_AHEAD_BYTES = 4 * MSY_RECORD_SLICE_BYTES };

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
