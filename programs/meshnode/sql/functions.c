/* SPDX-License-Identifier: Apache-2.0 */
/* Reads calls and casts, and knows the types that each function takes and gives. */
#include <stdlib.h>
#include <string.h>

#include "sql/syntax.h"

struct call {
    struct sql_token name;
    const char *distinct; /* The word, or "". */
    struct sql_list arguments;
    const char *order; /* ORDER BY within the parentheses, or "". */
    const char *after; /* FILTER and OVER, or "". */
    bool tested;       /* IS NULL follows. */
    bool aggregate;
};

static const char functions_statistics[] =
    "stddev stddev_samp stddev_pop variance var_samp var_pop covar_samp covar_pop corr median "
    "quantile_cont percentile_cont";
static const char functions_discrete[] = "quantile quantile_disc percentile_disc";

/* The uses of the arguments are those of sql_for(). The last one repeats. */
static const struct {
    const char *names, *takes;
    uint8_t gives;
    bool aggregate;
} functions_plain[] = {
    {"count", "v", SQL_T_INT, true},
    {functions_statistics, "n", SQL_T_REAL, true},
    {functions_discrete, "n", SQL_T_NUMBER, true},
    {"group_concat", "t", SQL_T_TEXT, true},
    {"json_group_array json_group_object", "j", SQL_T_JSON, true},
    {"length", "s", SQL_T_INT, false},
    {"substr substring", "si", SQL_T_TEXT, false},
    {"replace trim ltrim rtrim json_type", "t", SQL_T_TEXT, false},
    {"instr unicode json_array_length", "t", SQL_T_INT, false},
    {"like glob json_valid", "t", SQL_T_BOOL, false},
    {"quote typeof", "v", SQL_T_TEXT, false},
    {"char", "i", SQL_T_TEXT, false},
    {"zeroblob randomblob", "i", SQL_T_BLOB, false},
    {"random row_number rank dense_rank ntile", "i", SQL_T_INT, false},
    {"pi percent_rank cume_dist", "n", SQL_T_REAL, false},
    {"sign", "n", SQL_T_INT, false},
    {"isnan isinf isfinite", "n", SQL_T_BOOL, false},
    {"json json_array json_object json_quote json_set json_insert json_replace json_patch "
     "json_remove",
     "j", SQL_T_JSON, false}};

static void functions_take(struct sql_parser *in, struct call *call, const char *uses)
{
    for (int i = 0; i < call->arguments.count; i++) {
        call->arguments.at[i] = sql_for(in, *uses, call->arguments.at[i]);
        uses += uses[1] != '\0';
    }
}

/* Calls the function by another name, unless that is NULL. */
static const char *functions_text(struct sql_parser *in, const struct call *call, const char *name)
{
    return sql_write(in, "\"%w\"(%s %s%s)%s", name != NULL ? name : call->name.start,
                     call->distinct, sql_join(in, call->arguments, ","), call->order, call->after);
}

static struct sql_expr functions_sum(struct sql_parser *in, struct call *call)
{
    functions_take(in, call, "n");
    const struct sql_type type = call->arguments.at[0].type;
    const char *name = NULL;
    call->aggregate = true;
    if (sql_is_exact(type.kind)) {
        name = sql_write(in, ":%s%d", call->name.start, type.scale);
        if ((in->summed >> type.scale & 1) == 0 &&
            sql_add_sums(in->query, type.scale) != SQLITE_OK) {
            (void)sql_no_memory(in->query);
        }
        in->summed |= UINT64_C(1) << type.scale;
    }
    const uint8_t kind = !sql_token_is(call->name, "sum") ? SQL_T_REAL
                         : type.kind < SQL_T_INT          ? SQL_T_INT
                                                          : type.kind;
    return sql_computed(in, functions_text(in, call, name),
                        (struct sql_form){.kind = kind, .scale = type.scale});
}

