/* SPDX-License-Identifier: Apache-2.0 */
/* The 'share' command, which gives a folder or a table its own space and prints a ticket. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/internal_collections.h"
#include "commands.h"
#include "commands/access.h"
#include "commands/pasted_ticket.h"
#include "durations.h"
#include "files/folder.h"
#include "fs/kernel.h"
#include "fs/tree.h"
#include "home_paths.h"
#include "http/server.h"
#include "import_export/import.h"
#include "secure/ticket_flags.h"
#include "secure/ticket_format.h"
#include "share/marker.h"
#include "share/project.h"
#include "share/pushed.h"
#include "share/serving.h"
#include "share/sharing.h"
#include "share/source.h"
#include "workcopy/new_space.h"

enum {
    SHARE_HEARTBEAT_MS = PROGRESS_STALL_MS / 3, /* Keeps clones waiting during a long scan. */
    SHARE_OMITTED_MAX = 16                      /* Enough to show the user a pattern. */
};

/* ---- The space ---- */

/* True if the path is the new place of a folder. As in release 0.4, a folder that itself gets
 * another name while its node runs needs 'folder add', unless the user works in it. */
static bool share_has_moved(struct sharing *sharing, meshsync_space *space, const char *former)
{
    return marker_read(sharing->path, meshsync_space_id(space), NULL) &&
           !marker_read(former, meshsync_space_id(space), NULL) &&
           (!sharing->ctx->beside || strcmp(basename(former), basename(sharing->path)) == 0 ||
            cli_same_file(".", sharing->path));
}

/* Sets ctx->space to the space that already has the path, if there is one. */
static meshsync_status share_find(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    meshsync_folder_info folder = {.size = sizeof folder};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_space *space = NULL;
    struct file_record record;
    if (sharing->fd >= 0) {
        meshsync_status status = file_record_read(sharing, &record);
        space = sharing_space(ctx->node, record.space);
        status = space != NULL ? meshsync_space_get_info(space, &info, &sharing->error) : status;
        ctx->space = info.left == 0 ? space : NULL;
        return status;
    }
    for (uint32_t s = 0; meshsync_space_at(ctx->node, s, &space) == MESHSYNC_OK; s++) {
        for (uint32_t i = 0; meshsync_folder_at(space, i, &folder, NULL) == MESHSYNC_OK; i++) {
            if (strcmp(folder.directory, sharing->path) == 0 ||
                share_has_moved(sharing, space, folder.directory)) {
                ctx->space = space;
                return MESHSYNC_OK;
            }
        }
    }
    return MESHSYNC_OK;
}

static int share_reuse(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    meshsync_collection_info other = {.size = sizeof other};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_status status = meshsync_space_get_info(ctx->space, &info, &sharing->error);
    status = status == MESHSYNC_OK ? manifest_read(sharing) : status;
    bool alone = status != MESHSYNC_E_NOT_FOUND;
    for (uint32_t i = 0; status == MESHSYNC_OK && alone; i++) {
        status = meshsync_collection_at(ctx->space, i, &other, &sharing->error);
        alone = status != MESHSYNC_OK || strcmp(other.name, sharing->manifest.collection) == 0 ||
                msy_collection_is_reserved(other.name);
    }
    if (!alone) {
        return cli_fail(ctx, MESHSYNC_E_REFUSED,
                        "%s is part of the space '%s', and a ticket would reveal all of that "
                        "space; if you want that, use 'meshnode space invite'",
                        sharing->path, info.name);
    }
    if (status != MESHSYNC_E_END) {
        return sharing_check(sharing, status);
    }
    if (info.left != 0 || (info.rights & MESHSYNC_ACTION_INVITE) == 0) {
        return cli_fail(ctx, MESHSYNC_E_REFUSED,
                        "%s belongs to the space '%s', to which this node cannot invite; to share "
                        "it separately, first run 'meshnode folder remove' on that space",
                        sharing->path, info.name);
    }
    return sharing->fd >= 0 ? CLI_EXIT_DONE
                            : sharing_check(sharing, manifest_write(sharing, false));
}

