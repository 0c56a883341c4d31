/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses bins that two distributions share, and labels them. */
#include "ml/profile/display.h"

#include <float.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

/* The share of each tail that may go to an open bin, so that outliers do not set the scale. */
#define DISPLAY_TAIL 0.01
#define DISPLAY_DAY_US 86400e6
/* Rounding the ends adds up to two ranges, and the tails two more. */
enum { DISPLAY_RANGES = MESHSYNC_PROFILE_BINS_MAX - 4 };

/* Counts a double as its nearest float, if that is a fraction that either side has. Otherwise 0.1
 * in an f8 column would differ from 0.1 in an f4 column. The order of the buckets does not
 * change. */
static void sides_match_floats(const struct msy_sides *sides, struct msy_buckets *buckets)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < buckets->count; i++) {
        struct msy_bucket bucket = buckets->items[i];
        const double number = msy_histogram_number(bucket.key);
        const double single = fabs(number) < (double)FLT_MAX ? (double)(float)number : number;
        const uint64_t key = msy_histogram_key(single);
        if (floor(single) < single &&
            (msy_histogram_count(&sides->summaries[0]->histogram, key) > 0 ||
             msy_histogram_count(&sides->summaries[1]->histogram, key) > 0)) {
            bucket.key = key;
        }
        if (kept > 0 && buckets->items[kept - 1].key == bucket.key) {
            buckets->items[kept - 1].count += bucket.count;
        } else {
            buckets->items[kept++] = bucket;
        }
    }
    buckets->count = kept;
}

void msy_sides_init(struct msy_sides *sides, const struct msy_summary *first,
                    const struct msy_summary *second)
{
    sides->summaries[0] = first;
    sides->summaries[1] = second;
    sides->count = second == NULL ? 1 : 2;
    sides->buckets[1].count = 0;
    msy_histogram_sort(&first->histogram, second == NULL ? 0 : second->histogram.shift,
                       &sides->buckets[0]);
    if (second != NULL) {
        msy_histogram_sort(&second->histogram, first->histogram.shift, &sides->buckets[1]);
    }
    if (second != NULL && first->type == MESHSYNC_PROFILE_NUMBER && sides->buckets[0].shift == 0) {
        sides_match_floats(sides, &sides->buckets[0]);
        sides_match_floats(sides, &sides->buckets[1]);
    }
}

bool msy_sides_next(const struct msy_sides *sides, uint32_t at[2], uint64_t *key,
                    uint64_t counts[2])
{
    struct msy_bucket heads[2] = {{UINT64_MAX, 0}, {UINT64_MAX, 0}};
    for (size_t i = 0; i < 2; i++) {
        heads[i] = at[i] < sides->buckets[i].count ? sides->buckets[i].items[at[i]] : heads[i];
    }
    *key = heads[0].key < heads[1].key ? heads[0].key : heads[1].key;
    for (size_t i = 0; i < 2; i++) {
        counts[i] = heads[i].key == *key ? heads[i].count : 0;
        at[i] += counts[i] > 0;
    }
    return counts[0] + counts[1] > 0;
}

/* ---- Values ---- */

/* Writes a value that is not a plain number as a cell. Returns false if it is out of range. */
static bool display_cell(int32_t type, struct msy_extreme value, char *text)
{
    static const int32_t kinds[] = {[MESHSYNC_PROFILE_BOOL] = MESHSYNC_KIND_BOOL,
                                    [MESHSYNC_PROFILE_TIME] = MESHSYNC_KIND_TIME,
                                    [MESHSYNC_PROFILE_DATE] = MESHSYNC_KIND_DATE,
                                    [MESHSYNC_PROFILE_TIME_OF_DAY] = MESHSYNC_KIND_TIME_OF_DAY,
                                    [MESHSYNC_PROFILE_DURATION] = MESHSYNC_KIND_DURATION};
    size_t len = MSY_DISPLAY_VALUE_BYTES - 1;
    if (fabs(value.value) > 0x1p62) {
        return false;
    }
    meshsync_cell cell = {.type.kind = kinds[type], .integer = llround(value.value) + value.rest};
    if (type == MESHSYNC_PROFILE_DURATION && fabs(value.value) < 1000) {
        cell = (meshsync_cell){.type.kind = MESHSYNC_KIND_DURATION_NS,
                               .integer = llround(value.value * 1000)};
    }
    if (meshsync_cell_text(&cell, text, &len, NULL) != MESHSYNC_OK) {
        return false;
    }
    text[len] = '\0';
    return true;
}

