/* SPDX-License-Identifier: Apache-2.0 */
/* Upgrades a space to version 2 or 3 (docs/guides/access.md). */
#ifndef MSY_NODE_SPACE_UPGRADE_H
#define MSY_NODE_SPACE_UPGRADE_H

#include "node/common.h"

/* Upgrades the space and waits for the commit. Fails with E_STATE if a connected member does not
 * support `version`, unless `anyway` is set. */
meshsync_status msy_upgrade_space(meshsync_space *space, uint32_t version, bool anyway,
                                  meshsync_error *error);

#endif
