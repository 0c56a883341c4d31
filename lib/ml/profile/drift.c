/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each column of two profiles a verdict. The tests of a report share its false alarm rate
 * equally (the Bonferroni correction). */
#include "ml/profile/profile.h"

#include <stdarg.h>
#include <stdio.h>

#include "ml/profile/numeral.h"
#include "ml/profile/shares.h"

#define DRIFT_FALSE_ALARM_RATE 0.01

struct drift {
    const meshsync_profile *profiles[2];
    struct msy_tolerance tolerance;
};

/* A column in both profiles. */
struct drift_pair {
    const struct msy_profile_column *columns[2]; /* NULL where it is absent. */
    uint64_t values[2];
    int32_t type;      /* The commonest type that both sides have. */
    bool mixed;        /* Several types occur. */
    bool ragged;       /* The embeddings differ in length. */
    uint64_t unfit[2]; /* Values of `type` that count as nulls, such as "NA" among numerals. */
    struct msy_distance distance;
    char reason[MSY_REASON_BYTES];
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

/* A feature can equal the key by chance, so the other side must not contradict. */
static bool drift_is_key(const struct drift *drift, const struct drift_pair *pair)
{
    bool repeats[2];
    for (size_t side = 0; side < 2; side++) {
        const meshsync_profile *profile = drift->profiles[side];
        const struct msy_profile_column *column = pair->columns[side];
        repeats[side] = column != NULL && profile->rows > 0 && column->key_cells == profile->rows;
        if (column != NULL &&
            msy_profile_names_have(&drift->profiles[1 - side]->keys, column->name)) {
            return true;
        }
        /* A declared number may only count the rows, as their keys do. */
        if (repeats[side] &&
            (!profile->declared || msy_profile_commonest_type(column) == MESHSYNC_PROFILE_STRING) &&
            (!drift->profiles[1 - side]->keyed || pair->columns[1 - side] == NULL)) {
            return true;
        }
    }
    return repeats[0] && repeats[1];
}

static bool drift_share_changed(const struct drift *drift, const uint64_t counts[2],
                                const uint64_t sizes[2])
{
    return sizes[0] > 0 && sizes[1] > 0 &&
           (msy_shares_differ(counts, sizes, &drift->tolerance) ||
            msy_distance_gap(counts, sizes) >
                fmax(drift->tolerance.threshold, msy_distance_margin(&drift->tolerance, sizes)));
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

static void drift_show(const struct msy_sides *sides, meshsync_drift *result)
{
    result->counts[0] = sides->summaries[0]->count;
    result->counts[1] = sides->summaries[1]->count;
    result->bins_count = msy_display_bins(sides, result->bins);
    result->psi = drift_psi(result);
}

/* Measures the values of one type, and describes them in `result` unless that is NULL. Returns
 * false if out of memory. */
static bool drift_measure_type(const struct drift *drift, const struct drift_pair *pair,
                               int32_t type, struct msy_distance *distance, meshsync_drift *result)
{
    const struct msy_tolerance *tolerance = &drift->tolerance;
    const struct msy_summary *a = pair->columns[0]->summaries[type];
    const struct msy_summary *b = pair->columns[1]->summaries[type];
    const struct msy_summary *parsed[2] = {msy_summary_parsed(a), msy_summary_parsed(b)};
    const bool numerals =
        parsed[0] != NULL && parsed[1] != NULL && parsed[0]->type == parsed[1]->type;
    struct msy_sides sides;
    msy_sides_init(&sides, numerals ? parsed[0] : a, numerals ? parsed[1] : b);
    if (!msy_distance_measure(&sides, tolerance, distance)) {
        return false;
    }
    /* Whole numbers may be codes, which others from the same range can replace. */
    const bool whole = numerals && parsed[0]->type == MESHSYNC_PROFILE_NUMBER &&
                       ((parsed[0]->flags | parsed[1]->flags) & MSY_SUMMARY_FRACTIONS) == 0;
    /* The numbers cannot vouch for a column that has many other strings. */
    const bool wordy = numerals && fmin((double)parsed[0]->count / (double)(a->count - a->blanks),
                                        (double)parsed[1]->count / (double)(b->count - b->blanks)) <
                                       1 - tolerance->threshold;
    if ((whole || wordy) && !msy_distance_exceeds(distance, tolerance)) {
        struct msy_distance codes;
        msy_sides_init(&sides, a, b);
        if (!msy_distance_measure(&sides, tolerance, &codes)) {
            return false;
        }
        if (wordy || msy_distance_exceeds(&codes, tolerance)) {
            codes.finding = codes.finding.note != NULL ? codes.finding : distance->finding;
            *distance = codes;
        } else {
            msy_sides_init(&sides, parsed[0], parsed[1]);
        }
    }
    if (result != NULL) {
        drift_show(&sides, result);
    }
    return true;
}

/* The other types of a mixed column count by their shares. Returns false if out of memory. */
static bool drift_measure(const struct drift *drift, struct drift_pair *pair,
                          meshsync_drift *result)
{
    double same = 0; /* The share of the values that is known not to differ. */
    if (!drift_measure_type(drift, pair, pair->type, &pair->distance, result)) {
        return false;
    }
    const struct msy_distance commonest = pair->distance;
    for (int32_t type = 0; pair->mixed && type < MESHSYNC_PROFILE_OTHER; type++) {
        const double share =
            fmin((double)msy_profile_count(pair->columns[0], type) / (double)pair->values[0],
                 (double)msy_profile_count(pair->columns[1], type) / (double)pair->values[1]);
        struct msy_distance part = commonest;
        if (share > 0 && type != pair->type &&
            !drift_measure_type(drift, pair, type, &part, NULL)) {
            return false;
        }
        same += share * (1 - part.high);
        part.low *= share;
        part.margin *= share;
        part.chance *= share;
        if (part.low > pair->distance.low && msy_distance_exceeds(&part, &drift->tolerance)) {
            pair->distance = part;
        }
    }
    pair->distance.high = fmax(pair->distance.high, pair->mixed ? 1 - same : 0);
    for (size_t side = 0; side < 2; side++) {
        pair->unfit[side] =
            msy_profile_count(pair->columns[side], pair->type) - result->counts[side];
    }
    return true;
}

/* Returns true if a side names the column as an embedding, or if each side has sampled all its
 * values as vectors of one length. Lists of tokens and other documents do not qualify. */
static bool drift_is_embedding(const struct drift_pair *pair)
{
    if (pair->columns[0] == NULL || pair->columns[1] == NULL) {
        return false;
    }
    const struct msy_embedding *a = &pair->columns[0]->embedding;
    const struct msy_embedding *b = &pair->columns[1]->embedding;
    return a->wanted || b->wanted ||
           (a->sample.seen + b->sample.seen > 0 && !a->ragged && !b->ragged &&
            msy_embedding_covers(a, pair->values[0]) && msy_embedding_covers(b, pair->values[1]));
}

static meshsync_status drift_embeddings(const struct drift *drift, struct drift_pair *pair,
                                        meshsync_drift *result, meshsync_error *error)
{
    const struct msy_embedding *sides[2] = {&pair->columns[0]->embedding,
                                            &pair->columns[1]->embedding};
    const struct msy_sample *a = &sides[0]->sample;
    const struct msy_sample *b = &sides[1]->sample;
    pair->ragged = sides[0]->ragged || sides[1]->ragged ||
                   (a->seen > 0 && b->seen > 0 && a->width != b->width);
    if (pair->ragged) {
        return MESHSYNC_OK;
    }
    for (size_t side = 0; side < 2; side++) {
        result->counts[side] = sides[side]->sample.seen;
        pair->unfit[side] = sides[side]->unfit;
        if (!msy_embedding_covers(sides[side], pair->values[side])) {
            return msy_fail(error, MESHSYNC_E_INVALID,
                            "a profile lacks the vectors of \"%s\", as every stored profile does; "
                            "profile the rows of both sides, with this column among the embeddings",
                            result->name);
        }
    }
    if (a->seen + b->seen == 0) {
        return msy_fail(error, MESHSYNC_E_TYPE,
                        "\"%s\" holds no vectors of up to %d finite numbers; "
                        "remove it from the embeddings",
                        result->name, MESHSYNC_PROFILE_EMBEDDING_LENGTH_MAX);
    }
    pair->distance.margin = 1;
    return a->count < 2 || b->count < 2 ||
                   msy_embedding_measure(a, b, &drift->tolerance, &pair->distance)
               ? MESHSYNC_OK
               : msy_ml_no_memory(error);
}

/* Returns true if the strings seem to spell numbers or times, which a profile of 0.3 lacks. */
static bool drift_lacks_numerals(const struct drift_pair *pair)
{
    int balance = 0;
    if (pair->type != MESHSYNC_PROFILE_STRING || pair->columns[0] == NULL ||
        pair->columns[1] == NULL ||
        (msy_summary_is_classified(pair->columns[0]->summaries[pair->type]) &&
         msy_summary_is_classified(pair->columns[1]->summaries[pair->type]))) {
        return false;
    }
    for (size_t side = 0; side < 2; side++) {
        const struct msy_summary *summary = pair->columns[side]->summaries[pair->type];
        if (msy_summary_parsed(summary) != NULL) {
            return true;
        }
        for (uint32_t i = 0; i < summary->frequent->count; i++) {
            meshsync_cell cell;
            balance += msy_numeral_read(msy_key_name(summary->frequent->labels[i]), &cell)
                           ? cell.type.kind != MESHSYNC_KIND_NULL
                           : -1;
        }
    }
    return balance > 0;
}

static void drift_conclude(meshsync_drift *result, bool drifted, const char *verdict,
                           const char *note, const char *reason)
{
    result->drifted = drifted;
    result->judged = drifted || strcmp(verdict, "stable") == 0;
    result->verdict = verdict;
    result->note = note;
    result->reason = reason;
}

__attribute__((format(printf, 2, 3))) static const char *drift_reason(struct drift_pair *pair,
                                                                      const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(pair->reason, sizeof pair->reason, format, arguments);
    va_end(arguments);
    return pair->reason;
}

/* Whether one side has no values, and the other too few to matter. The null shares then decide. */
static bool drift_is_empty(const struct drift *drift, const struct drift_pair *pair,
                           const meshsync_drift *result)
{
    const uint64_t rows[2] = {drift->profiles[0]->rows, drift->profiles[1]->rows};
    const double margin = msy_distance_margin(&drift->tolerance, rows);
    const double tolerated = drift->tolerance.threshold > 0 ? drift->tolerance.threshold : margin;
    return (pair->values[0] == 0 || pair->values[1] == 0) && margin <= tolerated &&
           fabs(result->null_shares[0] - result->null_shares[1]) <= tolerated;
}

/* Gives the verdict on a column in which no test found drift. */
static void drift_decide_unchanged(const struct drift *drift, struct drift_pair *pair,
                                   meshsync_drift *result)
{
    const double threshold = drift->tolerance.threshold;
    if (fmax(result->margin, pair->distance.high) > threshold && drift_lacks_numerals(pair) &&
        msy_distance_margin(&drift->tolerance, result->counts) <= threshold) {
        drift_conclude(result, false, "undecided", "numbers in text: compare the rows",
                       "a stored profile lacks the numbers that its strings spell");
    } else if (drift->profiles[0]->rows == 0 || drift->profiles[1]->rows == 0) {
        drift_conclude(result, false, "too_few_rows", "too few rows", "a side has no rows");
    } else if (pair->distance.chance > 0 && result->distance > fmax(threshold, result->margin)) {
        drift_conclude(result, false, "too_few_rows", "too few rows",
                       drift_reason(pair,
                                    "the distance is %.3f, but with rarely repeated strings a "
                                    "random split has about %.3f",
                                    result->distance, pair->distance.chance));
    } else if ((threshold > 0 && result->margin > threshold) || result->margin >= 1) {
        drift_conclude(result, false, "too_few_rows", "too few rows",
                       drift_reason(pair,
                                    "sampling can explain a distance of %.3f; the threshold is %g",
                                    result->margin, threshold));
    } else if (drift_is_empty(drift, pair, result)) {
        drift_conclude(result, false, "empty", "empty", "the column is almost empty on both sides");
    } else if (isnan(result->distance)) {
        drift_conclude(result, false, "not_compared", "only nulls compared",
                       "the sides have no values that can be compared; vectors need one length, "
                       "and rows instead of a stored profile");
    } else if (pair->distance.high > fmax(threshold, result->margin)) {
        drift_conclude(result, false, "undecided", "profile too coarse to tell",
                       drift_reason(pair, "the profiles allow any distance from %.3f to %.3f",
                                    result->distance, pair->distance.high));
    } else {
        drift_conclude(result, false, "stable", "",
                       drift_reason(pair, "the distance %.3f is within the %s %.3g",
                                    result->distance, threshold > 0 ? "threshold" : "margin",
                                    fmax(threshold, result->margin)));
    }
}

static void drift_decide(const struct drift *drift, struct drift_pair *pair, meshsync_drift *result)
{
    const uint64_t rows[2] = {drift->profiles[0]->rows, drift->profiles[1]->rows};
    const struct msy_finding *finding = &pair->distance.finding;
    uint64_t empty[2], mistyped[2];
    for (size_t side = 0; side < 2; side++) {
        empty[side] = rows[side] - pair->values[side] + pair->unfit[side];
        mistyped[side] = pair->values[side] - result->counts[side] - pair->unfit[side];
    }
    const bool nulls = drift_share_changed(drift, empty, rows);
    /* A field that only some rows have can be absent from a sample by chance. */
    for (size_t side = 0; side < 2; side++) {
        const struct msy_profile_column *column = pair->columns[side];
        if (column != NULL && pair->columns[1 - side] == NULL && rows[1 - side] > 0 &&
            (nulls || column->cells == rows[side])) {
            drift_conclude(result, true, side == 0 ? "missing" : "added",
                           side == 0 ? "DRIFT: column is missing" : "DRIFT: column is new",
                           drift_reason(pair, "only the %s side has the column",
                                        side == 0 ? "first" : "second"));
            return;
        }
    }
    if (pair->values[0] > 0 && pair->values[1] > 0 && pair->type == MESHSYNC_PROFILE_NULL) {
        drift_conclude(
            result, true, "type", "DRIFT: type changed",
            drift_reason(pair, "the type went from %s to %s", result->types[0], result->types[1]));
    } else if (drift_share_changed(drift, mistyped, pair->values)) {
        drift_conclude(result, true, "type", "DRIFT: type changed",
                       drift_reason(pair, MSY_SHARE_REASON, "values of another type",
                                    100 * (double)mistyped[0] / (double)pair->values[0],
                                    100 * (double)mistyped[1] / (double)pair->values[1]));
    } else if (pair->ragged) {
        drift_conclude(result, true, "type", "DRIFT: vectors differ in length",
                       "the vectors differ in length");
    } else if (msy_distance_exceeds(&pair->distance, &drift->tolerance)) {
        drift_conclude(
            result, true, "drift", "DRIFT",
            drift_reason(pair, "the distance %.3f exceeds the threshold %g and the margin %.3f",
                         result->distance, drift->tolerance.threshold, result->margin));
    } else if (nulls) {
        drift_conclude(result, true, "nulls", "DRIFT: null share",
                       drift_reason(pair, MSY_SHARE_REASON, "nulls", 100 * result->null_shares[0],
                                    100 * result->null_shares[1]));
    } else if (finding->note != NULL) {
        drift_conclude(result, true, "drift", finding->note, finding->reason);
    } else {
        drift_decide_unchanged(drift, pair, result);
    }
}

static meshsync_status drift_column(const struct drift *drift, struct drift_pair *pair,
                                    meshsync_drift *result, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *result = (meshsync_drift){.psi = (double)NAN};
    pair->distance = (struct msy_distance){.low = (double)NAN, .margin = (double)NAN};
    for (size_t side = 0; side < 2; side++) {
        const struct msy_profile_column *column = pair->columns[side];
        if (column != NULL) {
            result->name = column->name;
            result->types[side] = meshsync_profile_type_name(msy_profile_commonest_type(column));
        }
        result->counts[side] = msy_profile_count(column, pair->type);
    }
    const bool is_key = drift_is_key(drift, pair);
    if (!is_key && pair->columns[0] != NULL && pair->columns[1] != NULL &&
        pair->type != MESHSYNC_PROFILE_NULL) {
        if (drift_is_embedding(pair)) {
            status = drift_embeddings(drift, pair, result, error);
        } else if (drift_comparable(pair->type) && !drift_measure(drift, pair, result)) {
            status = msy_ml_no_memory(error);
        }
    }
    for (size_t side = 0; side < 2; side++) {
        const uint64_t rows = drift->profiles[side]->rows;
        const uint64_t nulls = is_key ? 0 : rows - pair->values[side] + pair->unfit[side];
        result->null_shares[side] = rows == 0 ? (double)NAN : (double)nulls / (double)rows;
    }
    result->distance = pair->distance.low;
    result->margin = pair->distance.margin;
    if (is_key) {
        drift_conclude(result, false, "key", "key, not compared",
                       "the column identifies the rows; select it to compare it");
    } else {
        drift_decide(drift, pair, result);
    }
    return status;
}

static int drift_count_tests(const struct drift_pair *pair)
{
    const struct msy_profile_column *column = pair->columns[0];
    if (column == NULL) {
        return 1 + pair->mixed;
    }
    return 1 + pair->mixed + (drift_comparable(pair->type) || drift_is_embedding(pair)) +
           (pair->type == MESHSYNC_PROFILE_STRING &&
            msy_summary_parsed(column->summaries[pair->type]) != NULL);
}

meshsync_status meshsync_profile_drift(const meshsync_profile *before,
                                       const meshsync_profile *after, double threshold,
                                       meshsync_drift_fn report, void *user, meshsync_error *error)
{
    const bool automatic = fabs(threshold - MESHSYNC_DRIFT_AUTO) <= 0;
    threshold = automatic ? MESHSYNC_DRIFT_THRESHOLD : threshold;
    struct drift drift = {
        .profiles = {before, after},
        .tolerance = {.threshold = threshold, .share = automatic ? 0 : threshold}};
    double tests = 0;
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
            tests += drift_count_tests(&pair);
        }
    }
    drift.tolerance.rate = DRIFT_FALSE_ALARM_RATE / fmax(tests, 1);
    for (size_t i = 0; i < count; i++) {
        if (!drift_pair(&drift, i, &pair)) {
            continue;
        }
        const meshsync_status status = drift_column(&drift, &pair, &result, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (report(user, &result) != 0) {
            return msy_fail(error, MESHSYNC_E_CANCELLED, "the drift report was cancelled");
        }
    }
    return MESHSYNC_OK;
}
