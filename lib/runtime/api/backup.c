/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that help to recover a node. Backup and restore are in archive/api_backup.c. */
#include "api/check_arguments.h"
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
