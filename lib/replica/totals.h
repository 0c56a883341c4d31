/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The two forms of digests (docs/internals/protocol.md, section 9). In the first each increment is
 * a dot for ever. In the second a counter is one element, made of its totals: that digest follows
 * from the leaves alone, so it does not need the increments. A space begins with the first, and
 * changes to the second when the record that says so arrives: its terms, or its upgrade.
 */
#ifndef MSY_REPLICA_TOTALS_H
#define MSY_REPLICA_TOTALS_H

#include "replica/machine.h"

/* Do the digests of a space have totals? For the write set, whose user is the replica. */
bool msy_totals_in(void *replica, uint32_t space);
/* At the end of a batch, when its write set was flushed: changes the form if that is due. Only
 * collections with counters are summed anew. */
meshsync_status msy_totals_settle(struct msy_replica *replica, struct msy_space_state *space);

#endif
