/* SPDX-License-Identifier: Apache-2.0 */
/* The 'history' command, which shows who changed a key, when and why. */
#include <string.h>

#include "commands.h"
#include "commands/op_format.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

struct history_run {
    struct cli_context *ctx;
    meshsync_space *space;
    struct tables *tables;
    const char *collection;
    int32_t type; /* Collection type. */
    bool dropped;
    uint64_t limit;       /* Maximum number of changes to print. */
    struct field_path at; /* The requested key, field or element. */
};

static struct shown_op history_op(const struct history_run *run,
                                  const meshsync_history_change *change, size_t index)
{
    const meshsync_history_op *at = &change->ops[index];
    struct shown_op op = {.key = at->key,
                          .written = {.value = at->value, .hlc = change->hlc, .lsn = change->lsn},
                          .tables = run->tables,
                          .collection = run->collection,
                          .event = at->type,
                          .type = run->type};
    memcpy(op.written.actor, change->actor, sizeof change->actor);
    memcpy(op.written.device, change->device, sizeof change->device);
    return op;
}

static json_t *history_json(const struct history_run *run, const meshsync_history_change *change)
{
    json_t *line = json_object();
    json_t *ops = json_array();
    bool good =
        json_put(line, "version", json_of_token(&change->version)) &&
        json_put(line, "hlc", json_of_hlc(change->hlc)) &&
        json_put(line, "device", json_of_hex(change->device, sizeof change->device)) &&
        json_put(line, "local", json_boolean(change->local != 0)) &&
        (change->excluded == 0 || json_put(line, "excluded", json_true())) &&
        (change->device_name[0] == '\0' ||
         json_put(line, "device_name", json_of_bytes(meshsync_bytes_of(change->device_name)))) &&
        op_set_lineage(line, change->lineage);
    for (size_t i = 0; i < change->ops_count && good; i++) {
        const struct shown_op op = history_op(run, change, i);
        json_t *item = json_object();
        good = op_set(item, &op) && json_array_append(ops, item) == 0;
        json_decref(item);
    }
    good = json_put(line, "ops", ops) && good;
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void history_print_text(struct cli_context *ctx, const char *what, const char *text)
{
    if (text != NULL) {
        io_printf(&ctx->io, "    %s", what);
        print_bytes(ctx, meshsync_bytes_of(text));
        io_text(&ctx->io, "\n");
    }
}

static bool history_print_op(const struct history_run *run, struct shown_op op)
{
    struct cli_context *ctx = run->ctx;
    io_printf(&ctx->io, "    %s", op_name(&op));
    if (!print_below_key(ctx, run->type, op.key)) {
        return false;
    }
    if (op.event == MESHSYNC_EVENT_PUT || op.event == MESHSYNC_EVENT_ADD) {
        struct shown_row shown;
        show_written(op.tables, op.collection, op.key, &op.written, &shown);
        io_text(&ctx->io, " ");
        shown_print(ctx, &shown, &op.written.value, true);
    }
    io_text(&ctx->io, "\n");
    return true;
}

static bool history_print(const struct history_run *run, const meshsync_history_change *change)
{
    struct cli_context *ctx = run->ctx;
    const meshsync_lineage *lineage = change->lineage;
    char version[2 * MESHSYNC_TOKEN_BYTES_MAX];
    if (ctx->json) {
        return json_line(ctx, history_json(run, change));
    }
    meshsync_token_format(&change->version, version);
    print_timestamp(ctx, change->hlc);
    io_text(&ctx->io, "  device ");
    print_hex(ctx, change->device, 4);
    if (change->device_name[0] != '\0') {
        io_text(&ctx->io, " ");
        print_bytes(ctx, meshsync_bytes_of(change->device_name));
    }
    io_printf(&ctx->io, "%s  version %s%s\n", change->local != 0 ? " (this node)" : "", version,
              change->excluded != 0 ? "  excluded" : "");
    bool good = true;
    for (size_t i = 0; i < change->ops_count && good; i++) {
        good = history_print_op(run, history_op(run, change, i));
    }
    history_print_text(ctx, "why: ", lineage->why);
    history_print_text(ctx, "job: ", lineage->job);
    history_print_text(ctx, "run: ", lineage->run);
    for (size_t i = 0; i < lineage->inputs_count; i++) {
        history_print_text(ctx, "input: ", lineage->inputs[i]);
    }
    for (size_t i = 0; i < lineage->notes_count; i++) {
        io_text(&ctx->io, "    ");
        print_bytes(ctx, meshsync_bytes_of(lineage->notes[i].name));
        io_text(&ctx->io, ": ");
        print_bytes(ctx, meshsync_bytes_of(lineage->notes[i].text));
        io_text(&ctx->io, "\n");
    }
    return good;
}

/* Prints the history of a map field, or of the whole key if `field` is NULL. */
static int history_all(const struct history_run *run, const char *collection, const char *key,
                       const char *field)
{
    struct cli_context *ctx = run->ctx;
    const meshsync_path path = field_path_get(&run->at);
    meshsync_history *history = NULL;
    meshsync_error error = {.status = MESHSYNC_OK};
    uint64_t shown = 0;
    int code = CLI_EXIT_DONE;
    meshsync_status status = meshsync_history_open(run->space, collection, &path, &history, &error);
    while (status == MESHSYNC_OK && code == CLI_EXIT_DONE && shown < run->limit &&
           io_alive(&ctx->io)) {
        meshsync_history_change change = {.size = sizeof change};
        status = meshsync_history_next(history, &change, &error);
        if (status == MESHSYNC_OK) {
            code = history_print(run, &change) ? CLI_EXIT_DONE : no_memory(ctx);
            shown++;
        }
    }
    meshsync_history_close(history);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return cli_error(ctx, status, &error);
    }
    if (code != CLI_EXIT_DONE || shown > 0) {
        return code;
    }
    if (run->dropped) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "'%s' was dropped, and has no history of '%s'; if it had a typed key, "
                        "declare the table with that key again to look the key up",
                        collection, key);
    }
    return field == NULL ? cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                                    "this node has no history of '%s' in '%s'", key, collection)
                         : cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                                    "this node has no history of '%s' of '%s' in '%s'", field, key,
                                    collection);
}

