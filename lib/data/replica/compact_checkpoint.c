/* SPDX-License-Identifier: Apache-2.0 */
/* Requests and acknowledges checkpoints, and computes the LSN up to which changes are stable. A
 * change is stable, and may be sealed or erased, once every administrator has acknowledged it. */
#include "replica/compact_checkpoint.h"

#include "replica/access_track.h"
#include "replica/access_update.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "state/state.h"

/* Maximum size of a checkpoint record. It allows for the maximum number of tips. */
enum { CHECKPOINT_RECORD_BYTES_MAX = 1 << 22 };
/* If a change has waited this long for a checkpoint, request one even if few changes are
 * waiting. */
enum { CHECKPOINT_WAIT_MS_MAX = 24 * 60 * 60 * 1000 };
/* If no snapshot has answered the last checkpoint after this time, an application's request writes
 * another. The signer may have been restored, or may have lacked a change of another
 * administrator. */
enum { CHECKPOINT_AGAIN_MS = 3000 };
/* A device that is still in the space this long after announcing its departure has stayed. */
enum { CHECKPOINT_DEPARTURE_MS = 60000 };

static struct msy_checkpoints checkpoint_context(const struct msy_replica *replica,
                                                 const struct msy_space_state *space)
{
    return (struct msy_checkpoints){replica->txn, replica->alloc, space->number};
}

static meshsync_status checkpoint_encode(struct msy_replica *replica, struct msy_space_state *space,
                                         const char *word, struct msy_buf *array)
{
    const struct msy_checkpoints in = checkpoint_context(replica, space);
    const uint8_t *self = msy_identity_public(replica->identity);
    if (replica->now_ms >= space->departs_until_ms || strcmp(word, "seen") != 0) {
        return msy_checkpoint_write(&in, replica->lsn_last, array);
    }
    /* Only the acknowledgements of administrators are awaited. */
    const bool awaited =
        msy_perms_now(msy_track_latest_perms(space), self).level < MSY_RULES_LEVELS;
    return msy_checkpoint_write_departure(&in, replica->lsn_last, awaited ? NULL : self, array);
}

/* Commits a control record in which this device acknowledges all stored changes. The record's path
 * consists of `word` and the device key. */
static meshsync_status checkpoint_sign(struct msy_replica *replica, struct msy_space_state *space,
                                       const char *word)
{
    struct msy_own_record record = {
        .word = word, .device = msy_identity_public(replica->identity), .if_absent = false};
    struct msy_buf array;
    if (msy_replica_is_ahead(replica)) {
        return MESHSYNC_OK; /* Write nothing, because peers would treat the change as
                               future-dated. */
    }
    msy_buf_init(&array, replica->alloc, CHECKPOINT_RECORD_BYTES_MAX);
    meshsync_status status = checkpoint_encode(replica, space, word, &array);
    if (status == MESHSYNC_OK) {
        record.array = msy_buf_bytes(&array);
        status = msy_commit_record(replica, space, &record);
        space->acked_lsn = replica->lsn_last;
    }
    msy_buf_fini(&array);
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status; /* If there are too many tips, skip
                                                                 the checkpoint. */
}

/* Gets this device's permissions. Also updates the permission snapshot and flushes the leaves, so
 * that both reflect the current batch. */
static meshsync_status checkpoint_own_access(struct msy_replica *replica,
                                             struct msy_space_state *space, struct msy_access *own)
{
    meshsync_status status =
        msy_authz_now(replica, space, msy_identity_public(replica->identity), own);
    return status == MESHSYNC_OK ? msy_writeset_flush_leaves(&replica->set) : status;
}

/* ---- Requesting ---- */

static bool checkpoint_can_request(const struct msy_space_state *space)
{
    return space->row.version >= 2 && !space->row.joining && !space->perms_unsure;
}

