/* SPDX-License-Identifier: Apache-2.0 */
/* Each rule needs a change that is both large and significant. Significance comes from Chernoff
 * bounds, which are much closer than a margin for small shares. */
#include "ml/profile/shares.h"

#include <float.h>
#include <stdio.h>

/* A fault in 5% of 5,000 rows exceeds this difference despite sampling. */
#define SHARES_LARGE 0.035
/* This difference is enough for a defect whose share has multiplied. */
#define SHARES_SMALL 0.01
/* More whole numbers than this are a quantity, unless they are consecutive. */
enum { SHARES_CODES_MAX = 100 };

/* The log-likelihood ratio of two shares against a common one, which is half of the G statistic. */
static double shares_evidence(const uint64_t counts[2], const uint64_t sizes[2])
{
    const double common = (double)(counts[0] + counts[1]) / (double)(sizes[0] + sizes[1]);
    double sum = 0;
    for (size_t side = 0; side < 2; side++) {
        const double size = (double)sizes[side];
        const double in = (double)counts[side];
        sum += in > 0 ? in * log(in / (size * common)) : 0;
        sum += in < size ? (size - in) * log((size - in) / (size * (1 - common))) : 0;
    }
    return sum;
}

struct shares_rule {
    double difference;
    double factor;
    double tests; /* The number of shares that the rule tries in a column. */
};

/* Returns true if the other side's share exceeds that of the side `base` as the rule demands. */
static bool shares_grew(const uint64_t counts[2], const uint64_t sizes[2], size_t base,
                        struct shares_rule rule, const struct msy_tolerance *tolerance)
{
    const double from = (double)counts[base] / (double)sizes[base];
    const double to = (double)counts[1 - base] / (double)sizes[1 - base];
    return to - from >= rule.difference && to - from > tolerance->share &&
           to >= rule.factor * from &&
           shares_evidence(counts, sizes) > log(rule.tests / tolerance->rate);
}

bool msy_shares_differ(const uint64_t counts[2], const uint64_t sizes[2],
                       const struct msy_tolerance *tolerance)
{
    const struct shares_rule large = {SHARES_LARGE, 1, 2}, small = {SHARES_SMALL, 10, 2};
    const size_t base = (double)counts[1] / (double)sizes[1] < (double)counts[0] / (double)sizes[0];
    return shares_grew(counts, sizes, base, large, tolerance) ||
           shares_grew(counts, sizes, base, small, tolerance);
}

static bool shares_report(struct msy_finding *finding, const char *note, const char *subject,
                          const uint64_t counts[2], const uint64_t sizes[2])
{
    finding->note = note;
    (void)snprintf(finding->reason, sizeof finding->reason, MSY_SHARE_REASON, subject,
                   100 * (double)counts[0] / (double)sizes[0],
                   100 * (double)counts[1] / (double)sizes[1]);
    return true;
}

/* ---- Single values ---- */

struct shares {
    const struct msy_sides *sides;
    const struct msy_tolerance *tolerance;
    uint32_t shift;
    struct msy_finding finding;
};

/* Reports the current value of the walk. A profile knows the text only of frequent strings. */
static bool shares_report_value(struct shares *shares, const struct msy_walk *walk, size_t side,
                                const char *note)
{
    const struct msy_summary *summary = shares->sides->summaries[side];
    char subject[MESHSYNC_PROFILE_TEXT_BYTES_MAX + 2] = "an infrequent string";
    if (msy_summary_is_ordered(summary)) {
        char text[MSY_DISPLAY_VALUE_BYTES];
        const double low =
            fmax(msy_histogram_number(walk->key << shares->shift), summary->min.value);
        msy_display_value(summary->type, (struct msy_extreme){low, 0}, 6, text);
        (void)snprintf(subject, sizeof subject, "%s %s",
                       shares->shift > 0 ? "values near" : "the value", text);
    } else {
        const struct msy_frequent *frequent = summary->frequent;
        uint64_t most = 0;
        for (uint32_t i = 0; i < frequent->count; i++) {
            if (frequent->hashes[i] >> shares->shift == walk->key && frequent->counts[i] > most) {
                most = frequent->counts[i];
                (void)snprintf(subject, sizeof subject, "\"%s\"", frequent->labels[i]);
            }
        }
    }
    return shares_report(&shares->finding, note, subject, walk->counts, walk->sizes);
}

static size_t shares_values(const struct msy_walk *walk)
{
    return walk->lengths[walk->lengths[1] > walk->lengths[0]];
}

/* Returns true if the values may be labels. In very many strings, single ones come and go all the
 * time, as do the values of a quantity. */