void msy_display_value(int32_t type, struct msy_extreme value, int digits, char *text)
{
    const double size = fabs(value.value);
    text[0] = '\0';
    if (isnan(size) || (type != MESHSYNC_PROFILE_NUMBER && display_cell(type, value, text))) {
        return;
    }
    if (value.rest != 0) { /* Halving avoids converting 2^64. */
        (void)snprintf(text, MSY_DISPLAY_VALUE_BYTES, "%s%" PRIu64, value.value < 0 ? "-" : "",
                       (uint64_t)(size / 2) * 2 +
                           (uint64_t)(value.value < 0 ? -value.rest : value.rest));
    } else if (size >= pow(10, digits - 1) && size <= 0x1p64) {
        (void)snprintf(text, MSY_DISPLAY_VALUE_BYTES, "%.0f", value.value);
    } else {
        (void)snprintf(text, MSY_DISPLAY_VALUE_BYTES, "%.*g", digits, value.value + 0.0);
    }
}

/* ---- Strings ---- */

struct display_string {
    const char *label;
    uint64_t hash;
    double share; /* The larger of its shares. */
};

static int display_compare(const void *left, const void *right)
{
    const struct display_string *a = left;
    const struct display_string *b = right;
    int order = (a->share < b->share) - (a->share > b->share);
    order = order != 0 ? order : strcmp(a->label, b->label);
    return order != 0 ? order : (a->hash > b->hash) - (a->hash < b->hash);
}

size_t msy_display_strings(const struct msy_sides *sides, meshsync_profile_bin *bins, size_t most)
{
    struct display_string all[2 * MESHSYNC_PROFILE_FREQUENT_MAX];
    size_t count = 0;
    for (size_t side = 0; side < sides->count; side++) {
        const struct msy_frequent *frequent = sides->summaries[side]->frequent;
        for (uint32_t i = 0; i < frequent->count; i++) {
            if (side == 0 ||
                msy_frequent_find(sides->summaries[0]->frequent, frequent->hashes[i]) < 0) {
                all[count++] = (struct display_string){frequent->labels[i], frequent->hashes[i], 0};
            }
        }
    }
    for (size_t side = 0; side < sides->count; side++) {
        const struct msy_summary *summary = sides->summaries[side];
        for (size_t i = 0; i < count; i++) {
            all[i].share =
                fmax(all[i].share, (double)msy_summary_occurrences(summary, all[i].hash) /
                                       (double)summary->count);
        }
    }
    qsort(all, count, sizeof *all, display_compare);
    count = count < most ? count : most;
    for (size_t i = 0; i < count; i++) {
        bins[i] = (meshsync_profile_bin){.label = ""};
        memcpy(bins[i].label, all[i].label, strlen(all[i].label));
        for (size_t side = 0; side < sides->count; side++) {
            bins[i].counts[side] = msy_summary_occurrences(sides->summaries[side], all[i].hash);
        }
    }
    return count;
}

static size_t display_categories(const struct msy_sides *sides, meshsync_profile_bin *bins)
{
    size_t count = msy_display_strings(sides, bins, MESHSYNC_PROFILE_BINS_MAX - 1);
    /* Estimated counts below their error would show differences that do not exist. */
    while (count > 0 && sides->buckets[0].shift > 0 &&
           bins[count - 1].counts[0] <=
               sides->summaries[0]->count / MESHSYNC_PROFILE_FREQUENT_MAX &&
           bins[count - 1].counts[1] <=
               sides->summaries[sides->count - 1]->count / MESHSYNC_PROFILE_FREQUENT_MAX) {
        count--;
    }
    meshsync_profile_bin *rest = &bins[count];
    *rest = count > 0 ? (meshsync_profile_bin){.label = "(other)"}
                      : (meshsync_profile_bin){.label = "(rare values)"};
    for (size_t side = 0; side < sides->count; side++) {
        rest->counts[side] = sides->summaries[side]->count;
        for (size_t i = 0; i < count; i++) {
            rest->counts[side] -= bins[i].counts[side];
        }
    }
    return count + (rest->counts[0] + rest->counts[1] > 0);
}

/* ---- Numbers ---- */

/* Gives each value its own bin. Returns 0 if there are too many. */
static size_t display_each_value(const struct msy_sides *sides, meshsync_profile_bin *bins)
{
    meshsync_profile_bin bin = {.label = ""};
    uint32_t at[2] = {0, 0};
    uint64_t key = 0;
    size_t count = 0;
    while (msy_sides_next(sides, at, &key, bin.counts)) {
        if (count == MESHSYNC_PROFILE_BINS_MAX || sides->buckets[0].shift > 0) {
            return 0;
        }
        /* A value of an f4 column has only 7 meaningful digits, and 29 unused bits. */
        const bool narrow = ((key + 1) & 0x1fffffff) <= 1;
        msy_display_value(sides->summaries[0]->type,
                          (struct msy_extreme){msy_histogram_number(key), 0}, narrow ? 7 : 15,
                          bin.label);
        bins[count++] = bin;
    }
    return count;
}

