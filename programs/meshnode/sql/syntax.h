/* SPDX-License-Identifier: Apache-2.0 */
/* Translates a query that SQLite has accepted into one that is right, or fails. SQLite has no types
 * for expressions, so the translator finds them, and calls the functions of scalars.h where a type
 * needs one. With a decimal column, `price * 3 > n` becomes
 *
 *     ":compute"(price, 704774660, 3) > n
 *
 * After a failure, all further tokens read as the end, and all results are placeholders. */
#ifndef MESHNODE_SQL_SYNTAX_H
#define MESHNODE_SQL_SYNTAX_H

#include "sql/scalars.h"

struct sql_type {
    uint8_t kind, scale;
    bool wide;       /* The value is a blob, as with query->wide. */
    bool plain;      /* It is a column as such, which has an affinity and a collation. */
    bool collated;   /* The query has chosen how it compares. */
    bool never_null; /* It is a key column. */
    struct sql_table *table;
    struct sql_column *column; /* Where the values come from, or NULL. */
};

struct sql_list {
    struct sql_expr *at;
    int count;
};

struct sql_expr {
    const char *text;
    struct sql_type type;
    meshsync_bytes literal; /* Of a constant text, which takes the type that it meets. */
    struct sql_list items;  /* Of a row. */
    const char *select;     /* The subquery that gives the row, or NULL. */
    const char *name;       /* Of a column, or NULL. */
    const char *qualifier;  /* The name of the column's table. */
    int position;           /* Of tokens that are still to be translated. */
    bool aliased;           /* AS gave it its name. */
    bool hidden;            /* `*` omits it. */
    bool shared;            /* USING has joined it to an earlier column. */
    uint8_t level;          /* The precedence of an operator outside parentheses, or 0. */
    uint8_t steps;          /* The text is a call of ":compute" with this many steps. */
};

/* A table of WITH, which is translated when it is first used, as SQLite checks it only then. */
struct sql_cte {
    struct sql_cte *next; /* The next one that is visible. */
    struct sql_cte *visible;
    struct sql_scope *scope;
    const char *name, *text;
    int start, body; /* The positions of its name and of its query. */
    struct sql_list names, columns;
    bool active, recursive;
};

/* The names that one SELECT defines. */
struct sql_scope {
    struct sql_scope *outer;
    struct sql_list columns, results, windows;
    struct sql_list bare; /* The largest expressions that use columns outside an aggregate. */
    int barriers;         /* Counts what ":only" cannot take, such as aggregates. */
    int aggregates;
    int extremes;        /* Counts different calls of min() and max(). */
    const char *extreme; /* The last of them. */
};

struct sql_lexeme {
    struct sql_token token;
    int number; /* The position of the closing parenthesis, or the number of a parameter. */
};

struct sql_parser {
    struct sql_query *query;
    sqlite3_stmt *written; /* The query as it was written. */
    struct sql_buffer tokens, owned;
    int next, depth;
    struct sql_scope *scope;
    struct sql_cte *ctes;
    uint64_t summed; /* A bit for each scale that has its sums. */
};

struct sql_select {
    const char *text;
    struct sql_list columns; /* Their texts are the names that sql_converted() gives them. */
    bool single;             /* It has at most one row, or says which one is the first. */
};

/* ---- translate.c ---- */
struct sql_token sql_peek(const struct sql_parser *in, int ahead);
struct sql_lexeme sql_lexeme_at(const struct sql_parser *in, int position);
bool sql_at(const struct sql_parser *in, const char *words);
bool sql_take(struct sql_parser *in, const char *words);
void sql_expect(struct sql_parser *in, const char *words);
/* Reads a name, and removes its quotes. */
const char *sql_name(struct sql_parser *in);
/* Returns the position of the first keyword among `words`, or of the end of the parentheses or of
 * the query. It skips what further parentheses enclose. */
int sql_find(const struct sql_parser *in, const char *words);
/* Returns the query as it was written, from a position up to the next token. */
const char *sql_span(struct sql_parser *in, int from);
/* Reads and returns the tokens before a position. */
const char *sql_copy(struct sql_parser *in, int until);
/* Each call of the first needs in->depth-- afterwards. */
void sql_descend(struct sql_parser *in);
bool sql_refuse(struct sql_parser *in, const char *message);
/* These allocate memory that lasts for the translation. The first takes SQLite's formats, and gives
 * "" on failure. The second gives NULL. */
