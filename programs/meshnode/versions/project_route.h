/* SPDX-License-Identifier: Apache-2.0 */
/* Adapts a command that was written for a whole space to a project, or to one of its paths.
 * Functions that return int return an exit code. */
#ifndef MESHNODE_VERSIONS_PROJECT_ROUTE_H
#define MESHNODE_VERSIONS_PROJECT_ROUTE_H

#include "cli.h"
#include "workcopy/revision.h"

/* True if the first argument names an existing space. */
bool project_route_takes_space(const struct cli_command *command);
/* True for a command about members or routes that destroys nothing. It may omit the project of its
 * work tree. */
bool project_route_may_omit(const struct cli_command *command);
/* Inserts an argument, which must outlive the command. The parser leaves room for one. */
void project_route_insert(struct cli_args *args, int index, char *argument);

/* Restricts a command whose space was given as a path of a project to that path. One that cannot be
 * restricted says so, or is refused if it would destroy something. */
int project_route_narrow(struct cli_context *ctx, const struct msy_data_set *set, const char *path);
/* Says that a command covers the whole project. */
int project_route_whole(struct cli_context *ctx, meshsync_space *space);
/* If the command reads a collection of a project, calls msy_revision_translate() for that path. */
meshsync_status project_route_version(const struct cli_context *ctx, meshsync_space *space,
                                      const char **name, struct msy_revision *revision,
                                      meshsync_error *error);

#endif
