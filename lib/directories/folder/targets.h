/* SPDX-License-Identifier: Apache-2.0 */
/* Extends a request for absent files to the targets of their symbolic links. */
#ifndef MSY_FOLDER_TARGETS_H
#define MSY_FOLDER_TARGETS_H

#include "base/link_walk.h"
#include "folder/common.h"

/* Requests the absent files to which the installed links in or below a pattern lead, and returns
 * their number. These may be links too, so repeat the call once they are installed. */
uint64_t msy_targets_get(struct msy_folder *folder, const char *pattern);

#endif
