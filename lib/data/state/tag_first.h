/* SPDX-License-Identifier: Apache-2.0 */
/* Lets the first tag of a series use the current state as its neighbour. */
#ifndef MSY_STATE_TAG_FIRST_H
#define MSY_STATE_TAG_FIRST_H

#include "state/tag_paths.h"

/* Selects the paths at which a tag, read from the history or from staged rows, or its entry may
 * differ from the current ops. They include all counters. Selects all paths unless another tag is
 * pinned. `entry` may be NULL. Collect the paths afterwards. */
meshsync_status msy_paths_since_pin(struct msy_tag_paths *paths,
                                    const struct msy_tag_source *source, const struct msy_tag *tag,
                                    const struct msy_pinned_tag *entry);

#endif
