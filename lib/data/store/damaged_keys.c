/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps a damaged key from hiding rows. A binary search that such a key has misled ends next to it,
 * and so does a search for the original key. It is thus enough to verify the rows on both sides of
 * the place where a search ends, and the rows that a cursor passes.
 */
#include "base/buf.h"
#include "store/store_ops.h"

/* For a shorter value, the checksum costs no more than the fingerprint. */
enum { KEYS_CRC_BYTES = 4, KEYS_CACHED_BYTES_MIN = 256 };

bool msy_store_key_is_intact(struct msy_store_txn *txn, enum msy_table table,
                             const struct msy_store_row *row)
{
    /* A damaged log record waits for a peer's copy, and must not block its neighbours meanwhile. */
    if (!msy_store_checks_keys(txn, table) || table == MSY_TABLE_LOG) {
        return true;
    }
    if (row->value.len < KEYS_CRC_BYTES) {
        return false;
    }
    const bool is_leaf = table == MSY_TABLE_STATE;
    const size_t len = row->value.len - KEYS_CRC_BYTES;
    const uint8_t *content = row->value.data + (is_leaf ? KEYS_CRC_BYTES : 0);
    const uint32_t stored = msy_get_be32(row->value.data + (is_leaf ? 0 : len));
    const uint32_t of_key = msy_crc32c(0, row->key.data, row->key.len);
    if (len < KEYS_CACHED_BYTES_MIN) {
        return msy_crc32c(of_key, content, len) == stored;
    }
    _Atomic uint64_t *known = &txn->store->intact[of_key % MSY_STORE_INTACT_KEYS];
    const uint64_t fingerprint = (uint64_t)of_key << 32 | stored;
    if (fingerprint == 0 || atomic_load_explicit(known, memory_order_relaxed) != fingerprint) {
        if (msy_crc32c(of_key, content, len) != stored) {
            return false;
        }
        atomic_store_explicit(known, fingerprint, memory_order_relaxed);
    }
    return true;
}
