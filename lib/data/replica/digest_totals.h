/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Switches between the two digest formats (docs/internals/protocol.md, section 9).
 *
 * In the first format, each increment of a counter is a permanent element of the digest. In the
 * second format, each counter is a single element, computed from its totals. The second format can
 * therefore be computed from the leaves alone. A space starts with the first format. A genesis or
 * upgrade record can select the second format, and the space switches when that record arrives.
 */
#ifndef MSY_REPLICA_DIGEST_TOTALS_H
#define MSY_REPLICA_DIGEST_TOTALS_H

#include "replica/machine.h"

/* Returns true if the digests of a space use counter totals. This is the write set's callback, with
 * the replica as its user pointer. */
bool msy_totals_in(void *replica, uint32_t space);
/* Switches the digest format if the control records require it. Only collections with counters are
 * recomputed. Call at the end of a batch, after the write set is flushed. */
meshsync_status msy_totals_settle(struct msy_replica *replica, struct msy_space_state *space);

#endif
