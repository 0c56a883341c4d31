/* SPDX-License-Identifier: Apache-2.0 */
/* The commands for pushed paths. They always run in the user's process, where the library opens the
 * node or attaches to its owner. Functions that return int return an exit code. */
#ifndef MESHNODE_VERSIONS_VERSIONS_H
#define MESHNODE_VERSIONS_VERSIONS_H

#include "cli.h"
#include "workcopy/lookup.h"

#define VERSIONS_PROJECT ".meshproject" /* As a path, it stands for the project. */

/* Options of the commands that contact other machines. */
#define VERSIONS_NETWORK_OPTIONS                                                                   \
    CLI_OPT_PEER, CLI_OPT_PROXY, CLI_OPT_STORAGE, CLI_OPT_OFFLINE, CLI_OPT_TIMEOUT, CLI_OPT_VERBOSE

/* The help of the commands, after their summaries. */
#define VERSIONS_STATUS_DETAILS                                                                    \
    "'status PATH...' instead lists the unpushed changes in pushed paths. So does\n"               \
    "'status' without -d in a Git work tree that has pins, for all of them.\n"
#define VERSIONS_PUSH_DETAILS                                                                      \
    "Commit PATH.mesh, and give access with 'share'. No PATH means all pinned paths.\n"            \
    "A clone waits until another machine holds the version, or else exits with 3.\n"               \
    "So does a job, which needs only a write key in $MESHNODE_KEY.\n"
#define VERSIONS_PULL_DETAILS                                                                      \
    "Without PATH, pulls all pins of the Git work tree or directory. Unpushed work is\n"           \
    "never replaced without --force. A job needs only a read key in $MESHNODE_KEY.\n"
#define VERSIONS_PRUNE_DETAILS                                                                     \
    "Their pins stop working. Tagged and detached versions stay, as do 'main' and the\n"           \
    "versions that a Git branch, tag, stash or worktree pins, also on a remote.\n"

/* Takes the node and the path. */
#define VERSIONS_NOT_ON_NODE                                                                       \
    "the node in '%s' does not have '%s'; clone it with a ticket, or select another node with -d " \
    "DIR"

/* ---- path_commands.c ---- */
int cmd_project_create(struct cli_context *ctx, int argc, char **argv);
int cmd_push(struct cli_context *ctx, int argc, char **argv);
int cmd_pull(struct cli_context *ctx, int argc, char **argv);
int cmd_log(struct cli_context *ctx, int argc, char **argv);
int cmd_prune(struct cli_context *ctx, int argc, char **argv);
int cmd_path_status(struct cli_context *ctx, int argc, char **argv);
int cmd_path_diff(struct cli_context *ctx, int argc, char **argv);
/* Does the work of 'clone' for one version. `path` may be NULL. */
int versions_clone(struct cli_context *ctx, const char *ticket, const char *path);

/* ---- git_install.c and git_hook.c ---- */
int cmd_git_install(struct cli_context *ctx, int argc, char **argv);
int cmd_git_uninstall(struct cli_context *ctx, int argc, char **argv);
int cmd_git_hook(struct cli_context *ctx, int argc, char **argv);

/* ---- read_commands.c ---- */
int cmd_ls(struct cli_context *ctx, int argc, char **argv);
int cmd_cat(struct cli_context *ctx, int argc, char **argv);

/* ---- route.c ---- */
/* Like cli_parse() for ctx->command, which it replaces if 'status' or 'diff' names a path. */
bool versions_parse(struct cli_context *ctx, int argc, char **argv,
                    char message[CLI_MESSAGE_BYTES_MAX]);
/* Sets ctx->dir. If a pushed path stands for a space, replaces that argument with the space. */
int versions_route(struct cli_context *ctx);
/* Calls msy_wc_lookup() with the node that the user has chosen. */
meshsync_status versions_lookup(const struct cli_context *ctx, const char *path,
                                struct msy_wc_lookup *found, meshsync_error *error);
/* Sets ctx->dir to the node that a push or pull of `path` uses. `path` may be NULL. */
void versions_choose_node(struct cli_context *ctx, const char *path);
/* True in the work tree of a project. */
bool versions_have_project(void);
bool versions_have_storage(struct cli_context *ctx, const struct msy_wc_lookup *found);
/* Returns true for the space of a pushed path. */
bool versions_are_in(meshsync_space *space);

#endif
