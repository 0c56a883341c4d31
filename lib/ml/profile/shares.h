/* SPDX-License-Identifier: Apache-2.0 */
/* Finds changes that affect too few rows to show in a distance: classes, spikes, unseen strings and
 * outliers. docs/reference/drift.md states the rules. */
#ifndef MSY_ML_PROFILE_SHARES_H
#define MSY_ML_PROFILE_SHARES_H

#include "ml/profile/distance.h"
#include "ml/profile/walk.h"

/* Returns true if the share of a kind of defect, such as nulls, has changed. */
bool msy_shares_differ(const uint64_t counts[2], const uint64_t sizes[2],
                       const struct msy_tolerance *tolerance);
/* Returns the first change, if any. The keys of the walk lack their `shift` lowest bits. */
struct msy_finding msy_shares_find(const struct msy_sides *sides, struct msy_walk walk,
                                   uint32_t shift, const struct msy_tolerance *tolerance);

#endif
