/* SPDX-License-Identifier: Apache-2.0 */
/* The command 'folder add', and its advice about names, markers and earlier options. */
#include <dirent.h>
#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/byte_size.h"
#include "commands.h"
#include "files/folder.h"
#include "folder/folder.h"
#include "fs/kernel.h"
#include "lookup.h"
#include "node/git_ignore.h"
#include "share/sharing.h"

/* Returns the type of a collection's first value, or -1 if there is none. */
static int32_t folder_first_type(meshsync_snapshot *snapshot, const char *collection)
{
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    const bool found = meshsync_scan_open(snapshot, collection, NULL, &scan, NULL) == MESHSYNC_OK &&
                       meshsync_scan_next(scan, &entry, NULL) == MESHSYNC_OK;
    meshsync_scan_close(scan);
    return found ? entry.value.type : -1;
}

static bool folder_has_files(const char *directory)
{
    DIR *listing = opendir(directory);
    const struct dirent *entry = NULL;
    bool found = false;
    if (listing == NULL) {
        return false;
    }
    while (!found && (entry = readdir(listing)) != NULL) {
        found = entry->d_name[0] != '.';
    }
    (void)closedir(listing);
    return found;
}

void folder_warn_of_name(struct cli_context *ctx, const char *collection)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_collection_info other = {.size = sizeof other};
    meshsync_folder_info info = {.size = sizeof info};
    if (cli_given(&ctx->args, CLI_OPT_COLLECTION) ||
        meshsync_folder_get_info(ctx->space, collection, &info, NULL) != MESHSYNC_OK ||
        (!info.receive_only && folder_has_files(info.directory)) ||
        meshsync_snapshot_open(ctx->space, &snapshot, NULL) != MESHSYNC_OK) {
        return;
    }
    const bool empty = folder_first_type(snapshot, collection) < 0;
    for (uint32_t i = 0;
         empty && meshsync_collection_at(ctx->space, i, &other, NULL) == MESHSYNC_OK; i++) {
        if (other.type == MESHSYNC_REGISTER &&
            folder_first_type(snapshot, other.name) == MESHSYNC_VALUE_CONTENT &&
            meshsync_folder_get_info(ctx->space, other.name, &info, NULL) == MESHSYNC_E_NOT_FOUND) {
            cli_warn(ctx,
                     "collection '%s' has no files yet; if you meant those in '%s', remove the "
                     "folder and add it with --collection %s",
                     collection, other.name, other.name);
            break;
        }
    }
    meshsync_snapshot_close(snapshot);
}

/* Sets info->collection to the directory's current collection, or else to its name. */
static int folder_default_collection(struct cli_context *ctx, const char *directory,
                                     meshsync_folder_info *info)
{
    char resolved[PATH_MAX];
    for (uint32_t i = 0; meshsync_folder_at(ctx->space, i, info, NULL) == MESHSYNC_OK; i++) {
        if (folder_is_at(info, directory)) {
            return CLI_EXIT_DONE;
        }
    }
    size_t end = strlen(directory);
    while (end > 0 && directory[end - 1] == '/') {
        end--;
    }
    if (end > 0 && directory[end - 1] == '.' && msy_fs_realpath(directory, resolved) != NULL) {
        directory = resolved;
        end = strlen(resolved);
    }
    const char *slash = memrchr(directory, '/', end);
    const char *name = slash != NULL ? slash + 1 : directory;
    const int len = (int)(directory + end - name);
    meshsync_collection_info found = {.size = sizeof found};
    (void)snprintf(info->collection, sizeof info->collection, "%.*s", len, name);
    if (len > MESHSYNC_NAME_BYTES_MAX ||
        meshsync_collection_find(ctx->space, info->collection, &found, NULL) ==
            MESHSYNC_E_INVALID) {
        return cli_usage(ctx, "'%.*s' is not a valid collection name; give one with --collection",
                         len, name);
    }
    return CLI_EXIT_DONE;
}

/* The local patterns that a folder has before 'folder add'. */
struct folder_earlier {
    bool has_built_in; /* The line that 'share' and 'clone' add, which is no option of the user. */
    bool has_given;
};

static int folder_read_earlier(struct cli_context *ctx, const char *collection,
                               struct folder_earlier *earlier)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    const size_t len = strlen(SHARING_IGNORE_LINE);
    if (cli_given(&ctx->args, CLI_OPT_RESET)) {
        return CLI_EXIT_DONE;
    }
    char *text = calloc(MSY_IGNORE_BYTES_MAX + 1, 1);
    if (text == NULL) {
        return no_memory(ctx);
    }
    const meshsync_status status = msy_folder_copy_patterns(ctx->space, collection, text, &error);
    earlier->has_built_in = strncmp(text, SHARING_IGNORE_LINE, len) == 0;
    earlier->has_given = text[earlier->has_built_in ? len : 0] != '\0';
    free(text);
    return status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND ? CLI_EXIT_DONE
                                                                   : cli_error(ctx, status, &error);
}

/* Returns the --ignore patterns as lines, which the caller frees, or NULL if out of memory. */
static char *folder_ignore_lines(const struct cli_args *args, struct folder_earlier earlier)
{
    const char *first =
        earlier.has_built_in && cli_given(args, CLI_OPT_IGNORE) ? SHARING_IGNORE_LINE : "";
    const char *pattern = NULL;
    size_t bytes = strlen(first) + 1;
    for (int i = 0; (pattern = cli_text_at(args, CLI_OPT_IGNORE, i)) != NULL; i++) {
        bytes += strlen(pattern) + 1;
    }
    char *lines = calloc(bytes, 1);
    char *at = lines != NULL ? stpcpy(lines, first) : NULL;
    for (int i = 0; at != NULL && (pattern = cli_text_at(args, CLI_OPT_IGNORE, i)) != NULL; i++) {
        at = stpcpy(stpcpy(at, pattern), "\n");
    }
    return lines;
}

