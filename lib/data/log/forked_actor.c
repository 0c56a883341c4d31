/* SPDX-License-Identifier: Apache-2.0 */
/* Tells whether an actor has forked. Declared in log/history.h. */
#include "log/history.h"

meshsync_status msy_history_has_forked(struct msy_store_txn *txn, uint32_t space,
                                       const struct msy_actor *actor, bool *forked)
{
    uint8_t key[MSY_POINT_KEY_BYTES];
    struct msy_store_each row = {.txn = txn, .table = MSY_TABLE_NAMES};
    *forked = false;
    if (!msy_store_forked(txn)) {
        return MESHSYNC_OK;
    }
    /* An actor's first fork is always recorded under the actor's own id. */
    row.prefix = msy_key_point(key, space, actor, 0);
    row.prefix.len -= 8;
    while (msy_store_each(&row)) {
        *forked = true;
        row.status = MESHSYNC_E_END;
    }
    return row.status;
}
