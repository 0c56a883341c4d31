/* SPDX-License-Identifier: Apache-2.0 */
/* Reads SELECT, VALUES, their compounds and WITH. */
#include <string.h>

#include "sql/syntax.h"

bool sql_at_select(const struct sql_parser *in, int ahead)
{
    const struct sql_token token = sql_peek(in, ahead);
    const int kind = sql_peek(in, ahead + 1).kind;
    return sql_token_is(token, "select values") ||
           (sql_token_is(token, "with") && (kind == SQL_TOKEN_WORD || kind == SQL_TOKEN_QUOTED));
}

const char *sql_alias(struct sql_parser *in, const char *keywords)
{
    const struct sql_token token = sql_peek(in, 0);
    if (*token.start == '\'') {
        (void)sql_refuse(in, "SQLite reads a text after a value as a name; write AS name, or for a "
                             "constant CAST('2026-07-01' AS DATE)");
    }
    return sql_take(in, "as") || token.kind == SQL_TOKEN_QUOTED ||
                   (token.kind == SQL_TOKEN_WORD && !sql_token_is(token, keywords) &&
                    (!sql_token_is(token, SQL_CLAUSES) || sql_find(in, SQL_CLAUSES) != in->next))
               ? sql_name(in)
               : NULL;
}

static const char *selects_column_name(struct sql_parser *in, int place)
{
    return sql_write(in, "\":%d\"", place);
}

/* Gives the columns of a query as another one sees them. */
static struct sql_list selects_outside(struct sql_parser *in, struct sql_list results)
{
    struct sql_list columns = {.count = 0};
    for (int i = 0; i < results.count; i++) {
        sql_push(in, &columns,
                 (struct sql_expr){.text = selects_column_name(in, i),
                                   .type = results.at[i].type,
                                   .literal = results.at[i].literal,
                                   .name = results.at[i].name,
                                   .aliased = true});
    }
    return columns;
}

const char *sql_converted(struct sql_parser *in, const char *select, struct sql_list columns)
{
    struct sql_list names = {.count = 0};
    struct sql_list results = {.count = 0};
    bool changed = false;
    for (int i = 0; i < columns.count; i++) {
        const struct sql_expr *column = &columns.at[i];
        const char *name = selects_column_name(in, i);
        changed |= strcmp(name, column->text) != 0;
        sql_push(in, &names, sql_typed(name, SQL_T_NULL));
        sql_push(in, &results,
                 sql_typed(sql_write(in, "%s AS \"%w\"", column->text,
                                     column->name != NULL ? column->name : ""),
                           SQL_T_NULL));
    }
    return !changed ? select
                    : sql_write(in, "WITH \":\"(%s) AS (%s) SELECT %s FROM \":\"",
                                sql_join(in, names, ","), select, sql_join(in, results, ","));
}

/* Converts a column of all rows to one type. With `ordered`, it is also sorted. */
static struct sql_type selects_unify(struct sql_parser *in, struct sql_list rows, int place,
                                     bool ordered)
{
    struct sql_list column = {.count = 0};
    for (int i = 0; i < rows.count; i++) {
        if (place >= rows.at[i].items.count) {
            (void)sql_refuse(in, "the rows of a query differ in length");
            return (struct sql_type){.kind = SQL_T_NULL};
        }
        sql_push(in, &column, rows.at[i].items.at[place]);
    }
    const struct sql_type type = sql_unify(in, column);
    for (int i = 0; i < column.count && ordered; i++) {
        column.at[i].type = type;
    }
    if (ordered) {
        sql_order(in, column);
    }
    for (int i = 0; i < column.count; i++) {
        column.at[i].name = rows.at[i].items.at[place].name;
        column.at[i].aliased = true;
        rows.at[i].items.at[place] = column.at[i];
    }
    return type;
}

static struct sql_list selects_unify_all(struct sql_parser *in, struct sql_list rows)
{
    const struct sql_list columns =
        selects_outside(in, rows.count > 0 ? rows.at[0].items : (struct sql_list){.count = 0});
    for (int i = 0; i < columns.count && rows.count > 1; i++) {
        columns.at[i].type = selects_unify(in, rows, i, false);
        columns.at[i].literal.data = NULL;
    }
    return columns;
}

