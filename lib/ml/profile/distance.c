/* SPDX-License-Identifier: Apache-2.0 */
/* Bounds a distance with the histograms, and computes it from the values where both sides still
 * have them. Margins come from Hoeffding-type bounds, which hold for any distribution. */
#include "ml/profile/distance.h"

#include <float.h>
#include <stdlib.h>

#include "ml/profile/shares.h"

/* Up to this count, a category's expected deviation is computed and not only bounded. */
enum { DISTANCE_SMALL_COUNT = 64 };

static double distance_weight(const uint64_t sizes[2])
{
    return 1 / (double)sizes[0] + 1 / (double)sizes[1];
}

double msy_distance_gap(const uint64_t counts[2], const uint64_t sizes[2])
{
    return fabs((double)counts[0] / (double)sizes[0] - (double)counts[1] / (double)sizes[1]);
}

double msy_distance_margin(const struct msy_tolerance *tolerance, const uint64_t sizes[2])
{
    return sqrt(distance_weight(sizes) * log(2 / tolerance->rate) / 2);
}

/* ---- Categories ---- */

/* Bounds the mean absolute deviation of a category's count on one side, if the rows were dealt to
 * the sides at random. Small counts use de Moivre's formula for the binomial distribution. */
static double distance_deviation(uint64_t count, const uint64_t sizes[2])
{
    const double all = (double)(sizes[0] + sizes[1]);
    const double share = fmin((double)sizes[0], (double)sizes[1]) / all;
    const double n = (double)count;
    const double bound = sqrt(n * share * (1 - share) * (all - n) / (all - 1));
    if (count > DISTANCE_SMALL_COUNT) {
        return bound;
    }
    const int k = (int)(n * share) + 1;
    double deviation = 2 * k * pow(1 - share, n - k + 1);
    for (int i = 0; i < k; i++) {
        deviation *= share * (n - i) / (i + 1);
    }
    return fmin(bound, deviation);
}

static void distance_variation(struct msy_walk walk, const struct msy_tolerance *tolerance,
                               struct msy_distance *distance)
{
    const double weight = distance_weight(walk.sizes);
    double categories = 0;
    double expected = 0;
    while (msy_walk_next(&walk)) {
        distance->low = fmin(1, distance->low + msy_distance_gap(walk.counts, walk.sizes) / 2);
        expected += weight * distance_deviation(walk.counts[0] + walk.counts[1], walk.sizes) / 2;
        categories++;
    }
    /* The worst case, equally common categories, is too cautious if many are rare. */
    const double worst = sqrt(weight * categories) / 2;
    distance->margin += distance->margin + worst <= tolerance->threshold ? worst : expected;
    /* If chance alone exceeds the threshold, the threshold would tolerate no difference at all. */
    distance->chance = expected > MESHSYNC_DRIFT_THRESHOLD ? expected : 0;
    distance->high = distance->low;
}

/* Different strings share a bucket, so only the frequent ones are known to be on both sides. */
static double distance_overlap(const struct msy_summary *a, const struct msy_summary *b)
{
    double overlap = 0;
    for (uint32_t i = 0; i < a->frequent->count; i++) {
        const uint64_t hash = a->frequent->hashes[i];
        overlap += fmin((double)msy_summary_occurrences(a, hash) / (double)a->count,
                        (double)msy_summary_occurrences(b, hash) / (double)b->count);
    }
    return overlap;
}

/* ---- Ordered values ---- */

/* Returns true if one double may stand for several values, as with integers beyond 2^53. The
 * HyperLogLog registers have seen the values before rounding. */
static bool distance_rounded(const struct msy_summary *a, const struct msy_summary *b)
{
    uint32_t values = 0;
    if (((a->flags | b->flags) & MSY_SUMMARY_ROUNDED) == 0) {
        return false;
    }
    for (size_t i = 0; i < MSY_SUMMARY_REGISTERS; i++) {
        values += (a->registers[i] | b->registers[i]) != 0;
    }
    return values > a->histogram.used || values > b->histogram.used;
}

/* Returns true if the current bucket, which both histograms have, holds a single number. */
static bool distance_is_point(const struct msy_sides *sides, const struct msy_walk *walk)
{
    const meshsync_quantile a =
        msy_summary_bounds(sides->summaries[0], &sides->buckets[0], (uint32_t)walk->at[0] - 1);
    const meshsync_quantile b =
        msy_summary_bounds(sides->summaries[1], &sides->buckets[1], (uint32_t)walk->at[1] - 1);
    const double low = fmin(a.low, b.low);
    const double high = fmax(a.high, b.high);
    return high <= low || (low >= 0 && high < DBL_MIN); /* Subnormal numbers count as 0. */
}

