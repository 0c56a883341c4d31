/* SPDX-License-Identifier: Apache-2.0 */
/* The sampler records a started node's activity, reports unusual activity, and starts the timed
 * sync rounds of a metered node. It has its own thread, except in a simulation. */
#ifndef MSY_NODE_SAMPLER_H
#define MSY_NODE_SAMPLER_H

#include <meshsync/outlook.h>

#include "node/common.h"

/* Sets node->sampler, before any thread of the node runs. */
meshsync_status msy_sampler_open(meshsync_node *node, meshsync_error *error);
meshsync_status msy_sampler_start(meshsync_node *node, meshsync_error *error);
/* Ends the thread of a closing node. This and the next function accept a node without a sampler. */
void msy_sampler_stop(meshsync_node *node);
void msy_sampler_free(meshsync_node *node);
/* Does the work that is due. Returns true if it has spent a token, and the caller must run a sync
 * round. */
bool msy_sampler_step(meshsync_node *node);

/* Works on any node. A client asks the folder's owner. */
meshsync_status msy_node_outlook(meshsync_node *node, meshsync_outlook *outlook,
                                 meshsync_error *error);

#endif
