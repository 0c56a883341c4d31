/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What a peer has forgotten, and what it tells of that. All numbers are big endian, and each of
 * these may stand several times in an event's bytes:
 *
 * NAMES    actor 16, be64 number of the first change, hash 32 of the one before, be32 count, then
 *          count hashes of 32 bytes, of changes in a row. The first change of an actor is never
 *          forgotten. With count 0: a last change of the sender, and a stamp
 *          (log/compact_pending.h)
 * DEAD     be64 LSN, be32 index of an op, be16 length, key in the table of the state: a value that
 *          was killed by a change that is forgotten
 * SETTLED  actor 16, be64 number: what its changes up to there had killed was told
 */
#ifndef MSY_REPLICA_COMPACT_STUBS_H
#define MSY_REPLICA_COMPACT_STUBS_H

#include "replica/machine.h"

/* A name whose predecessor is not here is left out, and counted as pending: it will be asked for
 * again. */
meshsync_status msy_names_receive(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event);
/* Those that still live are removed, and noted as dead. */
meshsync_status msy_names_dead(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_replica_event *event);
meshsync_status msy_names_settled(struct msy_replica *replica, struct msy_space_state *space,
                                  const struct msy_replica_event *event);

#endif
