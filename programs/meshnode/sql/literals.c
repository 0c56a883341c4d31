/* SPDX-License-Identifier: Apache-2.0 */
/* Gives the constants and parameters of a query their types. As in DuckDB and PostgreSQL, a number
 * with a point and without an exponent is a decimal. */
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "sql/syntax.h"

/* On x86-64, SQLite rounds twice, and reads about one decimal in 5,000 as its neighbour. Further
 * digits prevent that. It misreads the tiniest numbers in any form, so they become a product. */
static const char *literals_real(struct sql_parser *in, double real)
{
    char text[64];
    if (isinf(real)) {
        return real < 0 ? "-9e999" : "9e999";
    }
    (void)(real != 0 && fabs(real) < 1e-280
               ? snprintf(text, sizeof text, "(%.18e*%.18e)", real * 0x1p256, 0x1p-256)
               : snprintf(text, sizeof text, "%.18e", real));
    return sql_write(in, "%s", text);
}

struct sql_expr sql_constant(struct sql_parser *in, const struct sql_value *value)
{
    char hex[2 * SQL_SCALAR_BYTES + 1] = "";
    switch (value->type) {
    case SQLITE_INTEGER:
        return sql_typed(sql_write(in, "%lld", (long long)value->integer), SQL_T_INT);
    case SQLITE_FLOAT: return sql_typed(literals_real(in, value->real), SQL_T_REAL);
    case SQLITE_BLOB:
        for (size_t i = 0; i < value->bytes.len && i < SQL_SCALAR_BYTES; i++) {
            (void)snprintf(hex + 2 * i, 3, "%02x", value->bytes.data[i]);
        }
        return sql_typed(sql_write(in, "x'%s'", hex), SQL_T_BLOB);
    default:
        return sql_typed(sql_write(in, "'%.*q'", (int)value->bytes.len, value->bytes.data),
                         SQL_T_TEXT);
    }
}

static struct sql_expr literals_number(struct sql_parser *in, const char *text)
{
    const struct sql_value written = {.type = SQLITE_TEXT, .bytes = meshsync_bytes_of(text)};
    const char *point = strchr(text, '.');
    const size_t scale = point != NULL ? strlen(point + 1) : 0;
    struct sql_value value = sql_of_real(strtod(text, NULL));
    char room[SQL_SCALAR_BYTES];
    sql_units units = 0;
    sql_units near = 0;
    int lost = 0;
    if (strpbrk(text, "xX_") != NULL) {
        return sql_typed(text, point == NULL ? SQL_T_INT : SQL_T_REAL);
    }
    if (strpbrk(text, "eE") != NULL || scale > SQL_DIGITS_MAX ||
        !sql_as_units(written, (int)scale, &units, &lost)) {
        return sql_constant(in, &value);
    }
    if (point == NULL && units == (int64_t)units) {
        return sql_typed(text, SQL_T_INT);
    }
    const bool wide =
        scale == 0 ? units != (int64_t)units
                   : !sql_as_units(value, (int)scale, &near, &lost) || near != units || lost >= 0;
    if (wide && !sql_of_units(in->query, units, (int)scale, room, &value)) {
        return sql_typed("", SQL_T_NULL);
    }
    struct sql_expr expr = sql_constant(in, &value);
    expr.type = (struct sql_type){
        .kind = SQL_T_DECIMAL, .scale = (uint8_t)scale, .wide = value.type == SQLITE_BLOB};
    return expr;
}

static struct sql_expr literals_parameter(struct sql_parser *in, int number)
{
    const json_t *json = sql_parameter(in->query, in->written, number);
    const char *numeral = json != NULL ? json_number_text(json) : NULL;
    struct sql_expr expr = sql_typed(sql_write(in, "?%d", number), SQL_T_TEXT);
    if (json == NULL || json_is_null(json)) {
        expr.type.kind = SQL_T_NULL;
    } else if (json_is_boolean(json) || json_is_integer(json)) {
        expr.type.kind = json_is_boolean(json) ? SQL_T_BOOL : SQL_T_INT;
    } else if (numeral != NULL && (strpbrk(numeral, ".eE") != NULL || strcmp(numeral, "-0") == 0)) {
        expr.type.kind = SQL_T_REAL;
    } else if (numeral != NULL) {
        expr.literal = meshsync_bytes_of(numeral);
    } else if (json_is_text(json)) {
        expr.literal =
            (meshsync_bytes){(const uint8_t *)json_string_value(json), json_string_length(json)};
    } else if (json_object_size(json) == 1 && json_object_get(json, "b64") != NULL) {
        expr.type.kind = SQL_T_BLOB;
    }
    return expr;
}

struct sql_expr sql_literal(struct sql_parser *in, bool negative)
{
    const struct sql_lexeme lexeme = sql_lexeme_at(in, in->next);
    if (lexeme.token.kind == SQL_TOKEN_QUOTED) {
        const char *content = sql_name(in);
        struct sql_expr expr = sql_typed(sql_write(in, "%Q", content), SQL_T_TEXT);
        expr.literal = meshsync_bytes_of(content);
        return expr;
    }
    in->next++;
    const char *text = sql_write(in, "%s%s", negative ? "-" : "", sql_span(in, in->next - 1));
    return lexeme.token.kind == SQL_TOKEN_NUMBER ? literals_number(in, text)
           : lexeme.number > 0                   ? literals_parameter(in, lexeme.number)
                                                 : sql_typed(text, SQL_T_BLOB);
}
