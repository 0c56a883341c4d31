/* SPDX-License-Identifier: Apache-2.0 */
/* Prints profiles and drift reports as tables or as JSON. Both functions return an exit code. */
#ifndef MESHNODE_ML_PROFILE_OUTPUT_H
#define MESHNODE_ML_PROFILE_OUTPUT_H

#include <meshsync/profile.h>

#include "cli.h"

int print_profile(struct cli_context *ctx, const meshsync_profile *profile);
int print_drift(struct cli_context *ctx, const meshsync_profile *before,
                const meshsync_profile *after, double threshold);

#endif
