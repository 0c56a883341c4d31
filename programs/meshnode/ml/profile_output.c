/* SPDX-License-Identifier: Apache-2.0 */
/* Formats profiles and drift reports. A text table is collected as JSON arrays of strings first,
 * because the widths of its columns depend on all rows. */
#include "ml/profile_output.h"

#include "values/values.h"

#include <math.h>
#include <stdio.h>

enum { OUTPUT_COLUMNS = 10, OUTPUT_WIDEST = 40 };

static int output_width(const json_t *cell)
{
    int width = 0;
    for (const char *at = json_string_value(cell); *at != '\0' && width < OUTPUT_WIDEST; at++) {
        width += ((unsigned char)*at & 0xc0) != 0x80;
    }
    return width;
}

/* Prints the rows, and releases them. */
static void output_table(struct cli_context *ctx, json_t *rows)
{
    int widths[OUTPUT_COLUMNS] = {0};
    for (size_t r = 0; r < json_array_size(rows); r++) {
        const json_t *row = json_array_get(rows, r);
        for (size_t c = 0; c < json_array_size(row); c++) {
            const int width = output_width(json_array_get(row, c));
            widths[c] = width > widths[c] ? width : widths[c];
        }
    }
    for (size_t r = 0; r < json_array_size(rows); r++) {
        const json_t *row = json_array_get(rows, r);
        int gap = 0;
        for (size_t c = 0; c < json_array_size(row); c++) {
            const json_t *cell = json_array_get(row, c);
            if (json_string_length(cell) > 0) {
                io_printf(&ctx->io, "%*s%s", gap, "", json_string_value(cell));
                gap = 0;
            }
            gap += widths[c] + 2 - output_width(cell);
        }
        io_text(&ctx->io, "\n");
    }
    json_decref(rows);
}

static json_t *output_number(double number)
{
    return isfinite(number) ? json_real(number) : json_null();
}

static json_t *output_counts(const uint64_t *counts)
{
    return json_pack("[oo]", json_of_u64(counts[0]), json_of_u64(counts[1]));
}

static json_t *output_bins(const meshsync_profile_bin *bins, size_t count, const char *label,
                           bool both)
{
    json_t *array = json_array();
    for (size_t i = 0; i < count; i++) {
        json_t *counts = both ? output_counts(bins[i].counts) : json_of_u64(bins[i].counts[0]);
        if (json_array_append_new(array, json_pack("{ss so}", label, bins[i].label,
                                                   both ? "counts" : "count", counts)) != 0) {
            json_decref(array);
            return NULL;
        }
    }
    return array;
}

/* ---- Profiles ---- */

static json_t *stats_json(const char *name, const meshsync_profile_stats *stats)
{
    return json_pack(
        "{ss ss so so so so sb so so so so so s{ss ss ss ss} so so}", "name", name, "type",
        meshsync_profile_type_name(stats->type), "count", json_of_u64(stats->count), "nulls",
        json_of_u64(stats->nulls), "mismatched", json_of_u64(stats->mismatched), "distinct",
        stats->type == MESHSYNC_PROFILE_OTHER ? json_null() : json_of_u64(stats->distinct), "exact",
        (int)stats->exact, "min", output_number(stats->min), "max", output_number(stats->max),
        "mean", output_number(stats->mean), "stddev", output_number(sqrt(stats->variance)),
        "median", output_number(stats->median), "text", "min", stats->text[0], "median",
        stats->text[1], "mean", stats->text[2], "max", stats->text[3], "frequent",
        output_bins(stats->frequent, stats->frequent_count, "value", false), "bins",
        output_bins(stats->bins, stats->bins_count, "label", false));
}

static json_t *stats_row(const char *name, const meshsync_profile_stats *stats)
{
    char digits[4][32];
    char note[MESHSYNC_PROFILE_TEXT_BYTES_MAX + 32] = "";
    const bool counted = stats->distinct > 0;
    if (stats->mismatched > 0) {
        (void)snprintf(note, sizeof note, "%s of other types",
                       group_digits(stats->mismatched, digits[3]));
    } else if (stats->frequent_count > 0 &&
               stats->frequent[0].counts[0] > 1 + stats->count / MESHSYNC_PROFILE_FREQUENT_MAX) {
        (void)snprintf(note, sizeof note, "top: %s", stats->frequent[0].label);
    }
    return json_pack("[ssss s+ sssss]", name, meshsync_profile_type_name(stats->type),
                     group_digits(stats->count, digits[0]), group_digits(stats->nulls, digits[1]),
                     counted && !stats->exact ? "~" : "",
                     counted ? group_digits(stats->distinct, digits[2]) : "", stats->text[0],
                     stats->text[1], stats->text[2], stats->text[3], note);
}

