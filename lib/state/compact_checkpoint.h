/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which changes of a space of version 2 are final: no decision takes them out any more, so what
 * they killed may be forgotten (docs/internals/format.md, section 7).
 *
 * A decision leaves all that its author holds as it was. So a change is final when each
 * administrator has signed that it holds the change, and all decisions that are known here. A
 * member asks for that by a record "checkpoint", and administrators answer by a record "seen". Both
 * name all that their author holds. Pure functions of a store transaction.
 */
#ifndef MSY_STATE_COMPACT_CHECKPOINT_H
#define MSY_STATE_COMPACT_CHECKPOINT_H

#include "access/decision.h"
#include "access/permissions.h"
#include "base/buf.h"

/* Where the functions below look. */
struct msy_checkpoints {
    struct msy_store_txn *txn;
    struct msy_alloc *alloc;
    uint32_t space;
};

/* Whether nodes may forget changes of the space, and take names of others: it began with version 1,
 * or its terms say so. *known is false at a newcomer that lacks the record which tells. */
meshsync_status msy_checkpoint_allowed(struct msy_store_txn *txn, uint32_t space, bool *known,
                                       bool *allowed);

/* Is it the path of one of the two records? */
bool msy_checkpoint_is(meshsync_bytes path);
/* Appends the array of either record: all that the log has up to an LSN. */
meshsync_status msy_checkpoint_write(const struct msy_checkpoints *in, uint64_t last,
                                     struct msy_buf *array);
/* Reads such an array; the tips point into it. False: it is none. */
bool msy_checkpoint_read(meshsync_bytes array, struct msy_decision_list *tips);

/* The first LSN that a device has not signed for; 0: it has signed nothing. */
meshsync_status msy_checkpoint_signed(const struct msy_checkpoints *in, const uint8_t device[32],
                                      uint64_t *until);

/* Finds the checkpoint that came last, of whichever member; *lsn is 0 when there is none. until:
 * NULL, or gets the first LSN that it does not name, and 0 if it lacks a decision. */
meshsync_status msy_checkpoint_last(const struct msy_checkpoints *in, uint64_t *lsn,
                                    uint64_t *until);

struct msy_final {
    uint64_t until;     /* Changes before this LSN are final; UINT64_MAX: nobody is waited for. */
    uint8_t device[32]; /* The administrator who has signed for the least. */
};
/* except: NULL, or a device that counts as having signed for all. */
meshsync_status msy_checkpoint_final(const struct msy_checkpoints *in,
                                     const struct msy_judge *judge, const uint8_t *except,
                                     struct msy_final *final);

/* Finds the first change of data from *lsn on, and before `until`, with which these changes take
 * so many bytes. *lsn is 0 when they take less. */
meshsync_status msy_checkpoint_weigh(const struct msy_checkpoints *in, uint64_t until,
                                     uint64_t bytes, uint64_t *lsn);

#endif
