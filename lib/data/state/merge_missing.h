/* SPDX-License-Identifier: Apache-2.0 */
/* Supports the readers that lack a collection's merge function. */
#ifndef MSY_STATE_MERGE_MISSING_H
#define MSY_STATE_MERGE_MISSING_H

#include "state/state.h"

/* Sets *outranked if the rules keep the sibling at this position from the merge function. */
meshsync_status msy_merge_outranked(struct msy_view *view, uint32_t index, bool *outranked);

/* Returns true if a reader must fail on the entry that the view has just returned. */
static inline bool msy_merge_is_missing(const struct msy_view *view, const meshsync_entry *entry)
{
    return entry->siblings_count > 1 && entry->value.reserved == MESHSYNC_MERGE_MISSING &&
           !view->unmerged && !view->unfiltered;
}
/* Explains that failure. `key` describes the key, or is NULL to show its bytes. */
meshsync_status msy_merge_fail(const struct msy_view *view, const char *key, meshsync_error *error);

/* Fails in that way for an entry of a scan, unless the scan is one that lists siblings. */
static inline meshsync_status msy_scanner_check_merged(const struct msy_scanner *walk,
                                                       const meshsync_entry *entry,
                                                       meshsync_error *error)
{
    return msy_merge_is_missing(walk->view, entry) && !walk->conflicts && walk->quarantine == NULL
               ? msy_merge_fail(walk->view, NULL, error)
               : MESHSYNC_OK;
}

#endif
