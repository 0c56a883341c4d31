/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The door of this room, the one header of it that other rooms include. It opens, starts and closes
 * a node; what a node can do stands in the headers that it includes.
 */
#ifndef MSY_NODE_NODE_H
#define MSY_NODE_NODE_H

#include "node/admin.h"     /* Creates and changes spaces and collections. */
#include "node/backup.h"    /* A whole node in one file. */
#include "node/build.h"     /* Versions of the library's parts. */
#include "node/bundle.h"    /* Changes in a file. */
#include "node/common.h"    /* The node itself: checks, the application's objects, reading. */
#include "node/compact.h"   /* Forgetting old changes. */
#include "node/decide.h"    /* Decisions about devices. */
#include "node/erasure.h"   /* Destroying values for good. */
#include "node/exclusive.h" /* One thread at a time. */
#include "node/fields.h"    /* Columns of collections. */
#include "node/invites.h"   /* Tickets, and what is on record of them. */
#include "node/place.h"     /* The folder of a node. */
#include "node/policy.h"    /* Policies of collections. */
#include "node/round.h"     /* Syncing over metered links. */
#include "node/snapshot.h"  /* Reading one state. */
#include "node/txn.h"       /* Transactions before their commit. */
#include "node/upgrade.h"   /* From version 1 of a space to version 2. */
#include "node/wait.h"      /* Waiting for versions and peers. */
#include "node/watch.h"     /* Events for callbacks. */

/* options must be complete and checked. */
meshsync_status msy_node_open(const meshsync_options *options, meshsync_node **node,
                              meshsync_error *error);
/* Two steps of opening: a node without store, identity and network; and its network.
 * msy_node_finish() frees the node after either. */
meshsync_status msy_node_new(const meshsync_options *options, meshsync_node **node,
                             meshsync_error *error);
meshsync_status msy_node_open_network(meshsync_node *node, meshsync_error *error);
meshsync_status msy_node_start(meshsync_node *node, enum msy_net_mode mode, struct uv_loop_s *loop,
                               meshsync_error *error);
meshsync_status msy_node_close(meshsync_node *node);
meshsync_status msy_node_close_async(meshsync_node *node, meshsync_close_fn callback, void *user);
/* The last step of closing: frees everything. Both threads must have ended. */
void msy_node_finish(meshsync_node *node);

/* Checks whether this thread may block. E_IN_CALLBACK on the writer thread, on the node's network
 * thread, and in callbacks on the caller's loop. peers: the call would wait for the network, so the
 * thread that runs the loop may never make it. */
meshsync_status msy_node_may_block(const meshsync_node *node, bool peers, meshsync_error *error);
/* The same for a call that waits until something happens. Simulated nodes refuse it, because their
 * time stands still during a call. */
meshsync_status msy_node_may_wait(const meshsync_node *node, bool peers, meshsync_error *error);
meshsync_status msy_node_get_stats(meshsync_node *node, meshsync_stats *stats);

#endif
