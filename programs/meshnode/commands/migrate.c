/* SPDX-License-Identifier: Apache-2.0 */
/* The 'migrate' command. The library checks all records but meshnode's API tokens. */
#include <meshsync/compact.h>
#include <meshsync/relay.h>
#include <stdlib.h>
#include <string.h>

#include "audit/tokens.h"
#include "base/deadline.h"
#include "commands.h"
#include "durations.h"
#include "lookup.h"
#include "print.h"
#include "secret/unlock.h"
#include "values/values.h"

/* Release 0.3 knows a token's space only by its name. */
static int migrate_check_tokens(struct cli_context *ctx, meshsync_options options)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_node *node = NULL;
    struct token *tokens = NULL;
    size_t count = 0;
    options.mode = MESHSYNC_MODE_READ;
    meshsync_status status = cli_node_open(&options, &node, &error);
    if (status == MESHSYNC_E_STORE_VERSION) {
        return CLI_EXIT_DONE; /* It is too old to have tokens, or the migration refuses it too. */
    }
    status = status == MESHSYNC_OK ? token_list(node, &tokens, &count, &error) : status;
    int code = status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
    for (size_t i = 0; i < count && code == CLI_EXIT_DONE; i++) {
        if (tokens[i].name_is_reused && !token_expired(&tokens[i])) {
            code = cli_fail(ctx, MESHSYNC_E_STATE,
                            "release 0.3 would accept the token '%s' for another space, which now "
                            "has the name of its own: remove it with 'meshnode token revoke'",
                            tokens[i].name);
        }
    }
    free(tokens);
    if (node != NULL) {
        (void)meshsync_node_close(node);
    }
    return code;
}

/* Reads each mailbox to its end, and tells the members there to stop compressing. A failure is only
 * a warning, because the migration decides whether that space matters. */
static meshsync_status migrate_end_compression(struct cli_context *ctx, meshsync_options options,
                                               meshsync_error *error)
{
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    options.compression = MESHSYNC_COMPRESS_NONE;
    options.metered = MESHSYNC_METERED_NOTES;
    meshsync_status status = cli_node_open(&options, &node, error);
    status = status == MESHSYNC_OK ? meshsync_node_start(node, error) : status;
    for (uint32_t i = 0; status == MESHSYNC_OK && meshsync_space_at(node, i, &space) == MESHSYNC_OK;
         i++) {
        const meshsync_status result = meshsync_space_relay_wait(space, MSY_DEFAULT_TIMEOUT, error);
        if (result != MESHSYNC_OK && result != MESHSYNC_E_NOT_FOUND) {
            cli_warn(ctx, "space '%s': %s", meshsync_space_name(space), error->message);
        }
    }
    if (node != NULL) {
        (void)meshsync_node_close(node);
    }
    return status;
}

int cmd_migrate(struct cli_context *ctx, int argc, char **argv)
{
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options options;
    (void)argc;
    cli_node_options(ctx, &options);
    const int code =
        strcmp(argv[0], "0.3") == 0 ? migrate_check_tokens(ctx, options) : CLI_EXIT_DONE;
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    const bool is_ambiguous = strcmp(argv[0], "0.4") == 0; /* An upgrade, or a rollback. */
    meshsync_status status =
        meshsync_migrate(&options, is_ambiguous ? "0.4-rollback" : argv[0], &error);
    if (status == MESHSYNC_E_STATE && is_ambiguous &&
        strstr(error.message, "through a storage") != NULL) {
        cli_warn(ctx, "release 0.4 refuses a node that uses a storage; before you return to it, "
                      "run 'meshnode migrate 0.4-rollback'");
        status = meshsync_migrate(&options, argv[0], &error);
    }
    if (status == MESHSYNC_E_STATE &&
        strstr(error.message, "support compressed envelopes") != NULL) {
        if (is_ambiguous) {
            cli_warn(ctx, "release 0.4 would drop compressed envelopes from the relay; before you "
                          "return to it, run 'meshnode migrate 0.4-rollback'");
        }
        status = is_ambiguous ? MESHSYNC_OK : migrate_end_compression(ctx, options, &error);
        status = status == MESHSYNC_OK ? meshsync_migrate(&options, argv[0], &error) : status;
    }
    if (status != MESHSYNC_OK) {
        return cli_error(ctx, status, &error);
    }
    if (!ctx->json) {
        io_printf(&ctx->io, "the store has the format of release %.3s\n", argv[0]);
        return CLI_EXIT_DONE;
    }
    return json_line(ctx, json_pack("{s:s}", "release", argv[0])) ? CLI_EXIT_DONE : no_memory(ctx);
}
