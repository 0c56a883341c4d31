/* SPDX-License-Identifier: Apache-2.0 */
/* Reads expressions, with SQLite's precedence. A translation replaces an operation only by a call,
 * so that the other operators keep their operands. */
#include <string.h>

#include "sql/syntax.h"

enum {
    LEVEL_OR = 1,
    LEVEL_AND,
    LEVEL_NOT,
    LEVEL_EQUAL,
    LEVEL_LESS,
    LEVEL_BITS,
    LEVEL_SUM,
    LEVEL_PRODUCT,
    LEVEL_CONCAT,
    LEVEL_COLLATE,
    LEVEL_UNARY
};

static struct sql_expr expressions_from(struct sql_parser *in, int lowest);

struct sql_expr sql_expression(struct sql_parser *in)
{
    return expressions_from(in, LEVEL_OR);
}

struct sql_list sql_expressions(struct sql_parser *in)
{
    struct sql_list list = {.count = 0};
    do {
        sql_push(in, &list, sql_expression(in));
    } while (sql_take(in, ","));
    return list;
}

static struct sql_expr expressions_at_level(const char *text, int kind, int level)
{
    struct sql_expr expr = sql_typed(text, kind);
    expr.level = (uint8_t)level;
    return expr;
}

/* Reads a subquery in parentheses, as a row of any length. */
static struct sql_expr expressions_subquery(struct sql_parser *in, bool *single)
{
    sql_expect(in, "(");
    const struct sql_select select = sql_select(in, NULL);
    struct sql_expr row = sql_typed(sql_write(in, "(%s)", select.text), SQL_T_ROW);
    sql_expect(in, ")");
    row.items = select.columns;
    row.select = select.text;
    *single = select.single;
    return row;
}

static struct sql_expr expressions_group(struct sql_parser *in)
{
    bool single = false;
    if (sql_at_select(in, 1)) {
        const struct sql_expr row = expressions_subquery(in, &single);
        if (row.items.count != 1) {
            return row;
        }
        struct sql_expr *value = row.items.at;
        value->text = single ? value->text : sql_write(in, "\":only\"(%s)", value->text);
        return sql_derived(sql_write(in, "(%s)", sql_converted(in, row.select, row.items)),
                           value->type);
    }
    sql_expect(in, "(");
    const struct sql_list items = sql_expressions(in);
    struct sql_expr expr = sql_typed("", SQL_T_ROW);
    sql_expect(in, ")");
    expr.items = items;
    expr = items.count == 1 ? items.at[0] : expr;
    if (expr.steps == 0) {
        expr.text = sql_write(in, "(%s)", sql_join(in, items, ","));
    }
    expr.level = 0;
    return expr;
}

static struct sql_expr expressions_case(struct sql_parser *in)
{
    struct sql_list tests = {.count = 0};
    struct sql_list results = {.count = 0};
    struct sql_list parts = {.count = 0};
    const int base = !sql_at(in, "when");
    if (base) {
        sql_push(in, &tests, sql_expression(in));
    }
    while (sql_take(in, "when")) {
        const struct sql_expr test = sql_expression(in);
        sql_push(in, &tests, base ? test : sql_for(in, 'c', test));
        sql_expect(in, "then");
        sql_push(in, &results, sql_expression(in));
    }
    if (sql_take(in, "else")) {
        sql_push(in, &results, sql_expression(in));
    }
    sql_expect(in, "end");
    if (base) {
        sql_compare(in, tests, false);
    }
    const struct sql_type type = sql_unify(in, results);
    for (int i = 0; i < results.count; i++) {
        const char *result = results.at[i].text;
        sql_push(in, &parts,
                 sql_typed(base + i < tests.count
                               ? sql_write(in, "WHEN %s THEN %s", tests.at[base + i].text, result)
                               : sql_write(in, "ELSE %s", result),
                           SQL_T_NULL));
    }
    return sql_derived(sql_write(in, "CASE %s %s END",
                                 base && tests.count > 0 ? tests.at[0].text : "",
                                 sql_join(in, parts, " ")),
                       type);
}

static struct sql_expr expressions_primary(struct sql_parser *in)
{
    static const struct {
        const char *word;
        int kind;
    } constants[] = {{"null", SQL_T_NULL},
                     {"current_date", SQL_T_DATE},
                     {"current_time", SQL_T_CLOCK},
                     {"current_timestamp", SQL_T_TIME}};
    const struct sql_token token = sql_peek(in, 0);
    const bool call = sql_token_is(sql_peek(in, 1), "(");
    bool single = false;
    for (size_t i = 0; i < sizeof constants / sizeof constants[0]; i++) {
        if (sql_take(in, constants[i].word)) {
            return sql_typed(constants[i].word, constants[i].kind);
        }
    }
    if (token.kind == SQL_TOKEN_NUMBER || token.kind == SQL_TOKEN_VALUE ||
        (*token.start == '\'' && !sql_token_is(sql_peek(in, 1), "."))) {
        return sql_literal(in, false);
    }
    if (sql_take(in, "exists")) {
        return sql_typed(sql_write(in, "EXISTS %s", expressions_subquery(in, &single).text),
                         SQL_T_BOOL);
    }
    return sql_at(in, "(")              ? expressions_group(in)
           : sql_take(in, "case")       ? expressions_case(in)
           : call && sql_at(in, "cast") ? sql_cast_expression(in)
           : call                       ? sql_function(in)
                                        : sql_reference(in);
}

