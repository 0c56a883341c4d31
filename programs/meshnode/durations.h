/* SPDX-License-Identifier: Apache-2.0 */
/* Parsers for options that take a duration. Each function reports invalid input and returns an exit
 * code. `name` is the option, such as "--keep". */
#ifndef MESHNODE_DURATIONS_H
#define MESHNODE_DURATIONS_H

#include "cli.h"

/* Parses a duration of at least 1 ms. The unit is required. */
int read_span(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms);
/* Parses a duration that may be zero. A number without a unit means seconds. */
int read_seconds(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms);
/* Parses a future time, or a duration from now as in read_seconds(), into Unix milliseconds.
 * 'never' and its synonyms give 0. */
int read_deadline(struct cli_context *ctx, const char *name, const char *text, uint64_t *ms);
/* Parses the option's time, or a duration that means so long before now_ms, into Unix milliseconds.
 * Leaves *ms alone if the option was not given. */
int read_past(struct cli_context *ctx, enum cli_option option, uint64_t now_ms, uint64_t *ms);
/* If *text, the option's value, is a duration, replaces it with the time so long ago, which it
 * writes to `time`. Leaves a time and NULL alone. */
int read_past_text(struct cli_context *ctx, enum cli_option option, char time[32],
                   const char **text);
/* Parses the option's retention period: a duration, MESHSYNC_HISTORY_ALL or MESHSYNC_HISTORY_LIVE.
 * 'off' and an absent option give 0. */
int read_history(struct cli_context *ctx, enum cli_option option, uint64_t *ms);

#endif
