/* SPDX-License-Identifier: Apache-2.0 */
/* Implements the writer thread: group commit, pipelining
 * and recovery from a failed batch. writer_group_commit.h has an overview. */
#include "node/writer_group_commit.h"

#include <errno.h>

#include "couple/couple.h"
#include "ipc/client.h"
#include "node/common.h"
#include "node/compact_driver.h"
#include "node/trim_thread.h"
#include "replica/step.h"
#include "store/deferred_commit.h"
#include "system/clock.h"
#include "system/pulse.h"

/* Minimum batch size that enables group commit. After a batch of at least this size, the same
 * callers will probably commit again soon. The writer therefore delays the next batch until it is
 * half as large as the previous one. */
#define MSY_GATHER_COUNT_MIN 8u
/* Maximum delay for group commit, in microseconds. The delay is also limited to an eighth of the
 * last batch's duration. */
#define MSY_GATHER_US_MAX 2000
/* A sync overlaps with the next batch only if this much data is queued. Small commits gain more
 * from waiting for the sync, because more of them then share the next one. */
#define MSY_PIPELINE_BYTES_MIN (32u << 10)
/* Initial size limit of a pipelined batch. Such a batch fits in the CPU's cache, and two of them
 * fit in a session's allowance for pushes. */
#define MSY_PIPELINE_BATCH_BYTES (448u << 10)
/* After an unclean shutdown, the node verifies its data by replaying the log. If the number of log
 * records and state entries exceeds this limit, the node checks only the store's pages instead. */
#define MSY_CHECK_ENTRIES_MAX 20000u

/* ---- The batch ---- */

/* Moves work items from the inbox into the batch, up to the limits of one transaction. The caller
 * must hold the lock. */
static void writer_take(struct msy_writer *writer)
{
    uint64_t ops = 0;
    size_t bytes = 0;
    const size_t bytes_max =
        writer->led || writer->node->client != NULL ? MSY_BATCH_BYTES_MAX : writer->batch_bytes;
    writer->batches += 1;
    writer->batch.count = 0;
    while (writer->first != NULL && writer->batch.count < MSY_BATCH_COUNT_MAX) {
        struct msy_work *work = writer->first;
        ops += work->request.intents_count;
        if (writer->batch.count > 0 &&
            (ops > MSY_BATCH_OPS_MAX || bytes + work->weight > bytes_max)) {
            break;
        }
        bytes += work->weight;
        writer->first = work->next;
        writer->inbox_count -= 1;
        writer->inbox_bytes -= work->weight;
        work->next = NULL;
        writer->batch.works[writer->batch.count] = work;
        writer->events[writer->batch.count] = work->event;
        writer->events[writer->batch.count].id = writer->id_first + writer->batch.count;
        writer->batch.count += 1;
    }
    writer->batch.id_first = writer->id_first;
    writer->id_first += writer->batch.count;
    if (writer->first == NULL) {
        writer->last = &writer->first;
    }
    if (writer->inbox_waiting > 0) {
        (void)pthread_cond_broadcast(&writer->not_full);
    }
}

static void writer_add_stats(struct msy_replica_stats *sum, const struct msy_replica_stats *one)
{
    sum->changes_bytes += one->changes_bytes;
    MESHSYNC_STATS_MAP(MSY_STATS_ADD)
}

/* Returns true if enough commits or received changes are queued to fill the time of a sync. */
static bool writer_has_backlog(struct msy_writer *writer)
{
    (void)pthread_mutex_lock(&writer->lock);
    const bool has =
        !writer->led && writer->inbox_bytes >=
                            MSY_PIPELINE_BYTES_MIN + writer->inbox_count * sizeof(struct msy_work);
    (void)pthread_mutex_unlock(&writer->lock);
    return has;
}

