/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites a valid query, so that each value that SQLite would convert to a number first passes a
 * check of numbers.c. SQLite has no hook for that conversion. `a + b * 2` becomes
 *
 *     ":operand"(a) + ":operand"(b) * 2
 *
 * SQLite's operators cannot return NaN, so with query->nonfinite it becomes
 *
 *     ":apply"('? + ?', ":operand"(a), ":apply"('? * ?', ":operand"(b), 2))
 *
 * Only arithmetic, and the syntax that binds more tightly, is parsed. The rest is copied. */
#include <string.h>

#include "sql/sql.h"

enum {
    OPERANDS_DEPTH_MAX = 100,  /* As the stack of SQLite's parser. */
    OPERANDS_FORMULA_MAX = 100 /* Operands of one formula. A function takes 127 arguments. */
};

/* The keywords that precede or follow an expression, and that cannot be names. */
static const char operands_reserved[] =
    "all and as between distinct else escape except from group having in intersect is join limit "
    "not on or order select then union using values when where";
static const char operands_math[] =
    "abs acos acosh asin asinh atan atan2 atanh ceil ceiling cos cosh degrees exp floor ln log "
    "log10 log2 mod pow power radians round sign sin sinh sqrt tan tanh trunc";

struct operands {
    struct sql_buffer *out;
    struct sql_token next;
    const char *copied; /* The end of the previous token. */
    int depth;
    bool nonfinite, failed;
};

/* The parsing functions return true if their expression is a number, which needs no check. */
static bool operands_sequence(struct operands *in, const char *until);

static bool operands_at(const struct operands *in, const char *words)
{
    return !in->failed && sql_token_is(in->next, words);
}

static void operands_put(struct operands *in, struct sql_buffer *to, const char *text)
{
    in->failed |= !sql_append(to, text, strlen(text));
}

static void operands_skip(struct operands *in)
{
    in->copied = in->next.end;
    in->next = sql_token(in->copied);
}

static void operands_copy(struct operands *in)
{
    in->failed |= !sql_append(in->out, in->copied, (size_t)(in->next.end - in->copied));
    operands_skip(in);
}

static void operands_insert(struct operands *in, size_t at, const char *text)
{
    const size_t moved = in->out->len - at;
    operands_put(in, in->out, text);
    if (!in->failed) {
        const size_t len = in->out->len - at - moved;
        memmove(in->out->data + at + len, in->out->data + at, moved);
        memcpy(in->out->data + at, text, len);
    }
}

/* Makes the output from `start` the arguments of a function. */
static void operands_wrap(struct operands *in, size_t start, const char *function)
{
    char call[32];
    operands_insert(in, start, sqlite3_snprintf(sizeof call, call, " \":%s\"(", function));
    operands_put(in, in->out, ")");
}

/* Takes a token of an operation. If the operation has a formula, the token goes there. */
static void operands_take(struct operands *in, struct sql_buffer *formula)
{
    if (!in->nonfinite || formula == NULL) {
        operands_copy(in);
        return;
    }
    in->failed |= !sql_append(formula, in->next.start, (size_t)(in->next.end - in->next.start));
    operands_put(in, formula, " ");
    operands_skip(in);
}

/* Ends an operand that began at `start`. `check` may be NULL. */
static void operands_end(struct operands *in, size_t start, const char *check,
                         struct sql_buffer *formula)
{
    if (check != NULL) {
        operands_wrap(in, start, check);
    }
    if (in->nonfinite && formula != NULL) {
        operands_insert(in, start, ",");
        operands_put(in, formula, "? ");
    }
}

/* Ends an operation that began at `start`, and frees its formula. */
static void operands_apply(struct operands *in, size_t start, struct sql_buffer *formula)
{
    if (formula->data != NULL) {
        char *quoted = sqlite3_mprintf("%Q", formula->data);
        in->failed |= quoted == NULL;
        operands_insert(in, start, quoted != NULL ? quoted : "");
        operands_wrap(in, start, "apply");
        sqlite3_free(quoted);
        sqlite3_free(formula->data);
        *formula = (struct sql_buffer){.data = NULL};
    }
}

static bool operands_group(struct operands *in, const char *close)
{
    operands_copy(in);
    const bool number = operands_sequence(in, close);
    operands_copy(in);
    return number;
}

/* Returns the first of `words` that is outside further parentheses. */
static struct sql_token operands_find(struct sql_token token, const char *words)
{
    for (int depth = 0; token.kind != SQL_TOKEN_END && (depth > 0 || !sql_token_is(token, words));
         token = sql_token(token.end)) {
        depth += (*token.start == '(') - (*token.start == ')');
    }
    return token;
}

