/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions for backup and restore. They validate their arguments and call
 * node/backup_restore.c. */
#include "api/check_arguments.h"
#include "system/thread.h"

meshsync_status meshsync_node_backup(meshsync_node *node, const char *file, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_node(node, &node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(file, "file", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_may_write(node, error); /* A backup contains the secret key, which a read-only
                                                 node has not loaded. */
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_not_simulated(node, "meshsync_sim_backup()", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    struct msy_thread_guard guard;
    msy_thread_guard_files(&guard);
    status = msy_backup_write(node, file, msy_check_inner(&inner));
    msy_thread_unguard(&guard);
    status = msy_check_forward(status, &inner, "backup", error);
    return status;
}

meshsync_status meshsync_restore(const char *file, const char *folder, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(file, "file", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(folder, "folder", error);
    }
    if (status == MESHSYNC_OK) {
        msy_reserve_std_fds();
        struct msy_thread_guard guard;
        msy_thread_guard_files(&guard);
        status = msy_backup_restore(file, folder, msy_check_inner(&inner));
        msy_thread_unguard(&guard);
        status = msy_check_forward(status, &inner, "restore", error);
    }
    return status;
}

meshsync_status meshsync_known_peers(const char *folder, uint32_t *count, meshsync_error *error)
{
    meshsync_status status = msy_check_given(folder, "folder", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(count, "count", error);
    }
    return status == MESHSYNC_OK ? msy_addrfile_count(folder, count, error) : status;
}

meshsync_status meshsync_set_aside(const char *folder, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(folder, "folder", error);
    if (status == MESHSYNC_OK) {
        msy_reserve_std_fds();
        status = msy_backup_set_aside(folder, msy_check_inner(&inner));
        status = msy_check_forward(status, &inner, "set aside", error);
    }
    return status;
}
