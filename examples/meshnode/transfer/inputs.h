/* SPDX-License-Identifier: Apache-2.0 */
/* Readers of the formats that import knows: one row at a time, of inputs of any length. */
#ifndef MESHNODE_TRANSFER_INPUTS_H
#define MESHNODE_TRANSFER_INPUTS_H

#include "transfer/cells.h"
#include "transfer/encoding.h"
#include "values/values.h"

/* Bytes of a text, one by one, with the number of the line. */
struct byte_reader {
    struct source source;
    uint8_t *chunk;      /* Owned. */
    size_t len, at, cap; /* Of chunk. */
    uint64_t bytes;      /* Given so far. */
    uint64_t line;       /* Of the next byte, from 1. */
    int last;            /* The byte that was given last. */
    bool ended;
};
enum { BYTES_END = -1, BYTES_CHUNK = 64 * 1024 };
/* encoding: as for source_init(). False: no memory. */
bool byte_reader_init(struct byte_reader *reader, struct io *io, const char *encoding);
void byte_reader_fini(struct byte_reader *reader);
/* The next byte without taking it, or BYTES_END. */
int byte_peek(struct byte_reader *reader);
int byte_take(struct byte_reader *reader);
/* Where nothing more comes: why the text ended too early; NULL: it did not, or more comes. */
const char *byte_wrong(const struct byte_reader *reader);
/* Reads ahead until about want bytes are buffered or the input ends; nothing is taken. False: no
 * memory. */
bool byte_buffer(struct byte_reader *reader, size_t want);
/* A reader of the buffered bytes. It is valid until the next call on this one, and owns nothing. */
struct byte_reader byte_ahead(const struct byte_reader *reader);
/* Do the next bytes equal text? Nothing is taken. */
bool byte_starts(struct byte_reader *reader, const char *text);
/* Takes the rest of the line and its ending, of any kind. */
void byte_skip_line(struct byte_reader *reader);

/* A text that grows. */
struct text {
    char *data; /* Owned; zero-terminated when not NULL. */
    size_t len, cap;
};
enum { TEXT_BYTES_MAX = 32 << 20 };
/* False: no memory, or longer than TEXT_BYTES_MAX. */
bool text_push(struct text *text, char byte);
void text_fini(struct text *text);

/* csv.c: RFC 4180, also with other separators and line ends, spaces around quotes, and quotes in
 * unquoted fields. */
struct csv_reader {
    struct byte_reader *in;
    char separator;
    bool spaced;                 /* A space after each separator belongs to it. */
    bool literal;                /* Quotes are ordinary characters. */
    const char *const *comments; /* Prefixes of lines to skip, ended by NULL; or NULL. */
    struct text *fields; /* Owned, fields_cap of them; the first fields_count are of this record. */
    size_t fields_count, fields_cap;
    uint64_t line;  /* On which the record begins. */
    bool multiline; /* A quoted field of the record has a line break. */
};
/* A value of MESHSYNC_VALUE_BYTES_MAX cannot hold more columns than this. */
enum { CSV_FIELDS_MAX = 512 * 1024, CSV_COLUMNS_BYTES = 256 };
/* The error for a record with more fields; it can be compared by address. */
extern const char csv_too_wide[];
void csv_reader_init(struct csv_reader *reader, struct byte_reader *in, char separator);
void csv_reader_fini(struct csv_reader *reader);
/* 1: a record; 0: the end; -1: wrong says why. Empty lines and comments are skipped. */
int csv_reader_next(struct csv_reader *reader, const char **wrong);
/* Is the next line one of reader->comments? */
bool csv_at_comment(const struct csv_reader *reader);
/* Fields from this one on have nothing but spaces in them. */
bool csv_blank(const struct csv_reader *reader, size_t from);
/* Appends empty fields until the record has count of them. False: no memory. */
bool csv_pad(struct csv_reader *reader, size_t count);
/* Writes one field in quotes. */
void csv_write_quoted(struct io *io, const char *data, size_t len);
/* Writes one field, quoted where it must be between such separators. */
void csv_write_field(struct io *io, const char *data, size_t len, char separator);

