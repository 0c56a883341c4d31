/* SPDX-License-Identifier: Apache-2.0 */
/* Converts a value to another type, or fails. SQLite's CAST never fails, and reads 'NA' as 0. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/cell_kinds.h"
#include "sql/scalars.h"

static struct sql_form casts_form_of(const meshsync_type *type)
{
    switch (msy_type_is_scalar(type) ? type->kind : -1) {
    case -1: return (struct sql_form){.kind = SQL_T_NESTED};
    case MESHSYNC_KIND_NULL: return (struct sql_form){.kind = SQL_T_ANY};
    case MESHSYNC_KIND_BOOL: return (struct sql_form){.kind = SQL_T_BOOL};
    case MESHSYNC_KIND_STR: return (struct sql_form){.kind = SQL_T_TEXT};
    case MESHSYNC_KIND_JSON: return (struct sql_form){.kind = SQL_T_JSON};
    case MESHSYNC_KIND_BYTES: return (struct sql_form){.kind = SQL_T_BLOB};
    case MESHSYNC_KIND_DATE: return (struct sql_form){.kind = SQL_T_DATE};
    case MESHSYNC_KIND_TIME_OF_DAY: return (struct sql_form){.kind = SQL_T_CLOCK};
    case MESHSYNC_KIND_LOCAL_TIME:
    case MESHSYNC_KIND_LOCAL_TIME_NS: return (struct sql_form){.kind = SQL_T_LOCAL};
    case MESHSYNC_KIND_TIME:
    case MESHSYNC_KIND_TIME_NS: return (struct sql_form){.kind = SQL_T_ZONED};
    case MESHSYNC_KIND_DURATION:
        return (struct sql_form){.kind = SQL_T_DURATION, .scale = SQL_US_SCALE};
    case MESHSYNC_KIND_DURATION_NS:
        return (struct sql_form){.kind = SQL_T_DURATION, .scale = SQL_NS_SCALE};
    case MESHSYNC_KIND_DECIMAL:
        return type->scale <= SQL_DIGITS_MAX
                   ? (struct sql_form){.kind = SQL_T_DECIMAL, .scale = type->scale}
                   : (struct sql_form){.kind = SQL_T_REAL};
    default:
        return (struct sql_form){.kind = type->kind <= MESHSYNC_KIND_U8 ? SQL_T_INT : SQL_T_REAL};
    }
}

struct sql_form sql_column_form(const struct sql_column *column)
{
    static const uint8_t kinds[] = {
        [SQL_ANY] = SQL_T_ANY,     [SQL_INT] = SQL_T_INT,    [SQL_REAL] = SQL_T_REAL,
        [SQL_BLOB] = SQL_T_BLOB,   [SQL_TEXT] = SQL_T_TEXT,  [SQL_TIME] = SQL_T_TIME,
        [SQL_CLOCK] = SQL_T_CLOCK, [SQL_DIGITS] = SQL_T_TEXT};
    return column->varied || column->name == NULL || column->class == SQL_ANY
               ? (struct sql_form){.kind = kinds[column->class]}
               : casts_form_of(&column->type);
}

bool sql_same_form(const meshsync_type *a, const meshsync_type *b)
{
    return sql_form_pack(casts_form_of(a)) == sql_form_pack(casts_form_of(b));
}

#define CASTS_TIME_REMEDY "write '2026-07-01 12:00:00', or for seconds datetime(x, 'unixepoch')"

static const struct {
    const char *name, *remedy;
} casts_kinds[] = {
    [SQL_T_NULL] = {"NULL", NULL},
    [SQL_T_ANY] = {"a value of no fixed type", NULL},
    [SQL_T_BOOL] = {"a condition", "compare it, or use IS NOT NULL"},
    [SQL_T_INT] = {"an integer", NULL},
    [SQL_T_DECIMAL] = {"a decimal", NULL},
    [SQL_T_DURATION] = {"a number of seconds", NULL},
    [SQL_T_NUMBER] = {"a number", NULL},
    [SQL_T_REAL] = {"a number", NULL},
    [SQL_T_DATE] = {"a date", "write '2026-07-01', or CAST both sides AS TIMESTAMP"},
    [SQL_T_TIME] = {"a time", CASTS_TIME_REMEDY},
    [SQL_T_LOCAL] = {"a time without a zone",
                     "write '2026-07-01 12:00:00' without an offset, or CAST it AS TIMESTAMPTZ"},
    [SQL_T_ZONED] = {"a time with a zone", CASTS_TIME_REMEDY},
    [SQL_T_CLOCK] = {"a time of day", "write '12:30:00'"},
    [SQL_T_NESTED] = {"a list, a struct or a map", NULL},
    [SQL_T_JSON] = {"JSON", NULL},
    [SQL_T_TEXT] = {"text", NULL},
    [SQL_T_BLOB] = {"bytes", NULL},
    [SQL_T_ROW] = {"a row of values", NULL}};

const char *sql_kind_name(int kind)
{
    return casts_kinds[kind].name;
}

static const char *casts_remedy(struct sql_value value, int kind)
{
    static const char *const remedies[][2] = {
        {"[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]*",
         "use unixepoch(x) for seconds, julianday(x) for days, and date(x, '+1 day') or "
         "datetime(x, '+1 hour') to add"},
        {"[0-9][0-9]:[0-9][0-9]*",
         "use unixepoch(x) - unixepoch('00:00') for seconds, and time(x, '+1 hour') to add"},
        {"[[{\"]*", "take a number out of JSON or a vector with ->> or json_each()"},
        {"[Nn]a[Nn]", "exclude it with WHERE NOT isnan(x)"},
        {"*[0-9],[0-9]*", "use replace() to remove the comma, or to make it a point"}};
    double real = 0;
    if (casts_kinds[kind].remedy != NULL) {
        return casts_kinds[kind].remedy;
    }
    if (value.type == SQLITE_BLOB) {
        return "read bytes with hex(), length() or CAST(x AS TEXT)";
    }
    for (size_t i = 0; value.type == SQLITE_TEXT && i < sizeof remedies / sizeof *remedies; i++) {
        if (sqlite3_strglob(remedies[i][0], (const char *)value.bytes.data) == 0) {
            return remedies[i][1];
        }
    }
    return !sql_as_real(value, &real)
               ? "exclude it with nullif() or WHERE, or extract the number with substr() or "
                 "replace(); for text, use || and CAST(x AS TEXT)"
           : kind == SQL_T_INT && real != trunc(real)
               ? "say how to round it, with trunc(x) or round(x)"
               : "CAST it AS REAL, or as a DECIMAL with more digits";
}

static bool casts_to_bool(struct sql_form from, struct sql_value *value)
{
    const char *text = (const char *)value->bytes.data;
    double real = 0;
    if ((sql_is_number(from.kind) || value->type <= SQLITE_FLOAT) && sql_as_real(*value, &real)) {
        *value = sql_of_integer(real != 0);
        return true;
    }
    const struct sql_token word = {SQL_TOKEN_WORD, text, text + value->bytes.len};
    *value = sql_of_integer(sql_token_is(word, "true t yes y 1"));
    return value->integer != 0 || sql_token_is(word, "false f no n 0");
}

/* A decimal is rounded as in DuckDB. To get an integer, SQLite cuts off what others round, so that
 * fails wherever the two differ. */
