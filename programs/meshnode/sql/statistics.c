/* SPDX-License-Identifier: Apache-2.0 */
/* Adds the statistical functions that SQLite lacks, with the names and meanings of DuckDB's. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "sql/scalars.h"

enum statistic_kind {
    STATISTIC_SAMPLE = 1,
    STATISTIC_ROOT = 2,
    STATISTIC_CORRELATION = 4,
    STATISTIC_QUANTILE = 8,
    STATISTIC_DISCRETE = 16
};

/* The user data of a function. */
struct statistic {
    struct sql_query *query;
    unsigned kind;
    bool windows; /* The query may have a window, from which rows are removed. */
};

/* ---- Variance, covariance and correlation ---- */

struct moments {
    double count, x, y; /* With the means. */
    double xx, xy, yy;  /* Sums of products of deviations. */
};

/* A queue of two stacks. Subtracting a row instead would leave the rounding error of an outlier,
 * or a NaN, in all later frames. */
struct spread {
    struct moments recent;
    struct sql_buffer rows;  /* The pairs in `recent`. */
    struct sql_buffer older; /* For each older row, newest first, the moments up to that row. */
};

static struct moments moments_of(const double pair[2])
{
    const double zero = isfinite(pair[0]) && isfinite(pair[1]) ? 0 : (double)NAN;
    return (struct moments){1, pair[0], pair[1], zero, zero, zero};
}

/* The pairwise update of Chan, Golub and LeVeque. */
static struct moments moments_merge(struct moments a, struct moments b)
{
    if (a.count == 0 || b.count == 0) {
        return a.count == 0 ? b : a;
    }
    const double share = b.count / (a.count + b.count);
    const double weight = a.count * share;
    const double dx = b.x - a.x;
    const double dy = b.y - a.y;
    return (struct moments){a.count + b.count,
                            a.x + dx * share,
                            a.y + dy * share,
                            a.xx + b.xx + dx * dx * weight,
                            a.xy + b.xy + dx * dy * weight,
                            a.yy + b.yy + dy * dy * weight};
}

/* Returns NULL if the row does not count. */
static struct spread *spread_for(sqlite3_context *context, int count, sqlite3_value **values)
{
    return sqlite3_value_type(values[0]) != SQLITE_NULL &&
                   sqlite3_value_type(values[count - 1]) != SQLITE_NULL
               ? sqlite3_aggregate_context(context, sizeof(struct spread))
               : NULL;
}

static void spread_step(sqlite3_context *context, int count, sqlite3_value **values)
{
    const struct statistic *own = sqlite3_user_data(context);
    struct spread *spread = spread_for(context, count, values);
    if (spread != NULL) {
        const double pair[] = {sql_number(values[0]), sql_number(values[count - 1])};
        spread->recent = moments_merge(spread->recent, moments_of(pair));
        if (own->windows && !sql_append(&spread->rows, pair, sizeof pair)) {
            sqlite3_result_error_nomem(context);
        }
    }
}

static void spread_inverse(sqlite3_context *context, int count, sqlite3_value **values)
{
    struct spread *spread = spread_for(context, count, values);
    struct moments sum = {.count = 0};
    if (spread == NULL) {
        return;
    }
    if (spread->older.len == 0) {
        spread->recent = sum;
        while (spread->rows.len > 0) {
            double pair[2];
            spread->rows.len -= sizeof pair;
            memcpy(pair, spread->rows.data + spread->rows.len, sizeof pair);
            sum = moments_merge(sum, moments_of(pair));
            if (!sql_append(&spread->older, &sum, sizeof sum)) {
                sqlite3_result_error_nomem(context);
                return;
            }
        }
    }
    spread->older.len -= spread->older.len > 0 ? sizeof sum : 0;
}

static void spread_value(sqlite3_context *context)
{
    const struct statistic *own = sqlite3_user_data(context);
    const struct spread *spread = sqlite3_aggregate_context(context, 0);
    struct moments all = {.count = 0};
    if (spread == NULL) {
        return;
    }
    if (spread->older.len > 0) {
        memcpy(&all, spread->older.data + spread->older.len - sizeof all, sizeof all);
    }
    all = moments_merge(all, spread->recent);
    const double degrees = all.count - ((own->kind & STATISTIC_SAMPLE) != 0);
    if (degrees > 0) {
        const double ratio =
            all.xy / (own->kind == STATISTIC_CORRELATION ? sqrt(all.xx) * sqrt(all.yy) : degrees);
        sql_return_real(context, (own->kind & STATISTIC_ROOT) != 0 ? sqrt(ratio) : ratio);
    }
}

static void spread_final(sqlite3_context *context)
{
    struct spread *spread = sqlite3_aggregate_context(context, 0);
    spread_value(context);
    if (spread != NULL) {
        sqlite3_free(spread->rows.data);
        sqlite3_free(spread->older.data);
    }
}

/* ---- Quantiles ---- */

struct quantile {
    struct sql_buffer values; /* Doubles. The first result sorts them, and they then stay sorted. */
    double fraction;
    bool sorted, has_reals;
};

/* NaN is the largest number. */
static int quantile_compare(const void *left, const void *right)
{
    const double a = *(const double *)left;
    const double b = *(const double *)right;
    return a < b ? -1 : a > b ? 1 : (isnan(a) != 0) - (isnan(b) != 0);
}

static double *quantile_sorted(struct quantile *quantile)
{
    double *values = (void *)quantile->values.data;
    if (!quantile->sorted) {
        qsort(values, quantile->values.len / sizeof *values, sizeof *values, quantile_compare);
        quantile->sorted = true;
    }
    return values;
}

