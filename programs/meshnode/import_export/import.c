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
#include "files/output_format.h"
#include "import_export/csv_write.h"
#include "import_export/import.h"
#include "import_export/members.h"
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
    const char *problem = unpack_problem(import->unpack);
    message =
        spell_options(problem != NULL ? problem : message, SPELLING_FLAGS, spelled, sizeof spelled);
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

static int import_commit(struct import *import, int32_t ack)
{
    if (import->target.txn == NULL) {
        return CLI_EXIT_DONE;
    }
    if (import->is_trial) {
        meshsync_txn_abort(import->target.txn);
        import->target.txn = NULL;
        import->rows_pending = 0;
        return io_alive(&import->ctx->io)
                   ? CLI_EXIT_DONE
                   : import_fail(import, MESHSYNC_E_CANCELLED, MESHSYNC_REASON_NONE, "stopped");
    }
    const meshsync_commit_options options = {
        .size = sizeof options,
        .ack = ack,
        .mass = cli_given(&import->ctx->args, CLI_OPT_MASS) ? 1 : 0};
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status =
        meshsync_txn_commit(import->target.txn, &options, &import->token, &error);
    import->target.txn = NULL;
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
    char *key = json_text(json_object_get(row, "key"), JSON_ONE_LINE);
    (void)snprintf(message, sizeof message,
                   "an earlier row has the same key %s%s: use --replace to keep the later row",
                   key != NULL ? key : "",
                   json_object_get(row, "field") != NULL ? " and the same field or a parent of it"
                                                         : "");
    free(key);
    return import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, message);
}

