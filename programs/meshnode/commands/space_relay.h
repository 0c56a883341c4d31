/* SPDX-License-Identifier: Apache-2.0 */
/* The commands with which a member uses the relay of a space. */
#ifndef MESHNODE_COMMANDS_SPACE_RELAY_H
#define MESHNODE_COMMANDS_SPACE_RELAY_H

#include "cli.h"

int cmd_relay_add(struct cli_context *ctx, int argc, char **argv);
int cmd_relay_remove(struct cli_context *ctx, int argc, char **argv);
int cmd_relay_status(struct cli_context *ctx, int argc, char **argv);

/* Does the part of 'wait' that --relay adds. Starts the node if none is running. */
int space_relay_wait(struct cli_context *ctx, meshsync_space *space, uint64_t timeout_ms);
/* Reports the relay, if there is one: as the key "relay" of `item`, and as text. */
bool space_relay_report(struct cli_context *ctx, meshsync_space *space, struct json_t *item);
bool space_relay_exists(meshsync_space *space);
/* True unless the node's last attempt to sync through the relay has failed. */
bool space_relay_works(const meshsync_space_relay *relay);

#endif
