/* SPDX-License-Identifier: Apache-2.0 */
/* Conflict resolution for a path with several concurrent values (siblings). The collection's `view`
 * setting selects the result of a read: the last writer's value, the maximum, the minimum, or the
 * result of the application's merge function. */
#ifndef MSY_STATE_MERGE_RULES_H
#define MSY_STATE_MERGE_RULES_H

#include "state/state.h"

/* Merges rows by cell (docs/internals/merging-rows.md). */
struct msy_row_hooks {
    /* Merges the first view->siblings_count values of view->order, and leaves a single one as it
     * is unless it sets view->reverted. *count is 1, plus the number of writes whose cells are
     * hidden. Returns E_TYPE unless the values make a row. The result is valid as long as the view,
     * unless that is `fleeting`. */
    meshsync_status (*merge)(struct msy_view *view, meshsync_value *value, uint64_t *expiry_ms,
                             uint32_t *count);
    /* Gets that row with the hidden cells of one write, or last the row itself. Sets no device. */
    meshsync_status (*sibling)(struct msy_view *view, uint32_t index, meshsync_sibling *sibling);
    /* Sets *has if a cell of a stamped row is from a change that the view excludes. */
    meshsync_status (*has_excluded)(struct msy_view *view, meshsync_bytes payload, bool *has);
    /* Sets *outlasts if the expiry time of entry `index` of the leaf at a state key was replaced by
     * a sibling or is from an excluded change, and the merged row has not expired by now_ms. */
    meshsync_status (*outlasts)(struct msy_store_txn *txn, meshsync_bytes key,
                                const struct msy_leaf *leaf, uint32_t index, uint64_t now_ms,
                                bool *outlasts);
    bool (*is_row)(const meshsync_value *value);
    void (*free)(struct msy_row_merger *merger);
};

/* Sets *has if the version of a space lets edited rows have stamps. */
meshsync_status msy_space_has_stamps(struct msy_store_txn *txn, uint32_t space, bool *has);

/* Returns the kind of entry (enum msy_op_kind) that a read prefers when a path holds several
 * kinds. */
uint32_t msy_merge_kind(const struct msy_leaf *leaf, int32_t type);
/* Resolves the entries of this kind to one value, according to the collection's view. Returns
 * E_NOT_FOUND if a row breaks the rules without the cells of excluded changes. */
meshsync_status msy_merge_choose(struct msy_view *view, uint32_t kind, meshsync_value *value);
/* Sorts the entries of one kind for msy_merge_sibling(). */
meshsync_status msy_merge_sort(struct msy_view *view, uint32_t kind);
/* Reduces the sorted values to those that the collection's rules rank highest. The caller then
 * restores view->siblings_count, and clears view->ordered if it has changed. */
meshsync_status msy_merge_prefer(struct msy_view *view);
/* Gets one of view->cell_siblings. */
meshsync_status msy_merge_cell_sibling(struct msy_view *view, uint32_t index,
                                       meshsync_sibling *sibling);
/* Gets flags for the values of view->leaf. */
enum { MSY_LEAF_STAMPED = 1, MSY_LEAF_HIDES_CELLS = 2 };
meshsync_status msy_merge_find_stamps(const struct msy_view *view, uint32_t *found);
/* Sets *equal if view->leaf holds copies of one row, which is no conflict if there are stamps. */
meshsync_status msy_merge_rows_are_equal(const struct msy_view *view, bool *equal);
/* Gets the sibling at this position in the sort order, with its author and timestamp. */
meshsync_status msy_merge_sibling(struct msy_view *view, uint32_t index, meshsync_sibling *sibling);

#endif
