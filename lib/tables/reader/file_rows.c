/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the rows of a CSV, JSON or JSON lines file as fields. See file_rows.h. */
#include "reader/file_rows.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <meshsync/spool.h>

#include "reader/partition.h"

/* Reading this much takes milliseconds, so a cancellation is noticed promptly. */
enum { ROWS_ALIVE_BYTES = 256 * 1024 };

static const char rows_no_memory[] = "out of memory";
const char file_too_wide[] = "the file has more than 4,096 columns, which is the limit of a table: "
                             "store related numbers as one vector";

static ssize_t input_read(const struct file_input *input, void *data, size_t len, uint64_t offset)
{
    if (input->read_at != NULL) {
        return input->read_at(input->user, data, len, offset);
    }
    if (input->spool_key.len == 0) {
        return pread(input->fd, data, len, (off_t)offset);
    }
    len = len < input->spool_size - offset ? len : (size_t)(input->spool_size - offset);
    if (meshsync_spool_read(input->fd, input->spool_key, offset, data, len, NULL) != MESHSYNC_OK) {
        errno = EIO;
        return -1;
    }
    return (ssize_t)len;
}

static ssize_t cursor_read(void *self, void *data, size_t len)
{
    struct file_cursor *cursor = self;
    const struct file_input *input = cursor->input;
    ssize_t n = 0;
    if (input->alive != NULL && cursor->offset - cursor->checked_offset >= ROWS_ALIVE_BYTES) {
        cursor->checked_offset = cursor->offset;
        cursor->cancelled = !input->alive(input->user);
    }
    do {
        n = input_read(input, data, len, cursor->offset);
    } while (n < 0 && errno == EINTR);
    cursor->offset += n > 0 ? (uint64_t)n : 0;
    return cursor->cancelled ? -1 : n;
}

struct reader_input file_cursor_input(struct file_cursor *cursor)
{
    return (struct reader_input){
        .read = cursor_read, .self = cursor, .spelling = cursor->input->spelling};
}

void file_rows_fini(struct file_rows *rows)
{
    csv_table_fini(&rows->table);
    item_reader_fini(&rows->items);
    line_reader_fini(&rows->lines.lines);
    byte_reader_fini(&rows->bytes);
    json_decref(rows->object);
    json_decref(rows->partition);
    for (size_t i = 0; i < rows->count; i++) {
        free(rows->names[i]);
        text_fini(&rows->texts[i]);
    }
    free(rows->names);
    free(rows->fields);
    free(rows->texts);
    json_decref(rows->numbers);
}

static const char *rows_add(struct file_rows *rows, const char *name)
{
    if (rows->count == FILE_COLUMNS_MAX) {
        return file_too_wide;
    }
    rows->fields[rows->count] = (struct field){.text = "", .omitted = true};
    rows->names[rows->count] = strdup(name);
    const json_int_t index = (json_int_t)rows->count;
    return rows->names[rows->count++] != NULL &&
                   json_object_set_new_nocheck(rows->numbers, name, json_integer(index)) == 0
               ? NULL
               : rows_no_memory;
}

/* Gets the field of a column, which it adds if it is new. */
static const char *rows_find(struct file_rows *rows, const char *name, size_t *index)
{
    const json_t *known = json_object_get(rows->numbers, name);
    *index = known != NULL ? (size_t)json_integer_value(known) : rows->count;
    return known != NULL ? NULL : rows_add(rows, name);
}

static void rows_note_quotes(struct file_rows *rows)
{
    const struct csv_table *table = &rows->table;
    const struct notation notation = {.separator = table->csv.separator};
    const bool contrast = table->has_bare_name;
    bool idle = false;
    for (size_t i = 0; i < table->count; i++) {
        const struct text *name = &table->csv.fields[i];
        const struct field field = {name->data, name->len, FIELD_TEXT, .quoted = name->quoted};
        idle |= name->quoted && (name->len == 0 || field_has_optional_quotes(&field, &notation));
    }
    rows->header_quoted = idle && !contrast;
    rows->header_marked = idle;
    for (size_t i = 0; contrast && !rows->cursor.input->sheet && i < table->count; i++) {
        const struct text *name = &table->csv.fields[i];
        rows->stated[i] = name->quoted && name_is_plain(name->data, name->len, notation.separator);
    }
}

