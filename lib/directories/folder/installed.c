/* SPDX-License-Identifier: Apache-2.0 */
/* Asks a folder of this node how far its directory has come. */
#include "folder/installed.h"

#include "api/check_arguments.h"
#include "folder/peers.h"

meshsync_status msy_folder_check_installed(meshsync_space *space, const char *collection,
                                           uint64_t *lsn, meshsync_error *error)
{
    meshsync_folder_info info = {.size = sizeof info};
    /* This also loads the folders of a space that has just been opened. */
    meshsync_status status = meshsync_folder_get_info(space, collection, &info, error);
    status = status == MESHSYNC_OK ? msy_check_space(space, &space, error) : status;
    status = status == MESHSYNC_OK ? msy_folder_peers_check(space, collection, lsn, error) : status;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
