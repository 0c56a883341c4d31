/* SPDX-License-Identifier: Apache-2.0 */
/* Enforces the size limit of an LMDB store, and estimates its remaining capacity. */
#include "store/lmdb_size_limit.h"

#include "store/encrypted.h"

/*
 * Weight of free disk space in msy_lmdb_capacity(), which determines how large the memtable may
 * grow. Free disk space is multiplied by this factor, but the room below the size limit is not. The
 * size limit thus gets a larger safety margin, because a flush must never reach it. With a higher
 * factor, a flush of scattered rows would not fit on the disk.
 */
enum { LIMIT_DISK_SHARE = 4 };
/* Bytes of disk space needed per byte written by a transaction that removes data. Removing a row
 * copies its page, and the old page becomes free only two commits later. */
enum { LIMIT_COPY_SHARE = 64 };

meshsync_status msy_lmdb_check_room(struct msy_lmdb_txn *txn, uint64_t need)
{
    struct msy_lmdb_store *store = txn->store;
    uint64_t cap = store->bytes_max;
    if (!txn->head.uses_reserve) {
        cap -= cap / 20;
    }
    uint64_t used = 0;
    meshsync_status status = msy_lmdb_used_bytes(txn, &used);
    if (status != MESHSYNC_OK) {
        txn->head.failed = status;
        if (status == MESHSYNC_E_STORE_CORRUPT) {
            __atomic_store_n(&store->broken, true, __ATOMIC_RELEASE);
        }
        return status;
    }
    txn->room_bytes = 0;
    if (used >= cap || need > cap - used) {
        return MESHSYNC_E_STORE_FULL;
    }
    uint64_t disk = msy_lmdb_disk_reserve(store, used, need, txn->head.uses_reserve);
    if (need > disk) {
        return MESHSYNC_E_DISK_FULL;
    }
    txn->room_bytes = (disk < cap - used ? disk : cap - used) - need;
    return MESHSYNC_OK;
}

uint64_t msy_lmdb_capacity(struct msy_store_txn *base)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    uint64_t cap = txn->store->bytes_max - txn->store->bytes_max / 20;
    uint64_t used = 0;
    if (msy_lmdb_used_bytes(txn, &used) != MESHSYNC_OK || used >= cap) {
        return 0;
    }
    uint64_t left = msy_lmdb_disk_left(txn->store, used, false);
    return left < (cap - used) / LIMIT_DISK_SHARE ? left * LIMIT_DISK_SHARE : cap - used;
}

uint64_t msy_lmdb_spare(struct msy_store_txn *base)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    uint64_t cap = txn->store->bytes_max - txn->store->bytes_max / 40;
    uint64_t used = 0;
    if (msy_lmdb_used_bytes(txn, &used) != MESHSYNC_OK || used >= cap) {
        return 0;
    }
    uint64_t left = msy_lmdb_disk_left(txn->store, used, true) / LIMIT_COPY_SHARE;
    return left < cap - used ? left : cap - used;
}

uint64_t msy_store_free_bytes(struct msy_store_txn *base)
{
    struct msy_store_txn *tree = msy_encrypted_below(msy_store_on_disk(base));
    if (tree->ops->spare != msy_lmdb_spare) {
        return UINT64_MAX;
    }
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)tree;
    const uint64_t cap = txn->store->bytes_max - txn->store->bytes_max / 20;
    uint64_t used = 0;
    if (msy_lmdb_used_bytes(txn, &used) != MESHSYNC_OK || used >= cap) {
        return 0;
    }
    const uint64_t left = msy_lmdb_disk_left(txn->store, used, false);
    return left < cap - used ? left : cap - used;
}

bool msy_lmdb_has_disk(struct msy_store_txn *base, uint64_t bytes)
{
    struct msy_lmdb_txn *txn = (struct msy_lmdb_txn *)base;
    uint64_t used = 0;
    return msy_lmdb_used_bytes(txn, &used) != MESHSYNC_OK ||
           msy_lmdb_disk_reserve(txn->store, used, bytes, false) >= bytes;
}