/* An interrupted share is kept, so that it can resume. */
static int share_undo_on_failure(struct sharing *sharing, int code)
{
    struct cli_context *ctx = sharing->ctx;
    if (code > 0 && sharing->is_new && io_alive(&ctx->io)) {
        if (meshsync_folder_remove(ctx->space, sharing->manifest.collection, NULL) ==
                MESHSYNC_E_IO ||
            meshsync_space_leave(ctx->space, MESHSYNC_LEAVE_DISCARD, NULL) != MESHSYNC_OK) {
            cli_warn(ctx, "the new space could not be removed; see 'meshnode space list'");
        }
        ctx->space = NULL;
    }
    return code;
}

static meshsync_status share_create(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    char *name = sharing->manifest.collection;
    struct file_record record = {.space = {0}};
    const struct msy_wc_new_space wanted = {sharing->path, name, name, NULL};
    sharing_name(sharing->path, false, name);
    meshsync_status status = msy_wc_create_space(ctx->node, &wanted, &ctx->space, &sharing->error);
    sharing->is_new = status == MESHSYNC_OK;
    status = status == MESHSYNC_OK ? manifest_write(sharing, false) : status;
    return status == MESHSYNC_OK && sharing->fd >= 0 ? file_record_write(sharing, &record) : status;
}

static int share_prepare(struct sharing *sharing)
{
    const int code = sharing_check(sharing, share_find(sharing));
    return code == CLI_EXIT_DONE && sharing->ctx->space != NULL ? share_reuse(sharing) : code;
}

/* ---- Folders ---- */

static int32_t share_note_problem(void *user, const meshsync_folder_item *item)
{
    struct sharing *sharing = user;
    char path[2 * PATH_MAX];
    struct stat about;
    (void)snprintf(path, sizeof path, "%s/%s", sharing->path, item->path);
    cli_warn(sharing->ctx, "%s is not shared: %s", path, item->detail);
    /* A socket, pipe or device holds no data. */
    if (lstat(path, &about) != 0
            ? errno != ENOENT
            : S_ISREG(about.st_mode) || S_ISDIR(about.st_mode) || S_ISLNK(about.st_mode)) {
        (void)json_array_append_new(sharing->manifest.omitted,
                                    json_of_bytes(meshsync_bytes_of(item->path)));
    }
    return json_array_size(sharing->manifest.omitted) >= SHARE_OMITTED_MAX;
}

static int share_scan(struct sharing *sharing, meshsync_folder_info *info)
{
    meshsync_space *space = sharing->ctx->space;
    const char *name = sharing->manifest.collection;
    meshsync_status synced = MESHSYNC_E_TIMEOUT;
    int code = CLI_EXIT_DONE;
    for (uint64_t beat_ms = monotonic_ms(); code == CLI_EXIT_DONE && synced != MESHSYNC_OK;) {
        synced = folder_sync_slice(space, name, &sharing->error);
        meshsync_status status = synced == MESHSYNC_OK || synced == MESHSYNC_E_TIMEOUT
                                     ? meshsync_folder_get_info(space, name, info, &sharing->error)
                                     : synced;
        if (status == MESHSYNC_OK && monotonic_ms() - beat_ms >= SHARE_HEARTBEAT_MS) {
            if (info->reason[0] != '\0') {
                progress_clear(&sharing->progress);
                cli_warn(sharing->ctx, "the folder is not ready yet: %s", info->reason);
            }
            beat_ms = monotonic_ms();
            status = manifest_write(sharing, false);
        }
        code = status != MESHSYNC_OK
                   ? sharing_check(sharing, status)
                   : sharing_report(sharing, "scanning",
                                    (meshsync_content_progress){.done_bytes = info->work_done_bytes,
                                                                .reason = info->reason});
    }
    progress_clear(&sharing->progress);
    return code;
}

