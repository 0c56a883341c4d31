/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Which change had seen which, among those from one LSN on. The changes of a device follow each
 * other, so one number for each change says how far its author had seen a device. These numbers are
 * worked out for one device at a time, when somebody asks.
 */
#ifndef MSY_UNDO_CAUSALITY_H
#define MSY_UNDO_CAUSALITY_H

#include "log/log.h"
#include "wire/change.h"

enum { MSY_SEEN_LINES = 8 };

/* How far each change had seen one line: 1 + the number of its last change that was seen. */
struct msy_seen_line {
    uint32_t line;
    uint32_t *seen; /* Owned; NULL: the place is empty. */
};

struct msy_seen {
    struct msy_alloc *alloc;
    uint64_t from;
    uint32_t count;   /* Changes; each has a number, which is its LSN - from. */
    uint32_t *first;  /* Owned: where the causes of each begin; one more at the end. */
    uint32_t *line;   /* Owned: changes of one line follow each other. */
    uint32_t *causes; /* Owned: their numbers. Those before `from` are left out. */
    uint32_t causes_count, causes_cap;
    uint32_t *tails; /* Owned: the last change of each line. */
    uint32_t tails_count, tails_cap;
    struct msy_seen_line lines[MSY_SEEN_LINES];
    uint32_t next; /* Line to be forgotten next. */
};

/* Reads the headers from an LSN to the end of the log. After a failure only msy_seen_fini() may
 * follow. */
meshsync_status msy_seen_init(struct msy_seen *seen, struct msy_alloc *alloc,
                              struct msy_store_txn *txn, uint32_t space, uint64_t from);
void msy_seen_fini(struct msy_seen *seen);
/* Had the author of the change at `later` seen that at `earlier`? Both LSNs are from `from` on. */
meshsync_status msy_seen_follows(struct msy_seen *seen, uint64_t later, uint64_t earlier,
                                 bool *follows);

#endif
