/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Runs compaction, either on request or from a background thread. A watermark is the log position
 * up to which history has been compacted. Each collection with a retention policy has its own
 * watermark, and the other collections share one. This file finds how far each watermark may
 * advance. The writer thread then gets those changes sealed, and discards them, in short steps.
 */
#include "node/compact_driver.h"

#include <string.h>

#include "base/interrupt.h"
#include "ipc/client.h"
#include "node/keep_lineage.h"
#include "node/maintenance_throttle.h"
#include "node/node_status.h"
#include "node/tag_pin_driver.h"
#include "system/clock.h"

/* Between rounds, the background thread sleeps for a tenth of the shortest retention period. The
 * sleep time is clamped to the minimum and maximum below. */
enum { COMPACT_ROUNDS = 10, COMPACT_ROUND_MS_MIN = 1000, COMPACT_ROUND_MS_MAX = 3600000 };
enum {
    COMPACT_LIVE_ROUND_MS = 10000
}; /* Pause between rounds, in ms, if some collection retains no history. */

/* The background thread requests a checkpoint only if at least this many bytes are waiting to be
 * compacted. A checkpoint makes the signers compute a snapshot, so it should be rare. */
enum { COMPACT_ASK_BYTES = 65536 };
/* Maximum time, in ms, that an API call waits for an answer to a checkpoint. If a signer is known
 * to be computing the snapshot, the call waits COMPACT_SIGNING_MS longer, plus a millisecond for
 * every COMPACT_CHANGES_PER_MS changes and COMPACT_BYTES_PER_MS bytes of the image. */
enum { COMPACT_ANSWERS_MS = 3000, COMPACT_SIGNING_MS = 7000 };
enum { COMPACT_CHANGES_PER_MS = 10, COMPACT_BYTES_PER_MS = 2000 };

/* ---- One watermark ---- */

/* The plan for advancing one watermark, which is the log position up to which history has been
 * compacted. */
struct compact_plan {
    uint32_t collection; /* The collection whose watermark is advanced, or MSY_WATERMARKS_SHARED
                            (log/compact_collections.h). */
    uint64_t keep_ms;
    bool force;
    struct msy_limit retained; /* The limit that the retention period sets. Its `lsn` is 0
                                  before the first plan. Later plans ignore later changes. */
    uint64_t wanted;           /* That limit, lowered to what the peers need. */
    struct msy_limit keep;     /* That limit, lowered to what this node can get sealed now. */
    uint64_t from;             /* The watermark. */
    uint64_t looked_at;        /* Number of changes between the watermark and keep.lsn. */
    uint64_t signing_ms;       /* How long a signer may need for the snapshot that it is computing,
                                  or 0 if none is known to be doing so. */
};

meshsync_status msy_compact_allowed(meshsync_space *space, struct msy_store_txn *txn,
                                    struct msy_perms **perms, meshsync_error *error)
{
    struct msy_space_row_descriptor row;
    bool known = true;
    bool allowed = true;
    meshsync_status status = msy_access_row(txn, msy_space_in(txn, space->number), &row);
    const bool version2 = status == MESHSYNC_OK && row.version >= 2;
    msy_wipe(&row, sizeof row); /* The row may contain a ticket's secret. */
    if (version2) {
        status = msy_checkpoint_allowed(txn, msy_space_in(txn, space->number), &known, &allowed);
    }
    if (status == MESHSYNC_OK && version2 && allowed && perms != NULL) {
        status = msy_spaces_copy_perms(space->node, txn, msy_space_in(txn, space->number), perms);
    }
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "space \"%s\": %s", space->name, meshsync_strerror(status));
    }
    return allowed ? MESHSYNC_OK
                   : msy_fail(error, MESHSYNC_E_UNSUPPORTED,
                              "nothing can be erased or compacted in \"%s\", which was created to "
                              "keep all history forever: export its data and import it into a "
                              "space created with the compactable option",
                              space->name);
}

/* Callback for struct msy_limit_params. Returns the number of changes that a device lacks, or
 * UINT64_MAX if the device is not connected. */
