/* SPDX-License-Identifier: Apache-2.0 */
/* Decides where a command runs. Some commands need no node. The others are sent to the running node
 * through its control socket. Without one, they run as a client of the program that owns the
 * folder, or open the store directly. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archive/backup_place.h"
#include "audit/audit.h"
#include "bucket/bucket.h"
#include "commands.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "connect/letters_erase.h"
#include "daemon/control.h"
#include "home_paths.h"
#include "init_rollback.h"
#include "ml/branch.h"
#include "ml/federated.h"
#include "ml/profile.h"
#include "ml/rollout.h"
#include "ml/rules.h"
#include "ml/text.h"
#include "node/git_ignore.h"
#include "scratch_node.h"
#include "secret/unlock.h"
#include "streams.h"
#include "tier/setup.h"
#include "versions/versions.h"
#include "workcopy/session.h"

enum {
    DISPATCH_SLICE_MS = 250,               /* Time to wait for the writer lock in each attempt. */
    DISPATCH_SNAPSHOT_MS_MAX = 3600 * 1000 /* Maximum age of a snapshot. It can be long, because
                                              this process serves no other client. */
};

void cli_find_owner(struct cli_context *ctx)
{
    meshsync_node *node = ctx->node;
    meshsync_options options;
    cli_node_options(ctx, &options);
    options.mode = MESHSYNC_MODE_READ;
    ctx->owner = (meshsync_owner_info){.size = sizeof ctx->owner};
    meshsync_key_info key = {.size = sizeof key};
    if (node == NULL && meshsync_key_inspect(ctx->dir, &key, NULL) == MESHSYNC_OK &&
        key.is_encrypted != 0 && key.owner_pid == 0) {
        ctx->beside = false; /* No secret is needed to learn that. */
        return;
    }
    ctx->beside = (node != NULL || cli_node_open(&options, &node, NULL) == MESHSYNC_OK) &&
                  meshsync_node_owner(node, &ctx->owner, NULL) == MESHSYNC_OK;
    if (node != ctx->node) {
        (void)meshsync_node_close(node); /* Nothing was written. */
    }
}

const char *cli_owner_name(const struct cli_context *ctx, char out[64])
{
    if (ctx->owner.program[0] == '\0') {
        (void)snprintf(out, 64, "another process");
    } else {
        (void)snprintf(out, 64, "process %d (%s)", (int)ctx->owner.pid, ctx->owner.program);
    }
    return out;
}

int cli_run(struct cli_context *ctx)
{
    char owner[64];
    if (((ctx->command->flags & CLI_RUNNING) != 0 || ctx->command->handler == cmd_sync) &&
        ctx->beside && !ctx->running) {
        return cli_fail(
            ctx, MESHSYNC_E_UNREACHABLE, "%s owns '%s' %s", cli_owner_name(ctx, owner), ctx->dir,
            ctx->owner.shared ? "with its network off; start the network there, or end that process"
                              : "but does not answer commands; ask that program, or end it and "
                                "use 'meshnode run'");
    }
    if ((ctx->command->flags & CLI_RUNNING) != 0 && !ctx->running) {
        return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "no node is running in '%s'; start one with 'meshnode run'", ctx->dir);
    }
    int code = cli_execute(ctx);
    io_flush(&ctx->io);
    return code;
}

static bool dispatch_has_file(const struct cli_context *ctx, const char *name)
{
    char *path = NULL;
    if (asprintf(&path, "%s/%s", ctx->dir, name) < 0) {
        return false;
    }
    bool has = access(path, F_OK) == 0;
    free(path);
    return has;
}

static bool dispatch_reads(const struct cli_context *ctx)
{
    if (cold_tier_is_needed(ctx)) {
        return false; /* Only the owner has the tier. */
    }
    if (ctx->command->handler == cmd_bundle_create) { /* Folders first commit their changes. */
        meshsync_key_info key = {.size = sizeof key};
        if (cli_given(&ctx->args, CLI_OPT_ENCRYPT) &&
            meshsync_key_inspect(ctx->dir, &key, NULL) == MESHSYNC_OK &&
            key.is_protected != key.is_encrypted) {
            return false; /* A reader would not unlock the key that signs the bundle. */
        }
        return cli_given(&ctx->args, CLI_OPT_NO_CONTENT) || !dispatch_has_file(ctx, "folders");
    }
    if (ctx->command->handler == cmd_wait) { /* Only the owner finds out which files are missing. */
        return !cli_given(&ctx->args, CLI_OPT_CONTENT) && !cli_given(&ctx->args, CLI_OPT_RELAY) &&
               !cli_given(&ctx->args, CLI_OPT_STORED);
    }
    return (ctx->command->flags & CLI_WRITES) == 0 || cmd_rules_reads(ctx) ||
           (ctx->command->handler == cmd_space_caught_up &&
            !cli_given(&ctx->args, CLI_OPT_ASSUME)) ||
           cmd_profile_reads(ctx) || cmd_branch_reads(ctx) || cmd_rollout_reads(ctx) ||
           cmd_budget_reads(ctx) || cmd_text_reads(ctx) ||
           (ctx->command->handler == cmd_tag && cmd_tag_reads(&ctx->args)) ||
           (ctx->command->handler == cmd_space_compact && cmd_space_compact_reads(&ctx->args));
}

