/* SPDX-License-Identifier: Apache-2.0 */
/* The entry of the translator, its tokens and its memory. */
#include <stdlib.h>
#include <string.h>

#include "sql/syntax.h"

enum { TRANSLATE_DEPTH_MAX = 150 /* Bounds the stack. SQLite's own parser stops earlier. */ };

static bool translate_is_good(const struct sql_parser *in)
{
    return in->query->status == MESHSYNC_OK && !in->query->again;
}

struct sql_lexeme sql_lexeme_at(const struct sql_parser *in, int position)
{
    const struct sql_lexeme *all = (const void *)in->tokens.data;
    if (position < 0 || (size_t)position >= in->tokens.len / sizeof *all ||
        !translate_is_good(in)) {
        static const char nothing[] = "";
        return (struct sql_lexeme){{SQL_TOKEN_END, nothing, nothing}, position};
    }
    return all[position];
}

struct sql_token sql_peek(const struct sql_parser *in, int ahead)
{
    return sql_lexeme_at(in, in->next + ahead).token;
}

bool sql_at(const struct sql_parser *in, const char *words)
{
    return sql_token_is(sql_peek(in, 0), words);
}

bool sql_take(struct sql_parser *in, const char *words)
{
    const bool found = sql_at(in, words);
    in->next += found;
    return found;
}

bool sql_refuse(struct sql_parser *in, const char *message)
{
    return !in->query->again && sql_fail(in->query, MESHSYNC_E_INVALID, "%s", message);
}

static void translate_unexpected(struct sql_parser *in)
{
    (void)sql_refuse(in,
                     sql_write(in, "cannot check the query near \"%.40s\"; write it another way",
                               sql_peek(in, 0).start));
}

void sql_expect(struct sql_parser *in, const char *words)
{
    if (!sql_take(in, words)) {
        translate_unexpected(in);
    }
}

void sql_descend(struct sql_parser *in)
{
    if (++in->depth > TRANSLATE_DEPTH_MAX) {
        (void)sql_refuse(in, "the query is nested too deeply; split it");
    }
    (void)(++in->query->steps % 256 != 0 || sql_alive(in->query));
}

static void *translate_own(struct sql_parser *in, void *memory)
{
    if (memory == NULL || !sql_append(&in->owned, &memory, sizeof memory)) {
        sqlite3_free(memory);
        (void)(in->query->again || sql_no_memory(in->query));
        return NULL;
    }
    return memory;
}

const char *sql_write(struct sql_parser *in, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    const char *text =
        translate_is_good(in) ? translate_own(in, sqlite3_vmprintf(format, arguments)) : NULL;
    va_end(arguments);
    return text != NULL ? text : "";
}

void *sql_allocate(struct sql_parser *in, size_t size)
{
    return translate_is_good(in) ? translate_own(in, sqlite3_malloc64(size)) : NULL;
}

void sql_push(struct sql_parser *in, struct sql_list *list, struct sql_expr expr)
{
    const size_t count = (size_t)list->count;
    if ((count & (count - 1)) == 0) { /* It may be full at each power of two. */
        struct sql_expr *at = sql_allocate(in, (count > 0 ? 2 * count : 1) * sizeof expr);
        if (at == NULL) {
            return;
        }
        list->at = count > 0 ? memcpy(at, list->at, count * sizeof expr) : at;
    }
    list->at[list->count++] = expr;
}

const char *sql_join(struct sql_parser *in, struct sql_list list, const char *separator)
{
    size_t size = 1;
    for (int i = 0; i < list.count; i++) {
        size += strlen(separator) + strlen(list.at[i].text);
    }
    char *text = sql_allocate(in, size);
    char *end = text;
    for (int i = 0; i < list.count && text != NULL; i++) {
        end = stpcpy(stpcpy(end, i > 0 ? separator : ""), list.at[i].text);
    }
    return end != text ? text : "";
}

