/* SPDX-License-Identifier: Apache-2.0 */
/* The 'list' and 'text' commands. */
#ifndef MESHNODE_ML_TEXT_H
#define MESHNODE_ML_TEXT_H

#include "cli.h"

extern const char list_details[];
extern const char text_details[];

int cmd_list(struct cli_context *ctx, int argc, char **argv);
int cmd_text(struct cli_context *ctx, int argc, char **argv);
/* Returns true if the command is one of these two, and only reads. */
bool cmd_text_reads(const struct cli_context *ctx);

#endif
