/* SPDX-License-Identifier: Apache-2.0 */
/* Reads CSV records. The reader accepts RFC 4180 and common deviations from it. libcsv would
 * replace only about a hundred of these lines, at the price of another dependency. */
#include <stdlib.h>
#include <string.h>

#include "reader/input_budget.h"
#include "reader/records.h"

const char csv_too_wide[] = "the record has more than 524,288 fields, which is the limit";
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
    budget_free(reader->fields, reader->fields_cap * sizeof *reader->fields);
    reader->fields = NULL;
}

/* Appends an empty field to the record and returns it, or NULL if out of memory. */
static struct text *csv_field(struct csv_reader *reader)
{
    if (reader->fields_count == reader->fields_cap) {
        size_t cap = reader->fields_cap == 0 ? 16 : reader->fields_cap * 2;
        struct text *fields = budget_resize(reader->fields, reader->fields_cap * sizeof *fields,
                                            cap * sizeof *fields);
        if (fields == NULL) {
            return NULL;
        }
        memset(fields + reader->fields_cap, 0, (cap - reader->fields_cap) * sizeof *fields);
        reader->fields = fields;
        reader->fields_cap = cap;
    }
    struct text *field = &reader->fields[reader->fields_count++];
    field->len = 0;
    field->quoted = false;
    if (field->data != NULL) {
        field->data[0] = '\0';
    }
    return field;
}

static bool csv_at_end(const struct csv_reader *reader, int byte)
{
    return byte == (uint8_t)reader->separator || byte == '\n' || byte == '\r' || byte == BYTES_END;
}

/* Appends the rest of the current field to `field`, treating quotes as ordinary characters. */
static const char *csv_rest(struct csv_reader *reader, struct text *field)
{
    struct byte_reader *in = reader->in;
    while (!csv_at_end(reader, byte_peek(in))) {
        const uint8_t *run = in->chunk + in->at;
        size_t len = 1;
        while (in->at + len < in->len && !csv_at_end(reader, run[len])) {
            len++;
        }
        if (!text_append(field, run, len)) {
            return csv_too_long;
        }
        in->at += len; /* The run has no line break, so the line number stays the same. */
        in->bytes += len;
        in->last = run[len - 1];
    }
    return NULL;
}

/* Appends quoted text to `field` verbatim, including both quotes. Sets *plain to false if the text
 * contains a separator or line break. */
static const char *csv_quoted(struct csv_reader *reader, struct text *field, bool *plain)
{
    bool open = false;
    do {
        const int byte = byte_take(reader->in);
        if (byte == BYTES_END) {
            return "the file ends inside a quoted field; if quotes are ordinary text, add " OPTION(
                "quote none");
        }
        if (!text_push(field, (char)byte)) {
            return csv_too_long;
        }
        open = open != (byte == '"');
        reader->multiline = reader->multiline || byte == '\n' || byte == '\r';
        *plain = *plain && !csv_at_end(reader, byte);
    } while (open || byte_peek(reader->in) == '"');
    return NULL;
}

/* Keeps only the text between the quotes at offsets `opening` and `closing`, and replaces each
 * doubled quote with a single one. */
static void csv_unquote(struct text *field, size_t opening, size_t closing)
{
    field->len = 0;
    field->quoted = true;
    for (size_t i = opening + 1; i < closing; i++) {
        field->data[field->len++] = field->data[i];
        i += field->data[i] == '"' ? 1 : 0;
    }
    field->data[field->len] = '\0';
}

static const char *csv_read_field(struct csv_reader *reader, struct text *field)
{
    while (byte_peek(reader->in) == ' ' && reader->separator != ' ') {
        if (!text_push(field, (char)byte_take(reader->in))) {
            return csv_too_long;
        }
    }
    if (reader->literal || byte_peek(reader->in) != '"') {
        return csv_rest(reader, field);
    }
    const size_t opening = field->len;
    bool plain = true;
    const char *problem = csv_quoted(reader, field, &plain);
    const size_t end = field->len;
    problem = problem != NULL ? problem : csv_rest(reader, field);
    if (problem != NULL) {
        return problem;
    }
    if (end + strspn(field->data + end, " ") == field->len) {
        csv_unquote(field, opening, end - 1);
        return NULL;
    }
    /* Accept an unquoted field that starts with a quoted word, as in: "Big" screen. Reject the
     * field if it also ends with a quote, because its quoting may be broken. Tab-separated files
     * are exempt from this check, because they rarely use quoting. */
    return plain && (reader->separator == '\t' || field->data[field->len - 1] != '"')
               ? NULL
               : "text follows a closing quote; write a quote inside a quoted field as \"\", or "
                 "add " OPTION("quote none") " if quotes are ordinary text";
}

static int csv_record(struct csv_reader *reader, const char **problem)
{
    reader->fields_count = 0;
    reader->multiline = false;
    for (;;) {
        if (reader->fields_count == CSV_FIELDS_MAX) {
            *problem = csv_too_wide;
            return -1;
        }
        struct text *field = csv_field(reader);
        if (field == NULL) {
            *problem = BUDGET_MESSAGE;
            return -1;
        }
        if (reader->spaced && reader->fields_count > 1 && byte_peek(reader->in) == ' ') {
            (void)byte_take(reader->in);
        }
        *problem = csv_read_field(reader, field);
        if (*problem == NULL && byte_peek(reader->in) == BYTES_END) {
            *problem = byte_error(reader->in);
            return *problem == NULL ? 1 : -1;
        }
        if (*problem != NULL) {
            *problem = byte_error(reader->in) != NULL ? byte_error(reader->in) : *problem;
            return -1;
        }
        if (byte_peek(reader->in) != (uint8_t)reader->separator) {
            byte_skip_line(reader->in);
            return 1;
        }
        (void)byte_take(reader->in);
    }
}

bool csv_at_comment(const struct csv_reader *reader)
{
    for (size_t i = 0; reader->comments != NULL && reader->comments[i] != NULL; i++) {
        if (byte_starts(reader->in, reader->comments[i])) {
            return true;
        }
    }
    return false;
}

int csv_reader_next(struct csv_reader *reader, const char **problem)
{
    *problem = NULL;
    while (byte_peek(reader->in) == '\n' || byte_peek(reader->in) == '\r' ||
           csv_at_comment(reader)) {
        byte_skip_line(reader->in);
    }
    reader->line = reader->in->line;
    if (byte_peek(reader->in) != BYTES_END) {
        return csv_record(reader, problem);
    }
    *problem = byte_error(reader->in);
    return *problem == NULL ? 0 : -1;
}

bool csv_blank(const struct csv_reader *reader, size_t from)
{
    for (size_t i = from; i < reader->fields_count; i++) {
        if (reader->fields[i].len > 0 &&
            !cell_is(reader->fields[i].data, reader->fields[i].len, "")) {
            return false;
        }
    }
    return true;
}

bool csv_pad(struct csv_reader *reader, size_t count)
{
    while (reader->fields_count < count) {
        if (csv_field(reader) == NULL) {
            return false;
        }
    }
    return true;
}
