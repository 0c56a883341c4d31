/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the node of a command, and decides whether an argument names a space or a pushed path. */
#include <libgen.h>
#include <meshsync/storage.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "commands.h"
#include "commands/space_storage.h"
#include "home_paths.h"
#include "secret/unlock.h"
#include "share/sharing.h"
#include "versions/project_route.h"
#include "versions/versions.h"
#include "workcopy/manifest.h"

/* The second forms of two commands, whose help describes them. A running node never gets them. */
static const struct cli_command route_status = {.name = "status",
                                                .arguments = "[PATH...]",
                                                .options = CLI_OPTIONS(CLI_OPT_VERBOSE),
                                                .flags = CLI_LOCAL | CLI_PRINTS | CLI_ANY_ARGS,
                                                .handler = cmd_path_status};
static const struct cli_command route_diff = {
    .name = "diff",
    .arguments = "PATH [VERSION [VERSION]]",
    .options = CLI_OPTIONS(CLI_OPT_ONLY, CLI_OPT_LINES, VERSIONS_NETWORK_OPTIONS),
    .flags = CLI_LOCAL | CLI_PRINTS,
    .args_min = 1,
    .args_max = 3,
    .handler = cmd_path_diff};

/* Returns the node that the user has chosen, or NULL. */
static const char *route_given(const struct cli_context *ctx)
{
    static struct home_buffer expanded;
    const char *dir = cli_text(&ctx->args, CLI_OPT_DIR);
    dir = dir != NULL ? dir : getenv("MESHNODE_DIR");
    return dir != NULL && dir[0] != '\0' ? home_path(dir, &expanded) : NULL;
}

static void route_use(struct cli_context *ctx, const char *node)
{
    static char dir[PATH_MAX]; /* main() uses it after the command. */
    if (node[0] != '\0' && route_given(ctx) == NULL) {
        (void)snprintf(dir, sizeof dir, "%s", node);
        ctx->dir = dir;
    }
}

/* Chooses the node of a command that names no pushed path. */
static meshsync_status route_default(struct cli_context *ctx, meshsync_error *error)
{
    const cli_handler handler = ctx->command->handler;
    const char *given = route_given(ctx);
    struct msy_wc_lookup found;
    ctx->dir = given != NULL ? given : "./" SHARING_NODE_NAME;
    if (given != NULL || handler == cmd_share || handler == cmd_clone || handler == cmd_git_hook ||
        !cli_accepts(ctx->command, CLI_OPT_SECRET_FILE) || access(ctx->dir, F_OK) == 0) {
        return MESHSYNC_OK;
    }
    /* Elsewhere in a project, a command that can create a node still creates its own. */
    const bool creates = (ctx->command->flags & CLI_CREATES) != 0 ||
                         (handler == cmd_run && !cli_given(&ctx->args, CLI_OPT_SHARES));
    const meshsync_status status = msy_wc_lookup_here(!creates, &found, error);
    if (status == MESHSYNC_OK) {
        route_use(ctx, found.node);
    }
    return status == MESHSYNC_E_NOT_FOUND || cli_given(&ctx->args, CLI_OPT_CONFIG) ? MESHSYNC_OK
                                                                                   : status;
}

meshsync_status versions_lookup(const struct cli_context *ctx, const char *path,
                                struct msy_wc_lookup *found, meshsync_error *error)
{
    struct home_buffer expanded;
    return msy_wc_lookup(path != NULL ? home_path(path, &expanded) : NULL, route_given(ctx), found,
                         error);
}

void versions_choose_node(struct cli_context *ctx, const char *path)
{
    struct msy_wc_lookup found;
    (void)versions_lookup(ctx, path, &found, NULL); /* The command itself reports a failure. */
    route_use(ctx, found.node);
}

static meshsync_status route_open(struct cli_context *ctx, meshsync_node **node,
                                  meshsync_error *error)
{
    meshsync_options options;
    cli_node_options(ctx, &options);
    options.mode = MESHSYNC_MODE_READ;
    return cli_node_open(&options, node, error);
}

bool versions_have_storage(struct cli_context *ctx, const struct msy_wc_lookup *found)
{
    meshsync_storage_info info = {.size = sizeof info};
    meshsync_node *node = NULL;
    const bool has =
        route_open(ctx, &node, NULL) == MESHSYNC_OK &&
        meshsync_storage_get(sharing_space(node, found->space), &info, NULL) == MESHSYNC_OK;
    (void)meshsync_node_close(node); /* Nothing was written. */
    return has;
}

bool versions_are_in(meshsync_space *space)
{
    meshsync_collection_info versions = {.size = sizeof versions};
    return meshsync_collection_find(space, MSY_VERSIONS_COLLECTION, &versions, NULL) == MESHSYNC_OK;
}

/* The name of an ordinary space keeps its meaning. That of a pushed path's space does not, because
 * it may belong to a path of the same name in another project. */
