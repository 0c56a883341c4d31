/* SPDX-License-Identifier: Apache-2.0 */
/* The 'import' command, which reads rows from JSON lines, JSON or CSV and commits them in
 * batches. */
#include <meshsync/validator.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/internal_collections.h"
#include "commands.h"
#include "commands/policy.h"
#include "commit.h"
#include "import_export/csv_write.h"
#include "import_export/import.h"
#include "input.h"
#include "lookup.h"
#include "ml/rules.h"
#include "reader/lines.h"
#include "values/values.h"

enum {
    IMPORT_ROWS_MAX = 1000,         /* Maximum number of rows per transaction. */
    IMPORT_OPS_MAX = 16384,         /* Maximum number of operations per transaction; matters for
                                       maps with many fields. */
    IMPORT_BYTES_MAX = 1024 * 1024, /* Maximum number of input bytes per transaction. */
    IMPORT_PROGRESS_MS = 250
};

void import_progress(struct import *import, bool last)
{
    struct cli_context *ctx = import->ctx;
    bool verbose = cli_given(&ctx->args, CLI_OPT_VERBOSE);
    uint64_t now_ms = monotonic_ms();
    uint64_t every_ms = ctx->io.err_is_tty ? IMPORT_PROGRESS_MS : 4 * IMPORT_PROGRESS_MS;
    if ((!ctx->io.err_is_tty && !verbose) || (!last && now_ms - import->shown_ms < every_ms)) {
        return;
    }
    char rows[32];
    char bytes[32];
    char line[128];
    import->shown_ms = now_ms;
    (void)snprintf(line, sizeof line, "%s%s row%s, %s%s%s", ctx->io.err_is_tty ? "\r" : "",
                   group_digits(import->rows + import->rows_pending, rows),
                   plural_s(import->rows + import->rows_pending), show_bytes(import->bytes, bytes),
                   ctx->io.err_is_tty ? "\033[K" : "", ctx->io.err_is_tty && !last ? "" : "\n");
    io_raw(&ctx->io, IO_ERR, line);
    import->progress_open = ctx->io.err_is_tty && !last;
}

int import_fail(struct import *import, meshsync_status status, int32_t reason, const char *message)
{
    char rows[32];
    char spelled[MESHSYNC_PATH_BYTES_MAX + 1024];
    message = spell_options(message, SPELLING_FLAGS, spelled, sizeof spelled);
    if (import->target.txn != NULL) {
        meshsync_txn_abort(import->target.txn);
        import->target.txn = NULL;
    }
    if (import->progress_open) {
        io_raw(&import->ctx->io, IO_ERR, "\r\033[K");
    }
    if (import->rows == 0) {
        return cli_fail_because(import->ctx, status, reason,
                                "line %" PRIu64 ": %s; no row was committed", import->line,
                                message);
    }
    return cli_fail_because(import->ctx, status, reason,
                            "line %" PRIu64 ": %s; committed so far: %s row%s, up to line %" PRIu64
                            " (load %s)",
                            import->line, message, group_digits(import->rows, rows),
                            plural_s(import->rows), import->line_committed, import->load);
}

static meshsync_bytes import_held_bytes(const json_t *put, size_t index)
{
    const json_t *text = json_array_get(put, index);
    return (meshsync_bytes){(const uint8_t *)json_string_value(text), json_string_length(text)};
}

/* Runs once the first batch has been read, so that a refused file leaves no table. */
static meshsync_status import_create(struct import *import, meshsync_error *error)
{
    const meshsync_table_options options = {.size = sizeof options, .create = 1};
    meshsync_table *table = NULL;
    meshsync_status status =
        meshsync_table_open(import->space, import->target.collection, &options, &table, error);
    meshsync_table_close(table);
    struct row_target *target = &import->target;
    for (size_t i = 0; status == MESHSYNC_OK && i < json_array_size(target->held); i++) {
        const json_t *put = json_array_get(target->held, i);
        const meshsync_bytes key = import_held_bytes(put, 0);
        const meshsync_value value = {.type = (int32_t)json_integer_value(json_array_get(put, 1)),
                                      .bytes = import_held_bytes(put, 2)};
        status = meshsync_txn_put(target->txn, target->collection, &(meshsync_path){&key, 1},
                                  &value, NULL, error);
    }
    json_decref(target->held);
    target->held = NULL;
    import->is_new = false;
    return status;
}

