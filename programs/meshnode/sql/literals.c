/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the numbers in a query equal to those that an import stores. On x86-64, SQLite rounds
 * twice, and reads about one decimal in 5,000 as its neighbour. Further digits prevent that. */
#include <float.h>
#include <stdio.h>
#include <stdlib.h>

#include "sql/sql.h"

static bool literals_is_decimal(struct sql_token token, double *number)
{
    char *end = NULL;
    if (token.kind != SQL_TOKEN_NUMBER || sqlite3_strnicmp(token.start, "0x", 2) == 0) {
        return false;
    }
    *number = strtod(token.start, &end);
    return end == token.end;
}

static bool literals_is_misread(struct sql_query *query, const char *text, size_t len,
                                double number)
{
    sqlite3_stmt *parse = query->to_number;
    const bool differs = number <= DBL_MAX &&
                         sqlite3_bind_text(parse, 1, text, (int)len, SQLITE_STATIC) == SQLITE_OK &&
                         sqlite3_step(parse) == SQLITE_ROW &&
                         sqlite3_column_double(parse, 0) != number;
    return (sqlite3_reset(parse) == SQLITE_OK || sql_no_memory(query)) && differs;
}

/* SQLite misreads the tiniest numbers with any digits, so they become an exact product. */
static bool literals_append(struct sql_buffer *out, double number)
{
    char text[64];
    const int len = number < 1e-280
                        ? snprintf(text, sizeof text, "(%.18e*%.18e)", number * 0x1p256, 0x1p-256)
                        : snprintf(text, sizeof text, "%.18e", number);
    return sql_append(out, text, (size_t)len);
}

bool sql_widen_literals(struct sql_query *query, struct sql_buffer *out)
{
    bool good = sql_append(out, "", 0);
    for (const char *at = query->text; good && *at != '\0';) {
        double number = 0;
        const struct sql_token token = sql_token(at);
        if (literals_is_decimal(token, &number) &&
            literals_is_misread(query, token.start, (size_t)(token.end - token.start), number)) {
            good = sql_append(out, at, (size_t)(token.start - at)) && literals_append(out, number);
        } else {
            good = sql_append(out, at, (size_t)(token.end - at));
        }
        at = token.end;
    }
    query->text = good ? out->data : query->text;
    return (good || sql_no_memory(query)) && query->status == MESHSYNC_OK;
}
