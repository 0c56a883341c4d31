/* SPDX-License-Identifier: Apache-2.0 */
/* The 'rollout' command, which plans and shows a staged roll-out, and runs a device's trial. */
#include "ml/rollout.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include <meshsync/rollout.h>

#include "lookup.h"
#include "print.h"
#include "values/values.h"

const char rollout_details[] =
    "With TAG, start or widen a roll-out. Without it, show the state; the exit code\n"
    "is 1 after a roll-back. To finish, run 'tag SPACE ALIAS --as TAG'.\n"
    "On each device, --begin prints the tag to load, and --healthy or --failed\n"
    "reports the result. A second --begin without a result counts as a failure,\n"
    "so give each of several workers its own --worker name.\n";

static int rollout_actions(const struct cli_args *args)
{
    return (args->argc > 2) + cli_given(args, CLI_OPT_ABORT) + cli_given(args, CLI_OPT_BEGIN) +
           cli_given(args, CLI_OPT_HEALTHY) + cli_given(args, CLI_OPT_FAILED);
}

bool cmd_rollout_reads(const struct cli_context *ctx)
{
    return ctx->command->handler == cmd_rollout && rollout_actions(&ctx->args) == 0;
}

static int32_t rollout_collect(void *devices, const meshsync_rollout_device *device)
{
    return json_array_append_new(
        devices, json_pack("{so ss ss ss}", "device",
                           json_of_hex(device->device, sizeof device->device), "name", device->name,
                           "state", meshsync_trial_state_name(device->state), "why", device->why));
}

/* Takes `more`, which becomes the member `name`. */
static int rollout_json(struct cli_context *ctx, const meshsync_rollout_info *info,
                        const char *name, json_t *more)
{
    const uint64_t *counts = info->counts;
    json_t *line = json_pack("{ss ss ss ss sf sI sI sI sI sI so}", "state",
                             meshsync_rollout_state_name(info->state), "tag", info->tag, "stable",
                             info->stable, "current", info->current, "percent", info->percent,
                             "max_failures", (json_int_t)info->max_failures, "waiting",
                             (json_int_t)counts[MESHSYNC_TRIAL_WAITING], "started",
                             (json_int_t)counts[MESHSYNC_TRIAL_STARTED], "healthy",
                             (json_int_t)counts[MESHSYNC_TRIAL_HEALTHY], "failed",
                             (json_int_t)counts[MESHSYNC_TRIAL_FAILED], name, more);
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

/* Shows a device that failed, or that gave a reason for waiting. */
static void rollout_print_problem(struct cli_context *ctx, const json_t *device)
{
    const char *name = json_string_value(json_object_get(device, "name"));
    const char *why = json_string_value(json_object_get(device, "why"));
    const char *state = json_string_value(json_object_get(device, "state"));
    if (strcmp(state, "failed") == 0 || (strcmp(state, "waiting") == 0 && why[0] != '\0')) {
        io_printf(&ctx->io, "  %.8s%s", json_string_value(json_object_get(device, "device")),
                  name[0] != '\0' ? " " : "");
        print_bytes(ctx, meshsync_bytes_of(name));
        io_printf(&ctx->io, " %s%s", state, why[0] != '\0' ? ": " : "");
        print_bytes(ctx, meshsync_bytes_of(why));
        io_text(&ctx->io, "\n");
    }
}

static void rollout_print(struct cli_context *ctx, const meshsync_rollout_info *info,
                          const json_t *devices)
{
    const uint64_t *counts = info->counts;
    if (info->tag[0] != '\0') {
        print_bytes(ctx, meshsync_bytes_of(info->tag));
        if (info->percent > 0) {
            io_printf(&ctx->io, " at %g%%", info->percent);
        }
        io_printf(&ctx->io,
                  ": %" PRIu64 " healthy, %" PRIu64 " failed, %" PRIu64 " started, %" PRIu64
                  " waiting\n",
                  counts[MESHSYNC_TRIAL_HEALTHY], counts[MESHSYNC_TRIAL_FAILED],
                  counts[MESHSYNC_TRIAL_STARTED], counts[MESHSYNC_TRIAL_WAITING]);
    }
    for (size_t i = 0; i < json_array_size(devices); i++) {
        rollout_print_problem(ctx, json_array_get(devices, i));
    }
    io_printf(&ctx->io, "%s; this device uses ",
              info->state == MESHSYNC_ROLLOUT_NONE ? "no roll-out"
              : info->state == MESHSYNC_ROLLOUT_INVALID
                  ? "the plan is malformed or its author may not tag, so start a new roll-out"
                  : meshsync_rollout_state_name(info->state));
    print_bytes(ctx, meshsync_bytes_of(info->current));
    io_text(&ctx->io, "\n");
}

static int rollout_show(struct cli_context *ctx, const char *alias)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_rollout_info info = {.size = sizeof info};
    json_t *devices = json_array();
    const meshsync_status status =
        meshsync_rollout_status(ctx->space, alias, rollout_collect, devices, &info, &error);
    int code = CLI_EXIT_DONE;
    if (status != MESHSYNC_OK) {
        code = cli_error(ctx, status, &error);
    } else if (ctx->json) {
        code = rollout_json(ctx, &info, "devices", json_incref(devices));
    } else {
        rollout_print(ctx, &info, devices);
    }
    if (info.state == MESHSYNC_ROLLOUT_ACTIVE && json_array_size(devices) == 0) {
        cli_warn(ctx, "%g%% selects none of the present devices: raise --percent, or add --devices",
                 info.percent);
    }
    json_decref(devices);
    return code == CLI_EXIT_DONE && info.state == MESHSYNC_ROLLOUT_ROLLED_BACK ? CLI_EXIT_NEGATIVE
                                                                               : code;
}

