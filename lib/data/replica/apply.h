/* SPDX-License-Identifier: Apache-2.0 */
/* Applies accepted changes to the store. Local commits and changes from peers share these
 * functions. */
#ifndef MSY_REPLICA_APPLY_H
#define MSY_REPLICA_APPLY_H

#include "replica/forks_detect.h"
#include "replica/leaf_range.h"

/* Adds a dot to the digest of a collection, or removes it if `add` is false. */
meshsync_status msy_apply_digest(struct msy_replica *replica, uint32_t space, uint32_t collection,
                                 const struct msy_dot *dot,
                                 const uint8_t op_hash[MSY_LEAF_HASH_BYTES], bool add);
/* Updates the log, actor index, version vector and heads for a change. The change's ops must
 * already have been applied with the LSN lsn_last + 1. */
meshsync_status msy_apply_record(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES], uint32_t flags);
/* Like msy_apply_record(), for a change whose LSN was assigned in an earlier batch. */
meshsync_status msy_apply_record_at(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct msy_change *change,
                                    const uint8_t hash[MSY_CHANGE_HASH_BYTES], uint32_t flags,
                                    uint64_t lsn);
/* Adds a change to the actor index, the version vector and the heads. */
meshsync_status msy_apply_index(struct msy_replica *replica, struct msy_space_state *space,
                                const struct msy_change_header *header,
                                const struct msy_place *place, const struct msy_tip *tip,
                                uint64_t lsn);
/* Lets a CLEAR op pause. The next range must then start at that op, and must ignore its element of
 * replica->previous, which the first call has filled in. */
struct msy_clear_pause {
    struct msy_range_slice leaves;
    uint32_t op;
};
/* The ops from `first` up to, but excluding, `end` of the change that will be stored at `lsn`. */
struct msy_op_range {
    uint64_t lsn;
    uint32_t first, end;
    struct msy_clear_pause *pause; /* May be NULL. */
    /* What earlier ranges put into replica->previous, if their leaves have been dropped since. */
    const uint64_t *previous;
    /* True if the change is excluded. Its ops then only join the histories of their paths. An
     * increment also joins its actor's sum, and the caller must list it as omitted. */
    bool excluded;
};
/* Applies some ops of a verified change to the leaves, and fills in replica->previous for them. */
meshsync_status msy_apply_ops(struct msy_replica *replica, struct msy_space_state *space,
                              const struct msy_change *change, const uint8_t *op_hashes,
                              const uint8_t hash[MSY_CHANGE_HASH_BYTES], struct msy_op_range range);
/* Applies all ops of a verified change from a peer and appends the change to the log. */
meshsync_status msy_apply_change(struct msy_replica *replica, struct msy_space_state *space,
                                 const struct msy_change *change, const uint8_t *op_hashes,
                                 const uint8_t hash[MSY_CHANGE_HASH_BYTES]);
/* Records that the change at `lsn` wrote the leaf, and saves the leaf's previous LSN in
 * replica->previous. */
meshsync_status msy_apply_touch(struct msy_replica *replica, struct msy_ws_leaf *leaf,
                                uint32_t op_index, uint64_t lsn);
/* Grows replica->previous to hold `ops_count` ops. */
meshsync_status msy_apply_reserve(struct msy_replica *replica, uint32_t ops_count);
/* Writes the log record of a change, replacing any existing record at `lsn`. replica->previous must
 * be filled in for every op. */
meshsync_status msy_apply_put_log(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                                  const struct msy_change *change, const uint8_t *hash,
                                  uint32_t flags);
/* Advances the local HLC to the timestamp of an accepted change, unless that timestamp is too far
 * in the future. */
void msy_apply_timestamp(struct msy_replica *replica, struct msy_space_state *space, uint64_t hlc);
/* Applies an ADD or RESET op to a leaf. After a RESET op, call msy_reset_recompute(). */
meshsync_status msy_apply_counter(const struct msy_space_state *space, struct msy_leaf *leaf,
                                  const struct msy_dot *dot, uint64_t lsn, uint32_t kind,
                                  meshsync_bytes payload);

/* Sets and clears flags of the log record at `lsn`. */
meshsync_status msy_apply_flags(struct msy_replica *replica, uint64_t lsn, uint32_t set,
                                uint32_t unset);

#endif
