/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer of a simulated node. It applies the waiting work items in one commit of the replica
 * state machine and then delivers their results.
 *
 * A node may forward received changes to its peers before committing them. In that case the disk
 * sync is simulated as a separate delay. The commit is invisible during the delay, and a crash
 * loses it.
 */
#include <string.h>

#include "base/error.h"
#include "couple/couple.h"
#include "sim/cluster.h"

/* The ids of the work items whose changes may be forwarded to peers before the commit. */
struct writer_early {
    uint64_t ids[MSY_SIM_BATCH_MAX];
    uint32_t count;
};

/* --- effects --------------------------------------------------------------------------------- */

static void writer_trace(struct msy_sim_node *node, const struct msy_replica_effect *effect)
{
    uint8_t head[40];
    msy_put_be32(head, (uint32_t)effect->type);
    msy_put_be32(head + 4, (uint32_t)effect->status);
    msy_put_be64(head + 8, effect->lsn_first);
    msy_put_be64(head + 16, effect->lsn_last);
    msy_put_be32(head + 24, effect->accepted);
    msy_put_be32(head + 28, effect->duplicate);
    msy_put_be32(head + 32, effect->pending);
    msy_put_be32(head + 36, effect->rejected);
    msy_sim_trace_add(node->sim, 'R', node->index, head, sizeof head);
    msy_sim_trace_add(node->sim, 'T', node->index, effect->tip.hash, sizeof effect->tip.hash);
}

/* Passes an effect of the replica state machine to the mesh state machine. `work` is the work item
 * that the effect completes, or NULL. */
static void writer_notify_mesh(struct msy_sim_node *node, const struct msy_replica_effect *effect,
                               const struct msy_sim_work *work)
{
    struct msy_mesh_event event;
    uint64_t submit_id = work != NULL ? work->submit : 0;
    if (msy_couple_to_mesh(effect, work != NULL ? &work->event : NULL, submit_id, &event)) {
        msy_sim_node_mesh(node, &event);
    }
}

static void writer_received(struct msy_sim_node *node, const struct msy_replica_effect *effect,
                            struct msy_sim_work *work)
{
    meshsync_sim_stats *stats = &node->sim->stats;
    stats->changes_in += effect->accepted;
    stats->duplicates += effect->duplicate;
    stats->pending += effect->pending;
    stats->rejected += effect->rejected;
    if (work != NULL && work->app_work != NULL) {
        msy_sim_app_complete(node, work, effect);
    } else {
        writer_notify_mesh(node, effect, work);
    }
}

/* The simulator reads the store directly, so it needs the number of each space's current copy. */
static void writer_follow_swap(struct msy_sim_node *node)
{
    const meshsync_status status = msy_sim_node_find_spaces(node);
    if (status != MESHSYNC_OK) {
        msy_sim_fail(node->sim, status, "the spaces cannot be read after a swap");
    }
}

static void writer_perform(struct msy_sim_node *node, const struct msy_replica_effect *effect,
                           struct msy_sim_work *work)
{
    struct meshsync_sim *sim = node->sim;
    writer_trace(node, effect);
    switch (effect->type) {
    case MSY_REPLICA_DONE:
        if (work != NULL && work->app_work != NULL) {
            msy_sim_app_complete(node, work, effect);
        } else if (work != NULL) {
            msy_sim_work_complete(node, work, effect->status, &effect->tip);
        }
        return;
    case MSY_REPLICA_VERIFIED:       /* writer_forward_early() has already handled this. */
    case MSY_REPLICA_QUEUED: return; /* The simulator does not use this effect. */
    case MSY_REPLICA_RECEIVED: writer_received(node, effect, work); return;
    case MSY_REPLICA_COMMITTED:
        if (sim->hooks.committed != NULL) {
            sim->hooks.committed(sim->hooks.user, node->index, effect->lsn_first, effect->lsn_last);
        }
        break;
    case MSY_REPLICA_MISSING: sim->stats.missing += 1; break;
    case MSY_REPLICA_SWAPPED: writer_follow_swap(node); break;
    case MSY_REPLICA_SPACES:
    case MSY_REPLICA_SNAPSHOTS:
    case MSY_REPLICA_STAGED:
    case MSY_REPLICA_HELD: break;
    case MSY_REPLICA_AHEAD:
        if (msy_couple_lacking(node->mesh, effect->space, &effect->tip)) {
            msy_replica_recover_clock(node->replica);
        }
        return;
    case MSY_REPLICA_GUARD: msy_sim_app_guard(node, effect); return;
    case MSY_REPLICA_ALARM:
        node->alarms += 1;
        sim->stats.alarms += 1;
        msy_sim_app_alarm(node, effect);
        if (sim->hooks.alarm != NULL) {
            sim->hooks.alarm(sim->hooks.user, node->index, effect->error.message);
        }
        return;
    }
    writer_notify_mesh(node, effect, NULL);
}

