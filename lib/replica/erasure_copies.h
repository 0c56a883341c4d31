/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Erases copies of erased values. An undo that is concurrent with an erasure may restore an erased
 * value as a new op. As soon as a node has both changes, it commits a follow-up erasure of the
 * copy.
 *
 * The follow-up erasure deletes only these copies, by explicit reference. Other concurrent writes
 * therefore survive, and nodes of earlier releases reach the same state. A device that has
 * permission to delete but not to erase only deletes the copies, and their values stay in the log.
 */
#ifndef MSY_REPLICA_ERASURE_COPIES_H
#define MSY_REPLICA_ERASURE_COPIES_H

#include "replica/machine.h"

/* Release 0.1 cannot accept a redacted change. In a version 1 space, a running node therefore gives
 * its peers this long to fetch an undo before redacting it. */
enum { MSY_COPIES_HOLD_MS = 3000 };

/* Checks the changes from space->copies_lsn on. Call after the exclusion marks are updated. */
meshsync_status msy_erasure_copies(struct msy_replica *replica, struct msy_space_state *space);

#endif