static bool rollout_parse_percent(const char *text, double *percent)
{
    char *end = NULL;
    *percent = strtod(text, &end);
    return end == text + strspn(text, "0123456789.") && (*end == '\0' || strcmp(end, "%") == 0) &&
           *percent > 0;
}

void rollout_warn_of_failure(struct cli_context *ctx, meshsync_space *space, const char *tag,
                             meshsync_rollout_warning *warning)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    if (meshsync_rollout_check(space, tag, warning, &error) != MESHSYNC_OK) {
        cli_warn(ctx, "cannot tell whether the version has failed in a roll-out: %s",
                 error.message);
    } else if (warning->text[0] != '\0') {
        cli_warn(ctx, "%s", warning->text);
    }
}

static int rollout_set(struct cli_context *ctx, const char *alias, const char *tag)
{
    const char *percent = cli_text(&ctx->args, CLI_OPT_PERCENT);
    const char *failures = cli_text(&ctx->args, CLI_OPT_MAX_FAILURES);
    const char *devices[CLI_GIVEN_MAX];
    meshsync_rollout_plan plan = {.size = sizeof plan, .tag = tag, .devices = devices};
    meshsync_error error = {.status = MESHSYNC_OK};
    if (percent != NULL && !rollout_parse_percent(percent, &plan.percent)) {
        return cli_usage(
            ctx, "--percent takes a number from 0.01 to 100; to stop a roll-out, use --abort");
    }
    if (failures != NULL &&
        (!parse_u64(failures, UINT32_MAX, &plan.max_failures) || plan.max_failures == 0)) {
        return cli_usage(ctx, "--max-failures takes a number of devices, at least 1");
    }
    for (int i = 0; cli_text_at(&ctx->args, CLI_OPT_DEVICES, i) != NULL; i++) {
        devices[plan.devices_count++] = cli_text_at(&ctx->args, CLI_OPT_DEVICES, i);
    }
    const meshsync_status status = meshsync_rollout_set(ctx->space, alias, &plan, &error);
    if (status == MESHSYNC_OK) {
        meshsync_rollout_warning warning = {.size = sizeof warning};
        rollout_warn_of_failure(ctx, ctx->space, tag, &warning);
    }
    return status == MESHSYNC_OK ? rollout_show(ctx, alias) : cli_error(ctx, status, &error);
}

