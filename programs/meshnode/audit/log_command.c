/* SPDX-License-Identifier: Apache-2.0 */
/* The 'audit log' command, which merges the records of all kinds by time and filters them. */
#include <stdlib.h>
#include <string.h>

#include "audit/local.h"
#include "audit/segments.h"
#include "commands.h"
#include "durations.h"
#include "print.h"
#include "values/values.h"

static const char *const field_names[AUDIT_FIELDS] = {
    "time_ms", "token",  "user",   "address",     "command", "space", "collection",
    "key",     "detail", "status", "http_status", "version", "count"};

struct log_run {
    struct cli_context *ctx;
    uint64_t since_ms, until_ms, limit;
    struct segments_reader readers[AUDIT_KINDS];
    json_t *next[AUDIT_KINDS]; /* The next matching record of each kind, or NULL. */
    meshsync_error error;
};

static json_int_t log_number(const json_t *record, enum audit_field field)
{
    return json_integer_value(json_array_get(record, field));
}

/* Returns true if the option is absent or matches the field. */
static bool log_has(const struct log_run *run, const json_t *record, enum audit_field field,
                    enum cli_option option)
{
    const char *wanted = cli_text(&run->ctx->args, option);
    const json_t *value = json_array_get(record, field);
    if (wanted == NULL || json_is_integer(value)) {
        return wanted == NULL;
    }
    struct owned_bytes text = {.memory = NULL};
    const size_t len = strlen(wanted);
    const bool has = bytes_from_json(value, &text) == NULL && text.bytes.len >= len &&
                     (len == 0 || memcmp(text.bytes.data, wanted, len) == 0) &&
                     (text.bytes.len == len || field == AUDIT_AT_KEY ||
                      (field == AUDIT_AT_COMMAND && text.bytes.data[len] == ' '));
    owned_bytes_fini(&text);
    return has;
}

static bool log_matches(const struct log_run *run, const json_t *record)
{
    const uint64_t ms = (uint64_t)log_number(record, AUDIT_AT_TIME_US) / 1000;
    return ms >= run->since_ms && ms < run->until_ms &&
           (log_has(run, record, AUDIT_AT_TOKEN, CLI_OPT_WHO) ||
            log_has(run, record, AUDIT_AT_USER, CLI_OPT_WHO) ||
            log_has(run, record, AUDIT_AT_ADDRESS, CLI_OPT_WHO)) &&
           log_has(run, record, AUDIT_AT_COMMAND, CLI_OPT_COMMAND) &&
           log_has(run, record, AUDIT_AT_SPACE, CLI_OPT_SPACE) &&
           log_has(run, record, AUDIT_AT_COLLECTION, CLI_OPT_COLLECTION) &&
           log_has(run, record, AUDIT_AT_KEY, CLI_OPT_PREFIX);
}

static meshsync_status log_advance(struct log_run *run, int kind)
{
    struct segments_reader *reader = &run->readers[kind];
    do {
        json_decref(run->next[kind]);
        run->next[kind] = NULL;
        while (reader->len == 0 || reader->stored_ms < run->since_ms) {
            const meshsync_status status = io_alive(&run->ctx->io)
                                               ? segments_read(run->ctx->node, reader, &run->error)
                                               : MESHSYNC_E_CANCELLED;
            if (status != MESHSYNC_OK) {
                return status == MESHSYNC_E_END || run->ctx->io.broken ? MESHSYNC_OK : status;
            }
        }
        const char *before = memrchr(reader->batch, '\n', reader->len - 1);
        const size_t start = before != NULL ? (size_t)(before - reader->batch) + 1 : 0;
        run->next[kind] =
            json_loadb(reader->batch + start, reader->len - start, JSON_ALLOW_NUL, NULL);
        reader->len = start;
        if (json_array_size(run->next[kind]) < AUDIT_FIELDS) {
            return MESHSYNC_E_STORE_CORRUPT;
        }
    } while (!log_matches(run, run->next[kind]));
    return MESHSYNC_OK;
}

/* Prints NAME=VALUE. A value is quoted unless it is one plain word, so it cannot forge a field. */
static bool log_print_field(struct cli_context *ctx, const char *name, const json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT | JSON_ENCODE_ANY);
    if (text == NULL) {
        return false;
    }
    const bool plain = json_string_length(value) > 0 && strpbrk(text, " =\\") == NULL;
    io_printf(&ctx->io, " %s=%s", name, plain ? json_string_value(value) : text);
    free(text);
    return true;
}