const char *sql_name(struct sql_parser *in)
{
    const struct sql_token token = sql_peek(in, 0);
    const int quotes = token.kind == SQL_TOKEN_QUOTED;
    if (!quotes && token.kind != SQL_TOKEN_WORD) {
        translate_unexpected(in);
    }
    char *name = sql_allocate(in, (size_t)(token.end - token.start) + 1);
    size_t len = 0;
    if (name == NULL) {
        return "";
    }
    for (const char *at = token.start + quotes; at < token.end - quotes; at++) {
        name[len++] = *at;
        at += quotes && *at == *token.start;
    }
    name[len] = '\0';
    in->next++;
    return name;
}

/* Some keywords are also valid names. */
static bool translate_is_name(const struct sql_parser *in, int position)
{
    const struct sql_token token = sql_lexeme_at(in, position).token;
    const struct sql_token before = sql_lexeme_at(in, position - 1).token;
    if (sql_token_is(token, "window")) {
        return !sql_token_is(sql_lexeme_at(in, position + 2).token, "as");
    }
    if (sql_token_is(token, "from")) {
        return sql_token_is(before, "distinct");
    }
    return sql_token_is(token, "natural left right full inner cross") &&
           ((before.kind == SQL_TOKEN_SYMBOL && *before.start != ')') ||
            sql_token_is(before, "on and or not is like glob between case when then else from"));
}

int sql_find(const struct sql_parser *in, const char *words)
{
    for (int position = in->next;; position++) {
        const struct sql_lexeme lexeme = sql_lexeme_at(in, position);
        if (lexeme.token.kind == SQL_TOKEN_END || sql_token_is(lexeme.token, ") ;") ||
            (sql_token_is(lexeme.token, words) && !translate_is_name(in, position))) {
            return position;
        }
        position = *lexeme.token.start == '(' ? lexeme.number : position;
    }
}

const char *sql_span(struct sql_parser *in, int from)
{
    const char *start = sql_lexeme_at(in, from).token.start;
    const struct sql_token last = sql_peek(in, -1);
    return from < in->next && last.kind != SQL_TOKEN_END
               ? sql_write(in, "%.*s", (int)(last.end - start), start)
               : "";
}

const char *sql_copy(struct sql_parser *in, int until)
{
    struct sql_list parts = {.count = 0};
    for (; in->next < until && translate_is_good(in); in->next++) {
        const struct sql_lexeme lexeme = sql_lexeme_at(in, in->next);
        const struct sql_token token = lexeme.token;
        sql_push(in, &parts,
                 sql_typed(token.kind == SQL_TOKEN_VALUE && lexeme.number > 0
                               ? sql_write(in, "?%d", lexeme.number)
                               : sql_write(in, "%.*s", (int)(token.end - token.start), token.start),
                           SQL_T_NULL));
    }
    return sql_join(in, parts, " ");
}

/* The translation reorders and repeats parameters, so each gets the number that SQLite gave it. */
static int translate_parameter(struct sql_parser *in, struct sql_token token, int *last)
{
    const char *name = sql_write(in, "%.*s", (int)(token.end - token.start), token.start);
    const long number = strcmp(name, "?") == 0 ? *last + 1L
                        : *name == '?'         ? strtol(name + 1, NULL, 10)
                                               : sqlite3_bind_parameter_index(in->written, name);
    if (number < 1 || number > sqlite3_bind_parameter_count(in->written)) {
        return sql_refuse(in, sql_write(in, "cannot read the parameter %.40s; write :name", name));
    }
    *last = number > *last ? (int)number : *last;
    return (int)number;
}

