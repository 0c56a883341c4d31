/* SPDX-License-Identifier: Apache-2.0 */
/* Requests and acknowledges checkpoints, and computes the LSN up to which changes are stable. A
 * change is stable, and may be compacted, once every administrator has acknowledged it. */
#include "replica/compact_checkpoint.h"

#include "replica/access_update.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "state/state.h"

/* Maximum size of a checkpoint record. It allows for the maximum number of tips. */
enum { CHECKPOINT_RECORD_BYTES_MAX = 1 << 22 };
/* If a change has waited this long for a checkpoint, request one even if few changes are
 * waiting. */
enum { CHECKPOINT_WAIT_MS_MAX = 24 * 60 * 60 * 1000 };

static struct msy_checkpoints checkpoint_context(const struct msy_replica *replica,
                                                 const struct msy_space_state *space)
{
    return (struct msy_checkpoints){replica->txn, replica->alloc, space->number};
}

/* Commits a control record in which this device acknowledges all stored changes. The record's path
 * consists of `word` and the device key. */
static meshsync_status checkpoint_sign(struct msy_replica *replica, struct msy_space_state *space,
                                       const char *word)
{
    const struct msy_checkpoints in = checkpoint_context(replica, space);
    struct msy_own_record record = {
        .word = word, .device = msy_identity_public(replica->identity), .if_absent = false};
    struct msy_buf array;
    if (msy_replica_is_ahead(replica)) {
        return MESHSYNC_OK; /* Write nothing, because peers would treat the change as
                               future-dated. */
    }
    msy_buf_init(&array, replica->alloc, CHECKPOINT_RECORD_BYTES_MAX);
    meshsync_status status = msy_checkpoint_write(&in, replica->lsn_last, &array);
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

/* Requests a checkpoint if enough changes are waiting for one. A single checkpoint serves all
 * members, and checkpoint records alone never trigger another checkpoint. */
static meshsync_status checkpoint_request(struct msy_replica *replica,
                                          struct msy_space_state *space, uint64_t bytes,
                                          uint64_t end)
{
    const struct msy_checkpoints in = checkpoint_context(replica, space);
    struct msy_watermark watermark = {.lsn = 0};
    uint64_t last = 0;
    uint64_t asked = 0;
    meshsync_status status = msy_watermark_read(replica->txn, space->number, &watermark);
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_last(&in, &last, &asked);
    }
    /* An unfinished erasure can lie before the watermark if it was excluded at the time of the
     * compaction, and its author has been reinstated since. */
    const bool erasure_first = space->erasure_lsn != 0 && space->erasure_lsn < watermark.lsn;
    const uint64_t from = erasure_first ? space->erasure_lsn : watermark.lsn;
    uint64_t waits = asked > from ? asked : from;
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_weigh(&in, end, 1, &waits);
    }
    uint8_t author[32];
    uint64_t since_ms = 0;
    if (status == MESHSYNC_OK && waits != 0 && bytes > 1) {
        status = msy_access_author(replica->txn, space->number, waits, author, &since_ms);
    }
    if (status == MESHSYNC_OK && since_ms + CHECKPOINT_WAIT_MS_MAX > replica->now_ms) {
        status = msy_checkpoint_weigh(&in, end, bytes, &waits);
    }
    return status == MESHSYNC_OK && waits != 0 ? checkpoint_sign(replica, space, "checkpoint")
                                               : status;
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
    meshsync_status status = checkpoint_own_access(replica, space, &own);
    if (status == MESHSYNC_OK && space->perms_next != NULL && !space->perms_unsure) {
        return MESHSYNC_E_BUSY; /* Access decisions in this batch take effect only when the batch
                                   ends. */
    }
    const bool evaluated = status == MESHSYNC_OK && !space->row.joining && !space->perms_unsure;
    const bool alone = evaluated && checkpoint_alone(space->perms, self);
    if (evaluated && !alone && bytes > 0 && own.member) {
        status = checkpoint_request(replica, space, bytes, *end);
    }
    if (status == MESHSYNC_OK && evaluated) {
        status = checkpoint_stable_lsn(replica, space, alone ? self : NULL, &space->stable_lsn);
    }
    /* An administrator may compact before acknowledging the checkpoint itself, because its own
     * decisions never exclude a change that it already has. An erasure, however, must wait for this
     * administrator's acknowledgement, because the other nodes need the acknowledgement. */
    uint64_t limit = space->stable_lsn;
    if (status == MESHSYNC_OK && evaluated && bytes > 0 && own.level < MSY_RULES_LEVELS) {
        status = checkpoint_stable_lsn(replica, space, self, &limit);
    }
    *end = *end < limit ? *end : limit;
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
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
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