static bool writer_work_enough(struct msy_replica_limiter *limiter)
{
    struct msy_sim_background *background = (struct msy_sim_background *)limiter;
    return ++background->rows >= MSY_SIM_WORK_ROWS;
}

/* Queues a step of background work, if the replica has any and no step is queued. After a failed
 * step, the next one waits for a tick. */
static void writer_plan_work(struct msy_sim_node *node, bool ticked)
{
    struct msy_sim_background *background = &node->background;
    if (!node->up || background->queued_in == node->incarnation + 1 ||
        !msy_replica_has_work(node->replica) || (background->failed != MESHSYNC_OK && !ticked)) {
        return;
    }
    struct msy_sim_work *work = msy_sim_work_new(node);
    if (work != NULL) {
        background->limiter.enough = writer_work_enough;
        background->rows = 0;
        background->queued_in = node->incarnation + 1;
        work->event.type = MSY_REPLICA_WORK;
        work->event.limiter = &background->limiter;
        work->event.failed = background->failed;
        msy_sim_work_push(node, work);
    }
}

/* Performs the effects of a commit. `batch` lists the commit's work items, and may be NULL. */
static void writer_perform_all(struct msy_sim_node *node, struct msy_sim_work **batch,
                               uint32_t count)
{
    uint32_t life = node->incarnation;
    msy_sim_app_committed(node);
    for (uint32_t i = 0; i < node->replica_effects.count && node->incarnation == life; i++) {
        const struct msy_replica_effect *effect = &node->replica_effects.items[i];
        struct msy_sim_work *work = NULL;
        bool answer = effect->type == MSY_REPLICA_DONE || effect->type == MSY_REPLICA_RECEIVED;
        for (uint32_t k = 0; answer && k < count; k++) {
            work = batch[k] != NULL && batch[k]->event.id == effect->id ? batch[k] : work;
        }
        writer_perform(node, effect, work);
        for (uint32_t k = 0; work != NULL && k < count; k++) {
            if (batch[k] == work) {
                msy_sim_work_free(node, work);
                batch[k] = NULL;
            }
        }
    }
    bool ticked = false;
    for (uint32_t k = 0; k < count; k++) {
        ticked = ticked || (batch[k] != NULL && batch[k]->event.type == MSY_REPLICA_TICK);
    }
    writer_plan_work(node, ticked);
}

static bool writer_may_fail(meshsync_status status)
{
    return status == MESHSYNC_E_STORE_FULL || status == MESHSYNC_E_IO ||
           status == MESHSYNC_E_NO_MEMORY;
}

/* Handles a failed commit. Reports the error to the batch's work items, and restarts the node from
 * its durable data. The restart closes all the node's sessions. */