static struct sql_select selects_values(struct sql_parser *in)
{
    struct sql_list rows = {.count = 0};
    do {
        struct sql_expr row = sql_typed("", SQL_T_ROW);
        sql_expect(in, "(");
        row.items = sql_expressions(in);
        sql_expect(in, ")");
        sql_push(in, &rows, row);
    } while (sql_take(in, ","));
    const struct sql_list columns = selects_unify_all(in, rows);
    for (int i = 0; i < columns.count; i++) {
        columns.at[i].name = sql_write(in, "column%d", i + 1);
    }
    for (int i = 0; i < rows.count; i++) {
        rows.at[i].text = sql_write(in, "(%s)", sql_join(in, rows.at[i].items, ","));
    }
    return (struct sql_select){sql_write(in, "VALUES %s", sql_join(in, rows, ",")), columns,
                               rows.count == 1};
}

/* Adds the columns of `*` or of `name.*`. */
static void selects_star(struct sql_parser *in, struct sql_list *results)
{
    struct sql_scope *scope = in->scope;
    const char *qualifier = sql_at(in, "*") ? NULL : sql_name(in);
    in->next += qualifier != NULL ? 2 : 1;
    for (int i = 0; i < scope->columns.count; i++) {
        struct sql_expr column = scope->columns.at[i];
        if (!column.hidden &&
            (qualifier == NULL
                 ? !column.shared
                 : column.qualifier != NULL && sqlite3_stricmp(column.qualifier, qualifier) == 0)) {
            column.text = column.qualifier == NULL
                              ? sql_write(in, "\"%w\"", column.name)
                              : sql_write(in, "\"%w\".\"%w\"", column.qualifier, column.name);
            sql_push(in, results, column);
            sql_push(in, &scope->bare, column);
        }
    }
}

static const char *selects_results(struct sql_parser *in)
{
    struct sql_list results = {.count = 0};
    struct sql_list parts = {.count = 0};
    do {
        const int start = in->next;
        if (sql_at(in, "*") ||
            (sql_token_is(sql_peek(in, 1), ".") && sql_token_is(sql_peek(in, 2), "*"))) {
            selects_star(in, &results);
            sql_push(in, &parts, sql_typed(sql_span(in, start), SQL_T_NULL));
            continue;
        }
        struct sql_expr result = sql_expression(in);
        const char *written = sql_span(in, start);
        const char *alias = sql_alias(in, "");
        const bool renamed = alias != NULL || result.name == NULL;
        result.name = alias != NULL ? alias : renamed ? written : result.name;
        result.aliased = alias != NULL;
        sql_push(in, &results, result);
        sql_push(in, &parts,
                 sql_typed(sql_write(in, renamed ? "%s AS \"%w\"" : "%s", result.text, result.name),
                           SQL_T_NULL));
    } while (sql_take(in, ","));
    in->scope->results = results;
    return sql_join(in, parts, ",");
}

static const char *selects_windows(struct sql_parser *in)
{
    struct sql_list *windows = &in->scope->windows;
    if (!sql_take(in, "window")) {
        return "";
    }
    do {
        const char *name = sql_copy(in, in->next + 1); /* SQLite keeps the quotes of this name. */
        sql_expect(in, "as");
        struct sql_expr window = sql_window(in);
        window.name = name;
        window.text = sql_write(in, "%s AS %s", name, window.text);
        sql_push(in, windows, window);
    } while (sql_take(in, ","));
    return sql_write(in, " WINDOW %s", sql_join(in, *windows, ","));
}

/* Adds the texts of the terms to `groups`, where a position or an alias stands for its result. */
static const char *selects_groups(struct sql_parser *in, struct sql_list *groups)
{
    struct sql_list terms = {.count = 0};
    if (!sql_take(in, "group")) {
        return "";
    }
    sql_expect(in, "by");
    do {
        const int start = in->next;
        const int bare = in->scope->bare.count;
        const int place = sql_result_term(in, in->scope->results);
        in->next = start;
        const struct sql_expr term = sql_expression(in);
        sql_push(in, &terms, term);
        sql_push(in, groups,
                 place >= 0 && in->scope->bare.count == bare ? in->scope->results.at[place] : term);
    } while (sql_take(in, ","));
    return sql_write(in, " GROUP BY %s", sql_join(in, terms, ","));
}

/* SQLite takes a column outside any aggregate from any row of the group, unless there is exactly
 * one min() or max(), whose row it then takes. So each such column must have only one value. */
