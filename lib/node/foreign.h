/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Changes that another key than that of this node signs: the recovery key has no node of its own.
 * Each is the first of a new epoch of that key, and comes in like a change of a peer.
 */
#ifndef MSY_NODE_FOREIGN_H
#define MSY_NODE_FOREIGN_H

#include "node/common.h"

struct msy_foreign {
    meshsync_space *space;
    struct msy_store_txn *txn;         /* What the change builds on; lent. */
    const uint8_t *seed;               /* Of the key; secret. */
    const struct msy_request *request; /* Decisions about devices: PUTs below "access". */
};

/* Makes the change and waits until it is taken in. */
meshsync_status msy_foreign_commit(const struct msy_foreign *foreign, meshsync_error *error);

#endif
