/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Keeps one row for each collection: the latest run of local commits whose values lack an expiry
 * time only because no TTL was known. A value that lacks one on purpose ends the run. Without the
 * row, nothing expires, so neither damage nor the writes of an earlier release can lose data.
 */
#include "replica/ttl_late_policy.h"

#include "replica/ttl_schedule.h"
#include "wire/value_ttl.h"

enum {
    UNTIMED_KEY_BYTES = 5 + MESHSYNC_NAME_BYTES_MAX,
    UNTIMED_ROW_BYTES = 20,
    UNTIMED_SPARE_BYTES = 64 << 10 /* With less free space, a tick could fill the store. */
};
#define UNTIMED_OPEN UINT64_MAX

struct untimed_run {
    uint64_t first_hlc;
    uint64_t last_hlc; /* UNTIMED_OPEN while the run continues. */
    uint32_t queued;   /* The copy of the space whose changes were queued, or 0 before a TTL. */
};

static meshsync_bytes untimed_key(uint8_t key[UNTIMED_KEY_BYTES], uint32_t space,
                                  meshsync_bytes name)
{
    const size_t len = name.len < MESHSYNC_NAME_BYTES_MAX ? name.len : MESHSYNC_NAME_BYTES_MAX;
    msy_put_be32(key, space);
    key[4] = MSY_NAME_ROW_UNTIMED;
    if (len > 0) {
        memcpy(key + 5, name.data, len);
    }
    return msy_bytes(key, 5 + len);
}

static meshsync_status untimed_absent_is_ok(meshsync_status status)
{
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

/* Yields zeros if there is no run. */
static meshsync_status untimed_get(struct msy_store_txn *txn, meshsync_bytes key,
                                   struct untimed_run *run)
{
    meshsync_bytes row;
    const meshsync_status status = msy_store_get(txn, MSY_TABLE_NAMES, key, &row);
    *run = (struct untimed_run){.last_hlc = 0};
    if (status == MESHSYNC_OK && row.len == UNTIMED_ROW_BYTES) {
        *run = (struct untimed_run){msy_get_be64(row.data), msy_get_be64(row.data + 8),
                                    msy_get_be32(row.data + 16)};
    }
    return untimed_absent_is_ok(status);
}

static meshsync_status untimed_put(struct msy_store_txn *txn, meshsync_bytes key,
                                   struct untimed_run run)
{
    uint8_t row[UNTIMED_ROW_BYTES];
    msy_put_be64(row, run.first_hlc);
    msy_put_be64(row + 8, run.last_hlc);
    msy_put_be32(row + 16, run.queued);
    return msy_store_put(txn, MSY_TABLE_NAMES, key, msy_bytes(row, sizeof row), MSY_PUT_ANY);
}

static meshsync_status untimed_find_ttl(struct msy_store_txn *txn, uint32_t space,
                                        meshsync_bytes name, uint64_t *ttl_ms)
{
    struct msy_policy policy;
    const meshsync_status status = msy_policy_find(txn, space, name, &policy);
    *ttl_ms = status == MESHSYNC_OK ? policy.ttl_ms : 0;
    return untimed_absent_is_ok(status);
}

/* ---- Committing ---- */

static meshsync_status untimed_note(struct msy_store_txn *txn, uint32_t space, meshsync_bytes name,
                                    uint64_t hlc, bool is_default)
{
    uint8_t bytes[UNTIMED_KEY_BYTES];
    const meshsync_bytes key = untimed_key(bytes, space, name);
    struct untimed_run run;
    uint64_t ttl_ms = 0;
    meshsync_status status = untimed_get(txn, key, &run);
    if (status != MESHSYNC_OK || is_default == (run.last_hlc == UNTIMED_OPEN)) {
        return status;
    }
    status = run.last_hlc != 0 ? untimed_find_ttl(txn, space, name, &ttl_ms) : status;
    if (status != MESHSYNC_OK || (is_default && ttl_ms != 0)) {
        return status; /* The transaction began before the TTL arrived. Keep the earlier run. */
    }
    if (is_default) {
        return untimed_put(txn, key, (struct untimed_run){hlc, UNTIMED_OPEN, 0});
    }
    run.last_hlc = hlc - 1;
    return ttl_ms != 0 ? untimed_put(txn, key, run) : msy_store_del(txn, MSY_TABLE_NAMES, key);
}

meshsync_status msy_late_ttl_note_commit(struct msy_replica *replica,
                                         const struct msy_space_state *space,
                                         const struct msy_change *change, bool is_default)
{
    uint32_t noted = UINT32_MAX;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        const struct msy_op *op = &change->ops[i];
        meshsync_bytes payload = op->payload;
        if (op->collection != noted && op->kind == MSY_OP_VALUE &&
            change->collections[op->collection].len > 0 && msy_timed_open(&payload) == 0) {
            noted = op->collection;
            status = untimed_note(replica->txn, space->number, change->collections[noted],
                                  change->header.hlc, is_default);
        }
    }
    return status;
}

/* ---- Applying a TTL ---- */

static uint64_t untimed_due_ms(uint64_t hlc, uint64_t ttl_ms)
{
    return msy_hlc_ms(hlc) + (ttl_ms < MSY_EXPIRY_MS_MAX ? ttl_ms : MSY_EXPIRY_MS_MAX);
}

/* A damaged record must not fail each tick, which would block its repair. */
static meshsync_status untimed_skip_damage(struct msy_replica *replica, meshsync_status status)
{
    if (status != MESHSYNC_E_STORE_CORRUPT) {
        return status;
    }
    msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                  "a record is damaged, so values that preceded a TTL expire only after a restart");
    return MESHSYNC_E_NOT_FOUND;
}

