/* SPDX-License-Identifier: Apache-2.0 */
/* The mergeable statistics of a column's values of one type. */
#ifndef MSY_ML_PROFILE_SUMMARY_H
#define MSY_ML_PROFILE_SUMMARY_H

#include <math.h>

#include "base/cell_kinds.h"
#include "ml/profile/frequent.h"
#include "ml/profile/histogram.h"
#include "ml/profile/sample.h"

/* HyperLogLog selects a register with 12 bits of a hash, and ranks the other 52. */
enum { MSY_SUMMARY_REGISTERS = 4096, MSY_SUMMARY_TOP_RANK = 53 };

enum msy_summary_flag {
    MSY_SUMMARY_FRACTIONS = 1, /* Some value was a float or had a fraction. */
    MSY_SUMMARY_ROUNDED = 2    /* Different values may have become the same double. */
};

/* A number as the nearest double, plus the rest that makes a 64-bit integer exact. */
struct msy_extreme {
    double value;
    int32_t rest;
};

struct msy_summary {
    int32_t type;
    uint32_t flags;
    uint64_t count;
    uint64_t finite;
    double mean;
    double squares; /* The sum of squared differences from the mean. */
    struct msy_extreme min;
    struct msy_extreme max;
    struct msy_histogram histogram;
    struct msy_frequent *frequent; /* Owned. Only strings have it. */
    struct msy_sample sample;      /* The keys, once the histogram is full. It is not packed. */
    size_t sample_most;
    struct msy_summary *parsed[2]; /* Owned, or NULL. The strings that are numbers, and times. */
    uint64_t blanks;               /* Number of strings such as "" and "NA". */
    uint64_t words;                /* Number of other strings. */
    uint8_t registers[MSY_SUMMARY_REGISTERS];
};

static inline bool msy_summary_is_ordered(const struct msy_summary *summary)
{
    return summary->type < MESHSYNC_PROFILE_STRING;
}

static inline bool msy_summary_is_exact(const struct msy_summary *summary)
{
    return summary->histogram.shift == 0 && (summary->flags & MSY_SUMMARY_ROUNDED) == 0;
}

static inline bool msy_summary_has_values(const struct msy_summary *summary)
{
    return summary->histogram.shift == 0 || summary->sample.seen == summary->count;
}

static inline bool msy_summary_less(struct msy_extreme a, struct msy_extreme b)
{
    return a.value <= b.value && (a.value < b.value || a.rest < b.rest);
}

/* Returns the meshsync_profile_type of a cell. */
int32_t msy_summary_type(const meshsync_cell *cell);
/* Creates *summary if it is NULL, and makes room for `more` distinct values. Returns false if out
 * of memory. Adding and merging need that room, and then cannot fail. */
bool msy_summary_reserve(struct msy_summary **summary, int32_t type, uint32_t more);
void msy_summary_free(struct msy_summary *summary);
/* `most` limits the size of the sample. */
void msy_summary_add(struct msy_summary *summary, const meshsync_cell *cell, size_t most);
void msy_summary_merge(struct msy_summary *summary, const struct msy_summary *other, size_t most);
/* Records a histogram key in the HyperLogLog registers. */
void msy_summary_observe(struct msy_summary *summary, uint64_t key);

/* The other functions need a summary that is not empty. */
uint64_t msy_summary_distinct(const struct msy_summary *summary);
/* Returns the count of a string if it is known, and otherwise a lower bound. */
uint64_t msy_summary_occurrences(const struct msy_summary *summary, uint64_t hash);
/* Returns true if each string is known to be a number, a time, a blank or a word. */
bool msy_summary_is_classified(const struct msy_summary *summary);
/* Returns true if the frequent strings are all the strings, and none was cut. */
bool msy_summary_lists_all(const struct msy_summary *summary);
/* Classifies the strings of such a summary after unpacking. Returns false if out of memory. */
bool msy_summary_classify_listed(struct msy_summary *summary);
/* Returns the numbers or times that most strings spell, or NULL. */
const struct msy_summary *msy_summary_parsed(const struct msy_summary *summary);
/* Returns the range of the values in a bucket. */
meshsync_quantile msy_summary_bounds(const struct msy_summary *summary,
                                     const struct msy_buckets *buckets, uint32_t index);
/* `buckets` is the summary's sorted histogram. Both functions interpolate within a bucket. */
meshsync_quantile msy_summary_quantile(const struct msy_summary *summary,
                                       const struct msy_buckets *buckets, double share);
uint64_t msy_summary_below(const struct msy_summary *summary, const struct msy_buckets *buckets,
                           double edge);

#endif