/* Appends the FIELD argument to the path. A set element is a single part, even if it contains
 * dots. */
static int history_path(struct history_run *run, int argc, char **argv)
{
    const char *problem = NULL;
    if (argc > 3 && run->type == MESHSYNC_SET) {
        run->at.parts[run->at.count++] = meshsync_bytes_of(argv[3]);
    } else if (argc > 3) {
        problem = field_path_add_dotted(&run->at, argv[3], strlen(argv[3]));
        problem =
            problem != NULL ? problem : tables_field(run->tables, run->collection, false, &run->at);
    }
    return problem == NULL ? CLI_EXIT_DONE : cli_usage(run->ctx, "FIELD '%s' %s", argv[3], problem);
}

/* A dropped collection keeps its history, although nothing else finds it. */
static bool history_is_dropped(meshsync_space *space, const char *collection)
{
    meshsync_collection_info info = {.size = sizeof info};
    const meshsync_bytes key = meshsync_bytes_of("key");
    meshsync_history *history = NULL;
    const bool dropped =
        meshsync_collection_find(space, collection, &info, NULL) == MESHSYNC_E_NOT_FOUND &&
        meshsync_history_open(space, collection, &(meshsync_path){&key, 1}, &history, NULL) ==
            MESHSYNC_OK;
    meshsync_history_close(history);
    return dropped;
}

int cmd_history(struct cli_context *ctx, int argc, char **argv)
{
    struct history_run run = {.ctx = ctx, .limit = UINT64_MAX};
    meshsync_collection_info info = {.size = sizeof info};
    const char *limit = cli_text(&ctx->args, CLI_OPT_LIMIT);
    if (limit != NULL && (!parse_u64(limit, UINT64_MAX, &run.limit) || run.limit == 0)) {
        return cli_usage(ctx, "--limit takes a positive integer, not '%s'", limit);
    }
    int code = find_space(ctx, argv[0], &run.space);
    run.dropped = code == CLI_EXIT_DONE && history_is_dropped(run.space, argv[1]);
    if (code == CLI_EXIT_DONE && !run.dropped) {
        code = find_collection(ctx, run.space, argv[1], &info);
    }
    struct table_key key;
    if (code == CLI_EXIT_DONE) {
        code = key_argument(ctx, argv[1], argv[2], KEY_WHOLE, &key);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    struct tables tables = {.space = run.space};
    run.tables = &tables;
    run.collection = argv[1];
    run.type = info.type;
    field_path_init(&run.at, key.bytes);
    code = history_path(&run, argc, argv);
    if (code == CLI_EXIT_DONE) {
        code = history_all(&run, argv[1], argv[2], argc > 3 ? argv[3] : NULL);
    }
    tables_close(&tables);
    field_path_fini(&run.at);
    return shown_end(ctx, tables.unreadable, code);
}
