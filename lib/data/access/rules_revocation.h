/* SPDX-License-Identifier: Apache-2.0 */
/* The first pass of the permission rules (access/rules.h): the effect of revocations and grants. */
#ifndef MSY_ACCESS_RULES_REVOCATION_H
#define MSY_ACCESS_RULES_REVOCATION_H

#include "access/rules_data.h"

/* Finds the access decisions that take effect, in order of their authors' rank, starting at level 0
 * (the highest). The decisions made at each level determine which devices hold the lower ranks.
 * Skips the records before `first`. */
void msy_rules_find_effective(struct msy_rules *rules, uint32_t first);
/* Computes a device's administrator level and the combined effect of the decisions about the
 * device, as of the change `at`. docs/internals/format.md calls these results level(d, q, below)
 * and decided(d, q, below). */
struct rules_view msy_rules_evaluate(struct msy_rules *rules, uint32_t device,
                                     const struct msy_rules_position *at, uint32_t below);
/* Implements msy_rules_may(). During the second pass, reflects only the admissions found so far. */
struct msy_rules_answer msy_rules_rights(struct msy_rules *rules, uint32_t device,
                                         const struct msy_rules_position *at);

#endif