static int share_folder(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    struct manifest *manifest = &sharing->manifest;
    meshsync_folder_info info = {.size = sizeof info};
    if (sharing->is_new) {
        folder_hide_marker(ctx, sharing->path);
    }
    const meshsync_folder_options options = {.size = sizeof options,
                                             .ignore = sharing->is_new ? SHARING_IGNORE_LINE : NULL,
                                             .work_dir = cli_text(&ctx->args, CLI_OPT_WORK_DIR),
                                             .marker_file = 1,
                                             .copy_links =
                                                 cli_given(&ctx->args, CLI_OPT_COPY_LINKS),
                                             .rebuilt = 1};
    int code =
        sharing_check(sharing, meshsync_folder_add(ctx->space, manifest->collection, sharing->path,
                                                   &options, &sharing->error));
    code = code == CLI_EXIT_DONE ? share_scan(sharing, &info) : code;
    code = code == CLI_EXIT_DONE ? sharing_check(sharing, share_warn_of_links(sharing)) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (info.held_deletions > 0) {
        (void)manifest_write(sharing, true); /* The hold itself stops clones, until it ends. */
        return cli_fail(ctx, MESHSYNC_E_STATE,
                        "the delete guard keeps deleted files in the share; run 'meshnode "
                        "folder approve %s' or 'meshnode folder restore', and share again",
                        meshsync_space_name(ctx->space));
    }
    json_decref(manifest->omitted);
    manifest->omitted = json_array();
    const meshsync_status status =
        manifest->omitted == NULL
            ? MESHSYNC_E_NO_MEMORY
            : meshsync_folder_list(ctx->space, manifest->collection, MESHSYNC_FOLDER_PROBLEM,
                                   share_note_problem, sharing, &sharing->error);
    return sharing_check(sharing, status == MESHSYNC_OK ? manifest_write(sharing, true) : status);
}

struct share_search {
    char path[PATH_MAX]; /* The directory being searched, and in the end the node's. */
    dev_t device;
    bool has_found;
    bool follows; /* Follows the first link of each path, which cannot lead in circles. */
};

static int share_search_entry(void *user, int dir_fd, const char *name);

static void share_search(struct share_search *search, dev_t device)
{
    meshsync_key_info key = {.size = sizeof key};
    search->has_found = meshsync_key_inspect(search->path, &key, NULL) == MESHSYNC_OK;
    if (!search->has_found && device == search->device) {
        /* A directory that cannot be listed cannot be shared either. */
        (void)msy_fs_each(AT_FDCWD, search->path, share_search_entry, search);
    }
}

static int share_search_entry(void *user, int dir_fd, const char *name)
{
    struct share_search *search = user;
    const size_t len = strlen(search->path);
    const bool follows = search->follows;
    const dev_t device = search->device;
    struct stat entry;
    const bool is_link = follows && fstatat(dir_fd, name, &entry, AT_SYMLINK_NOFOLLOW) == 0 &&
                         S_ISLNK(entry.st_mode);
    if (!search->has_found && strcmp(name, SHARING_NODE_NAME) != 0 &&
        len + 1 + strlen(name) < sizeof search->path &&
        fstatat(dir_fd, name, &entry, is_link ? 0 : AT_SYMLINK_NOFOLLOW) == 0 &&
        S_ISDIR(entry.st_mode)) {
        (void)snprintf(search->path + len, sizeof search->path - len, "/%s", name);
        search->follows = follows && !is_link;
        search->device = is_link ? entry.st_dev : device;
        share_search(search, entry.st_dev);
        search->follows = follows;
        search->device = device;
        search->path[len] = search->has_found ? '/' : 0;
    }
    return 0;
}