static struct sql_expr functions_extreme(struct sql_parser *in, struct call *call)
{
    struct sql_scope *scope = in->scope;
    struct sql_type type = call->arguments.at[0].type;
    call->aggregate = call->arguments.count == 1;
    if (call->aggregate) {
        const char *text = functions_text(in, call, NULL);
        scope->extremes += scope->extreme == NULL || strcmp(scope->extreme, text) != 0;
        scope->extreme = text;
        sql_order(in, call->arguments);
    } else {
        (void)sql_unify(in, call->arguments);
        sql_compare(in, call->arguments, true);
        type = sql_unify(in, call->arguments);
    }
    return sql_derived(functions_text(in, call, NULL), type);
}

/* For the functions that give one of their arguments. */
static struct sql_expr functions_choice(struct sql_parser *in, struct call *call)
{
    struct sql_list all = call->arguments;
    struct sql_type type = all.at[0].type;
    if (sql_token_is(call->name, "coalesce ifnull")) {
        type = sql_unify(in, all);
    } else if (sql_token_is(call->name, "iif")) {
        all.at[0] = sql_for(in, 'c', all.at[0]);
        type = sql_unify(in, (struct sql_list){all.at + 1, all.count - 1});
    } else if (sql_token_is(call->name, "nullif")) {
        sql_compare(in, all, false);
        type = all.at[0].type;
    } else if (all.count > 1) {
        struct sql_expr pair[] = {all.at[0], all.at[all.count - 1]};
        type = sql_unify(in, (struct sql_list){pair, 1 + (all.count > 2)});
        all.at[0] = pair[0];
        all.at[all.count - 1] = pair[1];
        all.at[1] = sql_for(in, 'i', all.at[1]);
    }
    return sql_derived(functions_text(in, call, NULL), type);
}

static struct sql_expr functions_round(struct sql_parser *in, struct call *call)
{
    const struct sql_expr number = call->arguments.at[0];
    const char *places = call->arguments.count > 1 ? call->arguments.at[1].text : "0";
    struct sql_form form = {SQL_T_REAL, .precision = number.type.scale,
                            .flags = (uint8_t)*call->name.start};
    int64_t constant = 0;
    if (number.type.kind < SQL_T_NUMBER) {
        form.kind = number.type.kind == SQL_T_DURATION ? SQL_T_DURATION : SQL_T_DECIMAL;
        form.scale = !parse_i64(places, &constant) || constant > number.type.scale
                         ? number.type.scale
                         : (uint8_t)(constant > 0 ? constant : 0);
    }
    return sql_computed(
        in, sql_write(in, "\":round\"(%s,%s,%d)", number.text, places, sql_form_pack(form)), form);
}

static struct sql_expr functions_math(struct sql_parser *in, struct call *call)
{
    const struct sql_list all = call->arguments;
    const bool rounds = sql_token_is(call->name, "round");
    functions_take(in, call, rounds ? "ni" : "n");
    const struct sql_type type = all.at[0].type;
    if (sql_token_is(call->name, "mod")) {
        return sql_arithmetic(in, all.at[0], '%', all.at[all.count - 1]);
    }
    if (sql_token_is(call->name, "abs")) {
        const struct sql_form step = {type.kind < SQL_T_INT ? SQL_T_INT : type.kind, type.scale,
                                      type.scale, '*'};
        return sql_computed(
            in, sql_write(in, "\":abs\"(%s,%d)", all.at[0].text, sql_form_pack(step)), step);
    }
    if (rounds ||
        (type.kind < SQL_T_NUMBER && sql_token_is(call->name, "ceil ceiling floor trunc"))) {
        return functions_round(in, call);
    }
    return sql_typed(sql_write(in, "\":math\"(%d,%s)", sql_math_find(call->name.start, all.count),
                               sql_join(in, all, ",")),
                     SQL_T_REAL);
}