const char *sql_write(struct sql_parser *in, const char *format, ...);
void *sql_allocate(struct sql_parser *in, size_t size);
void sql_push(struct sql_parser *in, struct sql_list *list, struct sql_expr expr);
const char *sql_join(struct sql_parser *in, struct sql_list list, const char *separator);

/* ---- literals.c ---- */
struct sql_expr sql_constant(struct sql_parser *in, const struct sql_value *value);
/* Reads a number, a text, a blob or a parameter. */
struct sql_expr sql_literal(struct sql_parser *in, bool negative);

/* ---- typing.c ---- */
struct sql_expr sql_typed(const char *text, int kind);
/* Gives a value that is computed from the values of `type`, and has their type. */
struct sql_expr sql_derived(const char *text, struct sql_type type);
/* Gives a result of the functions of scalars.h. */
struct sql_expr sql_computed(struct sql_parser *in, const char *text, struct sql_form form);
struct sql_expr sql_convert(struct sql_parser *in, struct sql_expr expr, struct sql_form to);
/* Converts an expression for a use: c, a condition; n, a number; i, an integer; t, text; s, text
 * but no list; j, a part of JSON; v, any value that SQLite can read. */
struct sql_expr sql_for(struct sql_parser *in, char use, struct sql_expr expr);
/* Fails if the days and hours of a time are not those of UTC. */
void sql_need_utc(struct sql_parser *in, struct sql_type type);
/* Converts the alternatives for one value to one type. */
struct sql_type sql_unify(struct sql_parser *in, struct sql_list items);
/* Converts values of one type so that SQLite sorts them correctly. */
void sql_order(struct sql_parser *in, struct sql_list items);
/* Converts values so that SQLite compares the first with the others correctly. */
void sql_compare(struct sql_parser *in, struct sql_list items, bool ordered);
/* `op` is one of + - * / % & |, or < and > for the shifts. */
struct sql_expr sql_arithmetic(struct sql_parser *in, struct sql_expr left, char op,
                               struct sql_expr right);

/* ---- expressions.c ---- */
struct sql_expr sql_expression(struct sql_parser *in);
struct sql_list sql_expressions(struct sql_parser *in);

/* ---- functions.c ---- */
struct sql_expr sql_function(struct sql_parser *in);
struct sql_expr sql_cast_expression(struct sql_parser *in);

/* ---- ordering.c ---- */
/* Reads the terms after ORDER BY, which may name the `results`. */
const char *sql_order_by(struct sql_parser *in, struct sql_list results);
/* Reads ASC, DESC and NULLS after a term. */
const char *sql_direction(struct sql_parser *in, struct sql_type type);
/* Reads a term that is only a position, or a name among `results`. Returns its index, or -1. */
int sql_result_term(struct sql_parser *in, struct sql_list results);
/* Reads a definition in parentheses. The result has the type of the first key. */
struct sql_expr sql_window(struct sql_parser *in);

/* ---- sources.c ---- */
/* Reads the tables after FROM, and adds their columns to the scope. */
struct sql_list sql_sources(struct sql_parser *in);
/* Gives their text. The conditions in it may use the names of results, so it reads them now. */
const char *sql_sources_text(struct sql_parser *in, struct sql_list parts);
/* Reads a column's name. */
struct sql_expr sql_reference(struct sql_parser *in);

/* ---- selects.c ---- */
/* The words that end the results or a clause. */
#define SQL_CLAUSES "from where group having window order limit union intersect except"
bool sql_at_select(const struct sql_parser *in, int ahead);
/* `defined` is the table of WITH that the query defines, or NULL. */
struct sql_select sql_select(struct sql_parser *in, struct sql_cte *defined);
/* Returns the query with the conversions that its columns have received. */
const char *sql_converted(struct sql_parser *in, const char *select, struct sql_list columns);
/* Reads AS and a name, or only a name that is none of `keywords`. Returns NULL if there is none. */
const char *sql_alias(struct sql_parser *in, const char *keywords);

#endif