/* Yields 0 for a stub. */
static meshsync_status untimed_read_hlc(struct msy_replica *replica, uint64_t lsn, uint64_t *hlc)
{
    struct msy_record record;
    meshsync_status status = msy_history_record_head(replica->txn, lsn, &record);
    *hlc = 0;
    if (status == MESHSYNC_OK && !msy_record_is_stub(&record)) {
        status = msy_control_header(&record, &replica->scratch_header);
        *hlc = status == MESHSYNC_OK ? replica->scratch_header.hlc : 0;
    }
    return status;
}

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
                                     const struct msy_space_state *space, struct untimed_run *run,
                                     uint64_t ttl_ms)
{
    struct msy_store_txn *txn = replica->txn;
    struct msy_tip tip = space->own.last;
    meshsync_status status = space->has_own ? MESHSYNC_OK : MESHSYNC_E_NOT_FOUND;
    const uint32_t mark = msy_store_mark(txn);
    for (uint64_t hlc = 0; status == MESHSYNC_OK && (hlc == 0 || hlc > run->first_hlc);) {
        uint64_t lsn = 0;
        msy_store_release(txn, mark);
        status = msy_history_find(txn, space->number, &tip.actor, tip.seq, NULL, &lsn);
        hlc = 0;
        status = status == MESHSYNC_OK            ? untimed_read_hlc(replica, lsn, &hlc)
                 : status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK
                                                  : status;
        status = untimed_skip_damage(replica, status);
        if (status == MESHSYNC_OK && hlc >= run->first_hlc && hlc <= run->last_hlc) {
            /* With the delay for a peer's change, a newer policy has time to arrive as well. */
            status = msy_store_spare(txn) < UNTIMED_SPARE_BYTES
                         ? MESHSYNC_E_BUSY
                         : msy_ttl_schedule(replica, lsn, untimed_due_ms(hlc, ttl_ms), 0);
            run->queued = space->number;
        }
        status = status == MESHSYNC_OK
                     ? untimed_skip_damage(replica, untimed_previous(txn, space->number, &tip))
                     : status;
    }
    return untimed_absent_is_ok(status);
}

/* A TTL never applies to values that are older than it. The later ones cannot have preceded it, so
 * their writer had not received it. */
static meshsync_status untimed_apply(struct msy_replica *replica,
                                     const struct msy_space_state *space,
                                     const struct msy_policy *policy)
{
    uint8_t bytes[UNTIMED_KEY_BYTES];
    const meshsync_bytes key = untimed_key(bytes, space->number, msy_key_name(policy->name));
    struct untimed_run run;
    uint64_t policy_hlc = 0;
    meshsync_status status = untimed_skip_damage(replica, untimed_get(replica->txn, key, &run));
    if (status != MESHSYNC_OK || run.last_hlc == 0 || run.queued == space->number) {
        return status;
    }
    if (msy_store_spare(replica->txn) < UNTIMED_SPARE_BYTES) {
        return MESHSYNC_E_BUSY;
    }
    if (run.queued == 0) {
        status = untimed_skip_damage(replica, untimed_read_hlc(replica, policy->lsn, &policy_hlc));
        if (policy_hlc == 0) {
            return untimed_absent_is_ok(status);
        }
        run.first_hlc = run.first_hlc > policy_hlc ? run.first_hlc : policy_hlc + 1;
        run.last_hlc = run.last_hlc < replica->hlc.last ? run.last_hlc : replica->hlc.last;
    }
    replica->swept = true; /* Otherwise the writes of a tick are not committed. */
    status = untimed_queue(replica, space, &run, policy->ttl_ms);
    return status != MESHSYNC_OK         ? status
           : run.queued == space->number ? untimed_put(replica->txn, key, run)
                                         : msy_store_del(replica->txn, MSY_TABLE_NAMES, key);
}

static meshsync_status untimed_review(struct msy_replica *replica, struct msy_space_state *space)
{
    char after[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    struct msy_policy policy;
    meshsync_status status = MESHSYNC_OK;
    while (status == MESHSYNC_OK &&
           (status = untimed_skip_damage(replica, msy_policy_next(replica->txn, space->number,
                                                                  msy_key_name(after), &policy))) ==
               MESHSYNC_OK) {
        memcpy(after, policy.name, sizeof after);
        status = policy.ttl_ms != 0 ? untimed_apply(replica, space, &policy) : status;
    }
    if (status == MESHSYNC_E_BUSY) {
        return MESHSYNC_OK; /* A later tick tries again. */
    }
    space->ttl_controls = space->controls;
    return status == MESHSYNC_E_END ? MESHSYNC_OK : untimed_absent_is_ok(status);
}

meshsync_status msy_late_ttl_tick(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        if (space->ttl_controls != space->controls && space->has_own && !space->hidden &&
            !space->erased) {
            status = untimed_review(replica, space);
        }
    }
    return status;
}

meshsync_status msy_late_ttl_due(struct msy_store_txn *txn, uint32_t space,
                                 meshsync_bytes collection, uint64_t hlc, uint64_t *due_ms)
{
    uint8_t key[UNTIMED_KEY_BYTES];
    struct untimed_run run;
    uint64_t ttl_ms = 0;
    meshsync_status status = untimed_get(txn, untimed_key(key, space, collection), &run);
    if (run.queued != 0 && hlc >= run.first_hlc && hlc <= run.last_hlc) {
        status = untimed_find_ttl(txn, space, collection, &ttl_ms);
    }
    *due_ms = ttl_ms != 0 ? untimed_due_ms(hlc, ttl_ms) : 0;
    return status;
}
