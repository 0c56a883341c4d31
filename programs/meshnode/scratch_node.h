/* SPDX-License-Identifier: Apache-2.0 */
/* A temporary copy of a node on read-only media, which can be opened for writing. */
#ifndef MESHNODE_SCRATCH_NODE_H
#define MESHNODE_SCRATCH_NODE_H

#include "cli.h"

/* Calls `run` with ctx->dir set to a copy in TMPDIR, and deletes the copy. Returns an exit code. */
int scratch_node_run(struct cli_context *ctx, int (*run)(struct cli_context *ctx));

#endif
