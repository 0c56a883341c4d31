/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Answers happened-before queries for the changes at or after a given LSN.
 *
 * Changes are grouped into lines. A line is a sequence of one device's changes in which each change
 * depends on the previous one. An author always sees a prefix of a line, so a single number
 * describes how much of the line the author had seen. That number is computed on demand, for one
 * line at a time.
 */
#ifndef MSY_UNDO_CAUSALITY_H
#define MSY_UNDO_CAUSALITY_H

#include "log/log.h"
#include "wire/change.h"

enum { MSY_CAUSALITY_LINES = 8 };

/* Cached result for one line (a sequence of one device's consecutive changes). seen[i] identifies
 * the newest change in the line that the author of change i had seen. The value is a change number
 * plus 1, or 0 if the author had seen none. */
struct msy_causality_line {
    uint32_t line;
    uint32_t *seen; /* Owned; NULL if the cache slot is unused. */
};

struct msy_causality {
    struct msy_alloc *alloc;
    uint64_t *lsns; /* Owned. The LSNs of the changes, ascending. A change's number is its index. */
    uint32_t count, lsns_cap;
    uint32_t *first;  /* Owned. Start of each change's entries in `causes`, plus an end marker. */
    uint32_t *line;   /* Owned. For each change, the number of the line (per-device sequence) that
                         contains it. */
    uint32_t *causes; /* Owned. The dependencies of each change, as change numbers. Dependencies
                         older than the first change are left out. */
    uint32_t causes_count, causes_cap;
    uint32_t *tails; /* Owned. The last change of each line (per-device sequence of changes). */
    uint32_t tails_count, tails_cap;
    struct msy_causality_line lines[MSY_CAUSALITY_LINES];
    uint32_t next; /* Next cache slot to reuse. */
};

/* Reads the change headers from an LSN to the end of the log. After a failure, only
 * msy_causality_fini() may be called. */
meshsync_status msy_causality_init(struct msy_causality *seen, struct msy_alloc *alloc,
                                   struct msy_store_txn *txn, uint32_t space, uint64_t from);
void msy_causality_fini(struct msy_causality *seen);
/* Sets *follows if the change at `earlier` happened before the change at `later`. Both must be
 * among the changes that were read. */
meshsync_status msy_causality_follows(struct msy_causality *seen, uint64_t later, uint64_t earlier,
                                      bool *follows);

#endif
