/* SPDX-License-Identifier: Apache-2.0 */
/* The single-write commands: 'put', 'del', 'incr', 'add', 'remove', 'mset' and 'mdel'. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/policy.h"
#include "commands/read_snapshot.h"
#include "commit.h"
#include "files/bytes.h"
#include "http/server.h"
#include "input.h"
#include "lookup.h"
#include "ml/rules.h"
#include "tables/tables.h"

/* Several times the number of requests that can compete for a key. */
enum { WRITE_ATTEMPTS_MAX = 1000 };

/* State shared by all single-write commands. */
struct write_run {
    struct cli_context *ctx;
    const char *collection;
    meshsync_space *space;
    meshsync_txn *txn; /* Owned until it is committed. */
    struct write_ack ack;
    uint64_t ttl_ms;
    struct tables tables;
    struct table_key key;
    struct field_path path;
    meshsync_condition condition;
    struct owned_value value;
    uint8_t *context; /* Buffer for the causal context of the write's condition; owned. */
    meshsync_error error;
};

static int write_open(struct write_run *run)
{
    meshsync_status status = meshsync_txn_begin(run->space, &run->txn, &run->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_set_ttl(run->txn, run->ttl_ms, &run->error);
    }
    return status == MESHSYNC_OK ? write_lineage(run->ctx, run->txn)
                                 : cli_error(run->ctx, status, &run->error);
}

/* Begins the transaction. argv holds the space, collection and key. */
static int write_begin(struct write_run *run, struct cli_context *ctx, char **argv)
{
    *run = (struct write_run){.ctx = ctx, .collection = argv[1]};
    field_path_init(&run->path, meshsync_bytes_of(argv[2]));
    int code = read_ack(ctx, &run->ack);
    if (code == CLI_EXIT_DONE) {
        code = read_ttl(ctx, &run->ttl_ms);
    }
    if (code == CLI_EXIT_DONE) {
        code = find_space(ctx, argv[0], &run->space);
    }
    if (code == CLI_EXIT_DONE && http_is_request(ctx)) {
        code = refuse_internal_collection(ctx, argv[1]);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    run->tables.space = run->space;
    meshsync_status status =
        key_from_text(&run->tables, argv[1], cli_bytes(&ctx->args, argv[2]), KEY_WHOLE, &run->key);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &run->tables.error);
    }
    run->path.parts[0] = run->key.bytes;
    return write_open(run);
}

/* Reports a rejected write. A missing collection gets a more helpful message than the library's. */
static int write_check(struct write_run *run, meshsync_status status)
{
    if (status == MESHSYNC_OK) {
        return CLI_EXIT_DONE;
    }
    meshsync_space_info info = {.size = sizeof info};
    meshsync_refusal refusal = {.size = sizeof refusal};
    meshsync_error error;
    if (status == MESHSYNC_E_NOT_FOUND &&
        meshsync_space_refusal(run->space, &refusal, &error) == MESHSYNC_OK &&
        refusal.reason > MESHSYNC_REFUSAL_NOT_SYNCED) {
        return cli_fail(run->ctx, status, "there is no collection '%s' here, and %s",
                        run->collection, refusal.message);
    }
    if (status == MESHSYNC_E_NOT_FOUND &&
        meshsync_space_get_info(run->space, &info, &error) == MESHSYNC_OK && info.joined == 0) {
        return cli_fail(run->ctx, status,
                        "this space has not synced yet, so it is unknown whether collection '%s' "
                        "exists; retry after a peer has connected (see 'meshnode peers')",
                        run->collection);
    }
    if (status == MESHSYNC_E_NOT_FOUND) {
        return cli_fail(run->ctx, status,
                        "there is no collection '%s' in this space; create it with 'meshnode "
                        "collection SPACE %s --type TYPE'",
                        run->collection, run->collection);
    }
    return cli_error(run->ctx, status, &run->error);
}

static int write_end(struct write_run *run, int code)
{
    tables_close(&run->tables);
    if (code == CLI_EXIT_DONE) {
        code = run->txn != NULL ? commit_write(run->ctx, run->space, run->txn, &run->ack)
                                : commit_finish(run->ctx, run->space, &run->ack);
    } else {
        meshsync_txn_abort(run->txn);
    }
    if (code != CLI_EXIT_DONE && run->ack.content != NULL &&
        cli_given(&run->ctx->args, CLI_OPT_FILE) &&
        meshsync_content_abandon(run->space, run->ack.content, 1, &run->error) != MESHSYNC_OK) {
        cli_warn(run->ctx, "the file's bytes stay for a day: %s", run->error.message);
    }
    field_path_fini(&run->path);
    free(run->context);
    owned_value_fini(&run->value);
    return code;
}

