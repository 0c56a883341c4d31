/* SPDX-License-Identifier: Apache-2.0 */
/* Bundles: files that carry the messages of a sync session, for offline transfer
 * (docs/internals/bundle-format.md). A bundle consists of a header, the creator's version vector as
 * VECTOR messages, its signed snapshots as SNAPSHOT and IMAGE messages, the changes as CHANGES
 * messages, and a chained hash over all of these. */
#ifndef MSY_NODE_BUNDLE_H
#define MSY_NODE_BUNDLE_H

#include <meshsync/bundle.h>

#include "node/common.h"

enum msy_bundle_content { MSY_BUNDLE_VECTOR_ONLY = 0, MSY_BUNDLE_CHANGES = 1 };

/* Writes a bundle to `path`. `base` is the path of another bundle, or NULL. If `base` is given, the
 * new bundle omits the changes that the creator of `base` already had. */
meshsync_status msy_bundle_write(meshsync_space *space, const char *path, const char *base,
                                 enum msy_bundle_content content, meshsync_bundle_info *info,
                                 meshsync_error *error);
meshsync_status msy_bundle_apply(meshsync_node *node, const char *path, bool trusted,
                                 meshsync_bundle_info *info, meshsync_error *error);

#endif
