/* SPDX-License-Identifier: Apache-2.0 */
/* Converts cells to histogram keys, keeps moments and extremes, and computes estimates. */
#include "ml/profile/summary.h"

#include <sodium.h>
#include <stdlib.h>

#include "ml/profile/numeral.h"

__extension__ typedef __int128 summary_i128;
__extension__ typedef unsigned __int128 summary_u128;

/* Doubles represent all integers up to this one. */
#define SUMMARY_EXACT (INT64_C(1) << 53)

int32_t msy_summary_type(const meshsync_cell *cell)
{
    const int32_t kind = cell->type.kind;
    if (cell->type.lists != 0 || cell->type.dims_count != 0) {
        return MESHSYNC_PROFILE_OTHER;
    }
    if (kind >= MESHSYNC_KIND_I1 && kind <= MESHSYNC_KIND_F8) {
        return kind >= MESHSYNC_KIND_F2 && isnan(cell->real) ? MESHSYNC_PROFILE_NULL
                                                             : MESHSYNC_PROFILE_NUMBER;
    }
    switch (kind) {
    case MESHSYNC_KIND_NULL: return MESHSYNC_PROFILE_NULL;
    case MESHSYNC_KIND_BOOL: return MESHSYNC_PROFILE_BOOL;
    case MESHSYNC_KIND_STR: return MESHSYNC_PROFILE_STRING;
    case MESHSYNC_KIND_DECIMAL: return MESHSYNC_PROFILE_NUMBER;
    case MESHSYNC_KIND_LOCAL_TIME:
    case MESHSYNC_KIND_LOCAL_TIME_NS:
    case MESHSYNC_KIND_TIME:
    case MESHSYNC_KIND_TIME_NS: return MESHSYNC_PROFILE_TIME;
    case MESHSYNC_KIND_DATE: return MESHSYNC_PROFILE_DATE;
    case MESHSYNC_KIND_TIME_OF_DAY: return MESHSYNC_PROFILE_TIME_OF_DAY;
    case MESHSYNC_KIND_DURATION:
    case MESHSYNC_KIND_DURATION_NS: return MESHSYNC_PROFILE_DURATION;
    default: return MESHSYNC_PROFILE_OTHER;
    }
}

bool msy_summary_reserve(struct msy_summary **summary, int32_t type, uint32_t more)
{
    if (*summary == NULL) {
        struct msy_summary *made = calloc(1, sizeof *made);
        if (made == NULL || (type == MESHSYNC_PROFILE_STRING &&
                             (made->frequent = calloc(1, sizeof *made->frequent)) == NULL)) {
            free(made);
            return false;
        }
        made->type = type;
        made->min.value = HUGE_VAL;
        made->max.value = -HUGE_VAL;
        *summary = made;
    }
    struct msy_histogram *histogram = &(*summary)->histogram;
    return 2 * (histogram->used + more) <= histogram->slots_count ||
           msy_histogram_reserve(histogram, more);
}

static void summary_free_one(struct msy_summary *summary)
{
    if (summary != NULL) {
        free(summary->histogram.slots);
        free(summary->frequent);
        msy_sample_clear(&summary->sample);
        free(summary);
    }
}

void msy_summary_free(struct msy_summary *summary)
{
    if (summary != NULL) {
        summary_free_one(summary->parsed[0]);
        summary_free_one(summary->parsed[1]);
        summary_free_one(summary);
    }
}

/* ---- Updates ---- */

/* Adds the keys of an exact histogram to the sample. */
static void summary_sample_all(struct msy_summary *summary, const struct msy_histogram *histogram)
{
    for (uint32_t i = 0; i < histogram->slots_count; i++) {
        const struct msy_bucket *slot = &histogram->slots[i];
        if (slot->count > 0) {
            msy_sample_add(&summary->sample, &slot->key, 1, slot->count, summary->sample_most);
        }
    }
}

/* Starts the sample if `more` new keys could make the histogram inexact. Returns true if the
 * summary has a sample. */
static inline bool summary_samples(struct msy_summary *summary, uint32_t more)
{
    if (summary->histogram.used + more > MESHSYNC_PROFILE_BUCKETS_MAX &&
        summary->histogram.shift == 0 && summary->sample.seen == 0) {
        summary_sample_all(summary, &summary->histogram);
        return true;
    }
    return summary->sample.seen > 0;
}

/* Returns true if the key is certainly a repeat. */
static inline bool summary_add_key(struct msy_summary *summary, uint64_t key)
{
    if (summary_samples(summary, 1)) {
        msy_sample_add(&summary->sample, &key, 1, 1, summary->sample_most);
    }
    return msy_histogram_add(&summary->histogram, key, 1);
}