/* Within a bucket, all values of either side may precede those of the other. */
static void distance_kolmogorov(const struct msy_sides *sides, struct msy_walk walk, bool coarse,
                                struct msy_distance *distance)
{
    const struct msy_summary *a = sides->summaries[0];
    const struct msy_summary *b = sides->summaries[1];
    const bool rounded = distance_rounded(a, b);
    while (msy_walk_next(&walk)) {
        const uint64_t both[2] = {walk.below[0] + walk.counts[0], walk.below[1] + walk.counts[1]};
        const uint64_t first[2] = {both[0], walk.below[1]};
        const uint64_t second[2] = {walk.below[0], both[1]};
        distance->low = fmax(distance->low, msy_distance_gap(both, walk.sizes));
        if (walk.counts[0] > 0 && walk.counts[1] > 0 &&
            (rounded || (coarse && !distance_is_point(sides, &walk)))) {
            distance->high = fmax(distance->high, msy_distance_gap(first, walk.sizes));
            distance->high = fmax(distance->high, msy_distance_gap(second, walk.sizes));
        }
    }
    if (rounded && (msy_summary_less(a->max, b->min) != msy_summary_less(b->max, a->min))) {
        distance->low = 1;
    }
    distance->high = fmax(distance->high, distance->low);
}

/* `coarse` says that the walk is over the histograms, and that they have merged values. */
static struct msy_distance distance_of(const struct msy_sides *sides, struct msy_walk walk,
                                       bool coarse, const struct msy_tolerance *tolerance)
{
    struct msy_distance distance = {.margin = msy_distance_margin(tolerance, walk.sizes)};
    const bool ordered = msy_summary_is_ordered(sides->summaries[0]);
    if (ordered) {
        distance_kolmogorov(sides, walk, coarse, &distance);
    } else {
        distance_variation(walk, tolerance, &distance);
    }
    if (!ordered && coarse) {
        distance.high = 1 - distance_overlap(sides->summaries[0], sides->summaries[1]);
    }
    distance.finding =
        msy_shares_find(sides, walk, coarse ? sides->buckets[0].shift : 0, tolerance);
    return distance;
}

/* ---- Values ---- */

/* Returns the key of the nearest float, unless that is a whole number. */
static uint64_t distance_as_float(uint64_t key)
{
    const double number = msy_histogram_number(key);
    const double single = fabs(number) < (double)FLT_MAX ? (double)(float)number : number;
    return floor(single) < single ? msy_histogram_key(single) : key;
}

/* Copies a summary's values to `items`, and returns their number. */
static size_t distance_collect(const struct msy_summary *summary, struct msy_bucket *items)
{
    if (summary->histogram.shift == 0) {
        return msy_histogram_collect(&summary->histogram, items);
    }
    for (size_t i = 0; i < summary->sample.count; i++) {
        items[i] = (struct msy_bucket){summary->sample.words[i], 1};
    }
    return summary->sample.count;
}

static bool distance_of_values(const struct msy_sides *sides, const struct msy_tolerance *tolerance,
                               struct msy_distance *distance)
{
    const size_t first = sides->summaries[0]->sample.count + MESHSYNC_PROFILE_BUCKETS_MAX;
    const size_t second = sides->summaries[1]->sample.count + MESHSYNC_PROFILE_BUCKETS_MAX;
    struct msy_bucket *memory = calloc(first + second, sizeof *memory);
    if (memory == NULL) {
        return false;
    }
    struct msy_bucket *items[2] = {memory, memory + first};
    struct msy_walk walk = {.items = {items[0], items[1]}};
    bool floats = false; /* A side is an f4 column, whose 0.1 must match that of an f8 column. */
    for (size_t side = 0; side < 2; side++) {
        bool all = sides->summaries[side]->type == MESHSYNC_PROFILE_NUMBER;
        walk.lengths[side] = distance_collect(sides->summaries[side], items[side]);
        for (size_t i = 0; i < walk.lengths[side]; i++) {
            walk.sizes[side] += items[side][i].count;
            all = all && distance_as_float(items[side][i].key) == items[side][i].key;
        }
        floats = floats || all;
    }
    for (size_t side = 0; side < 2; side++) {
        for (size_t i = 0; floats && i < walk.lengths[side]; i++) {
            items[side][i].key = distance_as_float(items[side][i].key);
        }
        qsort(items[side], walk.lengths[side], sizeof *memory, msy_histogram_compare);
    }
    *distance = distance_of(sides, walk, false, tolerance);
    free(memory);
    return true;
}

bool msy_distance_measure(const struct msy_sides *sides, const struct msy_tolerance *tolerance,
                          struct msy_distance *distance)
{
    const struct msy_summary *a = sides->summaries[0];
    const struct msy_summary *b = sides->summaries[1];
    const struct msy_walk walk = {.items = {sides->buckets[0].items, sides->buckets[1].items},
                                  .lengths = {sides->buckets[0].count, sides->buckets[1].count},
                                  .sizes = {a->count, b->count}};
    const bool coarse = sides->buckets[0].shift > 0;
    *distance = distance_of(sides, walk, coarse, tolerance);
    /* A verdict from all rows is better than one from a sample. */
    const bool decided =
        msy_distance_exceeds(distance, tolerance) || distance->high <= tolerance->threshold;
    if (!coarse || !msy_summary_has_values(a) || !msy_summary_has_values(b) ||
        (decided && a->sample.level + b->sample.level > 0)) {
        return true;
    }
    return distance_of_values(sides, tolerance, distance);
}
