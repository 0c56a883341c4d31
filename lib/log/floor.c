/* SPDX-License-Identifier: Apache-2.0 */
/* Tells discarded changes from changes that this node never had or has lost (log/history.h). */
#include "log/history.h"

#include "log/compact_progress.h"
#include "log/compact_stubs.h"
#include "log/store_version.h"
#include "wire/change.h"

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

meshsync_status msy_history_hash(struct msy_store_txn *txn, uint32_t space, struct msy_tip *tip)
{
    struct msy_change_header header;
    struct msy_record record;
    meshsync_bytes unused;
    const uint8_t *signature = NULL;
    uint64_t lsn = 0;
    meshsync_status status = msy_history_find(txn, space, &tip->actor, tip->seq, NULL, &lsn);
    const bool discarded = status == MESHSYNC_E_FORGOTTEN;
    if (discarded) {
        status = msy_history_indexed(txn, space, &tip->actor, tip->seq + 1, NULL, &lsn);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_FORGOTTEN : status;
    }
    if (status == MESHSYNC_OK) {
        status = msy_history_record(txn, lsn, &record);
        status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
    }
    if (status == MESHSYNC_OK && discarded && msy_record_is_stub(&record)) {
        status = MESHSYNC_E_FORGOTTEN;
    } else if (status == MESHSYNC_OK && discarded &&
               msy_change_parse_header(record.change, &header, &unused, &signature, &unused) !=
                   MESHSYNC_OK) {
        status = MESHSYNC_E_STORE_CORRUPT;
    } else if (status == MESHSYNC_OK) {
        memcpy(tip->hash, discarded ? header.prev : record.hash, sizeof tip->hash);
    }
    return status;
}

meshsync_status msy_history_below_floor(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *actor, uint64_t seq, bool *below)
{
    uint64_t floor = 0;
    const meshsync_status status = msy_history_floor(txn, space, actor, &floor);
    *below = seq > 0 && seq <= floor;
    return status;
}

meshsync_status msy_history_follow(struct msy_store_txn *txn, uint32_t space, uint64_t lsn,
                                   struct msy_record *record)
{
    struct msy_watermark watermark;
    meshsync_status status = msy_history_record(txn, lsn, record);
    if (status != MESHSYNC_E_NOT_FOUND) {
        return status == MESHSYNC_OK && msy_record_is_stub(record) ? MESHSYNC_E_FORGOTTEN : status;
    }
    status = msy_watermark_read(txn, space, &watermark);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return lsn < watermark.past ? MESHSYNC_E_FORGOTTEN : MESHSYNC_E_STORE_CORRUPT;
}

/* Reads the index row that `iter` found, if it belongs to the index path in `key`. */
static meshsync_status floor_index_row(const uint8_t *key, meshsync_bytes found,
                                       meshsync_bytes value, uint64_t *seq, uint64_t *lsn)
{
    if (found.len != MSY_BY_ACTOR_KEY_BYTES || memcmp(found.data, key, MSY_CLOCK_KEY_BYTES) != 0) {
        return MESHSYNC_E_END;
    }
    if (value.len != 8) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    *seq = msy_get_be64(found.data + MSY_CLOCK_KEY_BYTES);
    *lsn = msy_get_be64(value.data);
    return MESHSYNC_OK;
}

static meshsync_status floor_seek(struct msy_store_txn *txn, uint32_t space,
                                  const struct msy_actor *chain, bool forward, uint64_t *seq,
                                  uint64_t *lsn)
{
    static const uint8_t zero[8];
    uint8_t key[MSY_BY_ACTOR_KEY_BYTES];
    struct msy_fork_line fork_line;
    struct msy_store_iter *iter = NULL;
    meshsync_bytes found;
    meshsync_bytes value;
    meshsync_status status = msy_history_fork_line(txn, space, chain, &fork_line);
    const struct msy_actor *path = status == MESHSYNC_OK ? &fork_line.path : chain;
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        status = msy_store_iter_open(txn, MSY_TABLE_BY_ACTOR, &iter);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint64_t from = forward || *seq == UINT64_MAX ? *seq : *seq + 1;
    const meshsync_bytes wanted = msy_key_by_actor(key, space, path, from, zero);
    status = forward ? msy_store_seek(iter, wanted, &found, &value)
                     : msy_store_seek_before(iter, wanted, &found, &value);
    if (status == MESHSYNC_OK) {
        status = floor_index_row(key, found, value, seq, lsn);
    }
    msy_store_iter_close(iter);
    return status;
}

meshsync_status msy_history_stored_from(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *chain, uint64_t *seq, uint64_t *lsn)
{
    return floor_seek(txn, space, chain, true, seq, lsn);
}

meshsync_status msy_history_stored_until(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_actor *chain, uint64_t *seq,
                                         uint64_t *lsn)
{
    return floor_seek(txn, space, chain, false, seq, lsn);
}
