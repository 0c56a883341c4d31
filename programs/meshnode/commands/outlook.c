/* SPDX-License-Identifier: Apache-2.0 */
/* Prints a node's forecasts and unusual activity, as text and as JSON. */
#include "commands/outlook.h"

#include <inttypes.h>
#include <math.h>

#include "print.h"

static json_t *outlook_integer(uint64_t value)
{
    return value == MESHSYNC_OUTLOOK_UNKNOWN ? json_null()
           : value == MESHSYNC_OUTLOOK_NEVER ? json_string("never")
                                             : json_of_u64(value);
}

static json_t *outlook_real(double value)
{
    return isnan(value) ? json_null() : json_real(value);
}

static json_t *outlook_trend(const meshsync_trend *trend)
{
    json_t *unusual =
        trend->unusual_since_ms == 0
            ? json_null()
            : json_pack("{s:o,s:f,s:f,s:f}", "since_ms", json_of_u64(trend->unusual_since_ms),
                        "value", trend->unusual_value, "low", trend->usual_low, "high",
                        trend->usual_high);
    return json_pack("{s:o,s:o,s:o}", "week", outlook_real(trend->week_mean), "hour",
                     outlook_real(trend->hour_mean), "unusual", unusual);
}

static bool outlook_json(const meshsync_outlook *outlook, json_t *line)
{
    json_t *all = json_object();
    bool good = json_put(line, "outlook", all) &&
                json_put(all, "sampled_ms", outlook_integer(outlook->sampled_ms)) &&
                json_put(all, "free_bytes", outlook_integer(outlook->free_bytes)) &&
                json_put(all, "file_free_bytes", outlook_integer(outlook->file_free_bytes)) &&
                json_put(all, "full_ms", outlook_integer(outlook->full_ms)) &&
                json_put(all, "full_recent_ms", outlook_integer(outlook->full_recent_ms)) &&
                json_put(all, "backlog", outlook_integer(outlook->backlog_changes)) &&
                json_put(all, "caught_up_ms", outlook_integer(outlook->caught_up_ms)) &&
                json_put(all, "timed_syncs", outlook_integer(outlook->timed_syncs)) &&
                json_put(all, "syncs_available", outlook_integer(outlook->syncs_available)) &&
                json_put(all, "trends", json_object());
    for (int32_t i = 0; good && i < MESHSYNC_SERIES_COUNT; i++) {
        good = json_put(json_object_get(all, "trends"), meshsync_series_name(i),
                        outlook_trend(&outlook->trends[i]));
    }
    return good;
}

/* Prints a duration only as precisely as a forecast deserves. */
static void outlook_span(struct cli_context *ctx, const char *before, uint64_t ms,
                         const char *after)
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {{UINT64_C(31557600000), "years"},
                 {86400000, "d"},
                 {3600000, "h"},
                 {60000, "min"},
                 {1000, "s"}};
    size_t i = 0;
    while (i + 1 < sizeof units / sizeof units[0] && ms < 2 * units[i].ms) {
        i++;
    }
    io_printf(&ctx->io, "%s%" PRIu64 " %s", before, ms / units[i].ms, units[i].name);
    io_text(&ctx->io, after);
}

static void outlook_print_store(struct cli_context *ctx, const meshsync_outlook *outlook)
{
    if (outlook->free_bytes == 0) {
        io_text(&ctx->io, "store  full\n");
        return;
    }
    if (outlook->full_ms == MESHSYNC_OUTLOOK_UNKNOWN) {
        io_text(&ctx->io, "store  no forecast until the node has run for 5 minutes\n");
        return;
    }
    if (outlook->full_ms == MESHSYNC_OUTLOOK_NEVER) {
        io_text(&ctx->io, "store  not filling up");
    } else {
        outlook_span(ctx, "store  full in ", outlook->full_ms, "");
    }
    if (outlook->full_recent_ms < MESHSYNC_OUTLOOK_NEVER) {
        outlook_span(ctx, outlook->full_ms == MESHSYNC_OUTLOOK_NEVER ? " (full in " : " (",
                     outlook->full_recent_ms, " at the last hour's rate)");
    }
    outlook_span(ctx, ", from ", outlook->sampled_ms, " of samples\n");
    const double growth = outlook->trends[MESHSYNC_SERIES_FILE_GROWTH].week_mean;
    if (growth > 0 && outlook->file_free_bytes != MESHSYNC_OUTLOOK_UNKNOWN) {
        io_printf(&ctx->io, "files  growing by %.1f MB a day, with room for %.1f MB\n",
                  growth * 24 * 60 / 1e6, (double)outlook->file_free_bytes / 1e6);
    }
}

static void outlook_print_sync(struct cli_context *ctx, const meshsync_outlook *outlook)
{
    const uint64_t backlog = outlook->backlog_changes;
    if (backlog == 0) {
        io_text(&ctx->io, "sync   no backlog with the connected peers\n");
    } else if (backlog != MESHSYNC_OUTLOOK_UNKNOWN) {
        io_printf(&ctx->io, "sync   backlog of %" PRIu64 " change%s", backlog, plural_s(backlog));
        if (outlook->caught_up_ms < MESHSYNC_OUTLOOK_NEVER) {
            outlook_span(ctx, ", caught up in ", outlook->caught_up_ms + 999, "");
        }
        io_text(&ctx->io,
                outlook->caught_up_ms == MESHSYNC_OUTLOOK_NEVER ? ", not decreasing\n" : "\n");
    }
    if (outlook->syncs_available != MESHSYNC_OUTLOOK_UNKNOWN) {
        io_printf(&ctx->io, "timed  %" PRIu64 " sync%s started, %" PRIu64 " saved up\n",
                  outlook->timed_syncs, plural_s(outlook->timed_syncs), outlook->syncs_available);
    }
}

static void outlook_number(struct cli_context *ctx, double value, const char *after)
{
    io_printf(&ctx->io, " %.*f", value > 0 && value < 10 ? 2 : 0, value);
    io_text(&ctx->io, after);
}

bool outlook_report(struct cli_context *ctx, json_t *line)
{
    meshsync_outlook outlook = {.size = sizeof outlook};
    meshsync_error error = {.status = MESHSYNC_OK};
    if (meshsync_node_outlook(ctx->node, &outlook, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "%s", error.message); /* The rest of the status may show the cause. */
        return true;
    }
    if (line != NULL) {
        return outlook_json(&outlook, line);
    }
    outlook_print_store(ctx, &outlook);
    outlook_print_sync(ctx, &outlook);
    for (int32_t i = 0; i < MESHSYNC_SERIES_COUNT; i++) {
        const meshsync_trend *trend = &outlook.trends[i];
        if (trend->unusual_since_ms != 0) {
            io_text(&ctx->io, "unusual since ");
            print_timestamp(ctx, trend->unusual_since_ms << 16);
            io_printf(&ctx->io, ": %s", meshsync_series_name(i));
            outlook_number(ctx, trend->unusual_value,
                           i == MESHSYNC_SERIES_BACKLOG ? ", weekly range" : "/min, weekly range");
            outlook_number(ctx, trend->usual_low, " to");
            outlook_number(ctx, trend->usual_high, "\n");
        }
    }
    return true;
}
