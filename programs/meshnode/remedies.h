/* SPDX-License-Identifier: Apache-2.0 */
/* Adapts library error messages to meshnode by naming the command or flag that solves the
 * problem. */
#ifndef MESHNODE_REMEDIES_H
#define MESHNODE_REMEDIES_H

#include "cli.h"

/* Returns the error's message with meshnode's remedy. The caller frees the result. Returns NULL if
 * memory runs out. */
char *message_with_remedy(const struct cli_context *ctx, const meshsync_error *error);

#endif