/* Parses --context, --if-absent and --if-context. */
static int write_condition(struct write_run *run)
{
    struct cli_context *ctx = run->ctx;
    const char *with = cli_text(&ctx->args, CLI_OPT_CONTEXT);
    const char *when = cli_text(&ctx->args, CLI_OPT_IF_CONTEXT);
    bool absent = cli_given(&ctx->args, CLI_OPT_IF_ABSENT);
    if (absent) {
        run->condition.kind = MESHSYNC_IF_ABSENT;
        return CLI_EXIT_DONE;
    }
    const char *text = with != NULL ? with : when;
    if (text == NULL) {
        run->condition.kind = MESHSYNC_IF_ANY;
        return CLI_EXIT_DONE;
    }
    size_t len = 0;
    if (!base64_parse(text, strlen(text), &run->context, &len)) {
        return cli_usage(ctx, "invalid context '%.32s': expected a context printed by 'get --json'",
                         text);
    }
    run->condition.context = (meshsync_bytes){run->context, len};
    run->condition.kind = with != NULL ? MESHSYNC_WITH_CONTEXT : MESHSYNC_IF_CONTEXT;
    return CLI_EXIT_DONE;
}

/* Checks the conditions of an HTTP request, and makes the write depend on what it has seen. */
static int write_observe(struct write_run *run, bool deletes)
{
    const meshsync_path path = field_path_get(&run->path);
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_snapshot *snapshot = NULL;
    meshsync_entry entry = {.kind = ENTRY_VALUE};
    meshsync_status status = meshsync_snapshot_open(run->space, &snapshot, &run->error);
    if (status == MESHSYNC_OK) { /* Conditions see quarantined values. */
        status = meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_IGNORE, &run->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_get(snapshot, run->collection, &path, &entry, &run->error);
    }
    const bool found = status == MESHSYNC_OK;
    if (status == MESHSYNC_E_NOT_FOUND) {
        status = meshsync_collection_find(run->space, run->collection, &info, &run->error);
    }
    int code = status == MESHSYNC_OK ? http_check_condition(run->ctx, found ? &entry : NULL)
                                     : write_check(run, status);
    run->condition = (meshsync_condition){.kind = MESHSYNC_IF_ABSENT};
    if (code == CLI_EXIT_DONE && found && entry.kind != ENTRY_VALUE) {
        /* These have no context, but deleting one that has just vanished does no harm. */
        run->condition.kind = MESHSYNC_IF_ANY;
        code = deletes ? code
                       : cli_fail(run->ctx, MESHSYNC_E_TYPE,
                                  "a condition needs a single value; select a field");
    } else if (code == CLI_EXIT_DONE && found) {
        free(run->context);
        run->context = malloc(entry.context.len);
        if (run->context != NULL) {
            memcpy(run->context, entry.context.data, entry.context.len);
        }
        run->condition = (meshsync_condition){.context = {run->context, entry.context.len},
                                              .kind = MESHSYNC_IF_CONTEXT};
        code = run->context != NULL ? code : no_memory(run->ctx);
    }
    meshsync_snapshot_close(snapshot);
    return code;
}

/* Tries the write with an empty value, so that a mistake is reported before a long transfer. */
static int write_probe(struct write_run *run)
{
    const meshsync_value empty = meshsync_value_bytes("", 0);
    const meshsync_path path = field_path_get(&run->path);
    meshsync_txn *txn = NULL;
    meshsync_status status = meshsync_txn_begin(run->space, &txn, &run->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_use_rules(txn, MESHSYNC_RULES_IGNORE, &run->error);
    }
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_put(txn, run->collection, &path, &empty, NULL, &run->error);
    }
    meshsync_txn_abort(txn);
    /* A table may accept the real value as a row. */
    return write_check(
        run, status == MESHSYNC_E_NOT_FOUND || status == MESHSYNC_E_REFUSED ? status : MESHSYNC_OK);
}

