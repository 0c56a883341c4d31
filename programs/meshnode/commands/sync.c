/* SPDX-License-Identifier: Apache-2.0 */
/* The 'meter' and 'sync' commands, which control syncing over metered links. */
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <string.h>

#include "admission_warnings.h"
#include "alarms.h"
#include "base/byte_size.h"
#include "base/deadline.h"
#include "commands.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "commands/sync.h"
#include "commit.h"
#include "files/copies.h"
#include "files/progress.h"
#include "home_paths.h"
#include "share/confirmation.h"
#include "share/source.h"
#include "tier/setup.h"
#include "values/values.h"

enum {
    SYNC_FOLDER_STALL_MS = 2000 /* Long enough for a file that was just saved to settle. */
};

static const char *const meter_names[] = {"off", "critical", "notes"};

bool metered_by_name(const char *name, meshsync_metered *metered)
{
    for (int i = 0; i < (int)(sizeof meter_names / sizeof meter_names[0]); i++) {
        if (strcmp(name, meter_names[i]) == 0) {
            *metered = (meshsync_metered)i;
            return true;
        }
    }
    return false;
}

int cmd_meter(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_metered metered = MESHSYNC_METERED_NOT;
    meshsync_error error = {.status = MESHSYNC_OK};
    if (!metered_by_name(argv[0], &metered)) {
        return cli_usage(ctx, "unknown mode '%s': expected off, critical or notes", argv[0]);
    }
    meshsync_status status = meshsync_node_meter(ctx->node, metered, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "metered: %s\n", argv[0]);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "metered", json_string(argv[0]))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* Starts the node in this process for one sync round. Used when no node is running. */
static int sync_start(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const char *address = NULL;
    meshsync_status status = meshsync_node_meter(ctx->node, MESHSYNC_METERED_NOTES, &error);
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start(ctx->node, &error);
    }
    for (int i = 0;
         status == MESHSYNC_OK && (address = cli_text_at(&ctx->args, CLI_OPT_PEER, i)) != NULL;
         i++) {
        struct home_buffer expanded;
        status = meshsync_peer_add(ctx->node, home_address(address, &expanded), &error);
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static bool sync_has_relay_or_storage(meshsync_node *node)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        if (space_relay_exists(space) || space_storage_exists(space)) {
            return true;
        }
    }
    return false;
}

static int sync_print_result(struct cli_context *ctx, const meshsync_sync_report *report,
                             bool differs)
{
    char in[32];
    char out[32];
    if (!ctx->json) {
        io_printf(&ctx->io, "%s of changes received, %s sent", show_bytes(report->in_bytes, in),
                  show_bytes(report->out_bytes, out));
        if (!sync_has_relay_or_storage(ctx->node)) { /* The report counts them as peers. */
            io_printf(&ctx->io, ", with %" PRIu64 " peer%s", report->peers,
                      report->peers == 1 ? "" : "s");
        }
        io_printf(&ctx->io, "; %s\n",
                  report->more != 0 ? "more changes remain"
                  : differs         ? "some files are not in sync"
                                    : "everything is in sync");
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "in_bytes", json_of_u64(report->in_bytes)) ||
        !json_put(line, "out_bytes", json_of_u64(report->out_bytes)) ||
        !json_put(line, "peers", json_of_u64(report->peers)) ||
        !json_put(line, "more", json_boolean(report->more != 0))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* A thread that shows the files' progress during a round, which has no callback. */
struct sync_watch {
    struct progress *progress;
    pthread_t thread;
    atomic_bool stop;
    bool started;
};

static meshsync_content_progress sync_traffic(meshsync_node *node)
{
    meshsync_content_progress sum = {.reason = ""};
    meshsync_content_status status = {.size = sizeof status};
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(node, i, &space) == MESHSYNC_OK; i++) {
        if (meshsync_content_get_status(space, &status, NULL) == MESHSYNC_OK) {
            sum.done_bytes += status.received_bytes + status.sent_bytes;
            sum.total_bytes += status.missing_bytes;
            sum.sources += status.sources;
        }
    }
    return sum;
}

static void *sync_watch_run(void *user)
{
    struct sync_watch *watch = user;
    meshsync_node *node = watch->progress->ctx->node;
    const uint64_t before = sync_traffic(node).done_bytes;
    while (!atomic_load(&watch->stop)) {
        meshsync_content_progress now = sync_traffic(node);
        if (now.done_bytes > before) {
            now.done_bytes -= before;
            now.total_bytes += now.total_bytes > 0 ? now.done_bytes : 0;
            progress_estimate(watch->progress, &now);
            (void)progress_report(watch->progress, &now); /* A round cannot be cancelled. */
        }
        (void)poll(NULL, 0, WAIT_SLICE_MS);
    }
    return NULL;
}