static bool route_is_path(struct cli_context *ctx, const char *name)
{
    struct msy_wc_lookup found;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    const char *dot = strrchr(name, '.');
    if (versions_lookup(ctx, name, &found, NULL) == MESHSYNC_E_NOT_FOUND) {
        return false;
    }
    const bool is_path =
        (dot != NULL && strcmp(dot, ".mesh") == 0) || route_open(ctx, &node, NULL) != MESHSYNC_OK ||
        meshsync_space_find(node, name, &space, NULL) != MESHSYNC_OK || versions_are_in(space);
    (void)meshsync_node_close(node); /* Nothing was written. */
    return is_path;
}

static bool route_takes_second(struct cli_context *ctx, const struct cli_command *second)
{
    if (ctx->args.argc == 0) {
        return !cli_given(&ctx->args, CLI_OPT_DIR) && msy_wc_work_tree_has_pins();
    }
    return second == &route_status || ctx->args.argc == 1 || route_is_path(ctx, ctx->args.argv[0]);
}

static bool route_names_space(struct cli_context *ctx, const char *name)
{
    struct msy_wc_lookup found;
    meshsync_node *node = NULL;
    meshsync_space *space = NULL;
    (void)route_default(ctx, NULL); /* versions_route() reports a failure. */
    const bool names = versions_lookup(ctx, name, &found, NULL) != MESHSYNC_E_NOT_FOUND ||
                       route_open(ctx, &node, NULL) != MESHSYNC_OK ||
                       meshsync_space_find(node, name, &space, NULL) == MESHSYNC_OK;
    (void)meshsync_node_close(node); /* Nothing was written. */
    return names;
}

bool versions_have_project(void)
{
    struct msy_wc_lookup found;
    return msy_wc_lookup(MSY_WC_PROJECT_NAME, NULL, &found, NULL) != MESHSYNC_E_NOT_FOUND;
}

/* Returns true if the arguments are complete once the work tree's project precedes them. */
static bool route_omits_project(struct cli_context *ctx, int argc, char **argv)
{
    static char project[] = MSY_WC_PROJECT_NAME;
    char ignored[CLI_MESSAGE_BYTES_MAX];
    struct cli_command shorter = *ctx->command;
    shorter.args_min--;
    shorter.args_max--;
    if (!project_route_may_omit(ctx->command) || !versions_have_project() ||
        !cli_parse(&shorter, argc, argv, &ctx->args, ignored) ||
        cli_given(&ctx->args, CLI_OPT_HELP)) {
        return false;
    }
    const bool recovers = shorter.handler == cmd_storage_recover; /* There is no space yet. */
    if (ctx->args.argc > 0 && !recovers && route_names_space(ctx, ctx->args.argv[0])) {
        return false;
    }
    project_route_insert(&ctx->args, 0, project);
    return true;
}

bool versions_parse(struct cli_context *ctx, int argc, char **argv,
                    char message[CLI_MESSAGE_BYTES_MAX])
{
    const cli_handler handler = ctx->command->handler;
    const struct cli_command *second = handler == cmd_status ? &route_status
                                       : handler == cmd_diff ? &route_diff
                                                             : NULL;
    if (second != NULL && cli_parse(second, argc, argv, &ctx->args, message) &&
        !cli_given(&ctx->args, CLI_OPT_HELP)) {
        (void)route_default(ctx, NULL); /* versions_route() reports a failure. */
        if (route_takes_second(ctx, second)) {
            ctx->command = second;
            return true;
        }
    }
    if (route_omits_project(ctx, argc, argv)) {
        return true;
    }
    cli_args_fini(&ctx->args);
    return cli_parse(ctx->command, argc, argv, &ctx->args, message);
}

/* Returns the number of leading arguments that name an existing space. */
static int route_count_spaces(const struct cli_context *ctx)
{
    const struct cli_command *command = ctx->command;
    if (ctx->args.argc == 0 || command->handler == cmd_storage_recover ||
        (command->handler == cmd_sql && ctx->args.argc == 1)) {
        return 0;
    }
    return strcmp(command->arguments, "SPACE...") == 0 ? ctx->args.argc
                                                       : project_route_takes_space(command);
}

/* Replaces a Git revision after --at or --as with the version that it pins. */
static int route_revisions(struct cli_context *ctx, const char *path)
{
    static char versions[2][MSY_WC_NAME_BYTES];
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_options node_options;
    cli_node_options(ctx, &node_options);
    node_options.path = NULL;
    /* Only 'tag' asks other machines. */
    const meshsync_workcopy_options options = {
        .size = sizeof options,
        .node_options = &node_options,
        .directory = ctx->dir,
        .flags = ctx->command->handler == cmd_tag ? 0 : MESHSYNC_WORKCOPY_OFFLINE};
    for (int i = 0; i < ctx->args.given_count; i++) {
        struct cli_use *use = &ctx->args.given[i];
        char *version = versions[use->option == CLI_OPT_AT];
        if (use->option != CLI_OPT_AT && use->option != CLI_OPT_ALIAS_OF) {
            continue;
        }
        const meshsync_status status =
            msy_wc_lookup_revision(path, use->text, &options, version, &error);
        if (status != MESHSYNC_OK) {
            return cli_error(ctx, status, &error);
        }
        use->text = version[0] != '\0' ? version : use->text;
    }
    return CLI_EXIT_DONE;
}

