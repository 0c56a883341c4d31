/* SPDX-License-Identifier: Apache-2.0 */
/* A client copies the contents into its backup itself, and release 0.3 would silently omit the
 * split ones. The owner therefore joins them first. */
#include "content_store/migrate.h"
#include "files/spaces.h"
#include "files/worker.h"
#include "node/backup_copy.h"

static meshsync_status earlier_backup_join(meshsync_space *space, meshsync_error *error)
{
    struct msy_files_space *own = NULL;
    meshsync_status status = MESHSYNC_OK;
    /* The client reports a store that cannot be opened. */
    if (msy_files_acquire(space, false, &own, NULL) == MESHSYNC_OK &&
        atomic_exchange(&own->expects_backup, false)) {
        status = msy_cstore_join_for_now(own->store);
        msy_files_wake_space(own);
    }
    msy_files_release(own);
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, status,
                          "a client of an earlier release needs whole copies of the old files of "
                          "space \"%.64s\": %s; use 'meshnode backup', or upgrade the client",
                          space->name, meshsync_strerror(status));
}

static meshsync_status earlier_backup_prepare(meshsync_node *node, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_space *space = NULL;
    meshsync_status status = msy_store_begin(node->store, MSY_TXN_READ, &txn);
    const bool admits_0_3 = status == MESHSYNC_OK && !msy_log_has_need(txn, MSY_NEED_BULK_ROWS);
    msy_store_abort(txn);
    for (uint32_t i = 0; admits_0_3 && status == MESHSYNC_OK; i++) {
        status = msy_spaces_at(node, i, &space, NULL);
        status = status == MESHSYNC_OK ? earlier_backup_join(space, error) : status;
    }
    return msy_files_ended(status);
}

meshsync_status (*const msy_backup_prepare_files)(meshsync_node *node,
                                                  meshsync_error *error) = earlier_backup_prepare;
