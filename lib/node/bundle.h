/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Bundles (docs/guides/bundle.md): files with the messages of a session. A bundle has a header, the
 * maker's version vector as VECTOR messages, the missing changes as CHANGES messages, and a chained
 * hash over all of these.
 */
#ifndef MSY_NODE_BUNDLE_H
#define MSY_NODE_BUNDLE_H

#include <meshsync/bundle.h>

#include "node/common.h"

enum msy_bundle_content { MSY_BUNDLE_VERSION_ALONE = 0, MSY_BUNDLE_CHANGES = 1 };

/* base may be NULL. */
meshsync_status msy_bundle_write(meshsync_space *space, const char *path, const char *base,
                                 enum msy_bundle_content content, meshsync_bundle_info *info,
                                 meshsync_error *error);
meshsync_status msy_bundle_apply(meshsync_node *node, const char *path, bool trusted,
                                 meshsync_bundle_info *info, meshsync_error *error);

#endif
