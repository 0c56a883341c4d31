/* SPDX-License-Identifier: Apache-2.0 */
/* A command that creates a node and then fails removes the node again. */
#ifndef MESHNODE_CREATION_H
#define MESHNODE_CREATION_H

#include "cli.h"

/* Opens ctx->node with options that create it, and notes which files that adds. */
meshsync_status creation_open(struct cli_context *ctx, const meshsync_options *options,
                              meshsync_error *error);
/* Removes those files, unless another process has used the node. Call after closing ctx->node. */
void creation_undo(const struct cli_context *ctx);

#endif
