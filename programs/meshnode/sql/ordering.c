/* SPDX-License-Identifier: Apache-2.0 */
/* Reads ORDER BY and the definitions of windows. */
#include <stdlib.h>
#include <string.h>

#include "sql/syntax.h"

int sql_result_term(struct sql_parser *in, struct sql_list results)
{
    const struct sql_token token = sql_peek(in, 0);
    const struct sql_token after = sql_peek(in, 1);
    char *end = NULL;
    if (after.kind != SQL_TOKEN_END &&
        !sql_token_is(after, ", ) ; asc desc nulls collate " SQL_CLAUSES)) {
        return -1;
    }
    if (token.kind == SQL_TOKEN_NUMBER) {
        const long position = strtol(token.start, &end, 10);
        const bool found = end == token.end && position >= 1 && position <= results.count;
        in->next += found;
        return found ? (int)position - 1 : -1;
    }
    if (token.kind != SQL_TOKEN_WORD && (token.kind != SQL_TOKEN_QUOTED || *token.start == '\'')) {
        return -1;
    }
    const char *name = sql_name(in);
    for (int i = 0; i < results.count; i++) {
        if (results.at[i].aliased && sqlite3_stricmp(results.at[i].name, name) == 0) {
            return i;
        }
    }
    in->next--;
    return -1;
}

/* NULL sorts last, as in DuckDB. Saying so would keep the stored order of a key from serving. */
const char *sql_direction(struct sql_parser *in, struct sql_type type)
{
    const bool descends = sql_at(in, "desc");
    (void)sql_take(in, "asc desc");
    const char *nulls = sql_at(in, "nulls")           ? sql_copy(in, in->next + 2)
                        : descends || type.never_null ? ""
                                                      : "NULLS LAST";
    return sql_write(in, "%s %s", descends ? " DESC" : "", nulls);
}

/* With `measured`, a frame measures distances in the first key. */
static struct sql_list ordering_terms(struct sql_parser *in, struct sql_list results, bool measured)
{
    struct sql_list terms = {.count = 0};
    sql_expect(in, "by");
    do {
        const int place = sql_result_term(in, results);
        struct sql_expr term = place >= 0 ? results.at[place] : sql_expression(in);
        const char *text = term.text;
        const char *collation = "";
        while (sql_at(in, "collate")) {
            collation = sql_copy(in, in->next + 2);
            term.type.collated = true;
        }
        term = measured && term.type.kind == SQL_T_ANY ? sql_for(in, 'n', term) : term;
        sql_order(in, (struct sql_list){&term, 1});
        text = place >= 0 && term.text == text ? sql_write(in, "%d", place + 1) : term.text;
        term.text = sql_write(in, "%s %s%s", text, collation, sql_direction(in, term.type));
        sql_push(in, &terms, term);
    } while (sql_take(in, ","));
    return terms;
}

const char *sql_order_by(struct sql_parser *in, struct sql_list results)
{
    return sql_write(in, " ORDER BY %s", sql_join(in, ordering_terms(in, results, false), ","));
}

/* Returns true if the frame, which ends at a position, is a RANGE with a distance. */
static bool ordering_is_measured(const struct sql_parser *in, int end)
{
    bool distance = false;
    for (int position = end - 1; position >= in->next; position--) {
        const struct sql_token token = sql_lexeme_at(in, position).token;
        if (sql_token_is(token, "rows range groups")) {
            return distance && sql_token_is(token, "range");
        }
        distance |= sql_token_is(token, "preceding following") &&
                    !sql_token_is(sql_lexeme_at(in, position - 1).token, "unbounded");
    }
    return false;
}

struct sql_expr sql_window(struct sql_parser *in)
{
    struct sql_type key = {.kind = SQL_T_NULL};
    const char *text = "";
    sql_expect(in, "(");
    const int end = sql_find(in, "");
    const bool measured = ordering_is_measured(in, end);
    if (!sql_at(in, "partition order rows range groups )")) {
        const struct sql_list windows = in->scope->windows;
        text = sql_copy(in, in->next + 1);
        for (int i = 0; i < windows.count; i++) {
            key = sqlite3_stricmp(windows.at[i].name, text) == 0 ? windows.at[i].type : key;
        }
    }
    if (sql_take(in, "partition")) {
        sql_expect(in, "by");
        text = sql_write(in, "%s PARTITION BY %s", text, sql_join(in, sql_expressions(in), ","));
    }
    if (sql_take(in, "order")) {
        const struct sql_list terms = ordering_terms(in, (struct sql_list){.count = 0}, measured);
        key = terms.count > 0 ? terms.at[0].type : key;
        text = sql_write(in, "%s ORDER BY %s", text, sql_join(in, terms, ","));
    }
    /* SQLite adds the distance in floating point. */
    if (measured && key.kind != SQL_T_NULL &&
        (!sql_is_number(key.kind) || key.scale > 0 || key.wide)) {
        (void)sql_refuse(in, sql_write(in,
                                       "cannot measure a RANGE in %s; order by unixepoch(x), "
                                       "julianday(x), an integer or CAST(x AS REAL)",
                                       sql_kind_name(key.kind)));
    }
    text = sql_write(in, "(%s %s)", text, sql_copy(in, end));
    sql_expect(in, ")");
    return sql_derived(text, key);
}
