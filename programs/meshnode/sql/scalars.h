/* SPDX-License-Identifier: Apache-2.0 */
/* The types of SQL's expressions, and the functions that compute with their values. A translated
 * query calls these wherever SQLite's own operators could give a wrong answer. */
#ifndef MESHNODE_SQL_SCALARS_H
#define MESHNODE_SQL_SCALARS_H

#include "sql/sql.h"

__extension__ typedef __int128 sql_units;

enum {
    SQL_DIGITS_MAX = 38, /* Of a decimal, as in Arrow. */
    SQL_SCALAR_BYTES = 64,
    SQL_US_SCALE = 6,
    SQL_NS_SCALE = 9
};

/* A decimal or a duration is the number that is nearest to it. If a computed one has too many
 * digits for that, the query starts again with query->wide. All computed ones are then blobs, which
 * sort as their numbers if they have one scale.
 *
 * Among numbers and among times, a later kind holds the values of an earlier one. */
enum sql_kind {
    SQL_T_NULL,
    SQL_T_ANY, /* Each value has a type of its own. */
    SQL_T_BOOL,
    SQL_T_INT,
    SQL_T_DECIMAL,
    SQL_T_DURATION, /* In seconds. */
    SQL_T_NUMBER,   /* An integer or a double, computed from SQL_T_ANY or from text. */
    SQL_T_REAL,
    SQL_T_DATE, /* This and the next four are text, such as 2026-07-01 12:00:00, in UTC. */
    SQL_T_TIME, /* A result of datetime(), which may be local or zoned. */
    SQL_T_LOCAL,
    SQL_T_ZONED,
    SQL_T_CLOCK,
    SQL_T_NESTED, /* A list, a struct or a map, as JSON. */
    SQL_T_JSON,
    SQL_T_TEXT,
    SQL_T_BLOB,
    SQL_T_ROW
};

/* Passes through SQL as one integer. */
struct sql_form {
    uint8_t kind, scale;
    uint8_t precision; /* Limits a cast to a decimal, unless it is 0. */
    uint8_t flags;
};
enum {
    SQL_CAST_LENIENT = 1, /* Keep a value that does not fit. */
    SQL_CAST_EXACT = 2,   /* Neither round, nor drop a time of day. */
    SQL_CAST_PLACES = 4   /* Fail, even if lenient, for a text with more places than `scale`. */
};

static inline int sql_form_pack(struct sql_form form)
{
    return form.kind | form.scale << 8 | form.precision << 16 | form.flags << 24;
}

static inline struct sql_form sql_form_at(sqlite3_value *value)
{
    const int bits = sqlite3_value_int(value);
    return (struct sql_form){(uint8_t)bits, (uint8_t)(bits >> 8), (uint8_t)(bits >> 16),
                             (uint8_t)(bits >> 24)};
}

static inline bool sql_is_number(int kind)
{
    return kind >= SQL_T_BOOL && kind <= SQL_T_REAL;
}

static inline bool sql_is_exact(int kind)
{
    return kind == SQL_T_DECIMAL || kind == SQL_T_DURATION;
}

static inline bool sql_is_time(int kind)
{
    return kind >= SQL_T_DATE && kind <= SQL_T_ZONED;
}

/* A call of a scalar function. The result is NULL unless the function sets it. */
struct sql_call {
    struct sql_query *query;
    sqlite3_context *context;
    int count;
    sqlite3_value **values;
    struct sql_value result;
    char room[SQL_SCALAR_BYTES];
};

/* An argument of NULL gives NULL without a call. A query cannot name a function that starts with a
 * colon, so such a function trusts the number of its arguments, and its constants. */
struct sql_scalar {
    const char *name; /* NULL ends a list. */
    int count;
    bool (*call)(struct sql_call *call);
};

/* ---- scalars.c ---- */
int sql_add_scalars(struct sql_query *query);
void sql_return(sqlite3_context *context, const struct sql_value *value);
/* Ends the statement of a query that has failed or starts again. */
void sql_abort(sqlite3_context *context);
const char *sql_text_at(const struct sql_call *call, int place);
/* Fails with "cannot use 'VALUE' as WHAT; REMEDY". */
bool sql_misfit(struct sql_query *query, struct sql_value value, const char *what,
                const char *remedy);

/* ---- numbers.c ---- */
extern const struct sql_scalar sql_number_functions[];
sql_units sql_power(int digits);
/* These three return false if the value is no such number. They take a blob for a wide decimal.
 * The first cuts off further digits, and sets *lost to the first of them, or to -1 if all are 0. */
bool sql_as_units(struct sql_value value, int scale, sql_units *units, int *lost);
bool sql_as_number(struct sql_value *value);
bool sql_as_real(struct sql_value value, double *real);
meshsync_bytes sql_units_text(sql_units units, int scale, char room[SQL_SCALAR_BYTES]);
bool sql_of_units(struct sql_query *query, sql_units units, int scale, char room[SQL_SCALAR_BYTES],
                  struct sql_value *out);
struct sql_value sql_of_real(double real);
struct sql_value sql_of_integer(int64_t integer);
/* For aggregates, whose arguments are numbers. */
double sql_number(sqlite3_value *value);
void sql_return_real(sqlite3_context *context, double real);
/* Returns the first argument of ":math" for a function, or -1. */
int sql_math_find(const char *name, int count);

/* ---- casts.c ---- */
extern const struct sql_scalar sql_cast_functions[];
struct sql_form sql_column_form(const struct sql_column *column);
bool sql_same_form(const meshsync_type *a, const meshsync_type *b);
const char *sql_kind_name(int kind);
/* Converts *value in place. If it does not fit, the query fails, unless the cast is lenient. */
bool sql_cast(struct sql_query *query, struct sql_form from, struct sql_form to,
              char room[SQL_SCALAR_BYTES], struct sql_value *value);

/* ---- times.c ---- */
extern const struct sql_scalar sql_time_functions[];
#define SQL_SECOND_NS INT64_C(1000000000)
#define SQL_DAY_NS (86400 * SQL_SECOND_NS)
/* Gets nanoseconds since 1970, or for SQL_T_CLOCK since midnight. */
bool sql_as_time(struct sql_value value, int kind, sql_units *ns);
bool sql_of_time(struct sql_query *query, sql_units ns, int kind, char room[SQL_SCALAR_BYTES],
                 struct sql_value *out);

/* ---- modifiers.c ---- */
bool sql_modify_time(struct sql_call *call);

/* ---- printing.c ---- */
bool sql_printf(struct sql_call *call);
bool sql_hex(struct sql_call *call);
/* Adds concat() and concat_ws(), which skip NULL, and string_agg(). */
int sql_add_concat(struct sql_query *query);

/* ---- sums.c ---- */
/* Adds ":sumN", ":totalN" and ":avgN" for decimals of the scale N, or with -1 the plain ones. */
int sql_add_sums(struct sql_query *query, int scale);

#endif
