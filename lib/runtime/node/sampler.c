/* SPDX-License-Identifier: Apache-2.0 */
/* Feeds a node's activity to the estimators of lib/runtime/outlook, and acts on their results. */
#include "node/sampler.h"

#include <stdio.h>

#include "ipc/client.h"
#include "node/activity.h"
#include "node/files_hooks.h"
#include "node/outlook_file.h"
#include "node/sync_round.h"
#include "node/table_hooks.h"

enum {
    /* Interval between measurements. Metered peers announce their changes no more often. */
    SAMPLER_IDLE_MS = 10000,
    /* The same while a backlog is changing, and while the first sessions are being opened. */
    SAMPLER_BUSY_MS = 1000,
    /* A measurement visits every space, so both intervals grow with each this many spaces. */
    SAMPLER_SPACES = 32,
    /* Longest timed round. The round delays the next sample. */
    SAMPLER_ROUND_MS = 10 * 60 * 1000,
    /* The same for a joining device. If it is refused, the round lasts until its timeout. */
    SAMPLER_JOIN_MS = 30000,
    /* A round that reached nobody is repeated this many times per average interval. */
    SAMPLER_RETRIES = 4
};

struct msy_sampler {
    pthread_t thread;
    bool joinable;

    /* Only the sampler's thread uses these members. */
    struct msy_activity last, sampled; /* At the last step, and at the last sample. */
    bool measured;                     /* True once those are set. */
    uint64_t started_ms, due_ms, retry_ms;
    uint64_t erasures;         /* The sum of the LSNs of the last erasures at the last step. */
    uint64_t rounds;           /* node->rounds at the last step. */
    struct msy_timing unspent; /* The timing before the current round. */
    uint32_t unsaved;          /* Number of samples that the file lacks. */
    bool damaged, save_failed, round_failed;

    pthread_mutex_t lock; /* Guards the members below. */
    pthread_cond_t stopped;
    bool stopping;
    struct msy_drain drain;
    uint64_t timed_syncs;
    struct msy_outlook_state state; /* Only the thread writes it, and so reads it without a lock. */
};

static void sampler_save(meshsync_node *node)
{
    struct msy_sampler *sampler = node->sampler;
    meshsync_error error = {0};
    const bool failed = msy_node_check_folder(node, &error) != MESHSYNC_OK ||
                        msy_outlook_file_save(node, &sampler->state, &error) != MESHSYNC_OK;
    if (failed && !sampler->save_failed) {
        msy_log_write(&node->log, MSY_LOG_WARN, "node",
                      "%s: a restart will lose the latest samples and the count of timed syncs",
                      error.message);
    }
    sampler->save_failed = failed;
    sampler->unsaved = failed ? sampler->unsaved : 0;
}

/* ---- Samples ---- */

static int sampler_decimals(float value)
{
    return value > 0 && value < 10 ? 2 : 0;
}

static void sampler_report(meshsync_node *node, int series)
{
    const struct msy_unusual *unusual = &node->sampler->state.samples.unusual[series];
    char text[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];
    (void)snprintf(text, sizeof text, "%s %.*f%s, weekly range %.*f to %.*f",
                   meshsync_series_name(series), sampler_decimals(unusual->value),
                   (double)unusual->value, series == MESHSYNC_SERIES_BACKLOG ? "" : "/min",
                   sampler_decimals(unusual->low), (double)unusual->low,
                   sampler_decimals(unusual->high), (double)unusual->high);
    msy_node_notice(node, MESHSYNC_EVENT_UNUSUAL, 0, NULL, text);
}

/* Returns true if the sample is worth a write. An idle node writes only once an hour. */
static bool sampler_sample(meshsync_node *node, const struct msy_activity *now)
{
    struct msy_sampler *sampler = node->sampler;
    const uint64_t unix_ms = msy_node_unix_ms(node);
    uint64_t count = (now->at_ms - sampler->sampled.at_ms + MSY_SAMPLE_MS / 2) / MSY_SAMPLE_MS;
    float values[MESHSYNC_SERIES_COUNT];
    uint32_t raised = 0;
    msy_activity_sample(&sampler->sampled, now, values);
    sampler->sampled = *now;
    /* A long round spans several intervals. Beyond that, the process was stopped. */
    count = count <= SAMPLER_ROUND_MS / MSY_SAMPLE_MS + 1 ? count : 0;
    (void)pthread_mutex_lock(&sampler->lock);
    for (; count > 0; count--) {
        const uint64_t ago_ms = (count - 1) * MSY_SAMPLE_MS;
        raised |= msy_samples_add(&sampler->state.samples, unix_ms > ago_ms ? unix_ms - ago_ms : 0,
                                  values);
        sampler->unsaved += 1;
    }
    (void)pthread_mutex_unlock(&sampler->lock);
    for (int series = 0; series < MESHSYNC_SERIES_COUNT; series++) {
        if ((raised >> series & 1) != 0) {
            sampler_report(node, series);
        }
    }
    return raised != 0 || sampler->unsaved >= MSY_SAMPLES_HOUR ||
           sampler->state.timing.credit < node->options.syncs_per_day * MSY_TOKEN / 2 ||
           values[MESHSYNC_SERIES_CHANGES_LOCAL] > 0 || values[MESHSYNC_SERIES_CHANGES_IN] > 0;
}

