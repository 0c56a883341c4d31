/* SPDX-License-Identifier: Apache-2.0 */
/* Finds future-dated changes, and reads and writes the records that vouch for them. Peers do not
 * apply a future-dated change or its dependents until the change's time arrives. A vouching record
 * tells the peers to accept the change earlier (docs/internals/design.md). */
#include "replica/clock_skew.h"

#include "access/storage_record.h"
#include "base/path_encoding.h"
#include "replica/clock_held.h"
#include "replica/common.h"
#include "state/state.h"
#include "wire/msgpack_check.h"
#include "wire/value.h"

enum {
    SKEW_TIPS_MAX = 64, /* If more actors than this have future-dated changes, assume that the local
                           clock is behind. */
    SKEW_RECORD_BYTES_MAX = 256,
    SKEW_TIMEOUT_MS = 5 * 60 * 1000 /* Maximum wait for a change that a device has vouched for. */
};

static const char skew_record_name[] = "ahead";

uint64_t msy_skew_limit(const struct msy_replica *replica)
{
    return msy_hlc_make(msy_replica_accept_ms(replica) + replica->clock_ahead_ms_max, UINT16_MAX);
}

/* ---- Finding future-dated changes ---- */

/* Finds the first change of `actor` at or after *seq that is not a stub. For a discarded change,
 * starts at the last stored change before it. Returns E_END if there is none. */
static meshsync_status skew_next_full(struct msy_replica *replica, uint32_t space,
                                      const struct msy_actor *actor, uint64_t *seq, uint64_t *lsn)
{
    struct msy_record record;
    meshsync_status status = msy_history_find(replica->txn, space, actor, *seq, NULL, lsn);
    if (status == MESHSYNC_E_FORGOTTEN) {
        status = msy_history_stored_until(replica->txn, space, actor, seq, lsn);
    }
    while (status == MESHSYNC_OK && msy_store_has_compacted(replica->txn)) {
        status = msy_history_record(replica->txn, *lsn, &record);
        if (status != MESHSYNC_OK || !msy_record_is_stub(&record)) {
            return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
        }
        *seq += 1;
        status = msy_history_stored_from(replica->txn, space, actor, seq, lsn);
    }
    return status;
}

meshsync_status msy_skew_timestamp(struct msy_replica *replica, uint32_t space,
                                   const struct msy_tip *tip, uint64_t *hlc)
{
    uint64_t seq = tip->seq;
    uint64_t lsn = 0;
    *hlc = 0;
    meshsync_status status = skew_next_full(replica, space, &tip->actor, &seq, &lsn);
    if (status == MESHSYNC_OK) {
        return msy_control_timestamp(replica->txn, lsn, hlc);
    }
    if (status == MESHSYNC_E_END) {
        return MESHSYNC_OK; /* No timestamp is left, so the change counts as old. */
    }
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_E_STORE_CORRUPT : status;
}

/* Sets *good to the sequence number of the actor's last change that is not future-dated, or to 0 if
 * there is none. A binary search works because an actor's timestamps increase. */
static meshsync_status skew_last_good(struct msy_replica *replica, uint32_t space,
                                      const struct msy_tip *tip, uint64_t limit, uint64_t *good)
{
    uint64_t far = tip->seq;
    meshsync_status status = MESHSYNC_OK;
    *good = 0;
    while (far - *good > 1 && status == MESHSYNC_OK) {
        const struct msy_tip middle = {.actor = tip->actor, .seq = *good + (far - *good) / 2};
        uint64_t stamp = 0;
        status = msy_skew_timestamp(replica, space, &middle, &stamp);
        if (stamp > limit) {
            far = middle.seq;
        } else {
            *good = middle.seq;
        }
    }
    return status;
}

/* Finds the device's last change that is not future-dated, searching backward from `tip`, and
 * stores it in *last. If there is no such change, last->seq is 0. If `tips` is not NULL, it
 * receives the last change of each future-dated epoch. */
static meshsync_status skew_chain(struct msy_replica *replica, uint32_t space, struct msy_tip tip,
                                  uint64_t limit, struct msy_vector *tips, struct msy_tip *last)
{
    memset(last, 0, sizeof *last);
    for (;;) {
        uint64_t stamp = 0;
        uint64_t good = 0;
        struct msy_epoch epoch;
        meshsync_status status = msy_skew_timestamp(replica, space, &tip, &stamp);
        if (status != MESHSYNC_OK || stamp <= limit) {
            *last = tip;
            return status;
        }
        if (tips != NULL) {
            status = tips->count < SKEW_TIPS_MAX ? msy_vector_raise(tips, &tip) : MESHSYNC_E_LIMIT;
            if (status != MESHSYNC_OK) {
                return status;
            }
        }
        status = skew_last_good(replica, space, &tip, limit, &good);
        if (status != MESHSYNC_OK) {
            return status;
        }
        if (good > 0) {
            *last = (struct msy_tip){.actor = tip.actor, .seq = good};
            return msy_history_hash(replica->txn, space, last);
        }
        status = msy_history_epoch(replica->txn, space, &tip.actor, &epoch);
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            return status;
        }
        tip = epoch.predecessor;
    }
}

