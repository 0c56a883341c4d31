/* SPDX-License-Identifier: Apache-2.0 */
/* Calls SQLite's date functions, and fails where they would silently return NULL. */
#include <string.h>

#include "reader/cells.h"
#include "sql/scalars.h"

enum { MODIFIERS_YEAR_1 = 1721426 /* As a Julian day. */ };

#define MODIFIERS_NUMBER_REMEDY "for seconds since 1970, write datetime(x, 'unixepoch')"

/* Leaves the result in *call, which it compiles if that is NULL. */
static bool modifiers_run(struct sql_query *query, sqlite3_stmt **call, const char *name, int count,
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

static bool modifiers_is_valid(struct sql_query *query, int count, sqlite3_value **values)
{
    sqlite3_stmt *call = NULL;
    const bool valid = modifiers_run(query, &call, "julianday", count, values) &&
                       sqlite3_column_type(call, 0) != SQLITE_NULL;
    (void)sqlite3_finalize(call);
    return valid;
}

static const char *modifiers_remedy(sqlite3_value *time)
{
    if (sqlite3_value_type(time) <= SQLITE_FLOAT) {
        return MODIFIERS_NUMBER_REMEDY ", and divide milliseconds by 1000";
    }
    const char *text = (const char *)sql_of_sqlite(time).bytes.data;
    return sqlite3_stricmp(text, SQL_NAN) == 0 ? "exclude it with WHERE NOT isnan(x)"
           : strchr(text, '%') != NULL
               ? "the format comes first, as in strftime('%Y-%m', x)"
               : "write it as 2026-07-01 12:00:00, or exclude it with WHERE date(x) IS NOT NULL";
}

/* The time is values[first]. A format precedes it, and modifiers follow it. */
static bool modifiers_explain(struct sql_query *query, const char *name, int first, int count,
                              sqlite3_value **values)
{
    int bad = count; /* A number may be valid only with its modifier, so search backwards. */
    while (bad > first && !modifiers_is_valid(query, bad - first, values + first)) {
        bad--;
    }
    bad = bad == count ? 0 : bad;
    const char *remedy = bad < first ? "use %Y, %m, %d, %H, %M, %S, %f, %j, %s, %w and %W"
                         : bad > first
                             ? "write '+7 days', '-1 hour', 'start of month' or 'weekday 1'"
                             : modifiers_remedy(values[bad]);
    const char *role = bad < first ? "format" : bad > first ? "modifier" : "time";
    const struct sql_value value = sql_of_sqlite(values[bad]);
    char digits[REAL_TEXT_BYTES], room[CELL_SHOWN_BYTES];
    const meshsync_bytes text = sql_text(&value, digits);
    return sql_fail(query, MESHSYNC_E_TYPE, "%s() cannot read the %s '%s'; %s", name, role,
                    cell_show((const char *)text.data, text.len, room), remedy);
}

static void modifiers_finalize(void *statement)
{
    (void)sqlite3_finalize(statement);
}

/* Takes the name of a function, and its arguments. */
bool sql_modify_time(struct sql_call *call)
{
    struct sql_query *query = call->query;
    const char *name = sql_text_at(call, 0);
    const int first = strcmp(name, "strftime") == 0;
    const int count = call->count - 1;
    sqlite3_value **values = call->values + 1;
    sqlite3_stmt *statement = sqlite3_get_auxdata(call->context, 0);
    const bool cached = statement != NULL;
    bool good = modifiers_run(query, &statement, name, count, values) ||
                sql_fail(query, MESHSYNC_E_INVALID, "%s", sqlite3_errmsg(query->plain));
    if (good && sqlite3_column_type(statement, 0) == SQLITE_NULL) {
        good = modifiers_explain(query, name, first, count, values);
    } else if (good && count == first + 1 && sqlite3_value_type(values[first]) == SQLITE_INTEGER &&
               sqlite3_value_int64(values[first]) < MODIFIERS_YEAR_1) {
        good = sql_fail(query, MESHSYNC_E_TYPE,
                        "%s() would count %lld as days since 4714 BC; " MODIFIERS_NUMBER_REMEDY,
                        name, sqlite3_value_int64(values[first]));
    } else if (good) {
        sqlite3_result_value(call->context, sqlite3_column_value(statement, 0));
    }
    (void)sqlite3_reset(statement);
    if (!cached) {
        sqlite3_set_auxdata(call->context, 0, statement, modifiers_finalize);
    }
    return good;
}
