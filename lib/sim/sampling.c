/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the sampler of a simulated node, which belongs to the node's handle. */
#include "node/sampler.h"
#include "sim/cluster.h"

meshsync_status meshsync_sim_sample(meshsync_sim *sim, uint32_t node, uint64_t syncs_per_day,
                                    uint64_t sync_bytes)
{
    struct msy_sim_node *found = msy_sim_node(sim, node);
    if (found == NULL || (syncs_per_day != 0 && syncs_per_day < 4) || syncs_per_day > 1440 ||
        sync_bytes > MSY_PACE_ROUND_ALL) {
        return MESHSYNC_E_INVALID;
    }
    found->samples = true;
    found->syncs_per_day = syncs_per_day;
    found->sync_bytes = sync_bytes != 0 ? sync_bytes : MSY_PACE_ROUND_ALL;
    return MESHSYNC_OK;
}

void msy_sim_sampling_step(struct msy_sim_node *node)
{
    const meshsync_metered metered = (meshsync_metered)node->metered;
    meshsync_node *handle = NULL;
    meshsync_error error;
    meshsync_status status = meshsync_sim_node(node->sim, node->index, &handle, &error);
    if (status == MESHSYNC_OK && node->app->sampler == NULL) {
        status = msy_sampler_open(node->app, &error);
    }
    if (status != MESHSYNC_OK) {
        msy_sim_fail(node->sim, status, error.message);
        return;
    }
    node->app->options.syncs_per_day = node->syncs_per_day;
    msy_network_meter(node->app->network, metered);
    if (msy_sampler_step(node->app) &&
        meshsync_sim_meter(node->sim, node->index, metered, node->sync_bytes) != MESHSYNC_OK) {
        msy_sim_fail(node->sim, MESHSYNC_E_INTERNAL, "cannot start a timed sync round");
    }
}
