/* SPDX-License-Identifier: Apache-2.0 */
/* The 'folder status' command, and the folder reports that other commands print. */
#include <stdlib.h>
#include <string.h>

#include "commands.h"
#include "files/folder.h"
#include "remedies.h"
#include "values/values.h"

/* Number of paths of each kind that are shown without --list. */
enum { LISTING_SHOWN_MAX = 20 };

static const struct listing_kind {
    const char *name;
    const char *heading;
    const char *separator; /* Between a path and its detail, or NULL to omit the detail. */
    uint32_t bit;
    bool is_default;
} listing_kinds[] = {
    {"conflict", "conflicts (delete the copy, or rename it over the original)", " -> ",
     MESHSYNC_FOLDER_CONFLICT, true},
    {"problem", "not synced", ": ", MESHSYNC_FOLDER_PROBLEM, true},
    {"held", "held deletions (run 'meshnode folder approve' or 'meshnode folder restore')", NULL,
     MESHSYNC_FOLDER_HELD, true},
    {"renamed", "stored under another name", " -> ", MESHSYNC_FOLDER_RENAMED, true},
    {"pending", "to fetch", ": ", MESHSYNC_FOLDER_PENDING, false},
    {"absent", "absent (fetch them with 'meshnode folder get')", NULL, MESHSYNC_FOLDER_ABSENT,
     false},
    {"old", "earlier versions (bring them back with 'meshnode folder restore')", " -> ",
     MESHSYNC_FOLDER_OLD, false},
};
enum { LISTING_KINDS = sizeof listing_kinds / sizeof listing_kinds[0] };

struct listing {
    struct cli_context *ctx;
    const struct listing_kind *kind;
    json_t *items;
    uint64_t count;
    bool failed;
};

static const char *folder_state(const struct cli_context *ctx, const meshsync_folder_info *info)
{
    static const char *const names[] = {"idle", "syncing", "waiting", "unmounted", "failed"};
    if (!ctx->running && ctx->command->handler != cmd_folder_sync) {
        return "stopped"; /* Nothing has looked at the directory. */
    }
    return (size_t)info->state < sizeof names / sizeof names[0] ? names[info->state] : "unknown";
}

json_t *json_of_folder(const struct cli_context *ctx, const meshsync_folder_info *info)
{
    char reason[2 * sizeof info->reason];
    (void)snprintf(reason, sizeof reason, "%s%s%s", info->reason,
                   info->reason[0] != '\0' && info->watch != MESHSYNC_FOLDER_WATCHED ? "; " : "",
                   meshsync_folder_watch_text(info->watch));
    json_t *json = json_object();
    if (!json_put(json, "collection", json_of_bytes(meshsync_bytes_of(info->collection))) ||
        !json_put(json, "directory", json_of_bytes(meshsync_bytes_of(info->directory))) ||
        !json_put(json, "state", json_string(folder_state(ctx, info))) ||
        !json_put(json, "reason", json_of_bytes(meshsync_bytes_of(RESTATED(reason)))) ||
        !json_put(json, "receive_only", json_boolean(info->receive_only)) ||
        !json_put(json, "files", json_of_u64(info->files)) ||
        !json_put(json, "bytes", json_of_u64(info->bytes)) ||
        !json_put(json, "pending_files", json_of_u64(info->pending_files)) ||
        !json_put(json, "pending_bytes", json_of_u64(info->pending_bytes)) ||
        !json_put(json, "absent_files", json_of_u64(info->absent_files)) ||
        !json_put(json, "conflicts", json_of_u64(info->conflicts)) ||
        !json_put(json, "held_deletions", json_of_u64(info->held_deletions)) ||
        !json_put(json, "problems", json_of_u64(info->problems))) {
        json_decref(json);
        return NULL;
    }
    return json;
}

static void folder_print_count(struct cli_context *ctx, uint64_t count, const char *noun)
{
    char digits[32];
    if (count > 0) {
        io_printf(&ctx->io, ", %s %s%s", group_digits(count, digits), noun, plural_s(count));
    }
}

void folder_print_summary(struct cli_context *ctx, const meshsync_folder_info *info)
{
    char count[32];
    char size[32];
    io_printf(&ctx->io, "%s (collection %s%s): %s, %s file%s, %s", info->directory,
              info->collection, info->receive_only != 0 ? ", receive-only" : "",
              folder_state(ctx, info), group_digits(info->files, count), plural_s(info->files),
              show_bytes(info->bytes, size));
    if (info->pending_bytes == 0) { /* Waiting deletions are nothing to fetch. */
        folder_print_count(ctx, info->pending_files, "waiting change");
    } else {
        io_printf(&ctx->io, ", %s to fetch (%s)", group_digits(info->pending_files, count),
                  show_bytes(info->pending_bytes, size));
    }
    folder_print_count(ctx, info->absent_files, "absent file");
    folder_print_count(ctx, info->conflicts, "conflict");
    folder_print_count(ctx, info->held_deletions, "held deletion");
    folder_print_count(ctx, info->problems, "problem");
    io_printf(&ctx->io, "%s%s\n", info->reason[0] != '\0' ? "; " : "", RESTATED(info->reason));
    if (info->watch != MESHSYNC_FOLDER_WATCHED) {
        io_printf(&ctx->io, "  %s\n", meshsync_folder_watch_text(info->watch));
    }
}

