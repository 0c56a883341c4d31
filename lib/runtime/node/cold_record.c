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
