/* SPDX-License-Identifier: Apache-2.0 */
/* Splits SQL into tokens. Any text is accepted, since SQLite reports the syntax errors. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "sql/sql.h"

static const char *tokens_after_word(const char *at)
{
    while (isalnum((uint8_t)*at) || *at == '_' || *at == '$' || (uint8_t)*at >= 0x80) {
        at++;
    }
    return at;
}

static const char *tokens_after(const char *text, const char *end)
{
    const char *found = strstr(text, end);
    return found != NULL ? found + strlen(end) : text + strlen(text);
}

static const char *tokens_after_quotes(const char *at)
{
    const char close[] = {(char)(*at == '[' ? ']' : *at), '\0'};
    do {
        at = tokens_after(at + 1, close);
    } while (*at == close[0] && *at != ']');
    return at;
}

static const char *tokens_after_space(const char *at)
{
    for (;;) {
        at += strspn(at, " \t\n\v\f\r");
        if (strncmp(at, "\xef\xbb\xbf", 3) == 0) {
            at += 3;
        } else if (strncmp(at, "--", 2) == 0 || strncmp(at, "/*", 2) == 0) {
            at = tokens_after(at + 2, *at == '-' ? "\n" : "*/");
        } else {
            return at;
        }
    }
}

struct sql_token sql_token(const char *text)
{
    const char *at = tokens_after_space(text);
    const char *word = tokens_after_word(at);
    if (*at == '\0') {
        return (struct sql_token){SQL_TOKEN_END, at, at};
    }
    if (isdigit((uint8_t)at[*at == '.'])) {
        char *end = NULL;
        (void)strtod(at, &end);
        return (struct sql_token){SQL_TOKEN_NUMBER, at, tokens_after_word(end)};
    }
    if (strchr("'\"`[", *at) != NULL) {
        return (struct sql_token){SQL_TOKEN_QUOTED, at, tokens_after_quotes(at)};
    }
    if (sqlite3_strnicmp(at, "x'", 2) == 0) {
        return (struct sql_token){SQL_TOKEN_VALUE, at, tokens_after(at + 2, "'")};
    }
    if (strchr("?:@$#", *at) != NULL) {
        return (struct sql_token){SQL_TOKEN_VALUE, at, tokens_after_word(at + 1)};
    }
    if (word > at) {
        return (struct sql_token){SQL_TOKEN_WORD, at, word};
    }
    const struct sql_token two = {SQL_TOKEN_SYMBOL, at, at + 2};
    const int len =
        strncmp(at, "->>", 3) == 0 ? 3 : 1 + sql_token_is(two, "-> || << >> <= >= <> != ==");
    return (struct sql_token){SQL_TOKEN_SYMBOL, at, at + len};
}

bool sql_token_is(struct sql_token token, const char *words)
{
    while (*words != '\0') {
        const int len = (int)strcspn(words, " ");
        if (len == token.end - token.start && sqlite3_strnicmp(words, token.start, len) == 0) {
            return true;
        }
        words += len + (words[len] == ' ');
    }
    return false;
}
