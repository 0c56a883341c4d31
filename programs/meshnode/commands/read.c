/* SPDX-License-Identifier: Apache-2.0 */
/* The read commands: 'get', 'scan', 'members', 'mget' and 'conflicts'. */
#include <meshsync/validator.h>

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/columns.h"
#include "commands/read_snapshot.h"
#include "commit.h"
#include "files/bytes.h"
#include "files/links.h"
#include "http/server.h"
#include "lookup.h"
#include "ml/rules.h"
#include "ml/text.h"
#include "print.h"
#include "values/values.h"

static void read_note_conflict(struct cli_context *ctx, const meshsync_entry *entry)
{
    if (entry->siblings_count > 1 && entry->kind == ENTRY_VALUE) {
        io_flush(&ctx->io);
        io_err(&ctx->io, "meshnode: this value was written concurrently with others; 'get --json' "
                         "or 'conflicts' "
                         "shows all values\n");
    }
}

/* Keeps the entry's value for read_finish(), and releases `line`. */
static int read_keep_file(struct reading *reading, json_t *line, const meshsync_entry *entry)
{
    struct cli_context *ctx = reading->ctx;
    const int32_t type = entry->value.type;
    if (entry->kind != ENTRY_VALUE ||
        (type != MESHSYNC_VALUE_CONTENT && type != MESHSYNC_VALUE_BYTES &&
         type != MESHSYNC_VALUE_STRING && type != MESHSYNC_VALUE_JSON &&
         type != MESHSYNC_VALUE_MSGPACK)) {
        json_decref(line);
        return cli_fail(ctx, MESHSYNC_E_TYPE,
                        "--file needs a file, bytes or text; omit it to print this value");
    }
    bool good = owned_value_copy(&reading->file, &entry->value);
    if (ctx->json) {
        good = good && json_put(line, "size", json_of_u64(value_length(&entry->value))) &&
               json_put(line, "conflict", json_boolean(entry->siblings_count > 1)) &&
               json_line(ctx, json_incref(line));
    } else {
        read_note_conflict(ctx, entry);
    }
    json_decref(line);
    return good ? CLI_EXIT_DONE : no_memory(ctx);
}

/* Closes the snapshot, which a long transfer would outlive, and then writes the kept value. */
static int read_finish(struct reading *reading, int code)
{
    reading_close(reading);
    if (code == CLI_EXIT_DONE && reading->file.memory != NULL) {
        code = bytes_send(reading->ctx, &reading->file.value);
    }
    owned_value_fini(&reading->file);
    return code;
}

/* Like reading_open(), but also checks --timeout, which only files use. */
static int read_begin(struct reading *reading, struct cli_context *ctx, const char *space)
{
    uint64_t timeout_ms = 0;
    const int code = reading_open(reading, ctx, space);
    return code == CLI_EXIT_DONE ? read_timeout(ctx, 0, &timeout_ms) : code;
}

/* A row that is stored by column has a conflict if one of its cells has. Reports that in `line`, or
 * as a note if `line` is NULL. */
static meshsync_status read_cell_conflicts(struct reading *reading, const char *collection,
                                           const meshsync_path *row, json_t *line)
{
    meshsync_status status = MESHSYNC_OK;
    uint64_t conflicts = 0;
    json_t *cells = reading_nested(reading, collection, row, &conflicts, &status);
    if (cells == NULL) {
        return status;
    }
    json_decref(cells);
    if (conflicts > 0 && line == NULL) {
        io_flush(&reading->ctx->io);
        io_err(&reading->ctx->io, "meshnode: a cell of this row was written concurrently with "
                                  "others; 'conflicts' shows all values\n");
    }
    return line == NULL || json_put(line, "conflict", json_boolean(conflicts > 0))
               ? MESHSYNC_OK
               : MESHSYNC_E_NO_MEMORY;
}

/* Prints an entry as JSON, or only its value if --json was not given. The JSON object `line`
 * already holds the entry's key and field path. This function releases it and `shown`. */
