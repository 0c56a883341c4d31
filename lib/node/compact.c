/* SPDX-License-Identifier: Apache-2.0 */
#include "node/compact.h"

#include <string.h>

#include "node/steps.h"
#include "system/clock.h"

/* Pause between two rounds of the thread: a tenth of the history that stays, within these. */
enum { COMPACT_ROUNDS = 10, COMPACT_ROUND_MS_MIN = 1000, COMPACT_ROUND_MS_MAX = 3600000 };

/* A checkpoint and its answers stay for ever. The thread asks for one when so many bytes wait. */
enum { COMPACT_ASK_BYTES = 65536 };
/* How long a caller waits for the answers of administrators. */
enum { COMPACT_ANSWERS_MS = 3000 };

/* ---- One space ---- */

/* How far a space can forget now. */
struct compact_plan {
    struct msy_keep keep;
    uint64_t wanted;    /* keep.lsn if administrators had signed for all. */
    uint64_t looked_at; /* Changes from the floor up to keep.lsn. */
    bool trims;         /* An earlier run was stopped before it had trimmed all. */
};

meshsync_status msy_compact_allowed(meshsync_space *space, struct msy_store_txn *txn,
                                    struct msy_judge **judge, meshsync_error *error)
{
    struct msy_space_row_descriptor row;
    bool known = true;
    bool allowed = true;
    meshsync_status status = msy_access_row(txn, space->number, &row);
    const bool ruled = status == MESHSYNC_OK && row.version == 2;
    msy_wipe(&row, sizeof row); /* It may hold the secret of an invitation. */
    if (ruled) {
        status = msy_checkpoint_allowed(txn, space->number, &known, &allowed);
    }
    if (status == MESHSYNC_OK && ruled && allowed && judge != NULL) {
        status = msy_spaces_judge(space->node, txn, space->number, judge);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "space \"%s\": %s", space->name, meshsync_strerror(status));
    }
    return allowed
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                          "\"%s\" was created to keep all history, for good; one that is created "
                          "as compactable can take its data by export and import",
                          space->name);
}

/* For msy_keep_limit(). */
static uint64_t compact_lag(void *user, const uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    meshsync_node *node = (meshsync_node *)user;
    meshsync_peer_info info = {.size = sizeof info};
    for (uint32_t i = 0; msy_network_peer_at(node->network, i, &info) == MESHSYNC_OK; i++) {
        if (info.has_id != 0 && memcmp(info.id, device, sizeof info.id) == 0) {
            return info.lag_changes;
        }
    }
    return UINT64_MAX;
}

static meshsync_status compact_limit(meshsync_space *space, struct msy_store_txn *txn,
                                     const struct msy_keep_wish *wish, struct compact_plan *plan,
                                     meshsync_error *error)
{
    meshsync_node *node = space->node;
    const struct msy_checkpoints in = {txn, &node->alloc, space->number};
    struct msy_floor floor;
    meshsync_status status =
        msy_keep_limit(txn, &node->alloc, space->number, wish, &plan->keep, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    uint64_t listed = 0;
    plan->wanted = plan->keep.lsn;
    plan->trims = msy_history_next_trim(txn, space->number, &listed) == MESHSYNC_OK;
    status = msy_floor_read(txn, space->number, &floor);
    if (status == MESHSYNC_OK && wish->judge != NULL) {
        status = msy_keep_final(&in, wish->judge, node->id, &plan->keep);
    }
    if (status == MESHSYNC_OK) {
        status = msy_keep_count(txn, space->number, floor.lsn, plan->keep.lsn, &plan->looked_at);
    }
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(error, status, "the log cannot be read: %s", meshsync_strerror(status));
}

/* Finds out how far the space may forget, and who holds the rest. */
static meshsync_status compact_plan(meshsync_space *space, const meshsync_compact_options *options,
                                    struct compact_plan *plan, meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_store_txn *txn = NULL;
    struct msy_judge *judge = NULL;
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_compact_allowed(space, txn, &judge, error);
    if (status == MESHSYNC_OK) {
        const struct msy_keep_wish wish = {.now_ms = msy_node_unix_ms(node),
                                           .keep_ms = options->keep_ms,
                                           .lag = compact_lag,
                                           .user = node,
                                           .judge = judge};
        status = compact_limit(space, txn, &wish, plan, error);
    }
    msy_judge_free(judge);
    msy_node_end_read(txn);
    return status;
}

meshsync_status msy_compact_step(meshsync_node *node, const struct msy_replica_event *event,
                                 struct msy_answer *answer, meshsync_error *error)
{
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "no memory for the writer's work");
    }
    work->event = *event;
    meshsync_status status = msy_writer_call(&node->writer, work, answer);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = answer->error;
    }
    return status;
}