static uint64_t compact_lag(void *user, const uint8_t device[MESHSYNC_NODE_ID_BYTES])
{
    meshsync_node *node = (meshsync_node *)user;
    meshsync_peer_info info = {.size = sizeof info};
    for (uint32_t i = 0; msy_node_peer_at(node, i, &info) == MESHSYNC_OK; i++) {
        if (info.has_id != 0 && info.lag_changes != UINT64_MAX &&
            memcmp(info.id, device, sizeof info.id) == 0) {
            return info.lag_changes;
        }
    }
    return UINT64_MAX;
}

/* Estimates the time that a signer needs to seal the changes of the plan. */
static meshsync_status compact_estimate(const struct msy_checkpoints *in, struct compact_plan *plan)
{
    struct msy_seal_slots slots;
    uint64_t count = 0;
    meshsync_status status = msy_seal_slots(in->txn, in->space, &slots);
    if (status == MESHSYNC_OK) {
        status =
            msy_limit_count_changes(in->txn, in->space, plan->keep.lsn, plan->retained.lsn, &count);
    }
    plan->signing_ms = COMPACT_SIGNING_MS + count / COMPACT_CHANGES_PER_MS +
                       slots.image_bytes / COMPACT_BYTES_PER_MS;
    return status;
}

/* While a peer downloads a snapshot that has been replaced, nothing is discarded. */
static meshsync_status compact_limit_to_download(meshsync_node *node,
                                                 const struct msy_checkpoints *in,
                                                 struct compact_plan *plan)
{
    struct msy_pins pins = {in->txn, in->space, 0};
    struct msy_slot slot;
    meshsync_peer_info info = {.size = sizeof info};
    const meshsync_status status = msy_seal_next_replaced(&pins, &slot);
    if (status != MESHSYNC_OK) {
        return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
    }
    plan->keep = (struct msy_limit){
        .lsn = plan->from, .held_by = MESHSYNC_HELD_BY_PEER, .held_ms = slot.cert.hlc >> 16};
    uint64_t most = 0;
    for (uint32_t i = 0; msy_node_peer_at(node, i, &info) == MESHSYNC_OK; i++) {
        if (info.has_id != 0 && info.lag_changes > most) {
            most = info.lag_changes;
            memcpy(plan->keep.device, info.id, sizeof info.id);
        }
    }
    return MESHSYNC_OK;
}

