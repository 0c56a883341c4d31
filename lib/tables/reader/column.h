/* SPDX-License-Identifier: Apache-2.0 */
/* One column of a file. A first pass shows it every field, from which it infers its type and the
 * notation of its numbers and dates. Later passes convert the fields to cells. */
#ifndef READER_COLUMN_H
#define READER_COLUMN_H

#include <meshsync/cell.h>

#include "base/cell_kinds.h"
#include "reader/dates.h"
#include "reader/example.h"
#include "reader/lists.h"
#include "reader/shape.h"
#include "table/number.h"

enum field_form {
    FIELD_ABSENT, /* An unquoted empty CSV field, JSON's null, or a member that an object lacks. */
    FIELD_TEXT,   /* Any other CSV field. */
    FIELD_STRING, /* A JSON string, decoded. The other forms hold JSON text. */
    FIELD_NUMBER,
    FIELD_BOOL,
    FIELD_ARRAY,
    FIELD_OBJECT
};

struct field {
    const char *text; /* Zero-terminated. */
    size_t len;
    enum field_form form;
    bool point;   /* True if a number in this field certainly has a decimal point. */
    bool quoted;  /* True if a CSV file has the field in quotes. */
    bool omitted; /* True if the row does not name the column, as opposed to a null. */
    bool folder;  /* True if the value comes from the name of a folder. */
    bool stated;  /* True if a CSV header singles out the column's name with quotes. */
};

/* How a file writes its values. */
struct notation {
    const char *const *missing; /* Markers of a missing value, NULL-terminated. If NULL, the usual
                                   markers apply, except in text columns. */
    char decimal;               /* The user's decimal separator, or 0. */
    enum date_order date_order; /* The user's order of day and month. */
    unsigned shown;             /* The readings that some column of the file requires. */
    char separator;             /* The CSV separator. */
    bool empty_strings;         /* True if "" is an empty string and not a missing value. */
    bool idle_quotes;           /* True if the file has quotes that neither protect nor mark. */
    bool sheet;                 /* True for a worksheet, in which only numbers have `point`. */
    bool quotes_text;           /* True if all text is in quotes, as R writes it. */
};

/* The first field of a column that has some property, for a message. */
struct column_sample {
    uint64_t line; /* 0 if there is none. */
    char text[CELL_SHOWN_BYTES];
};

/* The numbers of a column in the current file, for totals.h. */
struct column_tally {
    double sum[2], largest[2], last[2]; /* For each decimal separator. The sum includes the last. */
    uint8_t places[2], digits[2];       /* Of the last number. */
    bool has_last;                      /* True if the current row has a number. */
    bool is_gap;                        /* True if its field is empty. */
    uint64_t terms, gaps; /* Numbers other than 0, and empty fields of earlier rows. */
};

struct column {
    const char *name;
    meshsync_type type; /* The declared type, or the inferred one after column_decide(). It is
                           all zeros if the column has no values. */
    bool declared;
    bool chosen;  /* True if the caller of this load has declared the type. */
    bool derived; /* True if the table may have taken the type from an earlier input. */
    bool nested;  /* True if `shape` has the inferred type. `type` is then json. */
    bool unzoned; /* True if `type` stands for a declared time, but no value has an offset. */
    const meshsync_type *tentative; /* The table's type if the values may replace it, or NULL. */
    bool key;           /* True for a part of the key, whose spelling must be canonical. */
    bool escaped;       /* True for a key that may be in base64, as 'meshnode export' writes it. */
    unsigned readings;  /* The ways to read the column that no field has ruled out. */
    unsigned reading;   /* The one of them that the current file uses. */
    unsigned forms;     /* Bit f is set if a value has the field_form f. */
    unsigned traits[2]; /* Properties of the values, for each decimal separator. */
    struct shape shape;
    struct column_tally tally;
    struct example example; /* Of a declared column that a load can extend. */
    uint64_t values;
    bool has_text, has_empty;  /* True if a field would be a string, or is "" in a CSV file. */
    bool has_bare_marker;      /* True if the current file has a marker without quotes. */
    bool has_zoned, has_local; /* True if a time has an offset, or has none. */
    bool has_marked;           /* True if the current file has a value in quotes, as in "7". */
    bool has_stated;           /* True if a CSV header says that the numbers are decimals. */
    bool has_quoted_name;      /* True if a CSV header shows that the file quotes text keys. */
    bool has_nested;           /* True if a field has FIELD_NESTED_MARK. */
    struct column_sample ambiguous, mixed;
    struct column_sample local;     /* A time without an offset. */
    struct column_sample comma;     /* A number that has a comma, in the current file. */
    struct column_sample list;      /* A list in a CSV file. */
    struct column_sample padded;    /* A number such as 1.10. */
    struct column_sample shortened; /* An array that was printed without its middle. */
    struct column_sample nonfinite; /* A JSON string such as "NaN". */
    uint64_t majors[2];             /* Bit n % 64: n.d is a value, and n.d0 is one. */
    int64_t whole_digits, scale; /* The most digits of JSON numbers before and after the point. */
    struct text scratch;         /* Memory of the last cell. */
    uint8_t digits[16];
};

enum { COLUMN_MESSAGE_BYTES = 320 };