static void folder_print_kept(struct cli_context *ctx, const meshsync_folder_info *info,
                              struct folder_earlier earlier)
{
    /* In the order of their bits. */
    static const enum cli_option options[] = {CLI_OPT_IGNORE,   CLI_OPT_LINKS,
                                              CLI_OPT_MODES,    CLI_OPT_RECEIVE_ONLY,
                                              CLI_OPT_NO_GUARD, CLI_OPT_GUARD_BYTES};
    bool has_any = false;
    for (size_t i = 0; i < sizeof options / sizeof *options; i++) {
        if ((info->options >> i & 1) != 0 && !cli_given(&ctx->args, options[i]) &&
            (options[i] != CLI_OPT_IGNORE || earlier.has_given)) {
            io_printf(&ctx->io, "%s --%s", has_any ? "," : "it keeps its earlier",
                      cli_option_name(options[i]));
            has_any = true;
        }
    }
    if (has_any) {
        io_printf(&ctx->io, "; pass --reset to drop earlier options\n");
    }
}

static void folder_warn_of_marker(struct cli_context *ctx, const meshsync_folder_info *info)
{
    char marker[sizeof info->directory + sizeof "/.meshsync/id"];
    (void)snprintf(marker, sizeof marker, "%s/.meshsync/id", info->directory);
    if (access(marker, F_OK) != 0 && errno != ENOTDIR) { /* .meshsync may be the marker. */
        cli_warn(ctx, "the folder is paused, because its marker is missing; mount its disk, or run "
                      "'meshnode folder sync' if it was rebuilt");
    }
}

void folder_hide_marker(struct cli_context *ctx, const char *directory)
{
    if (msy_git_hide_marker(directory)) {
        cli_warn(ctx, MSY_GIT_MARKER_TEXT);
    }
}

int cmd_folder_add(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    const char *collection = cli_text(&ctx->args, CLI_OPT_COLLECTION);
    const char *links = cli_text(&ctx->args, CLI_OPT_LINKS);
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_folder_info info = {.size = sizeof info};
    if (links != NULL && strcmp(links, "all") != 0 && strcmp(links, "inside") != 0) {
        return cli_usage(ctx, "--links takes inside or all, not '%s'", links);
    }
    const char *limit = cli_text(&ctx->args, CLI_OPT_GUARD_BYTES);
    uint64_t guard_bytes = limit != NULL ? UINT64_MAX : 0;
    if (limit != NULL && !parse_is_unlimited(limit) &&
        (!msy_byte_size_parse(limit, &guard_bytes) || guard_bytes == 0)) {
        return cli_usage(ctx, "--guard-bytes takes a positive size such as 5GB, or none, not '%s'",
                         limit);
    }
    meshsync_space *space = NULL;
    int code = find_space(ctx, argv[0], &space);
    if (code == CLI_EXIT_DONE && collection == NULL) {
        code = folder_default_collection(ctx, argv[1], &info);
        collection = info.collection;
    }
    struct folder_earlier earlier = {false, false};
    code = code == CLI_EXIT_DONE ? folder_read_earlier(ctx, collection, &earlier) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (earlier.has_given && cli_given(&ctx->args, CLI_OPT_IGNORE)) {
        cli_warn(ctx, "these patterns replace the earlier --ignore patterns of the folder");
    }
    if (cli_given(&ctx->args, CLI_OPT_WORK_DIR)) {
        folder_hide_marker(ctx, argv[1]);
    }
    char *ignore = folder_ignore_lines(&ctx->args, earlier);
    meshsync_folder_options options = {.size = sizeof options,
                                       .ignore = ignore,
                                       .work_dir = cli_text(&ctx->args, CLI_OPT_WORK_DIR),
                                       .all_links = links != NULL && strcmp(links, "all") == 0,
                                       .all_modes = cli_given(&ctx->args, CLI_OPT_MODES),
                                       .receive_only = cli_given(&ctx->args, CLI_OPT_RECEIVE_ONLY),
                                       .no_guard = cli_given(&ctx->args, CLI_OPT_NO_GUARD),
                                       .guard_bytes = guard_bytes,
                                       .reset = cli_given(&ctx->args, CLI_OPT_RESET)
                                                    ? MESHSYNC_FOLDER_RESET_EVERYTHING
                                                : links != NULL ? MESHSYNC_FOLDER_RESET_ALL_LINKS
                                                                : 0};
    meshsync_status status =
        ignore != NULL ? meshsync_folder_add(ctx->space, collection, argv[1], &options, &error)
                       : MESHSYNC_E_NO_MEMORY;
    free(ignore);
    if (status == MESHSYNC_OK) {
        status = meshsync_folder_get_info(ctx->space, collection, &info, &error);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    folder_warn_of_name(ctx, collection);
    folder_warn_of_marker(ctx, &info);
    if (ctx->json) {
        return folder_print_identity(ctx, &info);
    }
    io_printf(&ctx->io, "added %s as collection '%s'; use the same collection on other nodes\n",
              info.directory, collection);
    folder_print_kept(ctx, &info, earlier);
    io_printf(&ctx->io,
              ctx->running
                  ? "it syncs in the background; 'meshnode folder sync %s' waits for it\n"
                  : "it syncs while 'meshnode run' runs; 'meshnode folder sync %s' scans it now\n",
              argv[0]);
    return CLI_EXIT_DONE;
}
