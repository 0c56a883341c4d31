/* SPDX-License-Identifier: Apache-2.0 */
/* From a change that is in order to the tables: leaves, digests, log, index, vector, heads. */
#ifndef MSY_REPLICA_APPLY_H
#define MSY_REPLICA_APPLY_H

#include "replica/machine.h"

/* Adds or takes off a dot of the digest of a collection. */
meshsync_status msy_apply_digest(struct msy_replica *replica, uint32_t space, uint32_t collection,
                                 const struct msy_dot *dot,
                                 const uint8_t op_hash[MSY_LEAF_HASH_BYTES], bool add);
/* Writes log, index, vector and heads for a change whose ops were applied as lsn_last + 1. */
meshsync_status msy_apply_record(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES], uint32_t flags);
/* Applies all ops of a verified change of a peer, and its record. */
meshsync_status msy_apply_change(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change, const uint8_t *op_hashes,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES]);
/* Takes in a change of which a peer has only the name. header has its actor, number and prev; the
 * change before it is here. */
meshsync_status msy_apply_name(struct msy_replica *replica, struct msy_space_state *space,
                               const struct msy_change_header *header, const struct msy_tip *tip);
/* Remembers the LSN before at the op's path, and marks the leaf as written by lsn. */
meshsync_status msy_apply_touch(struct msy_replica *replica, struct msy_ws_leaf *leaf,
                                uint32_t op_index, uint64_t lsn);
/* Makes room in replica->previous for so many ops. */
meshsync_status msy_apply_room(struct msy_replica *replica, uint32_t ops_count);
/* Writes the record of a change whose ops have their replica->previous; at an old LSN in place of
 * what is there. */
meshsync_status msy_apply_put_log(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                  const struct msy_change *change, const uint8_t *hash,
                                  uint32_t flags);
/* Our clock follows what is accepted, but not what was stamped by a clock that was ahead. */
void msy_apply_stamp(struct msy_replica *replica, struct msy_space_state *space, uint64_t hlc);
/* Reads an ADD's payload. */
int64_t msy_apply_delta(meshsync_bytes payload);
/* Adds a RESET's payload to a leaf. */
meshsync_status msy_apply_reset(struct msy_leaf *leaf, meshsync_bytes payload);

/* Sets flags in the record at an LSN. */
meshsync_status msy_apply_flag(struct msy_replica *replica, uint64_t lsn, uint32_t flags);

#endif