static meshsync_status checkpoint_is_older(const struct msy_replica *replica, uint64_t lsn,
                                           uint64_t age_ms, bool *older)
{
    uint64_t hlc = 0;
    const meshsync_status status = msy_control_timestamp(replica->txn, lsn, &hlc);
    *older = status == MESHSYNC_OK && (hlc >> 16) + age_ms <= replica->now_ms;
    return status;
}

/* Requests a checkpoint if enough changes in [from, end) have none. A single checkpoint serves all
 * members, and checkpoint records alone never trigger another checkpoint. */
static meshsync_status checkpoint_request(struct msy_replica *replica,
                                          struct msy_space_state *space, uint64_t bytes,
                                          uint64_t from, uint64_t end)
{
    const struct msy_checkpoints in = checkpoint_context(replica, space);
    uint64_t last = 0;
    uint64_t asked = 0;
    bool old = false;
    meshsync_status status = msy_checkpoint_last(&in, &last, &asked);
    uint64_t waits = asked > from ? asked : from;
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_weigh(&in, end, 1, &waits);
    }
    if (status == MESHSYNC_OK && waits != 0 && bytes > 1) {
        status = checkpoint_is_older(replica, waits, CHECKPOINT_WAIT_MS_MAX, &old);
    }
    if (status == MESHSYNC_OK && waits != 0 && bytes > 1 && !old) {
        status = msy_checkpoint_weigh(&in, end, bytes, &waits);
    }
    return status == MESHSYNC_OK && waits != 0 ? checkpoint_sign(replica, space, "checkpoint")
                                               : status;
}

