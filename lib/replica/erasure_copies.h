/* SPDX-License-Identifier: Apache-2.0 */
/*
 * An undo that has not seen an erasure may restore an erased value as a new op. A node that has
 * both commits a follow-up erasure in the same batch. It deletes just these copies, by name, so
 * that real concurrent writes stay and nodes of earlier releases reach the same state. A device
 * that may delete but not erase only deletes them.
 */
#ifndef MSY_REPLICA_ERASURE_COPIES_H
#define MSY_REPLICA_ERASURE_COPIES_H

#include "replica/machine.h"

/* Release 0.1 cannot take a redacted change. So in a space of version 1, a running node gives its
 * peers this long to fetch an undo before it redacts it. */
enum { MSY_COPIES_HOLD_MS = 3000 };

/* Checks the changes from space->copies_lsn on. Call it when it is known which changes count. */
meshsync_status msy_erasure_copies(struct msy_replica *replica, struct msy_space_state *space);

#endif