static struct sql_expr expressions_prefixed(struct sql_parser *in)
{
    if (sql_take(in, "not")) {
        const struct sql_expr test = sql_for(in, 'c', expressions_from(in, LEVEL_NOT));
        return expressions_at_level(sql_write(in, "NOT %s", test.text), SQL_T_BOOL, LEVEL_NOT);
    }
    const char op = *sql_peek(in, 0).start;
    if (!sql_take(in, "- + ~")) {
        return expressions_primary(in);
    }
    if (op == '-' && sql_peek(in, 0).kind == SQL_TOKEN_NUMBER) {
        return sql_literal(in, true);
    }
    const struct sql_expr operand = expressions_from(in, LEVEL_UNARY);
    const struct sql_expr minus_one = sql_typed("-1", SQL_T_INT);
    if (op == '+') {
        return sql_derived(sql_write(in, "+ %s", operand.text), operand.type);
    }
    if (op == '-') {
        return sql_arithmetic(in, operand, '*', minus_one);
    }
    return expressions_at_level(
        sql_write(in, "~%s", sql_arithmetic(in, operand, '&', minus_one).text), SQL_T_INT,
        LEVEL_CONCAT); /* Elsewhere, ~ binds as loosely as ||. */
}

/* Returns 0 unless an operator follows. */
static int expressions_level(const struct sql_parser *in)
{
    static const char *const operators[] = {
        [LEVEL_OR] = "or",
        [LEVEL_AND] = "and",
        [LEVEL_NOT] = "",
        [LEVEL_EQUAL] = "= == <> != is in like glob match regexp between isnull notnull not",
        [LEVEL_LESS] = "< <= > >=",
        [LEVEL_BITS] = "& | << >>",
        [LEVEL_SUM] = "+ -",
        [LEVEL_PRODUCT] = "* / %",
        [LEVEL_CONCAT] = "|| -> ->>",
        [LEVEL_COLLATE] = "collate"};
    int level = LEVEL_COLLATE;
    while (level > 0 && !sql_at(in, operators[level])) {
        level--;
    }
    return level;
}

static struct sql_expr expressions_compared(struct sql_parser *in, struct sql_expr operand)
{
    if (operand.level == LEVEL_EQUAL || operand.level == LEVEL_LESS) {
        (void)sql_refuse(in, "SQLite groups a chain of comparisons differently from other "
                             "databases; add parentheses, or join the comparisons with AND");
    }
    return operand;
}

static struct sql_expr expressions_bound(struct sql_parser *in, int level)
{
    return expressions_compared(in, expressions_from(in, level + 1));
}

static const char *expressions_in(struct sql_parser *in, struct sql_expr left, const char *op)
{
    struct sql_list items = {.count = 0};
    bool single = false;
    sql_push(in, &items, left);
    if (!sql_at(in, "(")) {
        (void)sql_refuse(in, "IN takes a list or a query in parentheses; write IN (SELECT ...)");
    } else if (sql_at_select(in, 1)) {
        struct sql_expr pair[] = {left, expressions_subquery(in, &single)};
        if (left.type.kind != SQL_T_ROW) {
            pair[0] = sql_typed("", SQL_T_ROW);
            pair[0].items = items;
        }
        sql_compare(in, (struct sql_list){pair, 2}, false);
        return sql_write(in, "%s %s %s", pair[0].text, op, pair[1].text);
    }
    sql_expect(in, "(");
    while (!sql_at(in, ")") && (items.count == 1 || sql_take(in, ",")) &&
           sql_peek(in, 0).kind != SQL_TOKEN_END) {
        struct sql_expr item = sql_expression(in);
        item.type.plain = false; /* IN uses only the affinity of its left side. */
        sql_push(in, &items, item);
    }
    sql_expect(in, ")");
    sql_compare(in, items, false);
    return items.count == 0
               ? ""
               : sql_write(in, "%s %s (%s)", items.at[0].text, op,
                           sql_join(in, (struct sql_list){items.at + 1, items.count - 1}, ","));
}

static const char *expressions_match(struct sql_parser *in, struct sql_expr left, bool negated)
{
    const bool like = sql_at(in, "like");
    const char *op = sql_copy(in, in->next + 1);
    const char *text = sql_for(in, 't', left).text;
    const char *pattern = sql_for(in, 't', expressions_bound(in, LEVEL_EQUAL)).text;
    if (!like) {
        return sql_write(in, "%s %s%s %s", text, negated ? "NOT " : "", op, pattern);
    }
    if (sql_take(in, "escape")) {
        pattern = sql_write(in, "%s,%s", pattern,
                            sql_for(in, 't', expressions_bound(in, LEVEL_EQUAL)).text);
    }
    return sql_write(in, negated ? "(NOT \":like\"(%s,%s))" : "\":like\"(%s,%s)", text, pattern);
}

