/* SPDX-License-Identifier: Apache-2.0 */
/* Determines which dots a CLEAR op (a range delete) supersedes. The op's version vector lists
 * actors and sequence numbers (docs/internals/format.md, section 5). These are ambiguous if an
 * actor has forked; the causal ancestors of the op's change then identify the fork line. */
#ifndef MSY_LEAF_CLEAR_H
#define MSY_LEAF_CLEAR_H

#include "base/buf.h"
#include "clock/vector.h"
#include "log/log.h"
#include "wire/change.h"

struct msy_clear {
    struct msy_store_txn *txn;
    uint32_t space;
    const struct msy_change_header *header; /* Header of the change. Borrowed. */
    uint64_t lsn;                           /* LSN of the change, even if it is not in the log
                                               yet. */
    struct msy_change_header *scratch;      /* Borrowed; too large for a stack frame. */
    uint64_t looked;      /* The dependencies of all marked changes from this LSN on are marked. */
    uint64_t before;      /* LSN of a stub that was reached. All earlier changes are treated as
                             ancestors. */
    struct msy_buf marks; /* Ancestor bitmap: one bit per LSN below lsn, descending. */
    bool begun;           /* The bitmap has been started; it is built on demand. */
};

/* The caller must first set the members from txn to scratch. */
void msy_clear_init(struct msy_clear *clear, struct msy_alloc *alloc);
void msy_clear_fini(struct msy_clear *clear);
/* Sets *clears if a CLEAR op with this vector, in the change that `clear` describes, supersedes the
 * dots of the change at lsn. tip identifies the change at lsn by actor, seq and 8 bytes of its
 * hash. */
meshsync_status msy_clear_covers(struct msy_clear *clear, const struct msy_vector *vector,
                                 const struct msy_tip *tip, uint64_t lsn, bool *clears);

/* Sets *knew if the change at lsn, identified by tip, is a causal ancestor of the change that
 * `clear` describes. The caller must have checked that the latter change covers tip's actor and
 * seq. That check alone is insufficient only if the actor has forked. */
meshsync_status msy_clear_has_ancestor(struct msy_clear *clear, const struct msy_tip *tip,
                                       uint64_t lsn, bool *knew);

/* Parses the payload of a CLEAR op into vector, replacing its contents. The tips have no hashes.
 * Returns E_PROTOCOL if the payload is malformed. */
meshsync_status msy_clear_read_vector(meshsync_bytes payload, struct msy_vector *vector);

#endif
