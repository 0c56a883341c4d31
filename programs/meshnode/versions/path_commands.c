/* SPDX-License-Identifier: Apache-2.0 */
/* Translates the commands for pushed paths into calls of the library. */
#include <fcntl.h>
#include <meshsync/interrupt.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "commit.h"
#include "daemon/node_options.h"
#include "durations.h"
#include "fs/fs.h"
#include "secret/unlock.h"
#include "versions/path_call.h"
#include "versions/versions.h"
#include "workcopy/report.h"

static const struct {
    enum cli_option option;
    meshsync_workcopy_flag flag;
} path_flags[] = {{CLI_OPT_FORCE, MESHSYNC_WORKCOPY_FORCE},
                  {CLI_OPT_DETACH, MESHSYNC_WORKCOPY_DETACH},
                  {CLI_OPT_COPY_LINKS, MESHSYNC_WORKCOPY_COPY_LINKS},
                  {CLI_OPT_MERGE, MESHSYNC_WORKCOPY_MERGE},
                  {CLI_OPT_ALLOW_ERASED, MESHSYNC_WORKCOPY_ALLOW_ERASED},
                  {CLI_OPT_NO_FILES, MESHSYNC_WORKCOPY_NO_FILES},
                  {CLI_OPT_FETCH, MESHSYNC_WORKCOPY_FETCH},
                  {CLI_OPT_DRY_RUN, MESHSYNC_WORKCOPY_DRY_RUN},
                  {CLI_OPT_OFFLINE, MESHSYNC_WORKCOPY_OFFLINE},
                  {CLI_OPT_APPROVE, MESHSYNC_WORKCOPY_APPROVE},
                  {CLI_OPT_LINES, MESHSYNC_WORKCOPY_LINES},
                  {CLI_OPT_REPLACE_UNPULLED, MESHSYNC_WORKCOPY_REPLACE_UNPULLED}};

static atomic_int path_signal;

static void path_on_signal(int number)
{
    atomic_store(&path_signal, number);
}

int32_t path_is_signalled(void *user)
{
    (void)user;
    return atomic_load(&path_signal) != 0;
}

/* The first signal lets the library remove its temporary files. A second one ends the process. */
static void path_handle_signals(void (*handler)(int))
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    const struct sigaction action = {.sa_handler = handler,
                                     .sa_flags = (int)(SA_RESETHAND | SA_RESTART)};
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        struct sigaction before;
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler != SIG_IGN) {
            (void)sigaction(numbers[i], &action, NULL);
        }
    }
    /* A request to a storage reports no progress, and may wait for minutes. */
    meshsync_set_interrupt(handler == path_on_signal ? path_is_signalled : NULL, NULL);
}

static int32_t path_progress(void *user, const meshsync_workcopy_progress *now)
{
    static const char *const phases[] = {"working", "connecting", "reading",   "recording",
                                         "sending", "fetching",   "installing"};
    struct path_call *call = user;
    meshsync_content_progress shown = {
        .done_bytes = now->done_bytes, .total_bytes = now->total_bytes, .reason = ""};
    const char *phase = phases[now->phase < sizeof phases / sizeof phases[0] ? now->phase : 0];
    char digits[32];
    if (now->phase != call->phase) { /* Each phase has its own rate. */
        call->phase = now->phase;
        call->progress.begin_ms = monotonic_ms();
    }
    (void)snprintf(call->action, sizeof call->action, "%s file %s%s", phase,
                   group_digits(now->done_files, digits),
                   now->done_bytes > 0 || now->total_bytes > 0 ? "," : "");
    call->progress.action = now->done_files > 0 && !call->ctx->json ? call->action : phase;
    progress_estimate(&call->progress, &shown);
    return !progress_report(&call->progress, &shown) || atomic_load(&path_signal) != 0;
}

static void path_log(void *user, int32_t level, const char *component, const char *message)
{
    struct path_call *call = user;
    if (strcmp(component, MSY_WC_LOG_COMPONENT) != 0) {
        call->log(call->ctx, level, component, message);
    } else if (!call->ctx->json) {
        progress_clear(&call->progress);
        path_report_note_now(call->ctx, message);
    }
}

static const char *path_expand(const char *path, struct home_buffer *buffer)
{
    return path != NULL ? home_path(path, buffer) : NULL;
}