/* Another node's directory holds its secret key and all its spaces. */
static int share_refuse_nodes(struct sharing *sharing)
{
    struct share_search search = {.follows = cli_given(&sharing->ctx->args, CLI_OPT_COPY_LINKS)};
    struct stat root;
    if (stat(sharing->path, &root) == 0 && S_ISDIR(root.st_mode)) {
        (void)snprintf(search.path, sizeof search.path, "%s", sharing->path);
        search.device = root.st_dev;
        share_search(&search, root.st_dev);
    }
    return search.has_found ? cli_fail(sharing->ctx, MESHSYNC_E_REFUSED,
                                       "%s is a node's directory, which holds a secret key; move "
                                       "it, or share another folder",
                                       search.path)
                            : CLI_EXIT_DONE;
}

/* ---- Single files ---- */

/* Keeps a link's own name, since its target may have a meaningless one, or be exchanged. */
static void share_file_path(const struct sharing *sharing, char path[PATH_MAX])
{
    struct home_buffer expanded;
    const char *given = home_path(sharing->ctx->args.argv[0], &expanded);
    const char *slash = strrchr(given, '/');
    const char *name = slash != NULL ? slash + 1 : given;
    char directory[PATH_MAX];
    (void)snprintf(path, PATH_MAX, "%.*s.", (int)(name - given), given);
    if (msy_fs_realpath(path, directory) == NULL ||
        snprintf(path, PATH_MAX, "%s/%s", directory[1] != '\0' ? directory : "", name) >=
            PATH_MAX) {
        memcpy(path, sharing->path, PATH_MAX);
    }
}

static int share_file(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    struct msy_shared_file file = {.stamp = ""};
    const bool is_table = !manifest_is_file(&sharing->manifest);
    int code = CLI_EXIT_DONE;
    if (is_table != cli_given(&ctx->args, CLI_OPT_KEY)) {
        return cli_usage(ctx,
                         "the file is already shared %s --key; repeat that command, or first end "
                         "the share with 'meshnode space leave %s --erase'",
                         is_table ? "with" : "without", meshsync_space_name(ctx->space));
    }
    const struct msy_source source = source_of(sharing);
    share_file_path(sharing, file.path);
    if (is_table) {
        (void)msy_source_describe(&source, &file); /* The import reports an unreadable file. */
        code = share_table(sharing);
    } else {
        msy_shared_file_stamp(file.path, file.stamp);
        sharing->progress.action = "storing";
        const meshsync_status status =
            msy_source_store(&source, &file, progress_options(&sharing->progress));
        code =
            sharing_check(sharing, status == MESHSYNC_OK ? manifest_write(sharing, true) : status);
    }
    return code == CLI_EXIT_DONE ? sharing_check(sharing, msy_source_remember(&source, &file))
                                 : code;
}

/* ---- The ticket ---- */

static int share_read_expiry(struct cli_context *ctx, uint64_t *expires_ms)
{
    const char *text = cli_text(&ctx->args, CLI_OPT_EXPIRES);
    const int code = read_deadline(ctx, "--expires", text != NULL ? text : "24h", expires_ms);
    *expires_ms = *expires_ms != 0 ? *expires_ms : MESHSYNC_EXPIRES_NEVER;
    return code;
}

/* A relay turns a newcomer away until it knows the ticket. Files can follow later. */
static int share_await_relay(struct sharing *sharing)
{
    meshsync_space_relay relay = {.size = sizeof relay};
    int code = CLI_EXIT_DONE;
    for (uint64_t well_ms = monotonic_ms(); code == CLI_EXIT_DONE;) {
        const meshsync_status status =
            meshsync_space_relay_get(sharing->ctx->space, &relay, &sharing->error);
        if (status != MESHSYNC_OK ||
            (relay.state == MESHSYNC_SPACE_RELAY_LIVE && relay.unsent_changes == 0)) {
            return sharing_check(sharing, status);
        }
        well_ms = relay.state == MESHSYNC_SPACE_RELAY_LIVE ||
                          relay.state == MESHSYNC_SPACE_RELAY_CONNECTING
                      ? monotonic_ms()
                      : well_ms;
        if (monotonic_ms() - well_ms >= SHARING_CONNECT_MS && !progress_is_moving(sharing->ctx)) {
            progress_clear(&sharing->progress);
            return cli_fail(sharing->ctx, MESHSYNC_E_UNREACHABLE,
                            "cannot use the relay %s: %s; check the relay, and repeat the command",
                            relay.address,
                            relay.problem[0] != '\0' ? relay.problem : "this node is metered");
        }
        code = sharing_report(
            sharing, "uploading",
            (meshsync_content_progress){.done_bytes = relay.out_bytes, .reason = relay.problem});
        (void)poll(NULL, 0, SHARING_POLL_MS);
    }
    return code;
}

