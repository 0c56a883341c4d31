/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps commands from writing one format under the extension of another. */
#ifndef MESHNODE_FILES_OUTPUT_FORMAT_H
#define MESHNODE_FILES_OUTPUT_FORMAT_H

#include "cli.h"

/* Returns the well-known format that a name's extension stands for, or NULL. */
const char *output_format_of(const char *name);
/* Refuses a name that promises another format. A NULL format is unknown. Returns an exit code. */
int output_format_check(struct cli_context *ctx, const char *name, const char *format);
/* Checks the files that the command line names, and the file behind standard output. */
int output_format_check_command(struct cli_context *ctx);

#endif
