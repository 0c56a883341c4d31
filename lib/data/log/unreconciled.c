/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and sets the unreconciled mark, which is any row of msy_history_next_pending(). */
#include "log/unreconciled.h"

#include "log/compact_progress.h"
#include "log/schema.h"

meshsync_status msy_history_unreconciled(struct msy_store_txn *txn, uint32_t space,
                                         bool *unreconciled)
{
    struct msy_actor actor = {{0}};
    uint64_t seq = 0;
    meshsync_status status = msy_history_next_pending(txn, space, &actor, &seq);
    *unreconciled = status == MESHSYNC_OK;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_unreconciled_after_decision(struct msy_store_txn *txn, uint32_t space,
                                                uint64_t from)
{
    struct msy_actor actor = {{0}};
    struct msy_watermark watermark;
    uint64_t seq = 0;
    meshsync_status status = msy_watermark_read(txn, space, &watermark);
    if (status == MESHSYNC_OK) { /* Received stubs always came with their dependencies. */
        status = from < watermark.past ? msy_history_next_stub_dep(txn, space, &actor, &seq)
                                       : MESHSYNC_E_END;
    }
    if (status == MESHSYNC_OK) {
        memset(actor.id, 0xff, sizeof actor.id); /* No actor has this id. */
        status = msy_watermark_set_pending(txn, space, &actor, 1);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_unreconciled_clear(struct msy_store_txn *txn, uint32_t space)
{
    struct msy_actor actor = {{0}};
    uint8_t key[5 + sizeof actor.id];
    uint64_t seq = 0;
    meshsync_status status = MESHSYNC_OK;
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_PENDING;
    while (status == MESHSYNC_OK &&
           (status = msy_history_next_pending(txn, space, &actor, &seq)) == MESHSYNC_OK) {
        memcpy(key + 5, actor.id, sizeof actor.id);
        status = msy_store_del(txn, MSY_TABLE_NAMES, msy_bytes(key, sizeof key));
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