static const char *rows_header(struct file_rows *rows)
{
    const struct csv_table *table = &rows->table;
    rows->csv = rows->cursor.input->csv;
    rows->csv.key = NULL;
    for (size_t i = rows->key_count; i-- > 0;) {
        const bool in_file = json_object_get(rows->partition, rows->key[i]) == NULL;
        rows->csv.key = in_file ? rows->key[i] : rows->csv.key;
    }
    rows->csv.keyless = rows->csv.key == NULL;
    const char *problem = csv_table_begin(&rows->table, &rows->bytes, &rows->csv);
    rows->line = table->line;
    for (size_t i = 0; problem == NULL && i < table->count; i++) {
        problem = rows_add(rows, table->names[i]);
    }
    if (problem == NULL) {
        rows_note_quotes(rows);
    }
    return problem;
}

/* Many programs write JSON lines to a file named .json. Its first line is then a whole object,
 * which has the key or is followed by another. */
static const char *rows_detect_lines(struct file_rows *rows, const struct file_input *input)
{
    struct file_cursor cursor = {.input = input};
    struct json_lines probe;
    const char *problem = NULL;
    const char *name = NULL;
    json_t *values[2] = {NULL, NULL};
    json_t *member = NULL;
    bool has_rows = false;
    json_lines_init(&probe, file_cursor_input(&cursor), input->encoding);
    probe.nonfinite = true;
    const bool whole = json_lines_next(&probe, &values[0], &problem) > 0;
    const bool several = whole && json_lines_next(&probe, &values[1], &problem) != 0;
    const bool has_key = rows->key_count > 0 && json_object_get(values[0], rows->key[0]) != NULL;
    json_object_foreach(values[0], name, member)
    {
        has_rows = has_rows || json_is_object(json_array_get(member, 0));
    }
    json_decref(values[0]);
    json_decref(values[1]);
    line_reader_fini(&probe.lines);
    rows->by_line = several || has_key;
    rows->cursor.offset = rows->by_line ? 0 : rows->cursor.offset;
    rows->cursor.checked_offset = rows->cursor.offset;
    return has_key && has_rows && !several
               ? "the object may be a row, or hold the rows: add " OPTION(
                     "format jsonl") " or " OPTION("list NAME")
               : NULL;
}

const char *file_rows_start(struct file_rows *rows, const struct file_input *input)
{
    rows->numbers = json_object();
    rows->names = calloc(FILE_COLUMNS_MAX, sizeof *rows->names);
    rows->fields = calloc(FILE_COLUMNS_MAX, sizeof *rows->fields);
    rows->texts = calloc(FILE_COLUMNS_MAX, sizeof *rows->texts);
    rows->cursor = (struct file_cursor){.input = input};
    rows->line = 1;
    const struct reader_input source = file_cursor_input(&rows->cursor);
    if (rows->numbers == NULL || rows->names == NULL || rows->fields == NULL ||
        rows->texts == NULL || !byte_reader_init(&rows->bytes, source, input->encoding)) {
        return rows_no_memory;
    }
    json_lines_init(&rows->lines, source, input->encoding);
    item_reader_init(&rows->items, &rows->bytes, true, input->list);
    rows->lines.nonfinite = rows->items.nonfinite = true;
    const char *problem = partition_read(input->partition, &rows->partition);
    rows->by_line = input->format == FILE_JSONL;
    if (problem == NULL && input->format == FILE_JSON && input->list == NULL &&
        byte_peek(&rows->bytes) == '{') {
        return rows_detect_lines(rows, input);
    }
    return problem == NULL && input->format == FILE_CSV ? rows_header(rows) : problem;
}

static int rows_next_csv(struct file_rows *rows, const char **problem)
{
    const int got = csv_table_next(&rows->table, problem);
    rows->line = rows->table.line - rows->inner_breaks;
    if (got > 0 && rows->cursor.input->sheet && rows->table.csv.multiline) {
        rows->inner_breaks += rows->bytes.line - rows->table.line - 1;
    }
    for (size_t i = rows->table.count; i < rows->count; i++) {
        rows->fields[i] = (struct field){.text = "", .omitted = true};
    }
    for (size_t i = 0; got > 0 && i < rows->table.count; i++) {
        const struct text *text = &rows->table.csv.fields[i];
        rows->fields[i] =
            (struct field){.text = text->data != NULL ? text->data : "",
                           .len = text->len,
                           .form = text->len > 0 || text->quoted ? FIELD_TEXT : FIELD_ABSENT,
                           .point = rows->cursor.input->sheet && !text->quoted,
                           .quoted = !rows->cursor.input->sheet && text->quoted,
                           .stated = rows->stated[i]};
    }
    return got;
}

struct rows_sink {
    struct text *text;
    bool failed;
};

static void rows_sink(void *user, const void *data, size_t len)
{
    struct rows_sink *sink = user;
    sink->failed = sink->failed || !text_append(sink->text, data, len);
}

