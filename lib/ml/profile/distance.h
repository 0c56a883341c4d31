/* SPDX-License-Identifier: Apache-2.0 */
/* Measures how far two summaries differ, and how well that distance is known. */
#ifndef MSY_ML_PROFILE_DISTANCE_H
#define MSY_ML_PROFILE_DISTANCE_H

#include "ml/profile/display.h"

struct msy_tolerance {
    double threshold;
    double rate;  /* The false alarm rate of one test. */
    double share; /* The tolerated difference of any share: an explicit threshold, or 0. */
};

/* Fits the longest sentence with a label. */
enum { MSY_REASON_BYTES = 192 };
#define MSY_SHARE_REASON "the share of %s went from %.2f%% to %.2f%%"

/* A change that the distance does not show. */
struct msy_finding {
    const char *note; /* NULL if there is none. */
    char reason[MSY_REASON_BYTES];
};

struct msy_distance {
    double low; /* The distance is from `low` to `high`. */
    double high;
    double margin;
    double chance; /* That of a random split, if rare categories make it large. Otherwise 0. */
    struct msy_finding finding;
};

static inline bool msy_distance_exceeds(const struct msy_distance *distance,
                                        const struct msy_tolerance *tolerance)
{
    return distance->low > fmax(distance->margin, tolerance->threshold) &&
           distance->low > distance->chance + fmin(tolerance->threshold, MESHSYNC_DRIFT_THRESHOLD);
}

/* Returns the difference between two shares, and the difference that sampling can explain. */
double msy_distance_gap(const uint64_t counts[2], const uint64_t sizes[2]);
double msy_distance_margin(const struct msy_tolerance *tolerance, const uint64_t sizes[2]);
/* Returns false if out of memory. */
bool msy_distance_measure(const struct msy_sides *sides, const struct msy_tolerance *tolerance,
                          struct msy_distance *distance);

#endif
