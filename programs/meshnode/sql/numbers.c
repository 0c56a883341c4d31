/* SPDX-License-Identifier: Apache-2.0 */
/* Checks each value that a query uses as a number. SQLite silently takes the leading digits of
 * any text, so that a date counts as its year. operands.c puts these checks into the query. */
#include <math.h>
#include <string.h>

#include "reader/cells.h"
#include "sql/sql.h"

static bool numbers_is_nan(sqlite3_value *value)
{
    return sqlite3_value_type(value) == SQLITE_TEXT && sqlite3_value_bytes(value) == 3 &&
           sqlite3_stricmp((const char *)sqlite3_value_text(value), SQL_NAN) == 0;
}

static const char *numbers_remedy(sqlite3_value *value)
{
    static const char *const remedies[][2] = {
        {"[0-9][0-9][0-9][0-9]-[0-9][0-9]-[0-9][0-9]*",
         "use unixepoch(x) for seconds, julianday(x) for days, date(x) for the date, and "
         "date(x, '+1 day') or datetime(x, '+1 hour') to add"},
        {"[0-9][0-9]:[0-9][0-9]*",
         "use unixepoch(x) - unixepoch('00:00') for seconds, and time(x, '+1 hour') to add"},
        {"[[{\"]*", "take a number out of JSON or a vector with ->> or json_each()"},
        {"[Nn]a[Nn]", "exclude it with WHERE NOT isnan(x)"},
        {"*[0-9],[0-9]*", "use replace() to remove the comma, or to make it a point"}};
    if (sqlite3_value_type(value) == SQLITE_BLOB) {
        return "read bytes with hex(), length() or CAST(x AS TEXT)";
    }
    const char *text = (const char *)sql_of_sqlite(value).bytes.data;
    for (size_t i = 0; i < sizeof remedies / sizeof remedies[0]; i++) {
        if (sqlite3_strglob(remedies[i][0], text) == 0) {
            return remedies[i][1];
        }
    }
    return "exclude it with nullif() or WHERE, or extract the number with substr() or replace(); "
           "for text, use || and CAST(x AS TEXT)";
}

/* `counted` is false for functions, of which some return NULL instead. */
static void numbers_warn(struct sql_query *query, sqlite3_value *value, bool counted)
{
    if (query->warning[0] != '\0') {
        return;
    }
    const meshsync_bytes text = sql_of_sqlite(value).bytes;
    char room[CELL_SHOWN_BYTES];
    const char *shown = cell_show((const char *)text.data, text.len, room);
    if (counted) {
        sql_warn(query, "the query counts '%s' as %g; %s", shown, sqlite3_value_double(value),
                 numbers_remedy(value));
    } else {
        sql_warn(query, "the query passes '%s' to a function that needs a number; %s", shown,
                 numbers_remedy(value));
    }
}

static bool numbers_is_other(sqlite3_value *value)
{
    const int type = sqlite3_value_numeric_type(value);
    return type == SQLITE_TEXT || type == SQLITE_BLOB;
}

static double numbers_read(struct sql_query *query, sqlite3_value *value, bool counted)
{
    if (numbers_is_other(value)) {
        if (numbers_is_nan(value)) {
            return (double)NAN;
        }
        numbers_warn(query, value, counted);
    }
    return sqlite3_value_double(value);
}

double sql_number(struct sql_query *query, sqlite3_value *value)
{
    return numbers_read(query, value, true);
}

void sql_expect_number(struct sql_query *query, sqlite3_value *value)
{
    if (numbers_is_other(value)) {
        numbers_warn(query, value, true);
    }
}

void sql_return_real(sqlite3_context *context, double real)
{
    if (isnan(real)) {
        sqlite3_result_text(context, SQL_NAN, -1, SQLITE_STATIC);
    } else {
        sqlite3_result_double(context, real);
    }
}

static void numbers_pass(sqlite3_context *context, sqlite3_value *value, bool counted)
{
    struct sql_query *query = sqlite3_user_data(context);
    sqlite3_result_value(context, value);
    if (sqlite3_value_type(value) != SQLITE_INTEGER &&
        !isfinite(numbers_read(query, value, counted)) && !query->nonfinite) {
        query->again = query->nonfinite = true;
        sqlite3_result_error_code(context, SQLITE_INTERRUPT);
    }
}

static void numbers_operand(sqlite3_context *context, int count, sqlite3_value **values)
{
    (void)count;
    numbers_pass(context, values[0], true);
}

static void numbers_argument(sqlite3_context *context, int count, sqlite3_value **values)
{
    (void)count;
    numbers_pass(context, values[0], false);
}

/* An operand of % or of a bitwise operator. */
static void numbers_whole(sqlite3_context *context, int count, sqlite3_value **values)
{
    const long long integer = sqlite3_value_int64(values[0]);
    const double real = sqlite3_value_double(values[0]);
    numbers_operand(context, count, values);
    if (sqlite3_value_type(values[0]) == SQLITE_FLOAT && real != (double)integer) {
        sql_warn(sqlite3_user_data(context),
                 "%% or a bitwise operator counts %.15g as %lld; use mod(x, y), or "
                 "CAST(x AS INTEGER) to accept that",
                 real, integer);
    }
}