/* Reads the value for 'put' or 'mset'. `text` is the VALUE argument, or NULL. */
static int write_value(struct write_run *run, const char *text)
{
    struct cli_context *ctx = run->ctx;
    struct owned_value *out = &run->value;
    bool file = cli_given(&ctx->args, CLI_OPT_FILE);
    bool json = cli_given(&ctx->args, CLI_OPT_JSON_VALUE);
    bool msgpack = cli_given(&ctx->args, CLI_OPT_MSGPACK);
    const char *type = cli_text(&ctx->args, CLI_OPT_VALUE_TYPE);
    if (file == (text != NULL)) {
        return cli_usage(ctx, "give either a VALUE or --file FILE");
    }
    if (file && !json && !msgpack) {
        int code = write_probe(run);
        if (code == CLI_EXIT_DONE && http_has_condition(ctx)) {
            code = write_observe(run, false);
        }
        return code == CLI_EXIT_DONE ? bytes_receive(ctx, run->collection, out) : code;
    }
    uint8_t *data = NULL;
    size_t len = cli_bytes(&ctx->args, text).len;
    if (file) {
        int code = json ? read_text(ctx, MESHSYNC_VALUE_BYTES_MAX, (char **)&data, &len)
                        : read_input(ctx, MESHSYNC_VALUE_BYTES_MAX, &data, &len);
        if (code != CLI_EXIT_DONE) {
            free(data);
            return code;
        }
    }
    if (!json) {
        out->memory = data;
        out->value = text != NULL ? value_from_text(text, len) : meshsync_value_bytes(data, len);
        out->value.type = msgpack ? MESHSYNC_VALUE_MSGPACK : out->value.type;
        return CLI_EXIT_DONE;
    }
    struct json_syntax_error more;
    const char *problem =
        value_from_json_text(data != NULL ? (char *)data : text, len, type, out, &more);
    free(data);
    return problem == NULL ? CLI_EXIT_DONE
                           : cli_usage(ctx, "the value %s%s%s", problem,
                                       more.message[0] != '\0' ? ": " : "", more.message);
}

/* Returns a value as the JSON that a table's columns would take, or NULL. Text is a row if it
 * starts like a JSON object, and otherwise the text form of a cell. */
static json_t *write_json(const struct write_run *run, const meshsync_value *value,
                          struct json_syntax_error *problem)
{
    const char *text = (const char *)value->bytes.data;
    const char *type = NULL;
    if (value->type == MESHSYNC_VALUE_JSON ||
        (run->path.count == 1 && value->bytes.len > 0 && text[0] == '{' &&
         (value->type == MESHSYNC_VALUE_STRING || value->type == MESHSYNC_VALUE_BYTES))) {
        return json_read_shallow(text, value->bytes.len, problem);
    }
    if (value->type == MESHSYNC_VALUE_INT) {
        return json_integer(value->integer);
    }
    const bool plain = value->type == MESHSYNC_VALUE_STRING || value->bytes.data == NULL;
    return plain && value->type != MESHSYNC_VALUE_BYTES ? json_of_value(value, &type) : NULL;
}

static int write_store(struct write_run *run, struct tables *tables, const meshsync_value *value)
{
    const struct open_table *table = tables_find(tables, run->collection);
    struct json_syntax_error problem = {.message = ""};
    struct row_write row = {.collection = run->collection,
                            .path = field_path_get(&run->path),
                            .condition = run->condition,
                            .update = cli_given(&run->ctx->args, CLI_OPT_UPDATE),
                            .guarded = true,
                            .expires = run->ttl_ms != 0,
                            .alone = true};
    const bool typed = table != NULL && table->typed;
    row.value = typed || row.update ? write_json(run, value, &problem) : NULL;
    if (row.value == NULL && problem.message[0] != '\0') {
        return cli_usage(run->ctx, "the row is not valid JSON: %s", problem.message);
    }
    if (row_write_is_typed(tables, &row)) {
        meshsync_status status = row_write_apply(tables, run->txn, &row);
        json_decref(row.value);
        run->error = tables->error;
        return write_check(run, status);
    }
    json_decref(row.value);
    if (row_value_check(tables, run->collection, &row.path, value) != MESHSYNC_OK) {
        run->error = tables->error;
        return write_check(run, run->error.status);
    }
    return write_check(run, meshsync_txn_put(run->txn, run->collection, &row.path, value,
                                             &run->condition, &run->error));
}

/* Adds a put to the transaction, or a delete if `value` is NULL. */
static int write_stage(struct write_run *run, const meshsync_value *value)
{
    const meshsync_path path = field_path_get(&run->path);
    return value != NULL ? write_store(run, &run->tables, value)
                         : write_check(run, meshsync_txn_delete(run->txn, run->collection, &path,
                                                                &run->condition, &run->error));
}

/* Like write_stage(), but commits if a request has conditions. One such as "If-Match: *" may still
 * hold after a concurrent write, so it is then checked again. An update of JSON is repeated too. */
