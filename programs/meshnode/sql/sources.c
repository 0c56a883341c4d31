/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the tables after FROM, and finds the column that a name means, by SQLite's rules. */
#include <string.h>

#include "sql/syntax.h"

enum { SOURCES_PASSES_MAX = 4 /* A recursive table's types settle sooner, or never. */ };

#define SOURCES_JOINS ", natural left right full inner cross outer join"

static bool sources_is(const char *name, const char *other)
{
    return name != NULL && other != NULL && sqlite3_stricmp(name, other) == 0;
}

static void sources_add(struct sql_parser *in, const char *name, struct sql_type type, bool hidden)
{
    sql_push(in, &in->scope->columns,
             (struct sql_expr){.text = "", .type = type, .name = name, .hidden = hidden});
}

static void sources_add_all(struct sql_parser *in, struct sql_list columns, struct sql_list names)
{
    for (int i = 0; i < columns.count; i++) {
        sources_add(in, (i < names.count ? names : columns).at[i].name, columns.at[i].type, false);
    }
}

static void sources_add_collection(struct sql_parser *in, struct sql_table *table)
{
    for (int i = 0; i < table->count; i++) {
        struct sql_column *column = &table->columns[i];
        const struct sql_form form = sql_column_form(column);
        const struct sql_type type = {.kind = form.kind,
                                      .scale = form.scale,
                                      .plain = true,
                                      .collated = column->class == SQL_DIGITS,
                                      .never_null = i < table->key_count && !table->mixed_keys,
                                      .table = table,
                                      .column = column};
        sources_add(in, column->label, type, sql_is_hidden(table, i));
    }
}

/* For json_each(), json_tree() and the catalog. */
static void sources_add_builtin(struct sql_parser *in, const char *written, bool call)
{
    sqlite3_stmt *all = NULL;
    if (sqlite3_prepare_v2(in->query->db, sql_write(in, "SELECT * FROM %s", written), -1, &all,
                           NULL) != SQLITE_OK) {
        (void)sql_refuse(in, sqlite3_errmsg(in->query->db));
    }
    for (int i = 0; i < sqlite3_column_count(all); i++) {
        const struct sql_type type = {
            .kind = call                                                     ? SQL_T_ANY
                    : sources_is(sqlite3_column_decltype(all, i), "INTEGER") ? SQL_T_INT
                                                                             : SQL_T_TEXT};
        sources_add(in, sql_write(in, "%s", sqlite3_column_name(all, i)), type, false);
    }
    for (int i = 0; i < 2 && call; i++) {
        sources_add(in, i == 0 ? "json" : "root", (struct sql_type){.kind = SQL_T_ANY}, true);
    }
    (void)sqlite3_finalize(all);
}

static bool sources_have_settled(struct sql_list a, struct sql_list b)
{
    bool same = a.count == b.count;
    for (int i = 0; i < a.count && same; i++) {
        same = a.at[i].type.kind == b.at[i].type.kind && a.at[i].type.scale == b.at[i].type.scale &&
               a.at[i].type.wide == b.at[i].type.wide;
    }
    return same;
}

/* A recursive table starts with the types of its first rows. If it then gives wider ones, it is
 * translated again with those. */
static void sources_define(struct sql_parser *in, struct sql_cte *cte)
{
    const struct sql_parser before = *in;
    bool settled = false;
    cte->active = true;
    for (int pass = 0; pass < SOURCES_PASSES_MAX && !settled; pass++) {
        in->next = cte->body;
        in->scope = cte->scope;
        in->ctes = cte->visible;
        const struct sql_select select = sql_select(in, cte);
        settled = !cte->recursive || sources_have_settled(cte->columns, select.columns);
        cte->columns = select.columns;
        cte->text = select.text;
    }
    if (!settled) {
        (void)sql_refuse(in, sql_write(in,
                                       "a decimal of %.100s gains digits with each step; CAST it "
                                       "AS REAL or AS DECIMAL(p,s)",
                                       cte->name));
    }
    cte->active = false;
    in->next = before.next;
    in->scope = before.scope;
    in->ctes = before.ctes;
}

