/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that help to recover a node. Backup and restore are in archive/api_backup.c. */
#include "api/backup.h"

#include "api/check_arguments.h"
#include "node/private_files.h"
#include "node/salvage.h"
#include "system/thread.h"

meshsync_status meshsync_set_aside(const char *folder, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(folder, "folder", error);
    status = status == MESHSYNC_OK ? msy_store_check_library(error) : status;
    if (status == MESHSYNC_OK) {
        msy_reserve_std_fds();
        status = msy_node_set_aside(folder, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "set aside", error);
    }
    return status;
}

meshsync_status msy_node_restore_id(meshsync_node *handle, uint8_t id[MSY_RESTORE_ID_BYTES])
{
    meshsync_node *node = NULL;
    struct msy_store_txn *txn = NULL;
    meshsync_bytes value = {NULL, 0};
    memset(id, 0, MSY_RESTORE_ID_BYTES);
    meshsync_status status = msy_check_node(handle, &node, NULL);
    status = status == MESHSYNC_OK ? msy_node_begin_read(node, &txn, NULL) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_RESTORED), &value);
    if (status == MESHSYNC_OK && value.len == MSY_RESTORE_ID_BYTES) {
        memcpy(id, value.data, value.len);
    }
    msy_node_end_read(txn);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

meshsync_status meshsync_node_journal_damage(meshsync_node *node, meshsync_journal_damage *damage,
                                             meshsync_error *error)
{
    meshsync_journal_damage full;
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(damage, "damage", error) : status;
    status = status == MESHSYNC_OK ? msy_salvage_report(node, &full, error) : status;
    return status == MESHSYNC_OK
               ? msy_check_write_sized(damage, &full, sizeof full, "damage", error)
               : status;
}
