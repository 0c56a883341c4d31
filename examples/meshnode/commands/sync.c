/* SPDX-License-Identifier: Apache-2.0 */
/* The 'meter' and 'sync' commands, which control syncing over metered links. */
#include <inttypes.h>
#include <string.h>

#include "admission_warnings.h"
#include "alarms.h"
#include "commands.h"
#include "commit.h"
#include "home_paths.h"
#include "values/values.h"

enum { SYNC_MS_DEFAULT = 30000 };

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

static int sync_print_result(struct cli_context *ctx, const meshsync_sync_report *report)
{
    char in[32];
    char out[32];
    if (!ctx->json) {
        io_printf(&ctx->io, "%s of changes received, %s sent, with %" PRIu64 " peer%s; %s\n",
                  show_bytes(report->in_bytes, in), show_bytes(report->out_bytes, out),
                  report->peers, report->peers == 1 ? "" : "s",
                  report->more != 0 ? "more changes remain" : "everything is in sync");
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

int cmd_sync(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    const char *budget_text = cli_text(&ctx->args, CLI_OPT_BUDGET);
    meshsync_sync_report report = {.size = sizeof report};
    meshsync_error error = {.status = MESHSYNC_OK};
    uint64_t budget = 0;
    uint64_t timeout_ms = 0;
    if (budget_text != NULL && (!parse_bytes(budget_text, &budget) || budget == 0)) {
        return cli_usage(ctx, "--budget takes bytes such as 40kB or 2MiB, not '%s'", budget_text);
    }
    int code = read_timeout(ctx, SYNC_MS_DEFAULT, &timeout_ms);
    if (code == CLI_EXIT_DONE && ctx->running && cli_given(&ctx->args, CLI_OPT_PEER)) {
        return cli_usage(
            ctx, "--peer applies only when no node is running; use 'meshnode peer add' instead");
    }
    meshsync_queue *alarms = NULL;
    if (code == CLI_EXIT_DONE && !ctx->running) {
        code = alarms_begin(ctx, &alarms);
        code = code == CLI_EXIT_DONE ? sync_start(ctx) : code;
    }
    if (code == CLI_EXIT_DONE) {
        meshsync_status status = meshsync_node_sync(ctx->node, budget, timeout_ms, &report, &error);
        code = status == MESHSYNC_OK ? sync_print_result(ctx, &report)
                                     : cli_error(ctx, status, &error);
    }
    meshsync_space *space = NULL;
    for (uint32_t i = 0;
         code == CLI_EXIT_DONE && meshsync_space_at(ctx->node, i, &space) == MESHSYNC_OK; i++) {
        meshsync_space_info info = {.size = sizeof info};
        if (meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.left == 0) {
            warn_if_not_admitted(ctx, space);
        }
    }
    return alarms_end(ctx, alarms, code);
}