/* Returns true if a modifier may choose the zone, as '+2 hours' does. */
static bool functions_shifts(struct sql_expr modifier)
{
    const char *text = (const char *)modifier.literal.data;
    return text == NULL || strcasestr(text, " hour") != NULL ||
           strcasestr(text, " minute") != NULL || sqlite3_stricmp(text, "localtime") == 0 ||
           sqlite3_strglob("[-+]??:??", text) == 0;
}

static struct sql_expr functions_time(struct sql_parser *in, struct call *call)
{
    const struct sql_list all = call->arguments;
    const int first = sql_token_is(call->name, "strftime");
    const struct sql_type type = all.at[all.count > first ? first : 0].type;
    const bool modified = all.count > first + 1;
    const char *format = first ? (const char *)all.at[0].literal.data : NULL;
    int kind = sql_token_is(call->name, "date")        ? SQL_T_DATE
               : sql_token_is(call->name, "time")      ? SQL_T_CLOCK
               : sql_token_is(call->name, "julianday") ? SQL_T_REAL
               : sql_token_is(call->name, "unixepoch") ? SQL_T_NUMBER
               : first                                 ? SQL_T_TEXT
                                                       : SQL_T_TIME;
    if (!sql_is_number(kind) && !call->tested && !(format != NULL && strcmp(format, "%s") == 0) &&
        !(modified && functions_shifts(all.at[first + 1]))) {
        sql_need_utc(in, type);
    }
    if (kind == SQL_T_DATE && !modified && sql_is_time(type.kind)) {
        return sql_convert(in, all.at[0], (struct sql_form){.kind = SQL_T_DATE});
    }
    kind = kind == SQL_T_TIME && !modified && type.kind > kind && sql_is_time(type.kind) ? type.kind
                                                                                         : kind;
    functions_take(in, call, "v");
    return sql_typed(call->tested ? functions_text(in, call, NULL)
                                  : sql_write(in, "\":modify\"(%Q,%s)", call->name.start,
                                              sql_join(in, all, ",")),
                     kind);
}

/* Passes the values from `first` on with their forms, on which their text depends. */
static struct sql_expr functions_print(struct sql_parser *in, struct call *call, const char *name,
                                       int first)
{
    for (int i = 0; i < call->arguments.count; i++) {
        struct sql_expr *one = &call->arguments.at[i];
        const struct sql_form form = {.kind = one->type.kind, .scale = one->type.scale};
        one->text = i < first ? sql_for(in, 't', *one).text
                              : sql_write(in, "%s,%d", one->text, sql_form_pack(form));
    }
    return sql_typed(functions_text(in, call, name), SQL_T_TEXT);
}

static struct sql_expr functions_concat(struct sql_parser *in, struct call *call, const char *name)
{
    functions_take(in, call, "s");
    for (int i = 0; i < call->arguments.count; i++) {
        struct sql_expr *one = &call->arguments.at[i];
        *one = sql_convert(in, *one, (struct sql_form){.kind = SQL_T_TEXT});
    }
    return sql_typed(functions_text(in, call, name), SQL_T_TEXT);
}

