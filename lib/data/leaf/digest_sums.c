/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the DIGEST table, which holds each collection's LtHash sum and the deltas that
 * have not been applied to that sum yet. */
#include "leaf/digest_sums.h"

enum { SUMS_KEY_BYTES = 8, SUMS_DELTAS_ROW = 1, SUMS_COUNT_BYTES = 8 };
enum { SUMS_DELTAS_BYTES_MAX = SUMS_COUNT_BYTES + MSY_SUMS_DELTAS_MAX * MSY_SUMS_DELTA_BYTES };

void msy_sums_counter_key(meshsync_bytes state, const struct msy_leaf *leaf, uint8_t key[32])
{
    uint8_t numbers[24];
    msy_put_be64(numbers, leaf->plus);
    msy_put_be64(numbers + 8, leaf->minus);
    const meshsync_bytes totals[] = {
        msy_key_name("counter"), msy_bytes(numbers, 16),
        msy_bytes(state.data + MSY_STATE_PREFIX_BYTES, state.len - MSY_STATE_PREFIX_BYTES)};
    msy_hash(key, 32, totals, 3);
    for (uint32_t i = 0; i < leaf->resets_count; i++) {
        const struct msy_leaf_reset *reset = &leaf->resets[i];
        uint8_t before[32];
        memcpy(before, key, sizeof before);
        msy_put_be64(numbers, reset->seq);
        msy_put_be64(numbers + 8, reset->plus);
        msy_put_be64(numbers + 16, reset->minus);
        const meshsync_bytes parts[] = {msy_key_name("reset"), msy_bytes(before, sizeof before),
                                        msy_bytes(reset->actor.id, sizeof reset->actor.id),
                                        msy_bytes(numbers, sizeof numbers)};
        msy_hash(key, 32, parts, 4);
    }
}

void msy_sums_add_counter(struct msy_lthash *sum, meshsync_bytes state, const struct msy_leaf *leaf)
{
    static const uint8_t nonce[12];
    uint8_t key[32];
    msy_sums_counter_key(state, leaf, key);
    msy_lthash_add(sum, key, nonce);
}

static meshsync_bytes sums_deltas_key(uint8_t key[SUMS_KEY_BYTES + 1], uint32_t space,
                                      uint32_t collection)
{
    (void)msy_key_digest(key, space, collection);
    key[SUMS_KEY_BYTES] = SUMS_DELTAS_ROW;
    return msy_bytes(key, SUMS_KEY_BYTES + 1);
}

/* Reads the row of pending deltas and validates its length. */
static meshsync_status sums_get_deltas(struct msy_store_txn *txn, uint32_t space,
                                       uint32_t collection, meshsync_bytes *value)
{
    uint8_t key[SUMS_KEY_BYTES + 1];
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_DIGEST, sums_deltas_key(key, space, collection), value);
    if (status == MESHSYNC_OK &&
        (value->len <= SUMS_COUNT_BYTES || value->len > SUMS_DELTAS_BYTES_MAX ||
         (value->len - SUMS_COUNT_BYTES) % MSY_SUMS_DELTA_BYTES != 0)) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    return status;
}

static meshsync_status sums_get_base(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                     meshsync_bytes *value)
{
    uint8_t key[SUMS_KEY_BYTES];
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_DIGEST, msy_key_digest(key, space, collection), value);
    return status == MESHSYNC_OK && value->len != SUMS_COUNT_BYTES + MSY_LTHASH_BYTES
               ? MESHSYNC_E_STORE_CORRUPT
               : status;
}

meshsync_status msy_sums_count(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               uint64_t *entries, uint32_t *deltas_count)
{
    meshsync_bytes value;
    *entries = 0;
    *deltas_count = 0;
    meshsync_status status = sums_get_deltas(txn, space, collection, &value);
    if (status == MESHSYNC_OK) {
        *deltas_count = (uint32_t)((value.len - SUMS_COUNT_BYTES) / MSY_SUMS_DELTA_BYTES);
    } else if (status == MESHSYNC_E_NOT_FOUND) {
        status = sums_get_base(txn, space, collection, &value);
    }
    if (status == MESHSYNC_OK) {
        *entries = msy_get_be64(value.data);
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_sums_read(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                              uint64_t *entries, struct msy_lthash *sum)
{
    meshsync_bytes value;
    *entries = 0;
    memset(sum, 0, sizeof *sum);
    meshsync_status whole = sums_get_base(txn, space, collection, &value);
    if (whole == MESHSYNC_OK) {
        *entries = msy_get_be64(value.data);
        memcpy(sum->sums, value.data + SUMS_COUNT_BYTES, MSY_LTHASH_BYTES);
    } else if (whole != MESHSYNC_E_NOT_FOUND) {
        return whole;
    }
    meshsync_status status = sums_get_deltas(txn, space, collection, &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? whole : status;
    }
    *entries = msy_get_be64(value.data);
    for (size_t at = SUMS_COUNT_BYTES; at < value.len; at += MSY_SUMS_DELTA_BYTES) {
        const uint8_t *delta = value.data + at;
        if (delta[44] != 0) {
            msy_lthash_add(sum, delta, delta + 32);
        } else {
            msy_lthash_remove(sum, delta, delta + 32);
        }
    }
    return MESHSYNC_OK;
}

meshsync_status msy_sums_write(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                               uint64_t entries, const struct msy_lthash *sum)
{
    uint8_t key[SUMS_KEY_BYTES + 1];
    uint8_t value[SUMS_COUNT_BYTES + MSY_LTHASH_BYTES];
    msy_put_be64(value, entries);
    memcpy(value + SUMS_COUNT_BYTES, sum->sums, MSY_LTHASH_BYTES);
    /* A missing row reads as zeros, so an emptied collection needs none. */
    const bool zeros = entries == 0 && memcmp(value, value + 1, sizeof value - 1) == 0;
    const meshsync_bytes base = msy_key_digest(key, space, collection);
    meshsync_status status = zeros ? msy_store_del(txn, MSY_TABLE_DIGEST, base)
                                   : msy_store_put(txn, MSY_TABLE_DIGEST, base,
                                                   msy_bytes(value, sizeof value), MSY_PUT_ANY);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_del(txn, MSY_TABLE_DIGEST, sums_deltas_key(key, space, collection));
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_sums_add_deltas(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                    uint64_t entries, meshsync_bytes deltas)
{
    uint8_t key[SUMS_KEY_BYTES + 1];
    uint8_t row[SUMS_DELTAS_BYTES_MAX];
    meshsync_bytes value;
    size_t len = SUMS_COUNT_BYTES;
    meshsync_status status = sums_get_deltas(txn, space, collection, &value);
    if (status == MESHSYNC_OK) {
        len = value.len;
        memcpy(row, value.data, len);
    } else if (status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    if (deltas.len > sizeof row - len) {
        return MESHSYNC_E_INTERNAL;
    }
    msy_put_be64(row, entries);
    memcpy(row + len, deltas.data, deltas.len);
    return msy_store_put(txn, MSY_TABLE_DIGEST, sums_deltas_key(key, space, collection),
                         msy_bytes(row, len + deltas.len), MSY_PUT_ANY);
}
