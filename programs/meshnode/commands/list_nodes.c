/* SPDX-License-Identifier: Apache-2.0 */
/* The 'nodes' command, which lists the nodes of the mesh and their state in the failure
 * detector. */
#include <inttypes.h>
#include <string.h>

#include "commands.h"
#include "print.h"
#include "values/values.h"

static const char *member_state_name(int32_t state)
{
    static const char *const names[] = {[MESHSYNC_MEMBER_ALIVE] = "alive",
                                        [MESHSYNC_MEMBER_SUSPECT] = "suspect",
                                        [MESHSYNC_MEMBER_DEAD] = "dead",
                                        [MESHSYNC_MEMBER_LEFT] = "left"};
    return state >= MESHSYNC_MEMBER_ALIVE && state <= MESHSYNC_MEMBER_LEFT ? names[state]
                                                                           : "unknown";
}

/* Converts a space-separated list of addresses to a JSON array. */
static json_t *member_addresses(const char *text)
{
    json_t *array = json_array();
    while (array != NULL && *text != '\0') {
        size_t len = strcspn(text, " ");
        if (json_array_append_new(array, json_stringn(text, len)) != 0) {
            json_decref(array);
            return NULL;
        }
        text += len + strspn(text + len, " ");
    }
    return array;
}

static json_t *member_json(const meshsync_member_info *info)
{
    json_t *line = json_object();
    bool good =
        json_put(line, "id", json_of_hex(info->id, sizeof info->id)) &&
        json_put(line, "state", json_string(member_state_name(info->state))) &&
        json_put(line, "since_ms", json_of_u64(info->since_ms)) &&
        json_put(line, "incarnation", json_of_u64(info->incarnation)) &&
        json_put(line, "self", json_boolean(info->self != 0)) &&
        json_put(line, "in_session", json_boolean(info->in_session != 0)) &&
        json_put(line, "addresses", member_addresses(info->addresses)) &&
        json_put(line, "reason", info->reason[0] != '\0' ? json_string(info->reason) : json_null());
    if (!good) {
        json_decref(line);
        return NULL;
    }
    return line;
}

static void member_print(struct cli_context *ctx, const meshsync_member_info *info)
{
    print_hex(ctx, info->id, 8);
    io_printf(&ctx->io, "  %-7s since ", member_state_name(info->state));
    print_timestamp(ctx, info->since_ms << 16);
    io_text(&ctx->io, info->self != 0         ? "  this node"
                      : info->in_session != 0 ? "  in session"
                                              : "");
    if (info->addresses[0] != '\0') {
        io_printf(&ctx->io, "  at %s", info->addresses);
    }
    if (info->reason[0] != '\0') {
        io_printf(&ctx->io, "  (%s)", info->reason);
    }
    io_text(&ctx->io, "\n");
}

int cmd_nodes(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_member_info info;
    (void)argc;
    (void)argv;
    for (uint32_t i = 0;; i++) {
        info = (meshsync_member_info){.size = sizeof info};
        meshsync_status status = meshsync_member_at(ctx->node, i, &info);
        if (status == MESHSYNC_E_END) {
            return CLI_EXIT_DONE;
        }
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, NULL);
        }
        if (!ctx->json) {
            member_print(ctx, &info);
        } else if (!json_line(ctx, member_json(&info))) {
            return no_memory(ctx);
        }
    }
}
