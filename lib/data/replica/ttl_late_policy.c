/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the runs and spans of leaf/ttl_origin.h, and queues a run's changes once it has a TTL. */
#include "replica/ttl_late_policy.h"

#include "leaf/ttl_origin.h"
#include "replica/ttl_schedule.h"
#include "wire/value_ttl.h"

enum {
    UNTIMED_SPARE_BYTES = 64 << 10, /* With less free space, a tick could fill the store. */
    UNTIMED_RETRY_MS = 60000        /* Each try after damage may read many changes. */
};

static meshsync_status untimed_absent_is_ok(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status untimed_find_ttl(struct msy_store_txn *txn, uint32_t space,
                                        meshsync_bytes name, uint64_t *ttl_ms)
{
    struct msy_policy policy;
    const meshsync_status status = msy_policy_find(txn, space, name, &policy);
    *ttl_ms = status == MESHSYNC_OK ? policy.ttl_ms : 0;
    return untimed_absent_is_ok(status);
}

static uint64_t untimed_due_ms(uint64_t hlc, uint64_t ttl_ms)
{
    return msy_hlc_ms(hlc) + (ttl_ms < MSY_EXPIRY_MS_MAX ? ttl_ms : MSY_EXPIRY_MS_MAX);
}

/* ---- Committing ---- */

/* Makes the run of the current collection include the change, which has a value with `origin`. */
static meshsync_status untimed_join_run(struct msy_commit *at, uint64_t origin)
{
    struct msy_replica *replica = at->replica;
    const uint32_t space = at->space->number;
    struct msy_origin_run run;
    uint64_t ttl_ms = 0;
    meshsync_status status = msy_origin_run_get(replica->txn, space, at->name, &run);
    at->origins.has_run |= run.last_hlc != 0;
    if (status != MESHSYNC_OK || origin == MSY_ORIGIN_NEVER || run.last_hlc == MSY_RUN_OPEN) {
        return status;
    }
    struct msy_hlc clock = replica->hlc;
    const uint64_t hlc = msy_hlc_next(&clock, replica->now_ms); /* That of the change. */
    status = run.last_hlc != 0 ? untimed_find_ttl(replica->txn, space, at->name, &ttl_ms) : status;
    if (status == MESHSYNC_OK &&
        ttl_ms != 0) { /* An update, or a transaction that began earlier. */
        run.last_hlc = hlc > run.last_hlc ? hlc : run.last_hlc;
        status = msy_ttl_schedule(replica, at->lsn, untimed_due_ms(run.first_hlc, ttl_ms), 0);
    } else if (status == MESHSYNC_OK && origin == MSY_ORIGIN_NOW) {
        run = (struct msy_origin_run){.first_hlc = hlc, .last_hlc = MSY_RUN_OPEN};
        at->space->ttl_controls = 0; /* A TTL may have arrived during the transaction. */
    } else {
        return status;
    }
    return status == MESHSYNC_OK ? msy_origin_run_put(replica->txn, space, at->name, &run) : status;
}

static meshsync_status untimed_end_span(struct msy_commit *at)
{
    const struct msy_commit_origins *span = &at->origins;
    return span->end == 0 || span->origin == MSY_ORIGIN_NOW
               ? MESHSYNC_OK
               : msy_origin_span_put(at->replica->txn, at->space->number, at->lsn, span->first,
                                     span->end, span->origin);
}

meshsync_status msy_late_ttl_note(struct msy_commit *at, const struct msy_intent *intent,
                                  uint32_t first_op)
{
    struct msy_commit_origins *span = &at->origins;
    meshsync_bytes payload = intent->payload;
    struct msy_exact exact;
    const bool is_value = intent->type == MSY_INTENT_PUT ||
                          (intent->type == MSY_INTENT_EXACT &&
                           msy_exact_read(intent->context, &exact) && exact.kind == MSY_OP_VALUE);
    if (!is_value || intent->collection.len == 0 || at->space->row.local ||
        msy_timed_open(&payload) != 0) {
        return MESHSYNC_OK;
    }
    const bool begins = span->end == 0 || span->origin != intent->ttl_origin;
    meshsync_status status = begins ? untimed_end_span(at) : MESHSYNC_OK;
    if (status == MESHSYNC_OK && (begins || span->collection != at->collection->number)) {
        status = untimed_join_run(at, intent->ttl_origin);
    }
    span->collection = at->collection->number;
    span->origin = intent->ttl_origin;
    span->first = begins ? first_op : span->first;
    span->end = at->replica->builder.ops_count;
    return status;
}

meshsync_status msy_late_ttl_finish(struct msy_commit *at)
{
    /* A run that begins later excludes this change anyway. */
    return at->origins.has_run ? untimed_end_span(at) : MESHSYNC_OK;
}

/* ---- Applying a TTL ---- */

/* Steps to the device's previous change. Returns E_NOT_FOUND before the first. */
static meshsync_status untimed_previous(struct msy_store_txn *txn, uint32_t space,
                                        struct msy_tip *tip)
{
    struct msy_epoch epoch;
    if (--tip->seq > 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status = msy_history_epoch(txn, space, &tip->actor, &epoch);
    *tip = epoch.predecessor;
    return status == MESHSYNC_OK && !epoch.has_predecessor ? MESHSYNC_E_NOT_FOUND : status;
}

/* Queues the changes of a run. Returns E_BUSY if the store is nearly full. */
static meshsync_status untimed_queue(struct msy_replica *replica,
                                     const struct msy_space_state *space,
                                     struct msy_origin_run *run, uint64_t ttl_ms)
{
    struct msy_store_txn *txn = replica->txn;
    struct msy_tip tip = space->own.last;
    meshsync_status status = MESHSYNC_OK;
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t hlc = 0; status == MESHSYNC_OK && (hlc == 0 || hlc > run->first_hlc);) {
        uint64_t lsn = 0;
        msy_store_release(txn, mark);
        hlc = 0;
        status = msy_history_find(txn, space->number, &tip.actor, tip.seq, NULL, &lsn);
        status = status == MESHSYNC_OK ? msy_control_timestamp(txn, lsn, &hlc) : status;
        /* The queue itself waits for the repair of a change. */
        const bool is_damaged = status == MESHSYNC_E_STORE_CORRUPT && lsn != 0;
        status = is_damaged || status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
        if (status == MESHSYNC_OK && (is_damaged || msy_origin_run_has(run, hlc))) {
            /* No value of the run is due earlier. With the delay for a peer's change, a newer
             * policy has time to arrive as well. */
            status =
                msy_store_spare(txn) < UNTIMED_SPARE_BYTES
                    ? MESHSYNC_E_BUSY
                    : msy_ttl_schedule(replica, lsn, untimed_due_ms(run->first_hlc, ttl_ms), 0);
            run->queued = space->number;
        }
        status = status == MESHSYNC_OK ? untimed_previous(txn, space->number, &tip) : status;
    }
    return untimed_absent_is_ok(status);
}

/* A TTL never applies to values that are older than it. The later ones cannot have preceded it, so
 * their writer had not received it. */
static meshsync_status untimed_apply(struct msy_replica *replica,
                                     const struct msy_space_state *space,
                                     const struct msy_policy *policy)
{
    const meshsync_bytes name = msy_key_name(policy->name);
    struct msy_origin_run run;
    uint64_t policy_hlc = 0;
    meshsync_status status = msy_origin_run_get(replica->txn, space->number, name, &run);
    if (status != MESHSYNC_OK || run.last_hlc == 0 ||
        run.queued == (policy->ttl_ms != 0 ? space->number : 0)) {
        return status;
    }
    if (msy_store_spare(replica->txn) < UNTIMED_SPARE_BYTES) {
        return MESHSYNC_E_BUSY;
    }
    if (run.queued == 0) {
        status = msy_control_timestamp(replica->txn, policy->lsn, &policy_hlc);
        if (policy_hlc == 0) {
            return untimed_absent_is_ok(status);
        }
        run.first_hlc = run.first_hlc > policy_hlc ? run.first_hlc : policy_hlc + 1;
        run.last_hlc = run.last_hlc < replica->hlc.last ? run.last_hlc : replica->hlc.last;
    }
    replica->swept = true; /* Otherwise the writes of a tick are not committed. */
    run.queued = 0;
    status = policy->ttl_ms != 0 ? untimed_queue(replica, space, &run, policy->ttl_ms) : status;
    return status == MESHSYNC_OK ? msy_origin_run_put(replica->txn, space->number, name,
                                                      run.queued != 0 ? &run : NULL)
                                 : status;
}

static meshsync_status untimed_review(struct msy_replica *replica, struct msy_space_state *space)
{
    char after[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    struct msy_policy policy;
    bool is_damaged = false;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = msy_policy_next(replica->txn, space->number, msy_key_name(after), &policy)) ==
               MESHSYNC_OK) {
        memcpy(after, policy.name, sizeof after);
        status = untimed_apply(replica, space, &policy);
        is_damaged = is_damaged || status == MESHSYNC_E_STORE_CORRUPT;
        status = status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
    }
    if (status == MESHSYNC_E_BUSY) {
        return MESHSYNC_OK; /* A later tick tries again. */
    }
    /* Damage must not fail each tick, which would block its repair. */
    is_damaged = is_damaged || status == MESHSYNC_E_STORE_CORRUPT;
    if (is_damaged && space->ttl_retry_ms == 0) {
        msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                      "a record is damaged, so values that were written before their TTL arrived "
                      "expire only once it is repaired");
    }
    space->ttl_controls = space->controls;
    space->ttl_retry_ms = is_damaged ? replica->now_ms + UNTIMED_RETRY_MS : 0;
    return status == MESHSYNC_E_END || status == MESHSYNC_E_STORE_CORRUPT
               ? MESHSYNC_OK
               : untimed_absent_is_ok(status);
}

