/* SPDX-License-Identifier: Apache-2.0 */
/* The 'txn' command, which applies JSON lines from standard input as one transaction. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/policy.h"
#include "commit.h"
#include "http/server.h"
#include "import_export/rows.h"
#include "input.h"
#include "lookup.h"
#include "reader/lines.h"
#include "values/values.h"

/* State for validating the lines of a transaction and printing each warning only once. */
struct txn_tally {
    struct tables tables;
    meshsync_txn *txn;
    uint64_t ttl_ms, ops_count;
    char place[32]; /* "line 3", or "operation 3" in an array. */
    bool expires;   /* True if any line wrote a value that can expire. */
    bool permanent; /* True if any line wrote to a counter or set, which cannot expire. */
    bool warned;
};

static bool txn_has(const json_t *line, const char *member)
{
    const json_t *value = json_object_get(line, member);
    return value != NULL && !json_is_null(value);
}

static bool txn_is_set(meshsync_space *space, const json_t *line)
{
    meshsync_collection_info info = {.size = sizeof info};
    const char *name = json_string_value(json_object_get(line, "collection"));
    return meshsync_collection_find(space, name, &info, NULL) == MESHSYNC_OK &&
           info.type == MESHSYNC_SET;
}

/* Returns true if a put gives a table something other than a row. */
static bool txn_misses_row(struct tables *tables, const json_t *line)
{
    const struct open_table *table =
        tables_find(tables, json_string_value(json_object_get(line, "collection")));
    return table != NULL && table->typed && table->has_columns && !txn_has(line, "field") &&
           !txn_has(line, "type") && !json_is_object(json_object_get(line, "value"));
}

/* Checks whether a line has valid JSON members that do not apply to its operation. */
static int txn_check_line(struct cli_context *ctx, const json_t *line, struct txn_tally *tally)
{
    const char *op = json_string_value(json_object_get(line, "op"));
    const bool puts = strcmp(op, "put") == 0 || strcmp(op, "mset") == 0;
    const bool counts = strcmp(op, "incr") == 0;
    const bool adds = strcmp(op, "add") == 0;
    const bool element = adds || strcmp(op, "remove") == 0;
    const char *name = json_string_value(json_object_get(line, "collection"));
    const char *problem = NULL;
    if (http_is_request(ctx) && refuse_internal_collection(ctx, name) != CLI_EXIT_DONE) {
        return CLI_EXIT_REFUSED;
    }
    tally->expires = tally->expires || puts;
    tally->permanent = tally->permanent || counts || adds;
    if ((counts || adds) && txn_has(line, "due_ms")) {
        problem = "counters and sets do not expire: omit due_ms";
    } else if (counts && txn_has(line, "value") && !txn_has(line, "delta") &&
               json_integer_value(json_object_get(line, "value")) != 1) {
        problem = "incr takes its amount as delta, not as value";
    } else if (element && json_array_size(json_object_get(line, "field")) +
                                  json_string_length(json_object_get(line, "field")) >
                              0) {
        problem = "a set has no fields: omit field, and give the element as value";
    } else if (strcmp(op, "del") == 0 && txn_has(line, "value") && !txn_has(line, "field") &&
               txn_is_set(tally->tables.space, line)) {
        problem = "del would delete the whole set: omit value, or use remove for one element";
    } else if (puts && http_is_request(ctx) && txn_misses_row(&tally->tables, line)) {
        problem = "the collection is a table: give a row as a JSON object";
    }
    if (problem != NULL) {
        return cli_fail(ctx, MESHSYNC_E_INVALID, "%s: %s; nothing was written", tally->place,
                        problem);
    }
    const char *unread = !puts && txn_has(line, "due_ms")    ? "due_ms"
                         : !counts && txn_has(line, "delta") ? "delta"
                         : counts && txn_has(line, "value")  ? "value"
                                                             : NULL;
    if (unread != NULL && !tally->warned) {
        tally->warned = true;
        cli_warn(ctx, "%s: %s has no effect on %s", tally->place, unread, op);
    }
    return CLI_EXIT_DONE;
}

