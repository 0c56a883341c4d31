/* SPDX-License-Identifier: Apache-2.0 */
/* Defines two total orders: one for siblings (concurrent values of a path), and one for values by
 * content. Every replica uses the same orders (docs/internals/format.md, section 6). */
#ifndef MSY_LEAF_LWW_ORDER_H
#define MSY_LEAF_LWW_ORDER_H

#include "clock/dot.h"

struct msy_sibling_order {
    uint64_t hlc;
    struct msy_actor actor;
    uint64_t seq;
    uint32_t index;
    uint32_t entry;       /* Index of the entry in the leaf. */
    uint64_t hash_prefix; /* First bytes of the change's hash. */
};

/* Compares by (hlc, actor, seq, index), then by hash in case an actor forked. Returns a negative
 * number if a sorts first. */
int msy_sibling_compare(const struct msy_sibling_order *a, const struct msy_sibling_order *b);
/* Compares values for collections that resolve conflicts by maximum or minimum. The order is total
 * and uses no floating-point arithmetic. */
int msy_value_compare(const meshsync_value *a, const meshsync_value *b);

#endif
