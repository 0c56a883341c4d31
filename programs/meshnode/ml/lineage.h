/* SPDX-License-Identifier: Apache-2.0 */
/* The 'lineage' command. */
#ifndef MESHNODE_ML_LINEAGE_H
#define MESHNODE_ML_LINEAGE_H

#include "cli.h"

extern const char lineage_details[];
int cmd_lineage(struct cli_context *ctx, int argc, char **argv);

#endif
