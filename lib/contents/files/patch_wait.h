/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a short-lived command wait until its new versions take only their patches on disk. */
#ifndef MSY_FILES_PATCH_WAIT_H
#define MSY_FILES_PATCH_WAIT_H

#include <meshsync/space.h>

/* Waits for a moment. Returns false if the node's owner is still patching. A failure counts as the
 * end, because it only leaves versions whole. */
bool msy_files_are_patched(meshsync_space *space);

#endif
