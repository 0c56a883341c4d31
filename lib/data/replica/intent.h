/* SPDX-License-Identifier: Apache-2.0 */
/* Translates intents (requested writes) into the ops of the local change that is being built. */
#ifndef MSY_REPLICA_INTENT_H
#define MSY_REPLICA_INTENT_H

#include "replica/machine.h"

/* The msgpack encoding of nil, which is the payload of ops that carry no data. */
extern const uint8_t msy_commit_nil[1];

/* Applies one checked intent to the leaves and to the change builder. */
meshsync_status msy_commit_intent(struct msy_commit *at, const struct msy_intent *intent);
/* Adds an op to the change being built. The op supersedes the dots that were passed to
 * msy_commit_kill() since the previous op. If the op creates a live dot, the dot is added to the
 * leaf. */
meshsync_status msy_commit_op(struct msy_commit *at, struct msy_ws_leaf *leaf, uint32_t kind,
                              meshsync_bytes path, meshsync_bytes payload);
/* Removes one entry from a leaf, and records that the next op supersedes that entry. */
meshsync_status msy_commit_kill(struct msy_commit *at, struct msy_ws_leaf *leaf, uint32_t entry);
/* Gets the leaf at `path` in the current collection. */
meshsync_status msy_commit_leaf(struct msy_commit *at, meshsync_bytes path,
                                struct msy_ws_leaf **leaf);
/* Returns the dot of an op of the change being built. */
static inline struct msy_dot msy_commit_dot(const struct msy_commit *at, uint32_t index)
{
    const struct msy_change_header *header = &at->replica->header;
    struct msy_dot dot = {.actor = header->actor, .seq = header->seq, .index = index};
    if (header->seq == 1) {
        msy_change_actor_id(&at->replica->hasher, header, &dot.actor);
    }
    return dot;
}

#endif