/* Follows SQLite's rules of affinity, by which DATE and UUID are types of numbers. */
static const char *operands_cast_check(struct sql_token type)
{
    const char *check = "cast";
    for (; type.kind == SQL_TOKEN_WORD || type.kind == SQL_TOKEN_QUOTED;
         type = sql_token(type.end)) {
        for (const char *at = type.start; at + 3 <= type.end; at++) {
            if (sqlite3_strnicmp(at, "int", 3) == 0) {
                return "integer";
            }
            if (sql_token_is((struct sql_token){type.kind, at, at + 4}, "char clob text blob")) {
                check = NULL;
            }
        }
    }
    return check;
}

static bool operands_cast(struct operands *in)
{
    const size_t start = in->out->len;
    const struct sql_token as = operands_find(sql_token(sql_token(in->next.end).end), "as");
    const char *close = operands_find(as, ")").end;
    const char *check = operands_cast_check(sql_token(as.end));
    struct sql_buffer text = {.data = NULL};
    struct sql_buffer *formula = check != NULL && strcmp(check, "cast") == 0 ? &text : NULL;
    operands_take(in, formula);
    operands_take(in, formula);
    const size_t inner = in->out->len;
    (void)operands_sequence(in, "as");
    operands_end(in, inner, check, formula);
    while (in->copied < close && !in->failed) {
        operands_take(in, formula);
    }
    operands_apply(in, start, &text);
    return check != NULL;
}

static const char *operands_argument_check(struct sql_token name, int place)
{
    if (sql_token_is(name, "char zeroblob randomblob ntile") ||
        (place > 0 && sql_token_is(name, "substr substring")) ||
        (place == 1 && sql_token_is(name, "lag lead"))) {
        return "integer";
    }
    return sql_token_is(name, operands_math) ? "argument" : NULL;
}

/* Starts a call of times.c in place of a date function. A query that tests the result with IS
 * expects NULL. */
static bool operands_time(struct operands *in, struct sql_token name)
{
    const struct sql_token first = sql_token(sql_token(in->next.end).end);
    const int len = (int)(name.end - name.start);
    char call[32];
    if (!sql_token_is(name, "date time datetime julianday unixepoch strftime") ||
        sql_token_is(first, ") * distinct all") ||
        sql_token_is(sql_token(operands_find(first, ")").end), "is isnull notnull")) {
        return false;
    }
    operands_put(in, in->out,
                 sqlite3_snprintf(sizeof call, call, " \":%.*s\"('%.*s',", len, name.start, len,
                                  name.start));
    operands_skip(in);
    operands_skip(in);
    return true;
}

static bool operands_call(struct operands *in)
{
    const int quotes = in->next.kind == SQL_TOKEN_QUOTED;
    const struct sql_token name = {SQL_TOKEN_WORD, in->next.start + quotes, in->next.end - quotes};
    const bool math = sql_token_is(name, operands_math);
    const size_t start = in->out->len;
    struct sql_buffer text = {.data = NULL};
    struct sql_buffer *formula = math ? &text : NULL;
    if (operands_time(in, name)) {
        (void)operands_sequence(in, ")");
        operands_copy(in);
        return false;
    }
    operands_take(in, formula);
    for (int i = 0; operands_at(in, "( ,"); i++) {
        operands_take(in, formula);
        const size_t inner = in->out->len;
        const bool safe =
            (operands_sequence(in, ", )") && (math || !in->nonfinite)) || inner == in->out->len;
        const char *check = safe ? NULL : operands_argument_check(name, i);
        operands_end(in, inner, i == 1 && sql_token_is(name, "round") ? "places" : check, formula);
    }
    operands_take(in, formula);
    operands_apply(in, start, &text);
    while (operands_at(in, "filter over")) { /* Either word can also be an alias. */
        operands_copy(in);
        if (operands_at(in, "(")) {
            (void)operands_group(in, ")");
        } else if (in->next.kind != SQL_TOKEN_SYMBOL && !operands_at(in, operands_reserved)) {
            operands_copy(in);
        }
    }
    return math;
}

static bool operands_primary(struct operands *in)
{
    const bool number = in->next.kind == SQL_TOKEN_NUMBER;
    if (operands_at(in, "(")) {
        return operands_group(in, ")");
    }
    if (operands_at(in, "case")) {
        return operands_group(in, "end");
    }
    in->failed |= in->next.kind == SQL_TOKEN_SYMBOL || operands_at(in, operands_reserved);
    if (sql_token_is(sql_token(in->next.end), "(")) {
        return operands_at(in, "cast") ? operands_cast(in) : operands_call(in);
    }
    operands_copy(in);
    while (operands_at(in, ".")) {
        operands_copy(in);
        operands_copy(in);
    }
    return number;
}