static void sync_watch_start(struct sync_watch *watch, struct progress *progress)
{
    *watch = (struct sync_watch){.progress = progress};
    progress->action = "syncing";
    progress->begin_ms = monotonic_ms();
    watch->started = progress->ctx->io.err_is_tty &&
                     pthread_create(&watch->thread, NULL, sync_watch_run, watch) == 0;
}

static void sync_watch_stop(struct sync_watch *watch)
{
    atomic_store(&watch->stop, true);
    if (watch->started) {
        (void)pthread_join(watch->thread, NULL);
    }
    progress_clear(watch->progress);
}

/* Lets a folder do the work that needs no peer. Returns true if none remains. */
static bool sync_folder(struct progress *progress, meshsync_space *space,
                        meshsync_folder_info *info)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_content_progress now = {.left_ms = UINT64_MAX, .reason = info->reason};
    meshsync_status status = MESHSYNC_OK;
    for (uint64_t moved_ms = monotonic_ms(); monotonic_ms() - moved_ms < SYNC_FOLDER_STALL_MS;) {
        status = meshsync_folder_sync(space, info->collection, WAIT_SLICE_MS, &error);
        if (status != MESHSYNC_E_TIMEOUT ||
            meshsync_folder_get_info(space, info->collection, info, NULL) != MESHSYNC_OK ||
            info->state == MESHSYNC_FOLDER_WAITING || !progress_report(progress, &now)) {
            break;
        }
        moved_ms =
            info->reason[0] == '\0' || info->bytes != now.done_bytes ? monotonic_ms() : moved_ms;
        now.done_bytes = info->bytes;
    }
    progress_clear(progress);
    return status == MESHSYNC_OK;
}

static uint64_t sync_commits(meshsync_node *node)
{
    meshsync_stats stats = {.size = sizeof stats};
    return meshsync_node_stats(node, &stats) == MESHSYNC_OK ? stats.changes_local : 0;
}

bool sync_space_folders(struct progress *progress, meshsync_space *space, bool warns)
{
    meshsync_folder_info info = {.size = sizeof info};
    bool synced = true;
    for (uint32_t i = 0; meshsync_folder_at(space, i, &info, NULL) == MESHSYNC_OK; i++) {
        const bool done = sync_folder(progress, space, &info);
        if (warns && meshsync_folder_at(space, i, &info, NULL) == MESHSYNC_OK &&
            (!done || folder_holds_files(&info))) {
            cli_warn(progress->ctx, "%s is not synced: %s", info.directory, info.reason);
        }
        synced = synced && done;
    }
    return synced;
}

/* Returns true if all folders are synced, and they committed nothing new. */
static bool sync_folders(struct progress *progress, bool warns)
{
    meshsync_node *node = progress->ctx->node;
    meshsync_folder_info info = {.size = sizeof info};
    const uint64_t commits = sync_commits(node);
    meshsync_space *space = NULL;
    bool synced = true;
    for (uint32_t s = 0; meshsync_space_at(node, s, &space) == MESHSYNC_OK; s++) {
        if (meshsync_folder_at(space, 0, &info, NULL) == MESHSYNC_OK) {
            synced &= sync_space_folders(progress, space, warns) && sync_commits(node) == commits;
        }
    }
    return synced;
}

/* An incomplete round has still made progress, which the command goes on to use. */
static bool sync_has_failed(meshsync_status status, const meshsync_error *error)
{
    return status != MESHSYNC_OK && meshsync_error_reason(error) != MESHSYNC_REASON_SYNC_INCOMPLETE;
}

/* A node that runs only for this command finishes its uploads to the cold tier, and then fetches
 * the files for which it had no room. */
static meshsync_status sync_exchange(struct cli_context *ctx, uint64_t budget, uint64_t timeout_ms,
                                     meshsync_sync_report *report, meshsync_error *error)
{
    const struct msy_deadline deadline = msy_deadline_of(monotonic_ms(), timeout_ms);
    const uint64_t until_ms = deadline.stall_ms != 0 ? UINT64_MAX : deadline.at_ms;
    uint64_t uploaded = 0;
    meshsync_status status = MESHSYNC_OK;
    for (bool repeats = true; repeats;) {
        const meshsync_sync_report before = *report;
        const uint64_t uploaded_before = uploaded;
        status = meshsync_node_sync(ctx->node, budget, timeout_ms, report, error);
        report->in_bytes += before.in_bytes;
        report->out_bytes += before.out_bytes;
        const bool is_flushed = sync_has_failed(status, error) || ctx->running ||
                                cold_tier_flush(ctx, until_ms, &uploaded);
        report->more = report->more != 0 || !is_flushed;
        repeats =
            is_flushed && uploaded > uploaded_before && budget == 0 && monotonic_ms() < until_ms;
    }
    return status;
}

