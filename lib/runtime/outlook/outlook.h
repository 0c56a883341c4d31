/* SPDX-License-Identifier: Apache-2.0 */
/* The estimators behind meshsync_node_outlook() and timed sync rounds. They are deterministic, and
 * receive the time as an argument. docs/internals/outlook.md has the formulas and the format. */
#ifndef MSY_OUTLOOK_OUTLOOK_H
#define MSY_OUTLOOK_OUTLOOK_H

#include <stdbool.h>

#include <meshsync/outlook.h>

enum {
    MSY_SAMPLE_MS = 300000,
    MSY_SAMPLES_HOUR = 12,
    MSY_SAMPLES_DAY = 24 * MSY_SAMPLES_HOUR,
    MSY_SAMPLES_WEEK = 7 * MSY_SAMPLES_DAY,
    /* The credit for one round. With N rounds a day, each millisecond earns exactly N. */
    MSY_TOKEN = 24 * 3600 * 1000
};

/* ---- A week of samples (samples.c). Times are Unix times, and NaN means unknown. ---- */

struct msy_unusual {
    uint64_t since_ms; /* 0 if the series was never unusual. */
    float value, low, high;
};

struct msy_samples {
    uint64_t newest_ms;
    struct msy_unusual unusual[MESHSYNC_SERIES_COUNT];
    float values[MESHSYNC_SERIES_COUNT][MSY_SAMPLES_WEEK]; /* Newest first. */
};

void msy_samples_init(struct msy_samples *samples);
/* Adds one sample to each series. Returns a bit for each series that has become unusual. */
uint32_t msy_samples_add(struct msy_samples *samples, uint64_t now_ms,
                         const float values[MESHSYNC_SERIES_COUNT]);
/* Returns the mean of the known samples in the last `count` intervals. */
double msy_samples_mean(const struct msy_samples *samples, meshsync_series series, uint64_t now_ms,
                        uint32_t count);
/* Sets sampled_ms and the trends. */
void msy_samples_describe(const struct msy_samples *samples, uint64_t now_ms,
                          meshsync_outlook *outlook);

/* ---- Forecasts (forecast.c) ---- */

/* Returns 2^exponent for an exponent of up to 64. The library does not link libm. */
double msy_exp2(double exponent);
/* Returns the time that `amount` lasts at this rate, or MESHSYNC_OUTLOOK_UNKNOWN or _NEVER. */
uint64_t msy_forecast_ms(uint64_t amount, double per_minute);

/* Follows the decrease of a backlog. Starts zeroed. */
struct msy_drain {
    uint64_t at_ms, backlog; /* The last observation, in monotonic time. */
    double per_s;
    bool has_rate;
};

/* Observes the backlog, which may be unknown, and returns the time until it is empty. */
uint64_t msy_drain_observe(struct msy_drain *drain, uint64_t now_ms, uint64_t backlog);

/* ---- The timing of sync rounds (timing.c) ---- */

struct msy_timing {
    uint64_t credit;   /* The token bucket. */
    uint64_t since_ms; /* Running time since the last round. */
    double waited;     /* The backlog integrated over that time, in change-seconds. */
};

struct msy_timing_input {
    uint64_t per_day;
    uint64_t elapsed_ms; /* Monotonic time since the last call. */
    uint64_t backlog;
    bool uncounted; /* More may be waiting, for example at a relay. */
    uint64_t unix_ms;
};

/* Lets time pass. Returns true if a round is due. */
bool msy_timing_advance(struct msy_timing *timing, const struct msy_samples *samples,
                        const struct msy_timing_input *input);
/* Takes a token for a round that is due. */
void msy_timing_spend(struct msy_timing *timing);

/* ---- The stored form (format.c) ---- */

struct msy_outlook_state {
    struct msy_timing timing;
    bool unfinished; /* The last timed round left something behind, such as a part of a file. */
    struct msy_samples samples;
};

enum { MSY_OUTLOOK_BYTES = 37 + MESHSYNC_SERIES_COUNT * (20 + 4 * MSY_SAMPLES_WEEK) + 4 };

void msy_outlook_encode(const struct msy_outlook_state *state, uint8_t out[MSY_OUTLOOK_BYTES]);
/* Returns false for invalid bytes. The state then has no samples and no tokens. */
bool msy_outlook_decode(meshsync_bytes bytes, struct msy_outlook_state *state);

#endif
