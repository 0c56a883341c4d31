/* SPDX-License-Identifier: Apache-2.0 */
/* Calls SQLite's date functions, and names the argument for which they silently return NULL.
 * operands.c turns date(x) into ":date"('date', x). */
#include <string.h>

#include "reader/cells.h"
#include "sql/sql.h"

enum { TIMES_YEAR_1 = 1721426 /* As a Julian day. */ };

#define TIMES_NUMBER_REMEDY "for seconds since 1970, write datetime(x, 'unixepoch')"

/* Leaves the result in *call, which it compiles if that is NULL. */
static bool times_run(struct sql_query *query, sqlite3_stmt **call, const char *name, int count,
                      sqlite3_value **values)
{
    int code = SQLITE_OK;
    if (*call == NULL) {
        sqlite3_str *text = sqlite3_str_new(NULL);
        sqlite3_str_appendf(text, "SELECT %s(", name);
        for (int left = count; left > 0; left--) {
            sqlite3_str_appendall(text, left > 1 ? "?," : "?)");
        }
        char *whole = sqlite3_str_finish(text);
        code =
            whole != NULL ? sqlite3_prepare_v2(query->plain, whole, -1, call, NULL) : SQLITE_NOMEM;
        sqlite3_free(whole);
    }
    for (int i = 0; i < count && code == SQLITE_OK; i++) {
        code = sqlite3_bind_value(*call, i + 1, values[i]);
    }
    return code == SQLITE_OK && sqlite3_step(*call) == SQLITE_ROW;
}

static bool times_is_valid(struct sql_query *query, int count, sqlite3_value **values)
{
    sqlite3_stmt *call = NULL;
    const bool valid = times_run(query, &call, "julianday", count, values) &&
                       sqlite3_column_type(call, 0) != SQLITE_NULL;
    (void)sqlite3_finalize(call);
    return valid;
}

static const char *times_remedy(sqlite3_value *time)
{
    if (sqlite3_value_type(time) <= SQLITE_FLOAT) {
        return TIMES_NUMBER_REMEDY ", and divide milliseconds by 1000";
    }
    const char *text = (const char *)sql_of_sqlite(time).bytes.data;
    return sqlite3_stricmp(text, SQL_NAN) == 0 ? "exclude it with WHERE NOT isnan(x)"
           : strchr(text, '%') != NULL
               ? "the format comes first, as in strftime('%Y-%m', x)"
               : "write it as 2026-07-01 12:00:00, or exclude it with WHERE date(x) IS NOT NULL";
}

/* The time is values[first]. A format precedes it, and modifiers follow it. */
static void times_explain(struct sql_query *query, const char *name, int first, int count,
                          sqlite3_value **values)
{
    for (int i = 0; i < count; i++) {
        if (sqlite3_value_type(values[i]) == SQLITE_NULL) {
            return;
        }
    }
    int bad = count; /* A number may be valid only with its modifier, so search backwards. */
    while (bad > first && !times_is_valid(query, bad - first, values + first)) {
        bad--;
    }
    bad = bad == count ? 0 : bad;
    const char *remedy = bad < first ? "use %Y, %m, %d, %H, %M, %S, %f, %j, %s, %w and %W"
                         : bad > first
                             ? "write '+7 days', '-1 hour', 'start of month' or 'weekday 1'"
                             : times_remedy(values[bad]);
    const char *role = bad < first ? "format" : bad > first ? "modifier" : "time";
    const struct sql_value value = sql_of_sqlite(values[bad]);
    char digits[REAL_TEXT_BYTES], room[CELL_SHOWN_BYTES];
    const meshsync_bytes text = sql_text(&value, digits);
    sql_warn(query, "%s() gives NULL for the %s '%s'; %s", name, role,
             cell_show((const char *)text.data, text.len, room), remedy);
}

static void times_finalize(void *statement)
{
    (void)sqlite3_finalize(statement);
}

static void times_call(sqlite3_context *context, int count, sqlite3_value **values)
{
    struct sql_query *query = sqlite3_user_data(context);
    const char *name = (const char *)sql_of_sqlite(values[0]).bytes.data;
    const int first = sqlite3_stricmp(name, "strftime") == 0;
    sqlite3_stmt *call = sqlite3_get_auxdata(context, 0);
    const bool cached = call != NULL;
    values++;
    count--;
    if (!times_run(query, &call, name, count, values)) {
        sqlite3_result_error(context, sqlite3_errmsg(query->plain), -1);
    } else if (sqlite3_column_type(call, 0) != SQLITE_NULL) {
        sqlite3_result_value(context, sqlite3_column_value(call, 0));
        if (count == first + 1 && sqlite3_value_type(values[first]) == SQLITE_INTEGER &&
            sqlite3_value_int64(values[first]) < TIMES_YEAR_1) {
            sql_warn(query, "%s() counts %lld as days since 4714 BC; " TIMES_NUMBER_REMEDY, name,
                     sqlite3_value_int64(values[first]));
        }
    } else if (query->warning[0] == '\0') {
        times_explain(query, name, first, count, values);
    }
    (void)sqlite3_reset(call);
    if (!cached) {
        sqlite3_set_auxdata(context, 0, call, times_finalize);
    }
}

int sql_add_times(struct sql_query *query)
{
    /* review.c knows the form of a result by the function's name. */
    static const char *const names[] = {":date",      ":time",      ":datetime",
                                        ":julianday", ":unixepoch", ":strftime"};
    int code = SQLITE_OK;
    for (size_t i = 0; i < sizeof names / sizeof names[0] && code == SQLITE_OK; i++) {
        code = sqlite3_create_function(query->db, names[i], -1, SQLITE_UTF8 | SQLITE_DETERMINISTIC,
                                       query, times_call, NULL, NULL);
    }
    return code;
}
