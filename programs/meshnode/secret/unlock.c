/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the source of a secret, and keeps the secret for as long as the command needs it. */
#include "secret/unlock.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "audit/audit.h"
#include "commands.h"
#include "daemon/daemon.h"
#include "home_paths.h"
#include "ml/rules.h"
#include "secret/source.h"
#include "sharer/watch.h"

/* Only the main thread uses this. */
static struct {
    struct secret *current;
    struct secret *next;    /* The secret that is about to replace `current`. */
    struct secret *derived; /* The unlock key of `current`. */
    bool had_secret;        /* True if the library has asked for an existing secret. */
    meshsync_error failure; /* Set once a source has failed. */
} held;

static const char *const unlock_costs[] = {"default", "low", "minimal"};

const char *unlock_cost_name(int32_t cost)
{
    return cost >= 0 && cost <= MESHSYNC_COST_MINIMAL ? unlock_costs[cost] : "custom";
}

int32_t unlock_cost_by_name(const char *name)
{
    int32_t cost = MESHSYNC_COST_MINIMAL;
    while (cost >= 0 && strcmp(name, unlock_costs[cost]) != 0) {
        cost--;
    }
    return cost;
}

bool unlock_is_source(enum cli_option option)
{
    return option == CLI_OPT_SECRET_FILE || option == CLI_OPT_SECRET_COMMAND;
}

/* Returns the path of the systemd credential, or NULL if there is none. */
static const char *unlock_credential(void)
{
    static char path[PATH_MAX];
    const char *dir = getenv("CREDENTIALS_DIRECTORY");
    return dir != NULL && dir[0] != '\0' &&
                   snprintf(path, sizeof path, "%s/meshsync.secret", dir) < (int)sizeof path &&
                   access(path, F_OK) == 0
               ? path
               : NULL;
}

static struct secret *unlock_read(const struct cli_context *ctx, bool is_new, bool replaces)
{
    const char *file =
        cli_text(&ctx->args, replaces ? CLI_OPT_NEW_SECRET_FILE : CLI_OPT_SECRET_FILE);
    const char *command =
        cli_text(&ctx->args, replaces ? CLI_OPT_NEW_SECRET_COMMAND : CLI_OPT_SECRET_COMMAND);
    const char *prefix = replaces ? "new-" : "";
    meshsync_error error = {.status = MESHSYNC_OK};
    struct home_buffer expanded;
    file = file != NULL || replaces ? file : unlock_credential();
    /* A core dump would put decrypted data on the disk. */
    (void)setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
    struct secret *secret = command != NULL ? secret_from_command(command, &error)
                            : file != NULL  ? secret_from_file(home_path(file, &expanded), &error)
                                            : secret_from_terminal(ctx->dir, is_new, &error);
    if (secret == NULL && error.status == MESHSYNC_E_NOT_FOUND) {
        (void)daemon_fail(&held.failure, MESHSYNC_E_SECRET,
                          "%s; pass --%ssecret-file or --%ssecret-command, %sor use a terminal",
                          is_new ? "a new secret is needed" : "this node is locked", prefix, prefix,
                          replaces ? "" : "load the systemd credential meshsync.secret, ");
    } else if (secret == NULL) {
        held.failure = error;
    }
    return secret;
}

static meshsync_status unlock_supply(void *user, int32_t purpose, uint8_t *bytes, size_t *len,
                                     meshsync_error *error)
{
    const struct cli_context *ctx = user;
    const bool is_new = purpose == MESHSYNC_SECRET_NEW;
    const bool replaces =
        is_new && (held.next != NULL || cli_given(&ctx->args, CLI_OPT_NEW_SECRET_FILE) ||
                   cli_given(&ctx->args, CLI_OPT_NEW_SECRET_COMMAND) ||
                   (held.had_secret && ctx->command->handler == cmd_key_protect));
    struct secret **secret = replaces                          ? &held.next
                             : !is_new && held.derived != NULL ? &held.derived
                                                               : &held.current;
    held.had_secret = held.had_secret || !is_new;
    if (*secret == NULL && held.failure.status == MESHSYNC_OK) {
        *secret = unlock_read(ctx, is_new, replaces);
    }
    if (*secret == NULL) {
        return error != NULL ? daemon_fail(error, MESHSYNC_E_SECRET, "%s", held.failure.message)
                             : MESHSYNC_E_SECRET;
    }
    *len = (*secret)->len;
    memcpy(bytes, (*secret)->bytes, *len);
    return MESHSYNC_OK;
}

static bool unlock_creates(const struct cli_context *ctx)
{
    return (ctx->command->flags & CLI_CREATES) != 0 || ctx->command->handler == cmd_run;
}

/* Only 'run' has options for the store's limit. Other commands must still be able to compact a
 * store that has outgrown the default. */
