/* SPDX-License-Identifier: Apache-2.0 */
/* The topics by which commands are grouped, and the forms of help that cover all commands. */
#ifndef MESHNODE_HELP_H
#define MESHNODE_HELP_H

#include "cli.h"

#define HELP_SYNOPSIS "meshnode [-d DIR] [--json] COMMAND [arguments] [options]"
extern const char help_introduction[];
extern const char help_exit_codes[];

/* Returns NULL past the last topic. */
const char *help_topic_title(size_t topic);
/* Calls `visit` for each command of a topic. Each command belongs to one topic. */
void help_each(struct io *io, size_t topic,
               void (*visit)(struct io *io, const struct cli_command *command));

/* Prints the everyday commands and the topics. */
void help_screen(struct io *io);
/* Lists the commands of the topic with this name, or returns false if there is none. */
bool help_topic(struct io *io, const char *topic);
/* Prints the manual page, in the language of troff. */
void help_man(struct io *io);
/* Prints a line of JSON for each command, from which the site is built. Returns an exit code. */
int help_json(struct cli_context *ctx);

#endif
