/* SPDX-License-Identifier: Apache-2.0 */
/* Gives versions that other nodes can use, by merging heads that do not fit in a token. A node that
 * cannot commit gives a local token instead (state/version_name.h). */
#ifndef MSY_NODE_PORTABLE_VERSION_H
#define MSY_NODE_PORTABLE_VERSION_H

#include "node/node.h"

meshsync_status msy_version_current(meshsync_space *space, meshsync_token *token,
                                    meshsync_error *error);
/* Makes the token of an earlier state of this node as portable as it can still become. */
meshsync_status msy_version_make_portable(meshsync_space *space, meshsync_token *token,
                                          meshsync_error *error);
/* Gets the changes for which a wait for a token must wait. *count is 0 for the current heads.
 * `tips` has MSY_TOKEN_TIPS_MAX elements, and `token` may be NULL. */
meshsync_status msy_version_awaited(meshsync_space *space, const meshsync_token *token,
                                    struct msy_tip *tips, uint32_t *count, meshsync_error *error);

#endif
