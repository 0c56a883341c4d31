/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the options of 'run' to those of the library. */
#ifndef MESHNODE_DAEMON_NODE_OPTIONS_H
#define MESHNODE_DAEMON_NODE_OPTIONS_H

#include "cli.h"

/* Sets the members of *options that ctx->args selects, except for paths. Returns an exit code. */
int node_options_read(struct cli_context *ctx, meshsync_options *options);

#endif