static bool operands_unary(struct operands *in)
{
    struct sql_buffer formula = {.data = NULL};
    bool computes = false;
    while (operands_at(in, "+") ||
           (operands_at(in, "-") && sql_token(in->next.end).kind == SQL_TOKEN_NUMBER)) {
        operands_copy(in);
    }
    const size_t start = in->out->len;
    while (operands_at(in, "+ - ~")) {
        operands_take(in, &formula);
        computes = true;
    }
    const size_t inner = in->out->len;
    const bool number = operands_primary(in);
    if (computes) {
        operands_end(in, inner, number ? NULL : "operand", &formula);
        operands_apply(in, start, &formula);
    }
    return number || computes;
}

static bool operands_operand(struct operands *in)
{
    bool number = operands_unary(in);
    while (operands_at(in, "|| -> ->> collate")) {
        operands_copy(in);
        (void)operands_unary(in);
        number = false;
    }
    return number;
}

/* `level` is the precedence of the operators, from 0 for the lowest. */
static bool operands_arithmetic(struct operands *in, size_t level)
{
    static const char *const operators[] = {"& | << >>", "+ -", "* / %"};
    if (level == sizeof operators / sizeof operators[0]) {
        return operands_operand(in);
    }
    const size_t start = in->out->len;
    struct sql_buffer formula = {.data = NULL};
    bool number = operands_arithmetic(in, level + 1);
    for (int count = 0; operands_at(in, operators[level]); count++) {
        const bool whole = !operands_at(in, "+ - * /");
        if (count % OPERANDS_FORMULA_MAX == 0 ||
            operands_at(in, "%")) { /* All so far is the left operand. */
            operands_apply(in, start, &formula);
            operands_end(in, start, whole ? "whole" : number ? NULL : "operand", &formula);
        }
        operands_take(in, &formula);
        const size_t inner = in->out->len;
        number = operands_arithmetic(in, level + 1);
        operands_end(in, inner, whole ? "whole" : number ? NULL : "operand", &formula);
        number = true;
    }
    operands_apply(in, start, &formula);
    return number;
}

static bool operands_expression(struct operands *in)
{
    const size_t start = in->out->len;
    const char *from = in->copied;
    const bool number = operands_arithmetic(in, 0);
    /* The size of a frame cannot call a function, and `WITH log(a) AS (` is no call. */
    if (operands_at(in, "preceding following") ||
        (operands_at(in, "as") && sql_token_is(sql_token(in->next.end), "( not materialized"))) {
        in->out->len = start;
        in->failed |= !sql_append(in->out, from, (size_t)(in->copied - from));
    }
    return number;
}

/* A word such as END or OFFSET is a keyword after a value, and a name elsewhere. */
static bool operands_sequence(struct operands *in, const char *until)
{
    bool after_value = false;
    bool number = false;
    int parts = 0;
    in->failed |= ++in->depth > OPERANDS_DEPTH_MAX;
    for (; !in->failed && in->next.kind != SQL_TOKEN_END; parts++) {
        if (operands_at(in, until) && (after_value || !operands_at(in, "end"))) {
            break;
        }
        if (operands_at(in, "in collate")) {
            operands_copy(in);
            (void)operands_primary(in);
            after_value = true;
        } else if (after_value && operands_at(in, "+ - * / % & | << >>")) {
            in->failed = true; /* As in `a IN (1, 2) * b`. */
        } else if (operands_at(in, operands_reserved) ||
                   (after_value && in->next.kind == SQL_TOKEN_WORD) ||
                   (in->next.kind == SQL_TOKEN_SYMBOL && !operands_at(in, "( + - ~"))) {
            after_value = operands_at(in, "group order partition") ||
                          (after_value && operands_at(in, "not null isnull notnull"));
            operands_copy(in);
        } else {
            number = operands_expression(in);
            after_value = true;
        }
    }
    in->depth--;
    return number && parts == 1;
}

bool sql_check_operands(const char *text, bool nonfinite, struct sql_buffer *out)
{
    struct operands in = {
        .out = out, .next = sql_token(text), .copied = text, .nonfinite = nonfinite};
    (void)operands_sequence(&in, "");
    operands_copy(&in);
    return !in.failed;
}
