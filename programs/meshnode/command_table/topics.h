/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of the command table. Each row has the name, arguments, help text, options and handler
 * of a command. */
#ifndef MESHNODE_COMMAND_TABLE_TOPICS_H
#define MESHNODE_COMMAND_TABLE_TOPICS_H

#include "commands.h"

/* Options of the commands that create a missing node. */
#define CREATE_OPTIONS CLI_OPT_ENCRYPT, CLI_OPT_COST
/* Options of the commands that may wait for files. */
#define FETCH_OPTIONS CLI_OPT_TIMEOUT, CLI_OPT_VERBOSE

/* A subcommand must precede the command that has only its first word. */
struct cli_topic {
    const struct cli_command *rows;
    size_t count;
};
#define CLI_TOPIC(array)                                                                           \
    {                                                                                              \
        .rows = (array), .count = sizeof(array) / sizeof *(array)                                  \
    }

extern const struct cli_topic cli_node_commands;
extern const struct cli_topic cli_sharing_commands;
extern const struct cli_topic cli_mesh_commands;
extern const struct cli_topic cli_data_commands;
extern const struct cli_topic cli_history_commands;
extern const struct cli_topic cli_operation_commands;

#endif