static int read_show(struct reading *reading, const char *collection, json_t *line,
                     const meshsync_path *path, const meshsync_entry *entry,
                     struct shown_row *shown)
{
    struct cli_context *ctx = reading->ctx;
    const bool has_cells = entry->kind == ENTRY_CONTAINER;
    meshsync_status status = /* JSON lists the siblings. */
        ctx->json ? MESHSYNC_OK
                  : entry_check_single(&reading->tables, collection, entry, &reading->error);
    if (status != MESHSYNC_OK) {
        json_decref(shown->row);
        json_decref(line);
        return cli_fail(ctx, status, "%s; add --json to see them all", reading->error.message);
    }
    if (cli_given(&ctx->args, CLI_OPT_FILE) ||
        (entry->value.type == MESHSYNC_VALUE_CONTENT && !ctx->json)) {
        json_decref(shown->row);
        return read_keep_file(reading, line, entry);
    }
    if (shown->error.status != MESHSYNC_OK && (shown->replaces || !ctx->json)) {
        json_decref(line);
        return cli_error(ctx, shown->error.status, &shown->error);
    }
    if (ctx->json) {
        if (reading_set_entry(reading, collection, line, entry, &status) && has_cells) {
            status = read_cell_conflicts(reading, collection, path, line);
        }
        const bool read = status == MESHSYNC_OK;
        if (!shown_set(line, shown) || !read) {
            json_decref(line);
            return read ? no_memory(ctx) : reading_fail(reading, status);
        }
        return shown_end(ctx, shown->error.status != MESHSYNC_OK ? 1 : 0,
                         json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx));
    }
    json_decref(line);
    /* If the output is a pipe or file, write MessagePack values as raw bytes. */
    const bool packed = entry->value.type == MESHSYNC_VALUE_MSGPACK && !ctx->io.out_is_tty;
    const bool verbatim = shown->is_cell && (entry->value.type == MESHSYNC_VALUE_BYTES ||
                                             entry->value.type == MESHSYNC_VALUE_STRING);
    if (shown->row != NULL && !verbatim) {
        shown_print(ctx, shown, &entry->value, false);
        io_text(&ctx->io, "\n");
    } else if (packed || entry->value.type == MESHSYNC_VALUE_BYTES ||
               entry->value.type == MESHSYNC_VALUE_OPAQUE) {
        io_out(&ctx->io, entry->value.bytes.data, entry->value.bytes.len); /* No newline is
                                                                              added. */
    } else if (entry->value.type == MESHSYNC_VALUE_STRING ||
               entry->value.type == MESHSYNC_VALUE_JSON) {
        io_out(&ctx->io, entry->value.bytes.data, entry->value.bytes.len);
        io_text(&ctx->io, "\n");
    } else {
        print_value(ctx, &entry->value);
        io_text(&ctx->io, "\n");
    }
    json_decref(shown->row);
    read_note_conflict(ctx, entry);
    status = has_cells ? read_cell_conflicts(reading, collection, path, NULL) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : reading_fail(reading, status);
}

static int read_missing(struct reading *reading, meshsync_status status, const char *what,
                        const char *collection)
{
    if (status != MESHSYNC_E_NOT_FOUND) {
        return reading_fail(reading, status);
    }
    meshsync_collection_info info = {.size = sizeof info};
    int code = reading_collection(reading, collection, &info);
    if (code != CLI_EXIT_DONE) {
        return code; /* If the collection is missing, report that rather than the missing key. */
    }
    const bool past = cli_given(&reading->ctx->args, CLI_OPT_AT);
    return cli_fail(reading->ctx, MESHSYNC_E_NOT_FOUND, "'%s' %s not in collection '%s'%s", what,
                    past ? "was" : "is", collection, past ? " then" : "");
}

/* Like read_missing(), but also says if the path is in quarantine. */
static int read_missing_path(struct reading *reading, meshsync_status status, const char *what,
                             const char *collection, const meshsync_path *path)
{
    return status == MESHSYNC_E_NOT_FOUND && rules_hide(reading->snapshot, collection, path)
               ? cli_fail(reading->ctx, status,
                          "'%s' is hidden by the rules of '%s'; see 'meshnode quarantine'", what,
                          collection)
               : read_missing(reading, status, what, collection);
}

