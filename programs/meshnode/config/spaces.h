/* SPDX-License-Identifier: Apache-2.0 */
/* Acts on the [space NAME] sections. */
#ifndef MESHNODE_CONFIG_SPACES_H
#define MESHNODE_CONFIG_SPACES_H

#include "daemon/settings.h"

/* Joins the spaces that ctx->node lacks, and adds their folders. Returns an exit code. */
int config_spaces_join(struct cli_context *ctx, const struct settings *settings);
/* Warns about ticket files with which a node could not join. */
void config_spaces_check(struct cli_context *ctx, const struct settings *settings);

#endif
