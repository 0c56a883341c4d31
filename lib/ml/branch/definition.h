/* SPDX-License-Identifier: Apache-2.0 */
/* Copies and merges what defines a collection: its type, view, policy, rules and columns. */
#ifndef MSY_ML_BRANCH_DEFINITION_H
#define MSY_ML_BRANCH_DEFINITION_H

#include "ml/branch/side.h"

/* Creates the collection `name` like the source, or completes its definition. */
meshsync_status msy_definition_copy(struct msy_side *source, const char *name);
/* Deletes a collection with its rules and policy, as far as they exist. */
meshsync_status msy_definition_drop(const struct msy_branch_call *call, const char *name);
/* Makes `target` read rows with the columns of both sides, and writes nothing. Returns E_TYPE if
 * the sides do not agree. `base` is that of a merge, or NULL. */
meshsync_status msy_definition_combine(struct msy_side *from, struct msy_side *base,
                                       struct msy_side *target);
/* Records those columns in the target. */
meshsync_status msy_definition_merge(struct msy_side *from, struct msy_side *target);

#endif
