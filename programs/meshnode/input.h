/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the input of commands that need all of it at once. Functions that return int return
 * CLI_EXIT_DONE, or report the failure and return its exit code. */
#ifndef MESHNODE_INPUT_H
#define MESHNODE_INPUT_H

#include "cli.h"

/* Reads the whole input, and fails if it exceeds max bytes. The caller frees *data, even after a
 * failure. */
int read_input(struct cli_context *ctx, size_t max, uint8_t **data, size_t *len);
/* Like read_input(), but converts the input to zero-terminated UTF-8. */
int read_text(struct cli_context *ctx, size_t max, char **text, size_t *len);
/* Validates --encoding. Sets *encoding to its value, or to NULL if it was not given. */
int read_encoding(struct cli_context *ctx, const char **encoding);

#endif