static bool shares_has_classes(const struct shares *shares, struct msy_walk walk)
{
    const int32_t type = shares->sides->summaries[0]->type;
    const size_t values = shares_values(&walk);
    if (shares->sides->buckets[0].shift > 0) {
        return false;
    }
    if (type > MESHSYNC_PROFILE_BOOL) {
        return type == MESHSYNC_PROFILE_STRING;
    }
    double previous = HUGE_VAL;
    while (values > MESHSYNC_PROFILE_BINS_MAX && msy_walk_next(&walk)) {
        const double number = msy_histogram_number(walk.key);
        if (floor(number) < number || (values > SHARES_CODES_MAX && number > previous + 1)) {
            return false;
        }
        previous = number;
    }
    return true;
}

/* A quantity that shifts a little loses values at one end, and gains about as many at the other.
 * Returns the walk without those. */
static struct msy_walk shares_overlap(struct msy_walk walk, const struct msy_tolerance *tolerance)
{
    struct msy_walk inner = walk;
    uint64_t least[2], greatest[2], outside[2] = {0, 0};
    for (size_t side = 0; side < 2; side++) {
        least[side] = walk.items[side][0].key;
        greatest[side] = walk.items[side][walk.lengths[side] - 1].key;
    }
    const size_t low = least[1] < least[0], high = 1 - low;
    if (least[low] < least[high] && least[high] <= greatest[low] &&
        greatest[low] < greatest[high]) {
        while (inner.items[low][inner.at[low]].key < least[high]) {
            outside[low] += inner.items[low][inner.at[low]++].count;
        }
        while (inner.items[high][inner.lengths[high] - 1].key > greatest[low]) {
            outside[high] += inner.items[high][--inner.lengths[high]].count;
        }
    }
    return msy_distance_gap(outside, walk.sizes) < fmax(SHARES_LARGE, tolerance->share) ? inner
                                                                                        : walk;
}

/* A class of 1% can vanish or grow fivefold within the threshold. This tests the ratio of each
 * class's shares. Equal shares lie so far inside the tolerated ratio that the test needs no part of
 * the false alarm rate. Among many classes, some minor one doubles in any real period. */
static bool shares_class(struct shares *shares, struct msy_walk walk, size_t classes)
{
    const bool many = classes > MESHSYNC_PROFILE_BINS_MAX;
    const double threshold = shares->tolerance->threshold;
    const double needed =
        log((double)(walk.lengths[0] + walk.lengths[1]) / shares->tolerance->rate);
    const double least =
        fmax(threshold / 100, many ? fmin(SHARES_SMALL, 0.5 / (double)classes) : 0);
    while (msy_walk_next(&walk)) {
        const bool minor = many && msy_distance_gap(walk.counts, walk.sizes) < SHARES_LARGE;
        const double ratio = fmin(minor ? 0.2 : 0.5, (1 - threshold) / (1 + 8 * threshold));
        for (size_t side = 0; side < 2; side++) {
            const double size = (double)walk.sizes[side];
            const double more = (double)walk.counts[side];
            const double fewer = (double)walk.counts[1 - side];
            const double odds = ratio * (double)walk.sizes[1 - side] / size;
            const double expected = (more + fewer) / (1 + odds);
            if (more <= expected || more / size < least) {
                continue;
            }
            const double rest = fewer > 0 ? fewer * log(fewer / (expected * odds)) : 0;
            if (more * log(more / expected) + rest > needed) {
                return shares_report_value(shares, &walk, side, "DRIFT: share of a class");
            }
        }
    }
    return false;
}

/* Finds a placeholder, such as 0, that lies among the ordinary values. At the median it causes a
 * distance of only half its share, which an explicit threshold must tolerate. */
static bool shares_spike(struct shares *shares, struct msy_walk walk)
{
    const struct shares_rule rule = {fmax(SHARES_LARGE, 2 * shares->tolerance->share), 2,
                                     (double)(walk.lengths[0] + walk.lengths[1])};
    while (msy_walk_next(&walk)) {
        for (size_t base = 0; base < 2; base++) {
            if (shares_grew(walk.counts, walk.sizes, base, rule, shares->tolerance)) {
                return shares_report_value(shares, &walk, 1 - base, "DRIFT: share of a value");
            }
        }
    }
    return false;
}

/* ---- Groups of values ---- */

/* Finds strings that the side `base` lacks, such as new spellings. The share of its strings that
 * occur once predicts how many a further sample has (the Good-Turing estimate). Counting those that
 * occur twice as well covers the error of that estimate. */