meshsync_status msy_checkpoint_request(struct msy_replica *replica, struct msy_space_state *space,
                                       uint64_t from, uint64_t end, uint64_t bytes)
{
    const struct msy_checkpoints in = checkpoint_context(replica, space);
    struct msy_stable stable = {.until = 0};
    struct msy_access own = {.member = false};
    uint64_t last = 0;
    bool again = false;
    if (!checkpoint_can_request(space)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = checkpoint_own_access(replica, space, &own);
    if (status == MESHSYNC_OK && bytes == 1) {
        status = msy_checkpoint_last(&in, &last, NULL);
    }
    if (status == MESHSYNC_OK && last != 0) {
        status = msy_checkpoint_stable(&in, space->perms, NULL, &stable);
    }
    if (status == MESHSYNC_OK && stable.until > from) {
        status = checkpoint_is_older(replica, last, CHECKPOINT_AGAIN_MS, &again);
    }
    if (status != MESHSYNC_OK || !own.member) {
        return status;
    }
    return again ? checkpoint_sign(replica, space, "checkpoint")
                 : checkpoint_request(replica, space, bytes, from, end);
}

meshsync_status msy_checkpoint_request_merge(struct msy_replica *replica,
                                             struct msy_space_state *space, uint64_t sealed)
{
    const struct msy_checkpoints in = checkpoint_context(replica, space);
    struct msy_access own = {.member = false};
    uint64_t last = 0;
    if (!checkpoint_can_request(space)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = checkpoint_own_access(replica, space, &own);
    status = status == MESHSYNC_OK ? msy_checkpoint_last(&in, &last, NULL) : status;
    if (status != MESHSYNC_OK || !own.member) {
        return status;
    }
    /* With an empty range, the request only repeats a checkpoint that no snapshot has answered. */
    return last < sealed ? checkpoint_sign(replica, space, "checkpoint")
                         : msy_checkpoint_request(replica, space, last - 1, 0, 1);
}

/* Returns true if the space has no other device that could read a checkpoint. The recovery key is
 * ignored, because it does not run a node. */
static bool checkpoint_alone(const struct msy_perms *perms, const uint8_t self[32])
{
    const uint8_t *device = NULL;
    for (uint32_t i = 0; (device = msy_perms_device(perms, i)) != NULL; i++) {
        if (msy_perms_now(perms, device).level > 0 && memcmp(device, self, 32) != 0) {
            return false;
        }
    }
    return true;
}

/* Raises *lsn to the LSN of the first change that some administrator has not acknowledged. If
 * `except` is not NULL, that device is treated as having acknowledged all changes. */
static meshsync_status checkpoint_stable_lsn(const struct msy_replica *replica,
                                             const struct msy_space_state *space,
                                             const uint8_t *except, uint64_t *lsn)
{
    const struct msy_checkpoints in = checkpoint_context(replica, space);
    struct msy_stable final = {.until = 0};
    meshsync_status status = msy_checkpoint_stable(&in, space->perms, except, &final);
    /* The authorization of this batch's changes is not known until the batch ends. */
    const uint64_t noted =
        space->unevaluated_count > 0 ? space->unevaluated[0] : replica->lsn_last + 1;
    if (status == MESHSYNC_OK && final.until > *lsn) {
        *lsn = final.until < noted ? final.until : noted;
    }
    return status;
}

/* Lowers *limit to the first unfinished erasure that no snapshot seals. A snapshot covers the
 * changes that it excludes, but one that was reinstated since can be excluded again. */
static meshsync_status checkpoint_unsealed_erasure(const struct msy_replica *replica,
                                                   uint32_t space, uint64_t *limit)
{
    struct msy_erased erased;
    meshsync_status status = msy_erased_init(&erased, replica->alloc, replica->txn, space);
    while (status == MESHSYNC_OK && (status = msy_erased_next(&erased)) == MESHSYNC_OK) {
        if (!erased.done && erased.change->authorized && erased.change->lsn < *limit) {
            const struct msy_tip tip = msy_rewind_tip(erased.change);
            bool sealed = false;
            status = msy_pins_sealed(replica->txn, space, &tip, &sealed);
            *limit = sealed ? *limit : erased.change->lsn;
        } else if (erased.done && !msy_store_has_excluded(replica->txn)) {
            break; /* No older erasure can have been skipped. */
        }
    }
    msy_erased_fini(&erased);
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}

meshsync_status msy_checkpoint_limit(struct msy_replica *replica, struct msy_space_state *space,
                                     uint64_t bytes, uint64_t *end)
{
    const uint8_t *self = msy_identity_public(replica->identity);
    struct msy_access own;
    /* True if the batch has no new access decisions. */
    const bool same = !space->perms_stale && space->perms_next == NULL;
    if (space->row.version < 2 || (same && *end <= space->stable_lsn)) {
        return MESHSYNC_OK;
    }
    uint64_t sealed = 0;
    meshsync_status status = msy_seal_limit(replica->txn, replica->alloc, space->number, &sealed);
    if (status == MESHSYNC_OK && sealed > 1) {
        status = checkpoint_unsealed_erasure(replica, space->number, &sealed);
    }
    if (status != MESHSYNC_OK || *end <= sealed) {
        return status;
    }
    status = checkpoint_own_access(replica, space, &own);
    if (status == MESHSYNC_OK && space->perms_next != NULL && !space->perms_unsure) {
        return MESHSYNC_E_BUSY; /* Access decisions in this batch take effect only when the batch
                                   ends. */
    }
    const bool evaluated = status == MESHSYNC_OK && !space->row.joining && !space->perms_unsure;
    const bool alone = evaluated && checkpoint_alone(space->perms, self);
    if (evaluated && !alone && bytes > 0 && own.member) {
        status = checkpoint_request(replica, space, bytes, sealed, *end);
    }
    if (status == MESHSYNC_OK && evaluated) {
        status = checkpoint_stable_lsn(replica, space, alone ? self : NULL, &space->stable_lsn);
    }
    const uint64_t limit = space->stable_lsn > sealed ? space->stable_lsn : sealed;
    *end = *end < limit ? *end : limit;
    return status;
}

meshsync_status msy_checkpoint_is_implied(struct msy_replica *replica,
                                          const struct msy_space_state *space, uint64_t lsn,
                                          bool *implied)
{
    const uint8_t *device = NULL;
    uint8_t author[32];
    uint64_t at_ms = 0;
    *implied = false;
    if (space->perms == NULL || space->perms_unsure || space->perms_stale ||
        space->perms_next != NULL || space->unevaluated_count > 0) {
        return MESHSYNC_OK;
    }
    const meshsync_status status =
        msy_access_author(replica->txn, space->number, lsn, author, &at_ms);
    /* The author still writes its checkpoint, which earlier releases need. */
    *implied = status == MESHSYNC_OK && msy_perms_now(space->perms, author).level == 1 &&
               memcmp(author, msy_identity_public(replica->identity), sizeof author) != 0;
    for (uint32_t i = 0; *implied && (device = msy_perms_device(space->perms, i)) != NULL; i++) {
        const uint32_t level = msy_perms_now(space->perms, device).level;
        *implied =
            level == 0 || level >= MSY_RULES_LEVELS || memcmp(device, author, sizeof author) == 0;
    }
    return status;
}

/* ---- Acknowledging ---- */

static meshsync_status checkpoint_acknowledge(struct msy_replica *replica,
                                              struct msy_space_state *space)
{
    const struct msy_checkpoints in = checkpoint_context(replica, space);
    const uint8_t *self = msy_identity_public(replica->identity);
    uint64_t last = 0;
    struct msy_access own;
    uint64_t until = 0;
    meshsync_status status = checkpoint_own_access(replica, space, &own);
    bool returned = false;
    if (status == MESHSYNC_OK && own.member && !space->row.detached &&
        replica->now_ms >= space->departs_until_ms) {
        status = msy_has_departed(replica->alloc, replica->txn, space->number, self, &returned);
    }
    if (returned) { /* It has rejoined, was restored, or crashed while leaving. */
        return checkpoint_sign(replica, space, "seen");
    }
    if (status != MESHSYNC_OK || own.level >= MSY_RULES_LEVELS) {
        return status;
    }
    status = msy_checkpoint_last(&in, &last, NULL);
    if (status == MESHSYNC_OK && last != 0) {
        status = msy_checkpoint_acked(&in, self, &until);
    }
    /* Acknowledge the latest checkpoint unless this device has already done so. Writing a
     * checkpoint counts as acknowledging it. */
    return status == MESHSYNC_OK && until < last ? checkpoint_sign(replica, space, "seen") : status;
}

meshsync_status msy_checkpoint_ack_pass(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = msy_active_from(replica, 0);
         i < replica->spaces_count && status == MESHSYNC_OK; i = msy_active_from(replica, i + 1)) {
        struct msy_space_state *space = &replica->spaces[i];
        if (space->row.version >= 2 && !space->erased && !space->row.left && !space->row.joining &&
            space->checkpoint_controls != space->controls && !msy_replica_is_ahead(replica)) {
            space->checkpoint_controls = space->controls;
            status = checkpoint_acknowledge(replica, space);
        }
    }
    /* If a record is damaged, no checkpoint is acknowledged until the record has been repaired. */
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}

meshsync_status msy_checkpoint_depart(struct msy_replica *replica, struct msy_space_state *space,
                                      uint64_t id)
{
    struct msy_access own = {.member = false};
    meshsync_status status = MESHSYNC_OK;
    if (space != NULL && !space->erased && !space->row.left && checkpoint_can_request(space)) {
        status = checkpoint_own_access(replica, space, &own);
    }
    if (status == MESHSYNC_OK && own.member) {
        space->departs_until_ms = replica->now_ms + CHECKPOINT_DEPARTURE_MS;
        status = checkpoint_sign(replica, space, "seen");
    }
    return status == MESHSYNC_OK ? msy_replica_answer(replica, MSY_REPLICA_DONE, id,
                                                      own.member ? space->number : 0, NULL, NULL)
                                 : status;
}
