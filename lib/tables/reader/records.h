/* SPDX-License-Identifier: Apache-2.0 */
/* Streaming readers for the formats that can be imported. The readers handle
 * inputs of any length, one row at a time. */
#ifndef READER_RECORDS_H
#define READER_RECORDS_H

#include "reader/cells.h"
#include "reader/encoding.h"
#include "reader/json_text.h"

/* Reads decoded text byte by byte and tracks the line number. */
struct byte_reader {
    struct source source;
    uint8_t *chunk;      /* Owned. */
    size_t len, at, cap; /* Length, read offset and capacity of chunk. */
    uint64_t bytes;      /* Number of bytes consumed. */
    uint64_t line;       /* Line of the next byte, starting at 1. */
    int last;            /* The last byte consumed. */
    bool ended;
};
enum { BYTES_END = -1, BYTES_CHUNK = 64 * 1024 };
/* See source_init() for the meaning of encoding. Returns false if out of memory. */
bool byte_reader_init(struct byte_reader *reader, struct reader_input input, const char *encoding);
void byte_reader_fini(struct byte_reader *reader);
/* Returns the next byte without consuming it, or BYTES_END. */
int byte_peek(struct byte_reader *reader);
int byte_take(struct byte_reader *reader);
/* Returns the error that ended the input early. Returns NULL if there was no error, or if bytes
 * before the error remain unread. */
const char *byte_error(const struct byte_reader *reader);
/* Reads ahead until about `want` bytes are buffered or the input ends, without consuming any.
 * Returns false if out of memory. */
bool byte_buffer(struct byte_reader *reader, size_t want);
/* Returns a second reader over the buffered bytes, for lookahead. It owns nothing, and is valid
 * until the next call on the original reader. */
struct byte_reader byte_ahead(const struct byte_reader *reader);
/* Returns true if the next bytes equal text, without consuming them. */
bool byte_starts(struct byte_reader *reader, const char *text);
/* Consumes the rest of the line, including its LF, CR or CRLF. */
void byte_skip_line(struct byte_reader *reader);

/* A growable string. */
struct text {
    char *data; /* Owned; zero-terminated when not NULL. */
    size_t len, cap;
    bool quoted; /* True for a CSV field that was in quotes. */
};
enum { TEXT_BYTES_MAX = 32 << 20 };
/* Returns false if out of memory or if the string would exceed TEXT_BYTES_MAX. */
bool text_push(struct text *text, char byte);
bool text_append(struct text *text, const void *data, size_t len);
void text_fini(struct text *text);

/* CSV reader (csv.c). Beyond RFC 4180, it accepts other separators and line endings, spaces around
 * quotes, and quotes in unquoted fields. */
struct csv_reader {
    struct byte_reader *in;
    char separator;
    bool spaced;                 /* True if a space that follows a separator is skipped. */
    bool literal;                /* True if quotes are ordinary characters. */
    const char *const *comments; /* Lines that start with one of these prefixes are skipped. The
                                    array is NULL-terminated, and may itself be NULL. */
    struct text *fields;         /* Owned. The first fields_count entries are the current record. */
    size_t fields_count, fields_cap;
    uint64_t line;  /* First line of the current record. */
    bool multiline; /* True if a quoted field of the current record contains a line break. */
};
/* Maximum number of fields in a record. More would not fit in a value of MESHSYNC_VALUE_BYTES_MAX
 * bytes. */
enum { CSV_FIELDS_MAX = 512 * 1024, CSV_COLUMNS_BYTES = 256 };
/* The error message for a record that exceeds CSV_FIELDS_MAX. Callers may compare it by address. */
extern const char csv_too_wide[];
void csv_reader_init(struct csv_reader *reader, struct byte_reader *in, char separator);
void csv_reader_fini(struct csv_reader *reader);
/* Returns 1 for a record, 0 at the end of the input, or -1 with a message in *problem. Skips empty
 * lines and comments. */
int csv_reader_next(struct csv_reader *reader, const char **problem);
/* Returns true if the next line starts with one of reader->comments. */
bool csv_at_comment(const struct csv_reader *reader);
/* Returns true if all fields from index `from` onward are blank. */
bool csv_blank(const struct csv_reader *reader, size_t from);
/* Appends empty fields until the record has `count` fields. Returns false if out of memory. */
bool csv_pad(struct csv_reader *reader, size_t count);
/* Replaces a formula that only spells a text, such as ="007", with that text (formula.c). Any other
 * field is left unchanged. */
void sheet_read_field(struct text *field);

