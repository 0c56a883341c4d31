/* SPDX-License-Identifier: Apache-2.0 */
/* Opens a node whose store, clock and writer are provided by the simulator. */
#include "node/simulation.h"

#include "node/node.h"
#include "node/services.h"

meshsync_status msy_simulation_open(const meshsync_options *options,
                                    const struct msy_simulation *simulation, meshsync_node **out,
                                    meshsync_error *error)
{
    meshsync_node *node = NULL;
    meshsync_status status = msy_node_new(options, &node, error);
    *out = NULL;
    if (node == NULL) {
        return status;
    }
    node->simulation = simulation;
    node->writer.simulation = simulation;
    node->notices.clock = &simulation->clock;
    node->store = simulation->store;
    node->entropy = simulation->entropy;
    memcpy(node->id, msy_identity_public(simulation->identity), sizeof node->id);
    status = msy_node_open_network(node, error);
    if (status == MESHSYNC_OK && simulation->content_disk != NULL) {
        status = msy_files_service.opening[MSY_SERVICE_OPEN](node, error);
    }
    if (status != MESHSYNC_OK) {
        msy_node_finish(node);
        return status;
    }
    *out = node;
    return MESHSYNC_OK;
}