static int rollout_trial(struct cli_context *ctx, const char *alias)
{
    const bool begins = cli_given(&ctx->args, CLI_OPT_BEGIN);
    const meshsync_trial_state result =
        cli_given(&ctx->args, CLI_OPT_FAILED) ? MESHSYNC_TRIAL_FAILED : MESHSYNC_TRIAL_HEALTHY;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_rollout_info info = {.size = sizeof info};
    const char *worker = cli_text(&ctx->args, CLI_OPT_WORKER);
    const meshsync_trial_step step = {.size = sizeof step,
                                      .worker = worker != NULL ? worker : "",
                                      .why = cli_text(&ctx->args, CLI_OPT_WHY),
                                      .state = begins ? MESHSYNC_TRIAL_STARTED : result};
    const meshsync_status status = meshsync_rollout_step(ctx->space, alias, &step, &info, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    /* Other unrecorded reports are normal: devices on the stable tag run the same script. */
    if (result == MESHSYNC_TRIAL_FAILED && info.recorded == 0 &&
        strcmp(info.current, info.stable) != 0) {
        return cli_fail(
            ctx, MESHSYNC_E_STATE,
            "the failure was not recorded, so this device still gets the new tag: run --begin "
            "first");
    }
    if (ctx->json) {
        return rollout_json(ctx, &info, "recorded", json_boolean(info.recorded));
    }
    if (!begins) {
        io_printf(&ctx->io, "%s; this device uses ",
                  info.recorded != 0
                      ? "recorded"
                      : "not recorded, because no trial is in progress or the node is read-only");
    }
    print_bytes(ctx, meshsync_bytes_of(info.current));
    io_text(&ctx->io, "\n");
    return CLI_EXIT_DONE;
}

int cmd_rollout(struct cli_context *ctx, int argc, char **argv)
{
    const struct cli_args *args = &ctx->args;
    meshsync_space *space = NULL;
    if (rollout_actions(args) > 1) {
        return cli_usage(
            ctx,
            "conflicting options: give only one of TAG, --abort, --begin, --healthy and --failed");
    }
    if (argc < 3 && (cli_given(args, CLI_OPT_PERCENT) || cli_given(args, CLI_OPT_DEVICES) ||
                     cli_given(args, CLI_OPT_MAX_FAILURES))) {
        return cli_usage(ctx, "--percent, --devices and --max-failures need the TAG to roll out");
    }
    if (cli_given(args, CLI_OPT_WHY) && !cli_given(args, CLI_OPT_HEALTHY) &&
        !cli_given(args, CLI_OPT_FAILED)) {
        return cli_usage(ctx, "--why needs --healthy or --failed");
    }
    if (cli_given(args, CLI_OPT_WORKER) &&
        (argc > 2 || cli_given(args, CLI_OPT_ABORT) || rollout_actions(args) == 0)) {
        return cli_usage(ctx, "--worker needs --begin, --healthy or --failed");
    }
    const int code = find_space(ctx, argv[0], &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (cli_given(args, CLI_OPT_ABORT)) {
        meshsync_error error = {.status = MESHSYNC_OK};
        const meshsync_status status = meshsync_rollout_abort(space, argv[1], &error);
        return status == MESHSYNC_OK ? rollout_show(ctx, argv[1]) : cli_error(ctx, status, &error);
    }
    if (argc > 2) {
        return rollout_set(ctx, argv[1], argv[2]);
    }
    return cmd_rollout_reads(ctx) ? rollout_show(ctx, argv[1]) : rollout_trial(ctx, argv[1]);
}