meshsync_status msy_skew_before(struct msy_replica *replica, uint32_t space, struct msy_tip *tip)
{
    struct msy_tip last;
    meshsync_status status = skew_chain(replica, space, *tip, replica->hlc.last, NULL, &last);
    *tip = last;
    return status;
}

meshsync_status msy_skew_refresh(struct msy_replica *replica, struct msy_space_state *space)
{
    uint64_t most = 0;
    meshsync_status status = MESHSYNC_OK;
    if (space->ahead_hlc != UINT64_MAX) {
        return MESHSYNC_OK;
    }
    for (uint32_t i = 0; i < space->heads.count && status == MESHSYNC_OK; i++) {
        uint64_t stamp = 0;
        status = msy_skew_timestamp(replica, space->number, &space->heads.tips[i], &stamp);
        most = stamp > most ? stamp : most;
    }
    if (status == MESHSYNC_OK) {
        space->ahead_hlc = most > replica->hlc.last ? most : 0;
    }
    return status;
}

meshsync_status msy_skew_collect(struct msy_replica *replica, const struct msy_space_state *space,
                                 struct msy_vector *tips, struct msy_tip *own)
{
    const uint64_t limit = msy_skew_limit(replica);
    struct msy_vector chains;
    struct msy_tip last;
    msy_vector_reset(tips);
    msy_vector_init(&chains, replica->alloc);
    memset(own, 0, sizeof *own);
    meshsync_status status =
        msy_history_tips(replica->txn, MSY_TABLE_CLOCK, space->number, &chains);
    if (status == MESHSYNC_OK && space->has_own) {
        status = skew_chain(replica, space->number, space->own.last, limit, tips, own);
    }
    for (uint32_t i = 0; i < chains.count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip = chains.tips[i];
        status = msy_history_actor(replica->txn, space->number, &tip.actor, &tip.actor);
        if (status == MESHSYNC_OK && msy_vector_get(tips, &tip.actor) == NULL) {
            status = skew_chain(replica, space->number, tip, limit, tips, &last);
        }
    }
    msy_vector_fini(&chains);
    return status;
}

/* ---- Vouching ---- */

/* Encodes a vouching record: [1, actor, seq, hash]. */
static meshsync_status skew_write(struct msy_buf *out, const struct msy_tip *tip)
{
    meshsync_status status = msy_mp_put_array(out, 4);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_uint(out, 1);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_bin(out, msy_bytes(tip->actor.id, sizeof tip->actor.id));
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mp_put_uint(out, tip->seq);
    if (status != MESHSYNC_OK) {
        return status;
    }
    return msy_mp_put_bin(out, msy_bytes(tip->hash, sizeof tip->hash));
}

/* The path of a vouching record is ("ahead", actor). */
meshsync_status msy_skew_vouch(struct msy_replica *replica, struct msy_request *request,
                               const struct msy_tip *tip)
{
    uint8_t path[MESHSYNC_PATH_BYTES_MAX];
    size_t len = 0;
    struct msy_buf array;
    struct msy_buf payload;
    (void)msy_path_append(path, &len, sizeof path, msy_key_name(skew_record_name));
    (void)msy_path_append(path, &len, sizeof path, msy_bytes(tip->actor.id, sizeof tip->actor.id));
    msy_buf_init(&array, replica->alloc, SKEW_RECORD_BYTES_MAX);
    msy_buf_init(&payload, replica->alloc, SKEW_RECORD_BYTES_MAX);
    meshsync_status status = skew_write(&array, tip);
    if (status == MESHSYNC_OK) {
        const meshsync_value value = {.type = MESHSYNC_VALUE_MSGPACK,
                                      .bytes = msy_buf_bytes(&array)};
        status = msy_value_encode(&value, &payload, NULL);
    }
    if (status == MESHSYNC_OK) {
        const struct msy_intent intent = {.type = MSY_INTENT_PUT,
                                          .condition = MESHSYNC_IF_ANY,
                                          .path = msy_bytes(path, len),
                                          .payload = msy_buf_bytes(&payload)};
        status = msy_request_add(request, &intent);
    }
    msy_buf_fini(&payload);
    msy_buf_fini(&array);
    return status;
}