void share_print_server(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    char owner[64];
    if (sharing->has_storage && !sharing->stays) {
        io_errf(&ctx->io,
                "The other machine also needs access to the storage. This one can go offline.\n");
        return;
    }
    io_errf(&ctx->io, "The data is served %s%s.\n",
            ctx->beside ? "by the running node, "
                        : "until you press Ctrl-C. 'meshnode run --shares' serves it again",
            ctx->beside ? cli_owner_name(ctx, owner) : "");
}

static int share_print(struct sharing *sharing, const meshsync_invite *invite, const char *ticket)
{
    struct cli_context *ctx = sharing->ctx;
    const char *space = meshsync_space_name(ctx->space);
    const char *expires = invite->expires_ms == MESHSYNC_EXPIRES_NEVER
                              ? "never"
                              : cli_text(&ctx->args, CLI_OPT_EXPIRES);
    const bool writes = invite->rights != MESHSYNC_ROLE_READER;
    char name[SHARING_NAME_BYTES];
    char url[HTTP_URL_BYTES];
    const bool has_http = http_server_url(url);
    sharing_copy_name(sharing, name);
    progress_clear(&sharing->progress);
    if (!ctx->json) {
        if (has_http) {
            io_errf(&ctx->io, "Serving HTTP at %s. 'meshnode ui' prints a link to the dashboard.\n",
                    url);
        }
        if (sharing->is_project) {
            io_errf(&ctx->io,
                    "Sharing all paths of the project '%s'. In the other checkout, run:\n", space);
        } else if (sharing->is_pushed) {
            io_errf(&ctx->io, "Sharing the pushed versions of %s. On the other machine, run:\n",
                    sharing->path);
        } else {
            io_errf(&ctx->io, "Sharing %s as the space '%s'. On the other machine, run:\n",
                    sharing->path, space);
        }
        io_printf(&ctx->io, "meshnode clone %s%s%s\n", ticket, sharing->is_project ? "" : " ./",
                  sharing->is_pushed || manifest_is_file(&sharing->manifest)
                      ? sharing->manifest.name
                      : name);
        io_flush(&ctx->io);
        io_errf(&ctx->io, "Anyone with this ticket can %s the data (expires: %s).\n",
                writes ? "read and change" : "read", expires != NULL ? expires : "in 24 hours");
        share_print_server(sharing);
    } else if (!json_line(ctx, json_pack("{s:s,s:s,s:s,s:s,s:o,s:s*,s:o*}", "ticket", ticket,
                                         "space", space, "collection", sharing->manifest.collection,
                                         "role", role_name(invite->rights), "expires_ms",
                                         invite->expires_ms != MESHSYNC_EXPIRES_NEVER
                                             ? json_of_u64(invite->expires_ms)
                                             : json_null(),
                                         "http", has_http ? url : NULL, "update",
                                         update_json(&sharing->update)))) {
        return no_memory(ctx);
    }
    return io_deliver(&ctx->io) ? CLI_EXIT_DONE
                                : cli_fail(ctx, MESHSYNC_E_IO,
                                           "the ticket could not be printed; repeat the command");
}

