/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a program on this node wait for a directory without making the folder scan or commit. */
#ifndef MSY_FOLDER_INSTALLED_H
#define MSY_FOLDER_INSTALLED_H

#include <meshsync/folder.h>

/* Succeeds if the directory has all changes up to *lsn, or the collection has no folder. Otherwise
 * returns E_TIMEOUT with the cause, and the caller asks again. An *lsn of 0 is first set to the
 * node's last change. It works only in the process that owns the node. `error` is not NULL. */
meshsync_status msy_folder_check_installed(meshsync_space *space, const char *collection,
                                           uint64_t *lsn, meshsync_error *error);

#endif
