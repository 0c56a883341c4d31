/* SPDX-License-Identifier: Apache-2.0 */
/* The 'task' commands, which create, show and take part in federated tasks. */
#include "ml/federated.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include <meshsync/federated.h>

#include "commit.h"
#include "files/progress.h"
#include "import_export/named.h"
#include "input.h"
#include "lookup.h"
#include "ml/npy.h"
#include "print.h"
#include "reader/json_text.h"
#include "values/values.h"

enum { TASK_POLL_MS = 50, TASK_TIMEOUT_MS = 30000 };
#define TASK_FILE_BYTES_MAX ((size_t)4 << 30) /* The file is held in memory. */

const char task_create_details[] =
    "FILE, or '-' for standard input, is JSON such as:\n"
    "  {\"name\": \"digits\", \"size\": 650, \"clip\": 10, \"rounds\": 30,\n"
    "   \"contributors\": [\"paris\", \"oslo\", \"rome\"], \"aggregators\": [\"paris\", "
    "\"oslo\"]}\n"
    "Devices are names or ids. Add \"minimum\" and \"wait\" (seconds) to tolerate\n"
    "dropouts, and \"epsilon\" and \"delta\" for differential privacy.\n";
const char task_submit_details[] =
    "FILE, or '-' for standard input, is a .npy file with a vector, or with a matrix\n"
    "whose rows are clipped separately. JSON objects, and CSV rows under a header, are\n"
    "matched by name. A task with noise needs one row per person, and --budget.\n";

struct task_call {
    struct cli_context *ctx;
    meshsync_task *task;
    meshsync_task_progress progress;
    uint64_t started_ms, timeout_ms;
    uint32_t round; /* 0 for the current one. */
    uint64_t weight;
    meshsync_error error;
};

static int task_check(struct task_call *call, meshsync_status status)
{
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(call->ctx, status, &call->error);
}

static int task_refresh(struct task_call *call)
{
    call->progress.size = sizeof call->progress;
    return task_check(call, meshsync_task_status(call->task, &call->progress, &call->error));
}

/* Runs `work` on the task that the first two arguments name. `round` may be NULL. */
static int task_run(struct cli_context *ctx, char **argv, const char *round,
                    int (*work)(struct task_call *))
{
    struct task_call call = {.ctx = ctx, .started_ms = monotonic_ms()};
    meshsync_space *space = NULL;
    uint64_t number = 0;
    if (round != NULL && (!parse_u64(round, MESHSYNC_TASK_ROUNDS_MAX, &number) || number == 0)) {
        return cli_usage(ctx, "%s'%s' is not a round; rounds are numbered from 1",
                         cli_given(&ctx->args, CLI_OPT_ROUND) ? "--round: " : "", round);
    }
    call.round = (uint32_t)number;
    int code = read_timeout(ctx, TASK_TIMEOUT_MS, &call.timeout_ms);
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &space) : code;
    if (code == CLI_EXIT_DONE) {
        code = task_check(&call, meshsync_task_open(space, argv[1],
                                                    cli_text(&ctx->args, CLI_OPT_PRIVACY_BUDGET),
                                                    &call.task, &call.error));
    }
    code = code == CLI_EXIT_DONE ? task_refresh(&call) : code;
    code = code == CLI_EXIT_DONE ? work(&call) : code;
    meshsync_task_close(call.task);
    return code;
}

/* Waits briefly for other devices, or reports why the wait is over. */
static int task_pause(struct task_call *call)
{
    struct cli_context *ctx = call->ctx;
    const struct timespec pause = {.tv_nsec = TASK_POLL_MS * 1000000L};
    if (monotonic_ms() - call->started_ms >= call->timeout_ms &&
        (cli_given(&ctx->args, CLI_OPT_TIMEOUT) || !progress_is_moving(ctx))) {
        return cli_fail(ctx, MESHSYNC_E_TIMEOUT,
                        "timed out in %s; try again, or increase --timeout",
                        call->progress.summary);
    }
    if (!ctx->running && !ctx->beside) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "%s, but no node is running; start one with 'meshnode run'%s",
                        call->progress.summary,
                        cli_accepts(ctx->command, CLI_OPT_ONCE) ? ", or use --once" : "");
    }
    io_flush(&ctx->io);
    (void)nanosleep(&pause, NULL);
    return io_alive(&ctx->io) ? task_refresh(call) : cli_error(ctx, MESHSYNC_E_CANCELLED, NULL);
}