int print_profile(struct cli_context *ctx, const meshsync_profile *profile)
{
    const uint64_t count = meshsync_profile_rows(profile);
    const char *name = NULL;
    char digits[32];
    json_t *rows = ctx->json ? json_array()
                             : json_pack("[[sssssssss]]", "column", "type", "count", "nulls",
                                         "distinct", "min", "median", "mean", "max");
    for (size_t i = 0; (name = meshsync_profile_name_at(profile, i)) != NULL; i++) {
        meshsync_profile_stats stats = {.size = sizeof stats};
        if (meshsync_profile_column(profile, name, &stats, NULL) != MESHSYNC_OK ||
            json_array_append_new(rows, (ctx->json ? stats_json : stats_row)(name, &stats)) != 0) {
            json_decref(rows);
            return no_memory(ctx);
        }
    }
    if (ctx->json) {
        return json_line(ctx, json_pack("{so so}", "rows", json_of_u64(count), "columns", rows))
                   ? CLI_EXIT_DONE
                   : no_memory(ctx);
    }
    output_table(ctx, rows);
    io_printf(&ctx->io, "%s row%s\n", group_digits(count, digits), plural_s(count));
    return CLI_EXIT_DONE;
}

/* ---- Drift ---- */

struct report {
    json_t *rows;
    json_t *reasons; /* Of the drifted columns, for the text form. */
    bool json;
    bool drifted;
    bool judged;
    uint64_t unjudged;
};

static json_t *drift_json(const meshsync_drift *column)
{
    return json_pack("{ss s[s?s?] sb ss ss ss so so so s[oo] so so}", "name", column->name, "types",
                     column->types[0], column->types[1], "drifted", (int)column->drifted, "verdict",
                     column->verdict, "note", column->note, "reason", column->reason, "distance",
                     output_number(column->distance), "margin", output_number(column->margin),
                     "psi", output_number(column->psi), "null_shares",
                     output_number(column->null_shares[0]), output_number(column->null_shares[1]),
                     "counts", output_counts(column->counts), "bins",
                     output_bins(column->bins, column->bins_count, "label", true));
}

static json_t *drift_distance(double distance)
{
    return isnan(distance) ? json_string("-") : json_sprintf("%.3f", distance);
}

static json_t *drift_row(const meshsync_drift *column)
{
    const double *nulls = column->null_shares;
    return json_pack(
        "[sooos]", column->name, drift_distance(column->distance), drift_distance(column->margin),
        nulls[0] + nulls[1] > 0 ? json_sprintf("%.1f%% -> %.1f%%", 100 * nulls[0], 100 * nulls[1])
                                : json_string("-"),
        column->note);
}

static int32_t drift_collect(void *user, const meshsync_drift *column)
{
    struct report *report = user;
    report->drifted = report->drifted || column->drifted != 0;
    report->judged = report->judged || column->judged != 0;
    report->unjudged += column->judged == 0 && strcmp(column->verdict, "key") != 0 &&
                        strcmp(column->verdict, "empty") != 0;
    if (!report->json && column->drifted != 0 &&
        json_array_append_new(report->reasons,
                              json_pack("[s+s]", column->name, ":", column->reason)) != 0) {
        return -1;
    }
    return json_array_append_new(report->rows, (report->json ? drift_json : drift_row)(column));
}

int print_drift(struct cli_context *ctx, const meshsync_profile *before,
                const meshsync_profile *after, double threshold)
{
    const uint64_t rows[2] = {meshsync_profile_rows(before), meshsync_profile_rows(after)};
    struct report report = {.json = ctx->json, .reasons = ctx->json ? NULL : json_array()};
    char digits[2][32];
    report.rows =
        ctx->json ? json_array() : json_pack("[[ssss]]", "column", "distance", "margin", "nulls");
    meshsync_error error = {0};
    const meshsync_status status =
        meshsync_profile_drift(before, after, threshold, drift_collect, &report, &error);
    if (status != MESHSYNC_OK) {
        json_decref(report.rows);
        json_decref(report.reasons);
        return status == MESHSYNC_E_CANCELLED ? no_memory(ctx) : cli_error(ctx, status, &error);
    }
    const bool passed = report.judged && !report.drifted && report.unjudged == 0;
    if (!ctx->json) {
        output_table(ctx, report.rows);
        io_printf(&ctx->io, "%s and %s rows%s\n", group_digits(rows[0], digits[0]),
                  group_digits(rows[1], digits[1]),
                  !report.judged ? "; no column could be judged"
                  : report.unjudged > 0
                      ? "; not every column could be judged, so select the others with --columns"
                      : "");
        output_table(ctx, report.reasons);
    } else if (!json_line(ctx, json_pack("{sb sb so sf so so}", "drifted", (int)report.drifted,
                                         "passed", (int)passed, "unjudged",
                                         json_of_u64(report.unjudged), "threshold",
                                         threshold > 1 ? MESHSYNC_DRIFT_THRESHOLD : threshold,
                                         "rows", output_counts(rows), "columns", report.rows))) {
        return no_memory(ctx);
    }
    return passed ? CLI_EXIT_DONE : CLI_EXIT_NEGATIVE;
}
