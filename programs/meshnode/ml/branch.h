/* SPDX-License-Identifier: Apache-2.0 */
/* The 'branch' and 'merge' commands. */
#ifndef MESHNODE_ML_BRANCH_H
#define MESHNODE_ML_BRANCH_H

#include "cli.h"

extern const char branch_details[];
extern const char merge_details[];
int cmd_branch(struct cli_context *ctx, int argc, char **argv);
int cmd_merge(struct cli_context *ctx, int argc, char **argv);
/* Returns true if the command is a 'branch' that only lists. */
bool cmd_branch_reads(const struct cli_context *ctx);

#endif
