/* SPDX-License-Identifier: Apache-2.0 */
/* The 'export' command, which writes a collection as JSON or CSV that 'import' can read
 * back. */
#include "import_export/export.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/removed_words.h"
#include "commands.h"
#include "lookup.h"
#include "reader/column.h"
#include "values/values.h"

static json_t *export_reference(struct export_run *run, const meshsync_value *value)
{
    if (!run->has_references) {
        cli_warn(run->reading.ctx, "files are exported as references, which are valid only in this "
                                   "space; copy their bytes with 'get --file' or 'folder add'");
    }
    run->has_references = true;
    return json_of_reference(value, true);
}

bool export_set_value(struct export_run *run, json_t *line, const meshsync_value *value)
{
    return json_set_value(line, value) && (value->type != MESHSYNC_VALUE_CONTENT ||
                                           json_put(line, "value", export_reference(run, value)));
}

bool export_json_row(struct export_run *run, json_t *row)
{
    if (!run->array) {
        return json_line(run->reading.ctx, row);
    }
    io_text(&run->reading.ctx->io, run->array_rows++ == 0 ? "[\n" : ",\n");
    json_print(&run->reading.ctx->io, row);
    json_decref(row);
    return true;
}

static bool export_jsonl(struct export_run *run, const meshsync_entry *entry)
{
    json_t *line = json_object();
    bool good = json_put(line, "key", json_of_part(entry->key, 0));
    if (run->type == MESHSYNC_MAP && good) {
        good = json_put(line, "field", json_of_parts(entry->key, 1));
    }
    if (entry->kind == ENTRY_ELEMENT) {
        good = good && json_put(line, "value", json_of_part(entry->key, 1));
    } else if (entry->kind != ENTRY_CONTAINER) {
        struct shown_row shown;
        good = good && export_set_value(run, line, &entry->value) &&
               reading_set_expiry(&run->reading, line);
        show_stored(&run->reading.tables, run->collection, entry->key, &entry->value, &shown);
        good = shown_set(line, &shown) && good;
    }
    if (!good) {
        json_decref(line);
        return false;
    }
    return export_json_row(run, line);
}

void export_start_line(struct export_run *run)
{
    run->fields = 0;
    run->row = (struct sheet_row){.separator = run->style.separator};
}

void export_separate(struct export_run *run)
{
    io_out(&run->reading.ctx->io, &run->style.separator, run->fields++ > 0 ? 1 : 0);
}

void export_field(struct export_run *run, const char *text, size_t len)
{
    export_separate(run);
    csv_write_field(&run->reading.ctx->io, text, len, run->style.separator);
}

/* Writes the field as "b64:" followed by base64url. Returns false if out of memory. */
static bool export_write_base64(struct export_run *run, meshsync_bytes bytes)
{
    char *encoded = base64_text(bytes.data, bytes.len);
    char *text = NULL;
    int len = encoded != NULL ? asprintf(&text, "b64:%s", encoded) : -1;
    free(encoded);
    if (len < 0) {
        return false;
    }
    if (run->sheet) {
        csv_write_quoted(&run->reading.ctx->io, text, (size_t)len);
    } else {
        csv_write_field(&run->reading.ctx->io, text, (size_t)len, run->style.separator);
    }
    free(text);
    return true;
}

bool export_base64(struct export_run *run, meshsync_bytes bytes)
{
    export_separate(run);
    return export_write_base64(run, bytes);
}

bool export_text(struct export_run *run, const char *text, size_t len)
{
    if (!run->sheet) {
        run->runs += sheet_runs(text, len) ? 1 : 0;
        export_field(run, text, len);
        return true;
    }
    run->row.first = run->fields == 0;
    export_separate(run);
    if (sheet_write_field(&run->reading.ctx->io, &run->row, text, len)) {
        return true;
    }
    run->long_text = sheet_runs(text, len);
    run->encoded += run->long_text ? 0 : 1;
    return !run->long_text &&
           export_write_base64(run, (meshsync_bytes){(const uint8_t *)text, len});
}

bool export_string(struct export_run *run, const char *text, size_t len)
{
    if (run->sheet || run->bare || !text_resembles_value(text, len, FIELD_TEXT)) {
        return export_text(run, text, len);
    }
    run->runs += sheet_runs(text, len) ? 1 : 0;
    export_separate(run);
    csv_write_quoted(&run->reading.ctx->io, text, len);
    return true;
}

bool export_string_hides_type(const char *text, size_t len, bool is_text)
{
    return text_resembles_value(text, len, FIELD_STRING) == is_text;
}

bool export_cell(struct export_run *run, meshsync_bytes bytes)
{
    bool marked = bytes.len >= 4 && memcmp(bytes.data, "b64:", 4) == 0;
    return !marked && utf8_valid(bytes.data, bytes.len)
               ? export_text(run, (const char *)bytes.data, bytes.len)
               : export_base64(run, bytes);
}

