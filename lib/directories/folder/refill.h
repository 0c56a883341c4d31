/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a restored node fill an empty directory before it has caught up. */
#ifndef MSY_FOLDER_REFILL_H
#define MSY_FOLDER_REFILL_H

#include <meshsync/catch_up.h>

#include "folder/versions.h"

/* True if the folder may install files although the node is behind. It must commit nothing. */
bool msy_refill_is_allowed(struct msy_folder *folder, const meshsync_catch_up *state);

#endif
