/* SPDX-License-Identifier: Apache-2.0 */
/* The module header of lib/runtime/node, and the only header here that other modules include. It
 * declares the functions that open, start and close a node, and includes the headers for all other
 * node operations. */
#ifndef MSY_NODE_NODE_H
#define MSY_NODE_NODE_H

#include "ipc/server.h"
#include "node/build_info.h"
#include "node/catch_up.h"
#include "node/collection_create.h"
#include "node/common.h"
#include "node/compact_driver.h"
#include "node/concurrent_use.h"
#include "node/control_write.h"
#include "node/device_keys.h"
#include "node/erasure_driver.h"
#include "node/fields.h"
#include "node/folder_check.h"
#include "node/grant_revoke.h"
#include "node/invite_create_withdraw.h"
#include "node/node_stats.h"
#include "node/node_status.h"
#include "node/policy_write.h"
#include "node/snapshot.h"
#include "node/space_create_join_leave.h"
#include "node/space_info.h"
#include "node/space_upgrade.h"
#include "node/sync_round.h"
#include "node/txn.h"
#include "node/wait_replication.h"
#include "node/watch.h"

/* Opens a node. options must be complete and validated. */
meshsync_status msy_node_open(const meshsync_options *options, meshsync_node **node,
                              meshsync_error *error);
/* Opens a new node under a read key's `seed`, which never reaches the disk. */
meshsync_status msy_node_open_as(const meshsync_options *options, const uint8_t *seed,
                                 meshsync_node **node, meshsync_error *error);
/* The next two functions open a node in separate steps. msy_node_new() creates a node without
 * store, identity or network, and msy_node_open_network() adds the network. msy_node_finish() can
 * free the node after either step. */
meshsync_status msy_node_new(const meshsync_options *options, meshsync_node **node,
                             meshsync_error *error);
meshsync_status msy_node_open_network(meshsync_node *node, meshsync_error *error);
meshsync_status msy_node_start(meshsync_node *node, enum msy_net_mode mode, struct uv_loop_s *loop,
                               meshsync_error *error);
meshsync_status msy_node_close(meshsync_node *node);
meshsync_status msy_node_close_async(meshsync_node *node, meshsync_close_fn callback, void *user);
/* The last step of closing: stops the writer and frees everything. The network's event loop must
 * have ended. */
void msy_node_finish(meshsync_node *node);
/* Renames the files of a damaged store within their folder, so that a new store can be created. */
meshsync_status msy_node_set_aside(const char *folder, meshsync_error *error);

/*
 * Checks whether the calling thread may block. Returns E_IN_CALLBACK on the writer thread, on the
 * node's own network thread, and in callbacks on the application's event loop. Pass true for
 * `peers` if the caller intends to wait for the network. The check then fails on any thread that
 * runs the event loop.
 */
meshsync_status msy_node_may_block(const meshsync_node *node, bool peers, meshsync_error *error);
/* Like msy_node_may_block(), for a call that waits for an event. Also refuses simulated nodes,
 * because simulated time does not advance during a call. */
meshsync_status msy_node_may_wait(const meshsync_node *node, bool peers, meshsync_error *error);

#endif
