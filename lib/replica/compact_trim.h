/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Trimmed changes in the log (wire/change_trim.h): writes a record again with less in it, and notes
 * what follows from one that a peer gave. Compacting trims ops away (replica/compact.h), and an
 * erasure blanks values (replica/erasure.h).
 */
#ifndef MSY_REPLICA_COMPACT_TRIM_H
#define MSY_REPLICA_COMPACT_TRIM_H

#include "replica/machine.h"

/* An op of data that is not gone. */
struct msy_trim_op {
    void *user;
    const struct msy_change *change;
    const uint8_t *hash; /* Of the change. */
    uint64_t lsn;
    const struct msy_op *op;
    uint32_t index;
    bool dead; /* It is noted as dead. */
};

struct msy_trim {
    uint64_t lsn;
    /* Says what is to be left of an op. Must not write to the store, nor use replica->change. */
    meshsync_status (*choose)(const struct msy_trim_op *op, enum msy_op_form *form);
    void *user;
    bool only_smaller; /* The record stays as it is unless an eighth of it is saved. */
    /* Out: */
    uint32_t ops;  /* That were trimmed. */
    uint32_t work; /* In ops that are hashed and written. */
};

/* Trims the change at an LSN, which is no name. After E_STORE_CORRUPT, and E_BUSY, which says that
 * the store has no room for the new record, nothing was written. */
meshsync_status msy_trim(struct msy_replica *replica, struct msy_space_state *space,
                         struct msy_trim *trim);
/* Makes the leaves follow replica->change, which is another form of the record at an LSN: large
 * values are read at their places in it. */
meshsync_status msy_trim_move(struct msy_replica *replica, uint32_t space, uint64_t lsn);
/* Notes the trimmed ops of replica->change as dead, where it came from a peer to this LSN. owes:
 * what those that are gone had killed is not known here. */
meshsync_status msy_trim_taken(struct msy_replica *replica, uint32_t space, uint64_t lsn,
                               bool owes);

/* E_PROTOCOL: the space keeps all its changes in full. *known is false at a newcomer that lacks the
 * record which says so. */
meshsync_status msy_trim_allowed(struct msy_replica *replica, const struct msy_space_state *space,
                                 bool *known);
/* Versions from before now cannot be read any more: what forgotten ops had done, nobody tells. The
 * roll call finds only what they killed of what lives. */
meshsync_status msy_trim_raise(struct msy_replica *replica, uint32_t space);

#endif