static bool casts_to_exact(struct sql_query *query, struct sql_form from, struct sql_form to,
                           char *room, struct sql_value *value)
{
    const bool exact = (to.flags & SQL_CAST_EXACT) != 0;
    sql_units units = 0;
    double real = 0;
    int lost = -1;
    if (value->type == SQLITE_FLOAT && !sql_is_exact(from.kind) && !exact) {
        const double scaled = value->real * (double)sql_power(to.scale);
        if (!(fabs(scaled) < 1e38)) {
            return false;
        }
        units = (sql_units)scaled;
        lost = round(scaled) != trunc(scaled) ? 5 : -1;
    } else if (!sql_as_units(*value, to.scale, &units, &lost) || (lost >= 0 && exact)) {
        return false;
    }
    if (to.kind == SQL_T_INT) {
        *value = sql_of_integer((int64_t)units);
        return units == (int64_t)units && lost < 5;
    }
    if (lost >= 5 && sql_as_real(*value, &real)) {
        units += real < 0 ? -1 : 1;
    }
    const sql_units most = sql_power(to.precision > 0 ? to.precision : SQL_DIGITS_MAX);
    return units < most && units > -most && sql_of_units(query, units, to.scale, room, value);
}

static bool casts_to_time(struct sql_query *query, struct sql_form from, struct sql_form to,
                          char *room, struct sql_value *value)
{
    const bool exact = (to.flags & SQL_CAST_EXACT) != 0;
    sql_units ns = 0;
    if (!sql_as_time(*value, sql_is_time(from.kind) ? from.kind : to.kind, &ns)) {
        return false;
    }
    /* Databases disagree whether a local time or a day follows an offset, or drops it. */
    const char *clock = strchr((const char *)value->bytes.data, ':');
    const char *offset = clock != NULL ? strpbrk(clock, "Zz+-") : NULL;
    if (offset != NULL &&
        (exact ? to.kind == SQL_T_LOCAL
               : to.kind != SQL_T_ZONED && strpbrk(offset, "123456789") != NULL)) {
        return false;
    }
    return !(exact && to.kind == SQL_T_DATE && ns % SQL_DAY_NS != 0) &&
           sql_of_time(query, ns, to.kind, room, value);
}

