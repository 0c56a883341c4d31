/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Determines which dots a CLEAR op (a range delete) supersedes. The op carries a version vector of
 * actors and sequence numbers (docs/internals/format.md, section 5). If an actor has forked, two
 * changes can have the same sequence number. Of the two, the op supersedes only the change that the
 * op's author had seen.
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
    uint64_t lsn;                           /* LSN of the change that contains the op. The change
                                               need not be in the log yet. */
    struct msy_change_header *scratch;      /* Borrowed; too large for a stack frame. */
    uint64_t looked;      /* The search for ancestors has gone back to this LSN. */
    uint64_t before;      /* Upper bound on the LSN of a discarded ancestor, or 0. The search ends
                             there, and all earlier changes count as ancestors. */
    struct msy_buf marks; /* Bitmap of the ancestors found. Bit i stands for the change at lsn - 1 -
                             i. */
    bool begun;           /* True once the search for ancestors has started. The search runs only on
                             demand. */
};

/* Initializes the search for ancestors. The caller must first set the fields txn, space, header,
 * lsn and scratch. */
void msy_clear_init(struct msy_clear *clear, struct msy_alloc *alloc);
void msy_clear_fini(struct msy_clear *clear);
/* Sets *clears if a CLEAR op supersedes the dots of the change at lsn. `clear` describes the change
 * that contains the op, and `vector` is the op's version vector. tip holds the actor, the seq and
 * the first 8 hash bytes of the change at lsn. */
meshsync_status msy_clear_covers(struct msy_clear *clear, const struct msy_vector *vector,
                                 const struct msy_tip *tip, uint64_t lsn, bool *clears);

/*
 * Sets *knew to true if the change at lsn is a causal ancestor of the change in clear->header.
 * `tip` identifies the change at lsn. The caller must already have compared actors and sequence
 * numbers and found a match. This function only rules out a false match caused by a forked actor.
 */
meshsync_status msy_clear_has_ancestor(struct msy_clear *clear, const struct msy_tip *tip,
                                       uint64_t lsn, bool *knew);

/* Sets *follows unless the change at LSN `later` is known not to have the one at `earlier` as an
 * ancestor. Reads the log between them. */
meshsync_status msy_clear_follows(struct msy_store_txn *txn, struct msy_alloc *alloc,
                                  uint32_t space, uint64_t later, uint64_t earlier, bool *follows);

/* Parses the payload of a CLEAR op into vector, replacing its contents. The tips have no hashes.
 * Returns E_PROTOCOL if the payload is malformed. */
meshsync_status msy_clear_read_vector(meshsync_bytes payload, struct msy_vector *vector);

#endif