int path_begin(struct path_call *call, struct cli_context *ctx, const char *path)
{
    static struct home_buffer addresses[CLI_GIVEN_MAX];
    const struct cli_args *args = &ctx->args;
    meshsync_workcopy_options *options = &call->options;
    *call =
        (struct path_call){.ctx = ctx,
                           .options = {.size = sizeof call->options,
                                       .node_options = &call->node_options,
                                       .directory = cli_given(args, CLI_OPT_DIR) ? ctx->dir : NULL,
                                       .peers = call->peers,
                                       .only = call->only,
                                       .at = cli_text(args, CLI_OPT_AT),
                                       .tag = cli_text(args, CLI_OPT_TAG),
                                       .message = cli_text(args, CLI_OPT_MESSAGE),
                                       .progress = path_progress,
                                       .user = call}};
    if (options->at != NULL && cli_given(args, CLI_OPT_FETCH)) {
        return cli_usage(ctx, "give either --at or --fetch");
    }
    options->at = options->at != NULL ? options->at : cli_text(args, CLI_OPT_FETCH);
    call->path = path_expand(path, &call->expanded);
    options->to = path_expand(cli_text(args, CLI_OPT_TO_STORAGE), &call->to);
    options->storage = path_expand(cli_text(args, CLI_OPT_STORAGE), &call->storage);
    for (int i = 0; i < args->given_count; i++) {
        if (args->given[i].option == CLI_OPT_ONLY) {
            call->only[options->only_count++] = args->given[i].text;
        } else if (args->given[i].option == CLI_OPT_PEER) {
            call->peers[options->peers_count++] = home_address(args->given[i].text, &addresses[i]);
        }
    }
    for (size_t i = 0; i < sizeof path_flags / sizeof path_flags[0]; i++) {
        options->flags |= cli_given(args, path_flags[i].option) ? path_flags[i].flag : 0;
    }
    cli_node_options(ctx, &call->node_options);
    call->node_options.path = NULL;
    call->log = call->node_options.log;
    call->node_options.log = path_log;
    call->node_options.log_user = call;
    int code = node_options_read(ctx, &call->node_options);
    code =
        code == CLI_EXIT_DONE ? read_timeout(ctx, PROGRESS_STALL_MS, &options->timeout_ms) : code;
    options->timeout_ms += options->timeout_ms == 0; /* The library takes 0 for its default. */
    path_handle_signals(path_on_signal);
    return code == CLI_EXIT_DONE ? progress_begin(&call->progress, ctx, "") : code;
}

/* A CI job may have a terminal too, whose output is its log. */
static bool path_has_person(const struct cli_context *ctx)
{
    return !ctx->json && ctx->io.out_is_tty && ctx->io.err_is_tty &&
           tcgetpgrp(STDIN_FILENO) == getpgrp() && getenv("CI") == NULL;
}

/* Deletes the file only once the terminal has accepted the key. Otherwise 'doctor' names it. */
static void path_show_recovery_key(struct cli_context *ctx, const char *file)
{
    char key[MESHSYNC_RECOVERY_KEY_BYTES];
    size_t len = 0;
    const int fd = open(file, O_RDONLY | O_CLOEXEC);
    io_err(&ctx->io, "\nrecovery key, shown only now:\n\n    ");
    io_flush(&ctx->io);
    if (fd >= 0 && msy_fs_read(fd, key, sizeof key, &len) == 0 && len == sizeof key &&
        msy_fs_write(STDERR_FILENO, msy_bytes(key, len)) == 0 && unlink(file) == 0) {
        io_err(&ctx->io, "\nKeep it off this machine, for example in your team's password manager. "
                         "It restores\naccess if this machine is lost, and gives full control to "
                         "anyone who has it.\n");
    } else {
        cli_warn(ctx, "the recovery key stays in %s; move that file off this machine", file);
    }
    explicit_bzero(key, sizeof key);
    msy_fs_close(fd);
}

static void path_audit(struct cli_context *ctx, enum path_report_kind kind,
                       const meshsync_workcopy_report *report)
{
    const char *dir = ctx->dir;
    for (; report != NULL; report = report->next) {
        if ((ctx->command->flags & CLI_WRITES) != 0 && report->directory[0] != '\0' &&
            (report->created != 0 ||
             (report->error.status == MESHSYNC_OK && kind != PATH_REPORT_PUSH)) &&
            !cli_given(&ctx->args, CLI_OPT_DRY_RUN)) {
            ctx->dir = report->directory;
            cli_audit_change(ctx, report->space);
        }
    }
    ctx->dir = dir;
}

