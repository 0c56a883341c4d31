/* SPDX-License-Identifier: Apache-2.0 */
/* The identifiers of actors, ops and changes. */
#ifndef MSY_CLOCK_DOT_H
#define MSY_CLOCK_DOT_H

#include <stdbool.h>
#include <string.h>

#include <meshsync/types.h>

struct msy_actor {
    uint8_t id[MESHSYNC_ACTOR_ID_BYTES];
};

/* A dot is the unique id of an op. It consists of the actor and sequence number of the op's change,
 * and the op's index in that change. */
struct msy_dot {
    struct msy_actor actor;
    uint64_t seq;
    uint32_t index;
};

/* A reference to one change, called a tip. It is used for version vector entries and for causal
 * dependencies. */
struct msy_tip {
    struct msy_actor actor;
    uint64_t seq;
    uint8_t hash[32]; /* The change's hash. If only a prefix is known, the rest is zero. */
};

static inline int msy_actor_compare(const struct msy_actor *a, const struct msy_actor *b)
{
    return memcmp(a->id, b->id, sizeof a->id);
}

static inline bool msy_actor_equal(const struct msy_actor *a, const struct msy_actor *b)
{
    return msy_actor_compare(a, b) == 0;
}

#endif
