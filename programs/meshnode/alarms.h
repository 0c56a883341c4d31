/* SPDX-License-Identifier: Apache-2.0 */
/* Prints the alarms (events that need the user's attention) that occur during a command. Without a
 * running node, they would not be logged anywhere. */
#ifndef MESHNODE_ALARMS_H
#define MESHNODE_ALARMS_H

#include "cli.h"

/* Starts collecting alarms. */
int alarms_begin(struct cli_context *ctx, meshsync_queue **queue);
/* Closes the queue, which may be NULL. If `code` is CLI_EXIT_DONE, first prints the collected
 * alarms as warnings. Returns `code`. */
int alarms_end(struct cli_context *ctx, meshsync_queue *queue, int code);

#endif