/* Under a backlog, makes batches just large enough that building one takes as long as a sync. */
static void writer_resize(struct msy_writer *writer, uint64_t build_us, uint64_t commit_us)
{
    const bool waited = writer->batch.ticket == 0 || commit_us > build_us / 2;
    const size_t bytes = writer->batch_bytes / 8 * (waited ? 10 : 7);
    writer->batch_bytes = bytes > MSY_BATCH_BYTES_MAX        ? MSY_BATCH_BYTES_MAX
                          : bytes < MSY_PIPELINE_BATCH_BYTES ? MSY_PIPELINE_BATCH_BYTES
                                                             : bytes;
}

/* Runs the events and commits. If `may_defer` is set, the commit may still be syncing on return. */
static meshsync_status writer_step(struct msy_writer *writer,
                                   const struct msy_replica_event *events, uint32_t count,
                                   bool may_defer)
{
    struct msy_writer_batch *batch = &writer->batch;
    uint64_t unix_ms = msy_clock_unix_ms();
    struct msy_peer_time at_peers;
    msy_network_get_peer_time(writer->node->network, &at_peers);
    const uint64_t start_us = msy_clock_mono_us();
    msy_couple_time(writer->replica, &at_peers, unix_ms, start_us / 1000);
    meshsync_status status =
        msy_replica_prepare(writer->replica, events, count, unix_ms, &batch->effects);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Deferring also lets the previous batch be answered without waiting for this one. */
    const bool has_next =
        may_defer && (events[0].type == MSY_REPLICA_WORK
                          ? msy_replica_is_installing(writer->replica)
                          : writer->syncing.ticket != 0 || writer_has_backlog(writer));
    const bool defers =
        has_next && msy_writer_batch_can_wait(batch) && msy_writer_batch_reserve(&writer->syncing);
    const uint64_t built_us = defers ? msy_clock_mono_us() : 0;
    status = msy_replica_finish(writer->replica, msy_writer_batch_early, batch,
                                defers ? &batch->ticket : NULL);
    if (defers) {
        writer_resize(writer, built_us - start_us, msy_clock_mono_us() - built_us);
    }
    batch->has_erasures = msy_replica_take_erasures(writer->replica);
    msy_replica_get_stats(writer->replica, &batch->stats);
    writer_add_stats(&batch->stats, &writer->base);
    return status;
}

/* Performs the effects of a durable batch. All visible state is updated before any caller gets its
 * result, so that a caller can read its own commit. */
static void writer_perform(struct msy_writer *writer, struct msy_writer_batch *batch)
{
    (void)pthread_mutex_lock(&writer->lock);
    writer->stats = batch->stats;
    (void)pthread_mutex_unlock(&writer->lock);
    const bool changed = msy_node_publish(writer->node, &batch->effects);
    for (uint32_t i = 0; i < batch->effects.count; i++) {
        const struct msy_replica_effect *effect = &batch->effects.items[i];
        if (effect->type == MSY_REPLICA_SPACES || effect->type == MSY_REPLICA_SNAPSHOTS) {
            msy_compact_recheck(writer->node, effect->space);
        }
    }
    msy_writer_batch_perform(batch, changed);
}

/* ---- When a step fails ---- */

static void writer_freeze(struct msy_writer *writer, meshsync_status status)
{
    (void)pthread_mutex_lock(&writer->lock);
    writer->frozen = status;
    (void)pthread_mutex_unlock(&writer->lock);
    msy_log_write(&writer->node->log, MSY_LOG_ERROR, "writer", "stopped: %s",
                  meshsync_strerror(status));
    msy_node_notice(writer->node, MESHSYNC_EVENT_ALARM, 0, NULL,
                    "internal error: writes are disabled until the node is reopened");
}

/* Stops all writing if any assertion in the process has failed since the node was opened, so that
 * corrupt memory cannot reach the store. */
static void writer_check_assertions(struct msy_writer *writer)
{
    if (writer->frozen == MESHSYNC_OK && msy_assert_failures() != writer->assertions) {
        writer_freeze(writer, MESHSYNC_E_INTERNAL);
    }
}