/* Gives the text that DuckDB and PostgreSQL give. */
static meshsync_bytes casts_text(struct sql_form from, const struct sql_value *value, char *room)
{
    meshsync_bytes text = value->bytes;
    sql_units units = 0;
    int lost = 0;
    if (from.kind == SQL_T_BOOL) {
        return meshsync_bytes_of(value->integer != 0 ? "true" : "false");
    }
    if (sql_is_exact(from.kind) && sql_as_units(*value, from.scale, &units, &lost)) {
        return sql_units_text(units, from.scale, room);
    }
    if (from.kind > SQL_T_DATE && from.kind <= SQL_T_CLOCK) {
        const bool fraction = memchr(text.data, '.', text.len) != NULL;
        while (fraction && text.data[text.len - 1] == '0') {
            text.len--;
        }
        (void)snprintf(room, SQL_SCALAR_BYTES, "%.*s%s", (int)text.len, (const char *)text.data,
                       from.kind == SQL_T_ZONED ? "+00" : "");
        return meshsync_bytes_of(room);
    }
    const struct sql_value real = sql_of_real((double)value->integer);
    return sql_text(from.kind == SQL_T_REAL && value->type == SQLITE_INTEGER ? &real : value, room);
}

static bool casts_convert(struct sql_query *query, struct sql_form from, struct sql_form to,
                          char *room, struct sql_value *value)
{
    double real = 0;
    if (to.kind == SQL_T_TEXT || to.kind == SQL_T_JSON) {
        *value = (struct sql_value){.type = SQLITE_TEXT, .bytes = casts_text(from, value, room)};
        if (to.kind == SQL_T_JSON && from.kind >= SQL_T_NUMBER && from.kind <= SQL_T_REAL &&
            sql_as_real(*value, &real) && !isfinite(real)) {
            (void)snprintf(room, SQL_SCALAR_BYTES, "\"%s\"",
                           isnan(real) ? SQL_NAN
                           : real < 0  ? "-Infinity"
                                       : "Infinity");
            value->bytes = meshsync_bytes_of(room);
        }
        return true;
    }
    if (value->type == SQLITE_BLOB && !sql_is_exact(from.kind)) {
        return false;
    }
    switch (to.kind) {
    case SQL_T_BOOL: return casts_to_bool(from, value);
    case SQL_T_INT:
    case SQL_T_DURATION:
    case SQL_T_DECIMAL: return casts_to_exact(query, from, to, room, value);
    case SQL_T_NUMBER: return sql_as_number(value);
    case SQL_T_REAL:
        if (!sql_as_real(*value, &real)) {
            return false;
        }
        *value = sql_of_real(real);
        return true;
    default: return casts_to_time(query, from, to, room, value);
    }
}

bool sql_cast(struct sql_query *query, struct sql_form from, struct sql_form to,
              char room[SQL_SCALAR_BYTES], struct sql_value *value)
{
    struct sql_value given = *value;
    sql_units units = 0;
    int lost = -1;
    /* DuckDB rounds such a text, so that '0.1' equals 0. */
    if ((to.flags & SQL_CAST_PLACES) != 0 && given.type == SQLITE_TEXT &&
        sql_as_units(given, to.scale, &units, &lost) && lost >= 0) {
        return sql_misfit(query, given, to.scale > 0 ? "a decimal of that scale" : "an integer",
                          "databases disagree whether to round it, so CAST it AS REAL, or write it "
                          "without quotes");
    }
    if (casts_convert(query, from, to, room, value)) {
        return true;
    }
    *value = given;
    if (query->again || (to.flags & SQL_CAST_LENIENT) != 0) {
        return false;
    }
    if (sql_is_exact(from.kind)) {
        given = (struct sql_value){.type = SQLITE_TEXT, .bytes = casts_text(from, value, room)};
    }
    return sql_misfit(query, given, sql_kind_name(to.kind), casts_remedy(given, to.kind));
}

static bool casts_call(struct sql_call *call)
{
    call->result = sql_of_sqlite(call->values[0]);
    return sql_cast(call->query, sql_form_at(call->values[1]), sql_form_at(call->values[2]),
                    call->room, &call->result) ||
           (call->query->status == MESHSYNC_OK && !call->query->again);
}

const struct sql_scalar sql_cast_functions[] = {{":cast", 3, casts_call}, {NULL, 0, NULL}};
