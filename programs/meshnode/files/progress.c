/* SPDX-License-Identifier: Apache-2.0 */
/* Progress reports of long transfers. */
#include "files/progress.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "commands/space_storage.h"
#include "commit.h"
#include "remedies.h"
#include "tier/setup.h"
#include "values/values.h"

enum { PROGRESS_QUIET_MS = 500, PROGRESS_REDRAW_MS = 200, PROGRESS_LINE_MS = 1000 };
enum { PROGRESS_SUSPENDED_MS = 10000 }; /* Longer than any step of a wait. */

static int32_t progress_callback(void *user, const meshsync_content_progress *now)
{
    return progress_report(user, now) ? 0 : 1;
}

int progress_begin(struct progress *progress, struct cli_context *ctx, const char *action)
{
    const uint64_t now_ms = monotonic_ms();
    uint64_t timeout_ms = 0;
    const int code = read_timeout(ctx, UINT64_MAX, &timeout_ms);
    *progress = (struct progress){
        .ctx = ctx,
        .action = action,
        .options = {.size = sizeof progress->options,
                    .progress = progress_callback,
                    .user = progress},
        .begin_ms = now_ms,
        .awake_ms = now_ms,
        .deadline_ms = timeout_ms < UINT64_MAX - now_ms ? now_ms + timeout_ms : UINT64_MAX,
        .due_ms = now_ms + (cli_given(&ctx->args, CLI_OPT_VERBOSE) ? 0 : PROGRESS_QUIET_MS)};
    return code;
}

const meshsync_content_options *progress_options(struct progress *progress)
{
    const uint64_t now_ms = monotonic_ms();
    if (progress->deadline_ms != UINT64_MAX) {
        progress->options.timeout_ms =
            progress->deadline_ms > now_ms ? progress->deadline_ms - now_ms : 1;
    }
    return &progress->options;
}

bool progress_is_moving(struct cli_context *ctx)
{
    meshsync_stats stats = {.size = sizeof stats};
    const meshsync_status status =
        ctx->space != NULL
            ? meshsync_space_transfer_idle(ctx->space, 0, &stats.transfer_idle_ms, NULL)
            : meshsync_node_stats(ctx->node, &stats);
    return status == MESHSYNC_OK && stats.transfer_idle_ms != 0 &&
           stats.transfer_idle_ms < PROGRESS_STALL_MS;
}

bool progress_was_suspended(struct progress *progress)
{
    const uint64_t now_ms = monotonic_ms();
    if (now_ms - progress->awake_ms >= PROGRESS_SUSPENDED_MS) {
        progress->resumed_ms = now_ms;
    }
    progress->awake_ms = now_ms;
    return progress->resumed_ms != 0 && now_ms - progress->resumed_ms < PROGRESS_STALL_MS;
}

bool progress_should_repeat(struct progress *progress, meshsync_status status)
{
    const bool repeats = status == MESHSYNC_E_TIMEOUT && progress->deadline_ms == UINT64_MAX &&
                         progress_was_suspended(progress);
    progress->resumed_ms = 0; /* The next call has its own time limit. */
    return repeats;
}

bool progress_is_late(struct progress *progress, uint64_t moved_ms)
{
    const uint64_t now_ms = monotonic_ms();
    return progress->deadline_ms != UINT64_MAX
               ? now_ms >= progress->deadline_ms
               : !progress_was_suspended(progress) && now_ms >= moved_ms + PROGRESS_STALL_MS &&
                     !progress_is_moving(progress->ctx);
}

void progress_estimate(const struct progress *progress, meshsync_content_progress *now)
{
    const uint64_t spent_ms = monotonic_ms() - progress->begin_ms;
    now->bytes_per_s = spent_ms > 0 ? now->done_bytes * 1000 / spent_ms : 0;
    now->left_ms = now->bytes_per_s > 0 && now->total_bytes >= now->done_bytes
                       ? (now->total_bytes - now->done_bytes) * 1000 / now->bytes_per_s
                       : UINT64_MAX;
}

static void progress_print_speed(FILE *out, const meshsync_content_progress *now)
{
    char rate[32];
    const uint64_t left_s = now->left_ms / 1000 + 1;
    if (now->bytes_per_s > 0) {
        (void)fprintf(out, ", %s/s", show_bytes(now->bytes_per_s, rate));
    }
    if (now->sources > 0) {
        (void)fprintf(out, " from %" PRIu32 " peer%s", now->sources, plural_s(now->sources));
    }
    if (now->left_ms == UINT64_MAX || now->left_ms == 0) {
        return;
    }
    if (left_s < 120) {
        (void)fprintf(out, ", %" PRIu64 " s left", left_s);
    } else if (left_s < 7200) {
        (void)fprintf(out, ", %" PRIu64 " min left", left_s / 60);
    } else {
        (void)fprintf(out, ", %.1f h left", (double)left_s / 3600);
    }
}

