/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a compiled schema. The functions have the contracts of meshsync_validator. */
#ifndef MSY_ML_RULES_CHECK_H
#define MSY_ML_RULES_CHECK_H

#include "ml/rules/schema.h"

meshsync_status msy_ruleset_check(struct msy_ruleset *set, const meshsync_candidate *value,
                                  meshsync_error *reason);
int32_t msy_ruleset_compare(const struct msy_ruleset *set, const meshsync_candidate *a,
                            const meshsync_candidate *b);
bool msy_ruleset_unlisted(const struct msy_ruleset *set, const uint8_t *device);

#endif