static bool export_cell_value(struct export_run *run, const meshsync_value *value)
{
    const char *implied = NULL;
    if (value->type == MESHSYNC_VALUE_STRING || value->type == MESHSYNC_VALUE_BYTES ||
        value->type == MESHSYNC_VALUE_JSON) {
        return export_cell(run, value->bytes);
    }
    if (value->type == MESHSYNC_VALUE_MSGPACK || value->type == MESHSYNC_VALUE_OPAQUE) {
        return export_base64(run, value->bytes);
    }
    json_t *json = value->type == MESHSYNC_VALUE_CONTENT ? export_reference(run, value)
                                                         : json_of_value(value, &implied);
    char *text =
        json_is_text(json) ? strdup(json_string_value(json)) : json_text(json, JSON_ONE_LINE);
    json_decref(json);
    if (text == NULL) {
        return false;
    }
    bool good = true;
    char *point = value->type == MESHSYNC_VALUE_FLOAT ? strchr(text, '.') : NULL;
    if (point != NULL && run->style.decimal != '\0') {
        *point = run->style.decimal;
    }
    /* Write long integers, -inf, arrays and rows as text. Otherwise a spreadsheet would round the
     * integer, evaluate -inf as a formula, or split the array or row at its commas. */
    const bool as_text = (value->type == MESHSYNC_VALUE_INT && strlen(text) > EXPORT_DIGITS_MAX) ||
                         strcmp(text, "-inf") == 0 || text[0] == '{';
    if (run->sheet && as_text) {
        good = export_text(run, text, strlen(text));
    } else {
        export_field(run, text, strlen(text));
    }
    free(text);
    return good;
}

/* Writes the header line. */
static void export_header(struct export_run *run)
{
    static const char *const names[] = {"key", "field", "value", "type"};
    struct io *io = &run->reading.ctx->io;
    io_text(io, run->sheet ? "\ufeff" : ""); /* Excel needs the byte order mark to detect UTF-8. */
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (i != 1 || run->type == MESHSYNC_MAP) {
            export_field(run, names[i], strlen(names[i]));
        }
    }
    io_text(io, "\r\n");
}

static bool export_csv(struct export_run *run, const meshsync_entry *entry)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    export_start_line(run);
    if (meshsync_entry_part(entry->key, 0, part, &len) != MESHSYNC_OK ||
        !export_cell(run, (meshsync_bytes){part, len})) {
        return false;
    }
    if (run->type == MESHSYNC_MAP) {
        struct owned_bytes field = field_dotted(entry->key, 1);
        bool good = field.memory != NULL && export_cell(run, field.bytes);
        owned_bytes_fini(&field);
        if (!good) {
            return false;
        }
    }
    const char *type = value_type_name(entry->value.type);
    bool good = true;
    if (entry->kind == ENTRY_CONTAINER) {
        export_field(run, "", 0);
        type = "empty";
    } else if (entry->kind == ENTRY_ELEMENT) {
        good = meshsync_entry_part(entry->key, 1, part, &len) == MESHSYNC_OK &&
               export_cell(run, (meshsync_bytes){part, len});
        type = "element";
    } else {
        good = export_cell_value(run, &entry->value);
        run->timed += reading_expiry(&run->reading) != 0 ? 1 : 0;
    }
    if (good) {
        export_field(run, type, strlen(type));
        io_text(&run->reading.ctx->io, "\r\n");
    }
    return good;
}

/* Reports why a row could not be written. */
static int export_fail(struct export_run *run, const meshsync_entry *entry)
{
    uint8_t part[MESHSYNC_PATH_BYTES_MAX];
    char shown[CELL_SHOWN_BYTES];
    size_t len = 0;
    if (!run->long_text || meshsync_entry_part(entry->key, 0, part, &len) != MESHSYNC_OK) {
        return no_memory(run->reading.ctx);
    }
    return cli_fail(run->reading.ctx, MESHSYNC_E_INVALID,
                    "the key '%s' has text that a spreadsheet would run as a formula, and that is "
                    "too long for --spreadsheet (about 8,000 characters): export without it, and "
                    "import the columns into the spreadsheet as text",
                    cell_show((const char *)part, len, shown));
}

/* Prints a count and a remedy on standard error, unless the count is 0 or --json was given. */
static void export_note(const struct export_run *run, const char *what, uint64_t count,
                        const char *remedy)
{
    char number[32];
    char line[192];
    if (count > 0 && !run->reading.ctx->json) {
        (void)snprintf(line, sizeof line, "meshnode: export: %s: %s; %s\n", what,
                       group_digits(count, number), remedy);
        io_flush(&run->reading.ctx->io);
        io_err(&run->reading.ctx->io, line);
    }
}

