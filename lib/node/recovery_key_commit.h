/* SPDX-License-Identifier: Apache-2.0 */
/* Commits changes that are signed by the recovery key. The key has no node of its own, so each such
 * change is applied like a change from a peer. Each one also starts a new epoch (a run of
 * consecutively numbered changes). */
#ifndef MSY_NODE_RECOVERY_KEY_COMMIT_H
#define MSY_NODE_RECOVERY_KEY_COMMIT_H

#include "node/common.h"

struct msy_recovery_change {
    meshsync_space *space;
    struct msy_store_txn *txn;         /* Borrowed. A read transaction on the state that the new
                                          change is based on. */
    const uint8_t *seed;               /* The secret seed of the recovery key. */
    const struct msy_request *request; /* The grants and revocations, as PUTs to paths under
                                          "access". */
};

/* Builds the change and waits until the writer has applied it. */
meshsync_status msy_recovery_commit(const struct msy_recovery_change *foreign,
                                    meshsync_error *error);

#endif
