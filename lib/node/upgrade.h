/* SPDX-License-Identifier: Apache-2.0 */
/* Raises a space of version 1 to version 2 (docs/guides/access.md). */
#ifndef MSY_NODE_UPGRADE_H
#define MSY_NODE_UPGRADE_H

#include "node/common.h"

/* Blocks. anyway: also when members in sessions with this node are too old for it. */
meshsync_status msy_upgrade_space(meshsync_space *space, bool anyway, meshsync_error *error);

#endif
