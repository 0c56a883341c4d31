/* SPDX-License-Identifier: Apache-2.0 */
/* Shows the alarms that a command causes. Without a running node there is no log to hold them. */
#ifndef MESHNODE_ALARMS_H
#define MESHNODE_ALARMS_H

#include "cli.h"

/* Starts collecting alarms. */
int alarms_begin(struct cli_context *ctx, meshsync_queue **queue);
/* Closes the queue, which may be NULL. Unless the command has failed with `code`, prints the alarms
 * as warnings first. Returns code. */
int alarms_end(struct cli_context *ctx, meshsync_queue *queue, int code);

#endif
