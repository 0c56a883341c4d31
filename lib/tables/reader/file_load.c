/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the passes that load files into a table. See file_load.h. */
#include "reader/file_load.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/file_state.h"

static const char load_no_memory[] = LOAD_NO_MEMORY;
static const char load_plain_values[] = "the file holds keys and values, not rows";

/* Stores a message, after the name of a file if it has one. */
static void load_say(struct load *load, size_t part, const char *message)
{
    const char *name = part < load->parts_count ? load->parts[part].name : NULL;
    char shown[FILE_MESSAGE_BYTES / 4] = "";
    if (name != NULL) {
        msy_text_escape(name, shown, sizeof shown);
    }
    (void)snprintf(load->file->message, FILE_MESSAGE_BYTES, "%s%s%.*s", shown,
                   name != NULL ? ": " : "", (int)(FILE_MESSAGE_BYTES - sizeof shown - 2), message);
}

bool file_fail(struct load *load, uint64_t place, const char *column, const char *problem)
{
    char message[FILE_MESSAGE_BYTES];
    char spelled[FILE_MESSAGE_BYTES];
    char shown[CELL_SHOWN_BYTES] = "";
    if (column != NULL) {
        (void)cell_show(column, strlen(column), shown);
    }
    (void)snprintf(message, sizeof message, "%s %" PRIu64 "%s%s%s: %s",
                   load->file->input.sheet ? "row" : "line", file_place_line(place),
                   column != NULL ? ", column '" : "", shown, column != NULL ? "'" : "", problem);
    load_say(load, place >> MSY_LOAD_LINE_BITS,
             spell_options(message, load->file->input.spelling, spelled, sizeof spelled));
    load->file->plain_values = problem == load_plain_values;
    load->failed = true;
    return false;
}

/* ---- Files ---- */

/* Returns true for an exported row that lacks the key columns which the caller has named. */
static bool load_lacks_key(const struct load *load, const json_t *row)
{
    bool lacks = load->wanted_count > 0;
    for (size_t i = 0; i < load->wanted_count; i++) {
        lacks = lacks && json_object_get(row, load->wanted[i]) == NULL;
    }
    return lacks;
}

/* A name that is not among the cells is that of the key, which the caller may have renamed. */
static bool load_keep_types(struct load *load, json_t *types, const json_t *cells)
{
    json_t *kept = json_object();
    const char *name = NULL;
    json_t *type = NULL;
    bool good = true;
    json_object_foreach(types, name, type)
    {
        const bool key = load->wanted_count == 1 && json_object_get(cells, name) == NULL &&
                         json_object_get(cells, load->wanted[0]) == NULL;
        good = good && json_object_set_nocheck(kept, key ? load->wanted[0] : name, type) == 0;
    }
    json_decref(load->rows.items.types);
    load->rows.items.types = kept;
    return good;
}

/* Replaces a row of the form {"key":K,"value":{...},"due_ms":N,"types":{...}} by its value, with
 * the key as members. */
static const char *load_unwrap(void *user, json_t **row)
{
    struct load *load = user;
    const bool exported = load->file->exported;
    const bool typed = load->file->table.key_count > 0;
    json_t *key = json_object_get(*row, "key");
    json_t *value = json_object_get(*row, "value");
    const json_t *due = json_object_get(*row, "due_ms");
    json_t *types = json_object_get(*row, "types");
    const size_t members = 2U + (json_integer_value(due) > 0) + json_states_types(types);
    const bool wrapped = json_is_object(value) && json_object_size(*row) == members;
    const bool column = json_object_get(load->declared, "value") != NULL;
    load->due_ms = 0;
    if (key == NULL || (column && !wrapped) ||
        (!exported && !(wrapped && load_lacks_key(load, *row)))) {
        return NULL;
    }
    if (value == NULL) {
        return json_is_object(key) ? load_plain_values : NULL;
    }
    load->file->wrapped = load->file->wrapped || json_is_object(value);
    const json_t *inner = exported && !typed ? json_object_get(value, "key") : NULL;
    if (!wrapped || (inner != NULL && !json_equal(inner, key))) {
        return load_plain_values;
    }
    const bool parts = json_is_array(key) && (typed || !exported);
    if (!exported && load->wanted_count < (parts ? json_array_size(key) : 1)) {
        return "the exported key has more parts than there are key columns: name one for each";
    }
    bool good = types == NULL || load_keep_types(load, types, value);
    for (size_t i = 0; good && i < load->wanted_count; i++) {
        json_t *part = parts ? json_array_get(key, i) : i == 0 ? key : NULL;
        const bool own = !exported && json_object_get(value, load->wanted[i]) != NULL;
        good = part == NULL || own || json_object_set(value, load->wanted[i], part) == 0;
    }
    load->due_ms = json_integer_value(due);
    load->has_due = load->has_due || (due != NULL && !load->decided);
    json_incref(value);
    json_decref(*row);
    *row = value;
    return good ? NULL : load_no_memory;
}