static void writer_failed(struct msy_sim_node *node, struct msy_sim_work **batch, uint32_t count,
                          meshsync_status status)
{
    struct meshsync_sim *sim = node->sim;
    meshsync_error error = {0};
    sim->stats.store_full += status == MESHSYNC_E_STORE_FULL ? 1 : 0;
    sim->stats.store_io += status == MESHSYNC_E_IO ? 1 : 0;
    sim->stats.memory_out += status == MESHSYNC_E_NO_MEMORY ? 1 : 0;
    if (!writer_may_fail(status)) {
        msy_sim_fail(sim, status, "a batch failed");
    }
    for (uint32_t i = 0; i < count; i++) {
        if (batch[i]->event.type == MSY_REPLICA_COMMIT || batch[i]->app_work != NULL) {
            msy_sim_work_complete(node, batch[i], status, NULL);
        }
        msy_sim_work_free(node, batch[i]);
        batch[i] = NULL;
    }
    msy_sim_node_stop(node, true);
    status = msy_sim_node_start(node, &error);
    if (writer_may_fail(status)) {
        return; /* The node stays down until a test restarts it. */
    }
    if (status != MESHSYNC_OK) {
        msy_sim_fail(sim, status, error.message);
    }
}

static void writer_note_early(void *user, const struct msy_replica_effects *effects)
{
    struct writer_early *early = user;
    for (uint32_t i = 0; i < effects->count; i++) {
        if (effects->items[i].type == MSY_REPLICA_VERIFIED && early->count < MSY_SIM_BATCH_MAX) {
            early->ids[early->count++] = effects->items[i].id;
        }
    }
}

/* Forwards verified changes to peers before the result of the local commit is known. */
static void writer_forward_early(struct msy_sim_node *node, struct msy_sim_work **batch,
                                 uint32_t count, const struct writer_early *early)
{
    for (uint32_t i = 0; i < early->count; i++) {
        for (uint32_t k = 0; k < count; k++) {
            if (batch[k]->event.id == early->ids[i]) {
                struct msy_replica_effect effect = {.type = MSY_REPLICA_VERIFIED,
                                                    .space = batch[k]->event.space};
                writer_notify_mesh(node, &effect, batch[k]);
            }
        }
    }
}

/* Runs one step of the replica state machine. First gives the replica the current estimate of the
 * peers' clocks, as a real writer thread does. If `early` is not NULL, it receives the work items
 * whose changes may be forwarded before the commit is durable. */
__attribute__((noinline)) static meshsync_status writer_step(struct msy_sim_node *node,
                                                             const struct msy_replica_event *events,
                                                             uint32_t count,
                                                             struct writer_early *early)
{
    uint64_t unix_ms = msy_sim_node_unix_ms(node);
    struct msy_peer_time at_peers;
    msy_mesh_get_peer_time(node->mesh, &at_peers);
    msy_couple_time(node->replica, &at_peers, unix_ms, node->sim->now_us / 1000);
    if (early != NULL) {
        msy_store_memory_hold(node->store);
    }
    return msy_replica_step(node->replica, events, count, unix_ms,
                            early != NULL ? writer_note_early : NULL, early,
                            &node->replica_effects);
}

static void writer_crash(struct msy_sim_node *node, struct msy_sim_work **batch, uint32_t count)
{
    if (node->crash_armed) {
        bool after = node->crash_kind == MESHSYNC_SIM_KILL_AFTER;
        node->sim->stats.crashes += 1;
        node->sim->stats.crashes_after += after ? 1 : 0;
        node->sim->stats.crashes_before += after ? 0 : 1;
    }
    for (uint32_t i = 0; i < count; i++) {
        if (batch[i]->event.type == MSY_REPLICA_COMMIT) {
            msy_sim_work_complete(node, batch[i], MESHSYNC_E_CANCELLED, NULL);
        }
        msy_sim_work_free(node, batch[i]);
        batch[i] = NULL;
    }
    msy_sim_node_stop(node, true);
    msy_sim_app_end(node);
}

/* Makes the commit durable and delivers the results of the batch. */
static void writer_make_durable(struct msy_sim_node *node, struct msy_sim_work **batch,
                                uint32_t count)
{
    uint32_t life = node->incarnation;
    msy_store_memory_land(node->store);
    writer_perform_all(node, batch, count);
    for (uint32_t i = 0; i < count; i++) {
        if (batch[i] != NULL) {
            msy_sim_work_free(node, batch[i]); /* Timer ticks produce no result, so they are freed
                                                  here. */
        }
    }
    if (node->incarnation == life) {
        msy_sim_work_schedule(node);
    }
}