/* A first sync that needs further rounds is no reason for a warning. */
static void sync_warn_of_admission(struct cli_context *ctx, bool continues)
{
    meshsync_space *space = NULL;
    for (uint32_t i = 0; meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK; i++) {
        meshsync_space_info info = {.size = sizeof info};
        meshsync_refusal refusal = {.size = sizeof refusal};
        const bool joins = continues &&
                           meshsync_space_refusal(space, &refusal, NULL) == MESHSYNC_OK &&
                           refusal.reason == MESHSYNC_REFUSAL_NOT_SYNCED;
        if (!joins && meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK &&
            info.left == 0) {
            warn_if_not_admitted(ctx, space);
        }
    }
}

bool sync_space_warn_of_differences(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_folder_info info = {.size = sizeof info};
    bool differs = false;
    for (uint32_t i = 0; meshsync_folder_at(space, i, &info, NULL) == MESHSYNC_OK; i++) {
        differs |= folder_holds_files(&info) || copies_warn_of_differences(ctx, space, &info);
    }
    return source_warn(ctx, space) || differs;
}

static bool sync_warn_of_differences(struct cli_context *ctx)
{
    meshsync_space *space = NULL;
    bool differs = false;
    for (uint32_t s = 0; meshsync_space_at(ctx->node, s, &space) == MESHSYNC_OK; s++) {
        differs |= sync_space_warn_of_differences(ctx, space);
        space_storage_warn_of_failure(ctx, space);
    }
    return differs;
}

/* Runs a round. Folders commit their changes before it, and install what arrived after it. */
static int sync_round(struct cli_context *ctx, uint64_t begin_ms, uint64_t budget,
                      uint64_t timeout_ms)
{
    meshsync_sync_report report = {.size = sizeof report};
    meshsync_error error = {.status = MESHSYNC_OK};
    struct progress progress;
    const int code = progress_begin(&progress, ctx, "scanning");
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    (void)sync_folders(&progress, false);
    if (!ctx->running) {
        sources_publish(ctx->node);
    }
    struct sync_watch watch;
    sync_watch_start(&watch, &progress);
    meshsync_status status = sync_exchange(ctx, budget, timeout_ms, &report, &error);
    sync_watch_stop(&watch);
    bool differs = false;
    if (status == MESHSYNC_OK) {
        status =
            confirmations_sync(&progress, budget == 0 ? begin_ms : 0, &report, &differs, &error);
    }
    if (sync_has_failed(status, &error)) {
        return cli_error(ctx, status, &error);
    }
    const bool is_partial = status == MESHSYNC_OK && budget != 0 && report.more != 0;
    sync_warn_of_admission(ctx, is_partial && report.in_bytes > 0);
    report.more = !sync_folders(&progress, true) || report.more != 0;
    differs = sync_warn_of_differences(ctx) || differs;
    const int printed = sync_print_result(ctx, &report, differs);
    if (printed != CLI_EXIT_DONE || is_partial || (report.more == 0 && !differs)) {
        return printed;
    }
    return status != MESHSYNC_OK
               ? cli_error(ctx, status, &error)
               : cli_fail_because(ctx, MESHSYNC_E_TIMEOUT, MESHSYNC_REASON_SYNC_INCOMPLETE,
                                  "the sync is incomplete: some files are not in sync; see "
                                  "'meshnode folder status' and 'meshnode doctor', and sync again");
}

int cmd_sync(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    const char *budget_text = cli_text(&ctx->args, CLI_OPT_BUDGET);
    uint64_t budget = 0;
    uint64_t timeout_ms = 0;
    if (budget_text != NULL && (!msy_byte_size_parse(budget_text, &budget) || budget == 0)) {
        return cli_usage(ctx, "--budget takes " MSY_BYTE_SIZE_EXPECTED ", not '%s'", budget_text);
    }
    int code = read_timeout(ctx, MSY_DEFAULT_TIMEOUT, &timeout_ms);
    if (code == CLI_EXIT_DONE && ctx->running && cli_given(&ctx->args, CLI_OPT_PEER)) {
        return cli_usage(
            ctx, "--peer applies only when no node is running; use 'meshnode peer add' instead");
    }
    const uint64_t begin_ms = monotonic_ms();
    meshsync_queue *alarms = NULL;
    if (code == CLI_EXIT_DONE && !ctx->running) {
        code = alarms_begin(ctx, &alarms);
        code = code == CLI_EXIT_DONE ? sync_start(ctx) : code;
    }
    if (code == CLI_EXIT_DONE) {
        code = sync_round(ctx, begin_ms, budget, timeout_ms);
    }
    return alarms_end(ctx, alarms, code);
}
