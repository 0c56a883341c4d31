/* SPDX-License-Identifier: Apache-2.0 */
/* The queue of work items for a simulated node's writer, and the delivery of their results. */
#include "sim/cluster.h"

/* Maximum duration of a batch, not counting the disk sync. */
enum { WORK_US_MAX = 200 };

struct msy_sim_work *msy_sim_work_new(struct msy_sim_node *node)
{
    struct msy_alloc *alloc = &node->sim->alloc;
    struct msy_sim_work *work = msy_new(alloc, sizeof *work);
    if (work == NULL) {
        msy_sim_fail(node->sim, MESHSYNC_E_NO_MEMORY, "work for a writer");
        return NULL;
    }
    msy_buf_init(&work->bytes, alloc, SIZE_MAX / 2);
    msy_request_init(&work->request, alloc);
    return work;
}

void msy_sim_work_free(struct msy_sim_node *node, struct msy_sim_work *work)
{
    const struct msy_replica_effect lost = {.type = MSY_REPLICA_DONE,
                                            .status = MESHSYNC_E_CANCELLED};
    if (work->app_work != NULL) {
        msy_sim_app_complete(node, work, &lost);
    }
    msy_buf_fini(&work->bytes);
    msy_request_fini(&work->request);
    msy_free(&node->sim->alloc, work, sizeof *work);
}

static void work_after(struct msy_sim_node *node, uint64_t us_max)
{
    struct msy_sim_event event = {
        .type = MSY_SIM_WRITER, .node = node->index, .incarnation = node->incarnation};
    node->writer_due = true;
    node->writer_token += 1;
    event.token = node->writer_token;
    msy_sim_schedule(node->sim, &event, msy_sim_between(node->sim, 1, us_max));
}

/* Returns the maximum duration of a disk sync. */
static uint64_t work_sync_us(const struct msy_sim_node *node)
{
    return node->commit_us_max != 0 ? node->commit_us_max : node->sim->options.commit_us_max;
}

void msy_sim_work_schedule(struct msy_sim_node *node)
{
    uint64_t us_max = work_sync_us(node);
    if (node->writer_due || node->work_first == NULL) {
        return;
    }
    /* Skip the simulated disk delay for three kinds of event. Ticks and SAVE_PEER events write
     * nothing. Changes that are forwarded before their commit incur the delay later. */
    const struct msy_replica_event *first = &node->work_first->event;
    bool soon = first->early != 0 || first->type == MSY_REPLICA_TICK ||
                first->type == MSY_REPLICA_SAVE_PEER;
    work_after(node, soon && us_max > WORK_US_MAX ? WORK_US_MAX : us_max);
}

void msy_sim_work_sync(struct msy_sim_node *node)
{
    work_after(node, work_sync_us(node));
}

void msy_sim_work_push(struct msy_sim_node *node, struct msy_sim_work *work)
{
    if (node->work_count >= MSY_SIM_WORK_MAX) {
        msy_sim_fail(node->sim, MESHSYNC_E_LIMIT, "too many pending work items");
    }
    work->event.id = ++node->id_next;
    work->next = NULL;
    if (node->work_last != NULL) {
        node->work_last->next = work;
    } else {
        node->work_first = work;
    }
    node->work_last = work;
    node->work_count += 1;
    msy_sim_work_schedule(node);
}

struct msy_sim_work *msy_sim_work_take(struct msy_sim_node *node)
{
    struct msy_sim_work *work = node->work_first;
    node->work_first = work->next;
    if (node->work_first == NULL) {
        node->work_last = NULL;
    }
    node->work_count -= 1;
    return work;
}

void msy_sim_work_complete(struct msy_sim_node *node, struct msy_sim_work *work,
                           meshsync_status status, const struct msy_tip *tip)
{
    meshsync_token token = {0};
    const struct msy_replica_effect outcome = {.type = MSY_REPLICA_DONE, .status = status};
    if (status != MESHSYNC_OK) {
        node->sim->stats.commits_refused += status != MESHSYNC_E_CANCELLED ? 1 : 0;
        node->sim->stats.commits_unknown += status == MESHSYNC_E_CANCELLED ? 1 : 0;
    } else if (tip != NULL && tip->seq != 0) {
        status = msy_token_make(tip, 1, &token);
    }
    if (work->app_work != NULL) {
        msy_sim_app_complete(node, work, &outcome);
    } else if (work->callback != NULL) {
        work->callback(work->user, status, &token);
    }
}

void msy_sim_work_cancel(struct msy_sim_node *node)
{
    for (uint32_t i = 0; i < node->syncing_count; i++) {
        if (node->syncing[i]->event.type == MSY_REPLICA_COMMIT) {
            msy_sim_work_complete(node, node->syncing[i], MESHSYNC_E_CANCELLED, NULL);
        }
        msy_sim_work_free(node, node->syncing[i]);
    }
    node->syncing_count = 0;
    /* A callback may add work for other nodes, but not for this node, which is down. */
    while (node->work_first != NULL) {
        struct msy_sim_work *work = msy_sim_work_take(node);
        if (work->event.type == MSY_REPLICA_COMMIT) {
            msy_sim_work_complete(node, work, MESHSYNC_E_CANCELLED, NULL);
        }
        msy_sim_work_free(node, work);
    }
}