static int write_apply(struct write_run *run, const meshsync_value *value)
{
    const bool observes = http_has_condition(run->ctx);
    if (!observes && !cli_given(&run->ctx->args, CLI_OPT_UPDATE)) {
        return write_stage(run, value);
    }
    for (int attempt = 0; attempt < WRITE_ATTEMPTS_MAX; attempt++) {
        int code = attempt > 0 ? write_open(run) : CLI_EXIT_DONE;
        code = code == CLI_EXIT_DONE && observes ? write_observe(run, value == NULL) : code;
        code = code == CLI_EXIT_DONE ? write_stage(run, value) : code;
        if (code != CLI_EXIT_DONE) {
            return code;
        }
        tables_close(&run->tables);
        const meshsync_status status = commit_attempt(run->ctx, run->txn, &run->ack, &run->error);
        run->txn = NULL;
        if (status != MESHSYNC_E_CONFLICT ||
            (!observes && meshsync_error_reason(&run->error) != MESHSYNC_REASON_STALE_READ)) {
            return status == MESHSYNC_OK ? code : cli_error(run->ctx, status, &run->error);
        }
    }
    return cli_fail(run->ctx, MESHSYNC_E_BUSY, "the value keeps changing; try again");
}

static int write_put(struct write_run *run, const char *text)
{
    int code = write_condition(run);
    if (code == CLI_EXIT_DONE) {
        code = write_value(run, text);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    code = write_apply(run, &run->value.value);
    run->ack.content = run->value.value.type == MESHSYNC_VALUE_CONTENT ? &run->value.value : NULL;
    return code;
}

static int write_delete(struct write_run *run)
{
    const int code = write_condition(run);
    return code == CLI_EXIT_DONE ? write_apply(run, NULL) : code;
}

static int write_fields(struct write_run *run, const char *text)
{
    const char *problem = field_path_add_dotted(&run->path, text, strlen(text));
    problem =
        problem != NULL ? problem : tables_field(&run->tables, run->collection, true, &run->path);
    return problem == NULL ? CLI_EXIT_DONE : cli_usage(run->ctx, "FIELD '%s' %s", text, problem);
}

int cmd_put(struct cli_context *ctx, int argc, char **argv)
{
    struct write_run run;
    int code = write_begin(&run, ctx, argv);
    if (code == CLI_EXIT_DONE) {
        code = write_put(&run, argc > 3 ? argv[3] : NULL);
    }
    return write_end(&run, code);
}

int cmd_del(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct write_run run;
    int code = write_begin(&run, ctx, argv);
    if (code == CLI_EXIT_DONE) {
        code = write_delete(&run);
    }
    return write_end(&run, code);
}

int cmd_incr(struct cli_context *ctx, int argc, char **argv)
{
    int64_t delta = 1;
    if (argc > 3 && !parse_i64(argv[3], &delta)) {
        return cli_usage(ctx, "N must be a 64-bit integer, not '%s'", argv[3]);
    }
    struct write_run run;
    int code = write_begin(&run, ctx, argv);
    if (code == CLI_EXIT_DONE) {
        const meshsync_path path = field_path_get(&run.path);
        code =
            write_check(&run, meshsync_txn_add(run.txn, run.collection, &path, delta, &run.error));
    }
    return write_end(&run, code);
}

typedef meshsync_status (*write_set_fn)(meshsync_txn *txn, const char *collection,
                                        meshsync_bytes key, meshsync_bytes element,
                                        meshsync_error *error);

static int write_elements(struct cli_context *ctx, int argc, char **argv, write_set_fn change)
{
    struct write_run run;
    int code = write_begin(&run, ctx, argv);
    for (int i = 3; i < argc && code == CLI_EXIT_DONE; i++) {
        code = write_check(&run, change(run.txn, run.collection, run.path.parts[0],
                                        meshsync_bytes_of(argv[i]), &run.error));
    }
    return write_end(&run, code);
}

int cmd_add(struct cli_context *ctx, int argc, char **argv)
{
    return write_elements(ctx, argc, argv, meshsync_txn_set_add);
}

int cmd_remove(struct cli_context *ctx, int argc, char **argv)
{
    return write_elements(ctx, argc, argv, meshsync_txn_set_remove);
}

int cmd_mset(struct cli_context *ctx, int argc, char **argv)
{
    struct write_run run;
    int code = write_begin(&run, ctx, argv);
    if (code == CLI_EXIT_DONE) {
        code = write_fields(&run, argv[3]);
    }
    if (code == CLI_EXIT_DONE) {
        code = write_put(&run, argc > 4 ? argv[4] : NULL);
    }
    return write_end(&run, code);
}

int cmd_mdel(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct write_run run;
    int code = write_begin(&run, ctx, argv);
    if (code == CLI_EXIT_DONE) {
        code = write_fields(&run, argv[3]);
    }
    if (code == CLI_EXIT_DONE) {
        code = write_delete(&run);
    }
    return write_end(&run, code);
}
