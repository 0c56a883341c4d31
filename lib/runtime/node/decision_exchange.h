/* SPDX-License-Identifier: Apache-2.0 */
/* A decision that takes rights away excludes each change of its subject that its author lacks, even
 * one that another node has acknowledged. These functions sync a space before and after such a
 * decision. They block, and `flags` is as in enum meshsync_revoke. */
#ifndef MSY_NODE_DECISION_EXCHANGE_H
#define MSY_NODE_DECISION_EXCHANGE_H

#include "node/storage_hooks.h"

/* What a decision puts at risk. */
struct msy_stakes {
    bool excludes;           /* True if it can exclude changes. */
    bool takes;              /* True if it takes rights away, which others must come to know. */
    meshsync_bytes subjects; /* The ids of the devices that lose rights, which need not answer. */
};

/* Fetches from the space's storage, relay and peers. If stakes->excludes is set, fails with
 * E_UNREACHABLE unless they have delivered their changes. */
meshsync_status msy_exchange_before(meshsync_space *space, const struct msy_stakes *stakes,
                                    uint32_t flags, meshsync_error *error);
/* Sends the decision to the peers and the relay. If stakes->takes is set, fails with E_UNREACHABLE
 * unless the relay has it or, in a space with neither relay nor storage, a known member. */
meshsync_status msy_exchange_after(meshsync_space *space, const struct msy_stakes *stakes,
                                   uint32_t flags, meshsync_error *error);
/* Uploads the decision to the storage, if there is one, and fails likewise. `status` is the result
 * of the decision and of msy_exchange_after(). */
meshsync_status msy_exchange_store(meshsync_space *space, meshsync_status status, uint64_t flags,
                                   enum msy_storage_errand errand, meshsync_error *error);

#endif
