/* SPDX-License-Identifier: Apache-2.0 */
/* Prints errors as text or JSON, and maps library statuses to exit codes. */
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hide_keys.h"
#include "cli.h"
#include "escape.h"
#include "remedies.h"

struct report_row {
    meshsync_status status;
    enum cli_exit code;
};

/* Statuses that are not listed map to CLI_EXIT_STORE. */
static const struct report_row report_rows[] = {
    {MESHSYNC_OK, CLI_EXIT_DONE},
    {MESHSYNC_E_NOT_FOUND, CLI_EXIT_NEGATIVE},
    {MESHSYNC_E_CONFLICT, CLI_EXIT_NEGATIVE},
    {MESHSYNC_E_TIMEOUT, CLI_EXIT_NEGATIVE},
    {MESHSYNC_E_END, CLI_EXIT_NEGATIVE},
    {MESHSYNC_E_INVALID, CLI_EXIT_USAGE},
    {MESHSYNC_E_LIMIT, CLI_EXIT_USAGE},
    {MESHSYNC_E_TYPE, CLI_EXIT_USAGE},
    {MESHSYNC_E_UNREACHABLE, CLI_EXIT_UNREACHABLE},
    {MESHSYNC_E_CANCELLED, CLI_EXIT_UNREACHABLE},
    {MESHSYNC_E_PROTOCOL, CLI_EXIT_UNREACHABLE},
    {MESHSYNC_E_REFUSED, CLI_EXIT_REFUSED},
    {MESHSYNC_E_EXISTS, CLI_EXIT_REFUSED},
    {MESHSYNC_E_PERMISSION, CLI_EXIT_REFUSED},
    {MESHSYNC_E_AUTH, CLI_EXIT_REFUSED},
    {MESHSYNC_E_SECRET, CLI_EXIT_REFUSED},
    {MESHSYNC_E_STATE, CLI_EXIT_REFUSED},
    {MESHSYNC_E_BUSY, CLI_EXIT_REFUSED},
    {MESHSYNC_E_READ_ONLY, CLI_EXIT_REFUSED},
    {MESHSYNC_E_FORGOTTEN, CLI_EXIT_REFUSED},
    {MESHSYNC_E_UNSUPPORTED, CLI_EXIT_REFUSED},
    {MESHSYNC_E_CLOCK, CLI_EXIT_REFUSED},
    {MESHSYNC_E_RESOURCE, CLI_EXIT_REFUSED},
};

int cli_exit_code(meshsync_status status)
{
    for (size_t i = 0; i < sizeof report_rows / sizeof report_rows[0]; i++) {
        if (report_rows[i].status == status) {
            return (int)report_rows[i].code;
        }
    }
    return CLI_EXIT_STORE;
}

const char *cli_reason_name(int32_t reason)
{
    return reason != MESHSYNC_REASON_NONE ? meshsync_reason_name(reason) : NULL;
}

static void report_json(struct cli_context *ctx, meshsync_status status, const char *message,
                        const meshsync_token *token)
{
    json_t *json_message = json_string(message);
    if (json_message == NULL) {
        char *escaped = escape_line(message); /* The message is not valid UTF-8. */
        json_message = json_string(escaped != NULL ? escaped : meshsync_strerror(status));
        free(escaped);
    }
    json_t *error = json_object();
    (void)json_object_set_new(error, "code", json_integer(status));
    (void)json_object_set_new(error, "name", json_string(meshsync_status_name(status)));
    if (ctx->reason != MESHSYNC_REASON_NONE) {
        (void)json_object_set_new(error, "reason", json_string(cli_reason_name(ctx->reason)));
    }
    (void)json_object_set_new(error, "message", json_message);
    if (token != NULL) {
        char text[2 * MESHSYNC_TOKEN_BYTES_MAX];
        meshsync_token_format(token, text);
        (void)json_object_set_new(error, "version", json_string(text));
    }
    (void)json_object_update(error, ctx->error_members);
    json_t *top = json_object();
    (void)json_object_set_new(top, "error", error);
    char *line = json_dumps(top, JSON_COMPACT);
    io_errf(&ctx->io, "%s\n", line != NULL ? line : "{\"error\":{\"code\":-100}}");
    free(line);
    json_decref(top);
}

