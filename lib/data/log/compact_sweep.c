/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the row with the progress of a space's sweep (docs/internals/storage.md). */
#include "log/compact_sweep.h"

enum { SWEEP_NUMBERS = 5, SWEEP_HEAD_BYTES = 2 + 8 * SWEEP_NUMBERS };

meshsync_status msy_sweep_progress_read(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_sweep_progress *progress)
{
    uint8_t key[5];
    meshsync_bytes value;
    memset(progress, 0, sizeof *progress);
    meshsync_status status = msy_store_get(txn, MSY_TABLE_SPACES,
                                           msy_key_space(key, space, MSY_SPACE_ROW_SWEEP), &value);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    if (value.len < SWEEP_HEAD_BYTES || value.len > SWEEP_HEAD_BYTES + sizeof progress->key ||
        value.data[0] > MSY_SWEEP_LEAVES) {
        return MESHSYNC_E_STORE_CORRUPT;
    }
    progress->phase = value.data[0];
    progress->flags = value.data[1];
    progress->slots = msy_get_be64(value.data + 2);
    progress->image_bytes = msy_get_be64(value.data + 10);
    progress->began_ms = msy_get_be64(value.data + 18);
    progress->read_bytes = msy_get_be64(value.data + 26);
    progress->passed_bytes = msy_get_be64(value.data + 34);
    progress->key_len = value.len - SWEEP_HEAD_BYTES;
    memcpy(progress->key, value.data + SWEEP_HEAD_BYTES, progress->key_len);
    return MESHSYNC_OK;
}

meshsync_status msy_sweep_progress_write(struct msy_store_txn *txn, uint32_t space,
                                         const struct msy_sweep_progress *progress)
{
    uint8_t key[5];
    uint8_t value[SWEEP_HEAD_BYTES + sizeof progress->key];
    value[0] = progress->phase;
    value[1] = progress->flags;
    msy_put_be64(value + 2, progress->slots);
    msy_put_be64(value + 10, progress->image_bytes);
    msy_put_be64(value + 18, progress->began_ms);
    msy_put_be64(value + 26, progress->read_bytes);
    msy_put_be64(value + 34, progress->passed_bytes);
    memcpy(value + SWEEP_HEAD_BYTES, progress->key, progress->key_len);
    return msy_store_put(txn, MSY_TABLE_SPACES, msy_key_space(key, space, MSY_SPACE_ROW_SWEEP),
                         msy_bytes(value, SWEEP_HEAD_BYTES + progress->key_len), MSY_PUT_ANY);
}