/* `declared` is the column's type, or NULL to infer it. */
void column_init(struct column *column, const char *name, const meshsync_type *declared);
void column_fini(struct column *column);
void column_observe(struct column *column, const struct notation *notation,
                    const struct field *field, uint64_t line);
/* Returns the readings that the column requires, for notation->shown. */
unsigned column_shown(const struct column *column, const struct notation *notation);
/* Chooses the notation of a file after its last field. Like the next function, it returns 0, or the
 * line of the field that `message` is about. Messages need spell_options(). */
uint64_t column_settle(struct column *column, const struct notation *notation, uint8_t *reading,
                       char message[COLUMN_MESSAGE_BYTES]);
/* Chooses the type after the last file. `zones` is true if the table may keep time zones. */
uint64_t column_decide(struct column *column, bool zones, char message[COLUMN_MESSAGE_BYTES]);
/* Converts a field. Nested values become "json" cells; see
 * column_cell_kind(). The cell is valid until the next call. Returns REASON_NONE, or the enum
 * meshsync_reason for which the field does not fit. */
int32_t column_convert(struct column *column, const struct notation *notation,
                       const struct field *field, meshsync_cell *cell,
                       char message[COLUMN_MESSAGE_BYTES]);
/* Returns true if a field is a key that export has written in base64. */
bool column_is_escaped_key(struct column *column, const struct field *field);
/* Returns true if a new column with only this text might not be of the type str. `form` is
 * FIELD_TEXT or FIELD_STRING. The text need not be zero-terminated. */
bool text_resembles_value(const char *text, size_t len, enum field_form form);
/* JSON ignores these ends of a CSV field. With the first, meshnode tells a list or a struct from
 * text. With the second, it says that the file does not show the type of the column. */
#define FIELD_NESTED_MARK " "
#define FIELD_HIDDEN_MARK " \t"
/* These three take a field that need not be zero-terminated. */
bool field_is_nested(const struct field *field);
bool field_hides_type(const struct field *field);
/* Returns true if a field has quotes although it is not blank and has no special character. */
bool field_has_optional_quotes(const struct field *field, const struct notation *notation);
/* Returns true for a column's name that no program quotes, unless it quotes them all. */
bool name_is_plain(const char *name, size_t len, char separator);
/* Returns true for a name that a program which quotes all text would quote. */
bool name_shows_contrast(const char *name);
/* Notes what the quotes of a CSV field mean. Call it before column_observe(). */
void column_observe_quotes(struct column *column, struct notation *notation,
                           const struct field *field);
/* The member of a JSON row that states the types of columns. */
#define FIELD_TYPES_NAME "meshsync.types"
/* Returns true for an object whose members all name a type, as an export states them. */
bool json_states_types(json_t *types);
/* Returns 1 for text in quotes that it does not need, -1 for a word without quotes, and else 0. */
int field_quoting(const struct field *field, const struct notation *notation);
/* Returns the meshsync_kind of the cells that column_convert() makes. */
int32_t column_cell_kind(const struct column *column);

/* ---- Shared by infer.c and convert.c ---- */

enum column_reading {
    READ_POINT = 1, /* Numbers with a decimal point. */
    READ_COMMA = 2,
    READ_DMY = 4,
    READ_MDY = 8,
    READ_BOOL = 16,
    READ_LIST = 32,
    READ_CLOCK = 64,
    READ_DURATION = 128,
    READ_BYTES = 256,
    READ_NUMBER = READ_POINT | READ_COMMA,
    READ_DATE = READ_DMY | READ_MDY,
    READ_ANY =
        READ_NUMBER | READ_DATE | READ_BOOL | READ_LIST | READ_CLOCK | READ_DURATION | READ_BYTES
};
/* Returns READ_CLOCK, READ_DURATION or READ_BYTES for a value as meshnode writes it, or else 0. */
unsigned field_own_reading(const struct field *field);
/* Returns true if the field is a missing value. `typed` is false in a text column. */
bool field_is_missing(const struct field *field, const struct notation *notation, bool typed);
/* Returns true for a marker of a missing value that a CSV file has without quotes, such as NA. */
bool field_is_bare_marker(const struct field *field, const struct notation *notation);
/* Returns true for an array of numbers that was printed with "..." in place of some. */
bool field_is_shortened(const struct field *field);
#define FIELD_SHORTENED_ADVICE                                                                     \
    "'...' replaces some of its numbers, so convert the arrays to lists and save the file again"
/* Rewrites a number that uses the given decimal separator as meshsync_cell_parse() takes it. */
bool number_to_json(const char *text, size_t len, char decimal,
                    char json[CELL_NUMBER_BYTES_MAX + 1]);
/* Returns true for an integer of up to 15 digits without a plus, a leading zero or a separator.
 * Most numbers are such, and every notation reads them alike. */
bool number_is_whole(const char *text, size_t len, int64_t *value);
/* A double preserves this many decimal digits. */
enum { NUMBER_EXACT_DIGITS = 15 };
/* Says how a double holds a finite JSON number. */
enum msy_fit number_fit(const char *number);
/* Parses zero-terminated text as a scalar of a kind other than decimal. */
bool scalar_parse(const char *text, int32_t kind, meshsync_cell *cell);

#endif
