/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The base of a folded counter is the value that an undo to a pinned tag gave it. It is stated,
 * negated, as a prefix of the all-zero actor, which has no increments. The prefix's `last` is a
 * serial number, so that the latest base wins (docs/internals/format.md).
 */
#ifndef MSY_WIRE_COUNTER_BASE_H
#define MSY_WIRE_COUNTER_BASE_H

#include "clock/dot.h"

/* Returns the serial number of a prefix that is a base, and 0 for any other prefix. A base sorts
 * first. Adding 1 to the result never overflows, even if a faulty author stated the number. */
static inline uint64_t msy_counter_base_serial(const struct msy_actor *actor, uint64_t last)
{
    const struct msy_actor nobody = {{0}};
    if (!msy_actor_equal(actor, &nobody)) {
        return 0;
    }
    return last < UINT64_MAX ? last : UINT64_MAX - 1;
}

#endif
