/* SPDX-License-Identifier: Apache-2.0 */
/* The 'space upgrade' command, which upgrades a space to a later version. It first lists the
 * members whose software may be too old. */
#include <string.h>

#include <meshsync/branch.h>

#include "commands.h"
#include "commands/access.h"
#include "lookup.h"
#include "values/values.h"

/* Returns the highest space version that both the device and this node support, or 0 if the device
 * is not connected. */
static uint64_t upgrade_peer_version(meshsync_node *node, const uint8_t *device)
{
    meshsync_peer_info peer = {.size = sizeof peer};
    for (uint32_t i = 0; meshsync_peer_at(node, i, &peer) == MESHSYNC_OK; i++) {
        if (peer.space_version != 0 && memcmp(peer.id, device, sizeof peer.id) == 0) {
            return peer.space_version;
        }
    }
    return 0;
}

/* Prints the members whose software is too old, and adds their IDs to the `old` array. Does the
 * same for disconnected members, using the `away` array. */
static int upgrade_members(struct cli_context *ctx, meshsync_space *space, uint64_t version,
                           bool upgraded, json_t *old, json_t *away)
{
    uint8_t own[MESHSYNC_NODE_ID_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_access access = {.size = sizeof access};
    meshsync_status status = meshsync_node_id(ctx->node, own);
    while (status == MESHSYNC_OK &&
           (status = meshsync_access_next(space, &access, &error)) == MESHSYNC_OK) {
        const uint64_t supported = upgrade_peer_version(ctx->node, access.device);
        /* The recovery key is in the access list, but it is not a device that could connect. */
        if (access.allowed == 0 || access.reason == MESHSYNC_ACCESS_RECOVERY ||
            access.reason == MESHSYNC_ACCESS_READ_KEY || supported >= version ||
            memcmp(access.device, own, sizeof own) == 0) {
            continue;
        }
        if (json_array_append_new(supported != 0 ? old : away,
                                  json_of_hex(access.device, sizeof access.device)) != 0) {
            return no_memory(ctx);
        }
        if (!ctx->json) {
            access_print_device(ctx, &access);
            io_text(&ctx->io,
                    supported != 0
                        ? " is too old: it will receive no more data until it is updated\n"
                    : upgraded ? " is not connected to this node\n"
                               : " is not connected to this node: its release may be too old\n");
        }
    }
    return status == MESHSYNC_E_END ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

/* Rows from before version 4 have no stamps, so only their history shows the edits. */
static meshsync_status upgrade_merge_tables(meshsync_space *space, meshsync_error *error)
{
    meshsync_collection_info info = {.size = sizeof info};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        meshsync_branch_report report = {.size = sizeof report};
        status = meshsync_collection_at(space, i, &info, error);
        if (status == MESHSYNC_OK && info.view == MESHSYNC_VIEW_LWW && stores_rows(space, &info)) {
            status = meshsync_conflicts_merge(space, info.name, NULL, &report, error);
        }
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

static int upgrade_run(struct cli_context *ctx, const char *name, json_t *line)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space_info info = {.size = sizeof info};
    meshsync_space *space = NULL;
    const bool dry = cli_given(&ctx->args, CLI_OPT_DRY_RUN);
    const meshsync_upgrade when = cli_given(&ctx->args, CLI_OPT_UPGRADE_ANYWAY)
                                      ? MESHSYNC_UPGRADE_ANYWAY
                                      : MESHSYNC_UPGRADE_IF_READY;
    const char *asked = cli_text(&ctx->args, CLI_OPT_UPGRADE_VERSION);
    uint64_t target = 2;
    if (asked != NULL && (!parse_u64(asked, 4, &target) || target < 2)) {
        return cli_usage(ctx, "--version takes 2, 3 or 4, not '%.80s'", asked);
    }
    int code = find_space(ctx, name, &space);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    meshsync_status status = meshsync_space_get_info(space, &info, &error);
    code = status == MESHSYNC_OK
               ? upgrade_members(ctx, space, target, info.space_version >= target,
                                 json_object_get(line, "too_old"), json_object_get(line, "away"))
               : cli_error(ctx, status, &error);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const bool raises = !dry && info.space_version < target;
    if (raises) {
        status = meshsync_space_upgrade_to(space, target, when, &error);
    }
    if (status == MESHSYNC_OK && !dry && target >= 4) { /* A repeated command finishes the merge. */
        status = upgrade_merge_tables(space, &error);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    const uint64_t version = raises ? target : info.space_version;
    if (!ctx->json) {
        io_printf(&ctx->io, "'%s' has version %u%s\n", name, (unsigned)version,
                  raises && info.space_version > 1 ? " now"
                  : raises
                      ? " now, and this device is its administrator. Let the members sync once "
                        "before you revoke any of them"
                  : version >= target ? " already; there is nothing to upgrade"
                                      : "");
    }
    return json_put(line, "space_version", json_of_u64(version)) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_space_upgrade(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    json_t *line = json_pack("{s:[],s:[]}", "too_old", "away");
    const int code = line != NULL ? upgrade_run(ctx, argv[0], line) : no_memory(ctx);
    if (code != CLI_EXIT_DONE || !ctx->json) {
        json_decref(line);
        return code;
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}