int share_begin_serving(struct sharing *sharing, const char *ticket)
{
    struct cli_context *ctx = sharing->ctx;
    int code =
        cli_given(&ctx->args, CLI_OPT_RELAY_TICKET) ? share_await_relay(sharing) : CLI_EXIT_DONE;
    code = code == CLI_EXIT_DONE ? pushed_tell_storage(sharing) : code;
    if (sharing->has_storage && !sharing->stays) {
        return code;
    }
    code = code == CLI_EXIT_DONE ? sharing_check(sharing, serving_record(sharing, ticket)) : code;
    code = code == CLI_EXIT_DONE ? sharing_check(sharing, project_follow_file(sharing)) : code;
    if (code == CLI_EXIT_DONE && !ctx->beside) {
        project_watch(ctx->dir);
        msy_sharer_search(ctx->node);
    }
    return code;
}

static meshsync_status share_hint_folder(struct sharing *sharing, char *text)
{
    struct msy_ticket *ticket = malloc(sizeof *ticket);
    if (ticket == NULL) {
        return daemon_fail(&sharing->error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    meshsync_status status = msy_ticket_decode(text, strlen(text), ticket, &sharing->error);
    if (status == MESHSYNC_OK) {
        const bool names_path = strcmp(ticket->name, sharing->manifest.name) == 0;
        ticket->uses_max |= MSY_TICKET_FOLDER | (names_path ? MSY_TICKET_NAMES_PATH : 0);
        status = msy_ticket_encode(ticket, text, &sharing->error);
    }
    msy_ticket_wipe(ticket);
    free(ticket);
    return status;
}

int share_invite(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    char ticket[MESHSYNC_TICKET_TEXT_BYTES_MAX];
    char address[MESHSYNC_ADDRESS_BYTES_MAX];
    const uint64_t writer = sharing->is_pushed ? (uint64_t)ROLE_PUSHER : MESHSYNC_ROLE_WRITER;
    meshsync_invite invite = {
        .size = sizeof invite,
        .rights = cli_given(&ctx->args, CLI_OPT_WRITE) ? writer : MESHSYNC_ROLE_READER};
    int code = share_read_expiry(ctx, &invite.expires_ms);
    if (code == CLI_EXIT_DONE) {
        const meshsync_status status =
            meshsync_invite_create(ctx->space, &invite, ticket, &sharing->error);
        code = sharing_check(sharing, status);
    }
    if (code == CLI_EXIT_DONE && strcmp(sharing->manifest.format, "folder") == 0) {
        code = sharing_check(sharing, share_hint_folder(sharing, ticket));
    }
    if (code == CLI_EXIT_DONE && !sharing->has_storage &&
        meshsync_ticket_address_at(ticket, 0, address, NULL) == MESHSYNC_E_END) {
        code = cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                        "the node has no address that a clone could dial; restart it with "
                        "--listen, add --relay TICKET, or use another node with -d DIR");
    }
    code = code == CLI_EXIT_DONE ? share_begin_serving(sharing, ticket) : code;
    code = code == CLI_EXIT_DONE ? share_print(sharing, &invite, ticket) : code;
    explicit_bzero(ticket, sizeof ticket);
    return code;
}

static int share_work(struct sharing *sharing)
{
    struct cli_context *ctx = sharing->ctx;
    const char *relay = cli_text(&ctx->args, CLI_OPT_RELAY_TICKET);
    int code = ctx->space == NULL ? sharing_check(sharing, share_create(sharing)) : CLI_EXIT_DONE;
    if (code == CLI_EXIT_DONE) {
        code = sharing->fd >= 0 ? share_file(sharing) : share_folder(sharing);
    }
    if (code == CLI_EXIT_DONE) {
        code = sharing_check(sharing, msy_source_notice_write(ctx->space, "", &sharing->error));
    }
    if (code == CLI_EXIT_DONE && relay != NULL) { /* Last, because its ticket works only once. */
        code = sharing_check(sharing,
                             space_relay_add_pasted(ctx->space, relay, NULL, &sharing->error));
    }
    return code == CLI_EXIT_DONE ? share_invite(sharing) : share_undo_on_failure(sharing, code);
}

static int share_open(struct sharing *sharing, const char *given)
{
    struct cli_context *ctx = sharing->ctx;
    const bool keyed = cli_given(&ctx->args, CLI_OPT_KEY);
    const char *format = keyed ? import_format(ctx, given) : "folder";
    struct stat about;
    if (stat(sharing->path, &about) != 0 || access(sharing->path, R_OK) != 0 ||
        (S_ISREG(about.st_mode) && (sharing->fd = open(sharing->path, O_RDONLY | O_CLOEXEC)) < 0)) {
        return cli_fail(ctx, errno == ENOENT ? MESHSYNC_E_NOT_FOUND : MESHSYNC_E_PERMISSION,
                        "'%s': %s", given, strerror(errno));
    }
    if (sharing->fd < 0 && !S_ISDIR(about.st_mode)) {
        return cli_usage(ctx, "'%s' is neither a folder nor a regular file; save it to one", given);
    }
    if (sharing->fd >= 0 && cli_given(&ctx->args, CLI_OPT_WORK_DIR)) {
        return cli_usage(ctx, "--work-dir applies only to a folder; omit it");
    }
    if (!keyed && sharing->fd >= 0) {
        char path[PATH_MAX];
        if (cli_given(&ctx->args, CLI_OPT_WRITE)) {
            return cli_usage(ctx, "others cannot change a single file: omit --write, put the file "
                                  "into a folder, or add --key COLUMN for a table");
        }
        format = "file";
        share_file_path(sharing, path);
        memcpy(sharing->path, path, sizeof path);
        sharing_file_name(path, sharing->manifest.name);
    }
    if (keyed && sharing->fd >= 0 && format == NULL) {
        return import_refuse_format(ctx, given);
    }
    if (keyed && sharing->fd < 0) {
        return cli_usage(ctx, "--key needs a CSV or JSON file: omit it for a folder");
    }
    (void)snprintf(sharing->manifest.format, sizeof sharing->manifest.format, "%s", format);
    return keyed ? CLI_EXIT_DONE : share_refuse_nodes(sharing);
}

int cmd_share(struct cli_context *ctx, int argc, char **argv)
{
    struct sharing sharing = {
        .prepare = share_prepare, .work = share_work, .stays = true, .ctx = ctx, .fd = -1};
    uint64_t expires_ms = 0;
    struct msy_wc_lookup found;
    int code = share_read_expiry(ctx, &expires_ms);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status pushed =
        versions_lookup(ctx, argc > 0 ? argv[0] : VERSIONS_PROJECT, &found, &sharing.error);
    if (pushed != MESHSYNC_E_NOT_FOUND) {
        return pushed == MESHSYNC_OK ? pushed_share(ctx, &found)
                                     : cli_error(ctx, pushed, &sharing.error);
    }
    if (argc == 0) {
        return cli_usage(
            ctx, "give the PATH to share, or run this in a project ('meshnode project create')");
    }
    if (cli_given(&ctx->args, CLI_OPT_READ_KEY) || cli_given(&ctx->args, CLI_OPT_WRITE_KEY) ||
        cli_given(&ctx->args, CLI_OPT_REVOKE_KEY)) {
        return cli_fail(
            ctx, MESHSYNC_E_NOT_FOUND,
            "keys are for pushed paths, and '%s' has no version; run 'meshnode push' first",
            argv[0]);
    }
    code = sharing_locate(&sharing, argv[0]);
    code = code == CLI_EXIT_DONE ? share_open(&sharing, argv[0]) : code;
    code = code == CLI_EXIT_DONE ? sharing_host(&sharing) : code;
    if (sharing.fd >= 0) {
        (void)close(sharing.fd);
    }
    return code;
}