/* Returns true if the command reports the state of the folder's owner. Other commands that only
 * read do not contact the owner, so they work even while it is stopped. */
static bool dispatch_asks_owner(const struct cli_context *ctx)
{
    const cli_handler handler = ctx->command->handler;
    return (ctx->command->flags & CLI_RUNNING) != 0 || handler == cmd_status || handler == cmd_id ||
           handler == cmd_wait || handler == cmd_relay_status || handler == cmd_storage_status ||
           handler == cmd_content_info || handler == cmd_doctor || handler == cmd_survey ||
           handler == cmd_task_result;
}

/* Opens the node as a client. Returns E_NOT_FOUND if no program shares the folder. */
static meshsync_status dispatch_attach(struct cli_context *ctx, meshsync_error *error)
{
    meshsync_options options;
    cli_node_options(ctx, &options);
    options.mode = MESHSYNC_MODE_CLIENT;
    options.snapshot_ms_max = DISPATCH_SNAPSHOT_MS_MAX;
    meshsync_status status = dispatch_has_file(ctx, "commit.address")
                                 ? cli_node_open(&options, &ctx->node, error)
                                 : MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK) {
        status = meshsync_node_start(ctx->node, error);
    }
    if (status != MESHSYNC_OK) {
        (void)meshsync_node_close(ctx->node); /* Nothing was written. */
        ctx->node = NULL;
        return status;
    }
    cli_find_owner(ctx);
    ctx->running = ctx->owner.started != 0;
    ctx->started_ms = monotonic_ms() - ctx->owner.up_ms;
    return MESHSYNC_OK;
}

