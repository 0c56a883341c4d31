/* SPDX-License-Identifier: Apache-2.0 */
/* Translates the collection and the versions that a command names, which its synopsis locates. */
#include "versions/project_route.h"

#include <stdio.h>
#include <string.h>

#include "base/internal_collections.h"
#include "commands.h"
#include "commands/space_relay.h"
#include "commands/space_storage.h"
#include "ml/branch.h"
#include "ml/rollout.h"
#include "versions/versions.h"

bool project_route_takes_space(const struct cli_command *command)
{
    const char *first = command->arguments + (command->arguments[0] == '[');
    return strncmp(first, "SPACE", 5) == 0 ||
           (strncmp(command->name, "space ", 6) == 0 && strncmp(first, "NAME", 4) == 0 &&
            command->handler != cmd_space_create);
}

static bool narrow_destroys(const struct cli_command *command)
{
    return command->handler == cmd_space_leave || command->handler == cmd_storage_remove ||
           command->handler == cmd_relay_remove;
}

bool project_route_may_omit(const struct cli_command *command)
{
    static const char *const groups[] = {"access", "storage", "space", "relay", "bundle"};
    for (size_t i = 0; i < sizeof groups / sizeof *groups; i++) {
        if (strncmp(command->name, groups[i], strlen(groups[i])) == 0) {
            return project_route_takes_space(command) && !narrow_destroys(command);
        }
    }
    return false;
}

void project_route_insert(struct cli_args *args, int index, char *argument)
{
    memmove(args->argv + index + 1, args->argv + index,
            (size_t)(++args->argc - index) * sizeof *args->argv);
    args->argv[index] = argument;
}

/* True if the synopsis has this placeholder for an argument. */
static bool narrow_is(const struct cli_command *command, int index, const char *placeholder)
{
    const char *word = command->arguments;
    for (; index > 0 && word != NULL; index--) {
        word = strchr(word + 1, ' ');
    }
    word = word != NULL ? word + strspn(word, " [") : "";
    return strcspn(word, " ]") == strlen(placeholder) &&
           strncmp(word, placeholder, strlen(placeholder)) == 0;
}

/* Returns the index of the argument that names a collection, or 0. */
static int narrow_find_collection(const struct cli_context *ctx)
{
    const cli_handler handler = ctx->command->handler;
    const int argc = ctx->args.argc;
    if (handler == cmd_content_want || handler == cmd_branch) { /* Another argument follows. */
        const bool deletes = handler == cmd_content_want && cli_given(&ctx->args, CLI_OPT_DELETE);
        return argc > (deletes ? 1 : 2);
    }
    for (int i = 1; i < argc; i++) {
        if (handler == cmd_collection || narrow_is(ctx->command, i, "COLLECTION")) {
            return i;
        }
    }
    return 0;
}

