/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether to give the results of release 0.3; see docs/reference/compatibility.md. */
#ifndef MESHNODE_COMPAT_H
#define MESHNODE_COMPAT_H

#include "cli.h"

/* Sets ctx->compat from MESHSYNC_COMPAT. Returns an exit code. */
int compat_read_variable(struct cli_context *ctx);
bool compat_node_is_0_3(const meshsync_node *node);
/* A command's own variable overrides the setting of the node that runs it. */
bool compat_is_0_3(const struct cli_context *ctx);

#endif
