/* SPDX-License-Identifier: Apache-2.0 */
/*
 * What the application of a simulated node is told. Its node ends with the process of the simulated
 * one, while a call of the application may still run; it is then freed after the call.
 */
#include "couple/couple.h"
#include "sim/cluster.h"

void msy_sim_app_finish(struct msy_sim_node *node)
{
    if (node->app != NULL && node->app_ended && node->app_calls == 0) {
        msy_node_finish(node->app); /* Calls `closing` of its simulation. */
    }
}

void msy_sim_app_answer(struct msy_sim_node *node, struct msy_sim_work *work,
                        const struct msy_replica_effect *effect)
{
    struct msy_work *asked = work->asked;
    work->asked = NULL;
    node->app_calls += 1; /* The answer may be a callback, in which the process ends. */
    msy_work_done(asked, effect);
    asked->release(asked);
    node->app_calls -= 1;
    msy_sim_app_finish(node);
}

void msy_sim_app_end(struct msy_sim_node *node)
{
    node->app_ended = node->app != NULL;
    msy_sim_app_finish(node);
}

void msy_sim_app_machine(struct msy_sim_node *node)
{
    msy_sim_app_finish(node);
    if (node->app != NULL) {
        msy_network_attach_mesh(node->app->network, node->mesh);
    }
}

void msy_sim_app_show(struct msy_sim_node *node)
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