int import_row(struct import *import, json_t *row, uint64_t line, uint64_t input_bytes)
{
    struct row_error error = {.status = MESHSYNC_OK};
    const json_t *key = json_object_get(row, "key");
    import->line = line;
    import->bytes = input_bytes;
    if ((json_is_numeric(key) || json_is_array(key)) &&
        json_is_object(json_object_get(row, "value"))) {
        return import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE,
                           "the row has a typed key: name its columns with --key");
    }
    if (key != NULL && !members_check(row, &error)) {
        return import_fail(import, MESHSYNC_E_INVALID, MESHSYNC_REASON_NONE, error.message);
    }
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
    if (!row_apply_exported(&import->target, row, &error)) {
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
    return full ? import_commit(import, MESHSYNC_ACK_DURABLE) : CLI_EXIT_DONE;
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
    item_reader_init(&items, &bytes, false, cli_text(&import->ctx->args, CLI_OPT_LIST));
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

/* Prints a note about skipped lines on standard error. */
static void import_notes(struct import *import)
{
    char line[128];
    char number[32];
    if (import->titles > 0) {
        (void)snprintf(line, sizeof line,
                       "meshnode: import: titles and repeated names of columns passed over: %s\n",
                       group_digits(import->titles, number));
        io_err(&import->ctx->io, line);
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
        if (import->has_counts) {
            io_printf(&ctx->io, "; %s added, %s changed, %s removed",
                      group_digits(import->added, rows), group_digits(import->changed, txns),
                      group_digits(import->removed, bytes));
        }
        if (import->unchanged > 0) {
            io_printf(&ctx->io, "; %s unchanged", group_digits(import->unchanged, rows));
        }
        if (import->skipped > 0) {
            io_printf(&ctx->io, "; %s skipped", group_digits(import->skipped, rows));
        }
        if (import->txns > 0) {
            io_printf(&ctx->io, "; load %s", import->load);
        }
        io_text(&ctx->io, "\n");
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    bool good =
        json_put(line, "rows", json_of_u64(import->rows)) &&
        json_put(line, "transactions", json_of_u64(import->txns)) &&
        json_put(line, "bytes", json_of_u64(import->bytes)) &&
        json_put(line, "ms", json_of_u64(spent_ms)) &&
        json_put(line, "version", json_of_token(&import->token)) &&
        (!import->has_counts || (json_put(line, "added", json_of_u64(import->added)) &&
                                 json_put(line, "changed", json_of_u64(import->changed)) &&
                                 json_put(line, "removed", json_of_u64(import->removed)))) &&
        (import->txns == 0 || json_put(line, "load", json_string(import->load))) &&
        (import->unchanged == 0 || json_put(line, "unchanged", json_of_u64(import->unchanged))) &&
        (import->skipped == 0 || json_put(line, "skipped", json_of_u64(import->skipped))) &&
        (import->replaced == 0 || json_put(line, "replaced", json_of_u64(import->replaced))) &&
        (import->titles == 0 || json_put(line, "titles", json_of_u64(import->titles)));
    if (!good) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

size_t import_stem_len(const char *file)
{
    const size_t len = strlen(file);
    return len > 3 && strcasecmp(file + len - 3, ".gz") == 0 ? len - 3 : len;
}

static bool import_has_extension(const char *file, const char *extension)
{
    const size_t stem = import_stem_len(file);
    const size_t len = strlen(extension);
    return stem >= len && strncasecmp(file + stem - len, extension, len) == 0;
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
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        if (import_has_extension(file, ends[i][0])) {
            return ends[i][1];
        }
    }
    return strcmp(file, "-") == 0 ? "jsonl" : NULL;
}

int import_refuse_format(struct cli_context *ctx, const char *file)
{
    const char *named = output_format_of(file);
    return named != NULL && strcmp(named, "parquet") == 0
               ? cli_fail(ctx, MESHSYNC_E_INVALID, UNPACK_PARQUET)
               : cli_usage(ctx,
                           "unknown format for '%s': give --format jsonl, json or csv; a workbook "
                           "must first be saved as CSV",
                           file);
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
    if ((cli_given(args, CLI_OPT_ALL_ROWS) || cli_given(args, CLI_OPT_SKIP_HEADERS)) &&
        strcmp(format, "csv") != 0) {
        return cli_usage(
            ctx, "--all-rows and --skip-headers only go with csv, but the format is %s", format);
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
    const char *comment = NULL;
    *csv = (struct csv_options){.key = import->key,
                                .pinned = skip != NULL,
                                .tabs = import_has_extension(file, ".tsv") ||
                                        import_has_extension(file, ".tab"),
                                .short_rows = cli_given(&ctx->args, CLI_OPT_SHORT_ROWS),
                                .all_rows = cli_given(&ctx->args, CLI_OPT_ALL_ROWS),
                                .skip_headers = cli_given(&ctx->args, CLI_OPT_SKIP_HEADERS),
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

/* Warns about options that had no effect. */
static void import_warn(const struct import *import)
{
    struct cli_context *ctx = import->ctx;
    const int32_t type = import->target.type;
    if (import->untyped && cli_given(&ctx->args, CLI_OPT_DECIMAL)) {
        cli_warn(ctx, "--decimal has no effect: without a 'type' column, every field is text");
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
}

static int import_pass(struct import *import, const struct file_input *input, bool is_trial)
{
    struct file_cursor cursor = {.input = input};
    import->input = file_cursor_input(&cursor);
    import->is_trial = is_trial;
    const int code = strcmp(import->format, "csv") == 0    ? import_csv(import)
                     : strcmp(import->format, "json") == 0 ? import_json(import)
                                                           : import_jsonl(import);
    import->input = unpack_input(import->unpack);
    return code == CLI_EXIT_DONE ? import_commit(import, import->ack.ack) : code;
}

int import_values(struct import *import, const struct file_input *input)
{
    struct hash_set seen = {.slots = NULL};
    import->target.seen = &seen;
    const int code = import_pass(import, input, true);
    import->target.seen = NULL;
    free(seen.slots);
    return code == CLI_EXIT_DONE ? import_pass(import, input, false) : code;
}

static int import_lacks_target(struct cli_context *ctx, const char *name, const char *reason)
{
    return cli_fail(
        ctx, MESHSYNC_E_NOT_FOUND,
        "there is no collection '%s' in this space, and %s; create it with 'meshnode "
        "collection SPACE NAME --type register', or see 'meshnode collection list SPACE'",
        name, reason);
}

void import_conclude(struct import *import)
{
    import_progress(import, true);
    import_warn(import);
    if (!import->ctx->json) {
        import_notes(import);
    }
    rules_warn(import->ctx, import->target.collection);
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

int import_open(struct import *import, const char *file, struct reader_input source)
{
    struct cli_context *ctx = import->ctx;
    import->key = cli_text(&ctx->args, CLI_OPT_KEY);
    import->format = import->format != NULL ? import->format : import_format(ctx, file);
    import->begin_ms = monotonic_ms();
    if (import->format == NULL) {
        return import_refuse_format(ctx, file);
    }
    if ((import->unpack = unpack_new(source)) == NULL) {
        return no_memory(ctx);
    }
    import->input = unpack_input(import->unpack);
    int code = import_check(ctx, import->format);
    code = code == CLI_EXIT_DONE ? read_encoding(ctx, &import->encoding) : code;
    code = code == CLI_EXIT_DONE ? read_ttl(ctx, &import->target.ttl_ms) : code;
    return code == CLI_EXIT_DONE ? import_csv_options(import, file) : code;
}

void import_close(struct import *import)
{
    unpack_free(import->unpack);
}

static int import_into(struct import *import, const char *name)
{
    struct cli_context *ctx = import->ctx;
    meshsync_collection_info info = {.size = sizeof info};
    int code = import_check_internal(import, name);
    code = code == CLI_EXIT_DONE ? import_find_target(import, name, &info) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if ((info.type == MESHSYNC_COUNTER || info.type == MESHSYNC_SET) &&
        import->target.ttl_ms != 0 && import->target.ttl_ms != MESHSYNC_TTL_NONE) {
        return cli_usage(ctx, "counters and sets do not expire: omit --ttl; no row was committed");
    }
    import->target.collection = name;
    import->target.type = info.type;
    code = import_table(import);
    if (code == CLI_EXIT_DONE && import->is_new && import->txns == 0) {
        return import_lacks_target(ctx, name, "the file has no rows");
    }
    if (code == CLI_EXIT_DONE) {
        import_conclude(import);
        import->ack.covers_version = import->target.has_files && import->txns > 1;
        code = await_peers(ctx, import->space, &import->ack, &import->token);
    }
    return code == CLI_EXIT_DONE ? import_print_result(import) : code;
}

int cmd_import(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct import import = {.ctx = ctx};
    int code = import_open(&import, argv[2], io_input(&ctx->io));
    code = code == CLI_EXIT_DONE ? read_ack(ctx, &import.ack) : code;
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &import.space) : code;
    code = code == CLI_EXIT_DONE ? import_into(&import, argv[1]) : code;
    import_close(&import);
    return code;
}