static meshsync_status writer_open_machine(struct msy_writer *writer, meshsync_error *error)
{
    meshsync_node *node = writer->node;
    struct msy_replica_options options = {
        .alloc = &node->alloc,
        .store = node->store,
        .identity = node->identity,
        .entropy = node->entropy,
        .log = &node->log,
        .clock_ahead_ms_max = node->options.clock_ahead_ms_max,
        .helper = &writer->helper.port,
        .ticking = &writer->ticking,
    };
    if (!writer->checked && msy_store_is_suspect(node->store)) {
        options.check_entries_max = MSY_CHECK_ENTRIES_MAX;
    }
    meshsync_status status =
        msy_replica_open(&options, msy_clock_unix_ms(), &writer->replica, error);
    writer->checked = status == MESHSYNC_OK;
    return status;
}

static void writer_drop_machine(struct msy_writer *writer)
{
    msy_replica_close(writer->replica);
    writer->replica = NULL;
    (void)pthread_mutex_lock(&writer->lock);
    writer->stats.changes_pending = 0; /* Received changes that were waiting to be applied existed
                                          only in memory, and are now lost. */
    writer->stats.changes_held = 0;
    writer->base = writer->stats;
    (void)pthread_mutex_unlock(&writer->lock);
}

static bool writer_is_full(meshsync_status status)
{
    return status == MESHSYNC_E_STORE_FULL || status == MESHSYNC_E_DISK_FULL;
}

/* Retries those events of a failed batch that free space. Called if the batch failed because the
 * store is full, since a full store still accepts such events. */
static void writer_free_space(struct msy_writer *writer)
{
    meshsync_error error;
    uint32_t count = 0;
    for (uint32_t i = 0; i < writer->batch.count; i++) {
        if (msy_replica_frees_space(&writer->events[i], 1)) {
            writer->events[count++] = writer->events[i];
        }
    }
    if (count > 0 && count < writer->batch.count &&
        writer_open_machine(writer, &error) == MESHSYNC_OK) {
        if (writer_step(writer, writer->events, count, false) == MESHSYNC_OK) {
            writer_perform(writer, &writer->batch);
        } else {
            writer_drop_machine(writer);
        }
    }
}

/* Returns true if discarding the failed batch loses changes that came from peers. Such changes may
 * be in the batch, or waiting in the replica state machine for their dependencies. */
static bool writer_loses_received(const struct msy_writer *writer)
{
    /* writer->stats was last updated before this batch. Reading it needs no lock, because only the
     * thread that runs the batch updates it. */
    bool loses = writer->stats.changes_pending > 0;
    for (uint32_t i = 0; i < writer->batch.count; i++) {
        loses = loses || (writer->batch.works[i] != NULL && writer->batch.works[i]->submit_id != 0);
    }
    return loses;
}

/*
 * Handles a failed batch by closing the replica state machine, which is later reopened from the
 * store. Peers may already know of changes that were lost with the batch, so all sessions are
 * restarted. The exception is a full or lost store: if no changes from peers were lost, the
 * sessions continue.
 */
static void writer_failed(struct msy_writer *writer, meshsync_status status, meshsync_error *error)
{
    const bool loses_received = writer_loses_received(writer);
    const enum msy_health health =
        status == MESHSYNC_E_IO ? msy_store_health(writer->node->store) : MSY_HEALTH_GOOD;
    (void)msy_health_explain(health, "the store", error);
    msy_node_explain_full(writer->node, status, error);
    msy_log_write(&writer->node->log, MSY_LOG_WARN, "writer",
                  "a store transaction failed, restarting the writer: %s",
                  error->status == status ? error->message : meshsync_strerror(status));
    if (writer->replica != NULL) {
        writer_drop_machine(writer);
    }
    if (status == MESHSYNC_E_INTERNAL && writer->frozen == MESHSYNC_OK) {
        writer_freeze(writer, status);
    }
    writer->refused_full =
        (writer_is_full(status) && writer->batch.count > 0) || health == MSY_HEALTH_DISK_FAILING;
    if (!writer_is_full(status) && !msy_health_is_lost(health)) {
        msy_network_restart(writer->node->network);
    } else if (loses_received) {
        atomic_store(&writer->receive_refused, status);
        msy_network_restart_full(writer->node->network);
    }
    if (writer_is_full(status)) {
        writer_free_space(writer);
    }
    msy_writer_batch_fail(&writer->syncing, status, error);
    msy_writer_batch_release(&writer->syncing);
    msy_writer_batch_fail(&writer->batch, status, error);
}

