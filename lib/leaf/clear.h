/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Determines which dots a CLEAR op (a range delete) supersedes. The op carries a version vector of
 * actors and sequence numbers (docs/internals/format.md, section 5). If an actor has forked, two
 * changes can have the same sequence number. The op then supersedes only the change that its author
 * had seen.
 */
#ifndef MSY_LEAF_CLEAR_H
#define MSY_LEAF_CLEAR_H

#include "base/buf.h"
#include "clock/version_vector.h"
#include "log/log.h"
#include "wire/change.h"

struct msy_clear {
    struct msy_store_txn *txn;
    uint32_t space;
    const struct msy_change_header *header; /* Header of the change that contains the op.
                                               Borrowed. */
    uint64_t lsn;                           /* LSN of that change, which need not be in the log
                                               yet. */
    struct msy_change_header *scratch;      /* Borrowed; too large for a stack frame. */
    uint64_t looked;      /* The search for ancestors has gone back to this LSN. */
    uint64_t before;      /* LSN of the stub that ended the search, or 0. All earlier changes count
                             as ancestors. */
    struct msy_buf marks; /* Bitmap of the ancestors found. Bit i stands for the change at lsn - 1 -
                             i. */
    bool begun;           /* The bitmap has been started; it is built on demand. */
};

/* The caller must first set txn, space, header, lsn and scratch. */
void msy_clear_init(struct msy_clear *clear, struct msy_alloc *alloc);
void msy_clear_fini(struct msy_clear *clear);
/* Sets *clears if a CLEAR op supersedes the dots of the change at lsn. `clear` describes the change
 * that contains the op, and `vector` is the op's version vector. tip holds the actor, the seq and
 * the first 8 hash bytes of the change at lsn. */
meshsync_status msy_clear_covers(struct msy_clear *clear, const struct msy_vector *vector,
                                 const struct msy_tip *tip, uint64_t lsn, bool *clears);

/* Sets *knew if the change at lsn is a causal ancestor of the change that `clear` describes. tip
 * identifies the change at lsn. The caller must already have checked this by actor and sequence
 * number. This function handles the remaining case, in which the actor has forked. */
meshsync_status msy_clear_has_ancestor(struct msy_clear *clear, const struct msy_tip *tip,
                                       uint64_t lsn, bool *knew);

/* Parses the payload of a CLEAR op into vector, replacing its contents. The tips have no hashes.
 * Returns E_PROTOCOL if the payload is malformed. */
meshsync_status msy_clear_read_vector(meshsync_bytes payload, struct msy_vector *vector);

#endif
