/* SPDX-License-Identifier: Apache-2.0 */
/* Commands that administer this node: 'init', 'id', 'version', 'peer add', 'peer remove', 'backup',
 * 'restore' and 'repair'. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "commands.h"
#include "lookup.h"
#include "print.h"
#include "streams.h"
#include "values/values.h"

/* Prints {"id","path"} with one additional member. Takes the reference to `more`. */
static int node_print_json(struct cli_context *ctx, const uint8_t *id, const char *name,
                           json_t *more)
{
    json_t *line = json_object();
    bool good = json_put(line, "id", json_of_hex(id, MESHSYNC_NODE_ID_BYTES));
    char *path = realpath(ctx->dir, NULL);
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
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (ctx->json) {
        return node_print_json(ctx, id, "created", json_boolean(ctx->created));
    }
    io_printf(&ctx->io, "%s in %s, id ", ctx->created ? "a new node" : "there is a node already",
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

/* Prints a one-line result: `label` followed by text, or {"NAME":text} with --json. */
static int node_print_result(struct cli_context *ctx, const char *name, const char *text,
                             const char *label)
{
    if (!ctx->json) {
        io_printf(&ctx->io, "%s %s\n", label, text);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, name, json_of_bytes(meshsync_bytes_of(text)))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_peer_add(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_peer_add(ctx->node, argv[0], &error);
    return status == MESHSYNC_OK ? node_print_result(ctx, "added", argv[0], "dialing")
                                 : cli_error(ctx, status, &error);
}

int cmd_peer_remove(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = meshsync_peer_remove(ctx->node, argv[0], &error);
    if (status == MESHSYNC_E_NOT_FOUND) {
        return cli_fail(ctx, status,
                        "'%s' is not a configured peer; 'meshnode peers' lists the addresses",
                        argv[0]);
    }
    return status == MESHSYNC_OK ? node_print_result(ctx, "removed", argv[0], "no longer dialing")
                                 : cli_error(ctx, status, &error);
}

int cmd_backup(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct streams streams;
    struct stat about = {.st_size = 0};
    const char *name = streams_name(argv[0]);
    int code = streams_begin(ctx, &streams, NULL, argv[0]);
    if (code == CLI_EXIT_DONE) {
        code = streams_end(ctx, &streams, meshsync_node_backup(ctx->node, streams.out, &error),
                           &error);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (name == argv[0] && stat(name, &about) != 0) {
        return cli_fail(ctx, MESHSYNC_E_IO,
                        "the backup '%s' is missing after it was written; run the command again",
                        name);
    }
    const uint64_t size = name == argv[0] ? (uint64_t)about.st_size : streams.out_bytes;
    char bytes[32];
    if (!ctx->json) {
        io_printf(&ctx->io, "%s: %s; it contains the node's secret key\n", name,
                  show_bytes(size, bytes));
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "file", json_of_bytes(meshsync_bytes_of(name))) ||
        !json_put(line, "bytes", json_of_u64(size))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_restore(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    struct streams streams;
    uint32_t peers = 0;
    int code = streams_begin(ctx, &streams, argv[0], NULL);
    if (code == CLI_EXIT_DONE) {
        code = streams_end(ctx, &streams, meshsync_restore(streams.in, ctx->dir, &error), &error);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (meshsync_known_peers(ctx->dir, &peers, NULL) == MESHSYNC_OK && peers == 0) {
        cli_warn(ctx,
                 "the restored node knows no peer; unless peers connect to it, start it with 'run "
                 "--peer ADDR:PORT' or 'run --lan all'");
    }
    return node_print_result(ctx, "path", ctx->dir, "restored to");
}

/* Returns false if verification finds damage in any space. */
static bool repair_is_intact(meshsync_node *node)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status == MESHSYNC_OK; i++) {
        meshsync_space *space = NULL;
        meshsync_verify_report report = {.size = sizeof report};
        status = meshsync_space_at(node, i, &space);
        if (status == MESHSYNC_OK) {
            status = meshsync_space_verify(space, &report, &error);
        }
    }
    return status != MESHSYNC_E_STORE_CORRUPT;
}

int cmd_repair(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options options;
    meshsync_node *node = NULL;
    meshsync_options_init(&options, sizeof options);
    options.path = ctx->dir;
    options.create = 0;
    meshsync_status status = meshsync_node_open(&options, &node, &error);
    bool sound = status == MESHSYNC_OK && repair_is_intact(node);
    if (node != NULL) {
        (void)meshsync_node_close(node); /* Nothing was written, so errors do not matter. */
    }
    if (sound) {
        return node_print_result(ctx, "sound", ctx->dir, "nothing to repair in");
    }
    if (status != MESHSYNC_OK && status != MESHSYNC_E_STORE_CORRUPT) {
        return cli_error(ctx, status, &error);
    }
    status = meshsync_set_aside(ctx->dir, &error);
    return status == MESHSYNC_OK
               ? node_print_result(
                     ctx, "aside", ctx->dir,
                     "rejoin each space with 'space join'; the damaged store was moved aside in")
               : cli_error(ctx, status, &error);
}