static int import_commit(struct import *import, int32_t ack)
{
    if (import->target.txn == NULL) {
        return CLI_EXIT_DONE;
    }
    const meshsync_commit_options options = {
        .size = sizeof options,
        .ack = ack,
        .mass = cli_given(&import->ctx->args, CLI_OPT_MASS) ? 1 : 0};
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = import->is_new ? import_create(import, &error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        status = meshsync_txn_commit(import->target.txn, &options, &import->token, &error);
        import->target.txn = NULL;
    }
    if (status != MESHSYNC_OK) {
        return import_fail(import, status, meshsync_error_reason(&error),
                           error.message[0] != '\0' ? error.message : meshsync_strerror(status));
    }
    import->rows += import->rows_pending;
    import->txns++;
    import->ctx->version = import->token;
    import->rows_pending = 0;
    import->line_committed = import->line;
    import_progress(import, false);
    if (!io_alive(&import->ctx->io)) {
        return import_fail(import, MESHSYNC_E_CANCELLED, MESHSYNC_REASON_NONE, "stopped");
    }
    return CLI_EXIT_DONE;
}

/* Reports a row that would overwrite an earlier row of the file. */
static int import_repeated(struct import *import, const json_t *row)
{
    char message[MESHSYNC_PATH_BYTES_MAX + 160];
    char *key =
        json_text(json_object_get(row, import->key != NULL ? import->key : "key"), JSON_ONE_LINE);
    (void)snprintf(message, sizeof message,
                   "an earlier row has the same key %s%s: choose another --key, or use --replace "
                   "to keep the later row",
                   key != NULL ? key : "",
                   json_object_get(row, "field") != NULL ? " and the same field or a parent of it"
                                                         : "");
    free(key);
    return import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, message);
}

/* Commits a full batch. The commit is durable, because the duplicate check for later rows reads it
 * from the store. */
static int import_commit_batch(struct import *import)
{
    int code = import_commit(import, MESHSYNC_ACK_DURABLE);
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status =
        code == CLI_EXIT_DONE ? duplicates_commit(&import->seen, &error) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return import_fail(import, status, meshsync_error_reason(&error),
                           error.message[0] != '\0' ? error.message : meshsync_strerror(status));
    }
    return code;
}

/* Without --key, saves the names of the members that a JSON row does not use. */
static void import_unread(struct import *import, json_t *row)
{
    static const char *const used[] = {"key", "value", "type", "field", "due_ms"};
    const char *name = NULL;
    json_t *member = NULL;
    json_object_foreach(row, name, member)
    {
        char quoted[CSV_COLUMNS_BYTES] = "";
        bool known = false;
        for (size_t i = 0; i < sizeof used / sizeof used[0]; i++) {
            known = known || strcmp(name, used[i]) == 0;
        }
        if (!known) {
            cell_list(quoted, sizeof quoted, name, strlen(name));
        }
        if (!known && strstr(import->unread, quoted) == NULL) {
            cell_list(import->unread, sizeof import->unread, name, strlen(name));
        }
    }
}

int import_row(struct import *import, json_t *row, uint64_t line, uint64_t input_bytes)
{
    struct row_error error = {.status = MESHSYNC_OK};
    import->line = line;
    import->bytes = input_bytes;
    if (import->target.txn == NULL) {
        meshsync_error failure = {.status = MESHSYNC_OK};
        meshsync_status status = meshsync_txn_begin(import->space, &import->target.txn, &failure);
        if (status != MESHSYNC_OK) {
            return import_fail(import, status, meshsync_error_reason(&failure), failure.message);
        }
        int code = write_lineage(import->ctx, import->target.txn);
        if (code == CLI_EXIT_DONE) {
            status = meshsync_txn_set_load(import->target.txn, import->load, &failure);
            code = status == MESHSYNC_OK ? code : cli_error(import->ctx, status, &failure);
        }
        if (code != CLI_EXIT_DONE) {
            meshsync_txn_abort(import->target.txn);
            import->target.txn = NULL;
            return code;
        }
        import->target.ops_count = 0;
        import->bytes_pending_at = input_bytes;
    }
    import->target.repeated = false;
    if (import->key == NULL) {
        import_unread(import, row);
    }
    bool good = import->key != NULL ? row_apply_keyed(&import->target, row, import->key, &error)
                                    : row_apply_exported(&import->target, row, &error);
    if (!good) {
        return import_fail(import, error.status, error.reason, error.message);
    }
    if (import->target.repeated && !cli_given(&import->ctx->args, CLI_OPT_REPLACE)) {
        return import_repeated(import, row);
    }
    import->replaced += import->target.repeated ? 1 : 0;
    import->rows_pending++;
    bool full = import->rows_pending >= IMPORT_ROWS_MAX ||
                import->target.ops_count >= IMPORT_OPS_MAX ||
                input_bytes - import->bytes_pending_at >= IMPORT_BYTES_MAX;
    return full ? import_commit_batch(import) : CLI_EXIT_DONE;
}