/* Sets *typed if a collection must be exported as a table. Typed rows mean nothing in a space that
 * lacks their layout. Rows with the columns of --fields are exported as they are stored. */
static meshsync_status export_is_typed(struct export_run *run, const struct open_table *table,
                                       bool *typed)
{
    const meshsync_scan_options options = {.size = sizeof options, .deep = 1};
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    *typed = table->typed;
    if (*typed || !table->has_columns) {
        return MESHSYNC_OK;
    }
    meshsync_status status = meshsync_scan_open(run->reading.snapshot, run->collection, &options,
                                                &scan, &run->reading.error);
    while (status == MESHSYNC_OK && !*typed && io_alive(&run->reading.ctx->io)) {
        meshsync_snapshot_release(run->reading.snapshot);
        status = meshsync_scan_next(scan, &entry, &run->reading.error);
        *typed = status == MESHSYNC_OK && value_is_typed(&entry.value);
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static int export_values(struct export_run *run, bool csv)
{
    struct cli_context *ctx = run->reading.ctx;
    const meshsync_scan_options options = {.size = sizeof options, .deep = 1};
    meshsync_scan *scan = NULL;
    int code = CLI_EXIT_DONE;
    meshsync_status status = meshsync_scan_open(run->reading.snapshot, run->collection, &options,
                                                &scan, &run->reading.error);
    if (csv) {
        export_header(run);
    }
    while (status == MESHSYNC_OK && code == CLI_EXIT_DONE && io_alive(&ctx->io)) {
        meshsync_entry entry;
        meshsync_snapshot_release(run->reading.snapshot);
        status = meshsync_scan_next(scan, &entry, &run->reading.error);
        if (status == MESHSYNC_OK && msy_is_removed_words_path(entry.key)) {
            continue;
        }
        if (status == MESHSYNC_OK) {
            status = entry_check_single(&run->reading.tables, run->collection, &entry,
                                        &run->reading.error);
        }
        if (status == MESHSYNC_OK && !(csv ? export_csv(run, &entry) : export_jsonl(run, &entry))) {
            code = export_fail(run, &entry);
        }
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? code
                                                             : reading_fail(&run->reading, status);
}

static int export_all(struct export_run *run, bool csv)
{
    struct tables *tables = &run->reading.tables;
    struct open_table *table = tables_find(tables, run->collection);
    bool typed = false;
    if (table == NULL) {
        return cli_error(run->reading.ctx, tables->error.status, &tables->error);
    }
    meshsync_status status = export_is_typed(run, table, &typed);
    return status != MESHSYNC_OK ? reading_fail(&run->reading, status)
           : typed               ? export_table(run, table, csv)
                                 : export_values(run, csv);
}

int export_read_style(struct cli_context *ctx, bool csv, struct export_run *run)
{
    run->style.separator = ',';
    run->sheet = cli_given(&ctx->args, CLI_OPT_SPREADSHEET);
    if (!csv && (run->sheet || cli_given(&ctx->args, CLI_OPT_SEPARATOR) ||
                 cli_given(&ctx->args, CLI_OPT_DECIMAL))) {
        return cli_usage(ctx, "--spreadsheet, --separator and --decimal require --format csv");
    }
    return csv_style_read(ctx, &run->style);
}

int cmd_export(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    const char *format = cli_text(&ctx->args, CLI_OPT_FORMAT_OUT);
    bool csv = format != NULL && strcmp(format, "csv") == 0;
    const bool array = format != NULL && strcmp(format, "json") == 0;
    if (format != NULL && !csv && !array && strcmp(format, "jsonl") != 0) {
        return cli_usage(ctx, "--format takes jsonl, json or csv, not '%s'", format);
    }
    struct export_run run = {
        .collection = argv[1], .bare = ctx->command->handler != cmd_export, .array = array};
    int code = export_read_style(ctx, csv, &run);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_collection_info info = {.size = sizeof info};
    code = reading_open(&run.reading, ctx, argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = reading_collection(&run.reading, argv[1], &info);
    }
    if (code == CLI_EXIT_DONE) {
        run.type = info.type;
        code = export_all(&run, csv);
        code = shown_end(ctx, run.reading.tables.unreadable, code);
        if (array && code == CLI_EXIT_DONE) { /* After a failure, it must not look complete. */
            io_text(&ctx->io, run.array_rows == 0 ? "[]\n" : "\n]\n");
        }
        export_note(&run, "texts that a spreadsheet would run as formulas", run.runs,
                    "use --spreadsheet to keep them as text");
        export_note(&run, "texts too long to protect from the spreadsheet, written as base64url",
                    run.encoded, "'import' decodes them");
        export_note(&run, "values with a time to live, which CSV leaves out", run.timed,
                    "use --format jsonl to keep it");
    }
    reading_close(&run.reading);
    return code;
}
