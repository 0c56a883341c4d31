/* SPDX-License-Identifier: Apache-2.0 */
/* Tells verification what discarded changes imply for the stored ones. */
#ifndef MSY_VERIFY_HOLES_H
#define MSY_VERIFY_HOLES_H

#include "log/log.h"
#include "verify/verify.h"

struct msy_holes {
    struct msy_alloc *alloc;
    struct msy_store_txn *txn;
    uint32_t space;
    uint64_t until;      /* Changes before this LSN may be discarded; 0 if none are. */
    uint64_t *continued; /* Owned, ascending. Hash prefixes of the predecessors of all chains. */
    uint32_t count, cap;
};

/* Follows every device's chains back from the version vector. Adds to *damaged if a chain cannot be
 * described. Call msy_holes_fini() even after a failure. */
meshsync_status msy_holes_init(struct msy_holes *holes, struct msy_alloc *alloc,
                               struct msy_store_txn *txn, uint32_t space, uint64_t *damaged);
void msy_holes_fini(struct msy_holes *holes);
/* Sets *continued if the device of the stored change `tip` made a later change, stored or not. */
meshsync_status msy_holes_continued(const struct msy_holes *holes, const struct msy_tip *tip,
                                    bool *continued);
/* Reports each change that is indexed but has no record. It was lost, not discarded. */
meshsync_status msy_holes_check_index(const struct msy_holes *holes,
                                      meshsync_verify_report *report);

#endif