/* ---- One batch ---- */

/* Runs a client's batch in the folder's owner. */
static void writer_forward(struct msy_writer *writer)
{
    meshsync_error error;
    msy_error_clear(&error);
    const meshsync_status status =
        msy_client_forward(writer->node, writer->events, writer->batch.count, msy_writer_batch_done,
                           &writer->batch, &error);
    if (status != MESHSYNC_OK) {
        msy_writer_batch_fail(&writer->batch, status, &error);
    }
    msy_writer_wake_callers(writer);
    msy_writer_batch_release(&writer->batch);
}

/* Waits for the batch that is syncing, if any, and performs its effects. */
static meshsync_status writer_await(struct msy_writer *writer)
{
    struct msy_writer_batch *batch = &writer->syncing;
    if (batch->ticket == 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_store_await(writer->node->store, batch->ticket);
    if (status == MESHSYNC_OK) {
        writer_perform(writer, batch);
        msy_writer_batch_release(batch);
    }
    return status;
}

/* Makes a deferred batch the one that is syncing. */
static void writer_set_aside(struct msy_writer *writer)
{
    const struct msy_writer_batch empty = writer->syncing;
    writer->syncing = writer->batch;
    writer->batch = empty;
}

/* Empties the pipeline. Call between batches. */
static void writer_drain(struct msy_writer *writer)
{
    const meshsync_status status = writer_await(writer);
    if (status != MESHSYNC_OK) {
        meshsync_error error;
        msy_error_clear(&error);
        writer_failed(writer, status, &error);
    }
}

/* Returns true if the batch may overlap with another. Other events can take long, or act outside
 * the store's transaction. */
static bool writer_may_overlap(const struct msy_writer *writer)
{
    bool may = true;
    for (uint32_t i = 0; i < writer->batch.count && may; i++) {
        const enum msy_replica_event_type type = writer->events[i].type;
        may = type == MSY_REPLICA_COMMIT || type == MSY_REPLICA_CHANGES ||
              type == MSY_REPLICA_SAVE_PEER || type == MSY_REPLICA_IMAGE;
    }
    return may;
}

static void writer_run(struct msy_writer *writer)
{
    if (writer->node->client != NULL) {
        writer_forward(writer);
        return;
    }
    writer->quiet = false;
    meshsync_error error;
    const bool overlaps = writer_may_overlap(writer);
    meshsync_status earlier = overlaps ? MESHSYNC_OK : writer_await(writer);
    meshsync_status status = earlier;
    msy_error_clear(&error);
    writer_check_assertions(writer);
    if (writer->frozen != MESHSYNC_OK) {
        status = writer->frozen; /* Reading `frozen` needs no lock, because only this thread writes
                                    it. */
    } else if (writer->replica == NULL) {
        status = writer_open_machine(writer, &error);
    }
    if (status == MESHSYNC_OK) {
        status = writer_step(writer, writer->events, writer->batch.count, overlaps);
    }
    /* This batch has read the previous one's rows, so it fails too, even if it wrote nothing. */
    earlier = earlier == MESHSYNC_OK ? writer_await(writer) : earlier;
    status = earlier == MESHSYNC_OK ? status : earlier;
    if (status == MESHSYNC_OK && writer->batch.ticket != 0) {
        writer_set_aside(writer);
        if (!writer_has_backlog(writer)) {
            writer_drain(writer);
        }
    } else if (status == MESHSYNC_OK) {
        writer_perform(writer, &writer->batch);
        writer_check_assertions(writer);
    } else {
        writer_failed(writer, status, &error);
    }
    msy_writer_batch_release(&writer->batch);
}

/* Schedules the next step of background work, if there is any. Returns true if none was scheduled
 * before. The caller must hold the lock, and no other thread may be running the state machine. */
static bool writer_plan_work(struct msy_writer *writer)
{
    const bool planned = writer->work_at_us != 0;
    const bool due = writer->replica != NULL ? msy_replica_has_work(writer->replica)
                                             : planned || writer->pace.failed != MESHSYNC_OK;
    if (!due || writer->frozen != MESHSYNC_OK) {
        msy_background_pace_idle(&writer->pace);
        writer->work_at_us = 0;
        return false;
    }
    writer->work_at_us = writer->pace.next_us + 1;
    return !planned;
}

/* ---- Callers ---- */

/*
 * Returns true if the calling thread may run its commit itself instead of queueing it for the
 * writer thread. This requires an empty inbox and no running batch. If the last batch had several
 * commits, the result is false for a single commit, because more will soon arrive and should be
 * grouped. It is also false for MESHSYNC_ACK_QUEUED, because such a caller must return before the
 * batch ends. The caller must hold the lock.
 */
static bool writer_may_lead(const struct msy_writer *writer, const struct msy_work *work)
{
    bool may = writer->idle && !writer->led && !writer->thread_waiting && writer->first == NULL &&
               (writer->last_count <= 1 || work->next != NULL) && !writer->stopping &&
               writer->frozen == MESHSYNC_OK;
    for (; may && work != NULL; work = work->next) {
        may = work->event.type == MSY_REPLICA_COMMIT && work->event.early == 0;
    }
    return may;
}

bool msy_writer_lead(struct msy_writer *writer, struct msy_work *work)
{
    struct msy_thread_guard guard;
    (void)pthread_mutex_lock(&writer->lock);
    bool leads = writer_may_lead(writer, work);
    if (leads) {
        writer->led = true;
        while (work != NULL) {
            struct msy_work *next = work->next;
            msy_writer_add(writer, work);
            work = next;
        }
        writer_take(writer);
    }
    (void)pthread_mutex_unlock(&writer->lock);
    if (!leads) {
        return false;
    }
    msy_thread_guard(&guard);
    pthread_t thread = atomic_exchange(&writer->self, pthread_self());
    writer_run(writer);
    atomic_store(&writer->self, thread);
    msy_thread_unguard(&guard);
    (void)pthread_mutex_lock(&writer->lock);
    writer->led = false;
    bool wake = writer_plan_work(writer) || writer->first != NULL || writer->thread_waiting ||
                writer->stopping;
    (void)pthread_mutex_unlock(&writer->lock);
    if (wake) { /* Signalling without the lock is safe, because the node is not freed until this
                   call returns. */
        (void)pthread_cond_signal(&writer->filled);
    }
    return true;
}

meshsync_status msy_writer_call(struct msy_writer *writer, struct msy_work *work,
                                struct msy_answer *answer)
{
    memset(answer, 0, sizeof *answer);
    work->answer = answer;
    if (writer->simulation != NULL) {
        writer->simulation->call(writer->simulation->user, work);
        return answer->status;
    }
    if (writer->node->client != NULL &&
        (answer->status = msy_client_await_owner(writer->node, &answer->error)) != MESHSYNC_OK) {
        work->answer = NULL;
        work->release(work);
        return answer->status;
    }
    work->next = NULL;
    meshsync_status status = msy_writer_lead(writer, work)
                                 ? MESHSYNC_OK
                                 : msy_writer_put(writer, work, MSY_WRITER_BLOCK);
    if (status != MESHSYNC_OK) {
        work->answer = NULL;
        work->release(work);
        answer->status =
            msy_fail(&answer->error, status, "cannot write: %s", meshsync_strerror(status));
    } else {
        msy_wakeup_wait(&writer->wakeups[answer->wakeup], &answer->done);
    }
    return answer->status;
}

/* ---- The thread ---- */

/* Does periodic maintenance and sends a TICK to the replica state machine. Runs every
 * MSY_WRITER_TICK_MS, even under constant load. */
static void writer_tick(struct msy_writer *writer)
{
    struct msy_replica_event tick = {.type = MSY_REPLICA_TICK, .id = writer->id_first};
    uint64_t now_ms = msy_clock_mono_ms();
    meshsync_error error;
    uint32_t freed = 0;
    if (writer->node->client != NULL) {
        (void)msy_store_flush(writer->node->store); /* Frees rows that the owner has flushed. */
        return;
    }
    writer_drain(writer);
    msy_node_watch_health(writer->node);
    if (now_ms >= writer->sweep_at_ms) {
        writer->sweep_at_ms = now_ms + MSY_WRITER_SWEEP_MS;
        (void)msy_store_sweep_readers(writer->node->store, &freed); /* If this fails, the next sweep
                                                                       tries again. */
    }
    if (writer->quiet) {
        msy_writer_batch_trim(&writer->syncing);
        msy_trim_idle_owner(writer->node);
    }
    writer->quiet = true;
    (void)msy_addrfile_save(writer->node->remember, NULL); /* The next tick retries on failure. */
    writer_check_assertions(writer);
    /* If the state machine was closed because the store is full, reopen it. The state machine must
     * keep deleting expired values, because that frees space. */
    if (writer->replica == NULL && writer->refused_full && writer->frozen == MESHSYNC_OK &&
        msy_store_known_timed(writer->node->store)) {
        (void)writer_open_machine(writer, NULL);
    }
    if (writer->replica == NULL || writer->frozen != MESHSYNC_OK) {
        return; /* The state machine is reopened when there is work. */
    }
    writer->id_first += 1;
    writer->batch.count = 0;
    meshsync_status status = writer_step(writer, &tick, 1, false);
    if (status == MESHSYNC_OK) {
        writer_perform(writer, &writer->batch);
    } else {
        msy_error_clear(&error);
        writer_failed(writer, status, &error);
    }
}

/* Performs the effects of a background step. While a step of an install syncs, first runs the next,
 * until other work arrives or `until_ms`. */
static meshsync_status writer_finish_work(struct msy_writer *writer, uint64_t until_ms)
{
    const struct msy_replica_event work = {.type = MSY_REPLICA_WORK,
                                           .limiter = &writer->pace.limiter};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && writer->batch.ticket != 0) {
        writer_set_aside(writer);
        (void)pthread_mutex_lock(&writer->lock);
        const bool yields = writer->first != NULL || writer->stopping;
        (void)pthread_mutex_unlock(&writer->lock);
        if (yields || msy_clock_mono_ms() >= until_ms) {
            return writer_await(writer);
        }
        msy_background_pace_begin(&writer->pace);
        status = writer_step(writer, &work, 1, true);
        const meshsync_status earlier = writer_await(writer);
        status = earlier == MESHSYNC_OK ? status : earlier;
    }
    if (status == MESHSYNC_OK) {
        writer_perform(writer, &writer->batch);
    }
    return status;
}

