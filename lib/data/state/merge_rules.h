/* SPDX-License-Identifier: Apache-2.0 */
/* Conflict resolution for a path with several concurrent values (siblings). The collection's `view`
 * setting selects the result of a read: the last writer's value, the maximum, the minimum, or the
 * result of the application's merge function. */
#ifndef MSY_STATE_MERGE_RULES_H
#define MSY_STATE_MERGE_RULES_H

#include "state/state.h"

/* Returns the kind of entry (enum msy_op_kind) that a read prefers when a path holds several
 * kinds. */
uint32_t msy_merge_kind(const struct msy_leaf *leaf, int32_t type);
/* Resolves the entries of this kind to one value, according to the collection's view. */
meshsync_status msy_merge_choose(struct msy_view *view, uint32_t kind, meshsync_value *value);
/* Sorts the entries of one kind for msy_merge_sibling(). */
meshsync_status msy_merge_sort(struct msy_view *view, uint32_t kind);
/* Reduces the sorted values to those that the collection's rules rank highest. The caller then
 * restores view->siblings_count, and clears view->ordered if it has changed. */
meshsync_status msy_merge_prefer(struct msy_view *view);
/* Gets the sibling at this position in the sort order, with its author and timestamp. */
meshsync_status msy_merge_sibling(struct msy_view *view, uint32_t index, meshsync_sibling *sibling);

#endif