static int get_key(struct reading *reading, const char *collection, const char *text,
                   meshsync_bytes key)
{
    struct cli_context *ctx = reading->ctx;
    const meshsync_path path = {&key, 1};
    struct shown_row shown;
    meshsync_entry entry;
    show_current(&reading->tables, collection, key, &shown);
    const meshsync_status status =
        ctx->json && !cli_given(&ctx->args, CLI_OPT_FILE)
            ? meshsync_get(reading->snapshot, collection, &path, &entry, &reading->error)
            : links_get(reading, collection, key, &entry);
    if (status != MESHSYNC_OK) {
        json_decref(shown.row);
        return read_missing_path(reading, status, text, collection, &path);
    }
    if ((entry.kind == ENTRY_CONTAINER || entry.kind == ENTRY_ELEMENT) && shown.row == NULL &&
        shown.error.status == MESHSYNC_OK) {
        return cli_fail(ctx, MESHSYNC_E_TYPE,
                        "'%s' contains sets or maps; use 'meshnode members' or 'meshnode mget', "
                        "or 'meshnode list' or 'meshnode text' if those wrote it",
                        collection);
    }
    json_t *line = json_object();
    bool good = json_put(line, "key", key_json(&reading->tables, collection, entry.key));
    if (ctx->json && entry.value.type == MESHSYNC_VALUE_ROW) {
        good = columns_set_row(line, reading->space, collection, &entry.value) && good;
    }
    if (!good) {
        json_decref(line);
        json_decref(shown.row);
        return no_memory(ctx);
    }
    return read_show(reading, collection, line, &path, &entry, &shown);
}

int cmd_get(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct reading reading;
    struct table_key key;
    int code = read_begin(&reading, ctx, argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = reading_key(&reading, argv[1], argv[2], KEY_WHOLE, &key);
    }
    if (code == CLI_EXIT_DONE) {
        code = get_key(&reading, argv[1], argv[2], key.bytes);
    }
    return read_finish(&reading, code);
}

static bool scan_print(struct reading *reading, const char *collection, const meshsync_entry *entry)
{
    struct cli_context *ctx = reading->ctx;
    const bool valued = entry->kind == ENTRY_VALUE || entry->kind == ENTRY_COUNTER;
    const bool conflict = entry->kind == ENTRY_VALUE && entry->siblings_count > 1;
    struct table_key text;
    struct shown_row shown;
    (void)key_text(&reading->tables, collection, entry->key, &text);
    show_stored(&reading->tables, collection, entry->key, &entry->value, &shown);
    if (ctx->json) {
        json_t *line = json_object();
        bool good = json_put(line, "key", json_of_bytes(text.bytes)) &&
                    (!valued || json_set_value(line, &entry->value));
        if (!shown_set(line, &shown) || !good ||
            (valued && !json_put(line, "conflict", json_boolean(conflict)))) {
            json_decref(line);
            return false;
        }
        return json_line(ctx, line);
    }
    print_bytes(ctx, text.bytes);
    if (valued || shown.row != NULL || shown.error.status != MESHSYNC_OK) {
        io_text(&ctx->io, "\t");
        shown_print(ctx, &shown, &entry->value, false);
        io_text(&ctx->io, conflict ? "\t(conflict)" : "");
    }
    io_text(&ctx->io, "\n");
    return true;
}

static int scan_all(struct reading *reading, const char *collection,
                    const meshsync_scan_options *options)
{
    struct cli_context *ctx = reading->ctx;
    meshsync_scan *scan = NULL;
    int code = CLI_EXIT_DONE;
    meshsync_status status =
        meshsync_scan_open(reading->snapshot, collection, options, &scan, &reading->error);
    while (status == MESHSYNC_OK && code == CLI_EXIT_DONE && io_alive(&ctx->io)) {
        meshsync_entry entry;
        meshsync_snapshot_release(reading->snapshot);
        status = meshsync_scan_next(scan, &entry, &reading->error);
        if (status == MESHSYNC_OK && http_page_takes(ctx, entry.key, 0) &&
            !scan_print(reading, collection, &entry)) {
            code = no_memory(ctx);
        }
    }
    meshsync_scan_close(scan);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        return read_missing(reading, status, collection, collection);
    }
    return shown_end(ctx, reading->tables.unreadable, code);
}