/* Runs background work, if a step is due. */
static void writer_work(struct msy_writer *writer, uint64_t until_ms)
{
    struct msy_background_pace *pace = &writer->pace;
    const struct msy_replica_event work = {
        .type = MSY_REPLICA_WORK, .limiter = &pace->limiter, .failed = pace->failed};
    meshsync_error error;
    if (writer->work_at_us == 0 || msy_clock_mono_us() < writer->work_at_us ||
        writer->frozen != MESHSYNC_OK) {
        return;
    }
    writer_drain(writer);
    msy_error_clear(&error);
    msy_background_pace_begin(pace);
    writer->batch.count = 0;
    writer->quiet = false;
    meshsync_status status =
        writer->replica == NULL ? writer_open_machine(writer, &error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        /* While other work arrives, each step is followed by a pause instead. */
        status = writer_step(writer, &work, 1, pace->activity == writer->id_first);
        status = status == MESHSYNC_OK ? writer_finish_work(writer, until_ms) : status;
    }
    if (status == MESHSYNC_OK) {
        writer_check_assertions(writer);
    } else {
        writer_failed(writer, status, &error);
    }
    msy_background_pace_end(pace, status, writer->id_first);
}

/* Waits briefly for more commits, so that they can share one disk sync (group commit). Without the
 * wait, the first commit of a burst would be synced alone and delay all the others. The caller must
 * hold the lock, and the inbox must not be empty. */
