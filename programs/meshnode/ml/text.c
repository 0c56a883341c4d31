/* SPDX-License-Identifier: Apache-2.0 */
/* Prints and edits lists and texts. */
#include "ml/text.h"

#include <stdlib.h>
#include <string.h>

#include "base/error.h"
#include "commands/read_snapshot.h"
#include "commit.h"
#include "input.h"
#include "lookup.h"
#include "print.h"

/* An attempt fails only if another writer has succeeded. */
enum { EDIT_ATTEMPTS_MAX = 1000 };

const char list_details[] =
    "Without options, prints one item per line. The first index is 0, and -1 is\n"
    "the last item. --remove prints the item that it removed, or exits with 1 if\n"
    "there is none. The first insert creates the collection.\n";
const char text_details[] =
    "Without --file, prints the text; --json adds its version. Pass that version\n"
    "as --base to preserve the edits that others have made since. The first write\n"
    "creates the collection.\n";

struct edit {
    struct cli_context *ctx;
    meshsync_status (*apply)(struct edit *edit, meshsync_txn *txn);
    const char *collection;
    meshsync_bytes key, text;
    meshsync_list_range range;
    meshsync_list insert;
    meshsync_list *removed; /* Owned. */
    meshsync_error error;
};

bool cmd_text_reads(const struct cli_context *ctx)
{
    return (ctx->command->handler == cmd_list || ctx->command->handler == cmd_text) &&
           !cli_given(&ctx->args, CLI_OPT_INSERT) && !cli_given(&ctx->args, CLI_OPT_REMOVE) &&
           !cli_given(&ctx->args, CLI_OPT_FILE);
}

/* Refuses options that do not apply to a read, or to an edit. */
static int edit_check_options(struct cli_context *ctx, const char *edit_options)
{
    const cli_options writing =
        CLI_OPTIONS(CLI_OPT_ACK, CLI_OPT_WHY, CLI_OPT_JOB, CLI_OPT_RUN, CLI_OPT_INPUT, CLI_OPT_MASS,
                    CLI_OPT_BASE_VERSION, CLI_OPT_ENCODING);
    const bool reads = cmd_text_reads(ctx);
    uint64_t timeout_ms = 0;
    for (cli_options option = writing; reads && *option != CLI_OPT_COUNT; option++) {
        if (cli_given(&ctx->args, *option)) {
            return cli_usage(ctx, "--%s needs %s", cli_option_name(*option), edit_options);
        }
    }
    return !reads && cli_given(&ctx->args, CLI_OPT_AT)
               ? cli_usage(ctx, "--at cannot be combined with %s: an earlier version is read-only",
                           edit_options)
               : read_timeout(ctx, 0, &timeout_ms);
}

static meshsync_status edit_commit(struct edit *edit, meshsync_space *space,
                                   const struct write_ack *ack)
{
    struct lineage_options options;
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = meshsync_collection_find(space, edit->collection, &info, &edit->error);
    if (status == MESHSYNC_E_NOT_FOUND && edit->range.count == 0) {
        status = meshsync_collection_ensure(space, edit->collection, MESHSYNC_MAP,
                                            MESHSYNC_VIEW_LWW, NULL, 0, &edit->error);
    }
    read_lineage(edit->ctx, &options);
    for (int attempt = 1; status == MESHSYNC_OK; attempt++) {
        meshsync_txn *txn = NULL;
        status = meshsync_txn_begin(space, &txn, &edit->error);
        if (status == MESHSYNC_OK) {
            status = meshsync_txn_explain(txn, &options.lineage, &edit->error);
        }
        /* The edit's conditions suffice. Checked reads would lose to every append. */
        status = status == MESHSYNC_OK ? meshsync_txn_pause_reads(txn, &edit->error) : status;
        status = status == MESHSYNC_OK ? edit->apply(edit, txn) : status;
        if (status != MESHSYNC_OK) {
            meshsync_txn_abort(txn);
            break;
        }
        status = commit_attempt(edit->ctx, txn, ack, &edit->error);
        if (status != MESHSYNC_E_CONFLICT || attempt == EDIT_ATTEMPTS_MAX) {
            break;
        }
        status = MESHSYNC_OK;
    }
    return status;
}

