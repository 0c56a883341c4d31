/* SPDX-License-Identifier: Apache-2.0 */
/* Finds a command in the table, and tells what kind of output it has. */
#include <stdio.h>
#include <string.h>

#include "command_table/topics.h"
#include "ml/branch.h"
#include "ml/federated.h"
#include "ml/profile.h"
#include "ml/rollout.h"
#include "ml/rules.h"
#include "ml/text.h"
#include "versions/versions.h"

const struct cli_command *cli_command_at(size_t index)
{
    static const struct cli_topic *const topics[] = {
        &cli_node_commands, &cli_sharing_commands, &cli_mesh_commands,
        &cli_data_commands, &cli_history_commands, &cli_operation_commands};
    for (size_t i = 0; i < sizeof topics / sizeof *topics; i++) {
        if (index < topics[i]->count) {
            return &topics[i]->rows[index];
        }
        index -= topics[i]->count;
    }
    return NULL;
}

/* Returns the number of words of argv that match the command name (1 or 2), or 0 if they do not
 * match. */
static int table_match(const char *name, int argc, char **argv)
{
    size_t len = strlen(argv[0]);
    if (strncmp(name, argv[0], len) != 0) {
        return 0;
    }
    if (name[len] == '\0') {
        return 1;
    }
    return name[len] == ' ' && argc > 1 && strcmp(name + len + 1, argv[1]) == 0 ? 2 : 0;
}

/* Returns true if argv contains --type. With that option, "collection list X" is not a listing: it
 * creates the collection X in a space named "list". */
static bool table_has_type(int argc, char **argv)
{
    for (int i = 0; i < argc; i++) {
        if (strcmp(argv[i], "--type") == 0 || strncmp(argv[i], "--type=", 7) == 0) {
            return true;
        }
    }
    return false;
}

const struct cli_command *cli_find(int argc, char **argv, int *used)
{
    const struct cli_command *command = NULL;
    *used = 0;
    for (size_t i = 0; argc > 0 && (command = cli_command_at(i)) != NULL; i++) {
        *used = table_match(command->name, argc, argv);
        bool list = command->handler == cmd_collection && *used == 2;
        if (*used > 0 && !(list && table_has_type(argc, argv))) {
            return command;
        }
    }
    return NULL;
}

/* Returns true if argv contains a positional argument or a request for help. */
static bool table_has_arguments(int argc, char **argv)
{
    for (int i = 0; i < argc; i++) {
        if (strcmp(argv[i], "-d") == 0 || strcmp(argv[i], "--dir") == 0 ||
            strcmp(argv[i], "--secret-file") == 0 || strcmp(argv[i], "--secret-command") == 0) {
            i++;
        } else if (argv[i][0] != '-' || strcmp(argv[i], "--help") == 0 ||
                   strcmp(argv[i], "-h") == 0) {
            return true;
        }
    }
    return false;
}

const struct cli_command *cli_find_to_run(int argc, char **argv, int *used)
{
    const struct cli_command *command = cli_find(argc, argv, used);
    const bool decides =
        command != NULL &&
        (command->handler == cmd_access_grant || command->handler == cmd_access_revoke ||
         command->handler == cmd_access_replace || command->handler == cmd_access_recover ||
         command->handler == cmd_access_log || command->handler == cmd_access_name);
    if (decides && !table_has_arguments(argc - *used, argv + *used) && !versions_have_project()) {
        return cli_find(1, argv, used);
    }
    return command;
}

void cli_subcommands(const char *word, char text[CLI_MESSAGE_BYTES_MAX])
{
    const struct cli_command *command = NULL;
    size_t len = strlen(word);
    size_t at = 0;
    text[0] = '\0';
    for (size_t i = 0; (command = cli_command_at(i)) != NULL; i++) {
        if (strncmp(command->name, word, len) == 0 && command->name[len] == ' ' &&
            at + strlen(command->name) + 2 < CLI_MESSAGE_BYTES_MAX) {
            at += (size_t)snprintf(text + at, CLI_MESSAGE_BYTES_MAX - at, "%s%s",
                                   at > 0 ? ", " : "", command->name + len + 1);
        }
    }
}

bool cli_prints_secret(const struct cli_context *ctx)
{
    const struct cli_args *args = &ctx->args;
    if (ctx->command->handler == cmd_space_create || ctx->command->handler == cmd_token_create ||
        ctx->command->handler == cmd_relay_create || ctx->command->handler == cmd_relay_ticket) {
        return true;
    }
    return ctx->command->handler == cmd_space_invite && !cli_given(args, CLI_OPT_INVITES) &&
           !cli_given(args, CLI_OPT_WITHDRAW);
}

bool cli_prints_result(const struct cli_context *ctx)
{
    return (ctx->command->flags & CLI_PRINTS) != 0 || cli_prints_secret(ctx) ||
           cmd_rules_reads(ctx) || cli_given(&ctx->args, CLI_OPT_INVITES) ||
           cli_given(&ctx->args, CLI_OPT_DRY_RUN) || cmd_profile_reads(ctx) ||
           cmd_branch_reads(ctx) || cmd_rollout_reads(ctx) || cmd_budget_reads(ctx) ||
           cmd_text_reads(ctx) || cli_given(&ctx->args, CLI_OPT_REMOVE) ||
           cli_given(&ctx->args, CLI_OPT_BEGIN) ||
           (ctx->command->handler == cmd_tag && ctx->args.argc == 1);
}