static void unlock_fit_store(meshsync_options *options)
{
    char path[PATH_MAX];
    struct stat data;
    if (snprintf(path, sizeof path, "%s/data.mdb", options->path) < (int)sizeof path &&
        stat(path, &data) == 0 && (uint64_t)data.st_size > options->store_map_bytes) {
        options->store_map_bytes = 2 * (uint64_t)data.st_size;
    }
}

static const char *unlock_variable(const char *name, const char *other)
{
    const char *value = getenv(name);
    return value != NULL ? value : getenv(other);
}

/* A command prints no log, but only the log says that the key was open to other users, that
 * the clock is too far behind for a time to live, that a storage lacks files, or that a dropped
 * column got values. */
static void unlock_log(void *user, int32_t level, const char *component, const char *message)
{
    if (level == MESHSYNC_LOG_WARN &&
        (strcmp(component, "identity") == 0 || strcmp(component, "ttl") == 0 ||
         strcmp(component, "packs") == 0 || strcmp(component, "columns") == 0)) {
        cli_warn(user, "%s", message);
    }
}

void cli_node_options(struct cli_context *ctx, meshsync_options *options)
{
    const char *cost = cli_text(&ctx->args, CLI_OPT_COST);
    meshsync_key_info info = {.size = sizeof info};
    meshsync_options_init(options, sizeof *options);
    options->path = ctx->dir;
    options->fallback_proxy = unlock_variable("https_proxy", "HTTPS_PROXY");
    options->no_proxy = unlock_variable("no_proxy", "NO_PROXY");
    if (!cli_accepts(ctx->command, CLI_OPT_STORE_BYTES_MAX)) {
        unlock_fit_store(options);
    }
    options->log = unlock_log;
    options->log_user = ctx;
    options->secret = unlock_supply;
    options->secret_user = ctx;
    options->encrypt = unlock_creates(ctx) && cli_given(&ctx->args, CLI_OPT_ENCRYPT);
    if (cost != NULL) {
        options->cost = (uint64_t)unlock_cost_by_name(cost);
    } else if (cli_accepts(ctx->command, CLI_OPT_COST) &&
               meshsync_key_inspect(ctx->dir, &info, NULL) == MESHSYNC_OK &&
               info.cost == MESHSYNC_COST_LOW) {
        /* A device stays small. "minimal" is not inherited: the next secret may be a passphrase. */
        options->cost = MESHSYNC_COST_LOW;
    }
}

static void unlock_replace(struct secret **secret, struct secret *next)
{
    secret_free(*secret);
    *secret = next;
}

meshsync_status cli_node_open(const meshsync_options *options, meshsync_node **node,
                              meshsync_error *error)
{
    meshsync_status status = meshsync_node_open(options, node, error);
    if (status == MESHSYNC_OK && (status = meshsync_rules_enable(*node, error)) != MESHSYNC_OK) {
        (void)meshsync_node_close(*node);
        *node = NULL;
    }
    if (status == MESHSYNC_OK) { /* Only a node that stays should confirm its shares. */
        msy_sharer_set_host(*node, NULL);
    }
    if (status == MESHSYNC_OK && held.current != NULL && held.derived == NULL &&
        (held.derived = secret_new()) != NULL) {
        held.derived->len = MESHSYNC_UNLOCK_KEY_BYTES;
        if (meshsync_node_unlock_key(*node, held.derived->bytes, NULL) != MESHSYNC_OK) {
            unlock_replace(&held.derived, NULL);
        }
    }
    return status;
}

void unlock_changed(void)
{
    unlock_replace(&held.derived, NULL);
    if (held.next != NULL) {
        unlock_replace(&held.current, held.next);
        held.next = NULL;
    }
}

void unlock_forget(void)
{
    unlock_changed();
    unlock_replace(&held.current, NULL);
    (void)daemon_fail(&held.failure, MESHSYNC_E_SECRET,
                      "the secret is needed; stop the node first");
}

static bool unlock_is_input(const char *path)
{
    return path != NULL && (strcmp(path, "-") == 0 || strcmp(path, "/dev/stdin") == 0 ||
                            strcmp(path, "/dev/fd/0") == 0 || strcmp(path, "/proc/self/fd/0") == 0);
}

int unlock_check_input(struct cli_context *ctx)
{
    const cli_handler handler = ctx->command->handler;
    const bool reads = (ctx->command->flags & CLI_STDIN) != 0 || handler == cmd_restore ||
                       handler == cmd_bundle_apply || handler == cmd_access_recover;
    bool shares = handler == cmd_txn || unlock_is_input(cli_text(&ctx->args, CLI_OPT_SINCE)) ||
                  unlock_is_input(cli_text(&ctx->args, CLI_OPT_NEW_SECRET_FILE)) ||
                  (reads && unlock_is_input(cli_text(&ctx->args, CLI_OPT_FILE)));
    for (int i = 0; reads && i < ctx->args.argc; i++) {
        shares = shares || unlock_is_input(ctx->args.argv[i]);
    }
    if (shares && unlock_is_input(cli_text(&ctx->args, CLI_OPT_SECRET_FILE))) {
        return cli_usage(ctx, "standard input cannot carry both the secret and other input; use "
                              "another file, or --secret-command");
    }
    return CLI_EXIT_DONE;
}

