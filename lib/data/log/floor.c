/* SPDX-License-Identifier: Apache-2.0 */
/* Tells discarded changes from changes that this node never had or has lost (log/history.h). */
#include "log/history.h"

#include "log/compact_progress.h"
#include "log/compact_stubs.h"
#include "log/store_version.h"

enum { LAST_DISCARDED_BYTES = 16 };

static meshsync_bytes floor_key(uint8_t key[MSY_FORK_LINE_KEY_BYTES], uint32_t space,
                                const struct msy_actor *chain)
{
    (void)msy_key_fork_line(key, space, chain);
    key[4] = MSY_NAME_ROW_FLOOR;
    return msy_bytes(key, MSY_FORK_LINE_KEY_BYTES);
}

meshsync_status msy_history_floor(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *chain, uint64_t *floor)
{
    uint8_t key[MSY_FORK_LINE_KEY_BYTES];
    meshsync_bytes value;
    *floor = 0;
    if (!msy_store_has_compacted(txn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, floor_key(key, space, chain), &value);
    if (status == MESHSYNC_OK && value.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *floor = status == MESHSYNC_OK ? msy_get_be64(value.data) : 0;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status msy_history_raise_floor(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *chain, uint64_t seq)
{
    uint8_t key[MSY_FORK_LINE_KEY_BYTES];
    uint8_t value[8];
    uint64_t floor = 0;
    meshsync_status status = msy_history_floor(txn, space, chain, &floor);
    if (status != MESHSYNC_OK || seq <= floor) {
        return status;
    }
    status = msy_log_need(txn, MSY_NEED_COMPACTED);
    msy_put_be64(value, seq);
    return status == MESHSYNC_OK ? msy_store_put(txn, MSY_TABLE_NAMES, floor_key(key, space, chain),
                                                 msy_bytes(value, sizeof value), MSY_PUT_ANY)
                                 : status;
}

static meshsync_bytes floor_last_key(uint8_t key[5], uint32_t space)
{
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_DISCARDED;
    return msy_bytes(key, 5);
}

/* Reads the LSNs of the last discarded change and of the last one with data. */
static meshsync_status floor_last(struct msy_store_txn *txn, uint32_t space,
                                  uint8_t last[LAST_DISCARDED_BYTES])
{
    uint8_t key[5];
    meshsync_bytes value;
    memset(last, 0, LAST_DISCARDED_BYTES);
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_NAMES, floor_last_key(key, space), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len != LAST_DISCARDED_BYTES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    memcpy(last, value.data, value.len);
    return MESHSYNC_OK;
}

meshsync_status msy_history_last_discarded(struct msy_store_txn *txn, uint32_t space,
                                           bool data_only, uint64_t *lsn)
{
    uint8_t last[LAST_DISCARDED_BYTES];
    const meshsync_status status = floor_last(txn, space, last);
    *lsn = msy_get_be64(last + (data_only ? 8 : 0));
    return status;
}

meshsync_status msy_history_discard(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                    const struct msy_tip *tip, bool has_data)
{
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    uint8_t last[LAST_DISCARDED_BYTES];
    meshsync_status status = floor_last(txn, space, last);
    if (status == MESHSYNC_OK) {
        status = msy_history_raise_floor(txn, space, &tip->actor, tip->seq);
    }
    if (status == MESHSYNC_OK && lsn > msy_get_be64(last + (has_data ? 8 : 0))) {
        msy_put_be64(last, lsn > msy_get_be64(last) ? lsn : msy_get_be64(last));
        if (has_data) {
            msy_put_be64(last + 8, lsn);
        }
        status = msy_store_put(txn, MSY_TABLE_NAMES, floor_last_key(key, space),
                               msy_bytes(last, sizeof last), MSY_PUT_ANY);
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_del(txn, MSY_TABLE_LOG, msy_key_log(key, lsn));
        status = status == MESHSYNC_E_NOT_FOUND ? msy_stubs_del(txn, lsn) : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_store_del(txn, MSY_TABLE_BY_ACTOR,
                               msy_key_by_actor(key, space, &tip->actor, tip->seq, tip->hash));
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

meshsync_status msy_history_below_floor(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq, bool *below)
{
    uint64_t floor = 0;
    const meshsync_status status = msy_history_floor(txn, space, actor, &floor);
    *below = seq > 0 && seq <= floor;
    return status;
}
