/* SPDX-License-Identifier: Apache-2.0 */
/* The owner's side of the commit socket. One thread accepts connections. Each connection has a
 * thread that executes its requests as an application thread would, so no client can delay another.
 * */
#ifndef MSY_IPC_SERVER_H
#define MSY_IPC_SERVER_H

#include "node/common.h"

/* Starts serving clients. Does nothing if the node already shares its folder. */
meshsync_status msy_share_start(meshsync_node *node, bool containers, meshsync_error *error);
/* Asks the threads to end after their current requests, without blocking. */
void msy_share_stop(meshsync_node *node);
/* Stops the threads, waits for them and removes the socket. Does nothing if there are none. */
void msy_share_end(meshsync_node *node);

#endif