/* Reads the name of a table, and adds its columns. Returns the name without its schema. */
static const char *sources_named(struct sql_parser *in)
{
    const int start = in->next;
    const char *name = sql_name(in);
    const char *schema = sql_take(in, ".") ? name : NULL;
    name = schema != NULL ? sql_name(in) : name;
    for (struct sql_cte *cte = in->ctes; cte != NULL && schema == NULL; cte = cte->next) {
        if (sources_is(cte->name, name)) {
            cte->recursive |= cte->active;
            if (cte->text == NULL && !cte->active) {
                sources_define(in, cte);
            }
            sources_add_all(in, cte->columns, cte->names);
            return name;
        }
    }
    for (int i = 0; i < in->query->tables_count && !sources_is(schema, "information_schema"); i++) {
        if (sources_is(in->query->tables[i]->name, name)) {
            sources_add_collection(in, in->query->tables[i]);
            return name;
        }
    }
    sources_add_builtin(in, sql_span(in, start), schema == NULL);
    return name;
}

static void sources_put(struct sql_parser *in, struct sql_list *parts, const char *text)
{
    sql_push(in, parts, sql_typed(text, SQL_T_NULL));
}

/* Skips a condition or arguments up to a position, and notes where they are. */
static void sources_defer(struct sql_parser *in, struct sql_list *parts, int kind, int until)
{
    struct sql_expr part = sql_typed("", kind);
    part.position = in->next;
    sql_push(in, parts, part);
    in->next = until;
}

static void sources_joined(struct sql_parser *in, struct sql_list *parts);

static void sources_one(struct sql_parser *in, struct sql_list *parts)
{
    struct sql_scope *scope = in->scope;
    const int first = scope->columns.count;
    const int start = in->next;
    const char *name = NULL;
    bool group = false;
    if (!sql_take(in, "(")) {
        name = sources_named(in);
        sources_put(in, parts, sql_span(in, start));
        if (sql_at(in, "(")) {
            sources_defer(in, parts, SQL_T_ROW, sql_lexeme_at(in, in->next).number + 1);
        }
    } else if (sql_at_select(in, 0)) {
        in->scope = scope->outer; /* It does not see the other tables. */
        const struct sql_select select = sql_select(in, NULL);
        in->scope = scope;
        sql_expect(in, ")");
        sources_add_all(in, select.columns, (struct sql_list){.count = 0});
        sources_put(in, parts, sql_write(in, "(%s)", select.text));
    } else {
        group = true;
        sources_put(in, parts, "(");
        sources_joined(in, parts);
        sql_expect(in, ")");
        sources_put(in, parts, ")");
    }
    if (sql_at(in, "anti semi asof positional") && sql_token_is(sql_peek(in, 1), SOURCES_JOINS)) {
        (void)sql_refuse(in, "SQLite reads ANTI, SEMI, ASOF and POSITIONAL as the name of a table; "
                             "use NOT EXISTS, EXISTS or a subquery");
    }
    const char *alias = sql_alias(in, "on using indexed not " SOURCES_JOINS);
    sources_put(in, parts, alias != NULL ? sql_write(in, "AS \"%w\"", alias) : "");
    sources_put(in, parts, sql_copy(in, in->next + (sql_at(in, "not") ? 2 : 0)));
    for (int i = first; i < scope->columns.count && (alias != NULL || !group); i++) {
        scope->columns.at[i].qualifier = alias != NULL ? alias : name;
    }
}

/* Joins a column from `first` on to the earlier one of its name, if there is one. */
static void sources_share(struct sql_parser *in, int first, struct sql_expr *column)
{
    struct sql_expr *earlier = in->scope->columns.at;
    for (; earlier < in->scope->columns.at + first; earlier++) {
        if (earlier->shared || !sources_is(earlier->name, column->name)) {
            continue;
        }
        struct sql_expr pair[] = {*earlier, *column};
        sql_compare(in, (struct sql_list){pair, 2}, false);
        for (int i = 0; i < 2; i++) { /* A value that is only watched keeps its type. */
            const struct sql_type type = (i == 0 ? earlier : column)->type;
            if (pair[i].type.kind != type.kind || pair[i].type.scale != type.scale ||
                pair[i].type.wide != type.wide) {
                (void)sql_refuse(in, sql_write(in,
                                               "the columns \"%.100s\" have different types; "
                                               "join them with ON",
                                               column->name));
            }
        }
        if (earlier->type.kind == column->type.kind && earlier->type.scale < column->type.scale) {
            earlier->type.scale = column->type.scale;
        }
        column->shared = true;
        return;
    }
}

