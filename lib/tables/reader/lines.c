/* SPDX-License-Identifier: Apache-2.0 */
/* Reads an input of any length line by line, with a bounded line length. */
#include "reader/lines.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "reader/input_budget.h"

enum { LINES_READ_BYTES = 64 * 1024 };

void line_reader_init(struct line_reader *reader, struct reader_input input, const char *encoding)
{
    *reader = (struct line_reader){.at = 0};
    source_init(&reader->source, input, encoding);
}

void line_reader_fini(struct line_reader *reader)
{
    source_fini(&reader->source);
    budget_free(reader->data, reader->cap);
    reader->data = NULL;
    reader->cap = 0;
}

/* Frees a large, empty buffer, so that other commands can use the memory budget. */
static void lines_shrink(struct line_reader *reader)
{
    if (reader->cap > BUDGET_EXEMPT_BYTES && reader->len == 0) {
        budget_free(reader->data, reader->cap);
        reader->data = NULL;
        reader->cap = 0;
    }
}

/* Moves the unread bytes to the front of the buffer and reads more. Returns an error message, or
 * NULL on success. */
static const char *lines_fill(struct line_reader *reader)
{
    if (reader->data != NULL && reader->at > 0) {
        memmove(reader->data, reader->data + reader->at, reader->len - reader->at);
        reader->len -= reader->at;
        reader->at = 0;
        lines_shrink(reader);
    }
    if (reader->len > LINE_BYTES_MAX) {
        return "the line is longer than 32 MiB";
    }
    if (reader->cap - reader->len < LINES_READ_BYTES) {
        size_t most = LINE_BYTES_MAX + 2 * LINES_READ_BYTES;
        size_t cap = reader->cap == 0 ? 2 * LINES_READ_BYTES : reader->cap * 2;
        cap = cap < most ? cap : most;
        char *data = budget_resize(reader->data, reader->cap, cap);
        if (data == NULL) {
            return BUDGET_MESSAGE;
        }
        reader->data = data;
        reader->cap = cap;
    }
    /* Reserve one byte for the terminating zero of the last line. */
    ssize_t n =
        source_read(&reader->source, reader->data + reader->len, reader->cap - reader->len - 1);
    if (n < 0) {
        return reader->source.problem;
    }
    reader->ended = n == 0;
    reader->len += (size_t)n;
    reader->bytes += (uint64_t)n;
    return NULL;
}

/* Returns the first CR or LF in the range, or NULL. */
static char *lines_end(char *from, size_t len)
{
    char *feed = len > 0 ? memchr(from, '\n', len) : NULL;
    char *back = len > 0 ? memchr(from, '\r', feed != NULL ? (size_t)(feed - from) : len) : NULL;
    return back != NULL ? back : feed;
}

int line_reader_next(struct line_reader *reader, char **line, size_t *len, const char **problem)
{
    size_t searched = 0;
    for (;;) {
        char *from = reader->data != NULL ? reader->data + reader->at : NULL;
        size_t left = reader->len - reader->at;
        if (reader->after_cr && from != NULL && left > 0) {
            reader->after_cr = false;
            if (*from == '\n') {
                reader->at++;
                continue;
            }
        }
        char *end = from != NULL ? lines_end(from + searched, left - searched) : NULL;
        if (end == NULL && reader->ended && left > 0) {
            end = from + left;
        }
        if (end != NULL) {
            *line = from;
            *len = (size_t)(end - from);
            reader->at += *len + (end < reader->data + reader->len ? 1 : 0);
            reader->number++;
            reader->after_cr = end < from + left && *end == '\r';
            *end = '\0';
            return 1;
        }
        if (reader->ended) {
            return 0;
        }
        searched = left;
        *problem = lines_fill(reader);
        if (*problem != NULL) {
            reader->number++;
            return -1;
        }
    }
}

const char *line_reader_rest(struct line_reader *reader, char **line, size_t *len)
{
    const char *problem = NULL;
    (*line)[*len] = reader->after_cr ? '\r' : '\n';
    reader->at = (size_t)(*line - reader->data);
    while (problem == NULL && !reader->ended) {
        problem = reader->len - reader->at > LINE_BYTES_MAX
                      ? "the JSON exceeds 32 MiB: give one operation per line"
                      : lines_fill(reader);
    }
    *line = reader->data + reader->at;
    *len = reader->len - reader->at;
    reader->at = reader->len;
    return problem;
}

void json_lines_init(struct json_lines *reader, struct reader_input input, const char *encoding)
{
    reader->rows = 0;
    reader->nonfinite = false;
    line_reader_init(&reader->lines, input, encoding);
}

int json_lines_next(struct json_lines *reader, json_t **row, const char **problem)
{
    struct json_syntax_error error;
    char *line = NULL;
    size_t len = 0;
    do {
        const int got = line_reader_next(&reader->lines, &line, &len, problem);
        if (got <= 0) {
            return got;
        }
    } while (strspn(line, " \t") == len);
    *row = (reader->nonfinite ? json_read_nonfinite : json_read_shallow)(line, len, &error);
    if (*row == NULL) {
        (void)snprintf(reader->message, sizeof reader->message, "invalid JSON: %s%s", error.message,
                       reader->rows == 0
                           ? " (use " OPTION("format json") " for a multi-line array, or " OPTION(
                                 "format csv") " for a table)"
                           : "");
        *problem = reader->message;
        return -1;
    }
    if (json_is_array(*row) || json_is_deferred(*row, '[')) {
        json_decref(*row);
        *problem = "the row is an array, not an object: use " OPTION(
            "format json") " for rows in an array";
        return -1;
    }
    reader->rows++;
    return 1;
}
