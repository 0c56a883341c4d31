/* SPDX-License-Identifier: Apache-2.0 */
/* Adapts library error messages to meshnode by naming the command or flag that solves the
 * problem. */
#ifndef MESHNODE_REMEDIES_H
#define MESHNODE_REMEDIES_H

#include "cli.h"

/* Returns the error's message with meshnode's remedy. The caller frees the result. Returns NULL if
 * memory runs out. */
char *message_with_remedy(const struct cli_context *ctx, const meshsync_error *error);

/* For the library's text in a warning, a report or the log. Takes over `text`, which may be NULL,
 * and returns it or its replacement. */
char *remedies_restate(char *text);

enum { REMEDIES_TEXT_BYTES = 1024 }; /* Holds two messages with their remedies. */
const char *remedies_restate_into(const char *text, char out[REMEDIES_TEXT_BYTES]);
/* The result lasts until the end of the block. */
#define RESTATED(text) remedies_restate_into(text, (char[REMEDIES_TEXT_BYTES]){0})

#endif
