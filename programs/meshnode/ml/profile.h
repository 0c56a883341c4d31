/* SPDX-License-Identifier: Apache-2.0 */
/* The 'profile' and 'drift' commands. */
#ifndef MESHNODE_ML_PROFILE_H
#define MESHNODE_ML_PROFILE_H

#include "cli.h"

extern const char profile_details[];
extern const char drift_details[];

int cmd_profile(struct cli_context *ctx, int argc, char **argv);
/* Returns true for 'profile' without --publish. */
bool cmd_profile_reads(const struct cli_context *ctx);
int cmd_drift(struct cli_context *ctx, int argc, char **argv);

#endif