static struct sql_expr functions_translate(struct sql_parser *in, struct call *call)
{
    const struct sql_token name = call->name;
    const struct sql_list all = call->arguments;
    for (size_t i = 0; i < sizeof functions_plain / sizeof functions_plain[0]; i++) {
        if (sql_token_is(name, functions_plain[i].names)) {
            const bool part = all.count > 0 && sql_token_is(name, "substr substring");
            const bool bytes = part && all.at[0].type.kind == SQL_T_BLOB;
            if (part) {
                sql_need_utc(in, all.at[0].type);
            }
            call->aggregate = functions_plain[i].aggregate;
            functions_take(in, call, functions_plain[i].takes);
            return sql_typed(functions_text(in, call, NULL),
                             bytes ? SQL_T_BLOB : functions_plain[i].gives);
        }
    }
    if (all.count == 0) { /* As in date(), which gives today. */
        return sql_typed(functions_text(in, call, NULL), SQL_T_ANY);
    }
    if (sql_token_is(name, "printf format")) {
        return functions_print(in, call, ":print", 1);
    }
    if (sql_token_is(name, "concat concat_ws")) {
        return functions_concat(in, call, NULL);
    }
    if (sql_token_is(name, "string_agg")) {
        call->aggregate = true;
        if (all.count > 1 && all.at[1].literal.data == NULL) {
            (void)sql_refuse(in, "the separator of string_agg() must be a constant text");
        }
        return functions_concat(in, call, "group_concat");
    }
    if (sql_token_is(name, "hex")) {
        return functions_print(in, call, ":hex", 0);
    }
    if (sql_token_is(name, "upper lower")) {
        return sql_typed(
            sql_write(in, "\":case\"(%s,%d)", sql_for(in, 't', all.at[0]).text, *name.start == 'u'),
            SQL_T_TEXT);
    }
    if (sql_token_is(name, "sum total avg")) {
        return functions_sum(in, call);
    }
    if (sql_token_is(name, "min max")) {
        return functions_extreme(in, call);
    }
    if (sql_token_is(name,
                     "coalesce ifnull iif nullif lag lead first_value last_value nth_value")) {
        return functions_choice(in, call);
    }
    if (sql_token_is(name, "abs round mod") || sql_math_find(name.start, all.count) >= 0) {
        return functions_math(in, call);
    }
    if (sql_token_is(name, "date time datetime julianday unixepoch strftime")) {
        return functions_time(in, call);
    }
    functions_take(in, call, "v");
    return sql_typed(functions_text(in, call, NULL), SQL_T_ANY);
}

/* Reads FILTER and OVER, of which either can also be an alias. Returns true for OVER. */
static bool functions_clauses(struct sql_parser *in, struct call *call)
{
    if (sql_at(in, "filter") && sql_token_is(sql_peek(in, 1), "(")) {
        in->next += 2;
        sql_expect(in, "where");
        call->after =
            sql_write(in, " FILTER (WHERE %s)", sql_for(in, 'c', sql_expression(in)).text);
        sql_expect(in, ")");
    }
    const struct sql_token window = sql_peek(in, 1);
    const bool named = window.kind == SQL_TOKEN_QUOTED ||
                       (window.kind == SQL_TOKEN_WORD && !sql_token_is(window, SQL_CLAUSES));
    if (!(named || sql_token_is(window, "(")) || !sql_take(in, "over")) {
        return false;
    }
    call->after = sql_write(in, "%s OVER %s", call->after,
                            named ? sql_copy(in, in->next + 1) : sql_window(in).text);
    return true;
}

struct sql_expr sql_function(struct sql_parser *in)
{
    struct sql_scope *scope = in->scope;
    const int bare = scope->bare.count;
    const int extremes = scope->extremes;
    const char *written = sql_name(in);
    char *name = sql_allocate(in, strlen(written) + 1);
    if (name == NULL) {
        return sql_typed("", SQL_T_NULL);
    }
    for (size_t i = 0; i <= strlen(written); i++) {
        name[i] = (char)(written[i] >= 'A' && written[i] <= 'Z' ? written[i] + 32 : written[i]);
    }
    struct call call = {{SQL_TOKEN_WORD, name, name + strlen(name)}, "", .order = "", .after = ""};
    sql_expect(in, "(");
    call.distinct = sql_at(in, "distinct all") ? sql_copy(in, in->next + 1) : "";
    if (!sql_take(in, "*") && !sql_at(in, ")")) {
        call.arguments = sql_expressions(in);
    }
    if (sql_take(in, "order")) {
        call.order = sql_order_by(in, (struct sql_list){.count = 0});
    }
    sql_expect(in, ")");
    const bool windowed = functions_clauses(in, &call);
    call.tested = sql_at(in, "isnull notnull") ||
                  (sql_at(in, "is") &&
                   sql_token_is(sql_peek(in, 1 + sql_token_is(sql_peek(in, 1), "not")), "null"));
    const struct sql_expr expr = functions_translate(in, &call);
    scope->barriers += call.aggregate || windowed;
    if (windowed) {
        scope->extremes -=
            call.aggregate && scope->extremes > extremes && sql_token_is(call.name, "min max");
    } else if (call.aggregate) {
        scope->aggregates++;
        scope->bare.count = bare;
    }
    return expr;
}