int cmd_scan(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    const char *prefix = cli_text(&ctx->args, CLI_OPT_PREFIX);
    const char *from = cli_text(&ctx->args, CLI_OPT_FROM_KEY);
    const char *limit = cli_text(&ctx->args, CLI_OPT_LIMIT);
    meshsync_scan_options options = {.size = sizeof options};
    if (limit != NULL && (!parse_u64(limit, UINT64_MAX, &options.limit) || options.limit == 0)) {
        return cli_usage(ctx, "--limit takes a positive integer, not '%s'", limit);
    }
    options.direction =
        cli_given(&ctx->args, CLI_OPT_REVERSE) ? MESHSYNC_DESCENDING : MESHSYNC_ASCENDING;
    struct reading reading;
    meshsync_collection_info info = {.size = sizeof info};
    int code = reading_open(&reading, ctx, argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = reading_collection(&reading, argv[1], &info);
    }
    struct table_key bounds[2];
    if (code == CLI_EXIT_DONE) {
        code = reading_key(&reading, argv[1], prefix, KEY_PREFIX, &bounds[0]);
    }
    if (code == CLI_EXIT_DONE) {
        const bool reverse = options.direction == MESHSYNC_DESCENDING;
        code =
            reading_key(&reading, argv[1], from, reverse ? KEY_LAST_OF : KEY_FIRST_OF, &bounds[1]);
    }
    if (code == CLI_EXIT_DONE) {
        options.prefix = bounds[0].bytes;
        options.from = http_page_start(ctx, bounds[1].bytes);
        code = scan_all(&reading, argv[1], &options);
    }
    reading_close(&reading);
    return code;
}

static bool members_print(struct cli_context *ctx, meshsync_bytes element, int member)
{
    if (!ctx->json) {
        print_bytes(ctx, element);
        io_text(&ctx->io, member < 0 ? "\n" : member > 0 ? "\tyes\n" : "\tno\n");
        return true;
    }
    json_t *line = json_object();
    bool good = json_put(line, "element", json_of_bytes(element)) &&
                (member < 0 || json_put(line, "member", json_boolean(member > 0)));
    if (!good) {
        json_decref(line);
        return false;
    }
    return json_line(ctx, line);
}

static int members_list(struct reading *reading, const char *collection, const char *key_text)
{
    const meshsync_bytes key = cli_bytes(&reading->ctx->args, key_text);
    const meshsync_scan_options options = {
        .size = sizeof options,
        .below = {&key, 1},
        .from = http_page_start(reading->ctx, (meshsync_bytes){NULL, 0})};
    struct cli_context *ctx = reading->ctx;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    int code = CLI_EXIT_DONE;
    meshsync_status status =
        meshsync_get(reading->snapshot, collection, &options.below, &entry, &reading->error);
    if (status != MESHSYNC_OK) {
        return read_missing(reading, status, key_text, collection);
    }
    status = meshsync_scan_open(reading->snapshot, collection, &options, &scan, &reading->error);
    while (status == MESHSYNC_OK && code == CLI_EXIT_DONE && io_alive(&ctx->io)) {
        uint8_t part[MESHSYNC_PATH_BYTES_MAX];
        size_t len = 0;
        meshsync_snapshot_release(reading->snapshot);
        status = meshsync_scan_next(scan, &entry, &reading->error);
        if (status == MESHSYNC_OK && http_page_takes(ctx, entry.key, 1) &&
            (meshsync_entry_part(entry.key, 1, part, &len) != MESHSYNC_OK ||
             !members_print(ctx, (meshsync_bytes){part, len}, -1))) {
            code = no_memory(ctx);
        }
    }
    meshsync_scan_close(scan);
    return status == MESHSYNC_OK || status == MESHSYNC_E_END ? code : reading_fail(reading, status);
}

static int members_ask(struct reading *reading, char **argv, int argc)
{
    const meshsync_bytes key = meshsync_bytes_of(argv[2]);
    int code = CLI_EXIT_DONE;
    for (int i = 3; i < argc; i++) {
        meshsync_snapshot_release(reading->snapshot);
        const meshsync_bytes element = meshsync_bytes_of(argv[i]);
        meshsync_status status =
            meshsync_set_contains(reading->snapshot, argv[1], key, element, &reading->error);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
            return reading_fail(reading, status);
        }
        if (!members_print(reading->ctx, element, status == MESHSYNC_OK)) {
            return no_memory(reading->ctx);
        }
        code = status == MESHSYNC_OK ? code : CLI_EXIT_NEGATIVE;
    }
    return code;
}

