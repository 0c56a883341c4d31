/* SPDX-License-Identifier: Apache-2.0 */
/* Records the addresses on which each share is served, and gives them to 'run --shares'. */
#ifndef MESHNODE_SHARE_SERVING_H
#define MESHNODE_SHARE_SERVING_H

#include "share/sharing.h"

/* Records how the node serves ctx->space now. `ticket` may be NULL. */
meshsync_status serving_record(struct sharing *sharing, const char *ticket);

/* 'run' calls the rest, in this order. */

/* Reads the records of the open node. With --shares, adds their options other than --listen to
 * ctx->args. Sets *reopens if one of them applies only when a node is opened. */
int serving_load(struct cli_context *ctx, bool *reopens);
/* Listens on an address, and prints it. */
meshsync_status serving_listen(struct cli_context *ctx, const char *address, meshsync_error *error);
/* Listens on the recorded addresses, or, without --shares, mentions that option. */
int serving_start(struct cli_context *ctx);
bool serving_is_listening(void);

#endif