static bool log_print(struct cli_context *ctx, int kind, json_t *record)
{
    const json_int_t ms = log_number(record, AUDIT_AT_TIME_US) / 1000;
    const char *status = meshsync_status_name((meshsync_status)log_number(record, AUDIT_AT_STATUS));
    json_t *line = json_pack("{s:I,s:s}", field_names[0], ms, "kind", audit_kind_names[kind]);
    bool good = json_array_set_new(record, AUDIT_AT_STATUS, json_string(status)) == 0;
    if (!ctx->json) {
        print_timestamp(ctx, (uint64_t)ms << 16);
        io_printf(&ctx->io, "  %-6s", audit_kind_names[kind]);
    }
    for (size_t i = AUDIT_AT_TOKEN; i < AUDIT_FIELDS && good; i++) {
        json_t *value = json_array_get(record, i);
        if (!json_is_integer(value) || json_integer_value(value) != 0) {
            good = ctx->json ? json_object_set(line, field_names[i], value) == 0
                             : log_print_field(ctx, field_names[i], value);
        }
    }
    if (ctx->json) {
        return json_line(ctx, line) && good;
    }
    io_text(&ctx->io, "\n");
    json_decref(line);
    return good;
}

static meshsync_status log_merge(struct log_run *run)
{
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK) {
        int newest = 0;
        for (int kind = 1; kind < AUDIT_KINDS; kind++) {
            if (log_number(run->next[kind], AUDIT_AT_TIME_US) >
                log_number(run->next[newest], AUDIT_AT_TIME_US)) {
                newest = kind;
            }
        }
        if (run->next[newest] == NULL) {
            break;
        }
        if (!log_print(run->ctx, newest, run->next[newest])) {
            return MESHSYNC_E_NO_MEMORY;
        }
        if (--run->limit == 0) {
            break;
        }
        status = log_advance(run, newest);
    }
    return status;
}

static int log_options(struct log_run *run)
{
    struct cli_context *ctx = run->ctx;
    const char *limit = cli_text(&ctx->args, CLI_OPT_LIMIT);
    const uint64_t now_ms = local_now_us() / 1000;
    if (limit != NULL && (!parse_u64(limit, UINT64_MAX, &run->limit) || run->limit == 0)) {
        return cli_usage(ctx, "--limit takes a positive integer, not '%s'", limit);
    }
    int code = read_past(ctx, CLI_OPT_SINCE_TIME, now_ms, &run->since_ms);
    code = code == CLI_EXIT_DONE ? read_past(ctx, CLI_OPT_UNTIL, now_ms, &run->until_ms) : code;
    if (code == CLI_EXIT_DONE && run->since_ms > run->until_ms) {
        return cli_usage(ctx, "--since is later than --until; swap them");
    }
    if (run->since_ms + AUDIT_RETENTION_MS < now_ms) {
        run->since_ms = now_ms - AUDIT_RETENTION_MS;
    }
    return code;
}

int cmd_audit_log(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    struct log_run run = {.ctx = ctx, .until_ms = UINT64_MAX, .limit = UINT64_MAX};
    const char *only = cli_text(&ctx->args, CLI_OPT_KIND);
    meshsync_status status = MESHSYNC_OK;
    bool known = false;
    const int code = log_options(&run);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (ctx->daemon != NULL && audit_flush(ctx->node, &run.error) != MESHSYNC_OK) {
        cli_warn(ctx, "the latest records are not shown: %s", run.error.message);
    }
    for (int kind = 0; kind < AUDIT_KINDS && status == MESHSYNC_OK; kind++) {
        if (only == NULL || strcmp(only, audit_kind_names[kind]) == 0) {
            known = true;
            run.readers[kind].kind = (enum audit_kind)kind;
            status = log_advance(&run, kind);
        }
    }
    status = status == MESHSYNC_OK ? log_merge(&run) : status;
    for (int kind = 0; kind < AUDIT_KINDS; kind++) {
        free(run.readers[kind].batch);
        json_decref(run.next[kind]);
    }
    if (!known) {
        return cli_usage(ctx, "--kind takes read, write, admin or denied, not '%s'", only);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &run.error);
}
