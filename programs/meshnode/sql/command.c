/* SPDX-License-Identifier: Apache-2.0 */
/* The 'sql' command. */
#include <stdlib.h>
#include <string.h>

#include "base/byte_size.h"
#include "commands.h"
#include "commit.h"
#include "durations.h"
#include "http/server.h"
#include "import_export/export.h"
#include "input.h"
#include "lookup.h"
#include "sql/sql.h"

enum {
    SQL_TIMEOUT_MS = 30000,
    SQL_HTTP_TIMEOUT_MS_MAX = 300000, /* A query keeps the store from reusing pages. */
    SQL_MEMORY_BYTES = 256 << 20,
    SQL_INPUT_BYTES_MAX = 256 << 10 /* With the parameters, whose tree takes far more memory. */
};

static int command_limits(struct cli_context *ctx, struct sql_query *query)
{
    const char *memory = cli_text(&ctx->args, CLI_OPT_MEMORY);
    query->bytes_max = SQL_MEMORY_BYTES;
    if (memory != NULL && !msy_byte_size_parse(memory, &query->bytes_max)) {
        return cli_usage(ctx, "--memory takes " MSY_BYTE_SIZE_EXPECTED ", not '%s'", memory);
    }
    query->by_row = cli_given(&ctx->args, CLI_OPT_ROW_BY_ROW);
    const int code = read_timeout(ctx, SQL_TIMEOUT_MS, &query->timeout_ms);
    if (code == CLI_EXIT_DONE && http_is_request(ctx) &&
        query->timeout_ms > SQL_HTTP_TIMEOUT_MS_MAX) {
        return cli_fail(ctx, MESHSYNC_E_INVALID,
                        "timeout takes at most %d seconds; run longer queries with 'meshnode sql'",
                        SQL_HTTP_TIMEOUT_MS_MAX / 1000);
    }
    return code;
}

static int command_format(struct cli_context *ctx, enum sql_format *format, struct export_run *csv)
{
    static const char *const names[] = {"table", "csv", "json", "jsonl"};
    const char *name = cli_text(&ctx->args, CLI_OPT_FORMAT_OUT);
    name = name != NULL ? name : ctx->json ? "json" : "table";
    for (*format = SQL_AS_TABLE; strcmp(name, names[*format]) != 0; ++*format) {
        if (*format == SQL_AS_JSONL) {
            return cli_usage(ctx, "--format takes table, csv, json or jsonl, not '%s'", name);
        }
    }
    return export_read_style(ctx, *format == SQL_AS_CSV, csv);
}

/* Takes SQL, or an object with "query" and "params". The caller releases *request. */
static bool command_parse(struct sql_query *query, const char *text, size_t len, json_t **request)
{
    const char *params = cli_text(&query->reading.ctx->args, CLI_OPT_PARAMS);
    struct json_syntax_error problem = {.at = 0};
    if (params != NULL) {
        query->params = *request = json_read(params, strlen(params), &problem);
        if (*request == NULL) {
            return sql_fail(query, MESHSYNC_E_INVALID, "--params is not JSON: %s", problem.message);
        }
    } else if (text[strspn(text, " \t\r\n")] == '{') {
        *request = json_read(text, len, &problem);
        const json_t *member = json_object_get(*request, "query");
        query->params = json_object_get(*request, "params");
        if (!json_is_text(member) || json_object_size(*request) > (query->params != NULL ? 2 : 1)) {
            return sql_fail(query, MESHSYNC_E_INVALID,
                            "%s; send {\"query\": \"SELECT ...\", \"params\": [...]}",
                            *request == NULL ? problem.message : "the object has other members");
        }
        text = json_string_value(member);
        len = json_string_length(member);
    }
    query->text = text;
    if (query->params != NULL && !json_is_array(query->params) && !json_is_object(query->params)) {
        return sql_fail(query, MESHSYNC_E_INVALID, "params takes a JSON array or object");
    }
    if (len > SQL_TEXT_BYTES_MAX) {
        return sql_fail(query, MESHSYNC_E_LIMIT,
                        "the query exceeds %d KiB; pass long values as parameters",
                        SQL_TEXT_BYTES_MAX >> 10);
    }
    return (strlen(text) == len && utf8_valid(text, len)) ||
           sql_fail(query, MESHSYNC_E_INVALID,
                    "the query has a zero byte or is not UTF-8; write bytes as x'00ff'");
}

/* The snapshot is closed before anything is printed, so that a slow reader holds nothing up. */
static int command_query(struct cli_context *ctx, struct sql_query *query, const char *space)
{
    struct reading *reading = &query->reading;
    if (!sql_enter(query)) {
        return CLI_EXIT_DONE;
    }
    int code = query->pattern == NULL ? find_space(ctx, space, &reading->space) : CLI_EXIT_DONE;
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status =
            query->pattern == NULL ? reading_snapshot(reading) : MESHSYNC_OK;
        if (status != MESHSYNC_OK && query->status == MESHSYNC_OK) {
            code = reading_fail(reading, status);
        } else if (status == MESHSYNC_OK && sql_spaces_open(query)) {
            (void)sql_run(query);
        }
    }
    sql_spaces_close(query);
    sql_leave();
    return code;
}

int cmd_sql(struct cli_context *ctx, int argc, char **argv)
{
    struct sql_query query = {.reading.ctx = ctx, .pattern = cli_text(&ctx->args, CLI_OPT_SPACES)};
    struct export_run csv = {.reading.ctx = ctx};
    enum sql_format format = SQL_AS_TABLE;
    json_t *request = NULL;
    char *input = NULL;
    const char *text = argv[argc - 1];
    size_t len = strlen(text);
    if ((argc == 2) == (query.pattern != NULL)) {
        return cli_usage(ctx, "give either SPACE or --spaces PATTERN, and then QUERY");
    }
    if (query.pattern != NULL && cli_text(&ctx->args, CLI_OPT_AT) != NULL) {
        return cli_usage(ctx, "--at names a version of one space; omit it or --spaces");
    }
    int code = command_format(ctx, &format, &csv);
    code = code == CLI_EXIT_DONE ? command_limits(ctx, &query) : code;
    if (code == CLI_EXIT_DONE && strcmp(text, "-") == 0) {
        code = read_text(ctx, SQL_INPUT_BYTES_MAX, &input, &len);
    }
    if (code == CLI_EXIT_DONE &&
        command_parse(&query, input != NULL ? input : text, len, &request)) {
        code = command_query(ctx, &query, argv[0]);
    }
    if (code == CLI_EXIT_DONE &&
        (query.status != MESHSYNC_OK || !sql_print(&query, format, &csv))) {
        /* The HTTP server has reported why it interrupted a request. */
        code = ctx->status != MESHSYNC_OK ? cli_exit_code(ctx->status)
                                          : cli_fail(ctx, query.status, "%s", query.message);
    }
    io_flush(&ctx->io); /* The HTTP server may yet refuse the size. */
    sqlite3_free(query.result.data);
    sqlite3_free(query.shapes.data);
    sqlite3_free(query.types.data);
    json_decref(request);
    free(input);
    return code;
}