static meshsync_status compact_run(meshsync_space *space, uint64_t limit, uint32_t ask_bytes,
                                   meshsync_compact_report *report, meshsync_error *error)
{
    struct msy_steps steps;
    struct msy_answer answer = {.space = space->number};
    msy_steps_init(&steps, space->node);
    const struct msy_replica_event event = {.type = MSY_REPLICA_FORGET,
                                            .space = space->number,
                                            .lsn = limit,
                                            .ask_bytes = ask_bytes,
                                            .brake = &steps.brake};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && answer.space != 0) {
        msy_steps_begin(&steps);
        status = msy_compact_step(space->node, &event, &answer, error);
        report->changes += status == MESHSYNC_OK ? answer.received.accepted : 0;
        report->trimmed += status == MESHSYNC_OK ? answer.received.duplicate : 0;
        msy_steps_end(&steps);
    }
    return status;
}

/* Bytes in use once all is in its place: what waits in memory would count twice. */
static uint64_t compact_used(meshsync_node *node)
{
    struct msy_store_stats stats;
    (void)msy_store_rest(node->store); /* The next commit reports an error. */
    return msy_store_get_stats(node->store, &stats) == MESHSYNC_OK ? stats.used_bytes : 0;
}

static meshsync_status compact_since(meshsync_space *space, uint64_t *ms, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status == MESHSYNC_OK) {
        status = msy_keep_since(txn, space->number, ms);
        msy_node_end_read(txn);
        if (status != MESHSYNC_OK) {
            (void)msy_fail(error, status, "the log cannot be read: %s", meshsync_strerror(status));
        }
    }
    return status;
}

static bool compact_has_peer(meshsync_node *node)
{
    meshsync_peer_info info = {.size = sizeof info};
    for (uint32_t i = 0; msy_network_peer_at(node->network, i, &info) == MESHSYNC_OK; i++) {
        if (info.state == MESHSYNC_PEER_LIVE || info.state == MESHSYNC_PEER_SYNCING) {
            return true;
        }
    }
    return false;
}

/* In a simulation time stands still during a call. */
bool msy_compact_rest(meshsync_node *node, uint32_t *waited_ms)
{
    enum { LOOK_MS = 50 };
    *waited_ms += LOOK_MS;
    return *waited_ms <= COMPACT_ANSWERS_MS && node->simulation == NULL && compact_has_peer(node) &&
           msy_news_rest(&node->news, LOOK_MS);
}

/* Plans anew while answers to a checkpoint can come. */
static meshsync_status compact_await(meshsync_space *space, const meshsync_compact_options *options,
                                     struct compact_plan *plan, meshsync_error *error)
{
    uint32_t waited_ms = 0;
    meshsync_status status = MESHSYNC_OK;
    const uint64_t wanted = plan->wanted; /* What is written meanwhile is not waited for. */
    while (status == MESHSYNC_OK && plan->keep.held_by == MESHSYNC_HELD_BY_ADMINISTRATOR &&
           plan->keep.lsn < wanted && msy_compact_rest(space->node, &waited_ms)) {
        status = compact_plan(space, options, plan, error);
    }
    return status;
}

/* One round: what the plan allows is forgotten, and a checkpoint is asked for if more waits. */
static meshsync_status compact_round(meshsync_space *space, const struct compact_plan *plan,
                                     uint32_t ask_bytes, meshsync_compact_report *report,
                                     meshsync_error *error)
{
    report->looked_at += plan->looked_at;
    if (plan->looked_at == 0 && !plan->trims &&
        plan->keep.held_by != MESHSYNC_HELD_BY_ADMINISTRATOR) {
        return MESHSYNC_OK;
    }
    const uint64_t changes = report->changes + report->trimmed;
    const uint64_t before = compact_used(space->node);
    meshsync_status status = compact_run(space, plan->wanted, ask_bytes, report, error);
    const uint64_t after =
        report->changes + report->trimmed > changes ? compact_used(space->node) : before;
    report->bytes += after < before ? before - after : 0;
    return status;
}

