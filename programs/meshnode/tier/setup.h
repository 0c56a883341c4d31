/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a node that this process owns the bucket that its folder names as a cold tier. The
 * functions that return an int return an exit code. */
#ifndef MESHNODE_TIER_SETUP_H
#define MESHNODE_TIER_SETUP_H

#include "cli.h"

/* Validates --cold-tier, if it was given. */
int cold_tier_check(struct cli_context *ctx);
/* Applies --cold-tier, if it was given. */
int cold_tier_set(struct cli_context *ctx);

/* Returns true if the node has a tier, and the command may need the bytes of files. */
bool cold_tier_is_needed(const struct cli_context *ctx);
/* Attaches the node's tier, if it has one, and sets ctx->bucket. Close that after the node. */
int cold_tier_attach(struct cli_context *ctx);
/* Returns true if the tier that this command has attached is starting, or fails with `cause`. */
bool cold_tier_is_unready(const struct cli_context *ctx, meshsync_error *cause);

/* Waits for the uploads of all spaces until a monotonic time, and warns if it returns false. Sets
 * *uploaded_bytes to their total since the tier was attached. */
bool cold_tier_flush(struct cli_context *ctx, uint64_t until_ms, uint64_t *uploaded_bytes);

/* Tell the user what a backup or a restore of `node` means for its tier. */
void cold_tier_after_backup(struct cli_context *ctx);
/* Returns true if the node of the backup had a tier. */
bool cold_tier_after_restore(struct cli_context *ctx, meshsync_node *node);

#endif