static meshsync_status compact_limit(meshsync_space *space, struct msy_store_txn *txn,
                                     const struct msy_limit_params *spec, struct compact_plan *plan,
                                     meshsync_error *error)
{
    meshsync_node *node = space->node;
    const uint32_t number = msy_space_in(txn, space->number);
    struct msy_blocker_query query = {
        .in = {txn, &node->alloc, number}, .params = spec, .self = node->id, .force = plan->force};
    struct msy_watermark watermark = {.lsn = 0};
    meshsync_status status =
        msy_limit_retained(txn, &node->alloc, number, spec, &plan->keep, error);
    if (status == MESHSYNC_OK) {
        plan->retained = plan->keep;
        status = msy_limit_to_peers(txn, &node->alloc, number, spec, &plan->keep, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    plan->wanted = plan->keep.lsn;
    status = msy_watermarks_read(txn, number, plan->collection, &watermark);
    plan->from = watermark.lsn;
    if (status == MESHSYNC_OK) {
        status = msy_blocker_limit(&query, plan->retained.lsn, &plan->keep);
    }
    if (status == MESHSYNC_OK && query.expected && plan->signing_ms == 0) {
        status = compact_estimate(&query.in, plan);
    }
    if (status == MESHSYNC_OK && spec->before != NULL) {
        status = compact_limit_to_download(node, &query.in, plan);
    }
    if (status == MESHSYNC_OK) {
        status = msy_limit_count_changes(txn, number, plan->from, plan->keep.lsn, &plan->looked_at);
    }
    return status == MESHSYNC_OK
               ? MESHSYNC_OK
               : msy_fail(error, status, "the log cannot be read: %s", meshsync_strerror(status));
}

/* Computes the log position up to which history may be compacted, and what prevents compacting
 * further. */
static meshsync_status compact_plan(meshsync_space *space, struct compact_plan *plan,
                                    meshsync_error *error)
{
    meshsync_node *node = space->node;
    struct msy_store_txn *txn = NULL;
    struct msy_perms *perms = NULL;
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_compact_allowed(space, txn, &perms, error);
    if (status == MESHSYNC_OK) {
        const struct msy_limit_params spec = {.now_ms = msy_node_unix_ms(node),
                                              .keep_ms = plan->keep_ms,
                                              .collection = plan->collection,
                                              .lag = compact_lag,
                                              .user = node,
                                              .perms = perms,
                                              .before =
                                                  plan->retained.lsn != 0 ? &plan->retained : NULL};
        msy_store_allow_interrupt(txn);
        status = compact_limit(space, txn, &spec, plan, error);
    }
    msy_perms_free(perms);
    msy_node_end_read(txn);
    return status;
}

meshsync_status msy_compact_step(meshsync_node *node, const struct msy_replica_event *event,
                                 struct msy_answer *answer, meshsync_error *error)
{
    if (msy_interrupt_poll(error) != MESHSYNC_OK) {
        return MESHSYNC_E_CANCELLED;
    }
    struct msy_work *work = msy_work_new(node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    work->event = *event;
    meshsync_status status = msy_writer_call(&node->writer, work, answer);
    if (status != MESHSYNC_OK && error != NULL) {
        *error = answer->error;
    }
    return status;
}

static meshsync_status compact_run(meshsync_space *space, const struct compact_plan *plan,
                                   uint32_t ask_bytes, meshsync_compact_report *report,
                                   meshsync_error *error)
{
    struct msy_throttle steps;
    struct msy_answer answer = {.space = space->number};
    uint32_t computing = 0;
    msy_throttle_init(&steps, space->node);
    msy_throttle_keep_up(&steps);
    const struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                            .space = space->number,
                                            .lsn = plan->wanted,
                                            .seal_lsn = plan->retained.lsn,
                                            .force = plan->force ? 1 : 0,
                                            .collection = plan->collection,
                                            .ask_bytes = ask_bytes,
                                            .limiter = &steps.brake};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && answer.space != 0) {
        msy_throttle_begin(&steps);
        status = msy_compact_step(space->node, &event, &answer, error);
        report->changes += status == MESHSYNC_OK ? answer.received.accepted : 0;
        report->trimmed += status == MESHSYNC_OK ? answer.received.duplicate : 0;
        msy_throttle_end(&steps, status == MESHSYNC_OK ? answer.received.pending : 0);
        if (status == MESHSYNC_OK && answer.space != 0 && answer.received.pending == 0) {
            status = msy_node_pin_tags(space, &computing, error);
        }
    }
    return status;
}

/* Returns the number of bytes that the store uses. Flushes the store first, because data that is
 * still buffered in memory would be counted twice. */
static uint64_t compact_used(meshsync_node *node)
{
    struct msy_store_stats stats;
    (void)msy_store_flush(node->store); /* The next commit reports any error. */
    return msy_store_get_usage(node->store, &stats) == MESHSYNC_OK ? stats.used_bytes : 0;
}

static meshsync_status compact_horizon(meshsync_space *space, uint64_t *ms, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status == MESHSYNC_OK) {
        status = msy_limit_horizon_ms(txn, msy_space_in(txn, space->number), ms);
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
    for (uint32_t i = 0; msy_node_peer_at(node, i, &info) == MESHSYNC_OK; i++) {
        if (info.state == MESHSYNC_PEER_LIVE || info.state == MESHSYNC_PEER_SYNCING) {
            return true;
        }
    }
    return false;
}

/* In a simulation this function returns false at once, because simulated time does not advance
 * during a call. */
static bool compact_wait(meshsync_node *node, uint64_t extra_ms, uint32_t *waited_ms)
{
    enum { POLL_MS = 50 };
    *waited_ms += POLL_MS;
    return *waited_ms <= COMPACT_ANSWERS_MS + extra_ms && node->simulation == NULL &&
           compact_has_peer(node) && msy_progress_sleep(&node->progress, POLL_MS);
}

bool msy_compact_wait(meshsync_node *node, uint32_t *waited_ms)
{
    return compact_wait(node, 0, waited_ms);
}

static bool compact_awaits_signer(const struct compact_plan *plan)
{
    return plan->keep.held_by == MESHSYNC_HELD_BY_ADMINISTRATOR ||
           plan->keep.held_by == MESHSYNC_HELD_BY_OLD_RELEASE || /* It may have been updated. */
           plan->keep.held_by == MESHSYNC_HELD_BY_SIGNER;
}

/* Waits for the snapshot that the plan needs, and recomputes the plan after each pause. */
static meshsync_status compact_await(meshsync_space *space, struct compact_plan *plan,
                                     meshsync_error *error)
{
    uint32_t waited_ms = 0;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && compact_awaits_signer(plan) &&
           compact_wait(space->node, plan->signing_ms, &waited_ms)) {
        status = msy_interrupt_poll(error);
        status = status == MESHSYNC_OK ? compact_plan(space, plan, error) : status;
    }
    return status;
}

