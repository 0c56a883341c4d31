/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces sum(), total() and avg(). SQLite's own round decimals, and count 'NA' as 0 silently. */
#include <math.h>

#include "sql/sql.h"

#define SUM_UNITS_MAX 1e15 /* A double keeps every number of 15 digits. */
#define SUM_SCALE_MAX 1e22 /* The largest power of ten that a double holds. */

struct sum {
    int64_t count;
    int64_t units; /* The sum is exactly units / scale, unless `inexact` is set. */
    double scale;
    double real, lost; /* Neumaier's compensated sum of the finite values. */
    int64_t infinities[2], nans;
    bool inexact, has_reals;
};

/* Adds a decimal, which arrives as the double that is nearest to it. */
static bool sum_add_decimal(struct sum *sum, double value)
{
    while (fabs(value * sum->scale) < SUM_UNITS_MAX && sum->scale <= SUM_SCALE_MAX) {
        const double units = round(value * sum->scale);
        if (units / sum->scale == value) {
            return !__builtin_add_overflow(sum->units, (int64_t)units, &sum->units);
        }
        sum->scale *= 10;
        if (__builtin_mul_overflow(sum->units, 10, &sum->units)) {
            break;
        }
    }
    return false;
}

static void sum_add(sqlite3_context *context, sqlite3_value *given, int sign)
{
    struct sql_query *query = sqlite3_user_data(context);
    struct sum *sum = sqlite3_aggregate_context(context, sizeof *sum);
    const int type = sqlite3_value_numeric_type(given);
    if (sum == NULL || type == SQLITE_NULL) {
        return;
    }
    const double value =
        sign * (type <= SQLITE_FLOAT ? sqlite3_value_double(given) : sql_number(query, given));
    sum->scale = sum->scale > 1 ? sum->scale : 1;
    sum->count += sign;
    sum->has_reals |= type != SQLITE_INTEGER;
    if (isnan(value)) {
        sum->nans += sign;
        return;
    }
    if (!sum->has_reals) {
        const int64_t integer = sqlite3_value_int64(given);
        sum->inexact |= sign > 0 ? __builtin_add_overflow(sum->units, integer, &sum->units)
                                 : __builtin_sub_overflow(sum->units, integer, &sum->units);
    } else if (!sum->inexact) {
        sum->inexact = !query->decimals || !sum_add_decimal(sum, value);
    }
    if (isinf(value)) {
        sum->infinities[sign * value > 0] += sign;
        return;
    }
    const double next = sum->real + value;
    sum->lost +=
        fabs(sum->real) > fabs(value) ? sum->real - next + value : value - next + sum->real;
    sum->real = next;
}

static void sum_step(sqlite3_context *context, int count, sqlite3_value **values)
{
    (void)count;
    sum_add(context, values[0], 1);
}

static void sum_inverse(sqlite3_context *context, int count, sqlite3_value **values)
{
    (void)count;
    sum_add(context, values[0], -1);
}

static double sum_divided(const struct sum *sum, double divisor)
{
    if (sum->nans > 0) {
        return (double)NAN;
    }
    if (sum->infinities[0] > 0 || sum->infinities[1] > 0) {
        return sum->infinities[0] == 0   ? HUGE_VAL
               : sum->infinities[1] == 0 ? -HUGE_VAL
                                         : (double)NAN;
    }
    return sum->inexact ? (sum->real + (isfinite(sum->lost) ? sum->lost : 0)) / divisor
                        : (double)sum->units / (sum->scale * divisor);
}

/* Returns NULL if there are no values. */
static const struct sum *sum_of(sqlite3_context *context)
{
    const struct sum *sum = sqlite3_aggregate_context(context, 0);
    return sum != NULL && sum->count > 0 ? sum : NULL;
}

static void sum_total(sqlite3_context *context)
{
    struct sql_query *query = sqlite3_user_data(context);
    const struct sum *sum = sum_of(context);
    query->rounded |= sum != NULL && (sum->inexact || fabs((double)sum->units) >= SUM_UNITS_MAX);
    sql_return_real(context, sum != NULL ? sum_divided(sum, 1) : 0);
}

static void sum_sum(sqlite3_context *context)
{
    const struct sum *sum = sum_of(context);
    if (sum == NULL) {
        sqlite3_result_null(context);
    } else if (sum->has_reals) {
        sum_total(context);
    } else if (sum->inexact) {
        sqlite3_result_error(context, "integer overflow; total() adds in floating point", -1);
    } else {
        sqlite3_result_int64(context, sum->units);
    }
}

static void sum_average(sqlite3_context *context)
{
    const struct sum *sum = sum_of(context);
    if (sum != NULL) {
        sql_return_real(context, sum_divided(sum, (double)sum->count));
    }
}

int sql_add_sums(struct sql_query *query)
{
    static const struct {
        const char *name;
        void (*result)(sqlite3_context *context);
    } sums[] = {{"sum", sum_sum}, {"total", sum_total}, {"avg", sum_average}};
    int code = SQLITE_OK;
    for (size_t i = 0; i < sizeof sums / sizeof sums[0] && code == SQLITE_OK; i++) {
        code =
            sqlite3_create_window_function(query->db, sums[i].name, 1, SQLITE_UTF8, query, sum_step,
                                           sums[i].result, sums[i].result, sum_inverse, NULL);
    }
    return code;
}
