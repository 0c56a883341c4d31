/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and sets the unreconciled mark, which is any row of msy_history_next_pending(). */
#include "log/unreconciled.h"

#include "log/compact_progress.h"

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
