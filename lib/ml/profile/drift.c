/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two profiles. Margins come from Hoeffding-type bounds, which hold for any distribution,
 * and the tests of a report share its false alarm rate equally (the Bonferroni correction). */
#include "ml/profile/display.h"
#include "ml/profile/profile.h"

#define DRIFT_FALSE_ALARM_RATE 0.01

struct drift {
    const meshsync_profile *profiles[2];
    double threshold;
    double tests;
};

/* A column in both profiles. */
struct drift_pair {
    const struct msy_profile_column *columns[2]; /* NULL where it is absent. */
    uint64_t values[2];
    int32_t type; /* The commonest type that both sides have. */
    bool mixed;   /* Several types occur. */
};

/* `index` counts the first profile's columns and then the second's. Returns false for a repeat. */
static bool drift_pair(const struct drift *drift, size_t index, struct drift_pair *pair)
{
    const size_t side = index >= drift->profiles[0]->columns_count;
    uint64_t best = 0;
    int types = 0;
    index -= side * drift->profiles[0]->columns_count;
    *pair = (struct drift_pair){.type = MESHSYNC_PROFILE_NULL};
    pair->columns[side] = &drift->profiles[side]->columns[index];
    pair->columns[1 - side] =
        msy_profile_find(drift->profiles[1 - side], pair->columns[side]->name, index);
    for (int32_t type = 0; type < MSY_PROFILE_TYPES; type++) {
        const uint64_t a = msy_profile_count(pair->columns[0], type);
        const uint64_t b = msy_profile_count(pair->columns[1], type);
        pair->values[0] += a;
        pair->values[1] += b;
        types += a + b > 0;
        if (a > 0 && b > 0 && a + b > best) {
            best = a + b;
            pair->type = type;
        }
    }
    pair->mixed = types > 1;
    return side == 0 || pair->columns[0] == NULL;
}

static bool drift_comparable(int32_t type)
{
    return type != MESHSYNC_PROFILE_NULL && type != MESHSYNC_PROFILE_OTHER;
}

/* `categories` adds the expected total variation between two samples. It is 0 for other tests. */
static double drift_margin(const struct drift *drift, const uint64_t sizes[2], uint32_t categories)
{
    const double weight = 1 / (double)sizes[0] + 1 / (double)sizes[1];
    return sqrt(weight * log(2 * drift->tests / DRIFT_FALSE_ALARM_RATE) / 2) +
           sqrt(weight * categories) / 2;
}

static double drift_gap(const uint64_t counts[2], const uint64_t sizes[2])
{
    return fabs((double)counts[0] / (double)sizes[0] - (double)counts[1] / (double)sizes[1]);
}

static bool drift_share_changed(const struct drift *drift, const uint64_t counts[2],
                                const uint64_t sizes[2])
{
    return sizes[0] > 0 && sizes[1] > 0 &&
           drift_gap(counts, sizes) > fmax(drift->threshold, drift_margin(drift, sizes, 0));
}

/* An empty bin counts as half a value of the larger side, which keeps the logarithm finite. */
static double drift_psi(const meshsync_drift *result)
{
    const double least = 0.5 / fmax((double)result->counts[0], (double)result->counts[1]);
    double psi = 0;
    for (size_t i = 0; i < result->bins_count; i++) {
        const double a = fmax((double)result->bins[i].counts[0] / (double)result->counts[0], least);
        const double b = fmax((double)result->bins[i].counts[1] / (double)result->counts[1], least);
        psi += (a - b) * log(a / b);
    }
    return psi;
}

static void drift_measure(const struct drift *drift, const struct drift_pair *pair,
                          meshsync_drift *result)
{
    struct msy_sides sides;
    uint32_t at[2] = {0, 0};
    uint64_t cumulative[2] = {0, 0};
    uint64_t counts[2];
    uint64_t key;
    uint32_t categories = 0;
    msy_sides_init(&sides, pair->columns[0]->summaries[pair->type],
                   pair->columns[1]->summaries[pair->type]);
    result->distance = 0;
    while (msy_sides_next(&sides, at, &key, counts)) {
        if (pair->type == MESHSYNC_PROFILE_STRING) {
            result->distance = fmin(1, result->distance + drift_gap(counts, result->counts) / 2);
            categories++;
        } else {
            cumulative[0] += counts[0];
            cumulative[1] += counts[1];
            result->distance = fmax(result->distance, drift_gap(cumulative, result->counts));
        }
    }
    result->margin = drift_margin(drift, result->counts, categories);
    result->bins_count = msy_display_bins(&sides, result->bins);
    result->psi = drift_psi(result);
}

