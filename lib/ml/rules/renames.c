/* SPDX-License-Identifier: Apache-2.0 */
/* Binds the names in rules to the current columns of a table. */
#include "ml/rules/renames.h"

#include "ml/common/common.h"

void msy_ruleset_follow(void *ruleset, const meshsync_column_name *names, size_t count)
{
    struct msy_ruleset *set = ruleset;
    set->renames = count > 0 ? names : NULL;
    set->renames_count = count;
    for (struct msy_value_rule *rule = set->all; rule != NULL && count > 0; rule = rule->next) {
        for (size_t i = 0; i < rule->members_count; i++) {
            rule->members[i].column = msy_ml_current_name(names, count, rule->members[i].name);
        }
    }
}

bool msy_renames_lists(const struct msy_value_rule *rule, meshsync_bytes column)
{
    bool lists = false;
    for (size_t i = 0; i < rule->members_count && !lists; i++) {
        const struct msy_member_rule *member = &rule->members[i];
        lists = member->column != NULL &&
                msy_bytes_equal(meshsync_bytes_of(member->column), column) &&
                json_object_get(json_object_get(rule->source, "properties"), member->name) != NULL;
    }
    return lists;
}

/* Compiling has limited the height of the tree of applied rules. */
bool msy_renames_drop_from(const struct msy_rule_list *list, int64_t *steps_left)
{
    bool found = false;
    for (size_t i = 0; i < list->count && !found && --*steps_left >= 0; i++) {
        const struct msy_value_rule *rule = list->rules[i];
        for (size_t k = 0; rule != NULL && k < rule->members_count; k++) {
            found = found || rule->members[k].column == NULL;
        }
        for (int kind = 0; rule != NULL && kind < MSY_APPLICATORS; kind++) {
            found = found || msy_renames_drop_from(&rule->applied[kind], steps_left);
        }
    }
    return found;
}
