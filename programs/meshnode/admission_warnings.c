/* SPDX-License-Identifier: Apache-2.0 */
/* Explains, in warnings and timeout errors, why this device has not been admitted to a space. */
#include "admission_warnings.h"

#include <stdio.h>
#include <string.h>

#include "commands.h"
#include "ml/branch.h"
#include "ml/profile.h"
#include "ml/rollout.h"
#include "ml/text.h"

void warn_if_not_admitted(struct cli_context *ctx, meshsync_space *space)
{
    meshsync_refusal refusal = {.size = sizeof refusal};
    if (meshsync_space_refusal(space, &refusal, NULL) == MESHSYNC_OK &&
        refusal.reason != MESHSYNC_REFUSAL_NONE) {
        cli_warn(ctx, "%s", refusal.message);
    }
}

/* These commands build on earlier decisions, which a restored node may have forgotten. */
static void warn_if_not_caught_up(struct cli_context *ctx)
{
    static const char *const commands[] = {"access ", "space invite", "rollout", "undo", "erase"};
    meshsync_catch_up state = {.size = sizeof state};
    for (size_t i = 0; i < sizeof commands / sizeof commands[0]; i++) {
        if (strncmp(ctx->command->name, commands[i], strlen(commands[i])) == 0 &&
            meshsync_space_catch_up_get(ctx->space, &state, NULL) == MESHSYNC_OK &&
            state.caught_up == 0 && state.has_data != 0) {
            cli_warn(ctx, "%s", state.message);
        }
    }
}

void warn_if_write_stays_local(struct cli_context *ctx)
{
    const struct cli_args *args = &ctx->args;
    const cli_handler handler = ctx->command->handler;
    const bool local = handler == cmd_space_leave || handler == cmd_space_compact ||
                       handler == cmd_space_caught_up ||
                       strncmp(ctx->command->name, "content ", strlen("content ")) == 0;
    const bool reads = (ctx->command->flags & CLI_WRITES) == 0 ||
                       cli_given(args, CLI_OPT_DRY_RUN) || cli_given(args, CLI_OPT_INVITES) ||
                       cmd_profile_reads(ctx) || cmd_branch_reads(ctx) || cmd_rollout_reads(ctx) ||
                       cmd_text_reads(ctx) || (handler == cmd_tag && cmd_tag_reads(args)) ||
                       (handler == cmd_erase && args->argc == 1);
    const bool warned = handler == cmd_space_invite && !cli_given(args, CLI_OPT_WITHDRAW);
    if (ctx->space != NULL && !local && !reads && !warned) {
        warn_if_not_admitted(ctx, ctx->space);
    }
    if (ctx->space != NULL && !local && (!reads || cli_given(args, CLI_OPT_DRY_RUN))) {
        warn_if_not_caught_up(ctx);
    }
}

const char *explain_timeout(meshsync_space *space, const char *text,
                            char message[TIMEOUT_MESSAGE_BYTES])
{
    meshsync_space_info info = {.size = sizeof info};
    if (meshsync_space_get_info(space, &info, NULL) == MESHSYNC_OK && info.outdated_peers > 0) {
        const uint8_t *id = info.outdated_peer;
        (void)snprintf(message, TIMEOUT_MESSAGE_BYTES,
                       "%s; the release of peer %02x%02x%02x%02x is older than 0.5: upgrade "
                       "meshsync there",
                       text, id[0], id[1], id[2], id[3]);
        return message;
    }
    meshsync_refusal refusal = {.size = sizeof refusal};
    const bool known = meshsync_space_refusal(space, &refusal, NULL) == MESHSYNC_OK &&
                       refusal.reason != MESHSYNC_REFUSAL_NONE;
    meshsync_catch_up state = {.size = sizeof state};
    const bool lacks = meshsync_space_catch_up_get(space, &state, NULL) == MESHSYNC_OK &&
                       state.has_data != 0 && state.caught_up == 0;
    const char *why = known ? refusal.message : lacks ? state.message : "";
    (void)snprintf(message, TIMEOUT_MESSAGE_BYTES, "%s%s%s", text, why[0] != '\0' ? "; " : "", why);
    return message;
}