static const char *selects_having(struct sql_parser *in, const char *condition,
                                  struct sql_list groups)
{
    const struct sql_scope *scope = in->scope;
    struct sql_list tests = {.count = 0};
    const bool picks = scope->extremes != 1 && (scope->aggregates > 0 || groups.count > 0);
    for (int i = 0; i < scope->bare.count && picks; i++) {
        const struct sql_expr *bare = &scope->bare.at[i];
        bool grouped = false;
        for (int k = 0; k < groups.count; k++) {
            grouped |= strcmp(groups.at[k].text, bare->text) == 0;
        }
        if (!grouped) {
            const char *test = sql_write(in, "\":only\"(%s,%Q)", bare->text, bare->name);
            sql_push(in, &tests, sql_typed(test, SQL_T_NULL));
        }
    }
    if (tests.count > 0) { /* The list is never empty, and its values are computed in any case. */
        condition = sql_write(in, "(%s) AND (count(*) >= 0 OR 0 IN (%s))",
                              condition != NULL ? condition : "1", sql_join(in, tests, ","));
    }
    return condition != NULL ? sql_write(in, " HAVING %s", condition) : "";
}

/* The tables and windows are read first, because the results need their types. With `alone`, an
 * ORDER BY that follows belongs to this SELECT. */
static struct sql_select selects_clauses(struct sql_parser *in, bool alone)
{
    struct sql_scope *scope = in->scope;
    struct sql_list groups = {.count = 0};
    const char *distinct = sql_at(in, "distinct all") ? sql_copy(in, in->next + 1) : "";
    const int start = in->next;
    in->next = sql_find(in, SQL_CLAUSES);
    const struct sql_list sources = sql_take(in, "from") ? sql_sources(in) : groups;
    const int rest = in->next;
    in->next = sql_find(in, "window order limit union intersect except");
    const char *windows = selects_windows(in);
    const int end = in->next;
    in->next = start;
    const char *results = selects_results(in);
    const int bare = scope->bare.count;
    const char *from =
        sources.count > 0 ? sql_write(in, " FROM %s", sql_sources_text(in, sources)) : "";
    in->next = rest;
    const char *where = sql_take(in, "where")
                            ? sql_write(in, " WHERE %s", sql_for(in, 'c', sql_expression(in)).text)
                            : "";
    const char *group = selects_groups(in, &groups);
    scope->bare.count = bare;
    const char *having = sql_take(in, "having") ? sql_for(in, 'c', sql_expression(in)).text : NULL;
    if (*windows == '\0' && in->next != end) {
        sql_expect(in, "");
    }
    in->next = end;
    const char *order = alone && sql_take(in, "order") ? sql_order_by(in, scope->results) : "";
    return (struct sql_select){
        sql_write(in, "SELECT %s %s%s%s%s%s%s%s", distinct, results, from, where, group,
                  selects_having(in, having, groups), windows, order),
        selects_outside(in, scope->results),
        sources.count == 0 || *order != '\0' || (scope->aggregates > 0 && groups.count == 0)};
}

static struct sql_select selects_core(struct sql_parser *in, bool alone)
{
    struct sql_scope scope = {.outer = in->scope};
    struct sql_select select;
    in->scope = &scope;
    if (sql_take(in, "values")) {
        select = selects_values(in);
    } else {
        sql_expect(in, "select");
        select = selects_clauses(in, alone);
    }
    in->scope = scope.outer;
    return select;
}

/* Reads a term of a compound's ORDER BY, and returns the position of its column. */
static int selects_compound_term(struct sql_parser *in, struct sql_list arms)
{
    while (sql_token_is(sql_peek(in, 1), ".")) {
        in->next += 2;
    }
    const int start = in->next;
    for (int i = 0; i < arms.count; i++) {
        const int place = sql_result_term(in, arms.at[i].items);
        if (place >= 0) {
            return place;
        }
    }
    in->next = sql_find(in, ", asc desc nulls collate limit");
    const char *written = sql_span(in, start);
    for (int i = 0; arms.count > 0 && i < arms.at[0].items.count; i++) {
        if (sqlite3_stricmp(arms.at[0].items.at[i].name, written) == 0) {
            return i;
        }
    }
    return sql_refuse(in, "order a UNION by the names or positions of its columns");
}

/* The ORDER BY of a recursive table only steers the recursion, so it needs no check. */
static const char *selects_compound_order(struct sql_parser *in, struct sql_list arms, bool checked)
{
    struct sql_list terms = {.count = 0};
    sql_expect(in, "by");
    do {
        const int place = selects_compound_term(in, arms);
        const char *collation = sql_at(in, "collate") ? sql_copy(in, in->next + 2) : "";
        const struct sql_type type = selects_unify(in, arms, place, checked && *collation == '\0');
        const char *direction = sql_direction(in, type);
        sql_push(in, &terms,
                 sql_typed(sql_write(in, "%d %s%s", place + 1, collation, direction), SQL_T_NULL));
    } while (sql_take(in, ","));
    return sql_write(in, " ORDER BY %s", sql_join(in, terms, ","));
}

