/* SPDX-License-Identifier: Apache-2.0 */
/* The last step of meshsync_folder_sync(), which also works in a folder that never rests. */
#ifndef MSY_FOLDER_CONCLUDE_H
#define MSY_FOLDER_CONCLUDE_H

#include <meshsync/folder.h>

/* Commits open logs and databases as for a tag, and fails with MESHSYNC_REASON_FOLDER_INCOMPLETE if
 * anything remains. `space` is a public handle of the process that owns the node, which
 * must have a folder. */
meshsync_status msy_folder_conclude(meshsync_space *space, const char *collection,
                                    meshsync_error *error);

#endif