/* Input for the detection of the header and separator (csv_layout.c). */
struct csv_wanted {
    const char *names[2];        /* Required column names; the second may be NULL. */
    const char *const *comments; /* See struct csv_reader. */
    char separator;              /* The separator to use, or 0 to detect it. */
    bool tabs;                   /* True if the file name suggests tabs rather than commas. */
    bool literal;                /* See struct csv_reader. */
    bool pinned;                 /* If true, the first record is taken as the header, provided that
                                    it contains the required column names. */
};
enum csv_header {
    CSV_HEADER_FOUND,     /* The header was found. */
    CSV_HEADER_MISSING,   /* No header was found. The `line` and `columns` fields describe the most
                             likely candidate. */
    CSV_HEADER_AMBIGUOUS, /* The record at `line` has the required column names, but could be a data
                             row under a header at `other_line`. */
    CSV_HEADER_CONTESTED, /* The record at `line` has the required column names, but could be a
                             title above a header at `other_line`. */
    CSV_HEADER_TOO_WIDE,  /* The most likely header, at `line`, exceeds CSV_FIELDS_MAX. */
    CSV_HEADER_TOO_FAR,   /* No header was found within CSV_TITLES_BYTES_MAX. */
    CSV_HEADER_COMMENTED, /* Only the record at `line` has the required column names, and --comment
                             skips it. */
    CSV_HEADER_NO_MEMORY
};
struct csv_layout {
    enum csv_header header;
    char separator;
    bool spaced;                     /* See struct csv_reader. */
    const char *mark;                /* That of a comment above the header, or NULL. */
    uint64_t line, other_line;       /* Line numbers of the header and of a competing candidate; see
                                        enum csv_header. */
    uint64_t above;                  /* Number of lines above the header, excluding empty lines and
                                        --comment lines. */
    char columns[CSV_COLUMNS_BYTES]; /* Column names for an error message. */
};
/* Maximum number of bytes that are searched for the header. Lines skipped by --skip-lines do not
 * count. */
enum { CSV_TITLES_BYTES_MAX = 16 << 20 };
/* Detects the header and separator by looking ahead, without consuming input. */
struct csv_layout csv_layout_find(struct byte_reader *in, const struct csv_wanted *wanted);
/* Returns the comment marker, such as "#", at the start of the text, or NULL if there is none. */
const char *csv_comment_mark(const char *text, size_t len);
/* Returns the index of the named column, or -1. An exact match is preferred; otherwise case and
 * surrounding spaces are ignored. */
int csv_column(const struct text *names, size_t count, const char *name);

/* Position of the streaming JSON reader (json_items.c), which yields the elements of a large array
 * or the members of a large object. */
enum item_place {
    ITEMS_START,
    ITEMS_ARRAY,
    ITEMS_OBJECT,
    ITEMS_INNER_ARRAY,
    ITEMS_SKIPPED, /* Inside a nested array that is being skipped. */
    ITEMS_DONE
};
struct item_reader {
    struct byte_reader *in;
    struct text text; /* Text of the current item. */
    const char *list; /* Name of the object member whose array holds the items. If NULL, the only
                         array of objects is used. */
    bool inner;       /* True if the items are in an array within the top-level object. */
    bool first;       /* True if no item of the current array or object has been read yet. */
    bool list_found;  /* True if the array that holds the items was found. */
    bool nonfinite;   /* True to use json_read_nonfinite(). */
    json_t *columns;  /* Owned. The names for rows that are arrays, from the member "columns". */
    json_t *types;    /* Owned. The types that the input has stated for its columns, or NULL. */
    size_t lists_count;
    char lists[CSV_COLUMNS_BYTES]; /* Names of the arrays of objects, for an error message. */
    enum item_place place;
    uint64_t line;                         /* First line of the current item. */
    char message[CSV_COLUMNS_BYTES + 128]; /* Buffer for error messages. */
};
/* If `inner` is true, the reader looks inside a top-level object for an array of rows. `list` is
 * the name of that array, or NULL. Passing a name has the effect of setting `inner` to true. */
void item_reader_init(struct item_reader *reader, struct byte_reader *in, bool inner,
                      const char *list);
void item_reader_fini(struct item_reader *reader);
/* Returns 1 with a new reference in *item, 0 at the end of the input, or -1 with a message in
 * *problem. A member of an object is returned as {"key","value"}. In an inner array that follows
 * the member "columns", an array is returned as an object with those names. */
int item_reader_next(struct item_reader *reader, json_t **item, const char **problem);

#endif
