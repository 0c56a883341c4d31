/* SPDX-License-Identifier: Apache-2.0 */
/* From intents to ops, for the local change that is being built. */
#ifndef MSY_REPLICA_INTENT_H
#define MSY_REPLICA_INTENT_H

#include "replica/machine.h"

/* msgpack nil, the payload of ops that carry nothing. */
extern const uint8_t msy_commit_nil[1];

/* Applies one checked intent to the leaves and the builder. */
meshsync_status msy_commit_intent(struct msy_commit *at, const struct msy_intent *intent);
/* Adds the op with the kills collected so far, and its dot to the leaf when it has one. */
meshsync_status msy_commit_op(struct msy_commit *at, struct msy_ws_leaf *leaf, uint32_t kind,
                              meshsync_bytes path, meshsync_bytes payload);
/* Takes one entry of a leaf away and says so in the op being built. */
meshsync_status msy_commit_kill(struct msy_commit *at, struct msy_ws_leaf *leaf, uint32_t entry);
/* The leaf at a path of the collection at hand. */
meshsync_status msy_commit_leaf(struct msy_commit *at, meshsync_bytes path,
                                struct msy_ws_leaf **leaf);

#endif
