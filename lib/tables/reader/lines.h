/* SPDX-License-Identifier: Apache-2.0 */
/* Splits a text input into lines of bounded length. A line may end in LF, CR or CRLF. */
#ifndef READER_LINES_H
#define READER_LINES_H

#include "reader/encoding.h"
#include "reader/json_text.h"

struct line_reader {
    struct source source;
    char *data;      /* Buffered text; owned. */
    size_t len, cap; /* Length and capacity of data. */
    size_t at;       /* Offset of the first byte not yet returned. */
    uint64_t number; /* Number of the last line returned, starting at 1. */
    uint64_t bytes;  /* Bytes read so far. */
    bool ended;      /* True if the end of the input was reached. */
    bool after_cr;   /* True if the last line ended in CR, so a following LF must be skipped. */
};
enum { LINE_BYTES_MAX = 32 << 20 };

/* See source_init() for the meaning of encoding. */
void line_reader_init(struct line_reader *reader, struct reader_input input, const char *encoding);
void line_reader_fini(struct line_reader *reader);
/* Returns 1 for a line, 0 at the end of the input, or -1 with a message in *problem. The line
 * excludes its terminator and is valid until the next call. */
int line_reader_next(struct line_reader *reader, char **line, size_t *len, const char **problem);
/* Extends the line that was just returned to the end of the input. Returns an error, or NULL. */
const char *line_reader_rest(struct line_reader *reader, char **line, size_t *len);

/* Reads JSON lines. Release it with line_reader_fini(). */
struct json_lines {
    struct line_reader lines;
    uint64_t rows;
    bool nonfinite; /* True to use json_read_nonfinite(). */
    char message[JSON_MESSAGE_BYTES + 96];
};
void json_lines_init(struct json_lines *reader, struct reader_input input, const char *encoding);
/* Returns 1 with a new reference in *row, 0 at the end of the input, or -1 with a message for
 * spell_options() in *problem. Skips blank lines. The row is valid until the next call. */
int json_lines_next(struct json_lines *reader, json_t **row, const char **problem);

#endif