static json_t *task_json(const meshsync_task_progress *progress)
{
    static const char *const phases[] = {"starting", "open", "closed", "finished"};
    return json_pack("{sisssisbsfss}", "round", (int)progress->round, "phase",
                     phases[progress->phase], "inputs", (int)progress->inputs, "submitted",
                     progress->submitted, "noise", progress->noise, "summary", progress->summary);
}

static void task_print_devices(struct cli_context *ctx, const json_t *list, const char *role)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        uint8_t device[MESHSYNC_NODE_ID_BYTES];
        const char *id = json_string_value(json_array_get(list, i));
        const meshsync_access_question question = {
            .size = sizeof question, .device = device, .action = MESHSYNC_ACTION_READ};
        meshsync_access access = {.size = sizeof access};
        const bool named =
            meshsync_hex_parse(id, device, sizeof device, NULL) == MESHSYNC_OK &&
            meshsync_access_explain(ctx->space, &question, &access, NULL) == MESHSYNC_OK &&
            access.name[0] != '\0';
        io_printf(&ctx->io, "%-12s %s%s%s\n", role, id, named ? " " : "", access.name);
    }
}

static void task_print_definition(const struct task_call *call, const json_t *definition)
{
    static const char *const keys[] = {"size", "clip",    "rounds", "minimum",
                                       "wait", "epsilon", "delta"};
    struct io *io = &call->ctx->io;
    for (size_t i = 0; i < sizeof keys / sizeof keys[0]; i++) {
        const json_t *value = json_object_get(definition, keys[i]);
        if (value != NULL) {
            io_printf(io, "%-12s %.15g\n", keys[i], json_number_value(value));
        }
    }
    const json_t *fields = json_object_get(json_object_get(definition, "layout"), "fields");
    if (fields != NULL) {
        io_printf(io, "fields       %zu (--json lists them)\n", json_array_size(fields));
    }
    if (call->progress.noise > 0) {
        io_printf(io, "noise        %.4g (standard deviation in each value of a sum)\n",
                  call->progress.noise);
    } else {
        io_text(io, "noise        none: the sums are exact, and not differentially private\n");
    }
    task_print_devices(call->ctx, json_object_get(definition, "aggregators"), "aggregator");
    task_print_devices(call->ctx, json_object_get(definition, "contributors"), "contributor");
}

static int task_print(struct task_call *call, const char *id, bool whole)
{
    struct cli_context *ctx = call->ctx;
    json_t *definition = json_loads(meshsync_task_definition(call->task), 0, NULL);
    const char *name = json_string_value(json_object_get(definition, "name"));
    bool done = definition != NULL;
    if (done && ctx->json) {
        done = json_line(ctx, json_pack("{sssosO}", "id", id, "status", task_json(&call->progress),
                                        "definition", definition));
    } else if (done && whole) {
        io_printf(&ctx->io, "%s\nname         %s\n", call->progress.summary, name);
        task_print_definition(call, definition);
    } else if (done) {
        io_printf(&ctx->io, "%s  %s  %s\n", id, name, call->progress.summary);
    }
    json_decref(definition);
    return done ? CLI_EXIT_DONE : no_memory(ctx);
}

static int task_show(struct task_call *call)
{
    return task_print(call, call->ctx->args.argv[1], true);
}

