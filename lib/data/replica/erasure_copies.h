/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Erases copies of erased values. An undo that is concurrent with an erasure may restore an erased
 * value as a new op. As soon as a node has both changes, it commits a second erasure that removes
 * the copy.
 *
 * The second erasure deletes only the copies, by explicit reference. Other concurrent writes
 * therefore survive, and nodes of earlier releases reach the same state. If a device may delete but
 * not erase, it merely deletes the copies, and their values stay in the log.
 */
#ifndef MSY_REPLICA_ERASURE_COPIES_H
#define MSY_REPLICA_ERASURE_COPIES_H

#include "replica/machine.h"

/* In a version 1 space, a running node waits this long before redacting an undo. The delay lets
 * peers fetch the undo first, because release 0.1 cannot accept a redacted change. */
enum { MSY_COPIES_HOLD_MS = 3000 };

/* Erases any copies of erased values in the changes from space->copies_lsn onward. Call after
 * msy_authz_end(). */
meshsync_status msy_erasure_copies(struct msy_replica *replica, struct msy_space_state *space);

#endif