void msy_summary_observe(struct msy_summary *summary, uint64_t key)
{
    const uint64_t hash = msy_sample_mix(key);
    const uint8_t rank = (uint8_t)(__builtin_clzll(hash << 12 | 1u << 11) + 1);
    if (rank > summary->registers[hash >> 52]) {
        summary->registers[hash >> 52] = rank;
    }
}

/* Chan's parallel form of Welford's update. */
static inline void summary_add_moments(struct msy_summary *summary, uint64_t count, double mean,
                                       double squares)
{
    const double before = (double)(int64_t)summary->finite;
    const double weight = (double)count / (before + (double)count);
    const double delta = mean - summary->mean;
    summary->finite += count;
    summary->squares += squares + before * weight * delta * delta;
    const double moved = summary->mean + delta * weight;
    summary->mean = isfinite(moved) ? moved : summary->mean * (1 - weight) + mean * weight;
}

/* `lost` tells apart the values that round to the same double. It is 0 if there are none. */
static void summary_add_number(struct msy_summary *summary, struct msy_extreme number,
                               uint64_t lost)
{
    number.value += 0.0; /* Turns -0.0 into 0.0. */
    const uint64_t key = msy_histogram_key(number.value);
    if (lost != 0) {
        summary->flags |= MSY_SUMMARY_ROUNDED;
        lost = msy_sample_mix(lost);
    }
    if (isfinite(number.value)) {
        summary_add_moments(summary, 1, number.value, 0);
    }
    if (summary_add_key(summary, key) && msy_summary_is_exact(summary)) {
        return;
    }
    if (msy_summary_less(number, summary->min)) {
        summary->min = number;
    }
    if (msy_summary_less(summary->max, number)) {
        summary->max = number;
    }
    msy_summary_observe(summary, key ^ lost);
}

/* Adds digits / 10^scale. Equal values give equal keys, whatever their scales. */
static void summary_add_scaled(struct msy_summary *summary, summary_i128 digits, uint32_t scale)
{
    for (; scale > 0 && digits % 10 == 0; scale--) {
        digits /= 10;
    }
    struct msy_extreme number = {(double)digits, 0};
    if (scale == 0 && digits >= INT64_MIN && digits <= UINT64_MAX) {
        number.rest = (int32_t)(digits - (summary_i128)number.value);
        summary_add_number(summary, number, (uint64_t)number.rest);
        return;
    }
    double divisor = 1;
    for (uint32_t i = 0; i < scale; i++) {
        divisor *= 10;
    }
    const bool fits = fabs(number.value) < 1e15; /* A double preserves 15 digits. */
    number.value /= divisor;
    summary->flags |= MSY_SUMMARY_FRACTIONS;
    summary_add_number(summary, number, fits ? 0 : (uint64_t)digits << 1 | 1);
}

static uint64_t summary_hash(meshsync_bytes text)
{
    static const uint8_t key[] = "meshsync.profile";
    uint8_t bytes[crypto_shorthash_siphash24_BYTES];
    (void)crypto_shorthash_siphash24(bytes, text.len > 0 ? text.data : key, text.len, key);
    return msy_get_be64(bytes);
}

static void summary_add_string(struct msy_summary *summary, meshsync_bytes text)
{
    const uint64_t hash = summary_hash(text);
    if (!summary_add_key(summary, hash)) {
        msy_summary_observe(summary, hash);
    }
    msy_frequent_add(summary->frequent, hash, text, 1);
}

static void summary_add_one(struct msy_summary *summary, const meshsync_cell *cell, size_t most)
{
    const int32_t kind = cell->type.kind;
    summary->count++;
    summary->sample_most = most;
    if (summary->type == MESHSYNC_PROFILE_OTHER) {
        return;
    }
    if (kind == MESHSYNC_KIND_STR) {
        summary_add_string(summary, cell->bytes);
    } else if (kind >= MESHSYNC_KIND_F2 && kind <= MESHSYNC_KIND_F8) {
        summary->flags |= MSY_SUMMARY_FRACTIONS;
        summary_add_number(summary, (struct msy_extreme){cell->real, 0}, 0);
    } else if (kind == MESHSYNC_KIND_DECIMAL) {
        summary_u128 digits = 0;
        for (size_t i = cell->bytes.len; i > 0; i--) {
            digits = digits << 8 | cell->bytes.data[i - 1];
        }
        summary_add_scaled(summary, (summary_i128)digits, cell->type.scale);
    } else if (msy_kind_counts_ns(kind)) {
        summary_add_scaled(summary, cell->integer, 3);
    } else if (kind == MESHSYNC_KIND_U8 && cell->integer < 0) {
        summary_add_scaled(summary, (uint64_t)cell->integer, 0);
    } else if (cell->integer > SUMMARY_EXACT || cell->integer < -SUMMARY_EXACT) {
        summary_add_scaled(summary, cell->integer, 0);
    } else {
        summary_add_number(summary, (struct msy_extreme){(double)cell->integer, 0}, 0);
    }
}

