/* SPDX-License-Identifier: Apache-2.0 */
/* Reports whether the node has caught up in a space. */
#ifndef MESHNODE_COMMANDS_CATCH_UP_H
#define MESHNODE_COMMANDS_CATCH_UP_H

#include "values/values.h"

/* Adds the key "catch_up" to `item`, and prints a line if the node has not caught up. */
bool catch_up_report(struct cli_context *ctx, const meshsync_catch_up *state, json_t *item);

#endif
