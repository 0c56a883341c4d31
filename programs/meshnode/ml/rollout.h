/* SPDX-License-Identifier: Apache-2.0 */
/* The 'rollout' command. */
#ifndef MESHNODE_ML_ROLLOUT_H
#define MESHNODE_ML_ROLLOUT_H

#include <meshsync/rollout.h>

#include "cli.h"

extern const char rollout_details[];
int cmd_rollout(struct cli_context *ctx, int argc, char **argv);
/* Returns true if the command is a 'rollout' that only shows the state. */
bool cmd_rollout_reads(const struct cli_context *ctx);
/* Warns if the version has failed in a roll-out, and gets the text. */
void rollout_warn_of_failure(struct cli_context *ctx, meshsync_space *space, const char *tag,
                             meshsync_rollout_warning *warning);

#endif