/* Each arm has its operator as its name. */
static struct sql_select selects_compound(struct sql_parser *in, struct sql_cte *defined)
{
    struct sql_list arms = {.count = 0};
    const char *op = "";
    bool united = false;
    do {
        const struct sql_select select = selects_core(in, false);
        const int start = in->next;
        sql_push(in, &arms,
                 (struct sql_expr){
                     .text = "", .items = select.columns, .select = select.text, .name = op});
        if (defined != NULL && !defined->recursive && arms.count == 1) {
            defined->columns = selects_outside(in, select.columns);
            for (int i = 0; i < defined->columns.count; i++) {
                defined->columns.at[i].type = sql_derived("", defined->columns.at[i].type).type;
            }
        }
        if (united && sql_at(in, "intersect")) {
            (void)sql_refuse(in, "SQLite applies INTERSECT after an earlier UNION or EXCEPT, and "
                                 "other databases before it; put one of them in a subquery");
        }
        united |= sql_at(in, "union except");
        (void)(sql_take(in, "union intersect except") && sql_take(in, "all"));
        op = sql_span(in, start);
    } while (*op != '\0');
    const struct sql_list columns = selects_unify_all(in, arms);
    const bool ordered = sql_take(in, "order");
    const char *order =
        ordered ? selects_compound_order(in, arms, defined == NULL || !defined->recursive) : "";
    for (int i = 0; i < arms.count; i++) {
        struct sql_expr *arm = &arms.at[i];
        const char *text = sql_converted(in, arm->select, arm->items);
        arm->text =
            sql_write(in, text == arm->select ? "%s %s" : "%s SELECT * FROM (%s)", arm->name, text);
    }
    return (struct sql_select){sql_write(in, "%s%s", sql_join(in, arms, " "), order), columns,
                               ordered};
}

/* Notes the tables of WITH, which all see each other. */
static void selects_with(struct sql_parser *in)
{
    struct sql_cte *outer = in->ctes;
    (void)sql_take(in, "recursive");
    do {
        struct sql_cte *cte = sql_allocate(in, sizeof *cte);
        if (cte == NULL) {
            return;
        }
        *cte = (struct sql_cte){.next = in->ctes, .scope = in->scope, .start = in->next};
        cte->name = sql_name(in);
        while (sql_take(in, cte->names.count == 0 ? "(" : ",")) {
            sql_push(in, &cte->names, (struct sql_expr){.text = "", .name = sql_name(in)});
        }
        (void)sql_take(in, ")");
        in->next = sql_find(in, "(");
        cte->body = in->next + 1;
        in->next = sql_at(in, "(") ? sql_lexeme_at(in, in->next).number : in->next;
        sql_expect(in, ")");
        in->ctes = cte;
    } while (sql_take(in, ","));
    for (struct sql_cte *cte = in->ctes; cte != outer; cte = cte->next) {
        cte->visible = in->ctes;
    }
}

/* Puts the tables that were used before a query. */
static const char *selects_with_text(struct sql_parser *in, const struct sql_cte *outer,
                                     const char *select)
{
    struct sql_list used = {.count = 0};
    const int next = in->next;
    for (const struct sql_cte *cte = in->ctes; cte != outer; cte = cte->next) {
        in->next = cte->body;
        if (cte->text != NULL) {
            const char *text = sql_write(in, "%s%s)", sql_span(in, cte->start), cte->text);
            sql_push(in, &used, sql_typed(text, SQL_T_NULL));
        }
    }
    in->next = next;
    return used.count > 0 ? sql_write(in, "WITH %s %s", sql_join(in, used, ","), select) : select;
}

struct sql_select sql_select(struct sql_parser *in, struct sql_cte *defined)
{
    struct sql_cte *outer = in->ctes;
    sql_descend(in);
    if (sql_take(in, "with")) {
        selects_with(in);
    }
    const bool compound = sql_token_is(
        sql_lexeme_at(in, sql_find(in, "union intersect except")).token, "union intersect except");
    struct sql_select select = compound ? selects_compound(in, defined) : selects_core(in, true);
    for (const char *word = "limit"; sql_at(in, word); word = ", offset") {
        const char *keyword = sql_copy(in, in->next + 1);
        select.text = sql_write(in, "%s %s %s", select.text, keyword,
                                sql_for(in, 'i', sql_expression(in)).text);
        select.single = true;
    }
    select.text = selects_with_text(in, outer, select.text);
    in->ctes = outer;
    in->depth--;
    return select;
}
