/* SPDX-License-Identifier: Apache-2.0 */
/* Converts the options of 'run' to those of the library. */
#ifndef MESHNODE_DAEMON_NODE_OPTIONS_H
#define MESHNODE_DAEMON_NODE_OPTIONS_H

#include "cli.h"

/* The options that have the same name and values as in the library. */
#define NODE_OPTIONS_BY_NAME                                                                       \
    CLI_OPT_STORE_BYTES_MAX, CLI_OPT_STORE_MAP_BYTES, CLI_OPT_MEMORY_BYTES_MAX,                    \
        CLI_OPT_READERS_MAX, CLI_OPT_SNAPSHOT_MS_MAX, CLI_OPT_BUSY_WAIT_MS, CLI_OPT_KEEPALIVE_MS,  \
        CLI_OPT_RETRY_MS_MAX, CLI_OPT_CLOCK_AHEAD_MS_MAX, CLI_OPT_COMPRESSION,                     \
        CLI_OPT_SESSIONS_MAX

/* Sets the members of *options that ctx->args selects, except for paths. Returns an exit code. */
int node_options_read(struct cli_context *ctx, meshsync_options *options);

#endif