static bool load_open(struct load *load)
{
    struct file_load *file = load->file;
    struct load_part *part = &load->parts[load->part];
    load->cancelled |= load->rows.cursor.cancelled;
    file_rows_fini(&load->rows);
    load->rows = (struct file_rows){
        .key = load->wanted, .key_count = load->wanted_count, .prepare = load_unwrap, .user = load};
    if (file->open_fn != NULL && !file->open_fn(file->input.user, load->part, &file->input)) {
        load->cancelled = true;
        return file_fail(load, file_place_at(load, 1), NULL, "the file could not be opened");
    }
    if (part->name == NULL && file->input.name != NULL) {
        part->name = strdup(file->input.name);
        return part->name != NULL || file_fail(load, file_place_at(load, 1), NULL, load_no_memory);
    }
    return true;
}

bool file_start(struct load *load, size_t part)
{
    struct file_load *file = load->file;
    const struct csv_reader *header = &load->rows.table.csv;
    load->part = part;
    load->known = 0;
    load->due_ms = 0;
    load->ended = load->file_ended = false;
    if (!load_open(load)) {
        return false;
    }
    const struct load_part *learned = &load->parts[part];
    file->notation.empty_strings = learned->empty_strings;
    file->notation.quotes_text = learned->quotes_text;
    for (size_t i = 0; i < load->count; i++) {
        load->sources[i] = SIZE_MAX;
        load->columns[i].reading = i < learned->count ? learned->readings[i] : 0;
    }
    const char *problem = file_rows_start(&load->rows, &file->input);
    if (problem == NULL && file->exported && json_object_get(load->declared, "value") == NULL &&
        csv_column(header->fields, header->fields_count, "value") >= 0) {
        problem = load_plain_values;
    }
    return problem == NULL ? file_match_columns(load)
                           : file_fail(load, file_place(load), NULL, problem);
}

bool file_next_row(struct load *load)
{
    const char *problem = NULL;
    load->file_ended = load->file_ended || file_rows_next(&load->rows, &problem) <= 0;
    if (load->file_ended) {
        return problem != NULL && file_fail(load, file_place(load), NULL, problem);
    }
    return load->known == load->rows.count || file_match_columns(load);
}

/* ---- The passes ---- */

static meshsync_status load_pass(struct load *load, meshsync_table *table, int32_t check_only,
                                 meshsync_load_report *report)
{
    struct ArrowArrayStream stream = file_stream(load);
    meshsync_error error = {.status = MESHSYNC_OK};
    *report = (meshsync_load_report){.size = sizeof *report};
    load->options.check_only = check_only;
    if (!file_start(load, 0)) {
        return MESHSYNC_E_INVALID;
    }
    const meshsync_status status =
        meshsync_table_load(table, &stream, &load->options, report, &error);
    if (status != MESHSYNC_OK &&
        (!load->failed || report->commits > 0 || (check_only == 0 && report->rows > 0))) {
        load->failed = false;
        load->file->reason = meshsync_error_reason(&error);
        load_say(load, load->parts_count > 1 ? SIZE_MAX : 0,
                 error.message[0] != '\0' ? error.message : meshsync_strerror(status));
    }
    load->options.checked = status == MESHSYNC_OK;
    return status;
}

/* Converts every field without calling the key function, which may have side effects. */
static bool load_check_fields(struct load *load)
{
    for (size_t part = 0; !load->failed && part < load->parts_count; part++) {
        bool good = file_start(load, part);
        while (good && file_next_row(load)) {
            good = file_convert_row(load);
        }
    }
    return !load->failed;
}

static meshsync_status load_write(struct load *load, meshsync_table *table,
                                  meshsync_load_report *report)
{
    const struct file_load *file = load->file;
    const bool at_once = !file->check_only;
    const meshsync_status status = load->key_parts == 0
                                       ? load_pass(load, table, 1 + at_once, report)
                                   : load_check_fields(load) ? MESHSYNC_OK
                                                             : MESHSYNC_E_INVALID;
    if (status != MESHSYNC_OK && report->commits == 0 && load->options.txn == NULL) {
        *report = (meshsync_load_report){.size = sizeof *report};
    }
    if (status != MESHSYNC_OK || file->check_only ||
        (load->key_parts == 0 && report->checked_only == 0)) {
        return status;
    }
    return load_pass(load, table, 0, report);
}

/* ---- The load ---- */

static bool load_choose_key(struct load *load, const meshsync_load_options *options)
{
    struct file_load *file = load->file;
    const meshsync_table_info *table = &file->table;
    const size_t usual = table->key_count > 0 ? table->key_count : 1;
    const size_t count = file->key_fn != NULL || options->generate_keys != 0 ? 0
                         : options->key_count > 0                            ? options->key_count
                                                                             : usual;
    if (count > MESHSYNC_KEY_COLUMNS_MAX) {
        (void)snprintf(file->message, FILE_MESSAGE_BYTES,
                       "the key of a file has at most %d columns", MESHSYNC_KEY_COLUMNS_MAX);
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        load->key[i] = load->wanted[i] = options->key_count > 0 ? options->key[i]
                                         : table->key_count > 0 ? table->key[i].name
                                                                : "key";
    }
    load->wanted_count = count;
    load->key_parts = file->key_fn != NULL ? usual : 0;
    for (size_t i = 0; i < load->key_parts; i++) {
        (void)snprintf(load->key_names[i], sizeof load->key_names[i], "key (part %zu)", i + 1);
        load->key[i] = load->key_names[i];
    }
    load->options = *options;
    load->options.superseded = NULL;
    load->options.key = load->key;
    load->options.key_count = count + load->key_parts;
    load->options.line_column = LOAD_LINE_NAME;
    return true;
}

