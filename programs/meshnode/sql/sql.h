/* SPDX-License-Identifier: Apache-2.0 */
/* Runs one SQL query over a snapshot, through SQLite's virtual tables. A function that returns bool
 * returns false if the attempt must end: query->status or query->again then says why. All memory
 * that grows with the data comes from SQLite's allocator, which enforces the query's limit. */
#ifndef MESHNODE_SQL_SQL_H
#define MESHNODE_SQL_SQL_H

#include <locale.h>
#include <sqlite3.h>

#include "commands/read_snapshot.h"
#include "table/column_traits.h"
#include "table/row_batch.h"

#if defined(SQLITE_VERSION_NUMBER) && SQLITE_VERSION_NUMBER < 3039000
#error "meshnode needs SQLite 3.39 or later"
#endif

enum {
    SQL_TEXT_BYTES_MAX = 64 << 10,  /* Bounds the recursion of SQLite's compiler. */
    SQL_VALUE_BYTES_MAX = 16 << 20, /* Holds the largest vector as JSON. */
    SQL_COLUMNS_MAX = 2000,         /* SQLite's own limit. */
    SQL_TABLES_MAX = 64,            /* As many as SQLite can join. */
    SQL_PATTERN_BYTES_MAX = 256,    /* LIKE and GLOB cannot be interrupted. */
    SQL_TIME_TEXT_BYTES = 40,
    SQL_TERMS_MAX = 16 /* Conditions that narrow one scan. SQLite checks all. */
};

struct sql_buffer {
    char *data; /* Zero-terminated once anything was appended. Free it with sqlite3_free(). */
    size_t len, capacity;
};

/* A number that SQLite cannot hold, as text. It extends SQLITE_INTEGER to SQLITE_NULL. */
enum { SQL_NUMERAL = 6 };

/* SQLite turns NaN into NULL, so this text stands for it. Like NaN in PostgreSQL and DuckDB, the
 * text equals itself and is greater than every number. */
#define SQL_NAN "NaN"

struct sql_value {
    int type;
    bool json;  /* The text is that of a JSON value, a list, a struct or a map. */
    bool truth; /* The integer is that of a stored boolean. */
    int64_t integer;
    double real;
    meshsync_bytes bytes; /* Borrowed. */
};

/* How the values of a column compare. */
enum sql_class { SQL_ANY, SQL_INT, SQL_REAL, SQL_BLOB, SQL_TEXT, SQL_TIME, SQL_CLOCK, SQL_DIGITS };
struct sql_class_info {
    const char *affinity, *collation;
};
extern const struct sql_class_info sql_classes[SQL_DIGITS + 1];

/* The forms of values that have no fixed type. */
enum {
    SQL_SAW_NUMBER = 1,
    SQL_SAW_BYTES = 2,
    SQL_SAW_DIGITS = 4,  /* Text that is a number. */
    SQL_SAW_WORDS = 8,   /* Other text. */
    SQL_SAW_UNEVEN = 16, /* Digits that sort differently as text and as numbers. */
    SQL_SAW_TIME_T = 32, /* A time with a T after the date. */
    SQL_SAW_TIME_SPACE = 64,
    SQL_SAW_TRUTH = 128,   /* The text 'true' or 'false'. */
    SQL_SAW_JSON = 256,    /* An object or an array. */
    SQL_SAW_BRACKET = 512, /* A text that starts like one. */
    SQL_SAW_BOOL = 1024,   /* This and the next come with SQL_SAW_NUMBER. */
    SQL_SAW_NOT_BOOL = 2048
};
struct sql_seen {
    unsigned forms;
    size_t digits; /* Those before the point, in the last text that was a number. */
    size_t places; /* The most that a number in a text needs after its point. */
};

struct sql_column {
    char *name;  /* As it is stored. */
    char *label; /* As SQL knows it. */
    meshsync_type type;
    enum sql_class class;
    int source;   /* The column itself, or the one whose exact text it is. */
    int uses;     /* References in the statement, other than as a plain result column. */
    bool varied;  /* Its cells have several kinds of one class, such as dates and times. */
    bool watched; /* Cursors record its values in `seen`. */
    bool has_traits;
    struct msy_column_traits traits;
    struct sql_seen seen;
};

