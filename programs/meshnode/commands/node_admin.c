/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that administer this node: 'init', 'id', 'version', 'peer add' and 'peer remove'. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "home_paths.h"
#include "init_rollback.h"
#include "lookup.h"
#include "print.h"
#include "tier/setup.h"
#include "values/values.h"

/* Prints the JSON object {"id","path"} with one additional member, whose value is `more`. Takes
 * ownership of `more`. */
static int node_print_json(struct cli_context *ctx, const uint8_t *id, const char *name,
                           json_t *more)
{
    json_t *line = json_object();
    bool good = json_put(line, "id", json_of_hex(id, MESHSYNC_NODE_ID_BYTES));
    char *path = path_resolve(ctx->dir);
    good =
        json_put(line, "path", json_of_bytes(meshsync_bytes_of(path != NULL ? path : ctx->dir))) &&
        good;
    free(path);
    good = json_put(line, name, more) && good;
    if (!good) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_init(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    int code = read_node_id(ctx, id);
    code = code == CLI_EXIT_DONE ? cold_tier_set(ctx) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (ctx->json) {
        return node_print_json(ctx, id, "created", json_boolean(ctx->created));
    }
    io_printf(&ctx->io, "%s in %s, id ",
              !ctx->created            ? "there is a node already"
              : creation_kept_key(ctx) ? "a new store for the existing identity"
                                       : "a new node",
              ctx->dir);
    print_hex(ctx, id, sizeof id);
    io_text(&ctx->io, "\n");
    return CLI_EXIT_DONE;
}

int cmd_id(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    uint8_t id[MESHSYNC_NODE_ID_BYTES];
    int code = read_node_id(ctx, id);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (ctx->json) {
        return node_print_json(ctx, id, "running", json_boolean(ctx->running));
    }
    print_hex(ctx, id, sizeof id);
    io_text(&ctx->io, "\n");
    return CLI_EXIT_DONE;
}

int cmd_version(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    if (!ctx->json) {
        io_printf(&ctx->io, "meshnode %s\n", meshsync_version());
        return CLI_EXIT_DONE;
    }
    json_error_t error;
    json_t *line = json_object();
    json_t *build = json_loads(meshsync_build_info(), 0, &error);
    bool good = json_put(line, "version", json_string(meshsync_version()));
    good = json_put(line, "build", build != NULL ? build : json_null()) && good;
    if (!good) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_peer_add(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct home_buffer expanded;
    meshsync_status status = meshsync_peer_add(ctx->node, home_address(argv[0], &expanded), &error);
    return status == MESHSYNC_OK ? print_result(ctx, "added", argv[0], "dialing")
                                 : cli_error(ctx, status, &error);
}

int cmd_peer_remove(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct home_buffer expanded;
    meshsync_status status =
        meshsync_peer_remove(ctx->node, home_address(argv[0], &expanded), &error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return cli_fail(ctx, status,
                        "'%s' is not a configured peer; 'meshnode peers' lists the addresses",
                        argv[0]);
    }
    return status == MESHSYNC_OK ? print_result(ctx, "removed", argv[0], "no longer dialing")
                                 : cli_error(ctx, status, &error);
}
