/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces sum(), total() and avg(), since SQLite's own round decimals and know no NaN. Each scale
 * has functions of its own, because DISTINCT allows only one argument. */
#include <math.h>

#include "sql/scalars.h"

struct sum {
    int64_t count;
    /* The sum of the integers or of the decimals. SQLite aligns this memory only to 8 bytes. */
    __attribute__((packed, aligned(8))) sql_units units;
    double real, lost; /* Neumaier's compensated sum of the finite doubles. */
    int64_t reals, infinities[2], nans;
};

/* Returns -1 unless the values are decimals. */
static int sum_scale(sqlite3_context *context)
{
    return (int)(intptr_t)sqlite3_user_data(context);
}

static void sum_add_real(struct sum *sum, double value, int sign)
{
    sum->reals += sign;
    if (!isfinite(value)) {
        *(isnan(value) ? &sum->nans : &sum->infinities[value > 0]) += sign;
        return;
    }
    value *= sign;
    const double next = sum->real + value;
    sum->lost +=
        fabs(sum->real) > fabs(value) ? sum->real - next + value : value - next + sum->real;
    sum->real = next;
}

static void sum_add(sqlite3_context *context, sqlite3_value *value, int sign)
{
    struct sum *sum = sqlite3_aggregate_context(context, sizeof *sum);
    const int type = sqlite3_value_type(value);
    const int scale = sum_scale(context);
    sql_units units = 0;
    int lost = 0;
    if (sum == NULL || type == SQLITE_NULL) {
        return;
    }
    sum->count += sign;
    if (scale >= 0) {
        if (!sql_as_units(sql_of_sqlite(value), scale, &units, &lost) ||
            __builtin_add_overflow(sum->units, sign > 0 ? units : -units, &units)) {
            sqlite3_result_error(context, "a sum overflows; CAST the values AS REAL", -1);
        }
        sum->units = units;
    } else if (type == SQLITE_INTEGER) {
        sum->units += (sql_units)sqlite3_value_int64(value) * sign;
    } else {
        sum_add_real(sum, type == SQLITE_FLOAT ? sqlite3_value_double(value) : (double)NAN, sign);
    }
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

static double sum_divided(sqlite3_context *context, const struct sum *sum, double divisor)
{
    const int scale = sum_scale(context);
    if (sum->nans > 0 || (sum->infinities[0] > 0 && sum->infinities[1] > 0)) {
        return (double)NAN;
    }
    if (sum->infinities[0] > 0 || sum->infinities[1] > 0) {
        return sum->infinities[0] == 0 ? HUGE_VAL : -HUGE_VAL;
    }
    if (scale >= 0) {
        return (double)((long double)sum->units /
                        ((long double)sql_power(scale) * (long double)divisor));
    }
    const double real = sum->reals > 0 ? sum->real + (isfinite(sum->lost) ? sum->lost : 0) : 0;
    return (real + (double)sum->units) / divisor;
}

/* Returns NULL if there are no values. */
static const struct sum *sum_of(sqlite3_context *context)
{
    const struct sum *sum = sqlite3_aggregate_context(context, 0);
    return sum != NULL && sum->count > 0 ? sum : NULL;
}

static void sum_total(sqlite3_context *context)
{
    const struct sum *sum = sum_of(context);
    sql_return_real(context, sum != NULL ? sum_divided(context, sum, 1) : 0);
}

static void sum_sum(sqlite3_context *context)
{
    struct sql_query *query = sql_current();
    const struct sum *sum = sum_of(context);
    char room[SQL_SCALAR_BYTES];
    struct sql_value value;
    if (sum == NULL) {
        sqlite3_result_null(context);
    } else if (sum->reals > 0) {
        sum_total(context);
    } else if (sum_scale(context) < 0 && sum->units == (int64_t)sum->units) {
        sqlite3_result_int64(context, (int64_t)sum->units);
    } else if (sum_scale(context) < 0) {
        sqlite3_result_error(context, "integer overflow; CAST the values AS DECIMAL(38,0)", -1);
    } else if (sql_of_units(query, sum->units, sum_scale(context), room, &value)) {
        sql_return(context, &value);
    } else {
        sql_abort(context);
    }
}

static void sum_average(sqlite3_context *context)
{
    const struct sum *sum = sum_of(context);
    if (sum != NULL) {
        sql_return_real(context, sum_divided(context, sum, (double)sum->count));
    }
}

int sql_add_sums(struct sql_query *query, int scale)
{
    static const struct {
        const char *name;
        void (*result)(sqlite3_context *context);
    } sums[] = {{"sum", sum_sum}, {"total", sum_total}, {"avg", sum_average}};
    int code = SQLITE_OK;
    for (size_t i = 0; i < sizeof sums / sizeof sums[0] && code == SQLITE_OK; i++) {
        char name[16];
        (void)sqlite3_snprintf(sizeof name, name, scale < 0 ? "%s" : ":%s%d", sums[i].name, scale);
        code = sqlite3_create_window_function(query->db, name, 1, SQLITE_UTF8,
                                              (void *)(intptr_t)scale, sum_step, sums[i].result,
                                              sums[i].result, sum_inverse, NULL);
    }
    return code;
}
