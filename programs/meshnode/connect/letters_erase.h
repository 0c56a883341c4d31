/* SPDX-License-Identifier: Apache-2.0 */
/* Extends erasures to the messages in dead letters. Any thread may call these functions. */
#ifndef MESHNODE_CONNECT_LETTERS_ERASE_H
#define MESHNODE_CONNECT_LETTERS_ERASE_H

#include <jansson.h>

#include "cli.h"

/* Destroys the letters whose key or space was erased. It is cheap if no erasure is new. */
meshsync_status letters_follow_erasures(meshsync_node *node, meshsync_error *error);
/* The same for a command. Returns its exit code. */
int letters_erase(struct cli_context *ctx);

#endif
