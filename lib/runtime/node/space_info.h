/* SPDX-License-Identifier: Apache-2.0 */
/* Reports information about a space. */
#ifndef MSY_NODE_SPACE_INFO_H
#define MSY_NODE_SPACE_INFO_H

#include "node/common.h"

/* Fills in information about a space. */
meshsync_status msy_admin_info(meshsync_space *space, meshsync_space_info *info,
                               meshsync_error *error);

#endif
