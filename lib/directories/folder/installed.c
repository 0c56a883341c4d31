/* SPDX-License-Identifier: Apache-2.0 */
/* Asks a folder of this node how far its directory has come. */
#include "folder/installed.h"

#include "api/check_arguments.h"
#include "folder/peers.h"

meshsync_status msy_folder_check_installed(meshsync_space *space, const char *collection,
                                           uint64_t *lsn, meshsync_error *error)
{
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(space, &own, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    meshsync_folder_info *info = msy_new(&own->node->alloc, sizeof *info);
    if (info == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    info->size = sizeof *info;
    /* This also loads the folders of a space that has just been opened. */
    status = meshsync_folder_get_info(space, collection, info, error);
    msy_free(&own->node->alloc, info, sizeof *info);
    status = status == MESHSYNC_OK ? msy_folder_peers_check(own, collection, lsn, error) : status;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
