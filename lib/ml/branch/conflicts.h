/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the merge of a branch see what meshsync_conflicts_merge() would make of a row. */
#ifndef MSY_ML_BRANCH_CONFLICTS_H
#define MSY_ML_BRANCH_CONFLICTS_H

#include "ml/branch/cells.h"

/* Merges the siblings at row->item.path into the digests of `row`, and writes nothing. Returns
 * E_CONFLICT if they cannot be merged, and then marks the cells that conflict. */
meshsync_status msy_conflicts_preview(struct msy_side *side, struct msy_cells_row *row);

#endif