static void translate_split(struct sql_parser *in)
{
    int open = -1; /* Until it is closed, a parenthesis has the position of the enclosing one. */
    int parameters = 0;
    int position = 0;
    struct sql_token token = sql_token(in->query->text);
    for (; token.kind != SQL_TOKEN_END && translate_is_good(in); token = sql_token(token.end)) {
        struct sql_lexeme lexeme = {token, 0};
        struct sql_lexeme *all = (void *)in->tokens.data;
        if (*token.start == '[') {
            (void)sql_refuse(in, "SQLite reads [...] as a name; write \"name\" for a name, and "
                                 "x ->> 0 for the first item of a list");
        } else if (*token.start == '(') {
            lexeme.number = open;
            open = position;
        } else if (*token.start == ')' && open >= 0) {
            const int outer = all[open].number;
            all[open].number = position;
            open = outer;
        } else if (token.kind == SQL_TOKEN_VALUE && strchr("xX", *token.start) == NULL) {
            lexeme.number = translate_parameter(in, token, &parameters);
        }
        position += sql_append(&in->tokens, &lexeme, sizeof lexeme);
    }
    if (open >= 0) {
        (void)sql_refuse(in, "a parenthesis is not closed");
    }
}

/* Returns the name of a column type that holds the values, or "" if JSON always shows theirs. */
static const char *translate_type_name(struct sql_parser *in, struct sql_type type)
{
    static const char *const names[SQL_T_ROW + 1] = {
        [SQL_T_REAL] = "f8",    [SQL_T_DATE] = "date",   [SQL_T_LOCAL] = "local_time",
        [SQL_T_ZONED] = "time", [SQL_T_NESTED] = "json", [SQL_T_JSON] = "json",
        [SQL_T_TEXT] = "str",   [SQL_T_BLOB] = "bytes"};
    const bool stored = type.column != NULL && sql_column_form(type.column).kind == type.kind;
    const bool fraction = type.kind == SQL_T_DECIMAL || type.kind == SQL_T_REAL;
    if (stored && (type.kind == SQL_T_NESTED || (fraction && type.plain))) {
        const size_t size = meshsync_type_text(&type.column->type, NULL, 0) + 1;
        char *name = sql_allocate(in, size);
        return name != NULL && meshsync_type_text(&type.column->type, name, size) > 0 ? name : "";
    }
    if (type.kind == SQL_T_DECIMAL && type.scale > 0) {
        return sql_write(in, "decimal(%d,%d)", SQL_DIGITS_MAX, type.scale);
    }
    return names[type.kind] != NULL ? names[type.kind] : "";
}

static struct sql_shape translate_shape(struct sql_parser *in, struct sql_type type)
{
    struct sql_buffer *types = &in->query->types;
    struct sql_shape shape = {type.kind, type.scale, type.wide, .type = types->len};
    shape.key = type.never_null;
    const char *name = translate_type_name(in, type);
    (void)(sql_append(types, name, strlen(name) + 1) || sql_no_memory(in->query));
    if (type.kind == SQL_T_ANY && type.column != NULL) {
        type.column->watched = true;
        shape.source = type.column;
    }
    return shape;
}

bool sql_translate(struct sql_query *query, sqlite3_stmt *written, struct sql_buffer *out)
{
    struct sql_scope nothing = {.outer = NULL};
    struct sql_parser in = {.query = query, .written = written, .scope = &nothing};
    translate_split(&in);
    while (sql_take(&in, ";")) {
    }
    const char *explain = sql_copy(&in, sql_find(&in, "with select values"));
    const struct sql_select select = sql_select(&in, NULL);
    if (sql_peek(&in, 0).kind != SQL_TOKEN_END) {
        sql_expect(&in, ";");
    }
    for (int i = 0; i < query->width && translate_is_good(&in); i++) {
        const struct sql_type none = {.kind = SQL_T_ANY};
        const bool known = *explain == '\0' && select.columns.count == query->width;
        const struct sql_shape shape =
            translate_shape(&in, known ? select.columns.at[i].type : none);
        (void)((known || *explain != '\0' ||
                sql_refuse(&in, "cannot check the columns of the result; list them by name")) &&
               sql_append(&query->shapes, &shape, sizeof shape));
    }
    const char *text = sql_write(&in, "%s %s", explain, select.text);
    const bool good = translate_is_good(&in) && sql_append(out, text, strlen(text));
    for (size_t i = 0; i < in.owned.len / sizeof(void *); i++) {
        sqlite3_free(((void **)(void *)in.owned.data)[i]);
    }
    sqlite3_free(in.owned.data);
    sqlite3_free(in.tokens.data);
    return good;
}
