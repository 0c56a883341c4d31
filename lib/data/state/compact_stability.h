/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Determines which changes of a version 2 space are stable. A change is stable if no access
 * decision (a grant or revocation) can exclude it any more. Only then does an administrator
 * seal it in a snapshot (docs/internals/format.md, section 7).
 *
 * An access decision never affects changes that its author had already received. A change is
 * therefore stable once every administrator has acknowledged both the change and all access
 * decisions known to this node. A member requests acknowledgements by writing a "checkpoint"
 * record, and administrators reply with a "seen" record. Each record acknowledges all changes that
 * its author has received. These functions only read a store transaction.
 */
#ifndef MSY_STATE_COMPACT_STABILITY_H
#define MSY_STATE_COMPACT_STABILITY_H

#include "access/last_change.h"
#include "access/permissions_snapshot.h"
#include "access/record_encoding.h"
#include "base/buf.h"

/* The transaction and space that the functions below operate on. */
struct msy_checkpoints {
    struct msy_store_txn *txn;
    struct msy_alloc *alloc;
    uint32_t space;
};

/* Sets *allowed to true if nodes may compact the space and accept signed snapshots. This is the
 * case if the space was created as version 1, or with compaction enabled. Sets *known to false if
 * this node has not yet received the space's first change. */
meshsync_status msy_checkpoint_allowed(struct msy_store_txn *txn, uint32_t space, bool *known,
                                       bool *allowed);

/* Returns true for the path of a "checkpoint" or "seen" record. */
bool msy_checkpoint_is(meshsync_bytes path);
/* Appends the msgpack array for a "checkpoint" or "seen" record. The record acknowledges the log up
 * to LSN `last`. */
meshsync_status msy_checkpoint_write(const struct msy_checkpoints *in, uint64_t last,
                                     struct msy_buf *array);
/* The same for a departure. If `own` is a device, the cut lists only that device's tips, so that
 * the record does not grow with the number of past members. */
meshsync_status msy_checkpoint_write_departure(const struct msy_checkpoints *in, uint64_t last,
                                               const uint8_t *own, struct msy_buf *array);
/* Parses the array of a "checkpoint" or "seen" record. The tips point into the array. Returns false
 * if it is malformed. */
bool msy_checkpoint_read(meshsync_bytes array, struct msy_decision_list *tips);

/* What the author of a "checkpoint" or "seen" record says about itself. */
enum msy_checkpoint_flag {
    MSY_CHECKPOINT_SIGNS = 1,       /* Its release signs snapshots. */
    MSY_CHECKPOINT_UNRECONCILED = 2 /* It does not sign, because its state may be wrong. */
};
/* Gets the flags of a device's latest such record, or 0 if it has none. */
meshsync_status msy_checkpoint_flags(const struct msy_checkpoints *in, const uint8_t device[32],
                                     uint64_t *flags);

/* Gets the first LSN that a device has not acknowledged, or 0 if it has acknowledged nothing. */
meshsync_status msy_checkpoint_acked(const struct msy_checkpoints *in, const uint8_t device[32],
                                     uint64_t *until);

/* Sets *lsn to the LSN of the newest checkpoint record by any member, or to 0 if there is none. If
 * `until` is not NULL, sets *until to the first LSN that the checkpoint does not cover. *until is 0
 * if the checkpoint does not cover every access decision. */
meshsync_status msy_checkpoint_last(const struct msy_checkpoints *in, uint64_t *lsn,
                                    uint64_t *until);

struct msy_stable {
    uint64_t until;     /* Changes before this LSN are stable; UINT64_MAX if no acknowledgement is
                           awaited. */
    uint8_t device[32]; /* The administrator whose acknowledgement is furthest behind. */
};
/* Computes how much of the log is stable, that is, acknowledged by every administrator. If `except`
 * is not NULL, the device `except` is assumed to have acknowledged everything. */
meshsync_status msy_checkpoint_stable(const struct msy_checkpoints *in,
                                      const struct msy_perms *perms, const uint8_t *except,
                                      struct msy_stable *stable);

/* Adds up the sizes of the changes in [*lsn, until) that write data. Sets *lsn to the change at
 * which the total reaches `bytes`, or to 0 if the total stays smaller. */
meshsync_status msy_checkpoint_weigh(const struct msy_checkpoints *in, uint64_t until,
                                     uint64_t bytes, uint64_t *lsn);

#endif
