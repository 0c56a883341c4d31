/* SPDX-License-Identifier: Apache-2.0 */
/* Matches the fields of files with the table's columns and key, and infers the remaining types. */
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/file_state.h"

static const char *load_fold(const char *name, char folded[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1])
{
    size_t len = cell_trim(&name, strlen(name));
    len = len < MESHSYNC_COLUMN_NAME_BYTES_MAX ? len : MESHSYNC_COLUMN_NAME_BYTES_MAX;
    for (size_t i = 0; i < len; i++) {
        folded[i] = (uint8_t)name[i] < 0x80 ? (char)tolower(name[i]) : name[i];
    }
    folded[len] = '\0';
    return folded;
}

bool file_index_table(struct load *load)
{
    const meshsync_table_info *table = &load->file->table;
    char folded[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
    load->declared = json_object();
    load->folded = json_object();
    load->found = json_object();
    load->names = json_array();
    bool good = load->declared != NULL && load->folded != NULL && load->found != NULL &&
                load->names != NULL;
    for (size_t i = table->columns_count; good && i-- > 0;) {
        const char *name = table->columns[i].name;
        const json_t *other = json_object_get(load->folded, load_fold(name, folded));
        const bool unique = other == NULL || json_object_get(load->declared, name) != NULL;
        good = json_object_set_new(load->declared, name, json_integer((json_int_t)i)) == 0 &&
               json_object_set_new_nocheck(load->folded, folded,
                                           unique ? json_string(name) : json_null()) == 0;
    }
    return good;
}

/* Returns the table's spelling of a name. As for the key, a CSV header may differ in case. */
static const char *load_spelling(const struct load *load, const char *name)
{
    char folded[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
    const char *spelled =
        json_object_get(load->declared, name) == NULL && load->file->input.format == FILE_CSV
            ? json_string_value(json_object_get(load->folded, load_fold(name, folded)))
            : NULL;
    return spelled != NULL ? spelled : name;
}

static const meshsync_type *load_type_among(const meshsync_column *columns, size_t count,
                                            const char *name)
{
    for (size_t i = 0; i < count; i++) {
        if (strcmp(columns[i].name, name) == 0) {
            return &columns[i].type;
        }
    }
    return NULL;
}

/* Returns the position of the file's next field in the key, or -1. */
static int load_key_part(const struct load *load)
{
    const struct file_rows *rows = &load->rows;
    const struct csv_reader *header = &rows->table.csv;
    for (size_t i = 0; i < load->wanted_count; i++) {
        if (load->known < rows->table.count
                ? csv_column(header->fields, header->fields_count, load->wanted[i]) ==
                      (int)load->known
                : strcmp(rows->names[load->known], load->wanted[i]) == 0) {
            return (int)i;
        }
    }
    return -1;
}

static struct column *load_add(struct load *load, const char *name, const meshsync_type *type)
{
    load->sources[load->count] = SIZE_MAX;
    column_init(&load->columns[load->count], name, type);
    return &load->columns[load->count++];
}

static void load_add_key(struct load *load, const char *name, size_t part, bool stored)
{
    static const meshsync_type text = {.kind = MESHSYNC_KIND_STR};
    static const meshsync_type bytes = {.kind = MESHSYNC_KIND_BYTES};
    const meshsync_table_info *table = &load->file->table;
    const bool untyped = table->key_count == 0 && !load->file->creates;
    const bool escaped = untyped && load->wanted_count == 1 && strcmp(name, "key") == 0;
    if (stored) {
        char shown[CELL_SHOWN_BYTES];
        (void)snprintf(load->key_names[part], sizeof load->key_names[part], "%s (key)",
                       cell_show(name, strlen(name), shown));
        name = load->key_names[part];
    }
    load->key[part] = name;
    load->twins[load->count] = stored;
    struct column *column = load_add(load, name,
                                     part < table->key_count ? &table->key[part].type
                                     : escaped               ? &bytes
                                     : untyped               ? &text
                                                             : NULL);
    column->key = true;
    column->escaped = escaped;
    column->derived =
        part < table->key_count && table->exact != 0 && column->type.kind == MESHSYNC_KIND_F8;
}

/* Creates the column of a name, and that of the key if `part` is not negative. */
static void load_create(struct load *load, const char *name, int part)
{
    const struct file_load *file = load->file;
    const meshsync_table_info *table = &file->table;
    const json_t *index = json_object_get(load->declared, name);
    const size_t at = index != NULL ? (size_t)json_integer_value(index) : SIZE_MAX;
    const meshsync_type *chosen = load_type_among(file->chosen, file->chosen_count, name);
    const meshsync_type *type = chosen != NULL ? chosen
                                : at < table->columns_count - table->untyped_count
                                    ? &table->columns[at].type
                                    : load_type_among(file->former, file->former_count, name);
    if (part >= 0 && type != NULL && file->creates && table->key_count == 0) {
        load->key[part] = name;
        load_add(load, name, type)->key = true;
        return;
    }
    if (part < 0 || type != NULL) {
        const bool open = load_type_among(table->tentative, table->tentative_count, name) != NULL;
        struct column *column = load_add(load, name, open ? NULL : type);
        column->tentative = open ? type : NULL;
        column->chosen = chosen != NULL || (file->creates && type != NULL);
        column->derived = column->declared && !column->chosen && table->exact != 0;
    }
    if (part >= 0) {
        load_add_key(load, name, (size_t)part, type != NULL);
    }
}

/* Returns the index of the column of the file's next field, or NULL after a failure. Unnamed
 * fields are told apart by their position. */
static const json_t *load_find(struct load *load)
{
    char position[32];
    const char *given = load->rows.names[load->known];
    (void)snprintf(position, sizeof position, "\xff%zu", load->known);
    const char *id = given[0] != '\0' ? given : position;
    json_t *index = json_object_get(load->found, id);
    if (index != NULL) {
        return index;
    }
    const int part = load_key_part(load);
    const char *name = load_spelling(load, part >= 0 ? load->wanted[part] : given);
    index = json_incref(json_object_get(load->found, name));
    const char *problem = load->decided ? "the file changed while it was read"
                          : index == NULL && load->count >= FILE_COLUMNS_MAX ? file_too_wide
                                                                             : NULL;
    if (problem == NULL && index == NULL) {
        json_t *copy = json_string_nocheck(name);
        if (json_array_append_new(load->names, copy) == 0) {
            index = json_integer((json_int_t)load->count);
            load_create(load, json_string_value(copy), part);
        }
    }
    if (problem == NULL &&
        (json_object_set_nocheck(load->found, id, index) != 0 ||
         (name[0] != '\0' && json_object_set_nocheck(load->found, name, index) != 0))) {
        problem = LOAD_NO_MEMORY;
    }
    json_decref(index);
    return problem == NULL || file_fail(load, file_place(load), NULL, problem)
               ? json_object_get(load->found, id)
               : NULL;
}

bool file_match_columns(struct load *load)
{
    char folded[MESHSYNC_COLUMN_NAME_BYTES_MAX + 1];
    for (size_t i = load->known; i < load->rows.count; i++) {
        if (json_object_get(load->declared, load->rows.names[i]) != NULL) {
            (void)json_object_del(load->folded, load_fold(load->rows.names[i], folded));
        }
    }
    for (; load->known < load->rows.count; load->known++) {
        const json_t *index = load_find(load);
        const size_t at = (size_t)json_integer_value(index);
        if (index == NULL) {
            return false;
        }
        if (at >= load->count) {
            continue; /* An unnamed column that was dropped. */
        }
        if (load->sources[at] != SIZE_MAX) {
            return file_fail(load, file_place(load), load->columns[at].name,
                             "the file has the column in two spellings: remove one");
        }
        load->sources[at] = load->known;
        if (at + 1 < load->count && load->twins[at + 1]) {
            load->sources[at + 1] = load->known;
        }
    }
    return true;
}

const struct field *file_field(const struct load *load, size_t column)
{
    static const struct field omitted = {.text = "", .omitted = true};
    const size_t source = load->sources[column];
    return source != SIZE_MAX ? &load->rows.fields[source] : &omitted;
}

/* ---- The first pass ---- */

/* An exact table stores items of the null type as text. */
static bool load_note_example(const struct load *load, struct column *column,
                              const struct field *field)
{
    const meshsync_type *type = &column->type;
    const bool exact = load->file->table.exact != 0 || load->file->creates;
    const bool grows = msy_kind_has_members(type->kind)
                           ? exact || load->options.add_columns != 0
                           : exact && type->kind == MESHSYNC_KIND_STR && type->lists > 0;
    return !grows || !column->declared ||
           example_add(&column->example, type, field->text, field->len);
}

/* Only text keys can be any bytes, so an export that has encoded some gives a new table text keys.
 * A caller that asks for the columns' types declares the key by itself. */
static void load_note_key(struct load *load, struct column *column, const struct field *field)
{
    static const meshsync_type bytes = {.kind = MESHSYNC_KIND_BYTES};
    if (column->key && !column->declared && load->wanted_count == 1 &&
        load->file->column_fn == NULL && strcmp(column->name, "key") == 0 &&
        column_is_escaped_key(column, field)) {
        column_fini(column);
        column_init(column, MSY_LOAD_TEXT_KEY_NAME, &bytes);
        column->key = column->escaped = true;
        load->key[0] = column->name;
    }
}

/* Gives the columns that have no type yet those that the file has stated since the last call. */
static bool load_take_types(struct load *load)
{
    const char *name = NULL;
    json_t *text = NULL;
    json_object_foreach(load->rows.items.types, name, text)
    {
        const json_t *index = json_object_get(load->found, name);
        struct column *column = &load->columns[json_integer_value(index)];
        meshsync_error error = {.message = "its entry in \"types\" is not a string"};
        meshsync_type type;
        if (index == NULL || column->declared) {
            continue;
        }
        if (!json_is_text(text) ||
            meshsync_type_parse(json_string_value(text), &type, &error) != MESHSYNC_OK) {
            return file_fail(load, file_place(load), name, error.message);
        }
        const char *own = column->name;
        const bool key = column->key;
        column_fini(column);
        column_init(column, own, &type);
        column->key = key;
    }
    json_decref(load->rows.items.types);
    load->rows.items.types = NULL;
    return true;
}

static const char load_hidden_type[] =
    "the space and tab after the value mark a type that CSV cannot show: write the file again as "
    "JSON, or declare that type";

/* Text and bytes would take the mark of a hidden type for a part of the value. */
static bool load_knows_type(const struct column *column)
{
    const int32_t kind = column_cell_kind(column);
    return column->declared && kind != MESHSYNC_KIND_STR && kind != MESHSYNC_KIND_BYTES;
}

static bool load_observe(struct load *load)
{
    struct notation *notation = &load->file->notation;
    notation->separator = load->rows.table.csv.separator;
    /* A writer that quotes everything cannot tell an empty string from a missing value. */
    notation->empty_strings = !load->rows.header_quoted;
    notation->idle_quotes = load->rows.header_quoted || load->file->input.csv.spreadsheet;
    /* As field_quoting() gives it for the whole file. One word without quotes decides. */
    int quoting = load->rows.header_quoted ? 0 : -1;
    notation->sheet = load->file->input.sheet;
    for (size_t i = 0; i < load->count; i++) {
        const size_t at = load->sources[i];
        load->columns[i].has_quoted_name |=
            at < load->rows.table.count &&
            (load->rows.header_marked || load->rows.table.csv.fields[at].quoted);
    }
    load->totals = (struct totals){.rows = 0};
    while (file_next_row(load)) {
        const size_t count = load->count;
        if (!load_take_types(load)) {
            return false;
        }
        for (size_t i = 0; i < count; i++) {
            struct column *column = &load->columns[i];
            const struct field *field = file_field(load, i);
            notation->empty_strings |=
                field->form == FIELD_ABSENT && !field->omitted && column->name[0] != '\0';
            load_note_key(load, column, field);
            if (quoting == 0 || (quoting > 0 && !field->quoted)) {
                const int shown = field_quoting(field, notation);
                quoting = shown != 0 ? shown : quoting;
            }
            if (field_hides_type(field) && !load_knows_type(column)) {
                return file_fail(load, file_place(load), column->name, load_hidden_type);
            }
            column_observe_quotes(column, notation, field);
            column->tally.has_last = false;
            column->tally.gaps += column->tally.is_gap;
            column->tally.is_gap = field->len == 0;
            column_observe(column, notation, field, file_place(load));
            if (!load_note_example(load, column, field)) {
                return file_fail(load, file_place(load), NULL, LOAD_NO_MEMORY);
            }
        }
        load->rows_count++;
        totals_note_row(&load->totals, &load->rows);
    }
    notation->quotes_text = quoting > 0;
    return !load->failed;
}

/* Adds the current file to the totals. */
static void load_count_file(struct load *load)
{
    struct file_load *file = load->file;
    file->titles += load->rows.table.titles;
    file->bytes += load->rows.cursor.offset;
    file->marked |= load->rows.bytes.source.marked || load->rows.lines.lines.source.marked;
    file->list_unused |= load->rows.items.list != NULL && !load->rows.items.list_found;
    load->has_absent |= load->part > 0 || file->input.format != FILE_CSV;
}

/* Chooses how the current file writes its numbers and dates. */
static bool load_settle(struct load *load)
{
    struct notation *notation = &load->file->notation;
    struct load_part *part = &load->parts[load->part];
    char message[COLUMN_MESSAGE_BYTES];
    bool unnamed = false;
    part->empty_strings = notation->empty_strings;
    part->quotes_text = notation->quotes_text;
    part->readings = malloc(load->count + 1);
    if (part->readings == NULL) {
        return file_fail(load, file_place(load), NULL, LOAD_NO_MEMORY);
    }
    notation->shown = 0;
    for (size_t i = 0; i < load->count; i++) {
        notation->shown |= column_shown(&load->columns[i], notation);
    }
    for (; part->count < load->count; part->count++) {
        struct column *column = &load->columns[part->count];
        const bool nameless = column->name[0] == '\0' && column->values > 0;
        if (nameless && unnamed) {
            (void)snprintf(message, sizeof message,
                           "field %zu has values, but its column has no name",
                           load->sources[part->count] + 1);
            return file_fail(load, file_place_at(load, load->rows.table.header_line), NULL,
                             message);
        }
        unnamed |= nameless;
        const uint64_t place =
            column_settle(column, notation, &part->readings[part->count], message);
        if (place != 0) {
            return file_fail(load, place, column->name, message);
        }
    }
    return true;
}

/* A last row of totals is no row of the table, but only the user knows that it is one. */
static bool load_check_totals(struct load *load)
{
    const bool is_sum = totals_end_file(&load->totals, load->columns, load->count);
    return !is_sum || load->file->input.csv.all_rows ||
           file_fail(load, file_place_at(load, load->totals.line), NULL,
                     "the last row may be a total, because it holds the sum of the rows above: "
                     "remove it, or add " OPTION("all-rows") " to load it as a row");
}

/* Drops the unnamed columns that have no values, such as those after a trailing separator. */
static void load_drop_unnamed(struct load *load)
{
    for (size_t at = load->count; at-- > 0;) {
        struct column *column = &load->columns[at];
        const char *name = NULL;
        json_t *index = NULL;
        if (column->name[0] != '\0' || column->values > 0 || column->declared || column->key) {
            continue;
        }
        column_fini(column);
        load->count--;
        memmove(column, column + 1, (load->count - at) * sizeof *column);
        memmove(&load->twins[at], &load->twins[at + 1], load->count - at);
        for (struct load_part *part = load->parts; part < load->parts + load->parts_count; part++) {
            if (at < part->count) {
                memmove(&part->readings[at], &part->readings[at + 1], --part->count - at);
            }
        }
        /* The spellings of a name share one number, which must change only once. */
        json_object_foreach(load->found, name, index)
        {
            const json_int_t old = json_integer_value(index);
            (void)json_integer_set(index, old == (json_int_t)at  ? LOAD_COLUMNS_MAX
                                          : old > (json_int_t)at ? -old
                                                                 : old);
        }
        json_object_foreach(load->found, name, index)
        {
            const json_int_t old = json_integer_value(index);
            (void)json_integer_set(index, old < 0 ? -old - 1 : old);
        }
    }
}

static bool load_decide(struct load *load)
{
    const struct file_load *file = load->file;
    char message[COLUMN_MESSAGE_BYTES];
    for (size_t i = 0; i < load->count; i++) {
        struct column *column = &load->columns[i];
        const uint64_t place = column_decide(column, file->table.exact != 0, message);
        if (place != 0) {
            return file_fail(load, place, column->name, message);
        }
    }
    return true;
}

bool file_infer_columns(struct load *load)
{
    for (size_t part = 0; part < load->parts_count; part++) {
        if (!file_start(load, part) || !load_observe(load) || !load_settle(load) ||
            !load_check_totals(load)) {
            return false;
        }
        load_count_file(load);
    }
    load_drop_unnamed(load);
    load->file->rows = load->rows_count;
    load->decided = true;
    return load_decide(load);
}
