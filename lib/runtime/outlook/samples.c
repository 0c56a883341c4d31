/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a week of samples, and detects those that leave the week's range. */
#include <math.h>
#include <string.h>

#include "outlook/outlook.h"

/* After an event, a series raises no other for this long, so that one incident is one event. */
enum { SAMPLES_QUIET_MS = 6 * 3600 * 1000 };
/* The share of its range by which a value must lie outside. */
#define SAMPLES_MARGIN 0.05

const char *meshsync_series_name(int32_t series)
{
    static const char *const names[MESHSYNC_SERIES_COUNT] = {
        "changes_local", "changes_in", "bytes_in",   "bytes_out",
        "store_growth",  "backlog",    "file_growth"};
    return series >= 0 && series < MESHSYNC_SERIES_COUNT ? names[series] : "unknown";
}

static void samples_shift(float *values, uint32_t steps)
{
    memmove(values + steps, values, (MSY_SAMPLES_WEEK - steps) * sizeof *values);
    for (uint32_t i = 0; i < steps; i++) {
        values[i] = NAN;
    }
}

void msy_samples_init(struct msy_samples *samples)
{
    memset(samples, 0, sizeof *samples);
    for (int series = 0; series < MESHSYNC_SERIES_COUNT; series++) {
        samples_shift(samples->values[series], MSY_SAMPLES_WEEK);
    }
}

/* Returns the number of whole intervals since the newest sample, up to `most`. */
static uint32_t samples_age(const struct msy_samples *samples, uint64_t now_ms, uint32_t most)
{
    const uint64_t age_ms = now_ms > samples->newest_ms ? now_ms - samples->newest_ms : 0;
    return age_ms / MSY_SAMPLE_MS < most ? (uint32_t)(age_ms / MSY_SAMPLE_MS) : most;
}

static uint32_t samples_known(const float *values, uint32_t count, double *sum)
{
    uint32_t known = 0;
    *sum = 0;
    for (uint32_t i = 0; i < count; i++) {
        if (!isnan(values[i])) {
            known += 1;
            *sum += (double)values[i];
        }
    }
    return known;
}

/* Returns the mean of `width` samples, or NaN if any is unknown. */
static double samples_window(const float *values, uint32_t width)
{
    double sum = 0;
    for (uint32_t i = 0; i < width; i++) {
        sum += (double)values[i];
    }
    return sum / width;
}

/* Compares the newest window with the earlier ones, if those end in a day's worth of samples. */
static bool samples_outside(const float *values, uint32_t width, struct msy_unusual *found)
{
    const double value = samples_window(values, width);
    double low = (double)INFINITY;
    double high = -low;
    uint32_t known = 0;
    for (uint32_t i = 1; i + width <= MSY_SAMPLES_WEEK; i++) {
        const double earlier = isnan(values[i]) ? (double)NAN : samples_window(values + i, width);
        known += isnan(earlier) ? 0 : 1;
        low = earlier < low ? earlier : low;
        high = earlier > high ? earlier : high;
    }
    const double margin = (high - low) * SAMPLES_MARGIN;
    if (known < MSY_SAMPLES_DAY || !(value < low - margin || value > high + margin)) {
        return false;
    }
    *found = (struct msy_unusual){.value = (float)value, .low = (float)low, .high = (float)high};
    return true;
}

static bool samples_is_recent(const struct msy_unusual *unusual, uint64_t now_ms)
{
    return unusual->since_ms != 0 &&
           (now_ms < unusual->since_ms || now_ms - unusual->since_ms < SAMPLES_QUIET_MS);
}

uint32_t msy_samples_add(struct msy_samples *samples, uint64_t now_ms,
                         const float values[MESHSYNC_SERIES_COUNT])
{
    const uint32_t age = samples_age(samples, now_ms + MSY_SAMPLE_MS / 2, MSY_SAMPLES_WEEK);
    uint32_t raised = 0;
    samples->newest_ms = now_ms;
    for (int series = 0; series < MESHSYNC_SERIES_COUNT; series++) {
        struct msy_unusual *unusual = &samples->unusual[series];
        float *own = samples->values[series];
        /* A clock that was set back neither erases samples nor extends the quiet period. */
        samples_shift(own, age > 0 ? age : 1);
        unusual->since_ms = unusual->since_ms < now_ms ? unusual->since_ms : now_ms;
        own[0] = values[series];
        if (!isnan(own[0]) && !samples_is_recent(unusual, now_ms) &&
            (samples_outside(own, 1, unusual) || samples_outside(own, MSY_SAMPLES_HOUR, unusual))) {
            unusual->since_ms = now_ms;
            raised |= 1u << series;
        }
    }
    return raised;
}

double msy_samples_mean(const struct msy_samples *samples, meshsync_series series, uint64_t now_ms,
                        uint32_t count)
{
    double sum = 0;
    const uint32_t known =
        samples_known(samples->values[series], count - samples_age(samples, now_ms, count), &sum);
    return known > 0 ? sum / known : (double)NAN;
}

void msy_samples_describe(const struct msy_samples *samples, uint64_t now_ms,
                          meshsync_outlook *outlook)
{
    const struct msy_unusual none = {.value = NAN, .low = NAN, .high = NAN};
    const uint32_t count = MSY_SAMPLES_WEEK - samples_age(samples, now_ms, MSY_SAMPLES_WEEK);
    double sum = 0;
    outlook->sampled_ms = (uint64_t)MSY_SAMPLE_MS *
                          samples_known(samples->values[MESHSYNC_SERIES_STORE_GROWTH], count, &sum);
    for (int i = 0; i < MESHSYNC_SERIES_COUNT; i++) {
        const struct msy_unusual *unusual =
            samples_is_recent(&samples->unusual[i], now_ms) ? &samples->unusual[i] : &none;
        outlook->trends[i] = (meshsync_trend){
            .week_mean = msy_samples_mean(samples, (meshsync_series)i, now_ms, MSY_SAMPLES_WEEK),
            .hour_mean = msy_samples_mean(samples, (meshsync_series)i, now_ms, MSY_SAMPLES_HOUR),
            .unusual_value = (double)unusual->value,
            .usual_low = (double)unusual->low,
            .usual_high = (double)unusual->high,
            .unusual_since_ms = unusual->since_ms};
    }
}
