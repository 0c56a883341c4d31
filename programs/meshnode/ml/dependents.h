/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the copies that an erasure leaves, and the state that a drop leaves, in ctx->space. */
#ifndef MESHNODE_ML_DEPENDENTS_H
#define MESHNODE_ML_DEPENDENTS_H

#include <jansson.h>

#include <meshsync/dependents.h>

#include "cli.h"

struct dependents {
    struct cli_context *ctx;
    json_t *list;    /* The caller releases it. */
    bool is_partial; /* The search of an erasure has failed. */
    meshsync_status status;
    meshsync_error error;
};

void dependents_find(struct cli_context *ctx, const char *collection, struct dependents *found);
/* Calls meshsync_erase_with_copies(), and collects the copies even if it fails. */
meshsync_status dependents_erase(struct cli_context *ctx, const meshsync_erasure *erasure,
                                 struct dependents *found, meshsync_erase_report *report,
                                 meshsync_error *error);
/* Warns of each one, and of a failed search. */
void dependents_warn(const struct dependents *found);

#endif