/* Gets the changes of the plan sealed if possible, and discards as far as the plan allows. Runs
 * even if the watermark cannot advance, because a new snapshot may have freed older changes. */
static meshsync_status compact_round(meshsync_space *space, const struct compact_plan *plan,
                                     bool requested, meshsync_compact_report *report,
                                     meshsync_error *error)
{
    const uint64_t changes = report->changes + report->trimmed;
    const bool measures = requested || plan->looked_at > 0;
    const uint64_t before = measures ? compact_used(space->node) : 0;
    report->looked_at += plan->looked_at;
    meshsync_status status =
        compact_run(space, plan, requested ? 1 : COMPACT_ASK_BYTES, report, error);
    const uint64_t after = measures && report->changes + report->trimmed > changes
                               ? compact_used(space->node)
                               : before;
    report->bytes += after < before ? before - after : 0;
    return status;
}

/* One compaction of one space, started by the application or by the background thread. */
struct compact_job {
    meshsync_space *space;
    meshsync_compact_options options;
    bool requested;       /* True if the application requested the compaction, false if the
                             background thread did. */
    bool others;          /* True if collections without a retention policy are compacted too. */
    bool waited;          /* True if the job has already waited for a snapshot, which it
                             does only once. */
    bool kept_lineage;    /* True once the lineage of the tags has been recorded. */
    uint64_t shortest_ms; /* Shortest retention period seen so far. */
    uint64_t from, until; /* The LSN range that this job compacted. If the range differs between
                             collections, this is the one with the most changes. */
    meshsync_compact_report *report;
};

/* Compacts in up to two rounds. The snapshot that the first round signs or requests may let the
 * second go further: it seals more, and may be smaller than what an absent peer lacks. */
static meshsync_status compact_rounds(struct compact_job *job, struct compact_plan *plan,
                                      meshsync_error *error)
{
    const uint64_t from = plan->from;
    const uint64_t first = plan->keep.lsn;
    meshsync_status status = compact_round(job->space, plan, job->requested, job->report, error);
    if (status == MESHSYNC_OK) {
        status = compact_plan(job->space, plan, error);
    }
    if (plan->from == from) { /* The planned changes had no data, so nobody sealed them. */
        job->report->looked_at = 0;
    }
    if (status == MESHSYNC_OK && job->requested && !job->waited && compact_awaits_signer(plan)) {
        job->waited = true;
        status = compact_await(job->space, plan, error);
    }
    return status == MESHSYNC_OK && plan->looked_at > 0 && plan->keep.lsn > first
               ? compact_round(job->space, plan, job->requested, job->report, error)
               : status;
}

