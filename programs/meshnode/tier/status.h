/* SPDX-License-Identifier: Apache-2.0 */
/* Reports the state of a space's cold tier. */
#ifndef MESHNODE_TIER_STATUS_H
#define MESHNODE_TIER_STATUS_H

#include <jansson.h>

#include "cli.h"

/* Returns false if the space has no tier, or only an empty one that was removed. */
bool cold_is_in_use(const meshsync_cold_status *cold, const char *dir);
/* Adds the member "cold" with --json, and otherwise prints lines that start with `indent`. Does
 * nothing without a tier. Returns false if out of memory. */
bool cold_summary(struct cli_context *ctx, meshsync_space *space, const char *indent,
                  json_t *object);

#endif
