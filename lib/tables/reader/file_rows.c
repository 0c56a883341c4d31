/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the rows of a CSV, JSON or JSON lines file as fields. See file_rows.h. */
#include "reader/file_rows.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <meshsync/spool.h>

/* Reading this much takes milliseconds, so a cancellation is noticed promptly. */
enum { ROWS_ALIVE_BYTES = 256 * 1024 };

static const char rows_no_memory[] = "out of memory";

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

static void rows_stop(struct file_rows *rows)
{
    csv_table_fini(&rows->table);
    item_reader_fini(&rows->items);
    line_reader_fini(&rows->lines.lines);
    byte_reader_fini(&rows->bytes);
    json_decref(rows->object);
    rows->object = NULL;
    rows->table = (struct csv_table){.count = 0};
    rows->bytes = (struct byte_reader){.cap = 0};
}

void file_rows_fini(struct file_rows *rows)
{
    rows_stop(rows);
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
        return "the file has more than 4,096 columns, which is the limit of a table: store related "
               "numbers as one vector";
    }
    rows->names[rows->count] = strdup(name);
    return rows->names[rows->count++] != NULL ? NULL : rows_no_memory;
}

static const char *rows_header(struct file_rows *rows)
{
    const struct csv_table *table = &rows->table;
    const char *problem = csv_table_begin(&rows->table, &rows->bytes, &rows->cursor.input->csv);
    const bool first = rows->count == 0;
    rows->line = table->line;
    for (size_t i = 0; problem == NULL && first && i < table->count; i++) {
        problem = rows_add(rows, table->names[i]);
    }
    if (problem != NULL) {
        return problem;
    }
    rows->header_quoted = table->csv.fields[0].quoted;
    return table->count == rows->count ? NULL : "the file changed while it was read";
}

const char *file_rows_start(struct file_rows *rows, const struct file_input *input)
{
    rows_stop(rows);
    if (rows->numbers == NULL) {
        rows->numbers = json_object();
        rows->names = calloc(FILE_COLUMNS_MAX, sizeof *rows->names);
        rows->fields = calloc(FILE_COLUMNS_MAX, sizeof *rows->fields);
        rows->texts = calloc(FILE_COLUMNS_MAX, sizeof *rows->texts);
    }
    rows->cursor = (struct file_cursor){.input = input};
    rows->line = 1;
    rows->inner_breaks = 0;
    const struct reader_input source = file_cursor_input(&rows->cursor);
    if (rows->numbers == NULL || rows->names == NULL || rows->fields == NULL ||
        rows->texts == NULL || !byte_reader_init(&rows->bytes, source, input->encoding)) {
        return rows_no_memory;
    }
    json_lines_init(&rows->lines, source, input->encoding);
    item_reader_init(&rows->items, &rows->bytes, true, input->list);
    rows->lines.nonfinite = rows->items.nonfinite = true;
    return input->format == FILE_CSV ? rows_header(rows) : NULL;
}

static int rows_next_csv(struct file_rows *rows, const char **problem)
{
    const int got = csv_table_next(&rows->table, problem);
    rows->line = rows->table.line - rows->inner_breaks;
    if (got > 0 && rows->cursor.input->sheet && rows->table.csv.multiline) {
        rows->inner_breaks += rows->bytes.line - rows->table.line - 1;
    }
    for (size_t i = 0; got > 0 && i < rows->count; i++) {
        const struct text *text = &rows->table.csv.fields[i];
        rows->fields[i] =
            (struct field){.text = text->data != NULL ? text->data : "",
                           .len = text->len,
                           .form = text->len > 0 || text->quoted ? FIELD_TEXT : FIELD_ABSENT,
                           .point = rows->cursor.input->sheet && !text->quoted,
                           .quoted = !rows->cursor.input->sheet && text->quoted};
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
    const json_t *known = json_object_get(rows->numbers, name);
    const size_t index = known != NULL ? (size_t)json_integer_value(known) : rows->count;
    const char *problem = known != NULL ? NULL : rows_add(rows, name);
    if (problem != NULL ||
        (known == NULL &&
         json_object_set_new(rows->numbers, name, json_integer((json_int_t)index)) != 0)) {
        return problem != NULL ? problem : rows_no_memory;
    }
    struct field *field = &rows->fields[index];
    struct rows_sink sink = {.text = &rows->texts[index]};
    if (json_is_null(value)) {
        *field = (struct field){.text = ""};
    } else if (json_is_text(value)) {
        *field = (struct field){json_string_value(value), json_string_length(value), FIELD_STRING,
                                false, false};
    } else {
        sink.text->len = 0;
        json_write(value, JSON_ONE_LINE, rows_sink, &sink);
        *field = (struct field){sink.text->data, sink.text->len,
                                json_is_numeric(value)                            ? FIELD_NUMBER
                                : json_is_boolean(value)                          ? FIELD_BOOL
                                : sink.text->len > 0 && sink.text->data[0] == '[' ? FIELD_ARRAY
                                                                                  : FIELD_OBJECT,
                                true, false};
    }
    return sink.failed ? rows_no_memory : NULL;
}

static int rows_next_json(struct file_rows *rows, const char **problem)
{
    const bool lines = rows->cursor.input->format == FILE_JSONL;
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
    *problem = !json_is_object(value)  ? "the row is not a JSON object"
               : rows->prepare != NULL ? rows->prepare(rows->user, &rows->object)
                                       : NULL;
    for (size_t i = 0; i < rows->count; i++) {
        rows->fields[i] = (struct field){.text = ""};
    }
    json_object_foreach(rows->object, name, value)
    {
        *problem = *problem != NULL ? *problem : rows_member(rows, name, value);
    }
    return *problem == NULL ? 1 : -1;
}

int file_rows_next(struct file_rows *rows, const char **problem)
{
    *problem = NULL;
    return rows->cursor.input->format == FILE_CSV ? rows_next_csv(rows, problem)
                                                  : rows_next_json(rows, problem);
}
