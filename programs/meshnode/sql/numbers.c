/* SPDX-License-Identifier: Apache-2.0 */
/* Arithmetic. SQLite's own takes the leading digits of any text, rounds decimals, turns an overflow
 * into a float, and gives NULL for NaN. */
#include <ctype.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "sql/scalars.h"

enum {
    NUMBERS_EXPONENT_MAX = 1000, /* Far beyond any decimal. */
    NUMBERS_WIDE_BYTES = 17      /* The units, big-endian with the sign inverted, and the scale. */
};
#define NUMBERS_UNITS_MAX 1e15 /* A double keeps every number of 15 digits. */

static const double numbers_powers[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                        1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                        1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
enum { NUMBERS_POWERS = sizeof numbers_powers / sizeof *numbers_powers };

sql_units sql_power(int digits)
{
    sql_units power = 1;
    for (; digits > 15; digits -= 15) {
        power *= (int64_t)numbers_powers[15];
    }
    return power * (int64_t)numbers_powers[digits];
}

struct sql_value sql_of_real(double real)
{
    return isnan(real)
               ? (struct sql_value){.type = SQLITE_TEXT, .bytes = meshsync_bytes_of(SQL_NAN)}
               : (struct sql_value){.type = SQLITE_FLOAT, .real = real};
}

struct sql_value sql_of_integer(int64_t integer)
{
    return (struct sql_value){.type = SQLITE_INTEGER, .integer = integer};
}

static bool numbers_ends(const char *at, meshsync_bytes text)
{
    return at + strspn(at, " \t\r\n") == (const char *)text.data + text.len;
}

static bool numbers_parse(meshsync_bytes text, int scale, sql_units *units, int *lost)
{
    const char *at = (const char *)text.data + strspn((const char *)text.data, " \t\r\n");
    const bool negative = *at == '-';
    at += negative || *at == '+';
    const size_t whole = strspn(at, "0123456789");
    const size_t fraction = at[whole] == '.' ? strspn(at + whole + 1, "0123456789") : 0;
    const char *end = at + whole + (at[whole] == '.') + fraction;
    long exponent = 0;
    if ((*end == 'e' || *end == 'E') && isdigit((uint8_t)end[1 + (strspn(end + 1, "+-") == 1)])) {
        char *after = NULL;
        exponent = strtol(end + 1, &after, 10);
        end = after;
    }
    if (whole + fraction == 0 || !numbers_ends(end, text) || exponent > NUMBERS_EXPONENT_MAX ||
        exponent < -NUMBERS_EXPONENT_MAX) {
        return false;
    }
    const long kept = (long)whole + exponent + scale;
    const long count = (long)(whole + fraction);
    const sql_units most = sql_power(SQL_DIGITS_MAX - 1);
    *units = 0;
    for (long i = 0; i < kept || i < count; i++) {
        const int digit = i < count ? at[i + (i >= (long)whole)] - '0' : 0;
        if (i >= kept) {
            *lost = *lost >= 0 || digit == 0 ? *lost : i == kept ? digit : 0;
        } else if (*units >= most) {
            return false;
        } else {
            *units = *units * 10 + digit;
        }
    }
    *units = negative ? -*units : *units;
    return true;
}

static sql_units numbers_of_wide(meshsync_bytes blob)
{
    sql_units units = blob.data[0] - 128;
    for (int i = 1; i < NUMBERS_WIDE_BYTES - 1; i++) {
        units = units * 256 + blob.data[i];
    }
    return units;
}

static meshsync_bytes numbers_text(const struct sql_value *value, char room[SQL_SCALAR_BYTES])
{
    return value->type == SQLITE_BLOB && value->bytes.len == NUMBERS_WIDE_BYTES
               ? sql_units_text(numbers_of_wide(value->bytes),
                                value->bytes.data[NUMBERS_WIDE_BYTES - 1], room)
               : sql_text(value, room);
}

bool sql_as_units(struct sql_value value, int scale, sql_units *units, int *lost)
{
    char room[SQL_SCALAR_BYTES];
    *lost = -1;
    if (value.type == SQLITE_INTEGER) {
        return !__builtin_mul_overflow((sql_units)value.integer, sql_power(scale), units);
    }
    if (value.type == SQLITE_BLOB && value.bytes.len == NUMBERS_WIDE_BYTES &&
        value.bytes.data[NUMBERS_WIDE_BYTES - 1] == scale) {
        *units = numbers_of_wide(value.bytes);
        return true;
    }
    for (int digits = scale; value.type == SQLITE_FLOAT && digits >= 0; digits--) {
        const double scaled =
            digits < NUMBERS_POWERS ? value.real * numbers_powers[digits] : HUGE_VAL;
        if (fabs(scaled) < NUMBERS_UNITS_MAX) {
            const int64_t near = (int64_t)(scaled + (scaled < 0 ? -0.5 : 0.5));
            if ((double)near / numbers_powers[digits] != value.real) {
                break;
            }
            *units = near;
            return digits == scale ||
                   !__builtin_mul_overflow(*units, sql_power(scale - digits), units);
        }
    }
    return numbers_parse(numbers_text(&value, room), scale, units, lost);
}

bool sql_as_real(struct sql_value value, double *real)
{
    char room[SQL_SCALAR_BYTES];
    char *end = NULL;
    if (value.type <= SQLITE_FLOAT) {
        *real = value.type == SQLITE_FLOAT ? value.real : (double)value.integer;
        return true;
    }
    const meshsync_bytes bytes = numbers_text(&value, room);
    const char *text = (const char *)bytes.data;
    *real = strtod(text, &end);
    return end != text && numbers_ends(end, bytes) && strpbrk(text, "xX(") == NULL;
}

bool sql_as_number(struct sql_value *value)
{
    sql_units units = 0;
    double real = 0;
    int lost = 0;
    if (value->type <= SQLITE_FLOAT) {
        return true;
    }
    if (!sql_as_real(*value, &real)) {
        return false;
    }
    const bool integer =
        value->type == SQLITE_TEXT && strpbrk((const char *)value->bytes.data, ".eEnN") == NULL;
    if (integer && (!sql_as_units(*value, 0, &units, &lost) || units != (int64_t)units)) {
        return false;
    }
    *value = integer ? sql_of_integer((int64_t)units) : sql_of_real(real);
    return true;
}

double sql_number(sqlite3_value *value)
{
    double real = 0;
    return sql_as_real(sql_of_sqlite(value), &real) ? real : (double)NAN;
}

void sql_return_real(sqlite3_context *context, double real)
{
    const struct sql_value value = sql_of_real(real);
    sql_return(context, &value);
}

meshsync_bytes sql_units_text(sql_units units, int scale, char room[SQL_SCALAR_BYTES])
{
    char *at = room + SQL_SCALAR_BYTES - 1;
    const bool negative = units < 0;
    *at = '\0';
    for (int i = 0; units != 0 || i <= scale; i++, units /= 10) {
        if (i == scale && i > 0) {
            *--at = '.';
        }
        *--at = (char)('0' + abs((int)(units % 10)));
    }
    if (negative) {
        *--at = '-';
    }
    return meshsync_bytes_of(at);
}

static bool numbers_overflow(struct sql_query *query)
{
    return sql_fail(query, MESHSYNC_E_TYPE,
                    "a decimal exceeds %d digits; CAST an operand AS REAL, or round it",
                    SQL_DIGITS_MAX);
}

static bool numbers_to_wide(struct sql_query *query, sql_units units, int scale, char *room,
                            struct sql_value *out)
{
    if (units >= sql_power(SQL_DIGITS_MAX) || units <= -sql_power(SQL_DIGITS_MAX)) {
        return numbers_overflow(query);
    }
    uint8_t *blob = (uint8_t *)room;
    blob[NUMBERS_WIDE_BYTES - 1] = (uint8_t)scale;
    for (int i = NUMBERS_WIDE_BYTES - 2; i >= 0; i--, units >>= 8) {
        blob[i] = (uint8_t)(units + (i == 0 ? 128 : 0));
    }
    *out = (struct sql_value){.type = SQLITE_BLOB, .bytes = {blob, NUMBERS_WIDE_BYTES}};
    return true;
}

bool sql_of_units(struct sql_query *query, sql_units units, int scale, char room[SQL_SCALAR_BYTES],
                  struct sql_value *out)
{
    const sql_units most = (int64_t)NUMBERS_UNITS_MAX;
    if (query->wide) {
        return numbers_to_wide(query, units, scale, room, out);
    }
    if (scale == 0 && units == (int64_t)units) {
        *out = sql_of_integer((int64_t)units);
        return true;
    }
    for (; units >= most || units <= -most || scale >= NUMBERS_POWERS; scale--, units /= 10) {
        if (scale == 0 || units % 10 != 0) {
            query->again = query->widens = true;
            return false;
        }
    }
    /* Both operands are exact, so the quotient is the double that is nearest to the decimal. */
    *out = sql_of_real((double)(int64_t)units / numbers_powers[scale]);
    return true;
}

static bool numbers_integers(struct sql_query *query, int op, struct sql_value *left, int64_t b)
{
    int64_t *a = &left->integer;
    bool over = false;
    switch (op) {
    case '+': over = __builtin_add_overflow(*a, b, a); break;
    case '-': over = __builtin_sub_overflow(*a, b, a); break;
    case '*': over = __builtin_mul_overflow(*a, b, a); break;
    case '<':
        over = b < 0 || (b > 62 ? *a != 0 : __builtin_mul_overflow(*a, INT64_C(1) << b, a));
        break;
    case '>':
        over = b < 0 || b > 63;
        *a >>= over ? 0 : b;
        break;
    default:
        if (b == 0) {
            left->type = SQLITE_NULL;
        } else if (b == -1) {
            over = __builtin_mul_overflow(*a, op == '/' ? -1 : 0, a);
        } else {
            *a = op == '/' ? *a / b : *a % b;
        }
    }
    return !over || sql_fail(query, MESHSYNC_E_TYPE,
                             "integer overflow; CAST an operand AS DECIMAL(38,0) or AS REAL");
}

/* The result has the scale of `step`, and the left factor of a product has `step.precision`. */
static bool numbers_decimals(struct sql_call *call, struct sql_form step, struct sql_value right)
{
    const int op = step.flags;
    sql_units a = 0;
    sql_units b = 0;
    int lost = 0;
    bool good = sql_as_units(call->result, op == '*' ? step.precision : step.scale, &a, &lost) &&
                sql_as_units(right, step.scale - (op == '*' ? step.precision : 0), &b, &lost);
    if (good && op == '%') {
        if (b == 0) {
            call->result.type = SQLITE_NULL;
            return true;
        }
        a %= b;
    } else {
        good = good && !(op == '+'   ? __builtin_add_overflow(a, b, &a)
                         : op == '-' ? __builtin_sub_overflow(a, b, &a)
                                     : __builtin_mul_overflow(a, b, &a));
    }
    return good ? sql_of_units(call->query, a, step.scale, call->room, &call->result)
                : numbers_overflow(call->query);
}

static bool numbers_reals(struct sql_call *call, int op, struct sql_value right)
{
    double a = 0;
    double b = 0;
    (void)sql_as_real(call->result, &a);
    (void)sql_as_real(right, &b);
    call->result = sql_of_real(op == '+'   ? a + b
                               : op == '-' ? a - b
                               : op == '*' ? a * b
                               : op == '/' ? a / b
                                           : fmod(a, b));
    return b != 0 || (op != '/' && op != '%') ||
           sql_fail(call->query, MESHSYNC_E_INVALID,
                    "division by zero; divide by nullif(x, 0) to get NULL");
}

/* Takes an operand, and then pairs of a step and an operand. A step's flags are its operator. One
 * call computes a whole chain, because SQLite's parser allows few nested calls. */
static bool numbers_compute(struct sql_call *call)
{
    struct sql_value *left = &call->result;
    bool good = true;
    *left = sql_of_sqlite(call->values[0]);
    for (int i = 1; i + 1 < call->count && good && left->type != SQLITE_NULL; i += 2) {
        const struct sql_form step = sql_form_at(call->values[i]);
        const struct sql_value right = sql_of_sqlite(call->values[i + 1]);
        if (sql_is_exact(step.kind)) {
            good = numbers_decimals(call, step, right);
        } else if (step.kind != SQL_T_REAL && left->type == SQLITE_INTEGER &&
                   right.type == SQLITE_INTEGER) {
            good = numbers_integers(call->query, step.flags, left, right.integer);
        } else {
            good = numbers_reals(call, step.flags, right);
        }
    }
    return good;
}

static double numbers_round_real(double real, int64_t places)
{
    const double factor = pow(10, fabs((double)places));
    const double scaled = places < 0 ? real / factor : real * factor;
    /* The float 1234.55 is less than that, although ten times it rounds to 12345.5. */
    const double excess = places < 0 ? fma(scaled, factor, -real) : -fma(real, factor, -scaled);
    const bool false_tie = fabs(scaled - trunc(scaled)) == 0.5 && excess * real > 0;
    const double whole = false_tie ? trunc(scaled) : round(scaled);
    const double near = fabs(scaled) >= 0x1p53 ? real
                        : places < 0           ? whole * factor
                                               : whole / factor;
    return isfinite(near) ? near : places < 0 && isfinite(real) ? 0 : real;
}

/* Takes a number, the places, and the result's form. Its flags are the initial of round, ceil,
 * floor or trunc, and its precision is the number's scale. */
static bool numbers_round(struct sql_call *call)
{
    const int64_t places = sqlite3_value_int64(call->values[1]);
    const struct sql_form form = sql_form_at(call->values[2]);
    sql_units units = 0;
    int lost = 0;
    if (form.kind == SQL_T_REAL) {
        call->result = sql_of_real(numbers_round_real(sql_number(call->values[0]), places));
        return true;
    }
    if (!sql_as_units(sql_of_sqlite(call->values[0]), form.precision, &units, &lost)) {
        return numbers_overflow(call->query);
    }
    if (places < form.precision - SQL_DIGITS_MAX) {
        units = 0;
    } else if (places < form.precision) {
        const sql_units step = sql_power(form.precision - (int)places);
        const sql_units rest = units % step;
        units = units / step + (form.flags == 'r'   ? (rest >= step / 2) - (rest <= -step / 2)
                                : form.flags == 'c' ? rest > 0
                                : form.flags == 'f' ? -(rest < 0)
                                                    : 0);
        if (__builtin_mul_overflow(units, step / sql_power(form.precision - form.scale), &units)) {
            return numbers_overflow(call->query);
        }
    }
    return sql_of_units(call->query, units, form.scale, call->room, &call->result);
}

/* Takes a number, and the step that multiplies it. */
static bool numbers_abs(struct sql_call *call)
{
    const struct sql_form step = sql_form_at(call->values[1]);
    const struct sql_value sign = sql_of_integer(signbit(sql_number(call->values[0])) ? -1 : 1);
    call->result = sql_of_sqlite(call->values[0]);
    return sql_is_exact(step.kind) ? numbers_decimals(call, step, sign)
           : call->result.type == SQLITE_INTEGER
               ? numbers_integers(call->query, '*', &call->result, sign.integer)
               : numbers_reals(call, '*', sign);
}

static double numbers_degrees(double x)
{
    return x * (180 / M_PI);
}

static double numbers_radians(double x)
{
    return x * (M_PI / 180);
}

static double numbers_log(double base, double x)
{
    return base > 0 && base != 1 ? log10(x) / log10(base) : (double)NAN;
}

static const struct {
    const char *name;
    double (*one)(double);
    double (*two)(double, double);
} numbers_math_functions[] = {
    {"acos", acos, NULL},        {"acosh", acosh, NULL}, {"asin", asin, NULL},
    {"asinh", asinh, NULL},      {"atan", atan, NULL},   {"atan2", NULL, atan2},
    {"atanh", atanh, NULL},      {"ceil", ceil, NULL},   {"ceiling", ceil, NULL},
    {"cos", cos, NULL},          {"cosh", cosh, NULL},   {"degrees", numbers_degrees, NULL},
    {"exp", exp, NULL},          {"floor", floor, NULL}, {"ln", log, NULL},
    {"log", log10, numbers_log}, {"log10", log10, NULL}, {"log2", log2, NULL},
    {"pow", NULL, pow},          {"power", NULL, pow},   {"radians", numbers_radians, NULL},
    {"sin", sin, NULL},          {"sinh", sinh, NULL},   {"sqrt", sqrt, NULL},
    {"tan", tan, NULL},          {"tanh", tanh, NULL},   {"trunc", trunc, NULL}};

int sql_math_find(const char *name, int count)
{
    for (size_t i = 0; i < sizeof numbers_math_functions / sizeof *numbers_math_functions; i++) {
        if (sqlite3_stricmp(name, numbers_math_functions[i].name) == 0 &&
            (count == 1 ? numbers_math_functions[i].one != NULL
                        : count == 2 && numbers_math_functions[i].two != NULL)) {
            return (int)i;
        }
    }
    return -1;
}

static bool numbers_math(struct sql_call *call)
{
    const int which = sqlite3_value_int(call->values[0]);
    const double x = sql_number(call->values[1]);
    const double y = sql_number(call->values[call->count - 1]);
    const double real = call->count == 2 ? numbers_math_functions[which].one(x)
                                         : numbers_math_functions[which].two(x, y);
    call->result = sql_of_real(real);
    return real > -HUGE_VAL || isnan(x) || isnan(y) || (!isnan(real) && isinf(x)) ||
           sql_fail(call->query, MESHSYNC_E_INVALID,
                    "%s() has no value for %.15g; exclude it with WHERE or CASE",
                    numbers_math_functions[which].name, y);
}

static bool numbers_sign(struct sql_call *call)
{
    const double x = sql_number(call->values[0]);
    call->result = sql_of_integer((x > 0) - (x < 0));
    return true;
}

static bool numbers_isnan(struct sql_call *call)
{
    call->result = sql_of_integer(isnan(sql_number(call->values[0])) != 0);
    return true;
}

static bool numbers_isinf(struct sql_call *call)
{
    call->result = sql_of_integer(isinf(sql_number(call->values[0])) != 0);
    return true;
}

static bool numbers_isfinite(struct sql_call *call)
{
    call->result = sql_of_integer(isfinite(sql_number(call->values[0])) != 0);
    return true;
}

const struct sql_scalar sql_number_functions[] = {{":compute", -1, numbers_compute},
                                                  {":round", 3, numbers_round},
                                                  {":abs", 2, numbers_abs},
                                                  {":math", -1, numbers_math},
                                                  {"sign", 1, numbers_sign},
                                                  {"isnan", 1, numbers_isnan},
                                                  {"isinf", 1, numbers_isinf},
                                                  {"isfinite", 1, numbers_isfinite},
                                                  {NULL, 0, NULL}};