static int report_error(struct cli_context *ctx, meshsync_status status, int32_t reason,
                        const char *message, const meshsync_token *token)
{
    ctx->status = status;
    ctx->reason = reason;
    char *restated = remedies_restate(strdup(message));
    message = restated != NULL ? restated : message;
    if (ctx->json) {
        io_discard(&ctx->io); /* A failed command prints nothing on standard output. */
        report_json(ctx, status, message, token);
    } else {
        io_flush(&ctx->io);
        io_errf(&ctx->io, "meshnode: %s: %s\n", ctx->command != NULL ? ctx->command->name : "usage",
                message);
    }
    free(restated);
    return cli_exit_code(status);
}

int cli_error_token(struct cli_context *ctx, meshsync_status status, const char *message,
                    const meshsync_token *token)
{
    return report_error(ctx, status, MESHSYNC_REASON_NONE, message, token);
}

__attribute__((format(printf, 4, 0))) static int report_va(struct cli_context *ctx,
                                                           meshsync_status status, int32_t reason,
                                                           const char *format, va_list list)
{
    char *message = NULL;
    if (vasprintf(&message, format, list) < 0) {
        message = NULL;
    } else {
        msy_hide_keys(message);
    }
    int code = report_error(ctx, status, reason,
                            message != NULL ? message : meshsync_strerror(status), NULL);
    free(message);
    return code;
}

int cli_fail(struct cli_context *ctx, meshsync_status status, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    int code = report_va(ctx, status, MESHSYNC_REASON_NONE, format, list);
    va_end(list);
    return code;
}

int cli_fail_because(struct cli_context *ctx, meshsync_status status, int32_t reason,
                     const char *format, ...)
{
    va_list list;
    va_start(list, format);
    int code = report_va(ctx, status, reason, format, list);
    va_end(list);
    return code;
}

int cli_usage(struct cli_context *ctx, const char *format, ...)
{
    va_list list;
    va_start(list, format);
    int code = report_va(ctx, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, format, list);
    va_end(list);
    if (!ctx->json && ctx->command != NULL) {
        char hint[128];
        (void)snprintf(hint, sizeof hint, "meshnode: see 'meshnode %s --help' for usage\n",
                       ctx->command->name);
        io_err(&ctx->io, hint);
    }
    return code;
}

int cli_error(struct cli_context *ctx, meshsync_status status, const meshsync_error *error)
{
    bool has_message = error != NULL && error->status == status && error->message[0] != '\0';
    if (!has_message) {
        return cli_error_token(ctx, status, meshsync_strerror(status), NULL);
    }
    char *adapted = message_with_remedy(ctx, error);
    const int code = report_error(ctx, status, meshsync_error_reason(error),
                                  adapted != NULL ? adapted : error->message, NULL);
    free(adapted);
    return code;
}

int cli_error_open(struct cli_context *ctx, meshsync_status status, const meshsync_error *error)
{
    if (status == MESHSYNC_E_STATE && error->status == status) {
        return cli_fail(ctx, status,
                        "%s; to create a new node regardless, run 'meshnode init --anyway'",
                        error->message);
    }
    if (status == MESHSYNC_E_NOT_FOUND && cli_given(&ctx->args, CLI_OPT_NO_CREATE)) {
        return cli_fail(
            ctx, status,
            "%s, and --no-create was given; check that the disk is mounted, or run 'meshnode init'",
            error->message);
    }
    return cli_error(ctx, status, error);
}

int no_memory(struct cli_context *ctx)
{
    return cli_fail(ctx, MESHSYNC_E_NO_MEMORY, "out of memory");
}