static void drift_conclude(meshsync_drift *result, bool drifted, const char *verdict,
                           const char *note)
{
    result->drifted = drifted;
    result->verdict = verdict;
    result->note = note;
}

static void drift_decide(const struct drift *drift, const struct drift_pair *pair,
                         meshsync_drift *result)
{
    const uint64_t rows[2] = {drift->profiles[0]->rows, drift->profiles[1]->rows};
    const bool nulls = drift_share_changed(drift, pair->values, rows);
    /* A field that only some rows have can be absent from a sample by chance. */
    for (size_t side = 0; side < 2; side++) {
        const struct msy_profile_column *column = pair->columns[side];
        if (column != NULL && pair->columns[1 - side] == NULL && rows[1 - side] > 0 &&
            (nulls || column->cells == rows[side])) {
            drift_conclude(result, true, side == 0 ? "missing" : "added",
                           side == 0 ? "DRIFT: column is missing" : "DRIFT: column is new");
            return;
        }
    }
    if ((pair->values[0] > 0 && pair->values[1] > 0 && pair->type == MESHSYNC_PROFILE_NULL) ||
        drift_share_changed(drift, result->counts, pair->values)) {
        drift_conclude(result, true, "type", "DRIFT: type changed");
    } else if (result->distance > fmax(result->margin, drift->threshold)) {
        drift_conclude(result, true, "drift", "DRIFT");
    } else if (nulls) {
        drift_conclude(result, true, "nulls", "DRIFT: null share");
    } else if (rows[0] == 0 || rows[1] == 0 ||
               (drift->threshold > 0 && result->margin > drift->threshold) || result->margin >= 1) {
        drift_conclude(result, false, "too_few_rows", "too few rows");
    } else if (!drift_comparable(pair->type)) {
        drift_conclude(result, false, "not_compared", "only nulls compared");
    } else {
        drift_conclude(result, false, "stable", "");
    }
}

static void drift_column(const struct drift *drift, const struct drift_pair *pair,
                         meshsync_drift *result)
{
    *result = (meshsync_drift){.distance = (double)NAN, .margin = (double)NAN, .psi = (double)NAN};
    for (size_t side = 0; side < 2; side++) {
        const struct msy_profile_column *column = pair->columns[side];
        const uint64_t rows = drift->profiles[side]->rows;
        if (column != NULL) {
            result->name = column->name;
            result->types[side] = meshsync_profile_type_name(msy_profile_commonest_type(column));
        }
        result->counts[side] = msy_profile_count(column, pair->type);
        result->null_shares[side] =
            rows == 0 ? (double)NAN : (double)(rows - pair->values[side]) / (double)rows;
    }
    if (pair->columns[0] != NULL && pair->columns[1] != NULL && drift_comparable(pair->type)) {
        drift_measure(drift, pair, result);
    }
    drift_decide(drift, pair, result);
}

meshsync_status meshsync_profile_drift(const meshsync_profile *before,
                                       const meshsync_profile *after, double threshold,
                                       meshsync_drift_fn report, void *user, meshsync_error *error)
{
    struct drift drift = {{before, after}, threshold, 0};
    struct drift_pair pair;
    meshsync_drift result;
    if (before == NULL || after == NULL || report == NULL) {
        return msy_profile_null(__func__, error);
    }
    if (!(threshold >= 0 && threshold <= 1)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the threshold must be from 0 to 1, not %g",
                        threshold);
    }
    const size_t count = before->columns_count + after->columns_count;
    for (size_t i = 0; i < count; i++) {
        if (drift_pair(&drift, i, &pair)) {
            drift.tests += 1 + drift_comparable(pair.type) + pair.mixed;
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (!drift_pair(&drift, i, &pair)) {
            continue;
        }
        drift_column(&drift, &pair, &result);
        if (report(user, &result) != 0) {
            return msy_fail(error, MESHSYNC_E_CANCELLED, "the drift report was cancelled");
        }
    }
    return MESHSYNC_OK;
}
