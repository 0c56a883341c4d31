/* SPDX-License-Identifier: Apache-2.0 */
/* Gets a space back from its storage with the recovery key alone. */
#ifndef MSY_STORAGE_RECOVER_H
#define MSY_STORAGE_RECOVER_H

#include <meshsync/storage.h>

struct msy_storage_recovery {
    const char *name, *url, *key;
    const char *label; /* As for meshsync_access_recover_with(). */
};

/* Reads the log, and makes this device an administrator. It takes the public handle of a node's
 * owner, and never stores the key. A repeat continues after a failure. */
meshsync_status msy_storage_recover(meshsync_node *node, const struct msy_storage_recovery *request,
                                    meshsync_error *error);

#endif