/* Finishes a batch whose status is known. */
static void writer_end(struct msy_sim_node *node, struct msy_sim_work **batch, uint32_t count,
                       meshsync_status status)
{
    if (status != MESHSYNC_OK && msy_store_memory_failed(node->store)) {
        node->crash_armed = false;
        (void)msy_sim_node_died(node);
        writer_crash(node, batch, count);
        return;
    }
    if (status != MESHSYNC_OK) {
        writer_failed(node, batch, count, status);
        return;
    }
    node->sim->stats.commits += 1;
    node->sim->stats.slow_commits += node->commit_us_max != 0 ? 1 : 0;
    if (!node->crash_armed) {
        writer_make_durable(node, batch, count);
        return;
    }
    if (node->crash_kind == MESHSYNC_SIM_KILL_AFTER) {
        msy_store_memory_land(node->store);
    }
    writer_crash(node, batch, count);
}

/* Finishes a batch after its disk sync has succeeded or failed. */
__attribute__((noinline)) static void writer_synced(struct msy_sim_node *node)
{
    struct msy_sim_work *batch[MSY_SIM_BATCH_MAX] = {NULL};
    uint32_t count = node->syncing_count;
    memcpy(batch, node->syncing, count * sizeof batch[0]);
    node->syncing_count = 0;
    node->writer_due = false;
    writer_end(node, batch, count, node->syncing_status);
}

void msy_sim_writer_flush(struct msy_sim_node *node)
{
    if (node->syncing_count > 0) {
        writer_synced(node);
    }
}

void msy_sim_writer_run(struct msy_sim_node *node)
{
    struct msy_sim_work *batch[MSY_SIM_BATCH_MAX] = {NULL};
    struct msy_replica_event *events = node->events;
    struct writer_early early = {.count = 0};
    uint32_t count = 0;
    if (node->syncing_count > 0) {
        writer_synced(node);
        return;
    }
    node->writer_due = false;
    bool works = false; /* A step of background work runs in a batch of its own. */
    while (node->work_first != NULL && count < MSY_SIM_BATCH_MAX && !works) {
        works = node->work_first->event.type == MSY_REPLICA_WORK;
        if (works && count > 0) {
            works = false;
            break;
        }
        batch[count] = msy_sim_work_take(node);
        events[count] = batch[count]->event;
        count += 1;
    }
    if (node->crash_armed && node->crash_kind == MESHSYNC_SIM_KILL_BEFORE) {
        writer_crash(node, batch, count);
        return;
    }
    meshsync_status status = writer_step(node, events, count, &early);
    if (works) {
        node->background.queued_in = 0;
        node->background.failed = status;
    }
    if (early.count == 0) {
        writer_end(node, batch, count, status);
        return;
    }
    memcpy(node->syncing, batch, count * sizeof batch[0]);
    node->syncing_count = count;
    node->syncing_status = status;
    msy_sim_work_sync(node);
    writer_forward_early(node, batch, count, &early);
}

meshsync_status msy_sim_writer_now(struct msy_sim_node *node, struct msy_replica_event *event,
                                   uint32_t *space, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    msy_sim_writer_flush(node);
    if (!node->up) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "node %u went down", node->index);
    }
    event->id = ++node->id_next;
    status = writer_step(node, event, 1, NULL);
    if (status != MESHSYNC_OK) {
        if (msy_sim_node_died(node)) {
            msy_sim_node_stop(node, true);
            msy_sim_app_end(node);
        } else {
            writer_failed(node, NULL, 0, status);
        }
        return msy_fail(error, status, "commit failed on node %u", node->index);
    }
    node->sim->stats.commits += 1;
    for (uint32_t i = 0; i < node->replica_effects.count; i++) {
        const struct msy_replica_effect *effect = &node->replica_effects.items[i];
        if (effect->type == MSY_REPLICA_DONE && effect->id == event->id) {
            status = effect->status;
            if (status != MESHSYNC_OK && error != NULL) {
                *error = effect->error;
            }
            if (space != NULL && status == MESHSYNC_OK) {
                *space = effect->space;
            }
        }
    }
    writer_perform_all(node, NULL, 0);
    return status;
}
