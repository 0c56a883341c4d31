/* SPDX-License-Identifier: Apache-2.0 */
/* Issues the tickets and keys of a pushed path. */
#include "share/pushed.h"

#include <ctype.h>
#include <meshsync/storage.h>
#include <meshsync/write_key.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "commands/pasted_ticket.h"
#include "commands/space_storage.h"
#include "commit.h"
#include "home_paths.h"
#include "print.h"
#include "secret/unlock.h"
#include "values/values.h"

struct pushed {
    struct sharing sharing; /* First, so that a callback can cast it. */
    const uint8_t *space;
    const char *name; /* For messages. */
};

int pushed_refuse(struct cli_context *ctx, cli_options options, const char *reason)
{
    for (; *options != CLI_OPT_COUNT; options++) {
        if (cli_given(&ctx->args, *options)) {
            return cli_usage(ctx, "--%s %s", cli_option_name(*options), reason);
        }
    }
    return CLI_EXIT_DONE;
}

static int pushed_prepare(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    const char *name = ((struct pushed *)sharing)->name;
    meshsync_space_info info = {.size = sizeof info};
    ctx->space = sharing_space(ctx->node, ((struct pushed *)sharing)->space);
    if (ctx->space == NULL) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND, VERSIONS_NOT_ON_NODE, ctx->dir, name);
    }
    const meshsync_status status = meshsync_space_get_info(ctx->space, &info, &sharing->error);
    if (status == MESHSYNC_OK && (info.rights & MESHSYNC_ACTION_INVITE) == 0) {
        return cli_fail(ctx, MESHSYNC_E_REFUSED,
                        "this device may not give others access to '%s'; ask the person who first "
                        "pushed it",
                        name);
    }
    if (sharing->has_storage) {
        sharing->retries = 0; /* The outage of a storage is no sign that the node has stopped. */
    }
    return sharing_check(sharing, status);
}

static int32_t pushed_on_upload(void *user, const meshsync_content_progress *now)
{
    struct sharing *sharing = user;
    meshsync_content_progress shown = *now;
    shown.reason = "";
    sharing->progress.action = "uploading";
    return !progress_report(&sharing->progress, &shown);
}

int pushed_tell_storage(struct sharing *sharing)
{
    const meshsync_content_options options = {
        .size = sizeof options, .progress = pushed_on_upload, .user = sharing};
    const meshsync_status status =
        sharing->has_storage ? meshsync_storage_sync(sharing->ctx->space, &options, &sharing->error)
                             : MESHSYNC_OK;
    progress_clear(&sharing->progress);
    return space_storage_has_sent(status, &sharing->error)
               ? CLI_EXIT_DONE
               : cli_error(sharing->ctx, status, &sharing->error);
}

static int pushed_revoke_key(struct sharing *sharing)
{
    const char *name = cli_text(&sharing->ctx->args, CLI_OPT_REVOKE_KEY);
    int code = sharing_check(sharing,
                             meshsync_read_key_revoke(sharing->ctx->space, name, &sharing->error));
    if (code == CLI_EXIT_DONE) {
        code = print_result(sharing->ctx, "revoked", name, "revoked the key");
    }
    io_flush(&sharing->ctx->io);
    if (code == CLI_EXIT_DONE && sharing->has_storage && !sharing->ctx->json) {
        io_errf(&sharing->ctx->io, "The key can still decrypt the versions pushed so far. Also "
                                   "withdraw the jobs' access to the storage.\n");
    }
    return code;
}

static int pushed_create_key(struct sharing *sharing, const char *name)
{
    struct cli_context *ctx = sharing->ctx;
    char key[MESHSYNC_READ_KEY_BYTES_MAX];
    const bool writes = cli_given(&ctx->args, CLI_OPT_WRITE_KEY);
    int code = sharing_check(
        sharing, writes ? meshsync_write_key_create(ctx->space, name, key, &sharing->error)
                        : meshsync_read_key_create(ctx->space, name, key, &sharing->error));
    code = code == CLI_EXIT_DONE ? share_begin_serving(sharing, NULL) : code;
    progress_clear(&sharing->progress);
    if (code == CLI_EXIT_DONE && ctx->json) {
        code = json_line(ctx, json_pack("{s:s}", "key", key)) ? code : no_memory(ctx);
    } else if (code == CLI_EXIT_DONE) {
        io_printf(&ctx->io, "%s\n", key);
    }
    explicit_bzero(key, sizeof key);
    if (code == CLI_EXIT_DONE && !io_deliver(&ctx->io)) {
        return cli_fail(ctx, MESHSYNC_E_IO, "the key could not be printed; repeat the command");
    }
    if (code == CLI_EXIT_DONE && !ctx->json) {
        io_errf(&ctx->io,
                "With this secret in MESHNODE_KEY, any number of jobs can run 'meshnode pull'%s, "
                "until you repeat this command with --revoke-key %s.\n",
                writes ? " and 'meshnode push'" : "", name);
        share_print_server(sharing);
    }
    return code;
}

