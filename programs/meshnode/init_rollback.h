/* SPDX-License-Identifier: Apache-2.0 */
/* Rolls back the creation of a node if the command that created it fails. */
#ifndef MESHNODE_INIT_ROLLBACK_H
#define MESHNODE_INIT_ROLLBACK_H

#include "cli.h"

/* Opens ctx->node, creating the node if necessary, and records which of its files are new. */
meshsync_status creation_open(struct cli_context *ctx, const meshsync_options *options,
                              meshsync_error *error);
/* Returns true if creation_open() found an existing identity.key, as it does after 'repair'. */
bool creation_kept_key(const struct cli_context *ctx);
/* Removes the files that creation_open() created, unless a space has since been added to the node.
 * Call this after closing ctx->node. */
void creation_undo(struct cli_context *ctx);

#endif
