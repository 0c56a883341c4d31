/* SPDX-License-Identifier: Apache-2.0 */
/* The 'space caught-up' command, and the part of 'status' that gives the same answer. */
#include "commands/catch_up.h"

#include <poll.h>

#include "commands.h"
#include "commit.h"
#include "lookup.h"
#include "print.h"
#include "remedies.h"

enum { CATCH_UP_POLL_MS = 50 };

static json_t *catch_up_json(const meshsync_catch_up *state)
{
    static const char *const causes[] = {"none", "joined", "rejoined", "restored", "repaired"};
    static const char *const routes[] = {"none",  "peer",    "relay",  "bundle",
                                         "alone", "assumed", "storage"};
    return json_pack("{s:b,s:b,s:s,s:s,s:I,s:s}", "caught_up", state->caught_up, "has_data",
                     state->has_data, "cause", causes[state->cause], "route", routes[state->route],
                     "since_ms", (json_int_t)state->since_ms, "message", RESTATED(state->message));
}

bool catch_up_report(struct cli_context *ctx, const meshsync_catch_up *state, json_t *item)
{
    if (!ctx->json && state->caught_up == 0) {
        io_printf(&ctx->io, "  %s\n", RESTATED(state->message));
    }
    return json_put(item, "catch_up", catch_up_json(state));
}

int cmd_space_caught_up(struct cli_context *ctx, int argc, char **argv)
{
    (void)argc;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_catch_up state = {.size = sizeof state};
    meshsync_space *space = NULL;
    uint64_t timeout_ms = 0;
    int code = read_timeout(ctx, 0, &timeout_ms);
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &space) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const uint64_t begin_ms = monotonic_ms();
    meshsync_status status = cli_given(&ctx->args, CLI_OPT_ASSUME)
                                 ? meshsync_space_assume_caught_up(space, &error)
                                 : MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = meshsync_space_catch_up_get(space, &state, &error)) == MESHSYNC_OK &&
           state.caught_up == 0) {
        if (monotonic_ms() - begin_ms >= timeout_ms || !io_alive(&ctx->io)) {
            return cli_fail(ctx, MESHSYNC_E_TIMEOUT, "%s", state.message);
        }
        (void)poll(NULL, 0, CATCH_UP_POLL_MS);
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (ctx->json) {
        return json_line(ctx, catch_up_json(&state)) ? CLI_EXIT_DONE : no_memory(ctx);
    }
    io_text(&ctx->io, "caught up\n");
    return CLI_EXIT_DONE;
}