/* Without memory a string stays uncounted, which msy_summary_parsed() notices. */
void msy_summary_add(struct msy_summary *summary, const meshsync_cell *cell, size_t most)
{
    meshsync_cell read;
    summary_add_one(summary, cell, most);
    if (summary->type != MESHSYNC_PROFILE_STRING) {
        return;
    }
    if (!msy_numeral_read(cell->bytes, &read)) {
        summary->words++;
        return;
    }
    struct msy_summary **parsed =
        &summary->parsed[msy_summary_type(&read) == MESHSYNC_PROFILE_TIME];
    if (read.type.kind == MESHSYNC_KIND_NULL) {
        summary->blanks++;
    } else if (msy_summary_reserve(parsed, msy_summary_type(&read), 1)) {
        summary_add_one(*parsed, &read, most);
    }
}

static void summary_merge_one(struct msy_summary *summary, const struct msy_summary *other,
                              size_t most)
{
    const struct msy_frequent *frequent = other->frequent;
    summary->sample_most = most;
    if (!msy_summary_has_values(other)) {
        msy_sample_clear(&summary->sample);
    } else if (other->histogram.shift == 0) {
        if (summary_samples(summary, other->histogram.used)) {
            summary_sample_all(summary, &other->histogram);
        }
    } else if (summary_samples(summary, MESHSYNC_PROFILE_BUCKETS_MAX + 1)) {
        msy_sample_merge(&summary->sample, &other->sample, most);
    }
    summary->count += other->count;
    summary->flags |= other->flags;
    summary->min = msy_summary_less(other->min, summary->min) ? other->min : summary->min;
    summary->max = msy_summary_less(summary->max, other->max) ? other->max : summary->max;
    if (other->finite > 0) {
        summary_add_moments(summary, other->finite, other->mean, other->squares);
    }
    msy_histogram_merge(&summary->histogram, &other->histogram);
    for (size_t i = 0; i < MSY_SUMMARY_REGISTERS; i++) {
        if (other->registers[i] > summary->registers[i]) {
            summary->registers[i] = other->registers[i];
        }
    }
    for (uint32_t i = 0; frequent != NULL && i < frequent->count; i++) {
        msy_frequent_add(summary->frequent, frequent->hashes[i], msy_key_name(frequent->labels[i]),
                         frequent->counts[i]);
    }
}

void msy_summary_merge(struct msy_summary *summary, const struct msy_summary *other, size_t most)
{
    summary_merge_one(summary, other, most);
    summary->blanks += other->blanks;
    summary->words += other->words;
    for (size_t i = 0; i < 2; i++) {
        const struct msy_summary *from = other->parsed[i];
        if (from != NULL &&
            msy_summary_reserve(&summary->parsed[i], from->type, from->histogram.used)) {
            summary_merge_one(summary->parsed[i], from, most);
        }
    }
}

bool msy_summary_lists_all(const struct msy_summary *summary)
{
    const struct msy_frequent *frequent = summary->frequent;
    uint64_t listed = 0;
    for (uint32_t i = 0; i < frequent->count; i++) {
        const bool whole = summary_hash(msy_key_name(frequent->labels[i])) == frequent->hashes[i];
        listed += whole ? frequent->counts[i] : 0;
    }
    return listed == summary->count;
}

/* Adds a number or a time repeatedly to a summary that is too small to need a sample. */
static bool summary_add_repeated(struct msy_summary **summary, const meshsync_cell *cell,
                                 uint64_t times)
{
    struct msy_summary *one = NULL;
    const int32_t type = msy_summary_type(cell);
    const bool good = msy_summary_reserve(&one, type, 1) && msy_summary_reserve(summary, type, 1);
    if (good) {
        summary_add_one(one, cell, 0);
        (void)msy_histogram_add(&one->histogram, msy_histogram_key(one->min.value), times - 1);
        one->count = times;
        one->finite *= times;
        summary_merge_one(*summary, one, 0);
    }
    summary_free_one(one);
    return good;
}

bool msy_summary_classify_listed(struct msy_summary *summary)
{
    const struct msy_frequent *frequent = summary->frequent;
    for (uint32_t i = 0; i < frequent->count; i++) {
        meshsync_cell read;
        if (!msy_numeral_read(msy_key_name(frequent->labels[i]), &read)) {
            summary->words += frequent->counts[i];
        } else if (read.type.kind == MESHSYNC_KIND_NULL) {
            summary->blanks += frequent->counts[i];
        } else if (!summary_add_repeated(
                       &summary->parsed[msy_summary_type(&read) == MESHSYNC_PROFILE_TIME], &read,
                       frequent->counts[i])) {
            return false;
        }
    }
    return true;
}