static void sources_constrain(struct sql_parser *in, struct sql_list *parts, int first,
                              bool natural)
{
    const struct sql_list columns = in->scope->columns;
    const int start = in->next;
    for (int i = first; i < columns.count && natural; i++) {
        if (!columns.at[i].hidden) {
            sources_share(in, first, &columns.at[i]);
        }
    }
    if (sql_take(in, "on")) {
        sources_defer(in, parts, SQL_T_BOOL, sql_find(in, SOURCES_JOINS " " SQL_CLAUSES));
    } else if (sql_take(in, "using")) {
        while (sql_take(in, "( ,")) {
            const char *name = sql_name(in);
            for (int i = first; i < columns.count; i++) {
                if (!columns.at[i].shared && sources_is(columns.at[i].name, name)) {
                    sources_share(in, first, &columns.at[i]);
                }
            }
        }
        sql_expect(in, ")");
        sources_put(in, parts, sql_span(in, start));
    }
}

static void sources_joined(struct sql_parser *in, struct sql_list *parts)
{
    struct sql_scope *scope = in->scope;
    bool listed = false;
    sql_descend(in);
    sources_one(in, parts);
    while (sql_at(in, SOURCES_JOINS)) {
        const int first = scope->columns.count;
        const int start = in->next;
        bool natural = false;
        bool left = false;
        bool right = false;
        for (listed |= sql_at(in, ","); !sql_take(in, ", join"); sql_expect(in, SOURCES_JOINS)) {
            if (sql_peek(in, 0).kind == SQL_TOKEN_END) {
                break;
            }
            natural |= sql_at(in, "natural");
            left |= sql_at(in, "left full");
            right |= sql_at(in, "right full");
        }
        if (listed && right) {
            (void)sql_refuse(in,
                             "SQLite joins the tables before a comma first, and other databases "
                             "last; write CROSS JOIN, or add parentheses");
        }
        sources_put(in, parts, sql_span(in, start));
        sources_one(in, parts);
        for (int i = 0; i < scope->columns.count; i++) {
            scope->columns.at[i].type.never_null &= !(i < first ? right : left);
        }
        sources_constrain(in, parts, first, natural);
    }
    in->depth--;
}

struct sql_list sql_sources(struct sql_parser *in)
{
    struct sql_list parts = {.count = 0};
    sources_joined(in, &parts);
    return parts;
}

const char *sql_sources_text(struct sql_parser *in, struct sql_list parts)
{
    const int next = in->next;
    for (int i = 0; i < parts.count; i++) {
        struct sql_expr *part = &parts.at[i];
        in->next = part->position;
        if (part->type.kind == SQL_T_BOOL) {
            part->text = sql_write(in, "ON %s", sql_for(in, 'c', sql_expression(in)).text);
        } else if (part->type.kind == SQL_T_ROW) {
            sql_expect(in, "(");
            const struct sql_list all =
                sql_at(in, ")") ? (struct sql_list){.count = 0} : sql_expressions(in);
            for (int k = 0; k < all.count; k++) {
                all.at[k] = sql_for(in, 't', all.at[k]);
            }
            part->text = sql_write(in, "(%s)", sql_join(in, all, ","));
        }
    }
    in->next = next;
    return sql_join(in, parts, " ");
}

/* A column of a table comes before a result of the same SELECT, and both before outer ones. */
static const struct sql_expr *sources_find(struct sql_parser *in, const char *qualifier,
                                           const char *name, bool *bare)
{
    for (struct sql_scope *scope = in->scope; scope != NULL; scope = scope->outer) {
        for (int i = 0; i < scope->columns.count; i++) {
            const struct sql_expr *column = &scope->columns.at[i];
            if (sources_is(column->name, name) &&
                (qualifier == NULL || sources_is(column->qualifier, qualifier))) {
                *bare = scope == in->scope;
                return column;
            }
        }
        for (int i = 0; i < scope->results.count && qualifier == NULL; i++) {
            if (scope->results.at[i].aliased && sources_is(scope->results.at[i].name, name)) {
                in->scope->barriers++; /* It may be an aggregate. */
                return &scope->results.at[i];
            }
        }
    }
    return NULL;
}

struct sql_expr sql_reference(struct sql_parser *in)
{
    const int start = in->next;
    const bool truth = sql_at(in, "true false");
    const char *qualifier = NULL;
    const char *name = sql_name(in);
    bool bare = false;
    while (sql_take(in, ".")) {
        qualifier = name;
        name = sql_name(in);
    }
    struct sql_expr expr = sql_typed(sql_span(in, start), SQL_T_BOOL);
    const struct sql_expr *found = sources_find(in, qualifier, name, &bare);
    if (found != NULL) {
        expr.type = found->type;
        expr.name = name;
    } else if (!truth) {
        (void)sql_refuse(in, sql_write(in, "no such column: %.100s; name it with AS", expr.text));
    }
    if (bare) {
        sql_push(in, &in->scope->bare, expr);
    }
    return expr;
}
