/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Tracks corruption found at run time: a list of corrupt log records, and one space whose state may
 * be wrong. Readers on any thread add records to the list. The networking code (mesh) requests the
 * listed records from peers. The writer (replica) removes a record from the list once the record is
 * repaired.
 */
#include <stdatomic.h>

#include "base/buf.h"
#include "store/store_ops.h"

uint64_t msy_store_count_damage(struct msy_store *store, uint64_t count)
{
    return atomic_fetch_add(&store->damage_total, count) + count;
}

static void damage_add(struct msy_store *store, uint64_t lsn)
{
    for (uint32_t i = 0; i < MSY_STORE_DAMAGED_MAX; i++) {
        if (atomic_load(&store->damaged[i]) == lsn) {
            return;
        }
    }
    for (uint32_t i = 0; i < MSY_STORE_DAMAGED_MAX; i++) {
        uint64_t none = 0;
        if (atomic_compare_exchange_strong(&store->damaged[i], &none, lsn)) {
            atomic_fetch_add(&store->damaged_count, 1);
            return;
        }
    }
    /* The list is full. The next reader of the record will report it again. */
}

meshsync_status msy_store_suspect(struct msy_store_txn *txn, uint64_t lsn, meshsync_status status)
{
    if (status == MESHSYNC_E_STORE_CORRUPT && lsn != 0) {
        (void)msy_store_count_damage(txn->store, 1);
        damage_add(txn->store, lsn);
    }
    return status;
}

bool msy_store_checksum_ok(struct msy_store_txn *txn, const struct msy_store_part *part)
{
    return txn->ops->checksum_ok != NULL
               ? txn->ops->checksum_ok(txn, part)
               : msy_crc32c(0, part->bytes.data, part->bytes.len) == part->crc;
}

uint32_t msy_store_damaged(struct msy_store *store, uint64_t lsns[MSY_STORE_DAMAGED_MAX])
{
    uint32_t count = 0;
    if (atomic_load(&store->damaged_count) == 0) {
        return 0;
    }
    for (uint32_t i = 0; i < MSY_STORE_DAMAGED_MAX; i++) {
        uint64_t lsn = atomic_load(&store->damaged[i]);
        bool known = lsn == 0;
        for (uint32_t k = 0; k < count && !known; k++) {
            known = lsns[k] == lsn;
        }
        if (!known) {
            lsns[count] = lsn;
            count += 1;
        }
    }
    return count;
}

bool msy_store_is_damaged(struct msy_store *store, uint64_t lsn)
{
    uint64_t lsns[MSY_STORE_DAMAGED_MAX];
    uint32_t count = msy_store_damaged(store, lsns);
    bool found = false;
    for (uint32_t i = 0; i < count && !found; i++) {
        found = lsns[i] == lsn;
    }
    return found;
}

void msy_store_repaired(struct msy_store *store, uint64_t lsn)
{
    for (uint32_t i = 0; i < MSY_STORE_DAMAGED_MAX; i++) {
        uint64_t old = lsn;
        /* Concurrent readers may have added the record twice, so check every slot. */
        if (atomic_compare_exchange_strong(&store->damaged[i], &old, 0)) {
            atomic_fetch_sub(&store->damaged_count, 1);
        }
    }
}

void msy_store_flag_space(struct msy_store *store, uint32_t space)
{
    uint32_t none = 0;
    (void)atomic_compare_exchange_strong(&store->flagged, &none, space);
}

meshsync_status msy_store_flag_leaf(struct msy_store_txn *txn, meshsync_bytes key,
                                    meshsync_status status)
{
    if (status == MESHSYNC_E_STORE_CORRUPT && key.len >= 4) {
        (void)msy_store_count_damage(txn->store, 1);
        msy_store_flag_space(txn->store, msy_get_be32(key.data));
    }
    return status;
}

uint32_t msy_store_flagged_space(struct msy_store *store)
{
    return atomic_load(&store->flagged);
}

bool msy_store_is_flagged(const struct msy_store_txn *txn, uint32_t space)
{
    return msy_store_flagged_space(txn->store) == space;
}

void msy_store_unflag_space(struct msy_store *store, uint32_t space)
{
    uint32_t old = space;
    (void)atomic_compare_exchange_strong(&store->flagged, &old, 0);
}