int path_end(struct path_call *call, enum path_report_kind kind, meshsync_status status)
{
    struct cli_context *ctx = call->ctx;
    const meshsync_workcopy_report *report = call->report;
    const char *key_file = status == MESHSYNC_OK && report != NULL && path_has_person(ctx)
                               ? msy_wc_report_recovery_file(report)
                               : NULL;
    int code = CLI_EXIT_DONE;
    progress_clear(&call->progress);
    path_handle_signals(SIG_DFL);
    if (key_file != NULL) {
        call->report->notes_count--; /* The key replaces the note about its file. */
    }
    const bool is_incomplete = /* The version is pushed, and only others are at fault. */
        kind == PATH_REPORT_PUSH && status == MESHSYNC_E_STATE && report != NULL &&
        report->next == NULL &&
        meshsync_error_reason(&call->error) == MESHSYNC_REASON_SYNC_INCOMPLETE;
    if (is_incomplete && !ctx->json) {
        (void)path_report_print(ctx, kind, report);
        code = cli_error(ctx, status, &call->error);
        report = NULL;
    } else if (status != MESHSYNC_OK && (report == NULL || report->next == NULL)) {
        code = path_report_fail(ctx, &call->error, report);
        report = NULL;
    }
    for (; report != NULL; report = report->next) {
        const int own = report->error.status == MESHSYNC_OK
                            ? path_report_print(ctx, kind, report)
                            : path_report_fail(ctx, &report->error, report);
        code = code == CLI_EXIT_DONE ? own : code;
    }
    if (status != MESHSYNC_OK && code == CLI_EXIT_DONE) {
        code = path_report_fail(ctx, &call->error, NULL);
    }
    io_flush(&ctx->io);
    if (key_file != NULL) {
        path_show_recovery_key(ctx, key_file);
    }
    path_audit(ctx, kind, call->report);
    meshsync_workcopy_report_free(call->report);
    if (atomic_load(&path_signal) != 0) { /* A shell ends its loop only if the signal ends us. */
        (void)raise(atomic_load(&path_signal));
    }
    return code;
}

typedef meshsync_status (*path_function)(const char *path, const meshsync_workcopy_options *options,
                                         meshsync_workcopy_report **report, meshsync_error *error);

static int path_run(struct cli_context *ctx, const char *path, path_function function,
                    enum path_report_kind kind)
{
    struct path_call call;
    const int code = path_begin(&call, ctx, path);
    return code != CLI_EXIT_DONE
               ? code
               : path_end(&call, kind,
                          function(call.path, &call.options, &call.report, &call.error));
}

/* Without a path, the library takes all pins. A failure does not stop the other paths. */
static int path_run_each(struct cli_context *ctx, int argc, char **argv, path_function function,
                         enum path_report_kind kind)
{
    int code = argc == 0 ? path_run(ctx, NULL, function, kind) : CLI_EXIT_DONE;
    for (int i = 0; i < argc; i++) {
        versions_choose_node(ctx, argv[i]);
        const int own = path_run(ctx, argv[i], function, kind);
        code = code == CLI_EXIT_DONE ? own : code;
    }
    return code;
}

int cmd_project_create(struct cli_context *ctx, int argc, char **argv)
{
    return path_run(ctx, argc > 0 ? argv[0] : NULL, meshsync_workcopy_project_create,
                    PATH_REPORT_PROJECT);
}

int cmd_push(struct cli_context *ctx, int argc, char **argv)
{
    return path_run_each(ctx, argc, argv, meshsync_workcopy_push, PATH_REPORT_PUSH);
}

int cmd_pull(struct cli_context *ctx, int argc, char **argv)
{
    return path_run_each(ctx, argc, argv, meshsync_workcopy_pull, PATH_REPORT_PULL);
}

int cmd_log(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    return path_run(ctx, argv[0], meshsync_workcopy_log, PATH_REPORT_LOG);
}

int cmd_path_status(struct cli_context *ctx, int argc, char **argv)
{
    return path_run_each(ctx, argc, argv, meshsync_workcopy_status, PATH_REPORT_STATUS);
}

int cmd_path_diff(struct cli_context *ctx, int argc, char **argv)
{
    struct path_call call;
    if ((argc > 1 && argv[1][0] == '\0') || (argc > 2 && argv[2][0] == '\0')) {
        return cli_usage(ctx, "a version is empty; give an id, a tag, a Git revision or 'main'");
    }
    int code = path_begin(&call, ctx, argv[0]);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status =
        meshsync_workcopy_diff(call.path, argc > 1 ? argv[1] : NULL, argc > 2 ? argv[2] : NULL,
                               &call.options, &call.report, &call.error);
    const bool differs = status == MESHSYNC_OK && call.report->files_count > 0;
    code = path_end(&call, PATH_REPORT_DIFF, status);
    /* As for a space, 1 always means that the versions differ. */
    return code == CLI_EXIT_NEGATIVE          ? CLI_EXIT_USAGE
           : code == CLI_EXIT_DONE && differs ? CLI_EXIT_NEGATIVE
                                              : code;
}

