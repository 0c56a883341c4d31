/* SPDX-License-Identifier: Apache-2.0 */
/* Looks for the record of a node's cold tier. */
#include "node/cold_record.h"

#include "node/common.h"

meshsync_status msy_cold_record_find(struct msy_store_txn *txn, bool *has_tier)
{
    struct msy_space_row_descriptor row;
    uint32_t number = 0;
    meshsync_status status = MESHSYNC_OK;
    *has_tier = false;
    while (!*has_tier && (status = msy_history_next_space(txn, &number, &row)) == MESHSYNC_OK) {
        *has_tier = row.local && strcmp(row.name, MSY_COLD_RECORD) == 0;
    }
    msy_wipe(&row, sizeof row);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_cold_record_permit(struct msy_store *store, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    bool has_tier = false;
    meshsync_status status = msy_store_begin(store, MSY_TXN_READ, &txn);
    status = status == MESHSYNC_OK ? msy_cold_record_find(txn, &has_tier) : status;
    if (status != MESHSYNC_OK) {
        status = msy_fail(error, status, "cannot read the store: %s", meshsync_strerror(status));
    } else if (!has_tier) {
        status = msy_format_permit(txn, MSY_USES_COLD_TIER, false, error);
    }
    msy_store_abort(txn);
    return status;
}
