/* SPDX-License-Identifier: Apache-2.0 */
/* The second pass of the permission rules (access/rules.h): admission through invitations. */
#ifndef MSY_ACCESS_RULES_INVITATION_H
#define MSY_ACCESS_RULES_INVITATION_H

#include "access/rules_data.h"

/* Finds all admitted devices. Call after msy_rules_find_effective(). */
void msy_rules_admissions(struct msy_rules *rules);
/* The same for an appended record. Returns the result of msy_rules_extend(). */
bool msy_rules_admit_last(struct msy_rules *rules);
/* Like msy_rules_why(), but ignores the decisions about the device. */
struct msy_rules_why msy_rules_admission(const struct msy_rules *rules, uint32_t device);

#endif
