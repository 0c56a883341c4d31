/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up changes in a log from which compaction has discarded some (log/history.h). */
#include "log/history.h"

#include "log/compact_progress.h"
#include "wire/change.h"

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
static meshsync_status holes_index_row(const uint8_t *key, meshsync_bytes found,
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

static meshsync_status holes_seek(struct msy_store_txn *txn, uint32_t space,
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
        status = holes_index_row(key, found, value, seq, lsn);
    }
    msy_store_iter_close(iter);
    return status;
}

meshsync_status msy_history_stored_from(struct msy_store_txn *txn, uint32_t space,
                                        const struct msy_actor *chain, uint64_t *seq, uint64_t *lsn)
{
    return holes_seek(txn, space, chain, true, seq, lsn);
}

meshsync_status msy_history_stored_until(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_actor *chain, uint64_t *seq,
                                         uint64_t *lsn)
{
    return holes_seek(txn, space, chain, false, seq, lsn);
}
