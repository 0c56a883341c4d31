/* SPDX-License-Identifier: Apache-2.0 */
/* Commits changes that are signed by the recovery key. The key has no node of its own, so each such
 * change is applied like a change from a peer. Each one also starts a new epoch (a run of
 * consecutively numbered changes). */
#ifndef MSY_NODE_RECOVERY_KEY_COMMIT_H
#define MSY_NODE_RECOVERY_KEY_COMMIT_H

#include "node/common.h"

struct msy_recovery_change {
    meshsync_space *space;
    struct msy_store_txn *txn; /* Borrowed. A read transaction on the state that the new
                                          change is based on. */
    const uint8_t *seed;       /* The seed of the recovery key, or of an old device key. */
    uint32_t
        version; /* The change format that the records need, or 0 for grants and revocations. */
    const struct msy_request *request; /* PUTs of control records. */
};

/* Builds the change and waits until the writer has applied it. */
meshsync_status msy_recovery_commit(const struct msy_recovery_change *foreign,
                                    meshsync_error *error);

#endif