static const char *rows_member(struct file_rows *rows, const char *name, const json_t *value)
{
    size_t index = 0;
    const char *problem = rows_find(rows, name, &index);
    if (problem != NULL) {
        return problem;
    }
    struct field *field = &rows->fields[index];
    struct rows_sink sink = {.text = &rows->texts[index]};
    if (json_is_null(value)) {
        *field = (struct field){.text = ""};
    } else if (json_is_text(value)) {
        *field = (struct field){.text = json_string_value(value),
                                .len = json_string_length(value),
                                .form = FIELD_STRING};
    } else {
        sink.text->len = 0;
        json_write(value, JSON_ONE_LINE, rows_sink, &sink);
        *field =
            (struct field){.text = sink.text->data,
                           .len = sink.text->len,
                           .form = json_is_numeric(value)                            ? FIELD_NUMBER
                                   : json_is_boolean(value)                          ? FIELD_BOOL
                                   : sink.text->len > 0 && sink.text->data[0] == '[' ? FIELD_ARRAY
                                                                                     : FIELD_OBJECT,
                           .point = true};
    }
    return sink.failed ? rows_no_memory : NULL;
}

static int rows_next_json(struct file_rows *rows, const char **problem)
{
    const bool lines = rows->by_line;
    const char *name = NULL;
    json_t *value = NULL;
    json_decref(rows->object);
    rows->object = NULL;
    const int got = lines ? json_lines_next(&rows->lines, &value, problem)
                          : item_reader_next(&rows->items, &value, problem);
    rows->line = lines ? rows->lines.lines.number : rows->items.line;
    if (got <= 0) {
        return got;
    }
    rows->object = value;
    json_t *types = json_object_get(value, FIELD_TYPES_NAME);
    if (json_is_object(types)) {
        json_decref(rows->items.types);
        rows->items.types = json_incref(types);
        (void)json_object_del(value, FIELD_TYPES_NAME);
    }
    *problem = !json_is_object(value)  ? "the row is not a JSON object"
               : rows->prepare != NULL ? rows->prepare(rows->user, &rows->object)
                                       : NULL;
    for (size_t i = 0; i < rows->count; i++) {
        rows->fields[i] = (struct field){.text = "", .omitted = true};
    }
    json_object_foreach(rows->object, name, value)
    {
        *problem = *problem != NULL ? *problem : rows_member(rows, name, value);
    }
    return *problem == NULL ? 1 : -1;
}

/* Returns true if a file repeats the value of its folder, perhaps as 1.0 for 1. */
static bool rows_agree(const struct field *own, const struct field *folder)
{
    meshsync_cell one, other;
    const bool truth =
        cell_is(own->text, own->len, "true") || cell_is(own->text, own->len, "false");
    return strcmp(own->text, folder->text) == 0 ||
           (truth && cell_is(folder->text, folder->len, own->text)) ||
           (scalar_parse(own->text, MESHSYNC_KIND_I8, &one) &&
            scalar_parse(folder->text, MESHSYNC_KIND_I8, &other) && one.integer == other.integer);
}

static const char *rows_add_folder(struct file_rows *rows, const char *name, const json_t *value)
{
    char shown[3][CELL_SHOWN_BYTES];
    size_t index = 0;
    const char *problem = rows_find(rows, name, &index);
    const struct field folder = {.text = json_is_string(value) ? json_string_value(value) : "",
                                 .len = json_string_length(value),
                                 .form = json_string_length(value) > 0 ? FIELD_TEXT : FIELD_ABSENT,
                                 .point = true,
                                 .folder = true};
    if (problem != NULL) {
        return problem;
    }
    struct field *own = &rows->fields[index];
    if (own->omitted) {
        *own = folder;
    } else if (!rows_agree(own, &folder)) {
        (void)snprintf(rows->message, sizeof rows->message,
                       "column '%s' holds '%s', but the file's folder says '%s': rename the "
                       "folder, or load that folder alone",
                       cell_show(name, strlen(name), shown[0]),
                       cell_show(own->text, own->len, shown[1]),
                       cell_show(folder.text, folder.len, shown[2]));
        return rows->message;
    }
    return NULL;
}

int file_rows_next(struct file_rows *rows, const char **problem)
{
    const char *name = NULL;
    json_t *value = NULL;
    *problem = NULL;
    const int got = rows->cursor.input->format == FILE_CSV ? rows_next_csv(rows, problem)
                                                           : rows_next_json(rows, problem);
    json_object_foreach(rows->partition, name, value)
    {
        *problem = got <= 0 || *problem != NULL ? *problem : rows_add_folder(rows, name, value);
    }
    return *problem == NULL ? got : -1;
}
