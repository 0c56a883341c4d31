/* SPDX-License-Identifier: Apache-2.0 */
/* Comma-separated values as RFC 4180 has them, and as others write them. */
#include <stdlib.h>
#include <string.h>

#include "inputs.h"

static const char csv_too_long[] = "the field is longer than 32 MiB, or memory ran out";

void csv_reader_init(struct csv_reader *reader, struct byte_reader *in, char separator)
{
    *reader = (struct csv_reader){.in = in, .separator = separator};
}

void csv_reader_fini(struct csv_reader *reader)
{
    for (size_t i = 0; i < reader->fields_cap; i++) {
        text_fini(&reader->fields[i]);
    }
    free(reader->fields);
    reader->fields = NULL;
}

/* The next field of the record, empty; NULL: no memory, or too many. */
static struct text *csv_field(struct csv_reader *reader)
{
    if (reader->fields_count == reader->fields_cap) {
        size_t cap = reader->fields_cap == 0 ? 16 : reader->fields_cap * 2;
        struct text *fields =
            cap <= CSV_FIELDS_MAX ? realloc(reader->fields, cap * sizeof *fields) : NULL;
        if (fields == NULL) {
            return NULL;
        }
        memset(fields + reader->fields_cap, 0, (cap - reader->fields_cap) * sizeof *fields);
        reader->fields = fields;
        reader->fields_cap = cap;
    }
    struct text *field = &reader->fields[reader->fields_count++];
    field->len = 0;
    if (field->data != NULL) {
        field->data[0] = '\0';
    }
    return field;
}

static bool csv_at_end(const struct csv_reader *reader, int byte)
{
    return byte == (uint8_t)reader->separator || byte == '\n' || byte == '\r' || byte == BYTES_END;
}

/* After the opening quote, up to and with the closing one and spaces behind it. */
static const char *csv_quoted(struct csv_reader *reader, struct text *field)
{
    for (;;) {
        int byte = byte_take(reader->in);
        if (byte == BYTES_END) {
            return "the file ends inside a quoted field";
        }
        if (byte == '"' && byte_peek(reader->in) != '"') {
            while (byte_peek(reader->in) == ' ' && reader->separator != ' ') {
                (void)byte_take(reader->in);
            }
            return csv_at_end(reader, byte_peek(reader->in)) ? NULL
                                                             : "something follows a closing quote";
        }
        if (byte == '"') {
            (void)byte_take(reader->in);
        }
        if (!text_push(field, (char)byte)) {
            return csv_too_long;
        }
    }
}

static const char *csv_bare(struct csv_reader *reader, struct text *field)
{
    while (!csv_at_end(reader, byte_peek(reader->in))) {
        int byte = byte_take(reader->in);
        if (byte == '"' && field->len > 0 && strspn(field->data, " ") == field->len) {
            field->len = 0; /* Only spaces stand before the quote. */
            field->data[0] = '\0';
            return csv_quoted(reader, field);
        }
        if (byte == '"') {
            return "there is a quote inside a field that does not begin with one";
        }
        if (!text_push(field, (char)byte)) {
            return csv_too_long;
        }
    }
    return NULL;
}

/* Takes a line end of any kind. */
static void csv_line_end(struct csv_reader *reader)
{
    if (byte_take(reader->in) == '\r' && byte_peek(reader->in) == '\n') {
        (void)byte_take(reader->in);
    }
}

static int csv_record(struct csv_reader *reader, const char **wrong)
{
    reader->fields_count = 0;
    for (;;) {
        struct text *field = csv_field(reader);
        if (field == NULL) {
            *wrong = "the record has more than 4,096 fields, or memory ran out";
            return -1;
        }
        if (reader->spaced && reader->fields_count > 1 && byte_peek(reader->in) == ' ') {
            (void)byte_take(reader->in);
        }
        if (byte_peek(reader->in) == '"') {
            (void)byte_take(reader->in);
            *wrong = csv_quoted(reader, field);
        } else {
            *wrong = csv_bare(reader, field);
        }
        if (*wrong == NULL && byte_peek(reader->in) == BYTES_END) {
            *wrong = byte_wrong(reader->in);
            return *wrong == NULL ? 1 : -1;
        }
        if (*wrong != NULL) {
            *wrong = byte_wrong(reader->in) != NULL ? byte_wrong(reader->in) : *wrong;
            return -1;
        }
        if (byte_peek(reader->in) != (uint8_t)reader->separator) {
            csv_line_end(reader);
            return 1;
        }
        (void)byte_take(reader->in);
    }
}

int csv_reader_next(struct csv_reader *reader, const char **wrong)
{
    *wrong = NULL;
    while (byte_peek(reader->in) == '\n' || byte_peek(reader->in) == '\r') {
        (void)byte_take(reader->in);
    }
    reader->line = reader->in->line;
    if (byte_peek(reader->in) != BYTES_END) {
        return csv_record(reader, wrong);
    }
    *wrong = byte_wrong(reader->in);
    return *wrong == NULL ? 0 : -1;
}

void csv_write_field(struct io *io, const char *data, size_t len, char separator)
{
    bool quoted = len == 0 || data[0] == ' ' || data[len - 1] == ' ';
    for (size_t i = 0; i < len && !quoted; i++) {
        quoted = data[i] == separator || data[i] == '"' || data[i] == '\n' || data[i] == '\r';
    }
    if (!quoted) {
        io_out(io, data, len);
        return;
    }
    io_text(io, "\"");
    size_t from = 0;
    for (size_t i = 0; i < len; i++) {
        if (data[i] == '"') {
            io_out(io, data + from, i + 1 - from);
            from = i; /* The quote is written again. */
        }
    }
    io_out(io, data + from, len - from);
    io_text(io, "\"");
}
