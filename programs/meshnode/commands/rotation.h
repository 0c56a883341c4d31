/* SPDX-License-Identifier: Apache-2.0 */
/* Key rotation, as far as 'run' and 'doctor' need it. */
#ifndef MESHNODE_COMMANDS_ROTATION_H
#define MESHNODE_COMMANDS_ROTATION_H

#include "cli.h"

/* True for a list of node ids of 8 to 64 hex digits, separated by commas or spaces. */
bool rotation_ids_valid(const char *ids);
/* Rotates the key of the closed node if there is one, and its id is in the list. Returns an exit
 * code. */
int rotation_at_start(struct cli_context *ctx, const char *ids);
/* Says who must take the step. */
const char *rotation_advice(const meshsync_rotation_step *step);
/* Returns the step's command, which the caller frees. It is "" if there is none, and NULL if out of
 * memory. */
char *rotation_command(const meshsync_space_info *info, const meshsync_rotation_step *step,
                       const uint8_t id[MESHSYNC_NODE_ID_BYTES]);

#endif