/* ---- Timed rounds ---- */

/* Spends a token if a round is due and possible. The lock must be held. */
static bool sampler_time(meshsync_node *node, const struct msy_activity *now)
{
    struct msy_sampler *sampler = node->sampler;
    struct msy_timing *timing = &sampler->state.timing;
    const bool connected =
        now->uncounted || now->totals[MESHSYNC_SERIES_BACKLOG] != MESHSYNC_OUTLOOK_UNKNOWN;
    const struct msy_timing_input input = {
        .per_day = node->options.syncs_per_day,
        .elapsed_ms = now->at_ms - sampler->last.at_ms,
        /* A lost connection or a restart must not reset the waiting time. */
        .backlog = !now->metered ? 0
                   : connected   ? now->movable
                                 : timing->waited > 0,
        .uncounted = now->metered && (now->uncounted || sampler->state.unfinished),
        .unix_ms = msy_node_unix_ms(node)};
    const uint64_t rounds = atomic_load(&node->rounds);
    if (rounds != sampler->rounds) { /* The application has run a round, which costs no token. */
        sampler->rounds = rounds;
        *timing = (struct msy_timing){.credit = timing->credit};
    }
    if (!msy_timing_advance(timing, &sampler->state.samples, &input) || !connected ||
        now->at_ms < sampler->retry_ms || atomic_load(&node->syncing) != MSY_ROUND_NOBODY) {
        return false;
    }
    sampler->unspent = *timing;
    sampler->timed_syncs += 1;
    msy_timing_spend(timing);
    return true;
}

static void sampler_run_round(meshsync_node *node)
{
    struct msy_sampler *sampler = node->sampler;
    const bool joins = sampler->last.totals[MESHSYNC_SERIES_BACKLOG] == MESHSYNC_OUTLOOK_UNKNOWN;
    meshsync_sync_report report = {.size = sizeof report};
    meshsync_error error = {0};
    const meshsync_status status = msy_sync_round_run_timed(
        node, joins ? MESHSYNC_WHILE_MOVING + SAMPLER_JOIN_MS : SAMPLER_ROUND_MS, &report, &error);
    const bool failed = status != MESHSYNC_OK && !msy_progress_closing(&node->progress);
    sampler->rounds = atomic_load(&node->rounds);
    (void)pthread_mutex_lock(&sampler->lock);
    if (failed && (report.peers | report.in_bytes | report.out_bytes) == 0) {
        sampler->state.timing = sampler->unspent;
        sampler->retry_ms =
            msy_node_mono_ms(node) + MSY_TOKEN / node->options.syncs_per_day / SAMPLER_RETRIES;
    } else {
        sampler->state.unfinished = status != MESHSYNC_OK || report.more != 0;
    }
    (void)pthread_mutex_unlock(&sampler->lock);
    if (status == MESHSYNC_OK) {
        msy_log_write(&node->log, MSY_LOG_INFO, "node",
                      "timed sync: received %llu bytes, sent %llu%s",
                      (unsigned long long)report.in_bytes, (unsigned long long)report.out_bytes,
                      report.more != 0 ? "; more remains" : "");
    } else if (status == MESHSYNC_E_BUSY) {
        msy_log_write(&node->log, MSY_LOG_INFO, "node", "timed sync: replaced by a manual sync");
    } else if (failed && !sampler->round_failed) {
        msy_log_write(&node->log, MSY_LOG_WARN, "node", "timed sync failed, will retry: %s",
                      error.message);
    }
    sampler->round_failed = failed && status != MESHSYNC_E_BUSY;
}

/* ---- The thread ---- */

static uint64_t sampler_next_ms(const meshsync_node *node, const struct msy_activity *now,
                                bool busy)
{
    const uint64_t per_day = node->options.syncs_per_day;
    const uint64_t sample_ms = node->sampler->sampled.at_ms + MSY_SAMPLE_MS;
    const uint64_t most_ms = per_day != 0 ? MSY_TOKEN / per_day / SAMPLER_RETRIES : MSY_SAMPLE_MS;
    const uint64_t pause_ms =
        (uint64_t)(busy ? SAMPLER_BUSY_MS : SAMPLER_IDLE_MS) * (1 + now->spaces / SAMPLER_SPACES);
    const uint64_t next_ms = now->at_ms + (pause_ms < most_ms ? pause_ms : most_ms);
    return next_ms < sample_ms ? next_ms : sample_ms;
}