int cmd_task(struct cli_context *ctx, int argc, char **argv)
{
    if (argc == 2) {
        return task_run(ctx, argv, NULL, task_show);
    }
    char id[MESHSYNC_TASK_ID_TEXT_BYTES] = "";
    meshsync_space *space = NULL;
    int code = find_space(ctx, argv[0], &space);
    while (code == CLI_EXIT_DONE) {
        struct task_call call = {.ctx = ctx};
        meshsync_status status = meshsync_task_next(space, id, &call.error);
        if (status != MESHSYNC_OK) {
            return status == MESHSYNC_E_END ? CLI_EXIT_DONE : task_check(&call, status);
        }
        status = meshsync_task_open(space, id, NULL, &call.task, &call.error);
        if (status == MESHSYNC_E_INVALID) {
            cli_warn(ctx, "task %s is malformed: %s", id, call.error.message);
            continue;
        }
        code = status == MESHSYNC_OK ? task_refresh(&call) : task_check(&call, status);
        code = code == CLI_EXIT_DONE ? task_print(&call, id, false) : code;
        meshsync_task_close(call.task);
    }
    return code;
}

int cmd_task_create(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    struct task_call call = {.ctx = ctx};
    char id[MESHSYNC_TASK_ID_TEXT_BYTES];
    meshsync_space *space = NULL;
    char *text = NULL;
    size_t len = 0;
    int code = find_space(ctx, argv[0], &space);
    code = code == CLI_EXIT_DONE ? read_text(ctx, MESHSYNC_TASK_JSON_BYTES_MAX, &text, &len) : code;
    if (code == CLI_EXIT_DONE) {
        code = strlen(text) == len
                   ? task_check(&call, meshsync_task_create(space, text, id, &call.error))
                   : cli_usage(ctx, "'%s' contains a zero byte; it must be JSON text", argv[1]);
    }
    free(text);
    if (code == CLI_EXIT_DONE && !ctx->json) {
        io_printf(&ctx->io, "%s\n", id);
        return code;
    }
    return code == CLI_EXIT_DONE ? print_result(ctx, "id", id, "") : code;
}

static int task_aggregate(struct task_call *call)
{
    struct cli_context *ctx = call->ctx;
    char shown[sizeof call->progress.summary] = "";
    int32_t finished = 0;
    int code = CLI_EXIT_DONE;
    call->timeout_ms = cli_given(&ctx->args, CLI_OPT_TIMEOUT) ? call->timeout_ms : UINT64_MAX;
    while (code == CLI_EXIT_DONE) {
        code = task_check(call, meshsync_task_aggregate(call->task, &finished, &call->error));
        code = code == CLI_EXIT_DONE ? task_refresh(call) : code;
        if (code == CLI_EXIT_DONE && strcmp(shown, call->progress.summary) != 0) {
            memcpy(shown, call->progress.summary, sizeof shown);
            if (ctx->json) {
                code = json_line(ctx, task_json(&call->progress)) ? code : no_memory(ctx);
            } else {
                io_printf(&ctx->io, "%s\n", shown);
            }
        }
        if (code != CLI_EXIT_DONE || finished != 0 || cli_given(&ctx->args, CLI_OPT_ONCE)) {
            break;
        }
        code = task_pause(call);
    }
    return code;
}

int cmd_task_aggregate(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    if (cli_given(&ctx->args, CLI_OPT_ONCE) && cli_given(&ctx->args, CLI_OPT_TIMEOUT)) {
        cli_warn(ctx, "--timeout has no effect with --once");
    }
    return task_run(ctx, argv, NULL, task_aggregate);
}

static void task_warn(const struct task_call *call)
{
    const char *warning = meshsync_task_warning(call->task);
    if (warning != NULL) {
        cli_warn(call->ctx, "%s", warning);
    }
}

static bool task_take(void *user, const char *layout, const double *row)
{
    struct task_call *call = user;
    return meshsync_task_set_layout(call->task, layout, &call->error) == MESHSYNC_OK &&
           meshsync_task_add(call->task, row, row != NULL ? call->progress.parameters : 0,
                             call->weight, &call->error) == MESHSYNC_OK;
}

static int task_add_text(struct task_call *call, meshsync_bytes file)
{
    struct named_reader reader = {
        .take = task_take, .user = call, .size = call->progress.parameters};
    if (task_take(call, NULL, NULL) && named_read(&reader, file)) {
        return CLI_EXIT_DONE;
    }
    return reader.problem[0] == '\0' ? task_check(call, call->error.status)
                                     : cli_fail(call->ctx, MESHSYNC_E_INVALID, "'%s' %s",
                                                call->ctx->args.argv[2], reader.problem);
}