int versions_clone(struct cli_context *ctx, const char *ticket, const char *path)
{
    struct path_call call;
    const int code = path_begin(&call, ctx, path);
    return code != CLI_EXIT_DONE
               ? code
               : path_end(&call, PATH_REPORT_PULL,
                          meshsync_workcopy_clone(ticket, call.path, &call.options, &call.report,
                                                  &call.error));
}

/* ---- Pruning ---- */

static int prune_ask(struct path_call *call)
{
    struct cli_context *ctx = call->ctx;
    const size_t count = call->report->versions_count;
    char answer[16];
    progress_clear(&call->progress);
    if (ctx->json || !ctx->io.err_is_tty || isatty(STDIN_FILENO) != 1) {
        return cli_fail(ctx, MESHSYNC_E_REFUSED,
                        "this would delete %zu version%s for everybody, so older pins would stop "
                        "working; list them with --dry-run, and confirm with --yes",
                        count, plural_s(count));
    }
    path_report_versions(ctx, IO_ERR, call->report);
    path_handle_signals(SIG_DFL);
    io_errf(&ctx->io, "Delete %zu version%s for everybody, so that older pins stop working? [y/N] ",
            count, plural_s(count));
    const bool agrees = fgets(answer, sizeof answer, stdin) != NULL &&
                        (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0);
    path_handle_signals(path_on_signal);
    return agrees ? CLI_EXIT_DONE : cli_fail(ctx, MESHSYNC_E_REFUSED, "nothing was pruned");
}

/* True if each version of `now` is among the `agreed` ones, which may be NULL. */
static bool prune_is_agreed(const meshsync_workcopy_report *now,
                            const meshsync_workcopy_report *agreed)
{
    size_t found = 0;
    for (size_t i = 0; agreed != NULL && i < agreed->versions_count && found < now->versions_count;
         i++) {
        found += strcmp(agreed->versions[i]->id, now->versions[found]->id) == 0;
    }
    return found == now->versions_count;
}

/* Asks again if pushes have made more versions old while the question was open. */
static int prune_confirm(struct path_call *call, uint64_t keep)
{
    meshsync_workcopy_options dry = call->options;
    meshsync_workcopy_report *agreed = NULL;
    int code = CLI_EXIT_DONE;
    dry.flags |= MESHSYNC_WORKCOPY_DRY_RUN;
    for (bool is_agreed = false; !is_agreed && code == CLI_EXIT_DONE;) {
        const meshsync_status status =
            meshsync_workcopy_prune(call->path, keep, &dry, &call->report, &call->error);
        if (status != MESHSYNC_OK) {
            code = path_end(call, PATH_REPORT_PRUNE, status);
            break;
        }
        is_agreed = prune_is_agreed(call->report, agreed);
        code = is_agreed ? CLI_EXIT_DONE : prune_ask(call);
        meshsync_workcopy_report_free(agreed);
        agreed = call->report;
    }
    meshsync_workcopy_report_free(agreed);
    call->report = NULL;
    return code;
}

int cmd_prune(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    const char *text = cli_text(&ctx->args, CLI_OPT_KEEP_COUNT);
    struct path_call call;
    uint64_t keep = 0;
    if (text == NULL || !parse_u64(text, UINT32_MAX, &keep)) {
        return cli_usage(ctx, "give the number of recent versions to keep, as in --keep 10");
    }
    int code = path_begin(&call, ctx, argv[0]);
    if (code == CLI_EXIT_DONE && cli_given(&ctx->args, CLI_OPT_GRACE)) {
        code = read_seconds(ctx, "--grace", cli_text(&ctx->args, CLI_OPT_GRACE),
                            &call.options.grace_ms);
        call.options.grace_ms += call.options.grace_ms == 0;
    }
    if (code == CLI_EXIT_DONE && !cli_given(&ctx->args, CLI_OPT_YES) &&
        !cli_given(&ctx->args, CLI_OPT_DRY_RUN)) {
        code = prune_confirm(&call, keep);
    }
    return code != CLI_EXIT_DONE ? code
                                 : path_end(&call, PATH_REPORT_PRUNE,
                                            meshsync_workcopy_prune(call.path, keep, &call.options,
                                                                    &call.report, &call.error));
}
