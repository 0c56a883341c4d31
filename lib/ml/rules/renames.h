/* SPDX-License-Identifier: Apache-2.0 */
/* Lets rules follow renamed columns, and ignore dropped ones. */
#ifndef MSY_ML_RULES_RENAMES_H
#define MSY_ML_RULES_RENAMES_H

#include "ml/rules/schema.h"

/* A meshsync_checker_follow_fn. */
void msy_ruleset_follow(void *ruleset, const meshsync_column_name *names, size_t count);

/* Returns true if the members of a value are columns whose names may have changed. */
static inline bool msy_renames_apply(const struct msy_ruleset *set, const struct msy_datum *datum)
{
    return set->renames != NULL && datum->row != NULL && datum->level == 0;
}
/* Returns true if the "properties" of a rule have a column under any of its names. */
bool msy_renames_lists(const struct msy_value_rule *rule, meshsync_bytes column);
/* Returns true if any of these rules for a row names a dropped column. */
bool msy_renames_drop_from(const struct msy_rule_list *list, int64_t *steps_left);

#endif
