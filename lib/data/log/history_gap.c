/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and writes the row that records a gap in a space's history. */
#include "log/history_gap.h"

#include <stddef.h>

#include "secure/crypto.h"

enum { GAP_KEY_BYTES = 3 + 16, GAP_UNPROVEN_BYTES = 4 + 8 + 8 };

/* The id is hashed, because an erased space must leave no readable trace. */
static meshsync_bytes gap_key(uint8_t key[GAP_KEY_BYTES], const char *name, const uint8_t *id)
{
    const meshsync_bytes parts[] = {msy_key_name(name), {id, MESHSYNC_SPACE_ID_BYTES}};
    memcpy(key, parts[0].data, parts[0].len);
    msy_hash(key + parts[0].len, GAP_KEY_BYTES - parts[0].len, parts, 2);
    return msy_bytes(key, GAP_KEY_BYTES);
}

static size_t gap_bytes(const struct msy_history_gap *gap)
{
    return offsetof(struct msy_history_gap, heard) + gap->heard_count * sizeof gap->heard[0];
}

meshsync_status msy_gap_read(struct msy_store_txn *txn, const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                             struct msy_history_gap *gap)
{
    uint8_t key[GAP_KEY_BYTES];
    meshsync_bytes value = {NULL, 0};
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, gap_key(key, "gap", id), &value);
    *gap = (struct msy_history_gap){.flags = MSY_GAP_HAS_DATA};
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len > 0 && value.len <= sizeof *gap) {
        memcpy(gap, value.data, value.len);
    }
    if (gap->cause == MESHSYNC_GAP_NONE || gap->cause > MESHSYNC_GAP_REPAIRED ||
        gap->route > MESHSYNC_ROUTE_ASSUMED || gap_bytes(gap) != value.len) {
        *gap = (struct msy_history_gap){.cause = MESHSYNC_GAP_REPAIRED, .flags = MSY_GAP_HAS_DATA};
    }
    if (gap->route == MESHSYNC_ROUTE_RELAY && (gap->flags & MSY_GAP_BY_STORAGE) != 0) {
        gap->route = MESHSYNC_ROUTE_STORAGE;
    }
    gap->flags &= (uint8_t)~MSY_GAP_BY_STORAGE;
    return MESHSYNC_OK;
}

meshsync_status msy_gap_write(struct msy_store_txn *txn, const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                              const struct msy_history_gap *gap)
{
    uint8_t key[GAP_KEY_BYTES];
    struct msy_history_gap row = *gap;
    if (row.route == MESHSYNC_ROUTE_STORAGE) {
        row.route = MESHSYNC_ROUTE_RELAY;
        row.flags |= MSY_GAP_BY_STORAGE;
    }
    return msy_store_put(txn, MSY_TABLE_META, gap_key(key, "gap", id),
                         msy_bytes(&row, gap_bytes(gap)), MSY_PUT_ANY);
}

meshsync_status msy_unproven_read(struct msy_store_txn *txn,
                                  const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                                  struct msy_unproven *range)
{
    uint8_t key[GAP_KEY_BYTES];
    meshsync_bytes value = {NULL, 0};
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, gap_key(key, "red", id), &value);
    *range = (struct msy_unproven){.first = status == MESHSYNC_E_NOT_FOUND ? 0 : 1};
    if (status == MESHSYNC_OK && value.len == GAP_UNPROVEN_BYTES) {
        *range = (struct msy_unproven){msy_get_be32(value.data), msy_get_be64(value.data + 4),
                                       msy_get_be64(value.data + 12)};
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_unproven_write(struct msy_store_txn *txn,
                                   const uint8_t id[MESHSYNC_SPACE_ID_BYTES],
                                   const struct msy_unproven *range)
{
    uint8_t bytes[GAP_KEY_BYTES];
    uint8_t value[GAP_UNPROVEN_BYTES];
    const meshsync_bytes key = gap_key(bytes, "red", id);
    msy_put_be32(value, range->space);
    msy_put_be64(value + 4, range->first);
    msy_put_be64(value + 12, range->last);
    return range->first == 0 ? msy_store_del(txn, MSY_TABLE_META, key)
                             : msy_store_put(txn, MSY_TABLE_META, key,
                                             msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

meshsync_status msy_unproven_check(struct msy_store_txn *txn,
                                   const uint8_t id[MESHSYNC_SPACE_ID_BYTES], uint64_t lsn)
{
    struct msy_unproven range;
    const meshsync_status status = msy_unproven_read(txn, id, &range);
    return status == MESHSYNC_OK && range.first != 0 && lsn >= range.first ? MESHSYNC_E_BUSY
                                                                           : status;
}