/* Returns true for a member that 'txn' reads, or that meshnode prints beside a key or a value. */
static bool txn_is_member(const json_t *line, const char *name)
{
    static const char *const members[] = {
        "op",       "collection", "key",       "field",        "value",        "type",   "delta",
        "due_ms",   "update",     "if_absent", "if_context",   "with_context", "space",  "actor",
        "hlc",      "version",    "cursor",    "row",          "error",        "types",  "unpacked",
        "conflict", "conflicts",  "siblings",  "alternatives", "partial",      "change", "before",
        "after",    "reason",     "device"};
    if (strcmp(name, "context") == 0) { /* A read prints it only together with the siblings. */
        return txn_has(line, "siblings");
    }
    if (strcmp(name, "element") == 0 || strcmp(name, "member") == 0) {
        /* 'members' prints these. A del that ignored them would delete the whole set. */
        const char *op = json_string_value(json_object_get(line, "op"));
        return op == NULL || strcmp(op, "del") != 0;
    }
    for (size_t i = 0; i < sizeof members / sizeof *members; i++) {
        if (strcmp(name, members[i]) == 0) {
            return true;
        }
    }
    return false;
}

/* Any other member may be a misspelt condition, without which the write would be wrong. */
static int txn_check_members(struct cli_context *ctx, json_t *line, const struct txn_tally *tally)
{
    const char *name = NULL;
    json_t *value = NULL;
    json_object_foreach(line, name, value)
    {
        if (!txn_is_member(line, name)) {
            return cli_fail(ctx, MESHSYNC_E_INVALID,
                            "%s: \"%.64s\" is not a member of this operation: remove it, or use "
                            "op, collection, key, field, value, type, delta, due_ms, update, "
                            "if_absent, if_context or with_context; nothing was written",
                            tally->place, name);
        }
    }
    return CLI_EXIT_DONE;
}

static int txn_check_ttl(struct cli_context *ctx, const struct txn_tally *tally)
{
    const uint64_t ttl_ms = tally->ttl_ms;
    const bool limited = ttl_ms != 0 && ttl_ms != MESHSYNC_TTL_NONE;
    if (limited && tally->permanent && !tally->expires) {
        return cli_usage(ctx, "counters and sets do not expire: omit --ttl; nothing was written");
    }
    if ((limited && tally->permanent) || (ttl_ms != 0 && !tally->expires)) {
        cli_warn(ctx, "--ttl has an effect only on put and mset lines");
    }
    return CLI_EXIT_DONE;
}

static int txn_add(struct cli_context *ctx, struct txn_tally *tally, json_t *op, const char *unit,
                   uint64_t number)
{
    struct row_error error = {.status = MESHSYNC_OK};
    (void)snprintf(tally->place, sizeof tally->place, "%s %" PRIu64, unit, number);
    tally->ops_count++;
    const int code = txn_check_members(ctx, op, tally);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (!row_apply_op(&tally->tables, tally->txn, tally->ttl_ms, op, &error)) {
        return cli_fail_because(ctx, error.status, error.reason, "%s: %s; nothing was written",
                                tally->place, error.message);
    }
    return txn_check_line(ctx, op, tally);
}

/* Counts the line endings before offset `at`, except one that ends the text. */
static uint64_t txn_lines_before(const char *text, size_t len, size_t at)
{
    uint64_t count = 0;
    for (size_t i = 0; i < at && i + 1 < len; i++) {
        count += text[i] == '\n' || (text[i] == '\r' && text[i + 1] != '\n') ? 1 : 0;
    }
    return count;
}

/* Adds the JSON that starts on line `number`: an operation or, at the start, an array of them. */
static int txn_parse(struct cli_context *ctx, struct txn_tally *tally, const char *text, size_t len,
                     uint64_t number)
{
    struct json_syntax_error problem = {.at = 0};
    struct json_cursor ops;
    json_t *json = json_read_shallow(text, len, &problem);
    if (json == NULL) {
        return cli_fail(ctx, problem.too_large ? MESHSYNC_E_LIMIT : MESHSYNC_E_INVALID,
                        "line %" PRIu64 ": %s%s; nothing was written",
                        number + txn_lines_before(text, len, problem.at),
                        problem.too_large ? "" : "invalid JSON: ", problem.message);
    }
    int code = json_cursor_init(&ops, json) && tally->ops_count == 0
                   ? CLI_EXIT_DONE
                   : txn_add(ctx, tally, json, "line", number);
    for (size_t i = 0; i < ops.count && code == CLI_EXIT_DONE; i++) {
        json_t *op = json_cursor_next(&ops);
        code = op != NULL ? txn_add(ctx, tally, op, "operation", i + 1) : no_memory(ctx);
        json_decref(op);
    }
    json_decref(json);
    return code;
}