static struct msy_vouched *skew_find(struct msy_replica *replica, uint32_t space,
                                     const struct msy_actor *actor)
{
    for (uint32_t i = 0; i < replica->vouched_count; i++) {
        struct msy_vouched *vouched = &replica->vouched[i];
        if (vouched->space == space && msy_actor_equal(&vouched->actor, actor)) {
            return vouched;
        }
    }
    return NULL;
}

/* Each envelope of a storage builds on the earlier ones, so one held change would stop all its
 * readers. The members' peers must not hold what those have accepted. */
bool msy_skew_holds(struct msy_replica *replica, const struct msy_space_state *space,
                    const struct msy_tip *tip, uint64_t hlc)
{
    if (!msy_hlc_too_far(&replica->hlc, hlc, msy_replica_accept_ms(replica),
                         replica->clock_ahead_ms_max)) {
        return false;
    }
    const struct msy_vouched *vouched = skew_find(replica, space->number, &tip->actor);
    return (vouched == NULL || tip->seq > vouched->seq) && replica->storage_space != space->first &&
           !msy_storage_mentioned(replica->alloc, replica->txn, space->first);
}

/* Records that a device has vouched for the timestamp of the change `tip`. Also schedules a retry
 * of the future-dated changes in the pending queue. */
static struct msy_vouched *skew_note(struct msy_replica *replica, uint32_t space,
                                     const struct msy_tip *tip)
{
    struct msy_vouched *vouched = skew_find(replica, space, &tip->actor);
    if (vouched != NULL && vouched->seq >= tip->seq) {
        return vouched;
    }
    if (vouched == NULL) {
        if (replica->vouched_count == MSY_VOUCHED_MAX) {
            memmove(replica->vouched, replica->vouched + 1,
                    (MSY_VOUCHED_MAX - 1) * sizeof *vouched);
            replica->vouched_count -= 1;
        }
        vouched = &replica->vouched[replica->vouched_count];
        replica->vouched_count += 1;
    }
    *vouched = (struct msy_vouched){
        .space = space, .actor = tip->actor, .seq = tip->seq, .since_ms = replica->now_ms};
    msy_held_clear(replica, space);
    msy_pending_time(&replica->pending, UINT64_MAX);
    return vouched;
}

static bool skew_parse(const struct msy_change *change, const struct msy_op *op,
                       struct msy_tip *tip)
{
    uint8_t prefix[sizeof skew_record_name + 2];
    size_t len = 0;
    struct msy_cursor cursor;
    meshsync_bytes array;
    uint32_t count = 0;
    uint64_t version = 0;
    (void)msy_path_append(prefix, &len, sizeof prefix, msy_key_name(skew_record_name));
    if (op->kind != MSY_OP_VALUE || change->collections[op->collection].len != 0 ||
        op->path.len <= len || memcmp(op->path.data, prefix, len) != 0 ||
        !msy_control_array(op->payload, &array)) {
        return false;
    }
    memset(tip, 0, sizeof *tip);
    msy_cursor_init(&cursor, array);
    return msy_mp_array(&cursor, &count) && count >= 4 && msy_mp_uint(&cursor, &version) &&
           version == 1 && msy_mp_bin_copy(&cursor, tip->actor.id, sizeof tip->actor.id) &&
           msy_mp_uint(&cursor, &tip->seq) && tip->seq > 0 && tip->seq <= MSY_SEQ_MAX &&
           msy_mp_bin_copy(&cursor, tip->hash, sizeof tip->hash);
}

meshsync_status msy_skew_read_vouches(struct msy_replica *replica, uint32_t space,
                                      struct msy_tip *missing)
{
    const struct msy_change *change = &replica->change;
    meshsync_status status = MESHSYNC_OK;
    memset(missing, 0, sizeof *missing);
    for (uint32_t i = 0; i < change->ops_count && status == MESHSYNC_OK; i++) {
        struct msy_tip tip;
        uint64_t lsn = 0;
        if (!skew_parse(change, &change->ops[i], &tip)) {
            continue;
        }
        status = msy_history_find(replica->txn, space, &tip.actor, tip.seq, tip.hash, &lsn);
        if (status == MESHSYNC_E_NOT_FOUND) {
            status = MESHSYNC_OK;
            *missing = skew_note(replica, space, &tip)->missed ? *missing : tip;
        }
        status = status == MESHSYNC_E_FORGOTTEN ? MESHSYNC_OK : status;
    }
    return status;
}

void msy_skew_expire(struct msy_replica *replica)
{
    for (uint32_t i = 0; i < replica->vouched_count; i++) {
        struct msy_vouched *vouched = &replica->vouched[i];
        if (!vouched->missed && replica->now_ms - vouched->since_ms > SKEW_TIMEOUT_MS) {
            vouched->missed = true; /* Retry the changes that were waiting for the missing
                                       change. */
            msy_pending_accepted(&replica->pending, vouched->space, &vouched->actor, vouched->seq);
        }
    }
}