meshsync_status project_route_version(const struct cli_context *ctx, meshsync_space *space,
                                      const char **name, struct msy_revision *revision,
                                      meshsync_error *error)
{
    const int index = narrow_find_collection(ctx);
    struct msy_data_set set;
    if (index == 0 || !versions_are_in(space)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_data_set_open(space, &set, error);
    status =
        status == MESHSYNC_OK ? msy_data_set_select(&set, ctx->args.argv[index], error) : status;
    return status == MESHSYNC_OK            ? msy_revision_translate(&set, name, revision, error)
           : status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK
                                            : status;
}

int project_route_whole(struct cli_context *ctx, meshsync_space *space)
{
    char shown[MSY_WC_SHOWN_BYTES], text[CLI_MESSAGE_BYTES_MAX];
    (void)snprintf(text, sizeof text, "meshnode: this covers the whole project '%s'\n",
                   msy_wc_show(meshsync_space_name(space), shown));
    if (!ctx->json) {
        io_err(&ctx->io, text);
    }
    if ((ctx->command->handler == cmd_access_revoke ||
         ctx->command->handler == cmd_access_replace) &&
        msy_wc_lookup_outsider(meshsync_space_id(space), shown)) {
        cli_warn(ctx,
                 "this work tree also has pins with their own members, such as '%s'; repeat the "
                 "command with each of them",
                 shown);
    }
    return CLI_EXIT_DONE;
}

/* Returns NULL for a collection that is not the path's. */
static char *narrow_collection(char *own, char *given)
{
    return strcmp(given, MSY_WC_FILES) == 0 || strcmp(given, own) == 0 ? own
           : msy_collection_is_reserved(given)                         ? given
                                                                       : NULL;
}

static int narrow_refuse(struct cli_context *ctx, const char *path, const char *collection)
{
    return cli_fail(ctx, MESHSYNC_E_NOT_FOUND,
                    "'%s' has no collection '%.64s'; its files are in '" MSY_WC_FILES "'", path,
                    collection);
}

/* Sets the option --collection. */
static int narrow_option(struct cli_context *ctx, const char *path, const char *own)
{
    struct cli_args *args = &ctx->args;
    int at = 0;
    while (at < args->given_count && args->given[at].option != CLI_OPT_COLLECTION) {
        at++;
    }
    if (at == CLI_GIVEN_MAX) {
        return cli_usage(ctx, "too many options: at most %d are allowed", CLI_GIVEN_MAX - 1);
    }
    const char *given = at < args->given_count ? args->given[at].text : own;
    if (strcmp(given, MSY_WC_FILES) != 0 && strcmp(given, own) != 0) {
        return narrow_refuse(ctx, path, given);
    }
    args->given_count += at == args->given_count;
    args->given[at].option = CLI_OPT_COLLECTION;
    args->given[at].text = own;
    return CLI_EXIT_DONE;
}

/* 'tag' translates its own, after it has read the storage. */
static int narrow_versions(struct cli_context *ctx, const struct msy_data_set *set)
{
    enum { NAMES_MAX = 3 };
    static struct msy_revision revisions[NAMES_MAX];
    const struct cli_command *command = ctx->command;
    struct cli_args *args = &ctx->args;
    meshsync_error error = {.status = MESHSYNC_OK};
    meshsync_status status = MESHSYNC_OK;
    for (int i = 1; i < args->argc && i < NAMES_MAX && status == MESHSYNC_OK; i++) {
        const char *name = args->argv[i];
        const bool is_pin = i == 1 && (command->handler == cmd_content_pin ||
                                       command->handler == cmd_content_unpin);
        if (narrow_is(command, i, "VERSION")) {
            status = msy_revision_translate(set, &name, &revisions[i], &error);
            args->argv[i] = name != args->argv[i] ? revisions[i].stored : args->argv[i];
        } else if (is_pin || command->handler == cmd_rollout) {
            if (!msy_wc_qualify(set->collection, name, revisions[i].stored)) {
                return cli_usage(ctx, "the name '%.64s' is too long", name);
            }
            args->argv[i] = revisions[i].stored;
        }
    }
    for (int i = 0; i < args->given_count && status == MESHSYNC_OK; i++) {
        /* No command takes two of these. */
        if (command->handler != cmd_tag &&
            cli_options_have(CLI_OPTIONS(CLI_OPT_AT, CLI_OPT_TO, CLI_OPT_FROM_VERSION),
                             args->given[i].option)) {
            status = msy_revision_translate(set, &args->given[i].text, &revisions[0], &error);
        }
    }
    return status == MESHSYNC_OK ? CLI_EXIT_DONE : cli_error(ctx, status, &error);
}

int project_route_narrow(struct cli_context *ctx, const struct msy_data_set *set, const char *path)
{
    static char own[MSY_WC_COLLECTION_BYTES];
    const struct cli_command *command = ctx->command;
    struct cli_args *args = &ctx->args;
    memcpy(own, set->collection, sizeof own);
    if (narrow_destroys(command)) {
        return cli_fail(ctx, MESHSYNC_E_REFUSED,
                        "'%s' is one path of a project, and '%s' would affect all of them; if you "
                        "mean that, give " MSY_WC_PROJECT_NAME " instead",
                        path, command->name);
    }
    const int code = narrow_versions(ctx, set);
    const int index = narrow_find_collection(ctx);
    if (code != CLI_EXIT_DONE) {
        return code;
    }
    if (index > 0) {
        char *meant = narrow_collection(own, args->argv[index]);
        if (meant == NULL) {
            return narrow_refuse(ctx, path, args->argv[index]);
        }
        args->argv[index] = meant;
    } else if (command->handler == cmd_content_want &&
               (args->argc > 1 || cli_given(args, CLI_OPT_DELETE))) {
        project_route_insert(args, 1, own);
    } else if (cli_accepts(command, CLI_OPT_COLLECTION) &&
               strncmp(command->name, "folder", 6) != 0) {
        return narrow_option(ctx, path, own);
    } else if (command->handler != cmd_content_unpin && command->handler != cmd_rollout) {
        return project_route_whole(ctx, set->space);
    }
    return CLI_EXIT_DONE;
}
