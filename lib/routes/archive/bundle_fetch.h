/* SPDX-License-Identifier: Apache-2.0 */
/* Fetches the files of a bundle that this node leaves to its storage, which the recipient may be
 * unable to reach. */
#ifndef MSY_ARCHIVE_BUNDLE_FETCH_H
#define MSY_ARCHIVE_BUNDLE_FETCH_H

#include "archive/content_select.h"

/* The selected contents that were fetched together. Starts zeroed. */
struct msy_bundle_window {
    size_t end;
    bool has_stalled; /* Fetching one of them alone would only stall again. */
};

/* True if the bundle must fetch this content, because it is current or tagged and not here. */
meshsync_status msy_bundle_fetch_is_needed(const struct msy_selection *selection,
                                           const struct msy_cstore_info *info, bool *is_needed);
/* Fetches the selected content at `index`, and some after it, and updates `info`. Fails if it does
 * not arrive, unless the bundle may lack it. Write the content at once, before it is evicted. */
meshsync_status msy_bundle_fetch(const struct msy_selection *selection, size_t index,
                                 struct msy_bundle_window *window, struct msy_cstore_info *info);

#endif
