/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps, stores and loads the list of a space's latest access changes. */
#include "access/recent_changes.h"

#include "base/dynamic_array.h"
#include "log/log.h"

/* The row is a be64 stamp, the member, and a be64 for each LSN. */
enum {
    RECENT_MEMBER_AT = 8,
    RECENT_LSNS_AT = 40,
    RECENT_BYTES_MAX = RECENT_LSNS_AT + 8 * MSY_ACCESS_RECENT_MAX
};

static meshsync_bytes recent_key(uint8_t key[5], uint32_t space)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_ACCESS_RECENT;
    return msy_bytes(key, 5);
}

void msy_access_recent_add(struct msy_access_recent *recent, uint64_t lsn)
{
    const uint64_t last = recent->count > 0 ? recent->lsns[recent->count - 1] : 0;
    if (lsn <= last) {
        recent->count = lsn == last ? recent->count : 0;
        return;
    }
    if (recent->count == MSY_ACCESS_RECENT_MAX) {
        msy_array_close_gap(recent->lsns, recent->count--, 0, sizeof *recent->lsns);
    }
    recent->lsns[recent->count++] = lsn;
}

meshsync_status msy_access_recent_save(const struct msy_access_recent *recent,
                                       struct msy_store_txn *txn, uint32_t space, uint64_t stamp)
{
    uint8_t key[5], row[RECENT_BYTES_MAX];
    size_t len = RECENT_LSNS_AT;
    msy_put_be64(row, stamp);
    memcpy(row + RECENT_MEMBER_AT, recent->member, sizeof recent->member);
    for (uint32_t i = 0; i < recent->count; i++, len += 8) {
        msy_put_be64(row + len, recent->lsns[i]);
    }
    return msy_store_put(txn, MSY_TABLE_NAMES, recent_key(key, space), msy_bytes(row, len),
                         MSY_PUT_ANY);
}

void msy_access_recent_load(struct msy_access_recent *recent, struct msy_store_txn *txn,
                            uint32_t space)
{
    uint8_t key[5];
    meshsync_bytes row;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_ACCESS), &row);
    const uint64_t stamp = status == MESHSYNC_OK && row.len == 8 ? msy_get_be64(row.data) : 0;
    *recent = (struct msy_access_recent){.count = 0};
    if (stamp == 0 ||
        msy_store_get(txn, MSY_TABLE_NAMES, recent_key(key, space), &row) != MESHSYNC_OK ||
        row.len < RECENT_LSNS_AT || row.len % 8 != 0 || msy_get_be64(row.data) != stamp) {
        return;
    }
    memcpy(recent->member, row.data + RECENT_MEMBER_AT, sizeof recent->member);
    for (size_t at = RECENT_LSNS_AT; at < row.len; at += 8) {
        msy_access_recent_add(recent, msy_get_be64(row.data + at));
    }
}
