/* SPDX-License-Identifier: Apache-2.0 */
/* The public functions that suspend the rules for one snapshot or transaction. */
#include <meshsync/validator.h>

#include "api/read.h"

static meshsync_status rules_use_set(meshsync_rules_use use, bool *ignores, meshsync_error *error)
{
    if ((unsigned)use > MESHSYNC_RULES_UNMERGED) {
        return msy_fail(error, MESHSYNC_E_INVALID, "use %d is no meshsync_rules_use", (int)use);
    }
    *ignores = use == MESHSYNC_RULES_IGNORE;
    return MESHSYNC_OK;
}

meshsync_status meshsync_snapshot_use_rules(meshsync_snapshot *snapshot, meshsync_rules_use use,
                                            meshsync_error *error)
{
    meshsync_status status = msy_read_acquire(snapshot, &snapshot, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if ((status = rules_use_set(use, &snapshot->view.unfiltered, error)) == MESHSYNC_OK) {
        snapshot->view.unmerged = use == MESHSYNC_RULES_UNMERGED;
    }
    return msy_read_release(snapshot, status);
}

meshsync_status meshsync_txn_use_rules(meshsync_txn *txn, meshsync_rules_use use,
                                       meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    txn = (meshsync_txn *)msy_handle_get(txn, MSY_HANDLE_TXN, &status, error);
    status = status == MESHSYNC_OK ? msy_node_check(txn->work.node, error) : status;
    if (status == MESHSYNC_OK &&
        (status = msy_exclusive_acquire(&txn->exclusive, "transaction", error)) == MESHSYNC_OK) {
        status = rules_use_set(use, &txn->unchecked, error);
        msy_exclusive_release(&txn->exclusive);
    }
    return status;
}