bool msy_sampler_step(meshsync_node *node)
{
    struct msy_sampler *sampler = node->sampler;
    const bool timed = node->options.syncs_per_day != 0;
    const uint64_t now_ms = msy_node_mono_ms(node);
    struct msy_activity now;
    if (now_ms < sampler->due_ms) {
        return false;
    }
    sampler->due_ms = now_ms + SAMPLER_IDLE_MS;
    if (msy_activity_measure(node, &now) != MESHSYNC_OK) {
        return false; /* The next step covers this interval too. */
    }
    const bool samples = sampler->measured && now.at_ms - sampler->sampled.at_ms >= MSY_SAMPLE_MS;
    if (samples || !sampler->measured) {
        msy_activity_measure_files(node, &now);
    }
    if (!sampler->measured) {
        sampler->last = sampler->sampled = now;
        sampler->started_ms = now_ms;
        sampler->measured = true;
    }
    const bool saves = samples && sampler_sample(node, &now);
    const uint64_t backlog = now.totals[MESHSYNC_SERIES_BACKLOG];
    if (timed && now.metered && backlog == 0 && !now.uncounted) { /* A pin is not a change. */
        now.uncounted = msy_files_hooks.remain(node, 0, UINT64_MAX);
    }
    (void)pthread_mutex_lock(&sampler->lock);
    const uint64_t left_ms = msy_drain_observe(&sampler->drain, now.at_ms, backlog);
    const bool syncs = timed && sampler_time(node, &now);
    (void)pthread_mutex_unlock(&sampler->lock);
    const bool drains =
        backlog != 0 && backlog != MESHSYNC_OUTLOOK_UNKNOWN && left_ms != MESHSYNC_OUTLOOK_NEVER;
    const bool opens = timed && now_ms - sampler->started_ms < SAMPLER_IDLE_MS;
    sampler->due_ms = sampler_next_ms(node, &now, !syncs && (now.metered ? opens : drains));
    sampler->last = now;
    if (saves || syncs) {
        sampler_save(node); /* Before the round, so that a crash cannot restore its token. */
    }
    return syncs;
}

/* Returns false if the node is closing. The progress monitor would wake the thread on commits. */
static bool sampler_sleep(struct msy_sampler *sampler)
{
    const struct timespec at = msy_clock_timespec(sampler->due_ms);
    (void)pthread_mutex_lock(&sampler->lock);
    for (int result = 0; !sampler->stopping && result == 0;) {
        result = pthread_cond_timedwait(&sampler->stopped, &sampler->lock, &at);
    }
    const bool runs = !sampler->stopping;
    (void)pthread_mutex_unlock(&sampler->lock);
    return runs;
}

/* A peer's erasure leaves categories if the peer has an earlier release, or has raced another. */
static void sampler_follow_erasures(meshsync_node *node)
{
    meshsync_space *space = NULL;
    uint64_t sum = 0;
    for (uint32_t i = 0; msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        struct msy_store_txn *txn = NULL;
        uint64_t lsn = 0;
        if (atomic_load(&space->has_new_erasure) &&
            msy_node_begin_read(node, &txn, NULL) == MESHSYNC_OK) {
            (void)msy_erased_newest(txn, &node->alloc, msy_space_in(txn, space->number), &lsn);
            msy_node_end_read(txn);
        }
        sum += lsn;
    }
    for (uint32_t i = 0;
         sum != node->sampler->erasures && msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK;
         i++) {
        if (atomic_load(&space->has_new_erasure) &&
            msy_progress_enter(&node->progress) == MESHSYNC_OK) {
            msy_table_hooks.follow(space);
            msy_progress_leave(&node->progress);
        }
    }
    node->sampler->erasures = sum;
}

static void *sampler_main(void *user)
{
    meshsync_node *node = user;
    struct msy_sampler *sampler = node->sampler;
    if (sampler->damaged) {
        msy_log_write(&node->log, MSY_LOG_WARN, "node",
                      "the file outlook is damaged or unreadable, so forecasts start again");
        sampler_save(node);
    }
    while (sampler_sleep(sampler)) {
        if (msy_sampler_step(node)) {
            sampler_run_round(node);
        }
        sampler_follow_erasures(node);
        msy_scrub_try(node, false);
    }
    if (sampler->unsaved > 0 || node->options.syncs_per_day != 0) {
        sampler_save(node);
    }
    return NULL;
}

