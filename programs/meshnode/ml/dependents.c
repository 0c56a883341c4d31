/* SPDX-License-Identifier: Apache-2.0 */
/* Collects the results of meshsync/dependents.h as JSON, and prints them as warnings. */
#include "ml/dependents.h"

#include <stdlib.h>
#include <string.h>

#include <meshsync/dependents.h>

#include "home_paths.h"
#include "values/values.h"

static int32_t dependents_add(void *user, const meshsync_dependent *one)
{
    struct dependents *found = user;
    found->is_partial = found->is_partial || strcmp(one->kind, "unsearched") == 0;
    return json_array_append_new(found->list,
                                 json_pack("{ss ss ss ss ss}", "kind", one->kind, "space",
                                           one->space, "collection", one->collection, "reason",
                                           one->reason, "command", one->command));
}

static int32_t dependents_interrupted(void *user)
{
    return !io_alive(&((struct dependents *)user)->ctx->io);
}

/* Returns the folder for the options, which the caller frees. */
static char *dependents_begin(struct cli_context *ctx, struct dependents *found,
                              meshsync_dependents_options *options)
{
    /* A running node may have another working directory than its client. */
    char *folder = path_resolve(ctx->dir);
    *options = (meshsync_dependents_options){.size = sizeof *options,
                                             .folder = folder != NULL ? folder : ctx->dir,
                                             .found = dependents_add,
                                             .interrupt = dependents_interrupted,
                                             .user = found};
    *found = (struct dependents){.ctx = ctx, .list = json_array()};
    return folder;
}

void dependents_find(struct cli_context *ctx, const char *collection, struct dependents *found)
{
    meshsync_dependents_options options;
    char *folder = dependents_begin(ctx, found, &options);
    found->status = meshsync_collection_dependents(ctx->space, collection, &options, &found->error);
    free(folder);
}

meshsync_status dependents_erase(struct cli_context *ctx, const meshsync_erasure *erasure,
                                 struct dependents *found, meshsync_erase_report *report,
                                 meshsync_error *error)
{
    meshsync_dependents_options options;
    char *folder = dependents_begin(ctx, found, &options);
    options.dismiss = cli_given(&ctx->args, CLI_OPT_DISMISS);
    const meshsync_status status =
        meshsync_erase_with_copies(ctx->space, erasure, &options, report, error);
    free(folder);
    const bool is_pending =
        status != MESHSYNC_OK && meshsync_error_reason(error) == MESHSYNC_REASON_ERASURE_PENDING;
    return is_pending ? MESHSYNC_OK : status; /* The command words the report itself. */
}

void dependents_warn(const struct dependents *found)
{
    struct cli_context *ctx = found->ctx;
    for (size_t i = 0; i < json_array_size(found->list); i++) {
        const json_t *one = json_array_get(found->list, i);
        const char *command = json_string_value(json_object_get(one, "command"));
        cli_warn(ctx, "%s%s%s", json_string_value(json_object_get(one, "reason")),
                 command[0] != '\0' ? "; to remove that, run: " : "", command);
    }
    if (found->status != MESHSYNC_OK) {
        cli_warn(ctx, "more may remain, because the search failed: %s", found->error.message);
    }
}