static int task_add_file(struct task_call *call, meshsync_bytes file, uint64_t weight)
{
    struct npy npy;
    call->weight = weight;
    if (file.len == 0 || file.data[0] != 0x93) {
        return task_add_text(call, file);
    }
    const char *name = call->ctx->args.argv[2];
    const char *problem = npy_parse(file, &npy);
    if (problem != NULL) {
        return cli_fail(call->ctx, MESHSYNC_E_INVALID, "'%s' %s", name, problem);
    }
    if (npy.columns != call->progress.parameters) {
        return cli_fail(
            call->ctx, MESHSYNC_E_INVALID,
            "'%s' has %zu row%s of %zu value%s, but each row must have the task's size, %u", name,
            npy.rows, plural_s(npy.rows), npy.columns, plural_s(npy.columns),
            call->progress.parameters);
    }
    double *row = malloc(npy.columns * sizeof *row);
    if (row == NULL) {
        return no_memory(call->ctx);
    }
    meshsync_status status = meshsync_task_add(call->task, NULL, 0, weight, &call->error);
    for (size_t i = 0; i < npy.rows && status == MESHSYNC_OK; i++) {
        npy_get_row(&npy, i, row);
        status = meshsync_task_add(call->task, row, npy.columns, weight, &call->error);
    }
    free(row);
    return task_check(call, status);
}

static int task_submit(struct task_call *call)
{
    struct cli_context *ctx = call->ctx;
    const meshsync_task_progress *progress = &call->progress;
    const char *text = cli_text(&ctx->args, CLI_OPT_WEIGHT);
    const uint32_t round = call->round != 0 ? call->round : progress->round;
    meshsync_task_receipt receipt = {.size = sizeof receipt};
    uint64_t weight = 1;
    uint8_t *file = NULL;
    size_t len = 0;
    if (text != NULL && (!parse_u64(text, UINT64_MAX, &weight) || weight == 0)) {
        return cli_usage(ctx, "--weight: '%s' is not a whole number of 1 or more", text);
    }
    if (progress->noise > 0 && !cli_given(&ctx->args, CLI_OPT_PRIVACY_BUDGET)) {
        return cli_fail(
            ctx, MESHSYNC_E_REFUSED,
            "the task adds noise, so name the budget that pays for this input with --budget");
    }
    if (meshsync_task_check_budget(call->task, &call->error) == MESHSYNC_E_REFUSED) {
        cli_warn(ctx, "%s", call->error.message); /* The submission reports other failures. */
    }
    int code = read_input(ctx, TASK_FILE_BYTES_MAX, &file, &len);
    code = code == CLI_EXIT_DONE ? task_add_file(call, (meshsync_bytes){file, len}, weight) : code;
    free(file);
    call->started_ms = monotonic_ms();
    while (code == CLI_EXIT_DONE && progress->contributes != 0 && round <= progress->rounds &&
           (progress->round < round ||
            (progress->round == round && progress->phase == MESHSYNC_TASK_STARTING))) {
        code = task_pause(call);
    }
    code = code == CLI_EXIT_DONE
               ? task_check(call, meshsync_task_submit(call->task, round, &receipt, &call->error))
               : code;
    task_warn(call);
    if (code == CLI_EXIT_DONE && ctx->json) {
        return json_line(ctx, json_pack("{sisIsI}", "round", (int)round, "rows",
                                        (json_int_t)receipt.rows, "clipped",
                                        (json_int_t)receipt.clipped))
                   ? code
                   : no_memory(ctx);
    }
    if (code == CLI_EXIT_DONE) {
        io_printf(&ctx->io, "round %u: submitted %" PRIu64 " row%s, %" PRIu64 " clipped\n", round,
                  receipt.rows, plural_s(receipt.rows), receipt.clipped);
    }
    return code;
}

int cmd_task_submit(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return task_run(ctx, argv, cli_text(&ctx->args, CLI_OPT_ROUND), task_submit);
}