static void writer_gather(struct msy_writer *writer)
{
    uint32_t goal = writer->last_count / 2;
    uint64_t us = writer->last_us / 8 < MSY_GATHER_US_MAX ? writer->last_us / 8 : MSY_GATHER_US_MAX;
    struct timespec at = msy_clock_timespec_us(msy_clock_mono_us() + us);
    bool timed_out = writer->last_count < MSY_GATHER_COUNT_MIN;
    writer->inbox_goal = goal;
    while (!timed_out && writer->inbox_count < goal && !writer->stopping) {
        timed_out = pthread_cond_timedwait(&writer->filled, &writer->lock, &at) == ETIMEDOUT;
    }
    writer->inbox_goal = 0;
}

/* Waits until no application thread is running a batch, and meanwhile prevents any from starting
 * one. The lock must be held. */
static void writer_take_turn(struct msy_writer *writer)
{
    writer->thread_waiting = true;
    while (writer->led) {
        (void)pthread_cond_wait(&writer->filled, &writer->lock);
    }
    writer->thread_waiting = false;
    writer->idle = false;
}

/* Waits for a batch, the next tick or the next step of background work, and takes the batch.
 * Returns false if the thread must stop. */
static bool writer_wait(struct msy_writer *writer, uint64_t tick_at_ms, bool *resume)
{
    bool timed_out = false;
    (void)pthread_mutex_lock(&writer->lock);
    (void)writer_plan_work(writer);
    writer->idle = true;
    while (writer->first == NULL && !writer->stopping && !timed_out) {
        const bool works = writer->work_at_us != 0 && writer->work_at_us / 1000 < tick_at_ms;
        const struct timespec at =
            works ? msy_clock_timespec_us(writer->work_at_us) : msy_clock_timespec(tick_at_ms);
        timed_out = pthread_cond_timedwait(&writer->filled, &writer->lock, &at) == ETIMEDOUT;
    }
    writer_take_turn(writer);
    if (writer->first != NULL && writer->syncing.ticket == 0) {
        writer_gather(writer);
    }
    bool keep_running = !writer->stopping;
    if (keep_running) {
        writer_take(writer);
    }
    *resume = writer->paused && writer->inbox_bytes <= MSY_INBOX_BYTES_HIGH / 2;
    writer->paused = writer->paused && !*resume;
    (void)pthread_mutex_unlock(&writer->lock);
    return keep_running;
}