static meshsync_status compact_space(meshsync_space *space, const meshsync_compact_options *options,
                                     bool waits, meshsync_compact_report *report,
                                     meshsync_error *error)
{
    struct compact_plan plan;
    meshsync_status status = compact_plan(space, options, &plan, error);
    if (status == MESHSYNC_OK && options->dry_run != 0) {
        report->looked_at = plan.looked_at;
    } else if (status == MESHSYNC_OK) {
        status = compact_round(space, &plan, waits ? 1 : COMPACT_ASK_BYTES, report, error);
        if (status == MESHSYNC_OK && waits && plan.keep.held_by == MESHSYNC_HELD_BY_ADMINISTRATOR) {
            plan.looked_at = 0;
            status = compact_await(space, options, &plan, error);
            if (status == MESHSYNC_OK && plan.looked_at > 0) {
                status = compact_round(space, &plan, 0, report, error);
            }
        }
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    report->held_by = plan.keep.held_by;
    report->held_ms = plan.keep.held_ms;
    memcpy(report->device, plan.keep.device, sizeof report->device);
    memcpy(report->name, plan.keep.name, sizeof report->name);
    return compact_since(space, &report->readable_ms, error);
}

meshsync_status msy_compact_space(meshsync_space *space, const meshsync_compact_options *options,
                                  meshsync_compact_report *report, meshsync_error *error)
{
    return compact_space(space, options, true, report, error);
}

/* ---- By itself ---- */

/* Failures are logged, and the next round tries again. */
static void compact_all(meshsync_node *node)
{
    const meshsync_compact_options options = {.keep_ms = node->options.history_ms};
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status != MESHSYNC_E_END && !msy_news_closing(&node->news); i++) {
        meshsync_compact_report report = {.changes = 0};
        meshsync_space *space = NULL;
        meshsync_error error;
        status = msy_spaces_at(node, i, &space, &error);
        if (status != MESHSYNC_OK) {
            continue;
        }
        status = compact_space(space, &options, false, &report, &error);
        if (status != MESHSYNC_OK && status != MESHSYNC_E_UNSUPPORTED &&
            status != MESHSYNC_E_CANCELLED) {
            msy_log_write(&node->log, MSY_LOG_WARN, "forget", "space %u: %s, tried again later",
                          (unsigned)space->number, meshsync_strerror(status));
        } else if (report.changes + report.trimmed > 0) {
            msy_log_write(
                &node->log, MSY_LOG_INFO, "forget",
                "space %u: %llu changes forgotten, %llu trimmed, %llu bytes free for new data",
                (unsigned)space->number, (unsigned long long)report.changes,
                (unsigned long long)report.trimmed, (unsigned long long)report.bytes);
        }
    }
}

static void *compact_main(void *user)
{
    meshsync_node *node = (meshsync_node *)user;
    uint64_t pause_ms = node->options.history_ms / COMPACT_ROUNDS;
    pause_ms = pause_ms < COMPACT_ROUND_MS_MAX ? pause_ms : COMPACT_ROUND_MS_MAX;
    pause_ms = pause_ms > COMPACT_ROUND_MS_MIN ? pause_ms : COMPACT_ROUND_MS_MIN;
    while (msy_news_rest(&node->news, pause_ms)) {
        compact_all(node);
    }
    return NULL;
}

meshsync_status msy_compact_start(meshsync_node *node, meshsync_error *error)
{
    if (node->options.history_ms == 0 || node->compacts) {
        return MESHSYNC_OK;
    }
    meshsync_status status =
        msy_thread_start(&node->compactor, "meshsync-forget", false, compact_main, node, error);
    node->compacts = status == MESHSYNC_OK;
    return status;
}

void msy_compact_join(meshsync_node *node)
{
    if (node->compacts) {
        (void)pthread_join(node->compactor, NULL);
        node->compacts = false;
    }
}
