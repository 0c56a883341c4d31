/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the edits that exist only in the file that 'meshnode clone' has written. */
#ifndef MSY_SHARER_CLONES_H
#define MSY_SHARER_CLONES_H

#include "node/sharer_hooks.h"

/* Implements the hook `edited_clones`. */
meshsync_status msy_clones_list_edited(meshsync_space *space, msy_sharer_clone_fn visit, void *user,
                                       meshsync_error *error);

#endif