static int pushed_work(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    const char *relay = cli_text(&ctx->args, CLI_OPT_RELAY_TICKET);
    const char *name =
        cli_text(&ctx->args,
                 cli_given(&ctx->args, CLI_OPT_WRITE_KEY) ? CLI_OPT_WRITE_KEY : CLI_OPT_READ_KEY);
    const int code = relay != NULL
                         ? sharing_check(sharing, space_relay_add_pasted(ctx->space, relay, NULL,
                                                                         &sharing->error))
                         : CLI_EXIT_DONE;
    return code != CLI_EXIT_DONE ? code
           : name != NULL        ? pushed_create_key(sharing, name)
                                 : share_invite(sharing);
}

/* Colleagues have the pin at the same place in their repository, so suggest the path from here. */
static void pushed_suggest_path(const char *path, char out[NAME_MAX + 1])
{
    char *here = path_resolve(".");
    const size_t len = here != NULL ? strlen(here) : 0;
    const char *rest = len > 0 && strncmp(path, here, len) == 0 && path[len] == '/'
                           ? path + len + 1
                           : path_file_name(path);
    bool is_plain = true;
    bool can_quote = strlen(rest) + 2 <= NAME_MAX;
    free(here);
    for (const char *at = rest; *at != '\0'; at++) {
        is_plain = is_plain && (isalnum((uint8_t)*at) || strchr("/-_.", *at) != NULL);
        can_quote = can_quote && *at != '\'' && *at != '\\' && !iscntrl((uint8_t)*at);
    }
    if (can_quote) {
        (void)snprintf(out, NAME_MAX + 1, is_plain ? "%s" : "'%s'", rest);
    } else {
        sharing_file_name(path, out);
    }
}

int pushed_share(struct cli_context *ctx, const struct msy_wc_lookup *found)
{
    if (found->collection[0] != '\0') {
        return cli_fail(ctx, MESHSYNC_E_REFUSED,
                        "'%s' belongs to a project, whose tickets and keys open all its paths; to "
                        "share them all, omit the path in the project's checkout",
                        ctx->args.argv[0]);
    }
    const bool revokes = cli_given(&ctx->args, CLI_OPT_REVOKE_KEY);
    const bool has_storage = versions_have_storage(ctx, found);
    bool serves = !has_storage;
    for (int i = 0; i < ctx->args.given_count; i++) {
        serves |=
            cli_options_have(CLI_OPTIONS(CLI_OPT_LISTEN, CLI_OPT_ADVERTISE, CLI_OPT_LAN,
                                         CLI_OPT_MAP_PORTS, CLI_OPT_HTTP, CLI_OPT_RELAY_TICKET),
                             ctx->args.given[i].option);
    }
    struct pushed pushed = {.sharing = {.prepare = pushed_prepare,
                                        .work = revokes ? pushed_revoke_key : pushed_work,
                                        .stays = serves && !revokes,
                                        .has_storage = has_storage,
                                        .is_pushed = true,
                                        .is_project = found->is_project,
                                        .ctx = ctx,
                                        .fd = -1},
                            .space = found->space,
                            .name = found->is_project ? VERSIONS_PROJECT : ctx->args.argv[0]};
    memcpy(pushed.sharing.path, found->path, sizeof found->path);
    if (!found->is_project) {
        memcpy(pushed.sharing.manifest.collection, MSY_WC_FILES, sizeof MSY_WC_FILES);
        pushed_suggest_path(found->path, pushed.sharing.manifest.name);
    }
    const int code =
        pushed_refuse(ctx, CLI_OPTIONS(CLI_OPT_KEY, CLI_OPT_WORK_DIR, CLI_OPT_COPY_LINKS),
                      "does not apply, because this path is shared as it was pushed; omit it");
    return code == CLI_EXIT_DONE ? sharing_host(&pushed.sharing) : code;
}

int pushed_clone(struct cli_context *ctx, const char *ticket, const char *path)
{
    int code =
        pushed_refuse(ctx,
                      CLI_OPTIONS(CLI_OPT_FOLLOW, CLI_OPT_LINKS, CLI_OPT_WORK_DIR, CLI_OPT_LISTEN,
                                  CLI_OPT_ADVERTISE, CLI_OPT_LAN, CLI_OPT_MAP_PORTS),
                      "applies only to a live copy, but this clone gets one version; omit it");
    versions_choose_node(ctx, path);
    code = code == CLI_EXIT_DONE ? unlock_check(ctx) : code;
    return code == CLI_EXIT_DONE ? versions_clone(ctx, ticket, path) : code;
}