/* A comparison, or a sort, of values that have no fixed type. A sort has only the first side. */
struct sql_meeting {
    bool ordered;
    struct sql_seen sides[2];
    const struct sql_column *columns[2]; /* Their values belong to the sides. */
    const struct sql_column *named;      /* For the message, or NULL. */
    bool fixed; /* The first column has text, and only meets numbers with `scale` places. */
    uint8_t scale;
};

/* What the values of a column of the result mean. */
struct sql_shape {
    uint8_t kind, scale; /* As in struct sql_form. */
    bool wide;           /* They are wide decimals. */
    size_t type;         /* Where query->types has the name of a column type that holds them. */
    bool nested;         /* Only those that start with a bracket are JSON. */
    bool key;            /* They are those of a table's key column. */
    const char *mixture; /* Names values that look alike but differ, or is NULL. */
    const struct sql_column *source; /* Has values of no fixed type. Valid while the query runs. */
};

/* A space that a query reads, or a table's part in that space. */
struct sql_part {
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_space *space;
    meshsync_snapshot *snapshot; /* Owned by the query. */
    meshsync_table *handle;      /* Owned by the table. */
};

struct sql_table {
    struct sql_query *query;
    char name[MESHSYNC_NAME_BYTES_MAX + 1];
    struct sql_part *parts; /* In order of their names. */
    uint32_t parts_count, part;
    meshsync_table *handle; /* Of `part`. NULL for a counter, a set, or a map without columns. */
    /* The key, the space, the cells, the whole value, and then the exact texts. */
    struct sql_column columns[SQL_COLUMNS_MAX];
    int key_count, count;
    int space_column; /* -1 without a pattern. */
    int value_column; /* -1 if there is none. */
    json_t *places;   /* The column of each cell's name. */
    /* For rows of `revision`, the cell of each column, or -1. */
    int cell_of[SQL_COLUMNS_MAX];
    uint64_t revision;
    bool mapped, typed_key, has_columns, has_values;
    bool by_column;  /* A part stores its rows as map fields. */
    bool mixed_keys; /* Keys of several types, whose stored order is not that of SQL. */
    bool declared;   /* SQLite knows the columns, so changing them takes another attempt. */
    double rows;     /* An estimate. */
};

struct sql_path {
    size_t len;
    uint8_t data[MESHSYNC_PATH_BYTES_MAX + 1];
};

static inline meshsync_bytes sql_path_bytes(const struct sql_path *path)
{
    return (meshsync_bytes){path->data, path->len};
}

/* The row that was read last. Any other read of the snapshot ends its lifetime. */
struct sql_row {
    const void *reader;   /* The cursor that is at this row, or NULL. */
    struct sql_path path; /* Identifies the row: its key, or an entry's encoded path. */
    meshsync_table_row stored;
    meshsync_cell key[MESHSYNC_KEY_COLUMNS_MAX], field;
    struct owned_bytes field_text;
    bool has_typed_key;
    uint8_t parts[2][MESHSYNC_PATH_BYTES_MAX];
};

/* A condition on a column. */
struct sql_term {
    int column;
    int op;                   /* SQLITE_INDEX_CONSTRAINT_EQ and so on. */
    enum sql_class collation; /* SQL_TEXT for BINARY, and SQL_ANY for NOCASE. */
    bool constant;            /* The other side is a literal. */
    bool list;                /* The condition is an IN. */
    bool single;              /* The plan fails if the comparison converts text to a number. */
};

/* The cells that the tuples of a plan have. */
struct sql_picks {
    struct msy_picker picker;
    struct sql_table *table;
    int cells[]; /* For each column that is its own source, its cell, or MSY_PICK_SKIP. */
};

struct sql_place {
    const uint8_t *tuple;
    uint32_t part;
};

struct sql_index {
    struct sql_buffer rows;
    uint32_t count, last;
    uint32_t *buckets; /* NULL until the index is built. */
    uint32_t buckets_count;
};

/* One way to read a table, with the hash indexes that it builds if it is used repeatedly. */
struct sql_plan {
    struct sql_term terms[SQL_TERMS_MAX];
    int terms_count;
    uint64_t used; /* SQLite's mask of the columns. */
    bool descending, picked;
    bool has_all_keys;       /* A key that `by_key` lacks has no row. */
    struct sql_picks *picks; /* NULL if the plan reads row by row. */
    uint64_t scans, scanned_rows, lookups;
    struct sql_index by_values, by_key;
};

