/* SPDX-License-Identifier: Apache-2.0 */
/* The 'wait' command, which blocks until a version has reached this node and enough peers. */
#include "admission_warnings.h"
#include "base/deadline.h"
#include "commands.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "commit.h"
#include "files/copies.h"
#include "files/progress.h"
#include "lookup.h"
#include "print.h"
#include "values/values.h"

static int wait_for_contents(struct progress *progress, const meshsync_token *token, uint32_t peers)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    struct cli_context *ctx = progress->ctx;
    const meshsync_status status =
        meshsync_content_wait(ctx->space, token, peers, progress_options(progress), &error);
    progress_clear(progress);
    return status == MESHSYNC_E_TIMEOUT && ctx->running
               ? cli_error_token(ctx, status, error.message, token)
               : progress_end(progress, status, &error);
}

static int wait_for_version(struct cli_context *ctx, meshsync_space *space,
                            const meshsync_token *token, struct sliced_wait wait)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    char message[TIMEOUT_MESSAGE_BYTES];
    const meshsync_status status = wait_in_slices(ctx, space, token, wait, &error);
    if (status != MESHSYNC_E_TIMEOUT) {
        return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    }
    const bool is_explained = wait.call == meshsync_wait_agreed ||
                              wait_for_changes(space, token, wait.peers, 0, NULL) == MESHSYNC_OK;
    const char *late = explain_timeout(space,
                                       "timed out before the version was in sync; check "
                                       "'meshnode peers', or increase --timeout",
                                       message);
    return cli_error_token(ctx, status, is_explained ? error.message : late, token);
}

static int wait_in_space(struct cli_context *ctx, const char *name)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_space *space = NULL;
    uint64_t timeout_ms = 0;
    const bool agreed = cli_given(&ctx->args, CLI_OPT_AGREED);
    const bool has_content = cli_given(&ctx->args, CLI_OPT_CONTENT);
    struct progress progress;
    uint32_t peers = agreed ? 1 : 0;
    const char *version_text = cli_text(&ctx->args, CLI_OPT_VERSION);
    int code = read_timeout(ctx, MSY_DEFAULT_TIMEOUT, &timeout_ms);
    if (code == CLI_EXIT_DONE) {
        code = find_space(ctx, name, &space);
    }
    code = code == CLI_EXIT_DONE ? read_peers(ctx, &peers) : code;
    /* The slices below name a version, which even a node that has left may have. */
    if (code == CLI_EXIT_DONE && version_text == NULL &&
        meshsync_wait(space, NULL, 0, 0, &error) == MESHSYNC_E_STATE) {
        code = cli_error(ctx, MESHSYNC_E_STATE, &error);
    }
    if (code == CLI_EXIT_DONE && cli_given(&ctx->args, CLI_OPT_RELAY)) {
        code = space_relay_wait(ctx, space, timeout_ms);
    }
    code = code == CLI_EXIT_DONE ? progress_begin(&progress, ctx, "syncing") : code;
    if (code == CLI_EXIT_DONE && cli_given(&ctx->args, CLI_OPT_STORED)) {
        code = space_storage_exchange(&progress, space, false);
    }
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    /* The wait for contents counts the other devices, which may be behind a hub. */
    const bool counts_copies = has_content && peers > 0 && !agreed;
    if (counts_copies) {
        copies_warn_of_route(ctx, true);
    }
    meshsync_token token = {.len = 0};
    meshsync_status status = version_text != NULL
                                 ? meshsync_token_parse(version_text, &token, &error)
                                 : meshsync_space_version(space, &token, &error);
    const bool omits_files = has_content || cli_given(&ctx->args, CLI_OPT_NO_CONTENT);
    const struct sliced_wait wait = {agreed        ? meshsync_wait_agreed
                                     : omits_files ? wait_for_changes
                                                   : meshsync_wait,
                                     counts_copies ? 1 : peers, timeout_ms};
    code = status == MESHSYNC_OK ? wait_for_version(ctx, space, &token, wait)
                                 : cli_error(ctx, status, &error);
    code =
        code == CLI_EXIT_DONE && has_content ? wait_for_contents(&progress, &token, peers) : code;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    warn_if_not_admitted(ctx, space);
    if (!ctx->json) {
        return CLI_EXIT_DONE;
    }
    json_t *line = json_object();
    if (!json_put(line, "space", json_string(name)) ||
        !json_put(line, "version", json_of_token(&token)) ||
        !json_put(line, "peers", json_of_u64(peers))) {
        json_decref(line);
        return no_memory(ctx);
    }
    return json_line(ctx, line) ? CLI_EXIT_DONE : no_memory(ctx);
}

int cmd_wait(struct cli_context *ctx, int argc, char **argv)
{
    if (argc > 1 && cli_given(&ctx->args, CLI_OPT_VERSION)) {
        return cli_usage(ctx, "a version belongs to one space; name only that space");
    }
    int code = CLI_EXIT_DONE;
    for (int i = 0; i < argc && code == CLI_EXIT_DONE; i++) {
        code = wait_in_space(ctx, argv[i]);
    }
    return code;
}
