/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for federated tasks and privacy budgets. */
#ifndef MESHNODE_ML_FEDERATED_H
#define MESHNODE_ML_FEDERATED_H

#include "cli.h"

extern const char task_create_details[], task_submit_details[], budget_details[];

int cmd_task(struct cli_context *ctx, int argc, char **argv);
int cmd_task_create(struct cli_context *ctx, int argc, char **argv);
int cmd_task_aggregate(struct cli_context *ctx, int argc, char **argv);
int cmd_task_submit(struct cli_context *ctx, int argc, char **argv);
int cmd_task_result(struct cli_context *ctx, int argc, char **argv);
int cmd_task_ledger(struct cli_context *ctx, int argc, char **argv);
int cmd_budget(struct cli_context *ctx, int argc, char **argv);
/* Returns true if the command is 'budget' and only shows one. */
bool cmd_budget_reads(const struct cli_context *ctx);

#endif