/* `version` is that of the commit that removed the item, or NULL. */
static int list_print_item(struct cli_context *ctx, int64_t index, const meshsync_value *value,
                           const meshsync_token *version)
{
    if (!ctx->json) {
        print_value(ctx, value);
        io_text(&ctx->io, "\n");
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "index", json_of_i64(index)) || !json_set_value(line, value) ||
        (version != NULL && !json_put(line, "version", json_of_token(version)))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

static int edit_run(struct edit *edit, char **argv)
{
    struct cli_context *ctx = edit->ctx;
    meshsync_space *space = NULL;
    struct write_ack ack;
    edit->collection = argv[1];
    edit->key = cli_bytes(&ctx->args, argv[2]);
    int code = read_ack(ctx, &ack);
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &space) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = edit_commit(edit, space, &ack);
    if (edit->removed != NULL && edit->removed->count == 0) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND, "%s", edit->error.message);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &edit->error);
    }
    if (edit->removed == NULL) {
        return commit_finish(ctx, space, &ack);
    }
    code = list_print_item(ctx, edit->range.index, edit->removed->values, &ctx->version);
    io_flush(&ctx->io); /* The item is removed even if the wait fails. */
    return code == CLI_EXIT_DONE ? await_peers(ctx, space, &ack, &ctx->version) : code;
}

/* ---- Lists ---- */

static meshsync_status list_apply(struct edit *edit, meshsync_txn *txn)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_list_free(edit->removed);
    edit->removed = NULL;
    meshsync_status status = meshsync_txn_snapshot(txn, &snapshot, &edit->error);
    if (status == MESHSYNC_OK && edit->range.count > 0) {
        status = meshsync_list_read(snapshot, edit->collection, edit->key, edit->range,
                                    &edit->removed, &edit->error);
    }
    return status == MESHSYNC_OK ? meshsync_txn_list_splice(txn, edit->collection, edit->key,
                                                            edit->range, edit->insert, &edit->error)
                                 : status;
}

static int list_parse_range(struct cli_context *ctx, meshsync_list_range *range)
{
    const char *insert = cli_text(&ctx->args, CLI_OPT_INSERT);
    const char *remove = cli_text(&ctx->args, CLI_OPT_REMOVE);
    *range = (meshsync_list_range){MESHSYNC_LIST_END, remove != NULL ? 1 : 0};
    if (insert != NULL && strcmp(insert, "end") != 0 && !parse_i64(insert, &range->index)) {
        return cli_usage(ctx, "--insert takes an index or 'end', not '%s'", insert);
    }
    const int64_t inserted = range->index;
    if (remove != NULL && !parse_i64(remove, &range->index)) {
        return cli_usage(ctx, "--remove takes an index, such as 0 or -1, not '%s'", remove);
    }
    return insert != NULL && inserted != range->index
               ? cli_usage(
                     ctx,
                     "--insert and --remove together replace an item: give both the same index")
               : CLI_EXIT_DONE;
}

static int list_parse_value(struct cli_context *ctx, const char *text, struct owned_value *out)
{
    struct json_syntax_error more = {0};
    const size_t len = cli_bytes(&ctx->args, text).len;
    if (!cli_given(&ctx->args, CLI_OPT_JSON_VALUE)) {
        out->value = value_from_text(text, len);
        return CLI_EXIT_DONE;
    }
    const char *problem = value_from_json_text(text, len, NULL, out, &more);
    return problem == NULL ? CLI_EXIT_DONE
                           : cli_usage(ctx, "the value '%.32s' %s%s%s", text, problem,
                                       more.message[0] != '\0' ? ": " : "", more.message);
}

static int list_edit(struct cli_context *ctx, size_t count, char **argv)
{
    struct owned_value *owners = calloc(count + 1, sizeof *owners);
    meshsync_value *values = calloc(count + 1, sizeof *values);
    struct edit edit = {.ctx = ctx, .apply = list_apply, .insert = {values, count}};
    const bool allocated = owners != NULL && values != NULL;
    int code = allocated ? list_parse_range(ctx, &edit.range) : no_memory(ctx);
    for (size_t i = 0; allocated && i < count && code == CLI_EXIT_DONE; i++) {
        code = list_parse_value(ctx, argv[3 + i], &owners[i]);
        values[i] = owners[i].value;
    }
    code = code == CLI_EXIT_DONE ? edit_run(&edit, argv) : code;
    for (size_t i = 0; allocated && i < count; i++) {
        owned_value_fini(&owners[i]);
    }
    meshsync_list_free(edit.removed);
    free(values);
    free(owners);
    return code;
}