struct sql_query {
    struct reading reading;  /* Borrows the space and the snapshot that were selected last. */
    const char *pattern;     /* Of --spaces, or NULL. */
    struct sql_part *spaces; /* In order of their names. */
    uint32_t spaces_count;
    const char *text;
    json_t *params; /* An array, an object or NULL. */
    uint64_t timeout_ms, deadline_ms, polled_ms, steps;
    uint64_t bytes, bytes_max;
    meshsync_status status;
    char message[640];
    char described[MESHSYNC_NAME_BYTES_MAX + 1]; /* The table of a DESCRIBE, or empty. */

    /* An attempt assumes that the data is regular. Where it is not, one of the next flags is
     * set, and the query starts again. */
    bool again;
    bool thorough; /* Find the columns in all rows, not only in the first and the last. */
    bool cautious; /* Text is compared with numbers, so '7' and '07' both match 7. */
    bool numerals; /* Columns that are only shown pass their numerals to SQLite, as text. */
    bool lengthy;  /* A value is so long that LIKE and GLOB need a limit. */
    bool widens;   /* A decimal has too many digits, so the next attempt is `wide`. */
    bool wide;
    bool by_row; /* Take no shortcut: it was asked for, or batches used too much memory. */

    bool batched;   /* Batches have taken memory. */
    bool exhausted; /* The memory limit was reached. */

    /* Only a column's collation sorts times outside the years 0 to 9999. */
    bool far_times;    /* There was such a time. */
    bool orders_times; /* The query orders computed times, which have no collation. */

    sqlite3 *db;
    sqlite3 *plain; /* Has the built-in functions that `db` replaces. */
    sqlite3_stmt *to_number;
    locale_t utf8; /* NULL until it is needed. */
    struct sql_table *tables[SQL_TABLES_MAX];
    int tables_count, selects;
    bool row_in;    /* The text may have the form (a, b) IN (...). */
    bool checking;  /* SQLite is compiling the translated query. */
    bool declaring; /* SQLite is compiling the definition of a table, not the query. */
    struct sql_buffer plans, meetings;
    struct sql_row row;

    struct sql_buffer result; /* The names of the columns, and then the rows. */
    struct sql_buffer shapes, types;
    int width;
    uint64_t rows;
};

