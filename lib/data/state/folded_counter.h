/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Derives the value of a folded counter (leaf/folded.h): the totals of all increments, minus the
 * union of the ranges of its live RESET ops, minus the omitted increments outside those ranges. The
 * cost depends on these inputs only, and not on the number of increments.
 *
 * The derived fields equal those of a version 2 counter with the same ops, so an upgrade changes
 * neither digests nor tags.
 */
#ifndef MSY_STATE_FOLDED_COUNTER_H
#define MSY_STATE_FOLDED_COUNTER_H

#include "access/membership.h"
#include "leaf/folded.h"
#include "state/rewind.h"

/* A range, and the op that cancels it. */
struct msy_cancelled {
    struct msy_counter_range range;
    struct msy_folded_reset by;
};

struct msy_cancelled_list {
    struct msy_cancelled *items; /* Owned. */
    uint32_t count, cap;
    struct msy_alloc *alloc;
    bool old_undo; /* One of the ops is an undo of space version 2. */
    bool ignored;  /* Such an undo has no effect, because it is concurrent with the upgrade. */
};

void msy_cancelled_fini(struct msy_cancelled_list *list);
meshsync_status msy_cancelled_add(struct msy_cancelled_list *list,
                                  const struct msy_cancelled *item);
/* Sorts the list. Then drops duplicates, and joins the ranges of undos that overlap or touch. */
void msy_cancelled_merge(struct msy_cancelled_list *list);
/* Returns true if one range of a merged list contains `range`. The ranges of resets, those of undos
 * and single changes contain only their own kind. */
bool msy_cancelled_contains(const struct msy_cancelled_list *list,
                            const struct msy_counter_range *range);

/* Returns the range that names the increments of one change by the change's hash. */
struct msy_counter_range msy_folded_single(const struct msy_pathlog_change *found,
                                           struct msy_totals totals);
/* Appends the ranges of a leaf's live RESET ops. `rewind` must have entered the leaf's path. */
meshsync_status msy_folded_ranges(struct msy_rewind *rewind, const struct msy_leaf *leaf,
                                  struct msy_cancelled_list *list);
/* Sets the derived fields of a leaf. `rewind` must have entered its path. Unless `ignored` is NULL,
 * sets *ignored if the leaf has a version 2 undo that has no effect. */
meshsync_status msy_folded_derive(struct msy_rewind *rewind, struct msy_leaf *leaf, bool *ignored);

/* What the upgrade records of a space say about a version 2 undo in the change `tip`. */
struct msy_upgrade_query {
    msy_access_has_fn has; /* Selects the records to consider. */
    const void *user;
    struct msy_tip tip; /* Only actor and seq are used. */
    bool folds;         /* Result: the space has version 3, from its terms or from such a record. */
    bool honored;       /* Result: the undo takes effect, because every upgrade had seen it. */
};
meshsync_status msy_upgrade_query(struct msy_alloc *alloc, struct msy_store_txn *txn,
                                  uint32_t space, struct msy_upgrade_query *query);

#endif
