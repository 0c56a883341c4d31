/* SPDX-License-Identifier: Apache-2.0 */
/* A decision that takes rights away excludes each change of its subject that its author lacks, even
 * one that another node has acknowledged. These functions sync a space before and after such a
 * decision. They block, and `flags` is as in enum meshsync_revoke. */
#ifndef MSY_NODE_DECISION_EXCHANGE_H
#define MSY_NODE_DECISION_EXCHANGE_H

#include "node/common.h"

/* What a decision puts at risk. */
struct msy_stakes {
    bool excludes;           /* True if it can exclude changes. */
    meshsync_bytes subjects; /* The ids of the devices that lose rights, which need not answer. */
};

/* Fetches from the space's storage, relay and peers. If stakes->excludes is set, fails with
 * E_UNREACHABLE unless they have delivered their changes. */
meshsync_status msy_exchange_before(meshsync_space *space, const struct msy_stakes *stakes,
                                    uint32_t flags, meshsync_error *error);
/* Sends the decision to the peers and the relay that answer, unless the node does so by itself. */
void msy_exchange_after(meshsync_space *space, uint32_t flags);

#endif