/* ---- limits.c ---- */
/* Records the first failure, and returns false. */
bool sql_fail(struct sql_query *query, meshsync_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Checks a library call that was given query->reading.error. */
bool sql_check(struct sql_query *query, meshsync_status status);
bool sql_no_memory(struct sql_query *query);
/* Returns the query that this thread runs. */
struct sql_query *sql_current(void);
/* Fails if a search that cannot be interrupted could take too long. */
bool sql_may_search(struct sql_query *query, double steps);
bool sql_alive(struct sql_query *query);
/* Waits for the query's turn, and applies its limits to this thread until sql_leave(). */
bool sql_enter(struct sql_query *query);
void sql_leave(void);
/* Limits query->db, and keeps it from files. Returns SQLite's result. */
int sql_confine(struct sql_query *query);
/* Call this before the first step. A longer value than it allows needs query->lengthy. */
void sql_limit_matches(struct sql_query *query);
bool sql_append(struct sql_buffer *buffer, const void *data, size_t len);

/* ---- spaces.c ---- */
/* Opens the spaces that match query->pattern, or else takes over query->reading. */
bool sql_spaces_open(struct sql_query *query);
void sql_spaces_close(struct sql_query *query);
/* These two select what the functions of rows.c read. */
void sql_select_space(struct sql_query *query, const struct sql_part *space);
void sql_select_part(struct sql_table *table, uint32_t part);
/* Returns table->parts_count if the table has no part in this space. */
uint32_t sql_find_part(const struct sql_table *table, const char *space);

/* ---- types.c ---- */
enum sql_class sql_class_of(const meshsync_type *type);
/* Returns true if the type has values that SQLite cannot hold. */
bool sql_may_misfit(const meshsync_type *type);
/* These two copy the value's bytes to `room`. Decimals and durations give numerals. */
bool sql_of_cell(struct sql_query *query, const meshsync_cell *cell, struct sql_buffer *room,
                 struct sql_value *out);
bool sql_of_value(struct sql_query *query, const meshsync_value *value, struct sql_buffer *room,
                  struct sql_value *out);
/* Converts a decimal as sql_of_cell() and sql_narrow() would, or returns false. */
bool sql_of_decimal(struct sql_query *query, const meshsync_cell *cell, enum sql_class class,
                    struct sql_value *out);
struct sql_value sql_of_sqlite(sqlite3_value *value);
/* Turns a numeral into a number, if that keeps all its digits. */
void sql_narrow(struct sql_value *value, enum sql_class class);
/* Returns the bytes of a value, or a number as text. */
meshsync_bytes sql_text(const struct sql_value *value, char room[REAL_TEXT_BYTES]);
/* `class` is SQL_TIME or SQL_CLOCK. */
bool sql_parse_time(enum sql_class class, meshsync_bytes text, int64_t *days, int64_t *ns);
/* Gives only the date if the nanoseconds since midnight are -1. */
meshsync_bytes sql_time_text(struct sql_query *query, int64_t days, int64_t ns,
                             char text[SQL_TIME_TEXT_BYTES]);
int sql_add_collations(struct sql_query *query);
/* Values that SQLite may find equal have the same hash. Text must be zero-terminated. */
uint64_t sql_hash(struct sql_query *query, struct sql_value value, enum sql_class collation);
uint64_t sql_hash_bytes(meshsync_bytes bytes);

/* ---- schema.c ---- */
/* Finds a collection's columns. It has failed if the result is NULL or not `declared`. */
struct sql_table *sql_table_new(struct sql_query *query, const char *name, bool exact);
/* Finds out whether a collection has rows or declared columns in the snapshot. */
bool sql_table_is_used(struct sql_query *query, const char *name, bool *used);
bool sql_is_hidden(const struct sql_table *table, int column);
/* Adds a collection to query->tables. */
bool sql_table_add(struct sql_query *query, const char *name);
void sql_table_free(struct sql_table *table);
/* Returns the position of a stored column, or -1 if a cell of it would change the table. */
int sql_table_find(const struct sql_table *table, const meshsync_column *stored);
/* Adapts the table's columns to query->row. */
bool sql_table_learn(struct sql_table *table);
int sql_table_declare(struct sql_table *table);
struct msy_column_traits sql_column_traits(struct sql_table *table, struct sql_column *column);

/* ---- rows.c ---- */
/* The next two read query->row. They also return false if there is no such row. */
bool sql_row_next(struct sql_table *table, meshsync_scan *scan);
bool sql_row_get(struct sql_table *table, meshsync_bytes path);
/* These two come before and after any other read of a table into query->row.stored. */
bool sql_row_begin(struct sql_query *query);
bool sql_row_finish(struct sql_table *table, meshsync_bytes path);
/* Gets a column's value from the cell of its source. */
bool sql_cell_value(struct sql_table *table, int column, const meshsync_cell *cell,
                    struct sql_buffer *room, struct sql_value *out);
bool sql_row_value(struct sql_table *table, int column, struct sql_buffer *room,
                   struct sql_value *out);
/* Opens a scan. `from` and `until` may be NULL or empty. */
bool sql_scan(struct sql_table *table, bool descending, const struct sql_path *from,
              const struct sql_path *until, meshsync_scan **scan);

/* ---- plan.c ---- */
/* Includes all keys that can match. An empty bound is no bound. */
struct sql_range {
    struct sql_path low, high;
    int equalities; /* The number of leading key columns that it fixes. */
};
bool sql_is_equality(int op);
bool sql_may_have_row_in(const char *text);
int sql_plan(struct sql_table *table, sqlite3_index_info *info);
void sql_plan_range(struct sql_table *table, const struct sql_plan *plan, sqlite3_value **values,
                    struct sql_range *range);
struct sql_plan *sql_plan_at(const struct sql_query *query, size_t index);
void sql_plans_free(struct sql_query *query);

/* ---- batches.c ---- */
/* A scan of the selected part, in batches if its plan allows that. */
struct sql_reader {
    meshsync_scan *scan;
    struct sql_picks *picks;
    struct msy_batch *batch;
    const uint8_t *next, *end; /* The tuples of the batch that are left. */
};
/* Sets plan->picks, once. */
bool sql_plan_picks(struct sql_table *table, struct sql_plan *plan);
/* The reader is zeroed or was used before. `range` may be NULL. */
bool sql_reader_open(struct sql_reader *reader, struct sql_table *table,
                     const struct sql_plan *plan, const struct sql_range *range);
/* Reads a batch, as msy_batch_read() does. */
bool sql_reader_fill(struct sql_reader *reader, meshsync_table_row *row);
/* These two get the tuple of a regular row, or else NULL, and then read query->row. They also
 * return false if there is no such row. */
bool sql_reader_next(struct sql_reader *reader, struct sql_table *table, const uint8_t **tuple);
bool sql_tuple_reach(struct sql_table *table, const uint8_t *tuple, const uint8_t **regular);
void sql_reader_close(struct sql_reader *reader);
void sql_reader_free(struct sql_reader *reader);
bool sql_tuple_has(const struct sql_picks *picks, int column);
/* Like sql_row_value(), for a column that a regular row's tuple has. */
bool sql_tuple_value(const struct sql_picks *picks, const struct sql_place *at, int column,
                     struct sql_buffer *room, struct sql_value *out);

/* ---- index.c ---- */
/* Builds plan->by_values from all rows. */
bool sql_index_values(struct sql_table *table, struct sql_plan *plan);
uint64_t sql_index_hash(struct sql_query *query, const struct sql_plan *plan,
                        sqlite3_value **values);
/* Returns the first row with a hash, or 0. */
uint32_t sql_index_find(const struct sql_index *index, uint64_t hash);
/* Gets a row, and replaces *row with the next one that has its hash, or with 0. */
struct sql_place sql_index_take(const struct sql_index *index, uint32_t *row);
/* Builds plan->by_key from as many rows as it may hold. It interprets no irregular row. */
bool sql_index_keys(struct sql_table *table, struct sql_plan *plan);
/* Returns the tuple with a key, or NULL. */
const uint8_t *sql_index_get(const struct sql_index *index, uint32_t part, meshsync_bytes key);
void sql_index_free(struct sql_index *index);

/* ---- cursor.c ---- */
extern const sqlite3_module sql_module;

/* ---- catalog.c ---- */
/* Replaces query->text if it is a command such as SHOW TABLES. */
void sql_catalog_translate(struct sql_query *query);
bool sql_is_catalog(const char *name);
bool sql_catalog_add(struct sql_query *query, const char *name);

/* ---- tokens.c ---- */
enum sql_token_kind {
    SQL_TOKEN_END,
    SQL_TOKEN_WORD,
    SQL_TOKEN_NUMBER,
    SQL_TOKEN_QUOTED,
    SQL_TOKEN_VALUE, /* A parameter or a blob. */
    SQL_TOKEN_SYMBOL
};
struct sql_token {
    enum sql_token_kind kind;
    const char *start, *end;
};
/* Returns the first token after white space and comments. */
struct sql_token sql_token(const char *text);
/* Spaces separate the words. Case is ignored. */
bool sql_token_is(struct sql_token token, const char *words);

/* ---- translate.c ---- */
/* Appends the query that computes what `written` means, and fills query->shapes. */
bool sql_translate(struct sql_query *query, sqlite3_stmt *written, struct sql_buffer *out);

/* ---- hints.c ---- */
/* Returns a remedy for SQLite's message about a query, or NULL. */
const char *sql_hint(const char *text, const char *message);

/* ---- statistics.c ---- */
int sql_add_statistics(struct sql_query *query);

/* ---- meetings.c ---- */
/* Text must be zero-terminated. */
void sql_see(struct sql_seen *seen, const struct sql_value *value);
struct sql_meeting *sql_meeting_at(const struct sql_query *query, int index);
/* Call this after the last row. */
bool sql_check_meetings(struct sql_query *query);

/* ---- statement.c ---- */
/* Returns the value for a parameter, counted from 1, or NULL. */
const json_t *sql_parameter(const struct sql_query *query, sqlite3_stmt *statement, int number);
/* Fills query->result. */
bool sql_run(struct sql_query *query);

/* ---- output.c ---- */
enum sql_format { SQL_AS_TABLE, SQL_AS_CSV, SQL_AS_JSON, SQL_AS_JSONL };
struct export_run;
static inline struct sql_shape *sql_shape_at(const struct sql_query *query, int column)
{
    return (struct sql_shape *)(void *)query->shapes.data + column;
}
bool sql_result_add(struct sql_query *query, const struct sql_value *value);
bool sql_print(struct sql_query *query, enum sql_format format, struct export_run *csv);

#endif
