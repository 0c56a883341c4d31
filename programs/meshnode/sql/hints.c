/* SPDX-License-Identifier: Apache-2.0 */
/* Names SQLite's form of what a failed query has written as for PostgreSQL or DuckDB. */
#include <string.h>

#include "sql/sql.h"

static const char *hints_for(struct sql_token token)
{
    static const char *const hints[][2] = {
        {"within", "instead of WITHIN GROUP, write percentile_cont(x, 0.5)"},
        {"interval date_add dateadd", "to add to a time, write datetime(x, '+1 day')"},
        {"extract date_part year month day hour minute",
         "for a part of a time, write CAST(strftime('%Y', x) AS INTEGER)"},
        {"date_trunc", "write date(x, 'start of month') or strftime('%Y-%m-%d %H:00', x)"},
        {"date_diff datediff epoch age", "b - a gives seconds, or days for two dates"},
        {"now today", "write datetime('now') or date('now')"},
        {"to_timestamp", "write datetime(x, 'unixepoch')"},
        {"ilike", "write lower(x) LIKE 'a%'"},
        {"greatest least", "write max(a, b) or min(a, b), which give NULL if either is NULL"},
        {":", "instead of ::, write CAST(x AS DATE)"}};
    for (size_t i = 0; i < sizeof hints / sizeof hints[0]; i++) {
        if (sql_token_is(token, hints[i][0])) {
            return hints[i][1];
        }
    }
    return NULL;
}

const char *sql_hint(const char *text, const char *message)
{
    if (strstr(message, "no such function: ") == message ||
        sqlite3_stricmp(message, "no such column: interval") == 0) {
        return hints_for(sql_token(strchr(message, ':') + 1));
    }
    if (strstr(message, "no such column") == message) {
        return "SELECT * shows the columns, and text takes single quotes";
    }
    const bool syntax =
        strstr(message, "syntax error") != NULL || strstr(message, "unrecognized token") != NULL;
    for (struct sql_token token = sql_token(text); syntax && token.kind != SQL_TOKEN_END;
         token = sql_token(token.end)) {
        if (*token.start == '[') {
            return "for the first item of a list, write x ->> 0";
        }
        if (sql_token_is(token, "within interval extract ilike :")) {
            return hints_for(token);
        }
    }
    return NULL;
}