static bool shares_unseen(struct shares *shares, struct msy_walk walk, size_t base)
{
    const struct shares_rule rule = {SHARES_LARGE, 2, 2};
    uint64_t counts[2] = {0, 0};
    while (msy_walk_next(&walk)) {
        counts[base] += walk.counts[base] == 1 || walk.counts[base] == 2;
        counts[1 - base] += walk.counts[base] == 0 ? walk.counts[1 - base] : 0;
    }
    if (!shares_grew(counts, walk.sizes, base, rule, shares->tolerance)) {
        return false;
    }
    counts[base] = 0;
    return shares_report(&shares->finding, "DRIFT: unseen strings",
                         "strings that only one side has", counts, walk.sizes);
}

/* Counts whole buckets, because an estimate within one could show a change that does not exist. */
static void shares_count_beyond(const struct msy_sides *sides, double fence, bool above,
                                uint64_t counts[2])
{
    const uint64_t key = msy_histogram_key(fence + 0.0) >> sides->buckets[0].shift;
    for (size_t side = 0; side < 2; side++) {
        counts[side] = 0;
        for (uint32_t i = 0; i < sides->buckets[side].count; i++) {
            const struct msy_bucket *bucket = &sides->buckets[side].items[i];
            counts[side] += (above ? bucket->key > key : bucket->key < key) ? bucket->count : 0;
        }
    }
}

/* Finds values far outside those of the side `base`. A fence lies well beyond a quantile, so that a
 * small shift does not reach it. The inner quantiles serve columns that already have outliers. */
static bool shares_outliers(struct shares *shares, size_t base)
{
    static const double levels[] = {1, 0, 0.999, 0.001, 0.99, 0.01, 0.95, 0.05};
    const size_t count = sizeof levels / sizeof *levels;
    const struct shares_rule large = {SHARES_LARGE, 2, 3 * (double)count};
    const struct shares_rule small = {SHARES_SMALL, 4, large.tests};
    const struct msy_sides *sides = shares->sides;
    const struct msy_summary *summary = sides->summaries[base];
    const uint64_t sizes[2] = {sides->summaries[0]->count, sides->summaries[1]->count};
    const double median = msy_summary_quantile(summary, &sides->buckets[base], 0.5).value;
    for (size_t i = 0; i < count; i++) {
        const bool above = levels[i] > 0.5;
        const double edge = msy_summary_quantile(summary, &sides->buckets[base], levels[i]).value;
        double fence = edge + (edge - median) / 2;
        uint64_t counts[2];
        /* If nearly all values are equal, the others are rare but not far. */
        if (!isfinite(fence) || (i >= 2 && fabs(edge - median) < DBL_MIN)) {
            continue;
        }
        shares_count_beyond(sides, fence, above, counts);
        bool found = shares_grew(counts, sizes, base, large, shares->tolerance) ||
                     shares_grew(counts, sizes, base, small, shares->tolerance);
        /* A larger unit moves values towards 0, which is far only as a ratio. */
        if (!found && (above ? edge < 0 : edge > 0)) {
            fence = edge / 5;
            shares_count_beyond(sides, fence, above, counts);
            found = shares_grew(counts, sizes, base, large, shares->tolerance);
        }
        if (found) {
            char text[MSY_DISPLAY_VALUE_BYTES], subject[MESHSYNC_PROFILE_TEXT_BYTES_MAX];
            msy_display_value(summary->type, (struct msy_extreme){fence, 0}, 6, text);
            (void)snprintf(subject, sizeof subject, "values %s %s", above ? "above" : "below",
                           text);
            return shares_report(&shares->finding, "DRIFT: outliers", subject, counts, sizes);
        }
    }
    return false;
}

struct msy_finding msy_shares_find(const struct msy_sides *sides, struct msy_walk walk,
                                   uint32_t shift, const struct msy_tolerance *tolerance)
{
    struct shares shares = {.sides = sides, .tolerance = tolerance, .shift = shift};
    if (walk.lengths[0] == 0 || walk.lengths[1] == 0) {
        return shares.finding;
    }
    const int32_t type = sides->summaries[0]->type;
    const size_t values = shares_values(&walk);
    const bool classes = shares_has_classes(&shares, walk);
    const bool slides =
        type != MESHSYNC_PROFILE_STRING && (!classes || values > MESHSYNC_PROFILE_BINS_MAX);
    const struct msy_walk inner = slides ? shares_overlap(walk, tolerance) : walk;
    bool found = (classes && shares_class(&shares, inner, values)) || shares_spike(&shares, inner);
    for (size_t base = 0; base < 2 && !found && type != MESHSYNC_PROFILE_BOOL; base++) {
        found = type == MESHSYNC_PROFILE_STRING ? shift == 0 && shares_unseen(&shares, walk, base)
                                                : shares_outliers(&shares, base);
    }
    return shares.finding;
}