/* Reads the name of a type. */
static struct sql_form functions_type(struct sql_parser *in)
{
    static const struct {
        const char *names;
        uint8_t kind;
    } types[] = {{"int integer bigint smallint tinyint int2 int4 int8", SQL_T_INT},
                 {"real double float float4 float8", SQL_T_REAL},
                 {"decimal numeric", SQL_T_NUMBER},
                 {"text varchar char character string clob", SQL_T_TEXT},
                 {"bool boolean", SQL_T_BOOL},
                 {"blob bytea", SQL_T_BLOB},
                 {"date", SQL_T_DATE},
                 {"timestamp datetime", SQL_T_LOCAL},
                 {"timestamptz", SQL_T_ZONED},
                 {"time", SQL_T_CLOCK},
                 {"json", SQL_T_JSON}};
    const int start = in->next;
    const int end = sql_find(in, "");
    struct sql_form form = {.kind = SQL_T_NULL};
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        form.kind = sql_at(in, types[i].names) ? types[i].kind : form.kind;
    }
    in->next++;
    if (form.kind == SQL_T_NUMBER && sql_take(in, "(")) {
        const long precision = strtol(sql_peek(in, 0).start, NULL, 10);
        const long scale =
            sql_token_is(sql_peek(in, 1), ",") ? strtol(sql_peek(in, 2).start, NULL, 10) : 0;
        const bool valid =
            precision > 0 && precision <= SQL_DIGITS_MAX && scale >= 0 && scale <= precision;
        form = valid ? (struct sql_form){SQL_T_DECIMAL, (uint8_t)scale, (uint8_t)precision, 0}
                     : (struct sql_form){.kind = SQL_T_NULL};
    } else if (form.kind >= SQL_T_LOCAL && form.kind <= SQL_T_CLOCK && in->next < end &&
               !sql_at(in, "without")) {
        form.kind = form.kind == SQL_T_LOCAL && sql_at(in, "with") ? SQL_T_ZONED : SQL_T_NULL;
    }
    in->next = end;
    if (form.kind == SQL_T_NULL) {
        (void)sql_refuse(in, sql_write(in,
                                       "no such type: %.40s; CAST AS INTEGER, REAL, DECIMAL(p,s), "
                                       "BOOLEAN, TEXT, BLOB, JSON, DATE, TIME, TIMESTAMP or "
                                       "TIMESTAMPTZ",
                                       sql_span(in, start)));
    }
    return form;
}

struct sql_expr sql_cast_expression(struct sql_parser *in)
{
    in->next += 2;
    const struct sql_expr value = sql_expression(in);
    sql_expect(in, "as");
    const struct sql_form form = functions_type(in);
    sql_expect(in, ")");
    if (form.kind == SQL_T_BLOB) {
        return sql_typed(sql_write(in, "CAST(%s AS BLOB)", sql_for(in, 't', value).text),
                         form.kind);
    }
    if (form.kind == SQL_T_NUMBER && sql_is_number(value.type.kind)) {
        return sql_derived(sql_write(in, "(%s)", value.text), value.type);
    }
    if (form.kind >= SQL_T_DATE && form.kind <= SQL_T_CLOCK && form.kind != SQL_T_ZONED) {
        sql_need_utc(in, value.type);
    }
    return sql_convert(in, value, form);
}