/* Cancels all work that is still in the inbox. */
static void writer_cancel(struct msy_writer *writer)
{
    (void)pthread_mutex_lock(&writer->lock);
    struct msy_work *work = writer->first;
    writer->first = NULL;
    writer->last = &writer->first;
    writer->inbox_count = 0;
    writer->inbox_bytes = 0;
    (void)pthread_cond_broadcast(&writer->not_full);
    (void)pthread_mutex_unlock(&writer->lock);
    while (work != NULL) {
        struct msy_work *next = work->next;
        if (work->event.type == MSY_REPLICA_SAVE_PEER && writer->replica != NULL) {
            msy_replica_save_peer(writer->replica, &work->event);
        } else if ((work->event.type == MSY_REPLICA_CAUGHT_UP ||
                    work->event.type == MSY_REPLICA_PARTIAL) &&
                   writer->replica != NULL && writer->frozen == MESHSYNC_OK &&
                   writer_step(writer, &work->event, 1, false) != MESHSYNC_OK) {
            writer_drop_machine(writer); /* The next sync repeats the report. */
        }
        msy_work_answer(work, MESHSYNC_E_CANCELLED, NULL, 0, NULL);
        work->release(work);
        work = next;
    }
    msy_writer_wake_callers(writer);
}

static void *writer_main(void *user)
{
    struct msy_writer *writer = (struct msy_writer *)user;
    uint64_t tick_at_ms = msy_clock_mono_ms() + MSY_WRITER_TICK_MS;
    bool resume = false;
    atomic_store(&writer->self, pthread_self());
    msy_pulse("writer");
    while (writer_wait(writer, tick_at_ms, &resume)) {
        msy_pulse("writer");
        if (resume) {
            msy_network_wake(writer->node->network);
        }
        if (writer->batch.count > 0) {
            uint64_t start_us = msy_clock_mono_us();
            writer->last_count = writer->batch.count;
            writer_run(writer);
            writer->last_us = msy_clock_mono_us() - start_us;
        }
        writer_work(writer, tick_at_ms);
        if (msy_clock_mono_ms() >= tick_at_ms) {
            writer_tick(writer);
            tick_at_ms = msy_clock_mono_ms() + MSY_WRITER_TICK_MS;
        }
    }
    writer_drain(writer);
    writer_cancel(writer);
    if (writer->replica != NULL && writer->frozen == MESHSYNC_OK) {
        msy_replica_flush_peers(writer->replica);
    }
    atomic_store(&writer->ended, true);
    msy_network_wake(writer->node->network);
    return NULL;
}

