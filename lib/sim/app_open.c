/* SPDX-License-Identifier: Apache-2.0 */
/* Implements meshsync_sim_node(), which opens an ordinary node handle for a simulated node. Calls
 * on the handle go to the simulated writer and use virtual time. */
#include <string.h>

#include "base/error.h"
#include "sim/cluster.h"

static uint64_t app_mono_ms(void *user)
{
    const struct msy_sim_node *node = user;
    return node->sim->now_us / 1000;
}

static uint64_t app_unix_ms(void *user)
{
    return msy_sim_node_unix_ms(user);
}

/* Copies an application's request, because the simulated writer may still need it after the
 * application's node handle is freed. */
static meshsync_status app_copy(const struct msy_work *asked, struct msy_sim_work *work)
{
    const struct msy_request *request = &asked->request;
    meshsync_status status =
        msy_buf_append(&work->request.bytes, request->bytes.data, request->bytes.len);
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&work->bytes, asked->event.bytes.data, asked->event.bytes.len);
    }
    size_t meta_at = work->bytes.len;
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&work->bytes, request->meta.data, request->meta.len);
    }
    size_t removals_at = work->bytes.len;
    if (status == MESHSYNC_OK) {
        status = msy_buf_append(&work->bytes, request->removals.data, request->removals.len);
    }
    work->request.mass = request->mass;
    work->request.dry_run = request->dry_run;
    work->request.intents_count = request->intents_count;
    work->request.explicit_txn = request->explicit_txn;
    work->event = asked->event;
    work->event.early = 0; /* Report the result only after the commit. */
    work->event.request = &work->request;
    work->event.bytes = msy_bytes(work->bytes.data, meta_at);
    if (removals_at > meta_at) {
        work->request.meta = msy_bytes(work->bytes.data + meta_at, removals_at - meta_at);
    }
    if (work->bytes.len > removals_at) {
        work->request.removals = msy_bytes(work->bytes.data + removals_at, request->removals.len);
    }
    return status;
}

static meshsync_status app_put(void *user, struct msy_work *asked)
{
    struct msy_sim_node *node = user;
    if (!node->up) {
        return MESHSYNC_E_CANCELLED;
    }
    struct msy_sim_work *work = msy_sim_work_new(node);
    if (work == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    meshsync_status status = app_copy(asked, work);
    if (status != MESHSYNC_OK) {
        msy_sim_work_free(node, work);
        return status;
    }
    work->app_work = asked;
    msy_sim_work_push(node, work);
    return MESHSYNC_OK;
}

static void app_call(void *user, struct msy_work *asked)
{
    struct msy_sim_node *node = user;
    const struct msy_answer *answer = asked->answer;
    node->app_calls += 1;
    meshsync_status status = app_put(node, asked);
    if (status != MESHSYNC_OK) {
        msy_work_answer(asked, status, NULL, 0, NULL);
        asked->release(asked);
    }
    while (!atomic_load(&answer->done)) {
        msy_sim_writer_run(node); /* Earlier work items run first. */
    }
    if (node->up && node->work_first == NULL && node->syncing_count == 0) {
        node->writer_token += 1; /* No work is left, so cancel the writer's scheduled event. */
    }
    node->app_calls -= 1; /* Do not free the handle here, because the caller is still using it. */
}

static void app_get_stats(void *user, struct msy_replica_stats *stats)
{
    const struct msy_sim_node *node = user;
    memset(stats, 0, sizeof *stats);
    if (node->up) {
        msy_replica_get_stats(node->replica, stats);
    }
}

static void app_cancel(struct msy_sim_node *node, struct msy_sim_work *work)
{
    const struct msy_replica_effect cancelled = {.type = MSY_REPLICA_DONE,
                                                 .status = MESHSYNC_E_CANCELLED};
    if (work->app_work != NULL) {
        msy_sim_app_complete(node, work, &cancelled);
    }
}

static void app_closing(void *user)
{
    struct msy_sim_node *node = user;
    if (node->content.is_active && !node->app_ended) {
        node->content.was_closed = true;
        msy_sim_content_wake(node);
    }
    node->content.has_stepped = false;
    node->app_ended = false; /* The handle is already being freed. */
    for (uint32_t i = 0; i < node->syncing_count; i++) {
        app_cancel(node, node->syncing[i]);
    }
    for (struct msy_sim_work *work = node->work_first; work != NULL; work = work->next) {
        app_cancel(node, work);
    }
    node->app = NULL;
}

meshsync_status meshsync_sim_node(meshsync_sim *sim, uint32_t number, meshsync_node **out,
                                  meshsync_error *error)
{
    struct msy_sim_node *node = msy_sim_node(sim, number);
    meshsync_options options;
    *out = NULL;
    if (node == NULL) {
        return msy_fail(error, MESHSYNC_E_INVALID, "there is no node %u", number);
    }
    if (!node->up) {
        return msy_fail(error, MESHSYNC_E_STATE, "node %u is down: use meshsync_sim_restart()",
                        number);
    }
    msy_sim_app_finish(node);
    if (node->app == NULL) {
        node->simulation = (struct msy_simulation){
            .clock = {.mono_ms = app_mono_ms, .unix_ms = app_unix_ms, .user = node},
            .store = node->store,
            .identity = node->identity,
            .entropy = msy_prng_entropy(&node->prng),
            .outlook = &node->outlook,
            .user = node,
            .call = app_call,
            .put = app_put,
            .get_stats = app_get_stats,
            .closing = app_closing,
            .content_disk = msy_sim_content_disk,
            .content_send = msy_sim_content_post,
            .content_wake = msy_sim_content_wake};
        meshsync_options_init(&options, sizeof options);
        meshsync_status status =
            msy_simulation_open(&options, &node->simulation, &node->app, error);
        if (status != MESHSYNC_OK) {
            return status;
        }
        msy_sim_app_attach_mesh(node);
    }
    *out = node->app->handle;
    return MESHSYNC_OK;
}
