/* SPDX-License-Identifier: Apache-2.0 */
/* A version vector, which holds the latest known change of each actor. An entry also covers all
 * earlier changes of its actor. It further covers the actor's predecessors, which are the actors
 * that the same device used earlier (see docs/internals/format.md). */
#ifndef MSY_CLOCK_VERSION_VECTOR_H
#define MSY_CLOCK_VERSION_VECTOR_H

#include "base/alloc.h"
#include "clock/dot.h"

struct msy_vector {
    struct msy_tip *tips; /* Owned. Sorted by actor, without duplicates. */
    uint32_t count;
    uint32_t cap;
    struct msy_alloc *alloc;
};

void msy_vector_init(struct msy_vector *vector, struct msy_alloc *alloc);
void msy_vector_fini(struct msy_vector *vector);
void msy_vector_reset(struct msy_vector *vector);
/* Returns the entry of an actor, or NULL if there is none. */
const struct msy_tip *msy_vector_get(const struct msy_vector *vector,
                                     const struct msy_actor *actor);
/* Inserts tip, or replaces its actor's entry if tip has a higher sequence number. */
meshsync_status msy_vector_raise(struct msy_vector *vector, const struct msy_tip *tip);
/* Removes the entry of an actor, if there is one. */
void msy_vector_drop(struct msy_vector *vector, const struct msy_actor *actor);
meshsync_status msy_vector_copy(struct msy_vector *to, const struct msy_vector *from);

#endif