static meshsync_status compact_keep_lineage(const struct compact_job *job,
                                            struct compact_plan *plan, meshsync_error *error)
{
    struct msy_answer answer;
    struct msy_work *work = msy_work_new(job->space->node);
    if (work == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    work->request.explicit_txn = true;
    work->event.type = MSY_REPLICA_COMMIT;
    work->event.space = job->space->number;
    work->event.request = &work->request;
    meshsync_status status =
        msy_keep_lineage(job->space, job->requested ? 0 : plan->from, &work->request, error);
    if (status != MESHSYNC_OK || work->request.bytes.len == 0) {
        work->release(work);
    } else if ((status = msy_writer_call(&job->space->node->writer, work, &answer)) ==
               MESHSYNC_OK) {
        plan->retained.lsn = 0; /* The new plan can discard the deleted records. */
        return compact_plan(job->space, plan, error);
    }
    /* A device that may not tag, or whose store is full, must still be able to compact. Lineage
     * queries report what is then missing. */
    return status == MESHSYNC_E_NO_MEMORY || status == MESHSYNC_E_CANCELLED ||
                   status == MESHSYNC_E_IO
               ? msy_fail(error, status, "the lineage of the tags cannot be kept: %s",
                          meshsync_strerror(status))
               : MESHSYNC_OK;
}

static meshsync_status compact_to_watermark(struct compact_job *job, struct compact_plan *plan,
                                            meshsync_error *error)
{
    meshsync_compact_report *report = job->report;
    /* Different collections are compacted over the same log, so report the largest count of
     * examined changes, not the sum. */
    const uint64_t looked_at = report->looked_at;
    plan->force = (job->options.flags & MESHSYNC_COMPACT_FORCE) != 0;
    meshsync_status status = compact_plan(job->space, plan, error);
    const uint64_t from = plan->from;
    if (status == MESHSYNC_OK && job->options.dry_run == 0 && !job->kept_lineage &&
        (job->requested || plan->looked_at > 0)) {
        job->kept_lineage = true;
        status = compact_keep_lineage(job, plan, error);
    }
    report->looked_at = status == MESHSYNC_OK && job->options.dry_run != 0 ? plan->looked_at : 0;
    if (status == MESHSYNC_OK && job->options.dry_run == 0) {
        status = compact_rounds(job, plan, error);
    }
    if (report->looked_at > looked_at) {
        job->from = from;
        job->until = plan->keep.lsn;
    } else {
        report->looked_at = looked_at;
    }
    return status;
}

/*
 * Corrects report->looked_at, the number of changes examined. Before this call, the count covers
 * only the newly compacted range of the log. But compaction also discards older changes whose
 * values have been overwritten since the previous run. The corrected count is the number of
 * discarded changes plus the number of examined changes that were kept.
 */
static meshsync_status compact_recount(const struct compact_job *job, meshsync_error *error)
{
    meshsync_compact_report *report = job->report;
    struct msy_store_txn *txn = NULL;
    uint64_t kept = 0;
    meshsync_status status = msy_node_begin_read(job->space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    /* Ignore errors, because compaction has already succeeded. A damaged log record only makes the
     * count too low. */
    (void)msy_limit_count_changes(txn, msy_space_in(txn, job->space->number), job->from, job->until,
                                  &kept);
    msy_node_end_read(txn);
    report->looked_at = report->changes + (kept > report->trimmed ? kept : report->trimmed);
    return MESHSYNC_OK;
}

/* ---- One space ---- */

/* Sets *schema to the next collection that is compacted separately, because it has a retention
 * policy or its own watermark. Returns E_END after the last such collection. */
static meshsync_status compact_next(meshsync_space *space, struct msy_schema *schema,
                                    uint64_t *history_ms)
{
    struct msy_store_txn *txn = NULL;
    bool has = false;
    meshsync_status status = msy_node_begin_read(space->node, &txn, NULL);
    while (status == MESHSYNC_OK && !has) {
        struct msy_policy policy = {.history_ms = 0};
        char after[sizeof schema->name];
        memcpy(after, schema->name, sizeof after);
        status =
            msy_schema_next(txn, msy_space_in(txn, space->number), msy_key_name(after), schema);
        if (status == MESHSYNC_OK) {
            status = msy_policy_find(txn, msy_space_in(txn, space->number),
                                     msy_key_name(schema->name), &policy);
            *history_ms = status == MESHSYNC_OK ? policy.history_ms : 0;
            has = *history_ms != 0;
            status = status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
            if (status == MESHSYNC_OK && !has && schema->collection != 0) {
                status = msy_watermarks_has(txn, msy_space_in(txn, space->number),
                                            schema->collection, &has);
            }
        }
    }
    msy_node_end_read(txn);
    return status;
}

/* Stores in the report the reason why compaction cannot go further, unless the report already has a
 * reason. `collection` names the collection whose policy sets the retention period, or is NULL if
 * no policy does. */
static void compact_report_blocker(meshsync_compact_report *report, const struct msy_limit *keep,
                                   const char *collection)
{
    if (report->held_by != MESHSYNC_HELD_BY_NOTHING) {
        return;
    }
    const bool by_policy = keep->held_by == MESHSYNC_HELD_BY_HISTORY && collection != NULL;
    report->held_by = keep->held_by;
    report->held_ms = keep->held_ms;
    memcpy(report->device, keep->device, sizeof report->device);
    memcpy(report->name, by_policy ? collection : keep->name, sizeof report->name);
}

static meshsync_status compact_collection(struct compact_job *job, const struct msy_schema *schema,
                                          uint64_t history_ms, meshsync_error *error)
{
    const bool longer = history_ms > MESHSYNC_HISTORY_LIVE && history_ms > job->options.keep_ms;
    struct compact_plan plan = {.collection = schema->collection,
                                .keep_ms = longer ? history_ms : job->options.keep_ms,
                                .keep = {.held_by = MESHSYNC_HELD_BY_HISTORY}};
    if (history_ms == 0 && !job->others) {
        return MESHSYNC_OK;
    }
    const uint64_t span_ms =
        plan.keep_ms > 0 ? plan.keep_ms : (uint64_t)COMPACT_ROUNDS * COMPACT_LIVE_ROUND_MS;
    job->shortest_ms = span_ms < job->shortest_ms ? span_ms : job->shortest_ms;
    if (schema->collection == 0) {
        return MESHSYNC_OK; /* The collection has never been written to. */
    }
    meshsync_status status =
        history_ms == MESHSYNC_HISTORY_ALL ? MESHSYNC_OK : compact_to_watermark(job, &plan, error);
    compact_report_blocker(job->report, &plan.keep, longer ? schema->name : NULL);
    return status;
}

static meshsync_status compact_space(struct compact_job *job, meshsync_error *error)
{
    struct compact_plan plan = {.collection = MSY_WATERMARKS_SHARED,
                                .keep_ms = job->options.keep_ms};
    struct msy_schema schema = {.name = ""};
    meshsync_status status = job->others ? compact_to_watermark(job, &plan, error) : MESHSYNC_OK;
    compact_report_blocker(job->report, &plan.keep, NULL);
    while (status == MESHSYNC_OK) {
        uint64_t history_ms = 0;
        status = compact_next(job->space, &schema, &history_ms);
        if (status == MESHSYNC_OK) {
            status = compact_collection(job, &schema, history_ms, error);
        } else if (status != MESHSYNC_E_END) {
            (void)msy_fail(error, status, "the policies cannot be read: %s",
                           meshsync_strerror(status));
        }
    }
    return status == MESHSYNC_E_END ? compact_horizon(job->space, &job->report->readable_ms, error)
                                    : status;
}

/* Fills in the report's blocker for MESHSYNC_COMPACT_STATUS, or else its permanent bytes. */
static meshsync_status compact_inspect(const struct compact_job *job, meshsync_error *error)
{
    meshsync_node *node = job->space->node;
    struct msy_store_txn *txn = NULL;
    struct msy_perms *perms = NULL;
    struct msy_limit keep = {.lsn = 0};
    const bool blocker = (job->options.flags & MESHSYNC_COMPACT_STATUS) != 0;
    meshsync_status status = msy_node_begin_read(node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, job->space->number);
    status = blocker ? msy_compact_allowed(job->space, txn, &perms, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK) {
        const struct msy_limit_params spec = {
            .now_ms = msy_node_unix_ms(node), .lag = compact_lag, .user = node, .perms = perms};
        struct msy_blocker_query query = {
            .in = {txn, &node->alloc, number}, .params = &spec, .self = node->id};
        msy_store_allow_interrupt(txn);
        status = blocker ? msy_blocker_current(&query, &keep)
                         : msy_seal_permanent_bytes(txn, number, &job->report->permanent_bytes);
        if (status != MESHSYNC_OK) {
            (void)msy_fail(error, status, "the snapshots cannot be read: %s",
                           meshsync_strerror(status));
        }
    }
    compact_report_blocker(job->report, &keep, NULL);
    msy_perms_free(perms);
    msy_node_end_read(txn);
    return status;
}

static meshsync_status compact_drop_previous(meshsync_space *space, meshsync_error *error)
{
    struct msy_throttle steps;
    struct msy_answer answer = {.space = space->number};
    msy_throttle_init(&steps, space->node);
    const struct msy_replica_event event = {.type = MSY_REPLICA_COMPACT,
                                            .space = space->number,
                                            .erase = MSY_COPY_DROP_PREVIOUS,
                                            .limiter = &steps.brake};
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK && answer.space != 0) {
        msy_throttle_begin(&steps);
        status = msy_compact_step(space->node, &event, &answer, error);
        msy_throttle_end(&steps, 0);
    }
    return status;
}

/* The writer rebuilds in the background, and finishes even if this wait is interrupted. */
static meshsync_status compact_rebuild(meshsync_space *space, meshsync_error *error)
{
    enum { POLL_MS = 10 };
    meshsync_node *node = space->node;
    struct msy_answer answer = {.space = 0};
    struct msy_replica_event event = {
        .type = MSY_REPLICA_COMPACT, .space = space->number, .erase = MSY_COPY_REBUILD};
    meshsync_status status = msy_compact_step(node, &event, &answer, error);
    event.erase = MSY_COPY_POLL;
    while (status == MESHSYNC_OK && answer.space != 0) {
        status = node->simulation != NULL || msy_progress_sleep(&node->progress, POLL_MS)
                     ? msy_compact_step(node, &event, &answer, error)
                     : msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    return status;
}

meshsync_status msy_compact_space(meshsync_space *space, const meshsync_compact_options *options,
                                  meshsync_compact_report *report, meshsync_error *error)
{
    struct compact_job job = {
        .space = space, .options = *options, .requested = true, .others = true, .report = report};
    if (space->node->client != NULL && options->dry_run == 0) {
        struct msy_client_call call = {.request = {.code = MSY_SHARE_COMPACT,
                                                   .space = space->number,
                                                   .a = options->keep_ms,
                                                   .b = options->flags},
                                       .result = report,
                                       .result_size = sizeof *report};
        return msy_client_call(space->node, &call, error);
    }
    if ((options->flags & MESHSYNC_COMPACT_DROP_PREVIOUS) != 0) {
        return compact_drop_previous(space, error);
    }
    if ((options->flags & MESHSYNC_COMPACT_REBUILD) != 0) {
        return compact_rebuild(space, error);
    }
    meshsync_status status =
        (options->flags & MESHSYNC_COMPACT_STATUS) == 0 ? compact_space(&job, error) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && report->changes + report->trimmed > 0) {
        status = compact_recount(&job, error);
    }
    return status == MESHSYNC_OK ? compact_inspect(&job, error) : status;
}

/* ---- Background compaction ---- */

/* Compacts all spaces and returns the shortest retention period. Failures are logged, and the next
 * round retries. */
static uint64_t compact_all(meshsync_node *node)
{
    const uint64_t history_ms = node->options.history_ms;
    uint64_t shortest_ms = history_ms != 0 ? history_ms : UINT64_MAX;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; status != MESHSYNC_E_END && !msy_progress_closing(&node->progress); i++) {
        meshsync_compact_report report = {.changes = 0};
        struct compact_job job = {.options = {.keep_ms = history_ms},
                                  .others = history_ms != 0,
                                  .shortest_ms = shortest_ms,
                                  .report = &report};
        meshsync_error error;
        status = msy_spaces_at(node, i, &job.space, &error);
        if (status != MESHSYNC_OK) {
            continue;
        }
        status = compact_space(&job, &error);
        shortest_ms = job.shortest_ms;
        if (status != MESHSYNC_OK && status != MESHSYNC_E_UNSUPPORTED &&
            status != MESHSYNC_E_CANCELLED) {
            const struct msy_log_ids ids = {.space = job.space->id};
            msy_log_about(&node->log, MSY_LOG_WARN, "forget", &ids, "space %u: %s, will retry",
                          (unsigned)job.space->number, meshsync_strerror(status));
        } else if (report.changes + report.trimmed > 0) {
            const struct msy_log_ids ids = {.space = job.space->id};
            msy_log_about(
                &node->log, MSY_LOG_INFO, "forget", &ids,
                "space %u compacted: changes discarded: %llu, trimmed: %llu, bytes freed: %llu",
                (unsigned)job.space->number, (unsigned long long)report.changes,
                (unsigned long long)report.trimmed, (unsigned long long)report.bytes);
        }
    }
    return shortest_ms;
}

