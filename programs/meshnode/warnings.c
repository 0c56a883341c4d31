/* SPDX-License-Identifier: Apache-2.0 */
/* Prints warnings, which affect neither the exit code nor standard output. With --json, a failed
 * command must print exactly one line on standard error, so warnings are deferred until the outcome
 * is known. */
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli.h"
#include "escape.h"
#include "remedies.h"

static void warn_json(struct cli_context *ctx, const char *message)
{
    json_t *top = json_pack("{s:{s:s}}", "warning", "message", message);
    char *json = json_dumps(top, JSON_COMPACT);
    char *all = NULL;
    char *line = json != NULL ? escape_line(json) : NULL;
    if (line != NULL &&
        asprintf(&all, "%s%s\n", ctx->warnings != NULL ? ctx->warnings : "", line) >= 0) {
        free(ctx->warnings);
        ctx->warnings = all;
    }
    free(line);
    free(json);
    json_decref(top);
}

void cli_warn(struct cli_context *ctx, const char *format, ...)
{
    char *message = NULL;
    char *line = NULL;
    va_list list;
    va_start(list, format);
    int len = vasprintf(&message, format, list);
    va_end(list);
    if (len < 0) {
        return;
    }
    message = remedies_restate(message);
    if (ctx->json) {
        warn_json(ctx, message);
    } else if (asprintf(&line, "meshnode: %s: warning: %s\n", ctx->command->name, message) >= 0) {
        io_err(&ctx->io, line);
        free(line);
    }
    free(message);
}

void cli_warn_end(struct cli_context *ctx, int code)
{
    /* Exit code 1 means either an error or a negative result, such as "the data differs". If the
     * command produced output, it was a negative result. */
    const bool answered = code == CLI_EXIT_DONE || ctx->io.flushed || ctx->io.buffer_len > 0;
    if (ctx->warnings != NULL && answered) {
        io_raw(&ctx->io, IO_ERR, ctx->warnings); /* Already escaped. */
    }
    free(ctx->warnings);
    ctx->warnings = NULL;
}