/* ---- Starting and stopping ---- */

meshsync_status msy_writer_init(struct msy_writer *writer, meshsync_node *node,
                                meshsync_error *error)
{
    memset(writer, 0, sizeof *writer);
    writer->node = node;
    writer->assertions = msy_assert_failures();
    writer->last = &writer->first;
    writer->id_first = 1;
    writer->batch_bytes = MSY_PIPELINE_BATCH_BYTES;
    msy_writer_batch_init(&writer->batch, node);
    msy_writer_batch_init(&writer->syncing, node);
    if (pthread_mutex_init(&writer->lock, NULL) != 0) {
        writer->node = NULL;
        return msy_fail(error, MESHSYNC_E_RESOURCE, "cannot create a lock");
    }
    meshsync_status status = msy_cond_init(&writer->filled);
    if (status != MESHSYNC_OK) {
        (void)pthread_mutex_destroy(&writer->lock);
        writer->node = NULL;
        return msy_fail(error, status, "cannot create a lock");
    }
    status = msy_cond_init(&writer->not_full);
    if (status != MESHSYNC_OK) {
        (void)pthread_cond_destroy(&writer->filled);
        (void)pthread_mutex_destroy(&writer->lock);
        writer->node = NULL;
        return msy_fail(error, status, "cannot create a lock");
    }
    writer->events = (struct msy_replica_event *)msy_new_array(&node->alloc, MSY_BATCH_COUNT_MAX,
                                                               sizeof *writer->events);
    if (writer->events == NULL || !msy_writer_batch_reserve(&writer->batch)) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    status = msy_helper_init(&writer->helper, error);
    return status == MESHSYNC_OK && node->client == NULL ? writer_open_machine(writer, error)
                                                         : status;
}

meshsync_status msy_writer_start(struct msy_writer *writer, meshsync_error *error)
{
    meshsync_status status =
        msy_thread_start(&writer->thread, "meshsync-write", false, writer_main, writer, error);
    writer->running = status == MESHSYNC_OK;
    return status;
}

void msy_writer_stop(struct msy_writer *writer)
{
    if (writer->node == NULL) {
        return; /* The writer was never started. */
    }
    (void)pthread_mutex_lock(&writer->lock);
    writer->stopping = true;
    (void)pthread_cond_broadcast(&writer->filled);
    (void)pthread_cond_broadcast(&writer->not_full);
    (void)pthread_mutex_unlock(&writer->lock);
}

void msy_writer_fini(struct msy_writer *writer)
{
    if (writer->node == NULL) {
        return; /* The writer was never started. */
    }
    struct msy_alloc *alloc = &writer->node->alloc;
    msy_replica_close(writer->replica);
    msy_helper_fini(&writer->helper);
    msy_writer_batch_trim(&writer->batch);
    msy_writer_batch_trim(&writer->syncing);
    msy_free(alloc, writer->events, MSY_BATCH_COUNT_MAX * sizeof *writer->events);
    (void)pthread_cond_destroy(&writer->not_full);
    (void)pthread_cond_destroy(&writer->filled);
    (void)pthread_mutex_destroy(&writer->lock);
    writer->node = NULL;
}
