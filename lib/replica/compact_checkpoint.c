/* SPDX-License-Identifier: Apache-2.0 */
#include "replica/compact_checkpoint.h"

#include "replica/access_update.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "state/state.h"

/* A record that names as many changes as it may. */
enum { CONFIRM_RECORD_BYTES_MAX = 1 << 22 };
/* After so long a checkpoint is worth its bytes, however little waits for it. */
enum { CONFIRM_WAIT_MS_MAX = 24 * 60 * 60 * 1000 };

static struct msy_checkpoints confirm_in(const struct msy_replica *replica,
                                         const struct msy_space_state *space)
{
    return (struct msy_checkpoints){replica->txn, replica->alloc, space->number};
}

/* Signs for all that is here, at the path of a word and this device. */
static meshsync_status confirm_sign(struct msy_replica *replica, struct msy_space_state *space,
                                    const char *word)
{
    const struct msy_checkpoints in = confirm_in(replica, space);
    struct msy_own_record record = {
        .word = word, .device = msy_identity_public(replica->identity), .if_absent = false};
    struct msy_buf array;
    if (msy_replica_is_ahead(replica)) {
        return MESHSYNC_OK; /* Peers would hold the change back. */
    }
    msy_buf_init(&array, replica->alloc, CONFIRM_RECORD_BYTES_MAX);
    meshsync_status status = msy_checkpoint_write(&in, replica->lsn_last, &array);
    if (status == MESHSYNC_OK) {
        record.array = msy_buf_bytes(&array);
        status = msy_commit_record(replica, space, &record);
        space->signed_lsn = replica->lsn_last;
    }
    msy_buf_fini(&array);
    return status == MESHSYNC_E_LIMIT ? MESHSYNC_OK : status; /* Then nothing becomes final. */
}

/* What this device may do, by a judge and leaves that have all of the batch. */
static meshsync_status confirm_own(struct msy_replica *replica, struct msy_space_state *space,
                                   struct msy_access *own)
{
    meshsync_status status =
        msy_standing_now(replica, space, msy_identity_public(replica->identity), own);
    return status == MESHSYNC_OK ? msy_writeset_flush_leaves(&replica->set) : status;
}

/* ---- Asking ---- */

/* One checkpoint serves all members, and records of this kind alone are no reason for the next. */
static meshsync_status confirm_ask(struct msy_replica *replica, struct msy_space_state *space,
                                   uint64_t bytes, uint64_t end)
{
    const struct msy_checkpoints in = confirm_in(replica, space);
    struct msy_floor floor = {.lsn = 0};
    uint64_t last = 0;
    uint64_t asked = 0;
    meshsync_status status = msy_floor_read(replica->txn, space->number, &floor);
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_last(&in, &last, &asked);
    }
    uint64_t waits = asked > floor.lsn ? asked : floor.lsn;
    if (status == MESHSYNC_OK) {
        status = msy_checkpoint_weigh(&in, end, 1, &waits);
    }
    uint8_t author[32];
    uint64_t since_ms = 0;
    if (status == MESHSYNC_OK && waits != 0 && bytes > 1) {
        status = msy_access_author(replica->txn, space->number, waits, author, &since_ms);
    }
    if (status == MESHSYNC_OK && since_ms + CONFIRM_WAIT_MS_MAX > replica->now_ms) {
        status = msy_checkpoint_weigh(&in, end, bytes, &waits);
    }
    return status == MESHSYNC_OK && waits != 0 ? confirm_sign(replica, space, "checkpoint")
                                               : status;
}

/* Is there nobody who would read a checkpoint? The recovery key is no node. */
static bool confirm_alone(const struct msy_judge *judge, const uint8_t self[32])
{
    const uint8_t *device = NULL;
    for (uint32_t i = 0; (device = msy_judge_device(judge, i)) != NULL; i++) {
        if (msy_judge_now(judge, device).level > 0 && memcmp(device, self, 32) != 0) {
            return false;
        }
    }
    return true;
}

/* The first LSN that is not final, if a device counts as having signed for all; NULL: none does. */
static meshsync_status confirm_final(const struct msy_replica *replica,
                                     const struct msy_space_state *space, const uint8_t *except,
                                     uint64_t *lsn)
{
    const struct msy_checkpoints in = confirm_in(replica, space);
    struct msy_final final = {.until = 0};
    meshsync_status status = msy_checkpoint_final(&in, space->judge, except, &final);
    /* Whether the changes of this batch count is noted at its end. */
    const uint64_t noted = space->noted_count > 0 ? space->noted[0] : replica->lsn_last + 1;
    if (status == MESHSYNC_OK && final.until > *lsn) {
        *lsn = final.until < noted ? final.until : noted;
    }
    return status;
}

meshsync_status msy_confirm_limit(struct msy_replica *replica, struct msy_space_state *space,
                                  uint64_t bytes, uint64_t *end)
{
    const uint8_t *self = msy_identity_public(replica->identity);
    struct msy_access own;
    const bool same = !space->judge_stale && space->judge_next == NULL; /* Decisions. */
    if (space->row.version != 2 || (same && *end <= space->final_lsn)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = confirm_own(replica, space, &own);
    if (status == MESHSYNC_OK && space->judge_next != NULL && !space->judge_unsure) {
        return MESHSYNC_E_BUSY; /* What its decisions mean is noted at the end of the batch. */
    }
    const bool judged = status == MESHSYNC_OK && !space->row.joining && !space->judge_unsure;
    const bool alone = judged && confirm_alone(space->judge, self);
    if (judged && !alone && bytes > 0 && own.member) {
        status = confirm_ask(replica, space, bytes, *end);
    }
    if (status == MESHSYNC_OK && judged) {
        status = confirm_final(replica, space, alone ? self : NULL, &space->final_lsn);
    }
    /* An administrator's own decisions leave all that it holds, so it forgets without its own
     * signature. An erasure waits for that: the others need it. */
    uint64_t limit = space->final_lsn;
    if (status == MESHSYNC_OK && judged && bytes > 0 && own.level < MSY_FOLD_LEVELS) {
        status = confirm_final(replica, space, self, &limit);
    }
    *end = *end < limit ? *end : limit;
    return status;
}

/* ---- Answering ---- */

static meshsync_status confirm_answer(struct msy_replica *replica, struct msy_space_state *space)
{
    const struct msy_checkpoints in = confirm_in(replica, space);
    const uint8_t *self = msy_identity_public(replica->identity);
    uint64_t last = 0;
    struct msy_access own;
    uint64_t until = 0;
    meshsync_status status = confirm_own(replica, space, &own);
    if (status != MESHSYNC_OK || own.level >= MSY_FOLD_LEVELS) {
        return status;
    }
    status = msy_checkpoint_last(&in, &last, NULL);
    if (status == MESHSYNC_OK && last != 0) {
        status = msy_checkpoint_signed(&in, self, &until);
    }
    /* A record names all but itself: so this device's own checkpoint needs no answer. */
    return status == MESHSYNC_OK && until < last ? confirm_sign(replica, space, "seen") : status;
}

meshsync_status msy_confirm_pass(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        if (space->row.version == 2 && !space->erased && !space->row.left && !space->row.joining &&
            space->confirm_controls != space->controls && !msy_replica_is_ahead(replica)) {
            space->confirm_controls = space->controls;
            status = confirm_answer(replica, space);
        }
    }
    /* Until a damaged record is mended nothing is signed. */
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}