meshsync_status msy_late_ttl_tick(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        const bool is_due = space->ttl_controls != space->controls ||
                            (space->ttl_retry_ms != 0 && space->ttl_retry_ms <= replica->now_ms);
        if (is_due && space->has_own && !space->hidden && !space->erased) {
            status = untimed_review(replica, space);
        }
    }
    return status;
}

meshsync_status msy_late_ttl_due(struct msy_store_txn *txn, uint32_t space,
                                 const struct msy_change *change, uint64_t lsn, uint32_t index,
                                 uint64_t *due_ms)
{
    const meshsync_bytes name = change->collections[change->ops[index].collection];
    struct msy_origin_change known = {lsn, change->header.hlc};
    struct msy_origin_run run;
    uint64_t origin = MSY_ORIGIN_NEVER;
    uint64_t ttl_ms = 0;
    meshsync_status status = msy_origin_run_get(txn, space, name, &run);
    if (run.queued != 0) {
        status = msy_origin_of(txn, space, &known, lsn, index, &origin);
    }
    if (status == MESHSYNC_OK && msy_origin_run_has(&run, origin)) {
        status = untimed_find_ttl(txn, space, name, &ttl_ms);
    }
    *due_ms = ttl_ms != 0 ? untimed_due_ms(origin, ttl_ms) : 0;
    return status;
}