static void task_print_csv(struct io *io, json_t *named, const double *mean)
{
    char number[REAL_TEXT_BYTES];
    const char *before = "\"";
    for (void *at = json_object_iter(named); at != NULL; at = json_object_iter_next(named, at)) {
        io_text(io, before);
        for (const char *name = json_object_iter_key(at); *name != '\0'; name++) {
            io_out(io, *name == '"' ? "\"\"" : name, *name == '"' ? 2 : 1);
        }
        before = "\",\"";
    }
    io_text(io, "\"\n");
    for (size_t i = 0; i < json_object_size(named); i++) {
        io_printf(io, "%s%s", i > 0 ? "," : "", real_text(mean[i], number));
    }
    io_text(io, "\n");
}

static int task_print_named(const struct task_call *call, const json_t *layout, json_t *named,
                            const double *mean)
{
    struct cli_context *ctx = call->ctx;
    const char *form = json_string_value(json_object_get(layout, "form"));
    if (form != NULL && strcmp(form, "csv") == 0 && !ctx->io.out_is_tty &&
        json_object_size(named) == call->progress.parameters) {
        task_print_csv(&ctx->io, named, mean);
        return CLI_EXIT_DONE;
    }
    return json_line(ctx, json_incref(named)) ? CLI_EXIT_DONE : no_memory(ctx);
}

static int task_print_result(const struct task_call *call, const meshsync_task_outcome *outcome,
                             const double *mean, const json_t *layout, json_t *named)
{
    struct cli_context *ctx = call->ctx;
    const size_t count = call->progress.parameters;
    if (ctx->json) {
        json_t *values = json_array();
        for (size_t i = 0; i < count; i++) {
            if (json_array_append_new(values, json_real(mean[i])) != 0) {
                json_decref(values);
                return no_memory(ctx);
            }
        }
        return json_line(ctx, json_pack("{sisisbsfsosO*}", "round", (int)call->round, "inputs",
                                        (int)outcome->inputs, "included", outcome->included,
                                        "count", outcome->count, "mean", values, "named", named))
                   ? CLI_EXIT_DONE
                   : no_memory(ctx);
    }
    if (named != NULL && !json_is_true(json_object_get(layout, "positional"))) {
        return task_print_named(call, layout, named, mean);
    }
    if (!ctx->io.out_is_tty) {
        npy_write(&ctx->io, mean, count);
        return CLI_EXIT_DONE;
    }
    io_printf(&ctx->io, "round %u: %u inputs, count %.10g, mean", call->round, outcome->inputs,
              outcome->count);
    for (size_t i = 0; i < count && i < 10; i++) {
        io_printf(&ctx->io, " %.6g", mean[i]);
    }
    io_text(&ctx->io, count > 10 ? " ... (redirect the output to get a .npy file)\n" : "\n");
    return CLI_EXIT_DONE;
}

static int task_result(struct task_call *call)
{
    meshsync_task_outcome outcome = {.size = sizeof outcome};
    double *mean = calloc(call->progress.parameters, sizeof *mean);
    if (mean == NULL) {
        return no_memory(call->ctx);
    }
    meshsync_status status = MESHSYNC_E_BUSY;
    int code = CLI_EXIT_DONE;
    while (code == CLI_EXIT_DONE && status == MESHSYNC_E_BUSY) {
        status = meshsync_task_result(call->task, call->round, mean, call->progress.parameters,
                                      &outcome, &call->error);
        code = status == MESHSYNC_E_BUSY ? task_pause(call) : task_check(call, status);
    }
    if (code == CLI_EXIT_DONE) {
        const char *text = meshsync_task_result_layout(call->task);
        json_t *layout = text != NULL ? json_loads(text, 0, NULL) : NULL;
        json_t *named = layout != NULL ? named_values(layout, mean) : NULL;
        task_warn(call);
        code = text == NULL || named != NULL
                   ? task_print_result(call, &outcome, mean, layout, named)
                   : no_memory(call->ctx);
        json_decref(named);
        json_decref(layout);
    }
    free(mean);
    return code;
}

int cmd_task_result(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return task_run(ctx, argv, argv[2], task_result);
}