meshsync_status cli_try_owner(struct cli_context *ctx, meshsync_error *error)
{
    cli_find_owner(ctx);
    if (!ctx->beside) {
        return MESHSYNC_OK;
    }
    (void)meshsync_node_close(ctx->node); /* Nothing was written. */
    ctx->node = NULL;
    ctx->space = NULL;
    const meshsync_status status = dispatch_attach(ctx, error);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

int cli_reach_owner(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = cli_try_owner(ctx, &error);
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

static meshsync_status dispatch_try_open(struct cli_context *ctx, bool reads, int create,
                                         meshsync_error *error)
{
    const char *content_path = cli_text(&ctx->args, CLI_OPT_CONTENT_PATH);
    struct home_buffer expanded;
    meshsync_options options;
    cli_node_options(ctx, &options);
    options.create = create;
    options.content_path = content_path != NULL ? home_path(content_path, &expanded) : NULL;
    options.mode = reads ? MESHSYNC_MODE_READ : MESHSYNC_MODE_WRITE;
    options.busy_wait_ms = DISPATCH_SLICE_MS;
    options.snapshot_ms_max = DISPATCH_SNAPSHOT_MS_MAX;
    return create != 0 ? creation_open(ctx, &options, error)
                       : cli_node_open(&options, &ctx->node, error);
}

/* Opens the store, and creates it if the command has CLI_CREATES. */
static meshsync_status dispatch_open(struct cli_context *ctx, meshsync_error *error)
{
    const bool reads = dispatch_reads(ctx);
    meshsync_status status = dispatch_try_open(ctx, reads, 0, error);
    if (status == MESHSYNC_E_NOT_FOUND && (ctx->command->flags & CLI_CREATES) != 0) {
        status =
            dispatch_try_open(ctx, reads, cli_given(&ctx->args, CLI_OPT_ANYWAY) ? 2 : 1, error);
    }
    return status;
}

/* Only a running node prints the library's log, which has this warning. Doctor has a finding. */
static void dispatch_warn_of_loss(struct cli_context *ctx)
{
    meshsync_journal_damage damage = {.size = sizeof damage};
    if (ctx->node != NULL && strcmp(ctx->command->name, "doctor") != 0 &&
        meshsync_node_journal_damage(ctx->node, &damage, NULL) == MESHSYNC_OK &&
        damage.lost_count > 0) {
        cli_warn(ctx, "%s; run 'meshnode repair'", damage.message);
    }
}

meshsync_status cli_close_node(struct cli_context *ctx)
{
    const meshsync_status status = meshsync_node_close(ctx->node);
    msy_bucket_close(ctx->bucket);
    ctx->node = NULL;
    ctx->space = NULL;
    ctx->bucket = NULL;
    return status;
}

/* Nobody runs or syncs the node of a pushed path, so its tags and members would be stale. A
 * revocation that skips its sync must not get the device's latest writes this way either. */
static int dispatch_read_storage(struct cli_context *ctx)
{
    const meshsync_content_options options = {
        .size = sizeof options, .flags = MESHSYNC_STORAGE_RECEIVE | MESHSYNC_STORAGE_NO_FILES};
    const char *name = ctx->args.argv[0];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    meshsync_status status = MESHSYNC_OK;
    if ((ctx->command->handler != cmd_tag && ctx->command->handler != cmd_erase &&
         strncmp(ctx->command->name, "access", 6) != 0) ||
        cli_given(&ctx->args, CLI_OPT_OFFLINE) || cli_given(&ctx->args, CLI_OPT_STOLEN) ||
        meshsync_space_find(ctx->node, name, &space, NULL) != MESHSYNC_OK ||
        !versions_are_in(space) || !space_storage_exists(space)) {
        return CLI_EXIT_DONE;
    }
    if (dispatch_reads(ctx) && !ctx->beside) {
        meshsync_error again = {.status = MESHSYNC_OK};
        (void)cli_close_node(ctx); /* Nothing was written. */
        status = dispatch_attach(ctx, &error);
        status = status == MESHSYNC_OK ? status : dispatch_try_open(ctx, false, 0, &error);
        if (status != MESHSYNC_OK && dispatch_open(ctx, &again) != MESHSYNC_OK) {
            return cli_error_open(ctx, again.status, &again);
        }
    }
    status = status == MESHSYNC_OK ? meshsync_space_find(ctx->node, name, &space, &error) : status;
    status = status == MESHSYNC_OK ? meshsync_storage_sync(space, &options, &error) : status;
    if (status != MESHSYNC_OK) {
        cli_warn(ctx, "the storage was not read, so newer versions and devices may exist: %s",
                 error.message);
    }
    return CLI_EXIT_DONE;
}

static int dispatch_on_store(struct cli_context *ctx)
{
    dispatch_warn_of_loss(ctx);
    int code = !ctx->beside && cold_tier_is_needed(ctx) ? cold_tier_attach(ctx) : CLI_EXIT_DONE;
    code = code == CLI_EXIT_DONE ? dispatch_read_storage(ctx) : code;
    code = code == CLI_EXIT_DONE ? cli_run(ctx) : code;
    meshsync_error cause = {.status = MESHSYNC_OK};
    if (code != CLI_EXIT_DONE && cold_tier_is_unready(ctx, &cause) && cause.status != MESHSYNC_OK) {
        cli_warn(ctx, "the cold tier fails: %s", cause.message); /* No status shows it later. */
    }
    audit_direct(ctx, code);
    if (ctx->node != NULL && !dispatch_reads(ctx) && code == CLI_EXIT_DONE) {
        code = letters_erase(ctx); /* A sync or a bundle may have brought an erasure. */
    }
    const meshsync_status status = cli_close_node(ctx);
    return code != CLI_EXIT_DONE || status == MESHSYNC_OK ? code : cli_error(ctx, status, NULL);
}

static int dispatch_open_failed(struct cli_context *ctx, meshsync_status status,
                                const meshsync_error *error)
{
    if (status == MESHSYNC_E_NOT_FOUND && (ctx->command->flags & CLI_CREATES) == 0) {
        return cli_fail(ctx, status,
                        dispatch_has_file(ctx, "identity.key")
                            ? "'%s' has a key but no store, as after 'meshnode repair'; create a "
                              "store with 'meshnode init' or 'meshnode space join'"
                            : "there is no node in '%s'; create one with 'meshnode init', or "
                              "select another directory with -d DIR",
                        ctx->dir);
    }
    if (status == MESHSYNC_E_STORE_CORRUPT && ctx->command->handler == cmd_doctor) {
        return cmd_doctor_unreadable(ctx, error);
    }
    if (status == MESHSYNC_E_STORE_LOCKED && error->system_errno != EREMOTE) {
        char owner[64];
        cli_find_owner(ctx);
        return cli_fail(ctx, status,
                        "another process is writing to '%s' and did not finish within 5 s; try "
                        "again later, or end %s, which does not share the folder",
                        ctx->dir,
                        ctx->owner.pid != 0 ? cli_owner_name(ctx, owner) : "that process");
    }
    return cli_error_open(ctx, status, error);
}

/* A push or pull ends by itself, however long it takes. Returns true if it had to wait. */
static bool dispatch_await_turn(struct cli_context *ctx)
{
    uint64_t slices = 0;
    while (msy_wc_node_is_borrowed(ctx->dir)) {
        if (++slices == CLI_BUSY_MS_MAX / DISPATCH_SLICE_MS) {
            cli_warn(ctx, "waiting for the push or pull that is using '%s'", ctx->dir);
        }
        (void)poll(NULL, 0, DISPATCH_SLICE_MS);
    }
    return slices > 0;
}

int cli_reach_cold_tier(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const uint64_t begin_ms = monotonic_ms();
    meshsync_status status = MESHSYNC_OK;
    (void)cli_close_node(ctx); /* Nothing was written. */
    do {
        (void)dispatch_await_turn(ctx);
        status = dispatch_try_open(ctx, false, 0, &error);
    } while (status == MESHSYNC_E_STORE_LOCKED && monotonic_ms() - begin_ms < CLI_BUSY_MS_MAX);
    return status == MESHSYNC_OK ? cold_tier_attach(ctx)
                                 : dispatch_open_failed(ctx, status, &error);
}

static int dispatch_on_copy(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = dispatch_open(ctx, &error);
    return status == MESHSYNC_OK ? dispatch_on_store(ctx)
                                 : dispatch_open_failed(ctx, status, &error);
}

/* A configuration names programs, so a running node must not get one from a client. */
static int dispatch_with_config(struct cli_context *ctx)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = dispatch_open(ctx, &error);
    return status == MESHSYNC_OK            ? dispatch_on_store(ctx)
           : status == MESHSYNC_E_NOT_FOUND ? cli_run(ctx)
                                            : dispatch_open_failed(ctx, status, &error);
}

/* Sends the command to the running node, or opens the store directly if no node is running. If
 * another process holds the writer lock, retries both, because that process may be a node that is
 * still starting. */
static int dispatch_to_node(struct cli_context *ctx, int in_fd)
{
    if (ctx->command->handler == cmd_doctor && control_is_frozen(ctx->dir)) {
        return cmd_doctor_frozen(ctx);
    }
    for (uint64_t begin_ms = monotonic_ms();;) {
        int fd = control_socket(ctx->dir, false);
        if (fd >= 0) {
            int code = control_run_command(ctx, fd, in_fd);
            (void)close(fd);
            return code;
        }
        /* A permission error means that the socket belongs to another user. The socket may be
         * stale; the writer lock will show whether that user's node is still running. */
        bool foreign = errno == EACCES || errno == EPERM;
        if (foreign && (ctx->command->flags & CLI_RUNNING) != 0) {
            return cli_fail(ctx, MESHSYNC_E_PERMISSION,
                            "cannot connect to the node of another user in '%s': %s; run the "
                            "command as that user or as root",
                            ctx->dir, strerror(errno));
        }
        meshsync_error refusal = {.status = MESHSYNC_OK};
        const meshsync_status attached = !dispatch_reads(ctx) || dispatch_asks_owner(ctx)
                                             ? dispatch_attach(ctx, &refusal)
                                             : MESHSYNC_E_NOT_FOUND;
        if (attached == MESHSYNC_OK) {
            return dispatch_on_store(ctx);
        }
        if (attached == MESHSYNC_E_SECRET) {
            return cli_error(ctx, attached, &refusal);
        }
        if (dispatch_asks_owner(ctx)) {
            cli_find_owner(ctx);
        }
        if ((ctx->command->flags & CLI_RUNNING) != 0) {
            return cli_run(ctx); /* Reports that no node is running, or who owns the folder. */
        }
        /* Only a writer can flush the journal into the data file, which a backup copies. */
        if (ctx->command->handler == cmd_backup && dispatch_has_file(ctx, "data.mdb") &&
            access(ctx->dir, W_OK) != 0 && errno == EROFS) {
            return scratch_node_run(ctx, dispatch_on_copy);
        }
        meshsync_error error = {.status = MESHSYNC_OK};
        meshsync_status status = dispatch_open(ctx, &error);
        if (status == MESHSYNC_OK) {
            return dispatch_on_store(ctx);
        }
        if (status == MESHSYNC_E_STORE_LOCKED && dispatch_await_turn(ctx)) {
            begin_ms = monotonic_ms();
        }
        bool late = monotonic_ms() - begin_ms >= CLI_BUSY_MS_MAX;
        if (status == MESHSYNC_E_STORE_LOCKED && late && error.system_errno == EREMOTE) {
            return dispatch_open_failed(ctx, status, &error);
        }
        if (status == MESHSYNC_E_STORE_LOCKED && foreign && late) {
            return cli_fail(
                ctx, MESHSYNC_E_PERMISSION,
                "another user is running a node in '%s'; run the command as that user or as root",
                ctx->dir);
        }
        if (status == MESHSYNC_E_STORE_LOCKED && late && attached != MESHSYNC_E_NOT_FOUND) {
            return cli_fail(ctx, status, "%s", refusal.message);
        }
        if (status != MESHSYNC_E_STORE_LOCKED || late) {
            return dispatch_open_failed(ctx, status, &error);
        }
    }
}

void cli_audit_change(struct cli_context *ctx, const char *space)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    uint64_t begin_ms = monotonic_ms();
    meshsync_status status = MESHSYNC_OK;
    do {
        begin_ms = msy_wc_node_is_borrowed(ctx->dir) ? monotonic_ms() : begin_ms;
        status = dispatch_attach(ctx, &error);
        status = status == MESHSYNC_OK ? status : dispatch_try_open(ctx, false, 0, &error);
    } while (status == MESHSYNC_E_STORE_LOCKED && monotonic_ms() - begin_ms < CLI_BUSY_MS_MAX);
    if (status != MESHSYNC_OK) {
        cli_warn(ctx, "the change was made, but is not in the audit log: %s", error.message);
        return;
    }
    if (space != NULL && meshsync_space_find(ctx->node, space, &ctx->space, NULL) != MESHSYNC_OK) {
        ctx->space = NULL;
    }
    audit_direct(ctx, CLI_EXIT_DONE);
    (void)cli_close_node(ctx); /* The record is already durable. */
}

