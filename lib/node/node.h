/* SPDX-License-Identifier: Apache-2.0 */
/* The module header of lib/node, and the only one that other modules include. It declares the
 * functions that open, start and close a node, and includes the headers for everything else that a
 * node does. */
#ifndef MSY_NODE_NODE_H
#define MSY_NODE_NODE_H

#include "node/backup.h"       /* A whole node in one file. */
#include "node/build_info.h"   /* Versions of the library's parts. */
#include "node/bundle.h"       /* Changes in a file. */
#include "node/common.h"       /* The node itself: checks, the application's objects, reading. */
#include "node/compact.h"      /* Forgetting old changes. */
#include "node/erasure.h"      /* Destroying values permanently. */
#include "node/exclusive.h"    /* One thread at a time. */
#include "node/fields.h"       /* Columns of collections. */
#include "node/folder_check.h" /* The folder of a node. */
#include "node/grant_revoke.h" /* Decisions about devices. */
#include "node/invites.h"      /* Tickets, and what is on record of them. */
#include "node/policy.h"       /* Policies of collections. */
#include "node/snapshot.h"     /* Reading one state. */
#include "node/space_admin.h"  /* Creates and changes spaces and collections. */
#include "node/sync_round.h"   /* Syncing over metered links. */
#include "node/txn.h"          /* Transactions before their commit. */
#include "node/upgrade.h"      /* From version 1 of a space to version 2. */
#include "node/wait.h"         /* Waiting for versions and peers. */
#include "node/watch.h"        /* Events for callbacks. */

/* Opens a node. options must be complete and validated. */
meshsync_status msy_node_open(const meshsync_options *options, meshsync_node **node,
                              meshsync_error *error);
/* Two separate steps of opening. msy_node_new() creates a node without store, identity or network,
 * and msy_node_open_network() adds the network. msy_node_finish() can free the node after either
 * step. */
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

/* Checks whether this thread may block. Returns E_IN_CALLBACK on the writer thread, on the node's
 * own network thread, and in callbacks on the application's loop. Set peers if the call would wait
 * for the network; such a call is never allowed on the thread that runs the loop. */
meshsync_status msy_node_may_block(const meshsync_node *node, bool peers, meshsync_error *error);
/* Like msy_node_may_block(), for a call that waits for an event. Also refuses simulated nodes,
 * because their time stands still during a call. */
meshsync_status msy_node_may_wait(const meshsync_node *node, bool peers, meshsync_error *error);
meshsync_status msy_node_get_stats(meshsync_node *node, meshsync_stats *stats);

#endif