/* Returns the number of values that do not exceed `value`. */
static size_t quantile_rank(const double *values, size_t count, double value)
{
    size_t low = 0;
    while (low < count) {
        const size_t middle = low + (count - low) / 2;
        if (quantile_compare(&values[middle], &value) <= 0) {
            low = middle + 1;
        } else {
            count = middle;
        }
    }
    return low;
}

static void quantile_step(sqlite3_context *context, int count, sqlite3_value **values)
{
    struct quantile *quantile = sqlite3_aggregate_context(context, sizeof *quantile);
    if (quantile == NULL || sqlite3_value_type(values[0]) == SQLITE_NULL) {
        return;
    }
    const size_t before = quantile->values.len / sizeof(double);
    const double value = sql_number(values[0]);
    const double fraction = count == 1                                     ? 0.5
                            : sqlite3_value_type(values[1]) != SQLITE_NULL ? sql_number(values[1])
                                                                           : -1;
    if (!(fraction >= 0 && fraction <= 1) || (before > 0 && fraction != quantile->fraction)) {
        sqlite3_result_error(context, "invalid quantile; give one constant from 0 to 1", -1);
        return;
    }
    quantile->fraction = fraction;
    quantile->has_reals |=
        sqlite3_value_type(values[0]) != SQLITE_INTEGER || fabs(value) >= (double)VALUES_EXACT_MAX;
    if (!sql_append(&quantile->values, &value, sizeof value)) {
        sqlite3_result_error_nomem(context);
    } else if (quantile->sorted) {
        double *sorted = quantile_sorted(quantile);
        const size_t at = quantile_rank(sorted, before, value);
        memmove(sorted + at + 1, sorted + at, (before - at) * sizeof value);
        sorted[at] = value;
    }
}

static void quantile_inverse(sqlite3_context *context, int count, sqlite3_value **values)
{
    struct quantile *quantile = sqlite3_aggregate_context(context, 0);
    (void)count;
    if (quantile != NULL && quantile->values.len > 0 &&
        sqlite3_value_type(values[0]) != SQLITE_NULL) {
        double *sorted = quantile_sorted(quantile);
        quantile->values.len -= sizeof *sorted;
        const size_t left = quantile->values.len / sizeof *sorted;
        const size_t at = quantile_rank(sorted + 1, left, sql_number(values[0]));
        memmove(sorted + at, sorted + at + 1, (left - at) * sizeof *sorted);
    }
}

static void quantile_value(sqlite3_context *context)
{
    const struct statistic *own = sqlite3_user_data(context);
    struct quantile *quantile = sqlite3_aggregate_context(context, 0);
    const size_t len = quantile != NULL ? quantile->values.len / sizeof(double) : 0;
    if (len == 0 || own->query->status != MESHSYNC_OK) {
        return;
    }
    const double *sorted = quantile_sorted(quantile);
    const bool discrete = (own->kind & STATISTIC_DISCRETE) != 0;
    const double count = (double)len;
    /* The factor undoes a rounding error such as that of 100 * 0.07. */
    const double place = discrete ? fmax(ceil(count * quantile->fraction * (1 - 0x1p-51)) - 1, 0)
                                  : (count - 1) * quantile->fraction;
    const double low = sorted[(size_t)place];
    const double high = sorted[(size_t)ceil(place)];
    const double share = place - floor(place);
    if (discrete && !quantile->has_reals) {
        sqlite3_result_int64(context, (int64_t)low);
    } else {
        sql_return_real(context, low == high ? low : low * (1 - share) + high * share);
    }
}

static void quantile_final(sqlite3_context *context)
{
    struct quantile *quantile = sqlite3_aggregate_context(context, 0);
    quantile_value(context);
    sqlite3_free(quantile != NULL ? quantile->values.data : NULL);
}

int sql_add_statistics(struct sql_query *query)
{
    static const struct {
        const char *name;
        int count;
        unsigned kind;
    } all[] = {{"stddev", 1, STATISTIC_ROOT | STATISTIC_SAMPLE},
               {"stddev_samp", 1, STATISTIC_ROOT | STATISTIC_SAMPLE},
               {"stddev_pop", 1, STATISTIC_ROOT},
               {"variance", 1, STATISTIC_SAMPLE},
               {"var_samp", 1, STATISTIC_SAMPLE},
               {"var_pop", 1, 0},
               {"covar_samp", 2, STATISTIC_SAMPLE},
               {"covar_pop", 2, 0},
               {"corr", 2, STATISTIC_CORRELATION},
               {"median", 1, STATISTIC_QUANTILE},
               {"quantile_cont", 2, STATISTIC_QUANTILE},
               {"percentile_cont", 2, STATISTIC_QUANTILE},
               {"quantile", 2, STATISTIC_QUANTILE | STATISTIC_DISCRETE},
               {"quantile_disc", 2, STATISTIC_QUANTILE | STATISTIC_DISCRETE},
               {"percentile_disc", 2, STATISTIC_QUANTILE | STATISTIC_DISCRETE}};
    const bool windows = strcasestr(query->text, "over") != NULL;
    int code = SQLITE_OK;
    for (size_t i = 0; i < sizeof all / sizeof all[0] && code == SQLITE_OK; i++) {
        const bool sorts = (all[i].kind & STATISTIC_QUANTILE) != 0;
        struct statistic *own = sqlite3_malloc(sizeof *own);
        if (own == NULL) {
            return SQLITE_NOMEM;
        }
        *own = (struct statistic){query, all[i].kind, windows};
        code = sqlite3_create_window_function(
            query->db, all[i].name, all[i].count, SQLITE_UTF8, own,
            sorts ? quantile_step : spread_step, sorts ? quantile_final : spread_final,
            sorts ? quantile_value : spread_value, sorts ? quantile_inverse : spread_inverse,
            sqlite3_free);
    }
    return code;
}
