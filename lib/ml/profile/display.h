/* SPDX-License-Identifier: Apache-2.0 */
/* Prepares values and distributions for people, so that all front ends show the same. */
#ifndef MSY_ML_PROFILE_DISPLAY_H
#define MSY_ML_PROFILE_DISPLAY_H

#include "ml/profile/summary.h"

/* Two such texts fit in a label. */
enum { MSY_DISPLAY_VALUE_BYTES = 38 };

/* One or two summaries of one type, which are not empty. */
struct msy_sides {
    const struct msy_summary *summaries[2];
    struct msy_buckets buckets[2]; /* At a common shift. */
    size_t count;
};

/* `second` may be NULL. */
void msy_sides_init(struct msy_sides *sides, const struct msy_summary *first,
                    const struct msy_summary *second);
/* Steps through the buckets of either side. `at` starts as zeros. Returns false at the end. */
bool msy_sides_next(const struct msy_sides *sides, uint32_t at[2], uint64_t *key,
                    uint64_t counts[2]);

/* Writes a value, with at most `digits` significant digits if it has a fraction. NaN gives "". */
void msy_display_value(int32_t type, struct msy_extreme value, int digits, char *text);
/* Both functions return the number of bins. Strings come commonest first. */
size_t msy_display_strings(const struct msy_sides *sides, meshsync_profile_bin *bins, size_t most);
size_t msy_display_bins(const struct msy_sides *sides, meshsync_profile_bin *bins);

#endif
