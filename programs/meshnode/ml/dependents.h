/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the copies that an erasure leaves, and the state that a drop leaves, in ctx->space. */
#ifndef MESHNODE_ML_DEPENDENTS_H
#define MESHNODE_ML_DEPENDENTS_H

#include <jansson.h>

#include "cli.h"

struct dependents {
    struct cli_context *ctx;
    json_t *list; /* The caller releases it. */
    meshsync_status status;
    meshsync_error error;
};

/* Finds the copies of an erasure, or with NULL the dependents of the whole collection. */
void dependents_find(struct cli_context *ctx, const char *collection,
                     const meshsync_erasure *erasure, struct dependents *found);
/* Warns of each one, and of a failed search. */
void dependents_warn(const struct dependents *found);

#endif