static void *compact_main(void *user)
{
    meshsync_node *node = (meshsync_node *)user;
    uint64_t pause_ms = node->compact_first_ms;
    for (;;) {
        pause_ms = pause_ms < COMPACT_ROUND_MS_MAX ? pause_ms : COMPACT_ROUND_MS_MAX;
        pause_ms = pause_ms > COMPACT_ROUND_MS_MIN ? pause_ms : COMPACT_ROUND_MS_MIN;
        if (!msy_progress_sleep(&node->progress, pause_ms)) {
            return NULL;
        }
        pause_ms = compact_all(node) / COMPACT_ROUNDS;
    }
}

/* Returns the interval between rounds that the policies of a space ask for, up to
 * COMPACT_LIVE_ROUND_MS. Returns 0 if no policy limits history. Read errors are ignored. */
static uint64_t compact_interval_ms(meshsync_node *node, uint32_t space)
{
    struct msy_store_txn *txn = NULL;
    struct msy_policy policy = {.name = ""};
    uint64_t interval_ms = 0;
    meshsync_status status = msy_node_begin_read(node, &txn, NULL);
    while (status == MESHSYNC_OK) {
        char after[sizeof policy.name];
        memcpy(after, policy.name, sizeof after);
        status = msy_policy_next(txn, msy_space_in(txn, space), msy_key_name(after), &policy);
        if (status == MESHSYNC_OK && policy.history_ms != 0 &&
            policy.history_ms != MESHSYNC_HISTORY_ALL) {
            const uint64_t own_ms = policy.history_ms / COMPACT_ROUNDS + 1;
            interval_ms = interval_ms != 0 ? interval_ms : COMPACT_LIVE_ROUND_MS;
            interval_ms = policy.history_ms != MESHSYNC_HISTORY_LIVE && own_ms < interval_ms
                              ? own_ms
                              : interval_ms;
        }
    }
    msy_node_end_read(txn);
    return interval_ms;
}

