/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that help to recover a node. Backup and restore are in files/api_backup.c. */
#include "api/check_arguments.h"
#include "system/thread.h"

meshsync_status meshsync_set_aside(const char *folder, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(folder, "folder", error);
    if (status == MESHSYNC_OK) {
        msy_reserve_std_fds();
        status = msy_node_set_aside(folder, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "set aside", error);
    }
    return status;
}