/* Runs a command that opens no node here. A change of keys is then added to the audit log. */
static int dispatch_local(struct cli_context *ctx)
{
    const cli_handler handler = ctx->command->handler;
    if (handler == cmd_run || handler == cmd_shrink || handler == cmd_migrate ||
        handler == cmd_encrypt || handler == cmd_key_protect || handler == cmd_key_unprotect ||
        handler == cmd_key_rotate || handler == cmd_key_discard) {
        (void)dispatch_await_turn(ctx);
    }
    const int code = cli_run(ctx);
    if (code == CLI_EXIT_DONE &&
        (handler == cmd_key_protect || handler == cmd_key_unprotect || handler == cmd_encrypt)) {
        cli_audit_change(ctx, NULL);
    }
    return code;
}

/* Runs in the user's process: a running node cannot see the file of 'backup - > FILE'. */
static int dispatch_guard_backup(struct cli_context *ctx, int stream_fd)
{
    meshsync_key_info key = {.size = sizeof key};
    meshsync_error error = {.status = MESHSYNC_OK};
    char file[32];
    (void)snprintf(file, sizeof file, "/proc/self/fd/%d", stream_fd);
    const bool is_encrypted =
        meshsync_key_inspect(ctx->dir, &key, NULL) == MESHSYNC_OK && key.is_encrypted != 0;
    const meshsync_status status =
        is_encrypted ? MESHSYNC_OK : msy_backup_check_place(NULL, file, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    msy_git_hide_secret(file);
    return CLI_EXIT_DONE;
}

int cli_dispatch(struct cli_context *ctx)
{
    const struct io_process *process = ctx->io.self;
    struct files files;
    /* Opening a store also does this, but some commands open none. */
    if (dispatch_has_file(ctx, "identity.key") && dispatch_has_file(ctx, "data.mdb")) {
        msy_git_hide_own(ctx->dir);
    }
    int code = files_open(ctx, &files);
    const bool streams_backup = ctx->command->handler == cmd_backup && process->data_fd >= 0;
    if (code == CLI_EXIT_DONE && streams_backup) {
        code = dispatch_guard_backup(ctx, process->data_fd);
    }
    if (code == CLI_EXIT_DONE) {
        code = (ctx->command->flags & CLI_LOCAL) != 0  ? dispatch_local(ctx)
               : cli_given(&ctx->args, CLI_OPT_CONFIG) ? dispatch_with_config(ctx)
                                                       : dispatch_to_node(ctx, process->in_fd);
    }
    return files_close(ctx, &files, code);
}