static int32_t listing_add(void *user, const meshsync_folder_item *item)
{
    struct listing *listing = user;
    struct cli_context *ctx = listing->ctx;
    const struct listing_kind *kind = listing->kind;
    if (++listing->count > LISTING_SHOWN_MAX && !cli_given(&ctx->args, CLI_OPT_LIST)) {
        if (!ctx->json) {
            io_printf(&ctx->io, "    ... ('folder status --list %s' shows all)\n", kind->name);
        }
        return 1;
    }
    char restated[REMEDIES_TEXT_BYTES];
    const char *detail = (kind->bit & (MESHSYNC_FOLDER_PROBLEM | MESHSYNC_FOLDER_PENDING)) != 0
                             ? remedies_restate_into(item->detail, restated)
                             : item->detail;
    if (ctx->json) {
        json_t *json =
            json_pack("{s:s,s:o,s:o,s:o}", "kind", kind->name, "path",
                      json_of_bytes(meshsync_bytes_of(item->path)), "detail",
                      json_of_bytes(meshsync_bytes_of(detail)), "bytes", json_of_u64(item->bytes));
        listing->failed = json_array_append_new(listing->items, json) != 0;
        return listing->failed;
    }
    if (listing->count == 1) {
        io_printf(&ctx->io, "  %s:\n", kind->heading);
    }
    const bool detailed = kind->separator != NULL && item->detail[0] != '\0';
    io_printf(&ctx->io, "    %s%s%s\n", item->path, detailed ? kind->separator : "",
              detailed ? detail : "");
    return ctx->io.broken;
}

/* Prints a folder or, with --json, appends it to `array`. */
static int folder_print(struct cli_context *ctx, const meshsync_folder_info *info, json_t *array)
{
    const char *only = cli_text(&ctx->args, CLI_OPT_LIST);
    meshsync_error error = {.status = MESHSYNC_OK};
    json_t *json = json_of_folder(ctx, info);
    if (json_array_append_new(array, json) != 0 || !json_put(json, "items", json_array())) {
        return no_memory(ctx);
    }
    if (!ctx->json) {
        folder_print_summary(ctx, info);
    }
    meshsync_content_status content = {.size = sizeof content};
    const bool is_stuck =
        info->pending_files > 0 &&
        meshsync_content_get_status(ctx->space, &content, NULL) == MESHSYNC_OK &&
        (content.stall == MESHSYNC_STALL_NO_SOURCE || content.stall == MESHSYNC_STALL_NO_PEER);
    for (size_t i = 0; i < LISTING_KINDS; i++) {
        const struct listing_kind *kind = &listing_kinds[i];
        struct listing listing = {
            .ctx = ctx, .kind = kind, .items = json_object_get(json, "items")};
        const bool is_default =
            kind->is_default || (is_stuck && kind->bit == MESHSYNC_FOLDER_PENDING);
        if (only != NULL ? strcmp(only, kind->name) != 0 : !is_default) {
            continue;
        }
        const meshsync_status status = meshsync_folder_list(ctx->space, info->collection, kind->bit,
                                                            listing_add, &listing, &error);
        if (status != MESHSYNC_OK || listing.failed) {
            return listing.failed ? no_memory(ctx) : cli_error(ctx, status, &error);
        }
    }
    if (is_stuck && only == NULL && !ctx->json) {
        io_text(
            &ctx->io,
            "  connect the node that wrote these files; if it is lost, name a file in 'meshnode "
            "folder restore'\n  to keep the version here, or in 'meshnode del' to drop it\n");
    }
    folder_warn_of_name(ctx, info->collection);
    return CLI_EXIT_DONE;
}

int folders_print(struct cli_context *ctx, const struct folders *folders)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_token token = {.len = 0};
    const meshsync_status status = meshsync_space_version(ctx->space, &token, &error);
    int code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    json_t *array = json_array();
    for (uint32_t i = 0; code == CLI_EXIT_DONE && i < folders->count; i++) {
        code = folder_print(ctx, &folders->infos[i], array);
    }
    if (code == CLI_EXIT_DONE && ctx->json &&
        !json_line(ctx,
                   json_pack("{s:O,s:o}", "folders", array, "version", json_of_token(&token)))) {
        code = no_memory(ctx);
    }
    json_decref(array);
    return code;
}

int cmd_folder_status(struct cli_context *ctx, int argc, char **argv)
{
    const char *only = cli_text(&ctx->args, CLI_OPT_LIST);
    bool known = only == NULL;
    for (size_t i = 0; !known && i < LISTING_KINDS; i++) {
        known = strcmp(only, listing_kinds[i].name) == 0;
    }
    if (!known) {
        return cli_usage(
            ctx, "--list takes conflict, problem, held, pending, absent, renamed or old, not '%s'",
            only);
    }
    struct folders folders;
    int code = folders_select(ctx, argv[0], argc > 1 ? argv[1] : NULL, &folders);
    if (code == CLI_EXIT_DONE && folders.count == 0 && !ctx->json) {
        io_text(&ctx->io, "no folders; add one with 'meshnode folder add SPACE DIRECTORY'\n");
    }
    code = code == CLI_EXIT_DONE ? folders_print(ctx, &folders) : code;
    free(folders.infos);
    return code;
}