static int list_print(struct cli_context *ctx, char **argv)
{
    const meshsync_list_range all = {0, MESHSYNC_LIST_ALL};
    struct reading reading;
    meshsync_list *list = NULL;
    int code = reading_open(&reading, ctx, argv[0]);
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status = meshsync_list_read(
            reading.snapshot, argv[1], cli_bytes(&ctx->args, argv[2]), all, &list, &reading.error);
        code = status == MESHSYNC_OK ? code : reading_fail(&reading, status);
    }
    reading_close(&reading);
    for (size_t i = 0; list != NULL && i < list->count && code == CLI_EXIT_DONE; i++) {
        code = list_print_item(ctx, (int64_t)i, &list->values[i], NULL);
    }
    meshsync_list_free(list);
    return code;
}

int cmd_list(struct cli_context *ctx, int argc, char **argv)
{
    const bool inserts = cli_given(&ctx->args, CLI_OPT_INSERT);
    if (inserts != (argc > 3)) {
        return cli_usage(ctx, "%s",
                         inserts ? "--insert needs an index and at least one VALUE"
                                 : "a VALUE needs --insert INDEX or --insert end");
    }
    if (!inserts && cli_given(&ctx->args, CLI_OPT_JSON_VALUE)) {
        return cli_usage(ctx, "--json-value needs --insert");
    }
    const int code = edit_check_options(ctx, "--insert or --remove");
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    return cmd_text_reads(ctx) ? list_print(ctx, argv) : list_edit(ctx, (size_t)argc - 3, argv);
}

/* ---- Texts ---- */

/* Empty input usually comes from a command that has failed earlier in a pipeline. */
static meshsync_status text_check_empty(struct edit *edit, meshsync_txn *txn)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_text *text = NULL;
    meshsync_status status = meshsync_txn_snapshot(txn, &snapshot, &edit->error);
    if (status == MESHSYNC_OK) {
        status = meshsync_text_read(snapshot, edit->collection, edit->key, &text, &edit->error);
    }
    if (status == MESHSYNC_E_CONFLICT || status == MESHSYNC_E_FORGOTTEN ||
        (status == MESHSYNC_OK && text->len > 0)) {
        status = msy_fail(&edit->error, MESHSYNC_E_REFUSED,
                          "the input is empty, which would remove all words of the text: add "
                          "--mass if you mean that, or delete the text with 'meshnode del'");
    }
    meshsync_text_free(text);
    return status;
}

static meshsync_status text_apply(struct edit *edit, meshsync_txn *txn)
{
    const struct cli_args *args = &edit->ctx->args;
    const meshsync_status status = edit->text.len == 0 && !cli_given(args, CLI_OPT_MASS)
                                       ? text_check_empty(edit, txn)
                                       : MESHSYNC_OK;
    return status == MESHSYNC_OK
               ? meshsync_txn_text_write(txn, edit->collection, edit->key, edit->text,
                                         cli_text(args, CLI_OPT_BASE_VERSION), &edit->error)
               : status;
}

/* A terminal gets a final newline, and CRLF as a line break rather than as an escape. */
static void text_print_lines(struct io *io, const meshsync_text *text)
{
    for (size_t at = 0; at < text->len;) {
        const char *line = text->text + at;
        const char *end = memchr(line, '\n', text->len - at);
        const size_t len = end != NULL ? (size_t)(end - line) : text->len - at;
        io_out(io, line, end != NULL && len > 0 && line[len - 1] == '\r' ? len - 1 : len);
        io_text(io, "\n");
        at += len + 1;
    }
}

static json_t *text_json_strings(const meshsync_bytes *strings, size_t count)
{
    json_t *array = json_array();
    for (size_t i = 0; i < count; i++) {
        if (json_array_append_new(
                array, json_stringn((const char *)strings[i].data, strings[i].len)) != 0) {
            json_decref(array);
            return NULL;
        }
    }
    return array;
}

/* Adds the conflicts of a text to `line`, and then prints and releases it. */
static bool text_print_json(struct cli_context *ctx, json_t *line, const meshsync_text *text)
{
    if (text->conflicts_count > 0 &&
        !(json_put(line, "conflicts", text_json_strings(text->conflicts, text->conflicts_count)) &&
          json_put(line, "alternatives",
                   text_json_strings(text->alternatives, text->alternatives_count)) &&
          json_put(line, "partial", json_boolean(text->partial)))) {
        json_decref(line);
        return false;
    }
    return json_line(ctx, line);
}

