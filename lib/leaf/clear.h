/* SPDX-License-Identifier: Apache-2.0 */
/* What a CLEAR kills. Its vector names actors and numbers (docs/internals/format.md, section 5).
 * Where an actor forked that is not enough: which of its fork lines was meant is seen by what the
 * change builds on. */
#ifndef MSY_LEAF_CLEAR_H
#define MSY_LEAF_CLEAR_H

#include "base/buf.h"
#include "clock/vector.h"
#include "log/log.h"
#include "wire/change.h"

struct msy_past {
    struct msy_store_txn *txn;
    uint32_t space;
    const struct msy_change_header *header; /* Of the change. Lent. */
    uint64_t lsn;                           /* Its own, also when it is not in the log yet. */
    struct msy_change_header *scratch;      /* Lent: too large for a stack frame. */
    uint64_t looked; /* All causes of what is marked from here on are marked. */
    uint64_t before; /* All changes before this LSN are causes: a forgotten one says no more. */
    struct msy_buf marks; /* A bit for each LSN before lsn, backwards. */
    bool begun;           /* Marks are made when they are needed first. */
};

/* The caller has set all up to scratch. */
void msy_past_init(struct msy_past *past, struct msy_alloc *alloc);
void msy_past_fini(struct msy_past *past);
/* Does a CLEAR of the change with this vector kill the dots of the change at lsn, named by tip
 * (actor, seq, 8 bytes of its hash)? */
meshsync_status msy_past_clears(struct msy_past *past, const struct msy_vector *vector,
                                const struct msy_tip *tip, uint64_t lsn, bool *clears);

/* Does the change follow from the one at lsn, named as above, whose actor and number it knew? That
 * is another question only where the actor forked. */
meshsync_status msy_past_knew(struct msy_past *past, const struct msy_tip *tip, uint64_t lsn,
                              bool *knew);

/* Replaces vector by that of a CLEAR, whose tips have no hashes. E_PROTOCOL: it is malformed. */
meshsync_status msy_past_read_clear(meshsync_bytes payload, struct msy_vector *vector);

#endif
