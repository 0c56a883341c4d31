/* SPDX-License-Identifier: Apache-2.0 */
/* What is shown of a path that holds several values at once: the last writer's, the greatest, the
 * smallest, or what the application's merge function makes of them. */
#ifndef MSY_STATE_MERGE_H
#define MSY_STATE_MERGE_H

#include "state/state.h"

/* The kind of entry (enum msy_op_kind) that a read shows when a path holds several. */
uint32_t msy_merge_kind(const struct msy_leaf *leaf, int32_t type);
/* The value to show of the entries of this kind, as the collection's view says. */
meshsync_status msy_merge_choose(struct msy_view *view, uint32_t kind, meshsync_value *value);
/* Orders the entries of a kind for msy_merge_sibling(). */
meshsync_status msy_merge_sort(struct msy_view *view, uint32_t kind);
/* One of them, with who wrote it and when. */
meshsync_status msy_merge_sibling(struct msy_view *view, uint32_t index, meshsync_sibling *sibling);

#endif
