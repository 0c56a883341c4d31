/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up a stored value's origin (leaf/ttl_origin.h) for a caller with public handles. */
#include "table/late_ttl.h"

#include "api/check_arguments.h"
#include "table/row_write.h"

meshsync_status msy_row_awaits_ttl(meshsync_table *table, meshsync_txn *txn,
                                   const meshsync_path *path, bool *awaits, meshsync_error *error)
{
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    struct msy_kept_expiry kept = {.origin = MSY_ORIGIN_NEVER};
    struct msy_row_write write = {.table =
                                      (meshsync_table *)msy_handle_object(table, MSY_HANDLE_TABLE),
                                  .txn = (meshsync_txn *)msy_handle_object(txn, MSY_HANDLE_TXN)};
    meshsync_status status = write.table != NULL && write.txn != NULL
                                 ? msy_check_path(path, encoded, &write.path, error)
                                 : msy_fail(error, MESHSYNC_E_INVALID, "the table is not open");
    if (status == MESHSYNC_OK) {
        status = msy_row_write_keep(&write, &write.txn->snapshot.view, &kept, error);
    }
    *awaits = kept.origin != MSY_ORIGIN_NEVER;
    return status;
}