/* A bin's width is units / divisor. Dividing last makes an edge such as 0.3 equal to the value. */
struct display_width {
    double units;
    double divisor;
};

/* Returns a round width of at least `least`. */
static struct display_width display_width(int32_t type, double least)
{
    static const double seconds[] = {10,   15,   30,   60,    120,   300,   600,  900,
                                     1800, 3600, 7200, 10800, 21600, 43200, 86400};
    const bool clock =
        type != MESHSYNC_PROFILE_NUMBER && type != MESHSYNC_PROFILE_DATE && least > 5e6;
    for (size_t i = 0; clock && i < sizeof seconds / sizeof *seconds; i++) {
        if (seconds[i] * 1e6 >= least) {
            return (struct display_width){seconds[i] * 1e6, 1};
        }
    }
    const double unit = clock ? DISPLAY_DAY_US : 1;
    const double exponent = floor(log10(least / unit));
    const double leading = least / unit / pow(10, exponent);
    const double factor = leading <= 1 ? 1 : leading <= 2 ? 2 : leading <= 5 ? 5 : 10;
    return (struct display_width){unit * factor * pow(10, fmax(exponent, 0)),
                                  pow(10, fmax(-exponent, 0))};
}

/* Finds the range of the finite values, without the tails. */
static void display_span(const struct msy_sides *sides, double tail, double *low, double *high)
{
    const double far = 1e300; /* Leaves room for arithmetic on edges. */
    *low = far;
    *high = -far;
    for (size_t side = 0; side < sides->count; side++) {
        const struct msy_summary *summary = sides->summaries[side];
        const struct msy_buckets *buckets = &sides->buckets[side];
        const double count = (double)summary->count;
        const double from = (double)msy_summary_below(summary, buckets, -far) + 0.5;
        const double to = (double)msy_summary_below(summary, buckets, far) - 0.5;
        const double skipped = (to - from) * tail;
        if (from <= to) {
            *low = fmax(
                -far,
                fmin(*low, msy_summary_quantile(summary, buckets, (from + skipped) / count).value));
            *high = fmin(
                far,
                fmax(*high, msy_summary_quantile(summary, buckets, (to - skipped) / count).value));
        }
    }
}

static size_t display_ranges(const struct msy_sides *sides, meshsync_profile_bin *bins)
{
    const int32_t type = sides->summaries[0]->type;
    const bool whole = ((sides->summaries[0]->flags | sides->summaries[sides->count - 1]->flags) &
                        MSY_SUMMARY_FRACTIONS) == 0;
    double low;
    double high;
    display_span(sides, DISPLAY_TAIL, &low, &high);
    if (high <= low) {
        display_span(sides, 0, &low, &high);
    }
    const double finest = fmax(fabs(low) * 1e-14, whole ? 1 : 1e-300);
    const struct display_width width =
        display_width(type, fmax((high - low) / DISPLAY_RANGES, finest));
    const double first = floor(low * width.divisor / width.units);
    char from[MSY_DISPLAY_VALUE_BYTES] = "";
    char to[MSY_DISPLAY_VALUE_BYTES] = "";
    uint64_t done[2] = {0, 0};
    size_t count = 0;
    bool last = false;
    for (int i = 0; !last; i++) {
        meshsync_profile_bin *bin = &bins[count];
        const double edge = (first + i) * width.units / width.divisor;
        last = i + 1 == MESHSYNC_PROFILE_BINS_MAX ||
               (i > 0 && (first + i - 1) * width.units / width.divisor > high);
        *bin = (meshsync_profile_bin){.label = ""};
        for (size_t side = 0; side < 2 && side < sides->count; side++) {
            const struct msy_summary *summary = sides->summaries[side];
            bin->counts[side] =
                (last ? summary->count : msy_summary_below(summary, &sides->buckets[side], edge)) -
                done[side];
            done[side] += bin->counts[side];
        }
        memcpy(from, to, sizeof from);
        msy_display_value(type, (struct msy_extreme){edge, 0}, 15, to);
        if (type == MESHSYNC_PROFILE_TIME_OF_DAY && edge >= DISPLAY_DAY_US) {
            (void)snprintf(to, sizeof to, "24:00:00");
        }
        if (i == 0 || last) {
            (void)snprintf(bin->label, sizeof bin->label, last ? ">= %s" : "< %s",
                           last ? from : to);
            count += bin->counts[0] + bin->counts[1] > 0;
        } else {
            (void)snprintf(bin->label, sizeof bin->label, "%s to %s", from, to);
            count++;
        }
    }
    return count;
}

size_t msy_display_bins(const struct msy_sides *sides, meshsync_profile_bin *bins)
{
    if (sides->summaries[0]->type == MESHSYNC_PROFILE_STRING) {
        return display_categories(sides, bins);
    }
    const size_t count = display_each_value(sides, bins);
    return count > 0 ? count : display_ranges(sides, bins);
}