/* Starts the background compaction thread unless it is already running. May be called concurrently
 * by the writer thread and by msy_node_start(). */
static meshsync_status compact_begin(meshsync_node *node, uint64_t first_ms, meshsync_error *error)
{
    if (atomic_exchange(&node->compacts, true)) {
        return MESHSYNC_OK;
    }
    node->compact_first_ms = first_ms;
    meshsync_status status =
        msy_thread_start(&node->compactor, "meshsync-forget", false, compact_main, node, error);
    atomic_store(&node->compacts, status == MESHSYNC_OK);
    return status;
}

meshsync_status msy_compact_start(meshsync_node *node, meshsync_error *error)
{
    meshsync_space *space = NULL;
    bool wanted = node->options.history_ms != 0;
    atomic_store(&node->may_compact, true);
    for (uint32_t i = 0; !wanted && msy_spaces_at(node, i, &space, NULL) == MESHSYNC_OK; i++) {
        wanted = compact_interval_ms(node, space->number) != 0;
    }
    return wanted ? compact_begin(node, node->options.history_ms / COMPACT_ROUNDS, error)
                  : MESHSYNC_OK;
}

void msy_compact_recheck(meshsync_node *node, uint32_t space)
{
    meshsync_error error;
    const bool idle =
        space != 0 && atomic_load(&node->may_compact) && !atomic_load(&node->compacts);
    const uint64_t interval_ms = idle ? compact_interval_ms(node, space) : 0;
    if (interval_ms != 0 && compact_begin(node, interval_ms, &error) != MESHSYNC_OK) {
        msy_log_write(&node->log, MSY_LOG_WARN, "forget", "cannot start compaction: %s",
                      error.message);
    }
}

void msy_compact_join(meshsync_node *node)
{
    if (atomic_load(&node->compacts)) {
        (void)pthread_join(node->compactor, NULL);
    }
}