/* Returns false after a failure. */
static bool load_check_key(struct load *load)
{
    const struct file_load *file = load->file;
    bool only_key = load->key_parts == 0 && load->rows_count > 0 && !file->creates;
    for (size_t i = 0; i < load->count; i++) {
        const struct column *column = &load->columns[i];
        only_key = only_key && column->key;
        if (column->key && column->type.kind == MESHSYNC_KIND_NULL && load->rows_count == 0 &&
            load->options.exact != 0) {
            return file_fail(load, file_place_at(load, 1), column->name,
                             "the key has no values: add some, or declare its type");
        }
    }
    return !only_key || file->table.columns_count + file->table.key_count > 0 ||
           file_fail(load, file_place_at(load, 1), NULL,
                     "the file needs at least one column besides the key");
}

/* The schema of a table that is being created describes its input, so another name is a mistake. */
static bool load_check_chosen(struct load *load)
{
    const struct file_load *file = load->file;
    for (size_t i = 0; file->creates && load->options.exact != 0 && i < file->chosen_count; i++) {
        if (json_object_get(load->found, file->chosen[i].name) == NULL) {
            return file_fail(
                load, file_place_at(load, 1), file->chosen[i].name,
                "the schema has the column, but the data does not: check its spelling");
        }
    }
    return true;
}

static meshsync_status load_run(struct load *load, meshsync_table *table,
                                meshsync_load_report *report)
{
    if (!file_infer_columns(load) || !load_check_key(load) || !load_check_chosen(load) ||
        !file_plan_stream(load)) {
        return MESHSYNC_E_INVALID;
    }
    for (size_t i = 0; load->file->column_fn != NULL && i < load->count; i++) {
        struct column settled = load->columns[i];
        settled.type = settled.nested ? load->root.children[i].type : settled.type;
        load->file->column_fn(load->file->row_user, &settled);
    }
    if (load->rows_count == 0 && load->options.exact == 0 && load->options.mirror == 0) {
        return MESHSYNC_OK;
    }
    load->options.absent_column = load->has_absent ? LOAD_ABSENT_NAME : NULL;
    load->options.due_column = load->has_due ? LOAD_DUE_NAME : NULL;
    load->options.lines_are_rows = load->file->input.sheet;
    if (load->options.duplicates == MESHSYNC_DUPLICATES_LAST) {
        load->options.superseded_len = load->rows_count / 8 + 1;
        if ((load->options.superseded = calloc(load->options.superseded_len, 1)) == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
    }
    return load_write(load, table, report);
}

static void load_free(struct load *load)
{
    for (size_t i = 0; i < load->count; i++) {
        column_fini(&load->columns[i]);
    }
    for (size_t i = 0; load->parts != NULL && i < load->parts_count; i++) {
        free(load->parts[i].name);
        free(load->parts[i].readings);
    }
    file_rows_fini(&load->rows);
    msy_arena_fini(&load->plan);
    msy_arena_fini(&load->cell_memory);
    json_decref(load->declared);
    json_decref(load->folded);
    json_decref(load->found);
    json_decref(load->names);
    free(load->options.superseded);
    free(load->parts);
    free(load);
}

meshsync_status file_load(struct file_load *file, meshsync_table *table,
                          const meshsync_load_options *options, meshsync_load_report *report)
{
    struct load *load = calloc(1, sizeof *load);
    *report = (meshsync_load_report){.size = sizeof *report};
    file->reason = MESHSYNC_REASON_NONE;
    (void)snprintf(file->message, FILE_MESSAGE_BYTES, "%s", load_no_memory);
    if (load == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    load->file = file;
    file->titles = 0;
    file->bytes = 0;
    msy_alloc_init(&load->alloc, NULL, NULL, 0);
    msy_arena_init(&load->plan, &load->alloc);
    msy_arena_init(&load->cell_memory, &load->alloc);
    load->parts_count = file->open_fn != NULL && file->files_count > 0 ? file->files_count : 1;
    load->parts = calloc(load->parts_count, sizeof *load->parts);
    meshsync_status status = load->parts == NULL || !file_index_table(load) ? MESHSYNC_E_NO_MEMORY
                             : !load_choose_key(load, options)              ? MESHSYNC_E_INVALID
                                                               : load_run(load, table, report);
    if (load->failed) {
        const size_t len = strlen(file->message);
        (void)snprintf(file->message + len, FILE_MESSAGE_BYTES - len, "; nothing was written");
    }
    status = load->cancelled || load->rows.cursor.cancelled ? MESHSYNC_E_CANCELLED : status;
    load_free(load);
    return status;
}