/* ---- Estimates ---- */

bool msy_summary_is_classified(const struct msy_summary *summary)
{
    uint64_t known = summary->blanks + summary->words;
    for (size_t i = 0; i < 2; i++) {
        known += summary->parsed[i] == NULL ? 0 : summary->parsed[i]->count;
    }
    return known == summary->count;
}

const struct msy_summary *msy_summary_parsed(const struct msy_summary *summary)
{
    const struct msy_summary *found = NULL;
    for (size_t i = 0; i < 2; i++) {
        const uint64_t count = summary->parsed[i] == NULL ? 0 : summary->parsed[i]->count;
        found = 2 * count > summary->count - summary->blanks ? summary->parsed[i] : found;
    }
    return msy_summary_is_classified(summary) ? found : NULL;
}

/* Uses Ertl's correction for empty registers, which needs no switch to linear counting. */
uint64_t msy_summary_distinct(const struct msy_summary *summary)
{
    const double registers = MSY_SUMMARY_REGISTERS;
    if (msy_summary_is_exact(summary)) {
        return summary->histogram.used;
    }
    double sum = 0;
    double empty = 0;
    for (size_t i = 0; i < MSY_SUMMARY_REGISTERS; i++) {
        sum += 1 / (double)(UINT64_C(1) << summary->registers[i]);
        empty += summary->registers[i] == 0 ? 1 / registers : 0;
    }
    for (int i = 0; i < 32; i++) {
        empty *= empty;
        sum += ldexp(registers * empty, i);
    }
    const double estimate = round(registers * registers / (2 * log(2) * sum));
    return (uint64_t)fmin(fmax(estimate, summary->histogram.used), (double)summary->count);
}

uint64_t msy_summary_occurrences(const struct msy_summary *summary, uint64_t hash)
{
    if (summary->histogram.shift == 0) {
        return msy_histogram_count(&summary->histogram, hash);
    }
    const int at = msy_frequent_find(summary->frequent, hash);
    return at < 0 ? 0 : summary->frequent->counts[at];
}

meshsync_quantile msy_summary_bounds(const struct msy_summary *summary,
                                     const struct msy_buckets *buckets, uint32_t index)
{
    const uint64_t first = buckets->items[index].key << buckets->shift;
    const uint64_t last = first | ((UINT64_C(1) << buckets->shift) - 1);
    meshsync_quantile bounds = {
        .low = index == 0 ? summary->min.value : msy_histogram_number(first),
        .high = index + 1 == buckets->count ? summary->max.value : msy_histogram_number(last)};
    if ((summary->flags & MSY_SUMMARY_FRACTIONS) == 0 && ceil(bounds.low) <= bounds.high) {
        bounds.low = ceil(bounds.low);
        bounds.high = floor(bounds.high);
    }
    return bounds;
}

meshsync_quantile msy_summary_quantile(const struct msy_summary *summary,
                                       const struct msy_buckets *buckets, double share)
{
    uint64_t rank = (uint64_t)ceil(share * (double)summary->count);
    if (rank <= 1 || rank >= summary->count) {
        const double end = rank <= 1 ? summary->min.value : summary->max.value;
        return (meshsync_quantile){end, end, end};
    }
    uint32_t at = 0;
    for (; rank > buckets->items[at].count; at++) {
        rank -= buckets->items[at].count;
    }
    meshsync_quantile found = msy_summary_bounds(summary, buckets, at);
    const double width = found.high - found.low;
    const double offset = width * (((double)rank - 0.5) / (double)buckets->items[at].count);
    found.value = found.low;
    if (isfinite(width)) {
        found.value += (summary->flags & MSY_SUMMARY_FRACTIONS) != 0 ? offset : round(offset);
    }
    found.value = fmin(found.value, found.high);
    return found;
}

uint64_t msy_summary_below(const struct msy_summary *summary, const struct msy_buckets *buckets,
                           double edge)
{
    const uint64_t key = msy_histogram_key(edge + 0.0) >> buckets->shift;
    uint64_t below = 0;
    uint32_t at = 0;
    for (; at < buckets->count && buckets->items[at].key < key; at++) {
        below += buckets->items[at].count;
    }
    if (at == buckets->count || buckets->shift == 0) {
        return below;
    }
    const meshsync_quantile bounds = msy_summary_bounds(summary, buckets, at);
    const double width = bounds.high - bounds.low + ((summary->flags & MSY_SUMMARY_FRACTIONS) == 0);
    const double part = edge <= bounds.low   ? 0
                        : edge > bounds.high ? 1
                                             : fmin((edge - bounds.low) / width, 1);
    return below + (uint64_t)round(part * (double)buckets->items[at].count);
}