static const char *expressions_comparison(struct sql_parser *in, struct sql_expr left, int level)
{
    const int start = in->next;
    const bool is = sql_take(in, "is");
    const bool negated = sql_take(in, "not");
    if (!is && sql_take(in, "null isnull notnull")) {
        return sql_write(in, "%s %s", left.text, sql_span(in, start));
    }
    left = is ? left : expressions_compared(in, left);
    if (!is && sql_at(in, "like glob match regexp")) {
        return expressions_match(in, left, negated);
    }
    if (!is && sql_take(in, "in")) {
        return expressions_in(in, left, negated ? "NOT IN" : "IN");
    }
    const bool between = !is && sql_at(in, "between");
    in->next += !is ? 1 : sql_at(in, "distinct") ? 2 : 0;
    const char *op = sql_span(in, start);
    const bool truth = is && sql_at(in, "true false") && !sql_token_is(sql_peek(in, -1), "from");
    struct sql_expr items[] = {left, expressions_bound(in, between ? LEVEL_NOT : level), left};
    if (between) {
        sql_expect(in, "and");
        items[2] = expressions_bound(in, level);
    }
    if (truth && items[1].type.kind == SQL_T_BOOL) {
        items[0] = sql_for(in, 'c', left);
    }
    sql_compare(in, (struct sql_list){items, 2 + between}, between || level == LEVEL_LESS);
    return sql_write(in, between ? "%s %s %s AND %s" : "%s %s %s", items[0].text, op, items[1].text,
                     items[2].text);
}

static struct sql_expr expressions_concat(struct sql_parser *in, struct sql_expr left)
{
    const char *op = sql_copy(in, in->next + 1);
    struct sql_expr pair[] = {left, expressions_from(in, LEVEL_COLLATE)};
    if (*op == '|') {
        for (int i = 0; i < 2; i++) {
            pair[i] = pair[i].type.kind >= SQL_T_NESTED
                          ? sql_for(in, 's', pair[i])
                          : sql_convert(in, pair[i], (struct sql_form){.kind = SQL_T_TEXT});
        }
        return expressions_at_level(sql_write(in, "%s || %s", pair[0].text, pair[1].text),
                                    SQL_T_TEXT, LEVEL_CONCAT);
    }
    const char *path = pair[1].type.kind == SQL_T_INT ? sql_write(in, "\":path\"(%s)", pair[1].text)
                                                      : sql_for(in, 'v', pair[1]).text;
    /* No database adds to a name, so only a position can be read in two ways. */
    return expressions_at_level(sql_write(in, "%s %s %s", sql_for(in, 't', left).text, op, path),
                                strlen(op) == 2 ? SQL_T_JSON : SQL_T_ANY,
                                pair[1].literal.data != NULL ? 0 : LEVEL_CONCAT);
}

static struct sql_expr expressions_operation(struct sql_parser *in, struct sql_expr left, int level)
{
    if (level == LEVEL_EQUAL || level == LEVEL_LESS) {
        return expressions_at_level(expressions_comparison(in, left, level), SQL_T_BOOL, level);
    }
    if (level == LEVEL_CONCAT) {
        return expressions_concat(in, left);
    }
    if (level == LEVEL_COLLATE) {
        left.text = sql_write(in, "%s %s", left.text, sql_copy(in, in->next + 2));
        left.type.collated = !sql_is_number(left.type.kind);
        left.literal.data = NULL;
        left.steps = 0;
        return left;
    }
    const char *op = sql_copy(in, in->next + 1);
    const struct sql_expr right = expressions_from(in, level + 1);
    if (level <= LEVEL_AND) {
        return expressions_at_level(sql_write(in, "%s %s %s", sql_for(in, 'c', left).text, op,
                                              sql_for(in, 'c', right).text),
                                    SQL_T_BOOL, level);
    }
    if (left.level == LEVEL_CONCAT || right.level == LEVEL_CONCAT) {
        (void)sql_refuse(in, "SQLite applies ||, ->> and ~ before arithmetic, and other databases "
                             "after it; add parentheses");
    }
    return sql_arithmetic(in, left, *op, right);
}

static struct sql_expr expressions_from(struct sql_parser *in, int lowest)
{
    struct sql_scope *scope = in->scope;
    const int start = in->next;
    const int bare = scope->bare.count;
    const int barriers = scope->barriers;
    sql_descend(in);
    struct sql_expr expr = expressions_prefixed(in);
    for (;;) {
        if (scope->bare.count > bare && scope->barriers == barriers &&
            expr.type.kind != SQL_T_ROW) {
            scope->bare.count = bare + 1;
            scope->bare.at[bare].text = expr.text;
            scope->bare.at[bare].name = sql_span(in, start);
        }
        const int level = expressions_level(in);
        if (level < lowest) {
            in->depth--;
            return expr;
        }
        expr = expressions_operation(in, expr, level);
    }
}
