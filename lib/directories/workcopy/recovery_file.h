/* SPDX-License-Identifier: Apache-2.0 */
/* The private file in which a first push leaves the recovery key for its user. The node records
 * only the file's path, so that a process with another environment finds it too. */
#ifndef MSY_WORKCOPY_RECOVERY_FILE_H
#define MSY_WORKCOPY_RECOVERY_FILE_H

#include <limits.h>
#include <stdbool.h>

#include <meshsync/meshsync.h>

struct msy_wc_call;

/* Writes the file durably. `space` is the public handle of a new space for the call's path. */
meshsync_status msy_wc_recovery_save(struct msy_wc_call *call, meshsync_space *space,
                                     const char *key);
/* True if the space's key is still in the file that this node wrote. Takes a public handle. */
bool msy_wc_recovery_find(meshsync_space *space, char path[PATH_MAX]);

#endif
