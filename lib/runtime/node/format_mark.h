/* SPDX-License-Identifier: Apache-2.0 */
/* An empty file in the node's folder repeats any format but the current one, so that the store
 * that replaces a damaged one keeps the format. */
#ifndef MSY_NODE_FORMAT_MARK_H
#define MSY_NODE_FORMAT_MARK_H

#include "node/common.h"

/* Returns the format for a new store of this node. */
enum msy_format msy_format_mark_choose(const meshsync_node *node);
/* Makes the file match the format. Returns 0 or an errno value. */
int msy_format_mark_set(int folder_fd, enum msy_format format);
/* The same for the format of a store. */
meshsync_status msy_format_mark_update(int folder_fd, struct msy_store *store);

#endif
