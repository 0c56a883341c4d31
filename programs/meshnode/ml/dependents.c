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
    const struct dependents *found = user;
    if (strcmp(one->kind, "letter") == 0) {
        return 0; /* The command deals with dead letters itself. */
    }
    return json_array_append_new(found->list,
                                 json_pack("{ss ss ss ss ss}", "kind", one->kind, "space",
                                           one->space, "collection", one->collection, "reason",
                                           one->reason, "command", one->command));
}

static int32_t dependents_interrupted(void *user)
{
    return !io_alive(&((struct dependents *)user)->ctx->io);
}

void dependents_find(struct cli_context *ctx, const char *collection,
                     const meshsync_erasure *erasure, struct dependents *found)
{
    /* A running node may have another working directory than its client. */
    char *folder = path_resolve(ctx->dir);
    const meshsync_dependents_options options = {.size = sizeof options,
                                                 .folder = folder != NULL ? folder : ctx->dir,
                                                 .found = dependents_add,
                                                 .interrupt = dependents_interrupted,
                                                 .user = found};
    *found = (struct dependents){.ctx = ctx, .list = json_array()};
    found->status =
        erasure != NULL
            ? meshsync_erasure_copies(ctx->space, erasure, &options, &found->error)
            : meshsync_collection_dependents(ctx->space, collection, &options, &found->error);
    free(folder);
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
