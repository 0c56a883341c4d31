/* SPDX-License-Identifier: Apache-2.0 */
/* Makes the numbers in a query equal to those that an import stores. On x86-64, SQLite rounds
 * twice, and reads about one decimal in 5,000 as its neighbour. Further digits prevent that. */
#include <ctype.h>
#include <float.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sql/sql.h"

static bool literals_is_word(char c)
{
    return isalnum((unsigned char)c) || c == '_' || c == '$' || (unsigned char)c >= 0x80;
}

static size_t literals_until(const char *text, size_t start, const char *end)
{
    const char *found = strstr(text + start, end);
    return found != NULL ? (size_t)(found - text) + strlen(end) : strlen(text);
}

/* Returns the length of a comment, a quoted text or a word, or else 1. */
static size_t literals_skip(const char *text)
{
    size_t len = 0;
    if (strchr("'\"`[", text[0]) != NULL) {
        return literals_until(text, 1, (const char[]){(char)(text[0] == '[' ? ']' : text[0]), 0});
    }
    if (strncmp(text, "--", 2) == 0 || strncmp(text, "/*", 2) == 0) {
        return literals_until(text, 2, text[0] == '-' ? "\n" : "*/");
    }
    while (literals_is_word(text[len])) {
        len++;
    }
    return len > 0 ? len : 1;
}

/* Returns the length of a decimal number, or 0. */
static size_t literals_number(const char *text, double *number)
{
    char *end = NULL;
    if (!isdigit((unsigned char)text[text[0] == '.']) || sqlite3_strnicmp(text, "0x", 2) == 0) {
        return 0;
    }
    *number = strtod(text, &end);
    return literals_is_word(*end) ? 0 : (size_t)(end - text);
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
        size_t len = literals_number(at, &number);
        if (len > 0 && literals_is_misread(query, at, len, number)) {
            good = literals_append(out, number);
        } else {
            len = len > 0 ? len : literals_skip(at);
            good = sql_append(out, at, len);
        }
        at += len;
    }
    query->text = good ? out->data : query->text;
    return (good || sql_no_memory(query)) && query->status == MESHSYNC_OK;
}
