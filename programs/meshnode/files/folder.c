/* SPDX-License-Identifier: Apache-2.0 */
/* The 'folder' commands that remove, sync and change folders. */
#include "files/folder.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "commands.h"
#include "commit.h"
#include "files/copies.h"
#include "files/links.h"
#include "files/progress.h"
#include "folder/names.h"
#include "lookup.h"
#include "values/values.h"

/* ---- Selection ---- */

bool folder_is_at(const meshsync_folder_info *info, const char *directory)
{
    return cli_same_value(CLI_OPT_DIR, info->directory, directory);
}

int folders_select(struct cli_context *ctx, const char *space, const char *directory,
                   struct folders *folders)
{
    const char *collection = cli_text(&ctx->args, CLI_OPT_COLLECTION);
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_folder_info info = {.size = sizeof info};
    meshsync_status status = MESHSYNC_OK;
    *folders = (struct folders){.count = 0};
    meshsync_space *found = NULL;
    const int code = find_space(ctx, space, &found);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    for (uint32_t i = 0; (status = meshsync_folder_at(ctx->space, i, &info, &error)) == MESHSYNC_OK;
         i++) {
        if ((collection != NULL && strcmp(collection, info.collection) != 0) ||
            (directory != NULL && !folder_is_at(&info, directory))) {
            continue;
        }
        meshsync_folder_info *infos = reallocarray(folders->infos, folders->count + 1, sizeof info);
        if (infos == NULL) {
            return no_memory(ctx);
        }
        meshsync_content_status content = {.size = sizeof content};
        if (info.state == MESHSYNC_FOLDER_SYNCING && info.pending_files > 0 &&
            meshsync_content_get_status(ctx->space, &content, NULL) == MESHSYNC_OK &&
            content.reason[0] != '\0') {
            /* The cause replaces the count, but not the wait and the remedy that follow it. */
            char rest[sizeof info.reason];
            (void)snprintf(rest, sizeof rest, "%s", info.reason + strcspn(info.reason, ";"));
            (void)snprintf(info.reason, sizeof info.reason, "%s", content.reason);
            const size_t len = strlen(info.reason);
            const size_t kept = strnlen(rest, sizeof info.reason - len - 1);
            memcpy(info.reason + len, rest, kept);
            info.reason[len + kept] = '\0';
        }
        folders->infos = infos;
        infos[folders->count++] = info;
    }
    if (status != MESHSYNC_E_END) {
        return cli_error(ctx, status, &error);
    }
    if (folders->count == 0 && (directory != NULL || collection != NULL)) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "no folder matches '%s'; 'meshnode folder status %s' lists the folders",
                        directory != NULL ? directory : collection, space);
    }
    if (folders->count == 0 && ctx->command->handler != cmd_folder_status) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                        "this node has no folder in '%s'; add one with 'meshnode folder add'",
                        space);
    }
    return CLI_EXIT_DONE;
}

static int folder_select_one(struct cli_context *ctx, const char *space, const char *directory,
                             meshsync_folder_info *info)
{
    struct folders folders;
    int code = folders_select(ctx, space, directory, &folders);
    if (code == CLI_EXIT_DONE && folders.count > 1) {
        code = cli_usage(ctx, "the space has several folders; select one, as in --collection %s",
                         folders.infos[0].collection);
    } else if (folders.count == 1) {
        *info = folders.infos[0];
    }
    free(folders.infos);
    return code;
}

/* ---- Removing ---- */

