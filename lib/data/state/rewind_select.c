/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which changes the leaves of a rewind include. Declared in state/rewind.h. */
#include "base/dynamic_array.h"
#include "state/rewind.h"

int msy_rewind_lsn_order(const void *a, const void *b)
{
    const uint64_t left = *(const uint64_t *)a;
    const uint64_t right = *(const uint64_t *)b;
    return (left > right) - (left < right);
}

static bool rewind_selects(const struct msy_rewind *rewind, msy_includes_fn counts,
                           const struct msy_pathlog_change *found, bool flipped)
{
    const bool holds = found->authorized != flipped || rewind->always;
    return counts == NULL || found->lsn < rewind->from ? holds
                                                       : counts(rewind->user, found->lsn, holds);
}

bool msy_rewind_in_target(const struct msy_rewind *rewind, const struct msy_pathlog_change *found)
{
    uint32_t at = 0;
    const bool flipped =
        rewind->flipped_count > 0 &&
        msy_array_find(rewind->flipped, rewind->flipped_count, sizeof *rewind->flipped, &found->lsn,
                       msy_rewind_lsn_order, &at);
    return found->lsn < rewind->until && rewind_selects(rewind, rewind->counts, found, flipped);
}

bool msy_rewind_in_source(const struct msy_rewind *rewind, const struct msy_pathlog_change *found)
{
    return rewind_selects(rewind, rewind->counted, found, false);
}