/* Replaces a path or the project's file with the name of its space. The first argument also selects
 * the node. */
static int route_replace(struct cli_context *ctx, int index)
{
    static char names[CLI_GIVEN_MAX][MESHSYNC_NAME_BYTES_MAX + 1];
    meshsync_error error = {.status = MESHSYNC_OK};
    struct msy_wc_lookup found;
    meshsync_node *node = NULL;
    const char *given = ctx->args.argv[index];
    int code = CLI_EXIT_DONE;
    if (index >= CLI_GIVEN_MAX) {
        return cli_usage(ctx, "too many paths: at most %d are allowed", CLI_GIVEN_MAX);
    }
    meshsync_status status = versions_lookup(ctx, given, &found, &error);
    if (status == MESHSYNC_OK) {
        route_use(ctx, index == 0 ? found.node : "");
        code = found.is_project ? code : route_revisions(ctx, found.path);
        status = route_open(ctx, &node, &error);
    }
    meshsync_space *space = status == MESHSYNC_OK ? sharing_space(node, found.space) : NULL;
    if (code == CLI_EXIT_DONE && space == NULL) {
        code = status == MESHSYNC_OK || status == MESHSYNC_E_NOT_FOUND
                   ? cli_fail(ctx, MESHSYNC_E_NOT_FOUND, VERSIONS_NOT_ON_NODE, ctx->dir, given)
                   : cli_error(ctx, status, &error);
    } else if (code == CLI_EXIT_DONE) {
        struct msy_data_set set = {.space = space, .is_pushed = true, .is_project = true};
        memcpy(set.collection, found.collection, sizeof set.collection);
        (void)snprintf(names[index], sizeof names[index], "%s", meshsync_space_name(space));
        ctx->args.argv[index] = names[index];
        code = found.is_project              ? project_route_whole(ctx, space)
               : found.collection[0] != '\0' ? project_route_narrow(ctx, &set, given)
                                             : code;
    }
    (void)meshsync_node_close(node); /* Nothing was written. */
    return code;
}

/* A project is recovered whole, and so does not get the name of one path. */
static void route_recovery(struct cli_context *ctx)
{
    static char name[MSY_WC_NAME_BYTES];
    struct msy_wc_lookup path, project;
    if (versions_lookup(ctx, ctx->args.argv[0], &path, NULL) == MESHSYNC_OK &&
        versions_lookup(ctx, MSY_WC_PROJECT_NAME, &project, NULL) == MESHSYNC_OK &&
        memcmp(path.space, project.space, sizeof path.space) == 0) {
        msy_wc_space_stem(basename(dirname(project.path)), name);
        ctx->args.argv[0] = name;
    }
}

int versions_route(struct cli_context *ctx)
{
    const cli_handler handler = ctx->command->handler;
    const bool is_for_project =
        handler == cmd_project_create || (handler == cmd_share && ctx->args.argc == 0);
    const char *first = is_for_project ? VERSIONS_PROJECT : ctx->args.argv[0];
    meshsync_error error = {.status = MESHSYNC_OK};
    struct msy_wc_lookup found;
    meshsync_status status = route_default(ctx, &error);
    const bool is_second =
        (ctx->command == &route_status && first != NULL) || ctx->command == &route_diff;
    const bool is_pushed = (is_second || handler == cmd_share) &&
                           versions_lookup(ctx, first, &found, NULL) != MESHSYNC_E_NOT_FOUND;
    if (is_second && !is_pushed) {
        return cli_usage(
            ctx, "'%s' was never pushed or pulled here; run 'meshnode push' first, or %s", first,
            handler == cmd_path_diff ? "give a space and a version"
                                     : "omit it for the status of the node");
    }
    if (is_pushed || is_for_project || handler == cmd_push || handler == cmd_pull ||
        handler == cmd_log || handler == cmd_prune || handler == cmd_path_status ||
        handler == cmd_ls || handler == cmd_cat) {
        versions_choose_node(ctx, first);
        return CLI_EXIT_DONE;
    }
    if (handler == cmd_storage_recover) {
        route_recovery(ctx);
    }
    int code = CLI_EXIT_DONE;
    for (int i = 0; i < route_count_spaces(ctx) && code == CLI_EXIT_DONE; i++) {
        if (route_is_path(ctx, ctx->args.argv[i])) {
            code = route_replace(ctx, i);
            status = MESHSYNC_OK;
        }
    }
    return status == MESHSYNC_OK ? code
                                 : cli_usage(ctx, "%s; select one with -d DIR", error.message);
}