int cmd_members(struct cli_context *ctx, int argc, char **argv)
{
    struct reading reading;
    meshsync_collection_info info = {.size = sizeof info};
    int code = reading_open(&reading, ctx, argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = reading_collection(&reading, argv[1], &info);
    }
    if (code == CLI_EXIT_DONE && info.type != MESHSYNC_SET &&
        (info.clash & MESHSYNC_CLASH_SET) == 0) {
        code = cli_fail(ctx, MESHSYNC_E_TYPE,
                        "collection '%s' is a %s, not a set; 'meshnode scan' lists its keys",
                        argv[1], collection_type_name(info.type));
    }
    if (code == CLI_EXIT_DONE) {
        code =
            argc > 3 ? members_ask(&reading, argv, argc) : members_list(&reading, argv[1], argv[2]);
    }
    reading_close(&reading);
    return code;
}

static int mget_nested(struct reading *reading, const char *collection, json_t *line,
                       const meshsync_path *path)
{
    struct cli_context *ctx = reading->ctx;
    meshsync_status status = MESHSYNC_OK;
    uint64_t conflicts = 0;
    json_t *nested = reading_nested(reading, collection, path, &conflicts, &status);
    if (nested == NULL) {
        json_decref(line);
        return status == MESHSYNC_E_NO_MEMORY ? no_memory(ctx) : reading_fail(reading, status);
    }
    struct shown_row shown = {.row = NULL};
    if (path->parts_count == 1) {
        show_current(&reading->tables, collection, path->parts[0], &shown);
    }
    const bool typed = shown.row == NULL || json_object_update_existing(nested, shown.row) == 0;
    json_decref(shown.row);
    if (!typed || shown.error.status != MESHSYNC_OK) {
        json_decref(nested);
        json_decref(line);
        return typed ? cli_error(ctx, shown.error.status, &shown.error) : no_memory(ctx);
    }
    if (ctx->json) {
        if (!json_put(line, "value", nested) ||
            !json_put(line, "conflicts", json_of_u64(conflicts))) {
            json_decref(line);
            return no_memory(ctx);
        }
        return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    json_decref(line);
    char *text = json_text(nested, JSON_INDENTED);
    json_decref(nested);
    if (text == NULL) {
        return no_memory(ctx);
    }
    io_text(&ctx->io, text);
    io_text(&ctx->io, "\n");
    free(text);
    return CLI_EXIT_DONE;
}

static int mget_path(struct reading *reading, const char *collection, struct field_path *fields,
                     const char *text)
{
    const meshsync_path path = field_path_get(fields);
    meshsync_entry entry;
    meshsync_status status =
        meshsync_get(reading->snapshot, collection, &path, &entry, &reading->error);
    if (status != MESHSYNC_OK) {
        return read_missing_path(reading, status, text, collection, &path);
    }
    json_t *line = json_object();
    bool good = json_put(line, "key", key_json(&reading->tables, collection, entry.key));
    json_t *field = json_array();
    for (size_t i = 1; i < path.parts_count; i++) {
        good = json_array_append_new(field, json_of_bytes(path.parts[i])) == 0 && good;
    }
    good = json_put(line, "field", field) && good;
    if (!good) {
        json_decref(line);
        return no_memory(reading->ctx);
    }
    if (entry.kind == ENTRY_CONTAINER && !cli_given(&reading->ctx->args, CLI_OPT_FILE)) {
        return mget_nested(reading, collection, line, &path);
    }
    struct shown_row shown;
    show_stored(&reading->tables, collection, entry.key, &entry.value, &shown);
    /* Reading the row has ended the entry's lifetime. */
    status = meshsync_get(reading->snapshot, collection, &path, &entry, &reading->error);
    if (status != MESHSYNC_OK) {
        json_decref(line);
        json_decref(shown.row);
        return reading_fail(reading, status);
    }
    return read_show(reading, collection, line, &path, &entry, &shown);
}

int cmd_mget(struct cli_context *ctx, int argc, char **argv)
{
    struct field_path path;
    field_path_init(&path, meshsync_bytes_of(argv[2]));
    if (argc > 3) {
        const char *problem = field_path_add_dotted(&path, argv[3], strlen(argv[3]));
        if (problem != NULL) {
            field_path_fini(&path);
            return cli_usage(ctx, "FIELD '%s' %s", argv[3], problem);
        }
    }
    struct reading reading;
    meshsync_collection_info info = {.size = sizeof info};
    int code = read_begin(&reading, ctx, argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = reading_collection(&reading, argv[1], &info);
    }
    if (code == CLI_EXIT_DONE && info.type != MESHSYNC_MAP &&
        (info.clash & MESHSYNC_CLASH_MAP) == 0) {
        code = cli_fail(ctx, MESHSYNC_E_TYPE,
                        "collection '%s' is a %s, not a map; 'meshnode scan' lists its keys",
                        argv[1], collection_type_name(info.type));
    }
    struct table_key key;
    if (code == CLI_EXIT_DONE) {
        code = reading_key(&reading, argv[1], argv[2], KEY_WHOLE, &key);
    }
    if (code == CLI_EXIT_DONE) {
        path.parts[0] = key.bytes;
        const char *problem = tables_field(&reading.tables, argv[1], true, &path);
        code = problem != NULL ? cli_usage(ctx, "FIELD '%s' %s", argv[3], problem)
                               : mget_path(&reading, argv[1], &path, argc > 3 ? argv[3] : argv[2]);
    }
    field_path_fini(&path);
    return read_finish(&reading, code);
}

static meshsync_status conflict_json(struct reading *reading, const char *collection,
                                     const meshsync_entry *entry, meshsync_bytes key)
{
    uint8_t room[MESHSYNC_PATH_BYTES_MAX];
    const meshsync_bytes path = {memcpy(room, entry->key.data, entry->key.len), entry->key.len};
    json_t *line = json_object();
    json_t *field = json_of_parts(path, 1);
    bool good = json_put(line, "collection", json_string(collection)) &&
                json_put(line, "key", json_of_bytes(key)) &&
                (json_array_size(field) == 0 || json_object_set(line, "field", field) == 0);
    json_decref(field);
    meshsync_status status = MESHSYNC_E_NO_MEMORY;
    if (good && reading_set_entry(reading, collection, line, entry, &status)) {
        struct shown_row shown;
        show_stored(&reading->tables, collection, path, &entry->value, &shown);
        good = shown_set(line, &shown) && json_line(reading->ctx, json_incref(line));
        status = good ? MESHSYNC_OK : MESHSYNC_E_NO_MEMORY;
    }
    json_decref(line);
    return status;
}

static meshsync_status conflict_print(struct reading *reading, const meshsync_scan *scan,
                                      const meshsync_entry *found)
{
    struct cli_context *ctx = reading->ctx;
    char collection[MESHSYNC_NAME_BYTES_MAX + 1];
    struct table_key text;
    (void)snprintf(collection, sizeof collection, "%s", meshsync_scan_collection(scan));
    const meshsync_bytes key = key_text(&reading->tables, collection, found->key, &text);
    if (ctx->json) {
        return conflict_json(reading, collection, found, key);
    }
    struct owned_bytes path = field_dotted(found->key, text.typed ? 1 : 0);
    if (path.memory == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    print_bytes(ctx, meshsync_bytes_of(collection));
    io_text(&ctx->io, " ");
    if (text.typed) {
        print_bytes(ctx, key);
        io_text(&ctx->io, path.bytes.len > 0 ? "." : "");
    }
    print_bytes(ctx, path.bytes);
    io_printf(&ctx->io, ": %" PRIu32 " values\n", found->siblings_count);
    owned_bytes_fini(&path);
    return reading_print_siblings(reading, collection, found);
}

int cmd_conflicts(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct reading reading;
    int code = reading_open(&reading, ctx, argv[0]);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_scan *scan = NULL;
    meshsync_status status = meshsync_conflicts_open(reading.snapshot, &scan, &reading.error);
    status =
        status == MESHSYNC_OK
            ? meshsync_snapshot_use_rules(reading.snapshot, MESHSYNC_RULES_UNMERGED, &reading.error)
            : status;
    while (status == MESHSYNC_OK && io_alive(&ctx->io)) {
        meshsync_entry entry;
        meshsync_snapshot_release(reading.snapshot);
        status = meshsync_scan_next(scan, &entry, &reading.error);
        if (status == MESHSYNC_OK) {
            status = conflict_print(&reading, scan, &entry);
        }
    }
    meshsync_scan_close(scan);
    if (status == MESHSYNC_E_END) {
        status = text_each_conflict(reading.space, reading.snapshot, UINT64_MAX,
                                    text_print_conflict, ctx, &reading.error);
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_END) {
        code = reading_fail(&reading, status);
    }
    code = shown_end(ctx, reading.tables.unreadable, code);
    reading_close(&reading);
    return code;
}
