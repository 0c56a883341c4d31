/* SPDX-License-Identifier: Apache-2.0 */
/* The 'demo' command, which runs an eight-step scenario on three nodes and checks the result of
 * each step. */
#include <inttypes.h>
#include <stdlib.h>

#include "commands.h"
#include "demo/demo.h"
#include "values/values.h"

typedef bool (*demo_part_fn)(struct demo *demo);

static const demo_part_fn demo_parts[] = {
    demo_part_nodes, demo_part_data, demo_part_replicate, demo_part_partition,
    demo_part_kill,  demo_part_heal, demo_part_folder,    demo_part_verify,
};

static int demo_end(struct demo *demo)
{
    struct cli_context *ctx = demo->ctx;
    char entries[32];
    const uint64_t spent_ms = monotonic_ms() - demo->begin_ms;
    if (demo->failed) {
        return cli_fail(ctx, MESHSYNC_E_INTERNAL, "the demo failed after %u checks%s%s",
                        demo->checks, demo->cause[0] != '\0' ? " at: " : "", demo->cause);
    }
    if (!ctx->json) {
        io_printf(&ctx->io,
                  "\n%u checks passed, %s entries on each of three nodes, %.1f s in total.\n",
                  demo->checks, group_digits(demo->entries, entries), (double)spent_ms / 1000);
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "verified", json_true()) ||
        !json_put(line, "checks", json_integer(demo->checks)) ||
        !json_put(line, "entries", json_of_u64(demo->entries)) ||
        !json_put(line, "ms", json_of_u64(spent_ms))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_demo(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    (void)argv;
    struct demo demo = {.ctx = ctx, .begin_ms = monotonic_ms()};
    const char *no_colour = getenv("NO_COLOR");
    demo.colour = ctx->io.out_is_tty && (no_colour == NULL || no_colour[0] == '\0');
    demo.nodes[0] = (struct demo_node){.name = "amber", .out_fd = -1};
    demo.nodes[1] = (struct demo_node){.name = "birch", .out_fd = -1};
    demo.nodes[2] = (struct demo_node){.name = "cedar", .out_fd = -1};
    if (!demo_has_data(&demo)) {
        return ctx->json ? cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                                    "the demo data is missing; install the package iso-codes")
                         : CLI_EXIT_NEGATIVE;
    }
    if (demo_folder_make(&demo)) {
        for (size_t i = 0; i < sizeof demo_parts / sizeof demo_parts[0] && !demo.failed; i++) {
            if (!demo_parts[i](&demo) || demo_interrupted()) {
                demo.failed = true;
            }
        }
    }
    if (!demo.failed && cli_given(&ctx->args, CLI_OPT_UI)) {
        demo.failed = !demo_serve_ui(&demo); /* The user may stop or kill nodes meanwhile. */
    } else {
        for (size_t i = 0; i < DEMO_NODES && !demo.failed; i++) {
            demo.failed = !demo_node_stop(&demo, &demo.nodes[i]);
        }
    }
    demo_folder_end(&demo);
    return demo_end(&demo);
}