/* Both formatting functions return a line that the caller frees, or NULL. */
static char *progress_text(const char *action, const meshsync_content_progress *now)
{
    char size[32];
    char *line = NULL;
    size_t len = 0;
    FILE *out = open_memstream(&line, &len);
    if (out == NULL) {
        return NULL;
    }
    (void)fputs(action, out);
    if (now->done_bytes > 0 || now->total_bytes > 0) {
        (void)fprintf(out, " %s", show_bytes(now->done_bytes, size));
    }
    if (now->total_bytes > 0) {
        (void)fprintf(out, " of %s", show_bytes(now->total_bytes, size));
    }
    if (now->reason[0] != '\0') {
        (void)fprintf(out, ": %s", RESTATED(now->reason));
    } else {
        progress_print_speed(out, now);
    }
    (void)fclose(out); /* A lost report is harmless. */
    return line;
}

static char *progress_json(const char *action, const meshsync_content_progress *now)
{
    json_t *json =
        json_pack("{s:{s:s,s:o,s:o,s:o,s:o,s:o,s:o}}", "progress", "action", action, "done_bytes",
                  json_of_u64(now->done_bytes), "total_bytes", json_of_u64(now->total_bytes),
                  "bytes_per_s", json_of_u64(now->bytes_per_s), "left_ms",
                  now->left_ms != UINT64_MAX ? json_of_u64(now->left_ms) : json_null(), "sources",
                  json_of_u64(now->sources), "reason",
                  json_of_bytes(meshsync_bytes_of(RESTATED(now->reason))));
    char *line = json_dumps(json, JSON_COMPACT);
    json_decref(json);
    return line;
}

bool progress_report(struct progress *progress, const meshsync_content_progress *now)
{
    struct cli_context *ctx = progress->ctx;
    const bool redraws = ctx->io.err_is_tty && !ctx->json;
    const uint64_t now_ms = monotonic_ms();
    (void)progress_was_suspended(progress);
    if (now_ms < progress->due_ms || !(redraws || cli_given(&ctx->args, CLI_OPT_VERBOSE))) {
        return io_alive(&ctx->io);
    }
    progress->due_ms = now_ms + (redraws ? PROGRESS_REDRAW_MS : PROGRESS_LINE_MS);
    char *line = (ctx->json ? progress_json : progress_text)(progress->action, now);
    if (line != NULL && redraws) {
        char fitted[80]; /* A line that wraps could not be redrawn. */
        (void)snprintf(fitted, sizeof fitted, "%s", line);
        io_raw(&ctx->io, IO_ERR, "\r");
        io_err(&ctx->io, fitted);
        io_raw(&ctx->io, IO_ERR, "\033[K");
        progress->visible = true;
    } else if (line != NULL) {
        io_errf(&ctx->io, "%s\n", line);
    }
    free(line);
    return io_alive(&ctx->io);
}

void progress_clear(struct progress *progress)
{
    if (progress->visible) {
        io_raw(&progress->ctx->io, IO_ERR, "\r\033[K");
        progress->visible = false;
    }
}

int progress_end(struct progress *progress, meshsync_status status, const meshsync_error *error)
{
    struct cli_context *ctx = progress->ctx;
    progress_clear(progress);
    if (status == MESHSYNC_E_CANCELLED) {
        return cli_fail(ctx, status, "the node is stopping; start it and repeat the command");
    }
    if (status == MESHSYNC_E_TIMEOUT && ctx->space != NULL && space_storage_exists(ctx->space)) {
        /* A stopped node also fetches from a storage, though not for its folders. */
        return error != NULL ? cli_error(ctx, status, error)
                             : cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                                        "data must be fetched, but no node is running; run "
                                        "'meshnode storage sync' or 'meshnode run'");
    }
    if (!ctx->running && (status == MESHSYNC_E_TIMEOUT || status == MESHSYNC_E_READ_ONLY) &&
        !cold_tier_is_unready(ctx, &(meshsync_error){0})) {
        char owner[64];
        return ctx->beside
                   ? cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                              "data must be fetched from a peer, but %s owns the node and is "
                              "offline or does not share it; end it and use 'meshnode run'",
                              cli_owner_name(ctx, owner))
                   : cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                              "data must be fetched from a peer, but no node is running; start one "
                              "with 'meshnode run'");
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, error);
}