/* A conversion to an integer may drop a fraction, but not the exponent of '1e3'. */
static void numbers_integer(sqlite3_context *context, int count, sqlite3_value **values)
{
    struct sql_query *query = sqlite3_user_data(context);
    const long long integer = sqlite3_value_int64(values[0]);
    const double real = sqlite3_value_double(values[0]);
    (void)count;
    sqlite3_result_value(context, values[0]);
    sql_expect_number(query, values[0]);
    if (sqlite3_value_type(values[0]) == SQLITE_FLOAT && trunc(real) != (double)integer) {
        sql_warn(query, "the query counts %.15g as the integer %lld; use CAST(x AS REAL)", real,
                 integer);
    }
}

/* The second argument of round(). */
static void numbers_places(sqlite3_context *context, int count, sqlite3_value **values)
{
    numbers_argument(context, count, values);
    if (sqlite3_value_int64(values[0]) < 0) {
        sql_warn(sqlite3_user_data(context),
                 "round() counts negative places as 0; for hundreds, write round(x / 100.0) * 100");
    }
}

static void numbers_finalize(void *statement)
{
    (void)sqlite3_finalize(statement);
}

static void numbers_evaluate(sqlite3_context *context, sqlite3_stmt *formula, int count,
                             sqlite3_value **values)
{
    bool nan = false;
    bool infinite = false;
    int code = SQLITE_OK;
    for (int i = 0; i < count && code == SQLITE_OK; i++) {
        if (sqlite3_value_type(values[i]) == SQLITE_NULL) {
            return;
        }
        nan |= numbers_is_nan(values[i]);
        infinite |= isinf(sqlite3_value_double(values[i])) != 0;
        code = sqlite3_bind_value(formula, i + 1, values[i]);
    }
    if (code != SQLITE_OK || sqlite3_step(formula) != SQLITE_ROW) {
        sqlite3_result_error(context, sqlite3_errmsg(sqlite3_db_handle(formula)), -1);
    } else if (nan || (infinite && sqlite3_column_type(formula, 0) == SQLITE_NULL)) {
        sql_return_real(context, (double)NAN);
    } else {
        sqlite3_result_value(context, sqlite3_column_value(formula, 0));
    }
    (void)sqlite3_reset(formula);
}

/* Evaluates the formula in the first argument, with the other arguments as its parameters. */
static void numbers_apply(sqlite3_context *context, int count, sqlite3_value **values)
{
    struct sql_query *query = sqlite3_user_data(context);
    sqlite3_stmt *formula = sqlite3_get_auxdata(context, 0);
    if (formula != NULL) {
        numbers_evaluate(context, formula, count - 1, values + 1);
        return;
    }
    char *text = sqlite3_mprintf("SELECT %s", sqlite3_value_text(values[0]));
    if (text != NULL && sqlite3_prepare_v2(query->plain, text, -1, &formula, NULL) == SQLITE_OK) {
        numbers_evaluate(context, formula, count - 1, values + 1);
        sqlite3_set_auxdata(context, 0, formula, numbers_finalize);
    } else {
        sqlite3_result_error(context, sqlite3_errmsg(query->plain), -1);
    }
    sqlite3_free(text);
}

static void numbers_test(sqlite3_context *context, sqlite3_value *value, int wanted)
{
    if (sqlite3_value_type(value) != SQLITE_NULL) {
        const double real = sql_number(sqlite3_user_data(context), value);
        sqlite3_result_int(context, wanted == (isnan(real)   ? FP_NAN
                                               : isinf(real) ? FP_INFINITE
                                                             : FP_NORMAL));
    }
}

static void numbers_isnan(sqlite3_context *context, int count, sqlite3_value **values)
{
    (void)count;
    numbers_test(context, values[0], FP_NAN);
}

static void numbers_isinf(sqlite3_context *context, int count, sqlite3_value **values)
{
    (void)count;
    numbers_test(context, values[0], FP_INFINITE);
}

static void numbers_isfinite(sqlite3_context *context, int count, sqlite3_value **values)
{
    (void)count;
    numbers_test(context, values[0], FP_NORMAL);
}

int sql_add_checks(struct sql_query *query)
{
    static const struct {
        const char *name;
        int count;
        void (*call)(sqlite3_context *context, int count, sqlite3_value **values);
    } checks[] = {{":operand", 1, numbers_operand},   {":cast", 1, numbers_operand},
                  {":argument", 1, numbers_argument}, {":whole", 1, numbers_whole},
                  {":integer", 1, numbers_integer},   {":places", 1, numbers_places},
                  {":apply", -1, numbers_apply},      {"isnan", 1, numbers_isnan},
                  {"isinf", 1, numbers_isinf},        {"isfinite", 1, numbers_isfinite}};
    int code = SQLITE_OK;
    for (size_t i = 0; i < sizeof checks / sizeof checks[0] && code == SQLITE_OK; i++) {
        code = sqlite3_create_function(query->db, checks[i].name, checks[i].count,
                                       SQLITE_UTF8 | SQLITE_DETERMINISTIC, query, checks[i].call,
                                       NULL, NULL);
    }
    return code;
}