meshsync_status text_print_conflict(void *user, const char *collection, const meshsync_text *text)
{
    struct cli_context *ctx = user;
    if (ctx->json) {
        json_t *line =
            json_pack("{s:s,s:o,s:s%,s:b,s:[],s:s,s:s*}", "collection", collection, "key",
                      json_of_bytes(text->key), "value", text->text, text->len, "conflict", 1,
                      "siblings", "context", "", "version", text->version);
        return text_print_json(ctx, line, text) ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    print_bytes(ctx, meshsync_bytes_of(collection));
    io_text(&ctx->io, " ");
    print_bytes(ctx, text->key);
    io_printf(&ctx->io, ": overlapping edits of a text%s\n",
              text->partial ? " (removed words may be missing)" : "");
    for (size_t i = 0; i < text->alternatives_count; i++) {
        io_text(&ctx->io, "  ");
        print_value(
            ctx, &(meshsync_value){.type = MESHSYNC_VALUE_STRING, .bytes = text->alternatives[i]});
        io_text(&ctx->io, "\n");
    }
    return io_alive(&ctx->io) ? MESHSYNC_OK : MESHSYNC_E_END;
}

meshsync_status text_each_conflict(meshsync_space *space, meshsync_snapshot *snapshot,
                                   uint64_t entries_max, text_conflict_fn visit, void *user,
                                   meshsync_error *error)
{
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = MESHSYNC_OK, end = MESHSYNC_E_END;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        meshsync_text *text = NULL;
        status = meshsync_collection_at(space, i, &info, error);
        if (status != MESHSYNC_OK || info.type != MESHSYNC_MAP || info.fields > 0) {
            continue;
        }
        if (info.entries > entries_max) {
            end = MESHSYNC_E_CANCELLED;
            continue;
        }
        entries_max -= info.entries;
        while (status == MESHSYNC_OK) {
            const meshsync_status next =
                meshsync_text_next_conflict(snapshot, info.name, &text, error);
            if (next == MESHSYNC_E_END || next == MESHSYNC_E_NOT_FOUND) {
                break; /* The collection may be newer than the snapshot. */
            }
            status = next == MESHSYNC_OK ? visit(user, info.name, text) : next;
        }
        meshsync_text_free(text);
    }
    return status == MESHSYNC_E_END ? end : status;
}

static int text_show(struct cli_context *ctx, const meshsync_text *text, char **argv)
{
    if (text->items == 0) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "there is no text '%s' in '%s'; write one with --file", argv[2], argv[1]);
    }
    if (ctx->json) {
        json_t *line =
            json_pack("{s:s%,s:s*}", "text", text->text, text->len, "version", text->version);
        return text_print_json(ctx, line, text) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    if (ctx->io.out_is_tty) {
        text_print_lines(&ctx->io, text);
    } else {
        io_out(&ctx->io, text->text, text->len);
    }
    return CLI_EXIT_DONE;
}

static int text_print(struct cli_context *ctx, char **argv)
{
    struct reading reading;
    meshsync_text *text = NULL;
    int code = reading_open(&reading, ctx, argv[0]);
    if (code == CLI_EXIT_DONE) {
        const meshsync_bytes key = cli_bytes(&ctx->args, argv[2]);
        meshsync_status status =
            meshsync_text_read(reading.snapshot, argv[1], key, &text, &reading.error);
        code = status == MESHSYNC_OK ? code : reading_fail(&reading, status);
    }
    reading_close(&reading);
    code = code == CLI_EXIT_DONE && text != NULL ? text_show(ctx, text, argv) : code;
    meshsync_text_free(text);
    return code;
}

int cmd_text(struct cli_context *ctx, int argc, char **argv)
{
    struct edit edit = {.ctx = ctx, .apply = text_apply};
    char *text = NULL;
    (void)argc;
    int code = edit_check_options(ctx, "--file");
    if (code != CLI_EXIT_DONE || cmd_text_reads(ctx)) {
        return code == CLI_EXIT_DONE ? text_print(ctx, argv) : code;
    }
    code = read_text(ctx, MESHSYNC_TEXT_BYTES_MAX, &text, &edit.text.len);
    edit.text.data = (const uint8_t *)text;
    if (code == CLI_EXIT_DONE && !utf8_valid(edit.text.data, edit.text.len)) {
        code = cli_fail(ctx, MESHSYNC_E_INVALID,
                        "the file is not UTF-8: name its encoding, as in --encoding windows-1252");
    }
    code = code == CLI_EXIT_DONE ? edit_run(&edit, argv) : code;
    free(text);
    return code;
}