static int import_jsonl(struct import *import)
{
    struct json_lines reader;
    json_t *row = NULL;
    const char *problem = NULL;
    int code = CLI_EXIT_DONE;
    json_lines_init(&reader, import->input, import->encoding);
    const struct line_reader *lines = &reader.lines;
    while (code == CLI_EXIT_DONE && json_lines_next(&reader, &row, &problem) > 0) {
        code = import_row(import, row, lines->number, lines->bytes - (lines->len - lines->at));
        json_decref(row);
    }
    if (problem != NULL) {
        import->line = lines->number;
        code = import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, problem);
    }
    import->marked = lines->source.marked;
    line_reader_fini(&reader.lines);
    return code;
}

static int import_json(struct import *import)
{
    struct byte_reader bytes;
    struct item_reader items;
    json_t *row = NULL;
    const char *problem = NULL;
    int code = CLI_EXIT_DONE;
    int got = 0;
    if (!byte_reader_init(&bytes, import->input, import->encoding)) {
        return no_memory(import->ctx);
    }
    item_reader_init(&items, &bytes, import->key != NULL,
                     cli_text(&import->ctx->args, CLI_OPT_LIST));
    while (code == CLI_EXIT_DONE && (got = item_reader_next(&items, &row, &problem)) > 0) {
        code = import_row(import, row, items.line, bytes.bytes);
        json_decref(row);
    }
    if (code == CLI_EXIT_DONE && got < 0) {
        import->line = items.line;
        code = import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, problem);
    }
    import->marked = bytes.source.marked;
    import->list_unused = items.list != NULL && !items.list_found;
    item_reader_fini(&items);
    byte_reader_fini(&bytes);
    return code;
}

/* Prints notes about skipped lines, ignored columns and a totals row on standard error. */
static void import_notes(struct import *import)
{
    char line[CSV_COLUMNS_BYTES + 128];
    char number[32];
    if (import->notes.titles > 0) {
        (void)snprintf(line, sizeof line,
                       "meshnode: import: titles and repeated names of columns passed over: %s\n",
                       group_digits(import->notes.titles, number));
        io_err(&import->ctx->io, line);
    }
    if (import->unread[0] != '\0') {
        (void)snprintf(line, sizeof line, "meshnode: import: columns that were not read: %s\n",
                       import->unread);
        io_err(&import->ctx->io, line);
    }
    if (import->notes.sums) {
        io_err(&import->ctx->io, "meshnode: import: the last row looks like a total, but was "
                                 "imported as an ordinary row\n");
    }
}

