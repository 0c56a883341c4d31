/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the statistics of a profile's columns. */
#include "ml/profile/display.h"
#include "ml/profile/profile.h"

const char *meshsync_profile_type_name(int32_t type)
{
    static const char *const names[MSY_PROFILE_TYPES] = {
        "null", "number", "bool", "time", "date", "time_of_day", "duration", "string", "other"};
    return type >= 0 && type < MSY_PROFILE_TYPES ? names[type] : "invalid";
}

uint64_t meshsync_profile_rows(const meshsync_profile *profile)
{
    return profile == NULL ? 0 : profile->rows;
}

const char *meshsync_profile_name_at(const meshsync_profile *profile, size_t index)
{
    return profile == NULL || index >= profile->columns_count ? NULL : profile->columns[index].name;
}

static meshsync_status statistics_no_column(const char *column, meshsync_error *error)
{
    return msy_fail(error, MESHSYNC_E_NOT_FOUND, "the profile has no column \"%s\"", column);
}

/* Rounds an estimated time to seconds if the column spans over an hour. */
static struct msy_extreme statistics_rounded(const meshsync_profile_stats *stats, double value)
{
    const bool coarse = stats->type != MESHSYNC_PROFILE_NUMBER &&
                        stats->max - stats->min > 3600e6 && fabs(value) > 60e6;
    return (struct msy_extreme){coarse ? round(value / 1e6) * 1e6 : value, 0};
}

static void statistics_describe(const struct msy_summary *summary, meshsync_profile_stats *stats)
{
    const int digits = 6;
    const int32_t type = summary->type;
    struct msy_sides sides;
    msy_sides_init(&sides, summary, NULL);
    stats->distinct = msy_summary_distinct(summary);
    stats->exact = (int16_t)msy_summary_is_exact(summary);
    stats->bins_count = msy_display_bins(&sides, stats->bins);
    if (!msy_summary_is_ordered(summary)) {
        stats->frequent_count =
            msy_display_strings(&sides, stats->frequent, MESHSYNC_PROFILE_FREQUENT_MAX);
        return;
    }
    stats->integers = (int16_t)((summary->flags & MSY_SUMMARY_FRACTIONS) == 0);
    stats->min = summary->min.value;
    stats->min_rest = summary->min.rest;
    stats->max = summary->max.value;
    stats->max_rest = summary->max.rest;
    stats->median = msy_summary_quantile(summary, &sides.buckets[0], 0.5).value;
    stats->mean = summary->finite > 0 ? summary->mean : (double)NAN;
    stats->variance =
        summary->finite > 1 ? summary->squares / (double)(summary->finite - 1) : (double)NAN;
    msy_display_value(type, summary->min, digits, stats->text[0]);
    msy_display_value(type, statistics_rounded(stats, stats->median), digits, stats->text[1]);
    msy_display_value(type == MESHSYNC_PROFILE_BOOL ? MESHSYNC_PROFILE_NUMBER : type,
                      statistics_rounded(stats, stats->mean), digits, stats->text[2]);
    msy_display_value(type, summary->max, digits, stats->text[3]);
}

meshsync_status meshsync_profile_column(const meshsync_profile *profile, const char *column,
                                        meshsync_profile_stats *stats, meshsync_error *error)
{
    if (profile == NULL || column == NULL || stats == NULL) {
        return msy_profile_null(__func__, error);
    }
    const struct msy_profile_column *found = msy_profile_find(profile, column, 0);
    if (found == NULL) {
        return statistics_no_column(column, error);
    }
    meshsync_profile_stats made = {.type = msy_profile_commonest_type(found)};
    made.count = msy_profile_count(found, made.type);
    made.mismatched = msy_profile_values(found) - made.count;
    made.nulls = profile->rows - made.count - made.mismatched;
    made.min = made.max = made.median = made.mean = made.variance = (double)NAN;
    if (made.count > 0 && made.type != MESHSYNC_PROFILE_OTHER) {
        statistics_describe(found->summaries[made.type], &made);
    }
    return msy_check_write_sized(stats, &made, sizeof made, "stats", error);
}

meshsync_status meshsync_profile_quantile(const meshsync_profile *profile, const char *column,
                                          double share, meshsync_quantile *quantile,
                                          meshsync_error *error)
{
    struct msy_buckets buckets;
    if (profile == NULL || column == NULL || quantile == NULL) {
        return msy_profile_null(__func__, error);
    }
    if (!(share >= 0 && share <= 1)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "a quantile's share must be from 0 to 1, not %g",
                        share);
    }
    const struct msy_profile_column *found = msy_profile_find(profile, column, 0);
    if (found == NULL) {
        return statistics_no_column(column, error);
    }
    const struct msy_summary *summary = found->summaries[msy_profile_commonest_type(found)];
    if (summary == NULL || !msy_summary_is_ordered(summary)) {
        return msy_fail(error, MESHSYNC_E_TYPE, "column \"%s\" has no quantiles, because it %s",
                        column,
                        summary == NULL ? "has no values" : "does not hold numbers or times");
    }
    msy_histogram_sort(&summary->histogram, 0, &buckets);
    *quantile = msy_summary_quantile(summary, &buckets, share);
    return MESHSYNC_OK;
}
