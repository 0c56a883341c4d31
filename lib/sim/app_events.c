/* SPDX-License-Identifier: Apache-2.0 */
/* Passes a simulated node's results and events to the application's node handle. That handle is
 * closed when the simulated process exits. If an application call is still running then, the handle
 * is freed after the call returns. */
#include "couple/couple.h"
#include "sim/cluster.h"

void msy_sim_app_finish(struct msy_sim_node *node)
{
    if (node->app != NULL && node->app_ended && node->app_calls == 0) {
        msy_sim_disks_freeze(&node->content.disks, true);
        msy_node_finish(node->app); /* This calls the simulation.closing callback. */
        msy_sim_disks_freeze(&node->content.disks, false);
    }
}

void msy_sim_app_complete(struct msy_sim_node *node, struct msy_sim_work *work,
                          const struct msy_replica_effect *effect)
{
    struct msy_work *request = work->app_work;
    work->app_work = NULL;
    node->app_calls += 1; /* Delay freeing the handle: a callback may crash the node. */
    msy_work_done(request, effect);
    request->release(request);
    node->app_calls -= 1;
    msy_sim_app_finish(node);
}

void msy_sim_app_end(struct msy_sim_node *node)
{
    node->app_ended = node->app != NULL;
    msy_sim_app_finish(node);
}

void msy_sim_app_attach_mesh(struct msy_sim_node *node)
{
    msy_sim_app_finish(node);
    if (node->app != NULL) {
        msy_network_attach_mesh(node->app->network, node->mesh);
    }
}

void msy_sim_app_committed(struct msy_sim_node *node)
{
    if (node->app != NULL) {
        (void)msy_node_publish(node->app, &node->replica_effects);
    }
}

void msy_sim_app_alarm(struct msy_sim_node *node, const struct msy_replica_effect *effect)
{
    if (node->app != NULL) {
        msy_node_alarm(node->app, effect->space, &effect->error);
    }
}

void msy_sim_app_guard(struct msy_sim_node *node, const struct msy_replica_effect *effect)
{
    if (node->app != NULL) {
        msy_node_report_guard(node->app, effect);
    }
}

void msy_sim_app_notice(struct msy_sim_node *node, const struct msy_mesh_effect *effect)
{
    struct msy_couple_notice notice;
    if (node->app != NULL && msy_couple_notice(effect, &notice)) {
        msy_node_notice(node->app, notice.type, notice.space, notice.device, notice.message);
    }
}