/* spreadsheet.c: fields of a table that spreadsheets open. */
/* Would a spreadsheet take the text for a formula, and run it? */
bool sheet_runs(const char *text, size_t len);
/* The row that is being written. */
struct sheet_row {
    char separator;
    bool first;   /* The next field is the first of its line. */
    bool formula; /* The first field was written as a formula. */
};
/* Writes valid UTF-8 so that a spreadsheet shows this text, and runs no part of it on whichever
 * character it splits. False: it is too long for that, and nothing was written. */
bool sheet_write_field(struct io *io, struct sheet_row *row, const char *text, size_t len);
/* Takes the text out of a field that was written so; any other stays. */
void sheet_read_field(struct text *field);

/* csv_layout.c: where the header of a table is, and what separates its fields. */
struct csv_wanted {
    const char *names[2];        /* Columns that the header has; the second may be NULL. */
    const char *const *comments; /* As in struct csv_reader. */
    char separator;              /* The only one to try, or 0. */
    bool tabs;                   /* The name of the file suggests tabs rather than commas. */
    bool literal;                /* As in struct csv_reader. */
    bool pinned;                 /* The first record is the header if it has the names. */
};
enum csv_header {
    CSV_HEADER_FOUND,     /* other_line, unless 0, is a row that resembles a header. */
    CSV_HEADER_MISSING,   /* line and columns describe the likeliest header. */
    CSV_HEADER_AMBIGUOUS, /* line has the names, but may be a row below the header at other_line. */
    CSV_HEADER_CONTESTED, /* line has the names, but may be a title above a header at other_line. */
    CSV_HEADER_TOO_WIDE,  /* The likeliest header, at line, exceeds CSV_FIELDS_MAX. */
    CSV_HEADER_TOO_FAR,   /* There is none within CSV_TITLES_BYTES_MAX. */
    CSV_HEADER_COMMENTED, /* Only line has the names, and it is one of the comments. */
    CSV_HEADER_NO_MEMORY
};
struct csv_layout {
    enum csv_header header;
    char separator;
    bool spaced;               /* As in struct csv_reader. */
    bool commented;            /* A line above the header looks like a comment. */
    uint64_t line, other_line; /* On which the records begin. */
    uint64_t above;            /* Titles above the header; empty lines and comments do not count. */
    char columns[CSV_COLUMNS_BYTES]; /* For a message. */
};
/* How far the header is searched for; --skip-lines has no limit. */
enum { CSV_TITLES_BYTES_MAX = 16 << 20 };
/* Looks ahead; nothing is taken. */
struct csv_layout csv_layout_find(struct byte_reader *in, const struct csv_wanted *wanted);
/* The prefix, such as "#", by which a text looks like a comment; NULL: it does not. */
const char *csv_comment_mark(const char *text, size_t len);
/* Reads --separator and --decimal. An exit code. */
int csv_style_read(struct cli_context *ctx, struct cell_style *style);
/* The column of that name, also in other letters and with spaces around it; -1: there is none. */
int csv_column(const struct text *names, size_t count, const char *name);

/* json_items.c: the elements of an array, or the members of an object, that may be huge. */
enum item_place {
    ITEMS_START,
    ITEMS_ARRAY,
    ITEMS_OBJECT,
    ITEMS_INNER_ARRAY,
    ITEMS_PASSED, /* An array in the object that has no rows, or is not wanted. */
    ITEMS_DONE
};
struct item_reader {
    struct byte_reader *in;
    struct text text; /* Of the item at hand. */
    const char *list; /* The member whose array holds the items, or NULL: the only one. */
    bool inner;       /* A member of the object holds the items. */
    bool first;       /* No item of the array or object at hand was read yet. */
    bool list_found;  /* The object has what is looked for. */
    size_t lists_count;
    char lists[CSV_COLUMNS_BYTES]; /* Names of the members that hold objects, for a message. */
    enum item_place place;
    uint64_t line;                       /* On which the item begins. */
    char words[CSV_COLUMNS_BYTES + 128]; /* Room for what is wrong. */
};
/* inner: rows are looked for in an object, too. list: as above, implies inner. */
void item_reader_init(struct item_reader *reader, struct byte_reader *in, bool inner,
                      const char *list);
void item_reader_fini(struct item_reader *reader);
/* 1: an item, a new reference; members of an object come as {"key","value"}; 0: the end;
 * -1: wrong says why. */
int item_reader_next(struct item_reader *reader, json_t **item, const char **wrong);

#endif
