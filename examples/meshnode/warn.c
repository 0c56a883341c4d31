/* SPDX-License-Identifier: Apache-2.0 */
/* Warnings: the command continues, and its exit code and standard output are not affected. */
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli.h"

void cli_warn(struct cli_context *ctx, const char *format, ...)
{
    char *message = NULL;
    va_list list;
    va_start(list, format);
    int len = vasprintf(&message, format, list);
    va_end(list);
    if (len < 0) {
        return;
    }
    json_t *top = ctx->json ? json_pack("{s:{s:s}}", "warning", "message", message) : NULL;
    char *json = top != NULL ? json_dumps(top, JSON_COMPACT | JSON_ENSURE_ASCII) : NULL;
    char *line = NULL;
    len = json != NULL
              ? asprintf(&line, "%s\n", json)
              : asprintf(&line, "meshnode: %s: warning: %s\n", ctx->command->name, message);
    if (len >= 0) {
        io_err(&ctx->io, line);
        free(line);
    }
    free(json);
    json_decref(top);
    free(message);
}