int unlock_check(struct cli_context *ctx)
{
    const struct cli_args *args = &ctx->args;
    const cli_handler handler = ctx->command->handler;
    const bool encrypt = unlock_creates(ctx) && cli_given(args, CLI_OPT_ENCRYPT);
    const char *source = cli_given(args, CLI_OPT_SECRET_FILE)      ? "--secret-file"
                         : cli_given(args, CLI_OPT_SECRET_COMMAND) ? "--secret-command"
                         : handler == cmd_run && unlock_credential() != NULL
                             ? "the credential meshsync.secret"
                             : NULL;
    meshsync_key_info info = {.size = sizeof info};
    if (source == NULL && !encrypt) {
        return CLI_EXIT_DONE;
    }
    const meshsync_status status = meshsync_key_inspect(ctx->dir, &info, NULL);
    if (status == MESHSYNC_E_NOT_FOUND && unlock_creates(ctx) && !encrypt &&
        !cli_given(args, CLI_OPT_NO_CREATE)) {
        return cli_usage(ctx,
                         "there is no node in '%s' for %s to unlock; to create one, add --encrypt",
                         ctx->dir, source);
    }
    if (status != MESHSYNC_OK || info.is_converting != 0 || cli_given(args, CLI_OPT_CONVERT)) {
        return CLI_EXIT_DONE; /* Opening the node reports any problem. */
    }
    if (encrypt && info.is_encrypted == 0) {
        return cli_fail(ctx, MESHSYNC_E_STATE,
                        "the node in '%s' is not encrypted; convert it with 'meshnode encrypt'%s",
                        ctx->dir, handler == cmd_run ? ", or add --convert (convert = yes)" : "");
    }
    const bool sets = handler == cmd_encrypt ||
                      (handler == cmd_key_protect && !cli_given(args, CLI_OPT_NEW_SECRET_FILE) &&
                       !cli_given(args, CLI_OPT_NEW_SECRET_COMMAND));
    if (info.is_protected == 0 && !sets) {
        cli_warn(ctx, "%s has no effect: this node has no secret, and is not encrypted", source);
    }
    return CLI_EXIT_DONE;
}

int unlock_prepare_run(struct cli_context *ctx)
{
    const char *old = cli_text(&ctx->args, CLI_OPT_OLD_SECRET_FILE);
    meshsync_key_info info = {.size = sizeof info};
    struct home_buffer expanded;
    const int code = unlock_check(ctx);
    const bool locked =
        meshsync_key_inspect(ctx->dir, &info, NULL) == MESHSYNC_OK && info.is_protected != 0;
    if (code != CLI_EXIT_DONE || !(locked || cli_given(&ctx->args, CLI_OPT_ENCRYPT))) {
        return code;
    }
    if (old != NULL && access(home_path(old, &expanded), F_OK) != 0 && errno == ENOENT) {
        cli_warn(ctx, "the old secret file '%s' does not exist, so the secret is not changed", old);
        old = NULL;
    }
    held.current = unlock_read(ctx, !locked || old != NULL, false);
    if (held.current != NULL && locked && old != NULL) {
        held.next = held.current;
        held.current = secret_from_file(home_path(old, &expanded), &held.failure);
    }
    return held.current != NULL
               ? code
               : cli_fail(ctx, MESHSYNC_E_SECRET, "%s%s",
                          held.next != NULL ? "--old-secret-file: " : "", held.failure.message);
}

static void unlock_record(const char *command, const char *detail)
{
    daemon_log(MESHSYNC_LOG_WARN, "node", "%s", detail);
    audit_record(&(struct audit_access){.kind = AUDIT_ADMIN, .command = command, .detail = detail});
}

meshsync_status unlock_migrate(struct cli_context *ctx, meshsync_error *error)
{
    meshsync_key_info info = {.size = sizeof info};
    meshsync_status status = MESHSYNC_OK;
    meshsync_options options;
    cli_node_options(ctx, &options);
    options.encrypt = 0;
    if (held.next != NULL) {
        status = meshsync_key_protect(&options, error);
        unlock_changed();
        if (status == MESHSYNC_OK) {
            unlock_record("key protect", "the secret was changed at the start");
        }
        /* An earlier start may have changed it. If not, opening the node fails. */
        status = status == MESHSYNC_E_SECRET ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_OK && cli_given(&ctx->args, CLI_OPT_CONVERT) &&
        meshsync_key_inspect(ctx->dir, &info, NULL) == MESHSYNC_OK &&
        (info.is_encrypted == 0 || info.is_converting != 0)) {
        daemon_log(MESHSYNC_LOG_WARN, "node", "encrypting the node before it starts");
        status = meshsync_encrypt(&options, error);
        if (status == MESHSYNC_OK) {
            unlock_record("encrypt", "the node was encrypted at the start");
        }
    }
    return status;
}