/* Reads a line and all that follow it as one JSON document. */
static int txn_read_document(struct cli_context *ctx, struct txn_tally *tally,
                             struct line_reader *reader, char *line, size_t len)
{
    const char *problem = line_reader_rest(reader, &line, &len);
    return problem == NULL
               ? txn_parse(ctx, tally, line, len, reader->number)
               : cli_fail(ctx, MESHSYNC_E_INVALID, "line %" PRIu64 ": %s; nothing was written",
                          reader->number + txn_lines_before(line, len, len), problem);
}

/* Adds all input lines to the transaction, without committing it. */
static int txn_read(struct cli_context *ctx, const char *encoding, meshsync_space *space,
                    meshsync_txn *txn, uint64_t *ops_count)
{
    struct line_reader reader;
    char *line = NULL;
    size_t len = 0;
    const char *problem = NULL;
    struct txn_tally tally = {.tables = {.space = space}, .txn = txn};
    int code = read_ttl(ctx, &tally.ttl_ms);
    int got = 0;
    line_reader_init(&reader, io_input(&ctx->io), encoding);
    while (code == CLI_EXIT_DONE && (got = line_reader_next(&reader, &line, &len, &problem)) > 0) {
        const size_t indent = strspn(line, " \t");
        if (indent == len) {
            continue;
        }
        if (tally.ops_count == 0 && (line[indent] == '[' || strspn(line, "{ \t") == len)) {
            code = txn_read_document(ctx, &tally, &reader, line, len);
            break;
        }
        code = txn_parse(ctx, &tally, line, len, reader.number);
    }
    *ops_count = tally.ops_count;
    if (code == CLI_EXIT_DONE && got < 0) {
        code = cli_fail(ctx, MESHSYNC_E_INVALID, "line %" PRIu64 ": %s; nothing was written",
                        reader.number, problem);
    }
    line_reader_fini(&reader);
    tables_close(&tally.tables);
    return code == CLI_EXIT_DONE ? txn_check_ttl(ctx, &tally) : code;
}

static int txn_print_result(struct cli_context *ctx, const meshsync_token *token,
                            uint64_t ops_count)
{
    if (!ctx->json) {
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "version", json_of_token(token)) ||
        !json_put(line, "ops", json_of_u64(ops_count))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_txn(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct write_ack ack;
    meshsync_space *space = NULL;
    meshsync_txn *txn = NULL;
    meshsync_token token = {.len = 0};
    uint64_t ops_count = 0;
    const char *encoding = NULL;
    int code = read_encoding(ctx, &encoding);
    if (code == CLI_EXIT_DONE) {
        code = read_ack(ctx, &ack);
    }
    if (code == CLI_EXIT_DONE) {
        code = find_space(ctx, argv[0], &space);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_txn_begin(space, &txn, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    code = write_lineage(ctx, txn);
    if (code == CLI_EXIT_DONE) {
        code = txn_read(ctx, encoding, space, txn, &ops_count);
    }
    code = code == CLI_EXIT_DONE ? http_mark_commit(ctx, txn, ops_count) : code;
    if (code == CLI_EXIT_DONE && !io_alive(&ctx->io)) {
        code = cli_fail(ctx, MESHSYNC_E_CANCELLED, "stopped; nothing was written");
    }
    if (code != CLI_EXIT_DONE) {
        meshsync_txn_abort(txn);
        return code;
    }
    code = commit_only(ctx, txn, &ack, &token);
    if (code == CLI_EXIT_DONE) {
        code = await_peers(ctx, space, &ack, &token);
    }
    return code == CLI_EXIT_DONE ? txn_print_result(ctx, &token, ops_count) : code;
}
