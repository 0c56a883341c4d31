/* SPDX-License-Identifier: Apache-2.0 */
/* Joins configured spaces. A member ignores its ticket file, which may expire or be deleted. */
#include "config/spaces.h"

#include <string.h>

#include "commands.h"
#include "commands/pasted_ticket.h"
#include "config/folders.h"
#include "config/relay_ticket.h"
#include "config/storage.h"
#include "daemon/daemon.h"
#include "tier/location.h"

static meshsync_status spaces_use_ticket(meshsync_node *node, const struct settings_space *wanted,
                                         meshsync_error *error)
{
    struct config_file scratch = {.path = NULL};
    meshsync_space *space = NULL;
    const char *reason = NULL;
    const char *text = config_read(&scratch, wanted->ticket_path, NULL, &reason);
    const meshsync_status status = text != NULL
                                       ? space_join_pasted(node, text, wanted->name, &space, error)
                                       : daemon_fail(error, MESHSYNC_E_INVALID, "%s", reason);
    config_fini(&scratch);
    return status;
}

static int spaces_join(struct cli_context *ctx, const struct settings_space *wanted)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_space *space = NULL;
    meshsync_status status = meshsync_space_find(ctx->node, wanted->name, &space, &error);
    const bool absent = status == MESHSYNC_E_NOT_FOUND;
    if (status == MESHSYNC_OK) {
        status = meshsync_space_get_info(space, &info, &error);
    }
    if (status != MESHSYNC_OK && !absent) {
        return cli_fail(ctx, status, "[space %s]: %s", wanted->name, error.message);
    }
    if (info.left != 0 || (absent && wanted->ticket_path == NULL)) {
        daemon_log(MESHSYNC_LOG_WARN, "config",
                   "[space %s]: %s; use 'meshnode space join', or remove the section", wanted->name,
                   absent ? "this node has no such space and no ticket_file"
                          : "this node has left the space");
        return CLI_EXIT_DONE;
    }
    if (info.joined != 0 || wanted->ticket_path == NULL) {
        return CLI_EXIT_DONE;
    }
    /* A node that is not admitted yet tries too, because a new ticket replaces a refused one. */
    status = spaces_use_ticket(ctx->node, wanted, &error);
    const char *path = settings_shown_path(wanted->ticket_path);
    if (status == MESHSYNC_OK) {
        daemon_log(MESHSYNC_LOG_INFO, "config", "joined space '%s'", wanted->name);
    } else if (absent) {
        return cli_fail(ctx, status, "[space %s]: cannot join with ticket_file %s: %s",
                        wanted->name, path, error.message);
    } else if (status != MESHSYNC_E_EXISTS) {
        daemon_log(MESHSYNC_LOG_WARN, "config",
                   "[space %s]: keeping the earlier ticket, not %s: %s", wanted->name, path,
                   error.message);
    }
    return CLI_EXIT_DONE;
}

static uint32_t spaces_count(meshsync_node *node)
{
    meshsync_space *space = NULL;
    uint32_t count = 0;
    while (meshsync_space_at(node, count, &space) == MESHSYNC_OK) {
        count += 1;
    }
    return count;
}

/* A new space has no data and has contacted nobody, so a wrong one is simply removed. A cold
 * tier may have its files from before a restore, which that would delete. */
static int spaces_check_label(struct cli_context *ctx, const struct settings_space *wanted,
                              bool is_new)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_space *space = NULL;
    meshsync_status status = meshsync_space_find(ctx->node, wanted->name, &space, &error);
    status = status == MESHSYNC_OK ? meshsync_space_get_info(space, &info, &error) : status;
    if (status != MESHSYNC_OK) {
        return cli_fail(ctx, status, "[space %s]: cannot check require_label: %s", wanted->name,
                        error.message);
    }
    if (is_new && info.joined == 0 && strcmp(info.label, wanted->label) != 0 &&
        !cold_location_exists(ctx->dir) &&
        meshsync_space_leave(space, MESHSYNC_LEAVE_ERASE, NULL) == MESHSYNC_OK) {
        return cli_fail(ctx, MESHSYNC_E_INVALID,
                        "[space %s]: the ticket's space does not require the label %.80s, so the "
                        "join was undone; correct require_label or ticket_file",
                        wanted->name, wanted->label);
    }
    return strcmp(info.label, wanted->label) == 0
               ? CLI_EXIT_DONE
               : cli_fail(
                     ctx, MESHSYNC_E_INVALID,
                     "[space %s]: the space does not require the label %.80s; correct "
                     "require_label, or run 'meshnode space leave --erase' and use another ticket",
                     wanted->name, wanted->label);
}

int config_spaces_join(struct cli_context *ctx, const struct settings *settings)
{
    int code = CLI_EXIT_DONE;
    for (size_t i = 0; code == CLI_EXIT_DONE && i < settings->spaces_count; i++) {
        const uint32_t before = spaces_count(ctx->node);
        code = spaces_join(ctx, &settings->spaces[i]);
        if (code == CLI_EXIT_DONE && settings->spaces[i].label != NULL) {
            code = spaces_check_label(ctx, &settings->spaces[i], spaces_count(ctx->node) > before);
        }
        code = code == CLI_EXIT_DONE ? config_relay_apply(ctx, &settings->spaces[i]) : code;
        code = code == CLI_EXIT_DONE ? config_storage_apply(ctx, &settings->spaces[i]) : code;
    }
    meshsync_error error = {.status = MESHSYNC_OK};
    const meshsync_status status =
        code == CLI_EXIT_DONE ? folder_sections_apply(ctx->daemon, settings, &error) : MESHSYNC_OK;
    return status == MESHSYNC_OK ? code : cli_error(ctx, status, &error);
}

static void spaces_check_ticket(struct cli_context *ctx, const struct settings_space *wanted,
                                bool is_relay)
{
    const char *path = is_relay ? wanted->relay_ticket_path : wanted->ticket_path;
    struct config_file scratch = {.path = NULL};
    const char *reason = NULL;
    if (path == NULL) {
        return;
    }
    const char *text = config_read(&scratch, path, NULL, &reason);
    if (text == NULL || strstr(text, is_relay ? "msm" : "mst") == NULL) {
        cli_warn(ctx, "[space %s]: cannot use %s %s: %s; the node starts only if it already has %s",
                 wanted->name, is_relay ? "relay_ticket_file" : "ticket_file",
                 settings_shown_path(path),
                 text == NULL ? reason : "it holds no ticket of that kind",
                 is_relay ? "a relay" : "the space");
    }
    config_fini(&scratch);
}

void config_spaces_check(struct cli_context *ctx, const struct settings *settings)
{
    for (size_t i = 0; i < settings->spaces_count; i++) {
        const struct settings_space *wanted = &settings->spaces[i];
        if (wanted->relay_ticket_path == NULL && wanted->relay_label != NULL) {
            cli_warn(ctx, "[space %s]: relay_label has no effect without relay_ticket_file",
                     wanted->name);
        }
        config_storage_check(ctx, wanted);
        spaces_check_ticket(ctx, wanted, true);
        spaces_check_ticket(ctx, wanted, false);
    }
}
