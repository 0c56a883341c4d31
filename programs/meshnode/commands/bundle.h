/* SPDX-License-Identifier: Apache-2.0 */
/* The part of 'bundle create' that 'audit export' shares. */
#ifndef MESHNODE_COMMANDS_BUNDLE_H
#define MESHNODE_COMMANDS_BUNDLE_H

#include "cli.h"

/* Writes a bundle as --since and --content select. Returns an exit code. */
int bundle_write(struct cli_context *ctx, const char *space_name, const char *file,
                 meshsync_bundle_info *info);

#endif