static int import_print_result(struct import *import)
{
    struct cli_context *ctx = import->ctx;
    uint64_t spent_ms = monotonic_ms() - import->begin_ms;
    if (!ctx->json) {
        char rows[32];
        char txns[32];
        char bytes[32];
        char replaced[32];
        io_printf(&ctx->io, "%s %s in %s %s, %s, %.2f s", group_digits(import->rows, rows),
                  import->rows == 1 ? "row" : "rows", group_digits(import->txns, txns),
                  import->txns == 1 ? "transaction" : "transactions",
                  show_bytes(import->bytes, bytes), (double)spent_ms / 1000);
        if (import->replaced > 0) {
            io_printf(&ctx->io, "; %s of them replaced earlier ones",
                      group_digits(import->replaced, replaced));
        }
        if (import->unchanged > 0) {
            io_printf(&ctx->io, "; %s unchanged", group_digits(import->unchanged, rows));
        }
        if (import->skipped > 0) {
            io_printf(&ctx->io, "; %s skipped", group_digits(import->skipped, rows));
        }
        if (import->rows > 0) {
            io_printf(&ctx->io, "; load %s", import->load);
        }
        io_text(&ctx->io, "\n");
        import_notes(import);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    bool good =
        json_put(line, "rows", json_of_u64(import->rows)) &&
        json_put(line, "transactions", json_of_u64(import->txns)) &&
        json_put(line, "bytes", json_of_u64(import->bytes)) &&
        json_put(line, "ms", json_of_u64(spent_ms)) &&
        json_put(line, "version", json_of_token(&import->token)) &&
        (import->rows == 0 || json_put(line, "load", json_string(import->load))) &&
        (import->unchanged == 0 || json_put(line, "unchanged", json_of_u64(import->unchanged))) &&
        (import->skipped == 0 || json_put(line, "skipped", json_of_u64(import->skipped))) &&
        (import->replaced == 0 || json_put(line, "replaced", json_of_u64(import->replaced))) &&
        (import->notes.titles == 0 ||
         json_put(line, "titles", json_of_u64(import->notes.titles))) &&
        (import->unread[0] == '\0' || json_put(line, "not_read", json_string(import->unread))) &&
        (!import->notes.sums || json_put(line, "sums", json_true()));
    if (!good) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

const char *import_format(const struct cli_context *ctx, const char *file)
{
    static const char *const ends[][2] = {{".jsonl", "jsonl"}, {".ndjson", "jsonl"},
                                          {".json", "json"},   {".csv", "csv"},
                                          {".tsv", "csv"},     {".tab", "csv"}};
    const char *format = cli_text(&ctx->args, CLI_OPT_FORMAT_IN);
    if (format != NULL) {
        bool known = strcmp(format, "jsonl") == 0 || strcmp(format, "json") == 0 ||
                     strcmp(format, "csv") == 0;
        return known ? format : NULL;
    }
    const char *dot = strrchr(file, '.');
    for (size_t i = 0; dot != NULL && i < sizeof ends / sizeof ends[0]; i++) {
        if (strcasecmp(dot, ends[i][0]) == 0) {
            return ends[i][1];
        }
    }
    return strcmp(file, "-") == 0 ? "jsonl" : NULL;
}

/* Rejects options that do not apply to the format. */
static int import_check(struct cli_context *ctx, const char *format)
{
    const struct cli_args *args = &ctx->args;
    bool csv = cli_given(args, CLI_OPT_SEPARATOR) || cli_given(args, CLI_OPT_DECIMAL);
    if (csv && strcmp(format, "csv") != 0) {
        return cli_usage(ctx, "--separator and --decimal only go with csv, but the format is %s",
                         format);
    }
    if (cli_given(args, CLI_OPT_SPREADSHEET) && strcmp(format, "csv") != 0) {
        return cli_usage(ctx, "--spreadsheet only goes with csv, but the format is %s", format);
    }
    if ((cli_given(args, CLI_OPT_SKIP_LINES) || cli_given(args, CLI_OPT_COMMENT)) &&
        strcmp(format, "csv") != 0) {
        return cli_usage(ctx, "--skip-lines and --comment only go with csv, but the format is %s",
                         format);
    }
    if ((cli_given(args, CLI_OPT_QUOTE) || cli_given(args, CLI_OPT_SHORT_ROWS)) &&
        strcmp(format, "csv") != 0) {
        return cli_usage(ctx, "--quote and --short-rows only go with csv, but the format is %s",
                         format);
    }
    if (cli_given(args, CLI_OPT_LIST) && strcmp(format, "json") != 0) {
        return cli_usage(ctx, "--list goes with json only, but the format is %s", format);
    }
    return CLI_EXIT_DONE;
}

/* Parses the CSV options. Returns an exit code. */
static int import_csv_options(struct import *import, const char *file)
{
    struct cli_context *ctx = import->ctx;
    struct csv_options *csv = &import->csv;
    struct cell_style style = {.decimal = 0};
    const char *skip = cli_text(&ctx->args, CLI_OPT_SKIP_LINES);
    const char *quote = cli_text(&ctx->args, CLI_OPT_QUOTE);
    const char *dot = strrchr(file, '.');
    const char *comment = NULL;
    *csv = (struct csv_options){
        .key = import->key,
        .pinned = skip != NULL,
        .tabs = dot != NULL && (strcasecmp(dot, ".tsv") == 0 || strcasecmp(dot, ".tab") == 0),
        .short_rows = cli_given(&ctx->args, CLI_OPT_SHORT_ROWS),
        .quote_given = quote != NULL,
        .literal = quote != NULL && strcmp(quote, "none") == 0,
        .spreadsheet = cli_given(&ctx->args, CLI_OPT_SPREADSHEET)};
    if (quote != NULL && !csv->literal && strcmp(quote, "double") != 0) {
        return cli_usage(ctx, "--quote takes double or none, not '%s'", quote);
    }
    if (skip != NULL && !parse_u64(skip, INT64_MAX, &csv->skip_lines)) {
        return cli_usage(ctx, "--skip-lines takes a number of lines, not '%s'", skip);
    }
    _Static_assert((int)CLI_GIVEN_MAX <= (int)CSV_COMMENTS_MAX, "every --comment fits");
    for (int i = 0; (comment = cli_text_at(&ctx->args, CLI_OPT_COMMENT, i)) != NULL; i++) {
        if (comment[0] == '\0' || strlen(comment) > CSV_COMMENT_BYTES_MAX ||
            strpbrk(comment, "\r\n") != NULL) {
            return cli_usage(ctx,
                             "--comment takes the start of a line, such as '#', of 1 to %d bytes",
                             CSV_COMMENT_BYTES_MAX);
        }
        csv->comments[i] = comment;
    }
    const int code = csv_style_read(ctx, &style);
    csv->separator = style.separator;
    import->decimal = style.decimal;
    return code;
}

void import_warning(void *ctx, const char *message)
{
    char spelled[CLI_MESSAGE_BYTES_MAX];
    cli_warn(ctx, "%s", spell_options(message, SPELLING_FLAGS, spelled, sizeof spelled));
}

/* Warns about options that had no effect, and about imported rows that look like comments or
 * headers. */
static void import_warn(const struct import *import)
{
    struct cli_context *ctx = import->ctx;
    const int32_t type = import->target.type;
    if (import->untyped && cli_given(&ctx->args, CLI_OPT_DECIMAL)) {
        cli_warn(
            ctx,
            "--decimal has no effect: with --key, or without a 'type' column, every field is text");
    }
    if ((type == MESHSYNC_COUNTER || type == MESHSYNC_SET) &&
        cli_given(&ctx->args, CLI_OPT_REPLACE)) {
        cli_warn(ctx, "--replace has no effect on a %s: every row is added",
                 collection_type_name(type));
    }
    if ((type == MESHSYNC_COUNTER || type == MESHSYNC_SET) && cli_given(&ctx->args, CLI_OPT_TTL)) {
        cli_warn(ctx, "--ttl has no effect: counters and sets do not expire");
    }
    if (import->marked && import->encoding != NULL) {
        cli_warn(ctx, "--encoding has no effect: the first bytes of the file show its encoding");
    }
    if (import->list_unused) {
        cli_warn(ctx, "--list has no effect: the file is one array, not an object with lists");
    }
    csv_notes_warn(&import->notes, import_warning, ctx);
}

int import_values(struct import *import, const char *format)
{
    int code = CLI_EXIT_DONE;
    import->target.held = import->is_new ? json_array() : NULL;
    if (import->is_new && import->target.held == NULL) {
        return no_memory(import->ctx);
    }
    if (strcmp(format, "csv") == 0) {
        code = import_csv(import);
    } else {
        code = strcmp(format, "json") == 0 ? import_json(import) : import_jsonl(import);
    }
    return code == CLI_EXIT_DONE ? import_commit(import, import->ack.ack) : code;
}

static int import_lacks_target(struct cli_context *ctx, const char *name, const char *reason)
{
    return cli_fail(
        ctx, MESHSYNC_E_NOT_FOUND,
        "there is no collection '%s' in this space, and %s; create it with 'meshnode "
        "collection SPACE NAME --type register', or see 'meshnode collection list SPACE'",
        name, reason);
}

static int import_file(struct import *import, const char *format)
{
    int code = import_table(import, format);
    if (code == CLI_EXIT_DONE && import->is_new && import->rows == 0) {
        return import->mirror != NULL ? cli_fail(import->ctx, MESHSYNC_E_INVALID,
                                                 "the file has no rows; add at least one")
                                      : import_lacks_target(import->ctx, import->target.collection,
                                                            "the file has no rows");
    }
    if (code == CLI_EXIT_DONE) {
        import_progress(import, true);
        import_warn(import);
        code = await_peers(import->ctx, import->space, &import->ack, &import->token);
    }
    if (code == CLI_EXIT_DONE && import->mirror != NULL && !import->ctx->json) {
        import_notes(import);
    }
    return code == CLI_EXIT_DONE && import->mirror == NULL ? import_print_result(import) : code;
}

/* An empty copy of a listed internal collection takes exported records, but no rows. */
static int import_check_internal(const struct import *import, const char *name)
{
    struct cli_context *ctx = import->ctx;
    if (msy_collection_traits(meshsync_bytes_of(name))->importable != MSY_IMPORTABLE_IF_EMPTY ||
        import->key != NULL) {
        return refuse_internal_collection(ctx, name);
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(import->space, &snapshot, &error);
    status = status == MESHSYNC_OK
                 ? meshsync_snapshot_use_rules(snapshot, MESHSYNC_RULES_UNMERGED, &error)
                 : status;
    if (status == MESHSYNC_OK) {
        status = meshsync_scan_open(snapshot, name, NULL, &scan, &error);
    }
    status = status == MESHSYNC_OK ? meshsync_scan_next(scan, &entry, &error) : status;
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    if (status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND) {
        return refuse_internal_collection(ctx, name);
    }
    return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static int import_find_target(struct import *import, const char *name,
                              meshsync_collection_info *info)
{
    struct cli_context *ctx = import->ctx;
    meshsync_catch_up state = {.size = sizeof state};
    if (meshsync_collection_find(import->space, name, info, NULL) != MESHSYNC_E_NOT_FOUND) {
        return find_collection(ctx, import->space, name, info);
    }
    /* Exported keys and values do not show whether they come from a register, counter or set. */
    if (import->key == NULL && !cli_given(&ctx->args, CLI_OPT_INFER_TYPES)) {
        return import_lacks_target(ctx, name, "only --key or --infer-types creates a table");
    }
    if (meshsync_space_catch_up_get(import->space, &state, NULL) != MESHSYNC_OK ||
        state.caught_up == 0) {
        return import_lacks_target(ctx, name, "it may still arrive from a peer");
    }
    import->is_new = true;
    info->type = MESHSYNC_REGISTER;
    return CLI_EXIT_DONE;
}

int cmd_import(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return import_run(ctx, argv, NULL);
}

int import_run(struct cli_context *ctx, char **argv, struct mirror *mirror)
{
    struct import import = {.ctx = ctx, .mirror = mirror, .key = cli_text(&ctx->args, CLI_OPT_KEY)};
    meshsync_collection_info info = {.size = sizeof info};
    const char *format = import_format(ctx, argv[2]);
    if (format == NULL) {
        return cli_usage(ctx,
                         "unknown format for '%s': give --format jsonl, json or csv; a workbook "
                         "must first be saved as CSV",
                         argv[2]);
    }
    int code = import_check(ctx, format);
    if (code == CLI_EXIT_DONE) {
        code = read_encoding(ctx, &import.encoding);
    }
    if (code == CLI_EXIT_DONE) {
        code = read_ack(ctx, &import.ack);
    }
    if (code == CLI_EXIT_DONE) {
        code = read_ttl(ctx, &import.target.ttl_ms);
    }
    if (code == CLI_EXIT_DONE) {
        code = find_space(ctx, argv[0], &import.space);
    }
    if (code == CLI_EXIT_DONE) {
        code = import_check_internal(&import, argv[1]);
    }
    code = code == CLI_EXIT_DONE ? import_find_target(&import, argv[1], &info) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if ((info.type == MESHSYNC_COUNTER || info.type == MESHSYNC_SET) && import.target.ttl_ms != 0 &&
        import.target.ttl_ms != MESHSYNC_TTL_NONE) {
        return cli_usage(ctx, "counters and sets do not expire: omit --ttl; no row was committed");
    }
    code = import_csv_options(&import, argv[2]);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    import.input = io_input(&ctx->io);
    duplicates_init(&import.seen, import.space, argv[1]);
    import.target.collection = argv[1];
    import.target.type = info.type;
    import.target.seen = &import.seen;
    import.begin_ms = monotonic_ms();
    code = import_file(&import, format);
    if (code == CLI_EXIT_DONE) {
        rules_warn(ctx, argv[1]);
    }
    json_decref(import.target.held);
    duplicates_fini(&import.seen);
    return code;
}