meshsync_status msy_sampler_open(meshsync_node *node, meshsync_error *error)
{
    struct msy_sampler *sampler = msy_new(&node->alloc, sizeof *sampler);
    meshsync_status status = sampler != NULL
                                 ? msy_outlook_file_load(node, &sampler->state, &sampler->damaged)
                                 : MESHSYNC_E_NO_MEMORY;
    status = status == MESHSYNC_OK ? msy_cond_init(&sampler->stopped) : status;
    if (status != MESHSYNC_OK) {
        msy_free(&node->alloc, sampler, sizeof *sampler);
        return msy_fail(error, status, "%s", meshsync_strerror(status));
    }
    sampler->lock = (pthread_mutex_t)PTHREAD_MUTEX_INITIALIZER;
    node->sampler = sampler;
    msy_scrub_open(node);
    return MESHSYNC_OK;
}

meshsync_status msy_sampler_start(meshsync_node *node, meshsync_error *error)
{
    struct msy_sampler *sampler = node->sampler;
    sampler->due_ms = msy_node_mono_ms(node) + SAMPLER_BUSY_MS;
    const meshsync_status status =
        msy_thread_start(&sampler->thread, "meshsync-sample", false, sampler_main, node, error);
    sampler->joinable = status == MESHSYNC_OK;
    return status;
}

void msy_sampler_stop(meshsync_node *node)
{
    struct msy_sampler *sampler = node->sampler;
    if (sampler != NULL && sampler->joinable) {
        (void)pthread_mutex_lock(&sampler->lock);
        sampler->stopping = true;
        (void)pthread_cond_signal(&sampler->stopped);
        (void)pthread_mutex_unlock(&sampler->lock);
        (void)pthread_join(sampler->thread, NULL);
        sampler->joinable = false;
    }
}

void msy_sampler_free(meshsync_node *node)
{
    if (node->sampler != NULL) {
        (void)pthread_cond_destroy(&node->sampler->stopped);
        (void)pthread_mutex_destroy(&node->sampler->lock);
        msy_free(&node->alloc, node->sampler, sizeof *node->sampler);
    }
}

/* ---- The outlook ---- */

static meshsync_status sampler_describe(meshsync_node *node, meshsync_outlook *outlook)
{
    struct msy_sampler *sampler = node->sampler;
    const bool runs = node->simulation != NULL || msy_network_started(node->network);
    struct msy_activity now = {.totals[MESHSYNC_SERIES_BACKLOG] = MESHSYNC_OUTLOOK_UNKNOWN};
    const meshsync_status status = runs ? msy_activity_measure(node, &now) : MESHSYNC_OK;
    if (status != MESHSYNC_OK) {
        return status;
    }
    outlook->backlog_changes = now.totals[MESHSYNC_SERIES_BACKLOG];
    (void)pthread_mutex_lock(&sampler->lock);
    msy_samples_describe(&sampler->state.samples, msy_node_unix_ms(node), outlook);
    outlook->caught_up_ms = msy_drain_observe(&sampler->drain, now.at_ms, outlook->backlog_changes);
    outlook->timed_syncs = sampler->timed_syncs;
    if (node->options.syncs_per_day != 0) {
        outlook->syncs_available = sampler->state.timing.credit / MSY_TOKEN;
    }
    (void)pthread_mutex_unlock(&sampler->lock);
    return MESHSYNC_OK;
}

static meshsync_status sampler_describe_saved(meshsync_node *node, meshsync_outlook *outlook)
{
    struct msy_outlook_state *state = msy_new(&node->alloc, sizeof *state);
    bool damaged = false;
    const meshsync_status status =
        state != NULL ? msy_outlook_file_load(node, state, &damaged) : MESHSYNC_E_NO_MEMORY;
    if (status == MESHSYNC_OK) {
        msy_samples_describe(&state->samples, msy_node_unix_ms(node), outlook);
    }
    msy_free(&node->alloc, state, sizeof *state);
    return status;
}

meshsync_status msy_node_outlook(meshsync_node *node, meshsync_outlook *outlook,
                                 meshsync_error *error)
{
    *outlook = (meshsync_outlook){.size = sizeof *outlook,
                                  .backlog_changes = MESHSYNC_OUTLOOK_UNKNOWN,
                                  .caught_up_ms = MESHSYNC_OUTLOOK_UNKNOWN,
                                  .syncs_available = MESHSYNC_OUTLOOK_UNKNOWN};
    if (node->client != NULL) {
        struct msy_client_call call = {.request = {.code = MSY_SHARE_OUTLOOK},
                                       .result = outlook,
                                       .result_size = sizeof *outlook};
        return msy_client_call(node, &call, error);
    }
    meshsync_status status = node->sampler != NULL ? sampler_describe(node, outlook)
                                                   : sampler_describe_saved(node, outlook);
    status = status == MESHSYNC_OK ? msy_activity_forecast(node, outlook) : status;
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot compute the outlook: %s", meshsync_strerror(status));
    }
    return MESHSYNC_OK;
}
