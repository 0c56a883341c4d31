/* SPDX-License-Identifier: Apache-2.0 */
/* The 'space resync' command, which ends a lasting digest mismatch with a member. The node first
 * computes its state again, and adopts the member's snapshot only if that does not help. */
#include <meshsync/resync.h>
#include <poll.h>
#include <string.h>

#include "commands.h"
#include "commands/access.h"
#include "commands/compact_blocker.h"
#include "commit.h"
#include "lookup.h"

enum {
    RESYNC_POLL_MS = 50,
    RESYNC_TIMEOUT_MS = 30000, /* Lets a member finish a repair of its own. */
    RESYNC_NOT_CONNECTED = -1
};

static int32_t resync_agreement(const struct cli_context *ctx, const uint8_t *device)
{
    meshsync_space_peer peer = {.size = sizeof peer};
    for (uint32_t i = 0; meshsync_space_peer_at(ctx->space, i, &peer, NULL) == MESHSYNC_OK; i++) {
        if (memcmp(peer.id, device, sizeof peer.id) == 0) {
            return peer.agreement;
        }
    }
    return RESYNC_NOT_CONNECTED;
}

static bool resync_has_copy(const struct cli_context *ctx)
{
    meshsync_space_info info = {.size = sizeof info};
    return meshsync_space_get_info(ctx->space, &info, NULL) == MESHSYNC_OK &&
           info.previous_copy != 0;
}

static bool resync_differs(struct cli_context *ctx, const uint8_t *device, uint64_t timeout_ms)
{
    const uint64_t begin_ms = monotonic_ms();
    while (resync_agreement(ctx, device) == MESHSYNC_AGREEMENT_UNKNOWN &&
           monotonic_ms() - begin_ms < timeout_ms && io_alive(&ctx->io)) {
        (void)poll(NULL, 0, RESYNC_POLL_MS);
    }
    return resync_agreement(ctx, device) == MESHSYNC_AGREEMENT_DIFFERENT;
}

/* Rebuilds the space, and prints the values that have changed. `device` may be NULL. */
static int resync_rebuild(struct cli_context *ctx, char *name, const uint8_t *device,
                          uint64_t timeout_ms, bool *replaced)
{
    const meshsync_compact_options options = {.size = sizeof options,
                                              .flags = MESHSYNC_COMPACT_REBUILD};
    const uint32_t flags =
        cli_given(&ctx->args, CLI_OPT_RESYNC_ANYWAY) ? MESHSYNC_RESYNC_ANYWAY : 0;
    meshsync_error error = {.status = MESHSYNC_OK};
    char previous[] = MESHSYNC_PREVIOUS_COPY;
    const bool had_copy = resync_has_copy(ctx); /* A rebuild never replaces that. */
    meshsync_status status = meshsync_space_compact(ctx->space, &options, NULL, &error);
    const bool unchanged = status == MESHSYNC_OK && had_copy == resync_has_copy(ctx);
    if (device != NULL && (status == MESHSYNC_E_FORGOTTEN ||
                           (unchanged && resync_differs(ctx, device, timeout_ms)))) {
        status = meshsync_space_resync(ctx->space, device, flags, timeout_ms, &error);
        if (status == MESHSYNC_E_FORGOTTEN) {
            return cli_fail(ctx, status,
                            "%s; if that does not help, no member can accept them, and --anyway "
                            "leaves them in the version 'previous-copy'",
                            error.message);
        }
        if (status == MESHSYNC_E_TIMEOUT && unchanged) {
            return cli_fail(ctx, status,
                            "this node's state follows from its log, so run 'meshnode space "
                            "resync' on that member; if this node holds a false snapshot, run "
                            "'meshnode space compact' there instead, and try again");
        }
        status = status == MESHSYNC_E_CONFLICT ? MESHSYNC_OK : status; /* The member is wrong. */
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    *replaced = !had_copy && resync_has_copy(ctx);
    const int code = *replaced ? cmd_diff(ctx, 2, (char *[]){name, previous}) : CLI_EXIT_DONE;
    if (!ctx->json) {
        io_text(&ctx->io, *replaced ? "replaced this node's state; the old one is the version "
                                      "'previous-copy' until 'space compact --drop-previous'\n"
                                    : "this node's state is correct, and stays as it is\n");
    }
    return code == CLI_EXIT_NEGATIVE ? CLI_EXIT_DONE : code;
}

static int resync_confirm(struct cli_context *ctx, const uint8_t *device, bool replaced,
                          uint64_t timeout_ms)
{
    const uint64_t begin_ms = monotonic_ms();
    int32_t agreement = MESHSYNC_AGREEMENT_UNKNOWN;
    while ((agreement = resync_agreement(ctx, device)) != MESHSYNC_AGREEMENT_EQUAL) {
        const uint64_t waited_ms = monotonic_ms() - begin_ms;
        if (!replaced && agreement == MESHSYNC_AGREEMENT_DIFFERENT && waited_ms >= timeout_ms) {
            return cli_fail(ctx, MESHSYNC_E_CONFLICT,
                            "the member's state does not follow from the signed changes, so it "
                            "cannot be adopted; run 'meshnode space resync' on that member, after "
                            "upgrading it if necessary");
        }
        if (waited_ms >= timeout_ms || !io_alive(&ctx->io)) {
            return cli_fail(ctx, MESHSYNC_E_TIMEOUT,
                            "the member has not confirmed this node's state; pause writes for a "
                            "few seconds, and run this command again");
        }
        (void)poll(NULL, 0, RESYNC_POLL_MS);
    }
    if (!ctx->json) {
        io_text(&ctx->io, "the member has the same state\n");
    }
    return CLI_EXIT_DONE;
}

int cmd_space_resync(struct cli_context *ctx, int argc, char **argv)
{
    uint8_t device[MESHSYNC_NODE_ID_BYTES] = {0};
    meshsync_space *space = NULL;
    uint64_t timeout_ms = 0;
    bool replaced = false;
    int code = read_timeout(ctx, RESYNC_TIMEOUT_MS, &timeout_ms);
    code = code == CLI_EXIT_DONE ? find_space(ctx, argv[0], &space) : code;
    if (code == CLI_EXIT_DONE && argc == 1 && cli_given(&ctx->args, CLI_OPT_RESYNC_ANYWAY)) {
        return cli_usage(ctx, "--anyway needs the member whose state to adopt");
    }
    if (code == CLI_EXIT_DONE && argc > 1) {
        code = access_find_device(ctx, space, argv[1], device);
    }
    if (code == CLI_EXIT_DONE && argc > 1 &&
        resync_agreement(ctx, device) == RESYNC_NOT_CONNECTED && !blocker_is_void(space)) {
        return cli_fail(ctx, MESHSYNC_E_STATE,
                        "this node is not connected to that member; connect them, or omit the "
                        "member and compare 'meshnode digest' on both afterwards");
    }
    code = code == CLI_EXIT_DONE
               ? resync_rebuild(ctx, argv[0], argc > 1 ? device : NULL, timeout_ms, &replaced)
               : code;
    if (code == CLI_EXIT_DONE && argc > 1) {
        code = resync_confirm(ctx, device, replaced, timeout_ms);
    }
    if (code == CLI_EXIT_DONE && ctx->json &&
        !json_line(ctx, json_pack("{s:b,s:b}", "replaced", replaced, "confirmed", argc > 1))) {
        return no_memory(ctx);
    }
    return code;
}