int folder_print_identity(struct cli_context *ctx, const meshsync_folder_info *info)
{
    json_t *line = json_pack("{s:s,s:o}", "collection", info->collection, "directory",
                             json_of_bytes(meshsync_bytes_of(info->directory)));
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_folder_remove(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_folder_info info = {.size = sizeof info};
    const int code = folder_select_one(ctx, argv[0], argc > 1 ? argv[1] : NULL, &info);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const meshsync_status status = meshsync_folder_remove(ctx->space, info.collection, &error);
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (ctx->json) {
        return folder_print_identity(ctx, &info);
    }
    io_printf(&ctx->io, "stopped syncing %s; its files were kept\n", info.directory);
    return CLI_EXIT_DONE;
}

/* ---- Waiting ---- */

meshsync_status folder_sync_slice(meshsync_space *space, const char *collection,
                                  meshsync_error *error)
{
    const meshsync_status status = meshsync_folder_sync(space, collection, WAIT_SLICE_MS, error);
    return status != MESHSYNC_OK &&
                   meshsync_error_reason(error) == MESHSYNC_REASON_FOLDER_INCOMPLETE
               ? MESHSYNC_OK
               : status;
}

meshsync_content_progress folder_progress(const meshsync_folder_info *info,
                                          const meshsync_content_status *content)
{
    const uint64_t missing =
        content->missing_bytes < info->pending_bytes ? content->missing_bytes : info->pending_bytes;
    meshsync_content_progress now = {.done_bytes = info->bytes + info->pending_bytes - missing,
                                     .left_ms = UINT64_MAX,
                                     .reason = info->reason};
    if (info->pending_files > 0) {
        now.total_bytes = info->bytes + info->pending_bytes;
        now.bytes_per_s = content->bytes_per_s;
        now.left_ms = now.bytes_per_s > 0 ? missing * 1000 / now.bytes_per_s : UINT64_MAX;
        now.sources = content->sources;
        now.reason = content->reason;
    }
    return now;
}

/* Describes the hashing and copying since the folder's count was at `first_bytes`. */
static meshsync_content_progress folder_work(const struct progress *progress,
                                             const meshsync_folder_info *info, uint64_t first_bytes)
{
    first_bytes = first_bytes <= info->work_done_bytes ? first_bytes : 0; /* The owner restarted. */
    meshsync_content_progress now = {.done_bytes = info->work_done_bytes - first_bytes,
                                     .total_bytes = info->work_total_bytes - first_bytes,
                                     .reason = ""};
    progress_estimate(progress, &now);
    return now;
}

struct folder_patterns {
    char **patterns;
    int count;
    const char *directory;
    bool is_pending;
    json_t *targets; /* Of the symbolic links among the paths. */
};

static const char *folder_relative(const char *directory, const char *pattern)
{
    const size_t len = strlen(directory);
    return strncmp(pattern, directory, len) == 0 && pattern[len] == '/' ? pattern + len + 1
           : strncmp(pattern, "./", 2) == 0                             ? pattern + 2
                                                                        : pattern;
}

/* Compares only up to the first wildcard, so it may select too much, but never too little. */
static int32_t folder_note_pending(void *user, const meshsync_folder_item *item)
{
    struct folder_patterns *only = user;
    for (int i = 0; i < only->count; i++) {
        const char *pattern = folder_relative(only->directory, only->patterns[i]);
        pattern += strspn(pattern, "./");
        size_t len = strcspn(pattern, "*?[\\");
        len -= len > 0 && pattern[len - 1] == '/';
        only->is_pending |= strncmp(item->path + strspn(item->path, "./"), pattern, len) == 0;
    }
    only->is_pending |= links_has_target(only->targets, item->path);
    return only->is_pending;
}

static bool folder_has_pending(meshsync_space *space, const char *collection,
                               struct folder_patterns only)
{
    return meshsync_folder_list(space, collection, MESHSYNC_FOLDER_PENDING, folder_note_pending,
                                &only, NULL) != MESHSYNC_OK ||
           only.is_pending;
}

/* A file stops being pending before it is installed. Any call for paths finishes that work. */
static bool folder_has_arrived(meshsync_space *space, const char *collection,
                               const struct folder_patterns *only)
{
    return !folder_has_pending(space, collection, *only) &&
           meshsync_folder_get(space, collection, ".meshsync", NULL, NULL) == MESHSYNC_OK &&
           !folder_has_pending(space, collection, *only);
}

/* Waits until the folder is synced, or just the paths of `only` (if not NULL). Updates *info. */
static int folder_wait(struct progress *progress, meshsync_folder_info *info,
                       const struct folder_patterns *only)
{
    struct cli_context *ctx = progress->ctx;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_content_status content = {.size = sizeof content};
    const uint64_t first_bytes = info->work_done_bytes;
    uint64_t moved_ms = monotonic_ms();
    for (uint64_t done_bytes = 0;;) {
        const meshsync_status synced =
            only != NULL
                ? folder_sync_slice(ctx->space, info->collection, &error)
                : meshsync_folder_sync(ctx->space, info->collection, WAIT_SLICE_MS, &error);
        meshsync_status status =
            synced == MESHSYNC_OK || synced == MESHSYNC_E_TIMEOUT
                ? meshsync_folder_get_info(ctx->space, info->collection, info, &error)
                : synced;
        if (status == MESHSYNC_OK) {
            status = meshsync_content_get_status(ctx->space, &content, &error);
        }
        if (status != MESHSYNC_OK &&
            meshsync_error_reason(&error) == MESHSYNC_REASON_FOLDER_INCOMPLETE) {
            progress_clear(progress);
            if (meshsync_folder_get_info(ctx->space, info->collection, info, NULL) != MESHSYNC_OK) {
                return cli_error(ctx, status, &error);
            }
            (void)cli_fail_because(ctx, status, MESHSYNC_REASON_FOLDER_INCOMPLETE,
                                   "%s is not synced completely: %s", info->directory,
                                   error.message);
            return CLI_EXIT_NEGATIVE;
        }
        if (status != MESHSYNC_OK || synced == MESHSYNC_OK ||
            (only != NULL && only->count > 0 &&
             folder_has_arrived(ctx->space, info->collection, only))) {
            return progress_end(progress, status, &error);
        }
        /* Local work shows unless it is part of a download that is making progress. */
        const bool is_local = info->work_done_bytes < info->work_total_bytes &&
                              (info->pending_files == 0 || content.sources == 0);
        const meshsync_content_progress now =
            is_local ? folder_work(progress, info, first_bytes) : folder_progress(info, &content);
        const uint64_t now_ms = monotonic_ms();
        if (!ctx->running && info->state == MESHSYNC_FOLDER_WAITING) {
            progress_clear(progress);
            return cli_fail(ctx, MESHSYNC_E_UNREACHABLE,
                            "%s is waiting, and no node is running: %s", info->directory,
                            info->reason);
        }
        if (!ctx->running && info->reason[0] != '\0' && info->pending_files > 0 &&
            content.missing_count > 0) {
            return progress_end(progress, MESHSYNC_E_TIMEOUT, NULL);
        }
        if (!progress_report(progress, &now)) {
            return progress_end(progress, MESHSYNC_E_CANCELLED, NULL);
        }
        moved_ms = now.reason[0] == '\0' || now.done_bytes != done_bytes ? now_ms : moved_ms;
        done_bytes = now.done_bytes;
        if (progress_is_late(progress, moved_ms)) {
            progress_clear(progress);
            return cli_fail(ctx, MESHSYNC_E_TIMEOUT,
                            "%s is not synced yet: %s; 'meshnode folder status' has details, and "
                            "'meshnode folder sync' keeps waiting",
                            info->directory,
                            now.reason[0] != '\0' ? now.reason : "the time ran out");
        }
    }
}

int cmd_folder_sync(struct cli_context *ctx, int argc, char **argv)
{
    struct folders folders = {.count = 0};
    struct progress progress;
    uint32_t peers = 0;
    int code = progress_begin(&progress, ctx, "syncing");
    code = code == CLI_EXIT_DONE ? read_peers(ctx, &peers) : code;
    if (code == CLI_EXIT_DONE) {
        code = folders_select(ctx, argv[0], argc > 1 ? argv[1] : NULL, &folders);
    }
    bool is_incomplete = false; /* The other folders are still synced, and the result is shown. */
    for (uint32_t i = 0; code == CLI_EXIT_DONE && i < folders.count; i++) {
        code = folder_wait(&progress, &folders.infos[i], NULL);
        if (code != CLI_EXIT_DONE && ctx->reason == MESHSYNC_REASON_FOLDER_INCOMPLETE) {
            is_incomplete = true;
            code = CLI_EXIT_DONE;
        }
    }
    if (code == CLI_EXIT_DONE && peers > 0 && !is_incomplete) {
        code = copies_await_folders(&progress, &folders, peers);
        is_incomplete = code != CLI_EXIT_DONE && ctx->reason == MESHSYNC_REASON_FOLDER_INCOMPLETE;
        code = is_incomplete ? CLI_EXIT_DONE : code;
    }
    for (uint32_t i = 0; code == CLI_EXIT_DONE && i < folders.count; i++) {
        (void)copies_warn_of_stalls(ctx, ctx->space, folders.infos[i].collection);
    }
    code = code == CLI_EXIT_DONE ? folders_print(ctx, &folders) : code;
    code = code == CLI_EXIT_DONE && is_incomplete ? CLI_EXIT_NEGATIVE : code;
    free(folders.infos);
    return code;
}

/* ---- Commands that take patterns ---- */

struct folder_action {
    meshsync_status (*call)(meshsync_space *space, const char *collection, const char *pattern,
                            uint64_t *count, meshsync_error *error);
    const char *verb; /* `verb` and `noun` describe the result. */
    const char *noun;
    const char *candidate; /* What a pattern can match. */
    bool waits;
};

struct folder_call {
    const struct folder_action *action;
    meshsync_space *space;
    const char *collection, *pattern;
    uint64_t count;
    meshsync_status status;
    meshsync_error error;
};

static void *folder_call_run(void *user)
{
    struct folder_call *call = user;
    call->status = call->action->call(call->space, call->collection, call->pattern, &call->count,
                                      &call->error);
    return NULL;
}

/* The call may hash or copy large files, so it runs on a thread while this one reports. */
static void folder_call_watch(struct progress *progress, struct folder_call *call,
                              uint64_t first_bytes)
{
    meshsync_folder_info info = {.size = sizeof info};
    struct timespec until;
    pthread_t thread;
    if (pthread_create(&thread, NULL, folder_call_run, call) != 0) {
        (void)folder_call_run(call);
        return;
    }
    for (bool is_done = false; !is_done;) {
        (void)clock_gettime(CLOCK_REALTIME, &until);
        until.tv_nsec += WAIT_SLICE_MS * 1000000L;
        until.tv_sec += until.tv_nsec / 1000000000;
        until.tv_nsec %= 1000000000;
        is_done = pthread_timedjoin_np(thread, NULL, &until) == 0;
        if (meshsync_folder_get_info(call->space, call->collection, &info, NULL) == MESHSYNC_OK &&
            info.work_total_bytes > first_bytes) {
            const meshsync_content_progress now = folder_work(progress, &info, first_bytes);
            (void)progress_report(progress, &now); /* The call cannot be cancelled. */
        }
    }
    progress_clear(progress);
}

struct folder_old_search {
    struct cli_context *ctx;
    const char *name;
};

static int32_t folder_print_old(void *user, const meshsync_folder_item *item)
{
    const struct folder_old_search *search = user;
    if (item->detail[0] == '/' && strcmp(strrchr(item->detail, '/'), search->name) == 0) {
        io_printf(&search->ctx->io, "%s\n", item->detail);
    }
    return 0;
}

/* False only if the collection certainly has no file that the pattern selects. */
static bool folder_may_match(meshsync_space *space, const char *collection, const char *pattern)
{
    meshsync_snapshot *snapshot = NULL;
    meshsync_scan *scan = NULL;
    meshsync_entry entry;
    meshsync_status status = meshsync_snapshot_open(space, &snapshot, NULL);
    status = status == MESHSYNC_OK ? meshsync_scan_open(snapshot, collection, NULL, &scan, NULL)
                                   : status;
    while (status == MESHSYNC_OK &&
           (status = meshsync_scan_next(scan, &entry, NULL)) == MESHSYNC_OK) {
        uint8_t scratch[MESHSYNC_PATH_BYTES_MAX];
        char path[MESHSYNC_FILE_PATH_BYTES_MAX];
        meshsync_bytes key = {scratch, 0};
        if (meshsync_entry_part(entry.key, 0, scratch, &key.len) == MESHSYNC_OK &&
            meshsync_file_path(key, &entry.value, path, NULL) == MESHSYNC_OK &&
            msy_file_path_is_selected(pattern, path)) {
            break;
        }
    }
    meshsync_scan_close(scan);
    meshsync_snapshot_close(snapshot);
    return status != MESHSYNC_E_END;
}

static int folder_apply(struct progress *progress, const struct folder_action *action,
                        const meshsync_folder_info *info, const char *pattern, uint64_t *total)
{
    struct cli_context *ctx = progress->ctx;
    pattern = pattern != NULL ? folder_relative(info->directory, pattern) : NULL;
    struct folder_call call = {
        .action = action, .space = ctx->space, .collection = info->collection, .pattern = pattern};
    folder_call_watch(progress, &call, info->work_done_bytes);
    if (call.status != MESHSYNC_OK) {
        return cli_error(ctx, call.status, &call.error);
    }
    if (call.count == 0 && pattern != NULL &&
        !folder_may_match(ctx->space, info->collection, pattern)) {
        return cli_fail(ctx, MESHSYNC_E_NOT_FOUND, "no %s matches '%s' in %s", action->candidate,
                        pattern, info->directory);
    }
    if (call.count == 0 && pattern != NULL) {
        cli_warn(ctx, "no %s matches '%s' in %s", action->candidate, pattern, info->directory);
    } else if (call.count == 0 && action->call == meshsync_folder_restore && !ctx->json) {
        cli_warn(ctx, "no deletion is held; to restore deleted files, name their directory, or "
                      "'**' for all of the last seven days");
    }
    if (action->call == meshsync_folder_get && !ctx->json && pattern != NULL &&
        strstr(pattern, ".meshsync/old/") != NULL) { /* The file may be in the working directory. */
        struct folder_old_search search = {ctx, strrchr(pattern, '/')};
        call.status = meshsync_folder_list(ctx->space, info->collection, MESHSYNC_FOLDER_OLD,
                                           folder_print_old, &search, &call.error);
        if (call.status != MESHSYNC_OK) {
            return cli_error(ctx, call.status, &call.error);
        }
    }
    *total += call.count;
    return CLI_EXIT_DONE;
}

static int folder_find_targets(struct cli_context *ctx, const char *collection,
                               const struct folder_patterns *only)
{
    struct links_selection selection = {.collection = collection, .targets = only->targets};
    struct reading reading;
    int code = reading_open(&reading, ctx, ctx->args.argv[0]);
    for (int i = 0; i < only->count && code == CLI_EXIT_DONE; i++) {
        const char *pattern = folder_relative(only->directory, only->patterns[i]);
        pattern += pattern[0] == '/';
        const meshsync_bytes prefix = {(const uint8_t *)pattern, strcspn(pattern, "*?[\\")};
        const meshsync_status status =
            prefix.len > 0 ? links_select(&reading, &selection, prefix, KEY_PREFIX) : MESHSYNC_OK;
        code = status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
                   ? code
                   : reading_fail(&reading, status);
    }
    reading_close(&reading);
    return code;
}

struct folder_check {
    struct cli_context *ctx;
    struct folder_patterns only;
    int code;
};

static int32_t folder_note_missing(void *user, const meshsync_folder_item *item)
{
    struct folder_check *check = user;
    struct folder_patterns *only = &check->only;
    char path[2 * MESHSYNC_FILE_PATH_BYTES_MAX];
    bool is_selected = only->count == 0;
    for (int i = 0; i < only->count; i++) {
        is_selected |= msy_file_path_is_selected(
            folder_relative(only->directory, only->patterns[i]), item->path);
    }
    (void)snprintf(path, sizeof path, "%s/%s", only->directory, item->path);
    if (is_selected && faccessat(AT_FDCWD, path, F_OK, AT_SYMLINK_NOFOLLOW) != 0) {
        check->code =
            cli_fail(check->ctx, MESHSYNC_E_STATE, "%s is not in place: %s", path, item->detail);
    }
    return check->code != CLI_EXIT_DONE;
}

/* Fails if a selected file has arrived, but could not be put into the directory. */
static int folder_check_installed(struct cli_context *ctx, const char *collection,
                                  struct folder_patterns only)
{
    struct folder_check check = {ctx, only, CLI_EXIT_DONE};
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status = meshsync_folder_list(
        ctx->space, collection, MESHSYNC_FOLDER_PROBLEM, folder_note_missing, &check, &error);
    return status == MESHSYNC_OK ? check.code : cli_error(ctx, status, &error);
}

static int folder_act(struct cli_context *ctx, int argc, char **argv,
                      const struct folder_action *action)
{
    meshsync_folder_info info = {.size = sizeof info};
    struct progress progress;
    uint64_t count = 0;
    char digits[32];
    for (int i = 1; i < argc; i++) {
        if (argv[i][0] == '\0') {
            return cli_usage(ctx, "a PATTERN is empty; use '**' for all paths");
        }
    }
    int code = progress_begin(&progress, ctx,
                              action->waits                             ? "fetching"
                              : action->call == meshsync_folder_release ? "releasing"
                                                                        : "syncing");
    code = code == CLI_EXIT_DONE ? folder_select_one(ctx, argv[0], NULL, &info) : code;
    for (int i = 1; code == CLI_EXIT_DONE && (i < argc || i == 1); i++) {
        code = folder_apply(&progress, action, &info, i < argc ? argv[i] : NULL, &count);
    }
    if (code == CLI_EXIT_DONE && action->waits) {
        const struct folder_patterns only = {argv + 1, argc - 1, info.directory, false,
                                             json_object()};
        code = only.targets != NULL ? folder_find_targets(ctx, info.collection, &only)
                                    : no_memory(ctx);
        code = code == CLI_EXIT_DONE ? folder_wait(&progress, &info, &only) : code;
        code = code == CLI_EXIT_DONE ? folder_check_installed(ctx, info.collection, only) : code;
        json_decref(only.targets);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (ctx->json) {
        json_t *line =
            json_pack("{s:s,s:o}", "collection", info.collection, "count", json_of_u64(count));
        return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    io_printf(&ctx->io, "%s %s %s%s\n", action->verb, group_digits(count, digits), action->noun,
              plural_s(count));
    return CLI_EXIT_DONE;
}

int cmd_folder_get(struct cli_context *ctx, int argc, char **argv)
{
    static const struct folder_action action = {meshsync_folder_get, "fetched", "file",
                                                "absent file", true};
    return folder_act(ctx, argc, argv, &action);
}

int cmd_folder_release(struct cli_context *ctx, int argc, char **argv)
{
    static const struct folder_action action = {meshsync_folder_release, "released", "file",
                                                "synced file", false};
    return folder_act(ctx, argc, argv, &action);
}

int cmd_folder_restore(struct cli_context *ctx, int argc, char **argv)
{
    static const struct folder_action action = {meshsync_folder_restore, "restored", "file",
                                                "deleted file or path of a replaced file", true};
    return folder_act(ctx, argc, argv, &action);
}

int cmd_folder_approve(struct cli_context *ctx, int argc, char **argv)
{
    static const struct folder_action action = {meshsync_folder_approve, "approved", "deletion",
                                                "held deletion", false};
    static const struct folder_action publish = {meshsync_folder_publish, "published", "file",
                                                 "held file", false};
    return folder_act(ctx, argc, argv,
                      cli_given(&ctx->args, CLI_OPT_PUBLISH_HELD) ? &publish : &action);
}
