/* SPDX-License-Identifier: Apache-2.0 */
/* Options that take a duration. Each function returns an exit code, and reports a bad text. */
#ifndef MESHNODE_DURATIONS_H
#define MESHNODE_DURATIONS_H

#include "cli.h"

/* A duration of at least 1 ms, with a unit. name is the option, as "--keep". */
int read_span(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms);
/* A duration that may be zero; a number without a unit is seconds. */
int read_seconds(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms);
/* A time in the future, or a duration from now as for read_seconds(), as Unix milliseconds. */
int read_deadline(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms);

#endif
