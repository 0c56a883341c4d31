/* SPDX-License-Identifier: Apache-2.0 */
#include "replica/access_update.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/error.h"
#include "replica/access_exclude.h"
#include "replica/access_track.h"
#include "replica/common.h"

enum { STANDING_EDITS = MSY_ACTION_WRITE | MSY_ACTION_DELETE };

/* One space at the end of a batch. */
struct standing_look {
    struct msy_replica *replica;
    struct msy_space_state *space;
    struct msy_judge *before; /* NULL: what the log notes follows from no judge. */
    struct msy_judge *after;
    uint8_t (*devices)[32]; /* About which the two differ; ascending. Owned. */
    uint32_t devices_count, devices_cap;
    struct msy_exclusion *marks; /* Owned. */
    uint32_t marks_count, marks_cap;
    bool joining; /* This device has not been admitted yet. */
    bool unsure;  /* A change could not be read. */
    bool lost;    /* One that is forgotten here should not count. */
};

/* ---- What a change needs ---- */

/* All powers that its author must have; 0: it counts in any case. */
static uint32_t standing_needs(const struct msy_change *change)
{
    uint32_t needs = 0;
    for (uint32_t i = 0; i < change->ops_count; i++) {
        const struct msy_op *op = &change->ops[i];
        const bool takes = (op->kind == MSY_OP_ERASE && op->form == MSY_OP_WHOLE) ||
                           op->kind == MSY_OP_CLEAR || op->kind == MSY_OP_RESET;
        if (op->form != MSY_OP_GONE) {
            needs |= msy_judging_needs(change->collections[op->collection], op->path, takes);
        }
    }
    return needs;
}

/* A joining device sees its own writes, and those of the devices that it invited. */
static bool standing_joins(const struct standing_look *look, const uint8_t device[32])
{
    return look->joining && !msy_judge_now(look->after, device).member &&
           (memcmp(device, msy_identity_public(look->replica->identity), 32) == 0 ||
            msy_guests_has(look->after, MSY_GUESTS_EXPECTED, device));
}

/* Marks the change at an LSN if the log notes something else of it. */
static meshsync_status standing_judge(struct standing_look *look, uint64_t lsn,
                                      struct msy_fold_answer answer)
{
    struct msy_replica *replica = look->replica;
    struct msy_record record;
    const uint32_t powers = msy_judging_powers(look->after, answer);
    bool counts = powers == MSY_POWERS_ALL;
    bool counted = true;
    meshsync_status status = msy_history_counts(replica->txn, look->space->number, lsn, &counted);
    if (status == MESHSYNC_OK && !counts) {
        status = msy_history_record(replica->txn, lsn, &record);
        if (status == MESHSYNC_OK && msy_record_forgotten(&record)) {
            look->lost = look->lost || (powers & STANDING_EDITS) != STANDING_EDITS;
            return MESHSYNC_OK;
        }
        if (status == MESHSYNC_OK) {
            status = msy_change_parse(&replica->change, record.change, NULL);
        }
        if (status == MESHSYNC_OK) {
            const uint32_t needs = standing_needs(&replica->change);
            counts = (powers & needs) == needs;
            look->lost = look->lost || (counted && msy_record_lacks_ops(&record) &&
                                        (!counts || (powers & STANDING_EDITS) == 0));
        }
    }
    if (status == MESHSYNC_E_STORE_CORRUPT) { /* Once it is mended all is looked at again. */
        look->unsure = true;
        return MESHSYNC_OK;
    }
    if (status != MESHSYNC_OK || counts == counted) {
        return status;
    }
    if (!msy_array_grow(replica->alloc, &look->marks, &look->marks_cap, look->marks_count + 1,
                        sizeof *look->marks)) {
        return MESHSYNC_E_NO_MEMORY;
    }
    look->marks[look->marks_count] = (struct msy_exclusion){.lsn = lsn, .counts = counts};
    look->marks_count += 1;
    return MESHSYNC_OK;
}

/* ---- Changes that were there before ---- */

static int standing_order(const void *a, const void *b)
{
    return memcmp(a, b, 32);
}

/* Lists the devices about which the judges differ. The later one knows all that the other knew. */
static meshsync_status standing_compare(struct standing_look *look)
{
    const uint8_t *device = NULL;
    for (uint32_t i = 0; (device = msy_judge_device(look->after, i)) != NULL; i++) {
        if (look->before != NULL && msy_judge_same(look->before, look->after, device) &&
            (!look->space->judge_forked || msy_judge_steady(look->after, device))) {
            continue;
        }
        if (!msy_array_grow(look->replica->alloc, &look->devices, &look->devices_cap,
                            look->devices_count + 1, sizeof *look->devices)) {
            return MESHSYNC_E_NO_MEMORY;
        }
        memcpy(look->devices[look->devices_count++], device, sizeof *look->devices);
    }
    return MESHSYNC_OK;
}

/* Changes of a chain, behind `behind` and up to `last`, which have one answer. */
static meshsync_status standing_stretch(struct standing_look *look, const uint8_t device[32],
                                        const struct msy_actor *chain, uint64_t behind,
                                        uint64_t last)
{
    const struct msy_fold_answer now = msy_judge_at(look->after, device, chain, last);
    const uint32_t powers = msy_judging_powers(look->after, now);
    meshsync_status status = MESHSYNC_OK;
    if (powers == MSY_POWERS_ALL && !msy_store_holed(look->replica->txn)) {
        return MESHSYNC_OK; /* All count, and do already: so an upgrade reads no change. */
    }
    if (look->before != NULL && !look->space->judge_forked) { /* Else chains had other names. */
        const struct msy_fold_answer then = msy_judge_at(look->before, device, chain, last);
        if (then.member == now.member && msy_judging_powers(look->before, then) == powers) {
            return MESHSYNC_OK;
        }
    }
    for (uint64_t seq = behind + 1; seq <= last && status == MESHSYNC_OK; seq++) {
        uint64_t lsn = 0;
        status = msy_history_find(look->replica->txn, look->space->number, chain, seq, NULL, &lsn);
        if (status == MESHSYNC_OK) {
            status = standing_judge(look, lsn, now);
        }
    }
    return status;
}

/* From a tip back through the chains of its device. */
static meshsync_status standing_walk(struct standing_look *look, const uint8_t device[32],
                                     struct msy_tip tip)
{
    struct msy_epoch epoch;
    meshsync_status status = MESHSYNC_OK;
    for (;;) {
        status = msy_history_epoch(look->replica->txn, look->space->number, &tip.actor, &epoch);
        if (status != MESHSYNC_OK || memcmp(epoch.device, device, sizeof epoch.device) != 0) {
            return status;
        }
        while (tip.seq >= epoch.first_seq && status == MESHSYNC_OK) {
            uint64_t behind = epoch.first_seq - 1;
            uint64_t cut = msy_judge_cut(look->after, device, &tip.actor, tip.seq);
            behind = cut > behind ? cut : behind;
            if (look->before != NULL) {
                cut = msy_judge_cut(look->before, device, &tip.actor, tip.seq);
                behind = cut > behind ? cut : behind;
            }
            status = standing_stretch(look, device, &tip.actor, behind, tip.seq);
            tip.seq = behind;
        }
        if (status != MESHSYNC_OK || !epoch.has_predecessor) {
            return status;
        }
        tip = epoch.predecessor;
    }
}

static meshsync_status standing_look_back(struct standing_look *look)
{
    struct msy_replica *replica = look->replica;
    struct msy_vector vector;
    struct msy_epoch epoch;
    uint32_t at = 0;
    meshsync_status status = standing_compare(look);
    if (status != MESHSYNC_OK || look->devices_count == 0) {
        return status;
    }
    msy_vector_init(&vector, replica->alloc);
    status = msy_history_vector(replica->txn, look->space->number, &vector);
    for (uint32_t i = 0; i < vector.count && status == MESHSYNC_OK; i++) {
        status =
            msy_history_epoch(replica->txn, look->space->number, &vector.tips[i].actor, &epoch);
        if (status == MESHSYNC_OK &&
            msy_array_find(look->devices, look->devices_count, sizeof *look->devices, epoch.device,
                           standing_order, &at) &&
            !standing_joins(look, epoch.device)) {
            status = standing_walk(look, epoch.device, vector.tips[i]);
        }
    }
    msy_vector_fini(&vector);
    return status;
}

/* ---- New changes ---- */

/* Those whose authors may not do everything, or were not known to. */
static meshsync_status standing_look_new(struct standing_look *look)
{
    struct msy_replica *replica = look->replica;
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < look->space->noted_count && status == MESHSYNC_OK; i++) {
        const uint64_t lsn = look->space->noted[i];
        uint8_t device[32];
        struct msy_record record;
        struct msy_tip tip;
        status = msy_history_record(replica->txn, lsn, &record);
        if (status == MESHSYNC_OK) {
            status = msy_control_header(&record, &replica->scratch_header);
        }
        if (status == MESHSYNC_E_STORE_CORRUPT) {
            look->unsure = true;
            status = MESHSYNC_OK;
            continue;
        }
        if (status != MESHSYNC_OK) {
            continue;
        }
        tip.actor = replica->scratch_header.actor;
        tip.seq = replica->scratch_header.seq;
        memcpy(tip.hash, record.hash, sizeof tip.hash);
        status = msy_replica_device(replica, look->space->number, &tip.actor, device);
        if (status == MESHSYNC_OK) {
            status = msy_history_name(replica->txn, look->space->number, &tip);
        }
        if (status == MESHSYNC_OK && !standing_joins(look, device)) {
            status =
                standing_judge(look, lsn, msy_judge_at(look->after, device, &tip.actor, tip.seq));
        }
    }
    return status;
}

/* ---- What this device is told ---- */

/* Raises an alarm, whose words the caller writes. NULL: no memory. */
static meshsync_error *standing_alarm(const struct standing_look *look)
{
    struct msy_replica_effect *effect = msy_replica_effect(look->replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return NULL;
    }
    effect->space = look->space->number;
    look->replica->stats.alarms += 1;
    return &effect->error;
}

/* This device was in, and is so no more. */
static meshsync_status standing_tell(struct standing_look *look)
{
    struct msy_replica *replica = look->replica;
    const uint8_t *device = msy_identity_public(replica->identity);
    if (look->before == NULL || !msy_judge_now(look->before, device).member ||
        msy_judge_now(look->after, device).member) {
        return MESHSYNC_OK;
    }
    meshsync_error *words = standing_alarm(look);
    if (words == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(words, MESHSYNC_E_REFUSED,
                   "this device is not in \"%s\" any more: what it writes counts nowhere",
                   look->space->row.name);
    return MESHSYNC_OK;
}

/* Members that could not talk have let in more devices than a ticket says. Nobody can tell which of
 * them was meant, so all stay in and people are told. */
static meshsync_status standing_tell_overuse(struct standing_look *look)
{
    for (uint32_t i = 0; i < look->devices_count && look->before != NULL; i++) {
        const uint8_t *device = look->devices[i];
        struct msy_judge_overuse over;
        if (msy_judge_now(look->before, device).member ||
            !msy_judge_now(look->after, device).member ||
            !msy_judge_overuse(look->after, device, &over)) {
            continue;
        }
        meshsync_error *words = standing_alarm(look);
        if (words == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        (void)msy_fail(words, MESHSYNC_E_REFUSED,
                       "a ticket for %llu has let in %llu devices to \"%s\", among them %016llx by "
                       "%016llx: revoke those that were not meant",
                       (unsigned long long)over.uses, (unsigned long long)over.used,
                       look->space->row.name, (unsigned long long)msy_get_be64(device),
                       (unsigned long long)msy_get_be64(over.opener));
    }
    return MESHSYNC_OK;
}

meshsync_status msy_standing_alarm_guest(struct msy_replica *replica, struct msy_space_state *space,
                                         const uint8_t device[32], const char *how)
{
    const struct standing_look look = {.replica = replica, .space = space};
    meshsync_error *error = standing_alarm(&look);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(error, MESHSYNC_E_REFUSED, "%016llx joined \"%s\" %s",
                   (unsigned long long)msy_get_be64(device), space->row.name, how);
    return MESHSYNC_OK;
}

/* A guest dates its own member record, so an unlimited ticket that has ended may still admit it. */
static meshsync_status standing_tell_late(struct standing_look *look)
{
    struct msy_replica *replica = look->replica;
    const uint32_t space = look->space->number;
    const uint8_t *device = NULL;
    meshsync_status status =
        msy_guests_find(look->after, replica->txn, space, MSY_GUESTS_LATE, NULL);
    if (status == MESHSYNC_OK && msy_guests_next(look->after, MSY_GUESTS_LATE, NULL) != NULL) {
        status = msy_guests_find(look->before, replica->txn, space, MSY_GUESTS_LATE, NULL);
    }
    while (status == MESHSYNC_OK &&
           (device = msy_guests_next(look->after, MSY_GUESTS_LATE, device)) != NULL) {
        if (!msy_guests_has(look->before, MSY_GUESTS_LATE, device)) {
            status = msy_standing_alarm_guest(
                replica, look->space, device,
                "through a withdrawn ticket: an administrator should revoke it or grant it a role");
        }
    }
    for (uint32_t i = 0; i < look->devices_count && status == MESHSYNC_OK; i++) {
        struct msy_guests_ticket ticket;
        struct msy_access access;
        device = look->devices[i];
        msy_judge_why(look->after, device, &access);
        if (access.why == MSY_ACCESS_INVITED && !msy_judge_now(look->before, device).member &&
            msy_guests_ticket(look->after, device, &ticket) && ticket.expires_ms != 0 &&
            ticket.expires_ms < replica->now_ms) {
            status = msy_standing_alarm_guest(replica, look->space, device,
                                              "with a ticket that expired before this node heard "
                                              "of it: revoke it if you do not expect it");
        }
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status; /* Reported elsewhere. */
}

/* A decision takes out a change that seemed final, or was compacted before an upgrade was known.
 * What the change had replaced may be gone. A node that is still owed names holds its alarm back:
 * a decision yet to come may cancel this one. */
static meshsync_status standing_tell_lost(struct standing_look *look)
{
    struct msy_store_txn *txn = look->replica->txn;
    struct msy_floor floor = {.lsn = 0};
    bool settled = true;
    bool lost = false;
    meshsync_status status =
        look->marks_count > 0 ? msy_floor_read(txn, look->space->number, &floor) : MESHSYNC_OK;
    for (uint32_t i = 0; i < look->marks_count && !lost && status == MESHSYNC_OK; i++) {
        struct msy_record record;
        if (!look->marks[i].counts && look->marks[i].lsn < floor.lsn) {
            status = msy_history_record_raw(txn, look->marks[i].lsn, &record);
            lost = status == MESHSYNC_OK && (record.flags & MSY_RECORD_HOLE) == 0;
        }
    }
    if (status == MESHSYNC_OK && look->lost) {
        struct msy_actor actor = {{0}};
        uint64_t seq = 0;
        status = msy_history_next_owed(txn, look->space->number, &actor, &seq);
        settled = status == MESHSYNC_E_END;
        status = settled ? MESHSYNC_OK : status;
    }
    if (status != MESHSYNC_OK || !(lost || (look->lost && settled))) {
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status; /* Others tell of that. */
    }
    meshsync_error *words = standing_alarm(look);
    if (words == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(words, MESHSYNC_E_FORGOTTEN,
                   "a decision in \"%s\" takes out changes whose history is compacted here: if "
                   "digests differ now, erase the space here and join again",
                   look->space->row.name);
    return MESHSYNC_OK;
}

/* ---- The end of a batch ---- */

static int standing_order_marks(const void *a, const void *b)
{
    const struct msy_exclusion *left = (const struct msy_exclusion *)a;
    const struct msy_exclusion *right = (const struct msy_exclusion *)b;
    return left->lsn < right->lsn ? -1 : left->lsn > right->lsn;
}

static meshsync_status standing_exclude(struct standing_look *look)
{
    uint32_t kept = 0;
    if (look->marks_count == 0) {
        return MESHSYNC_OK;
    }
    qsort(look->marks, look->marks_count, sizeof *look->marks, standing_order_marks);
    for (uint32_t i = 0; i < look->marks_count; i++) { /* Some were met by two ways. */
        if (kept == 0 || look->marks[kept - 1].lsn != look->marks[i].lsn) {
            look->marks[kept++] = look->marks[i];
        }
    }
    meshsync_status status = msy_exclude(look->replica, look->space, look->marks, kept);
    return status == MESHSYNC_OK ? msy_owing_again(look->replica->txn, look->space->number,
                                                   look->marks[0].lsn, look->replica->lsn_last)
                                 : status;
}

/* Other threads make their judges anew when this row changes; 0: what the log notes is not sure. */
static meshsync_status standing_put_row(struct msy_replica *replica, uint32_t space, uint64_t lsn)
{
    uint8_t key[5];
    uint8_t value[8];
    msy_put_be64(value, lsn);
    replica->mended = true; /* There is something to commit. */
    return msy_store_put(replica->txn, MSY_TABLE_SPACES,
                         msy_key_space(key, space, MSY_SPACE_ROW_ACCESS),
                         msy_bytes(value, sizeof value), MSY_PUT_ANY);
}

/* The judge with what the batch has brought, as space->judge_next. E_STORE_CORRUPT: it cannot be
 * made before a record is mended. */
static meshsync_status standing_renew(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_judge *made = NULL;
    if (!space->judge_stale && (space->judge_next != NULL || space->judge != NULL)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_writeset_flush_leaves(&replica->set);
    if (status == MESHSYNC_OK) {
        status = msy_judge_new(replica->alloc, replica->txn, space->number, replica->verified,
                               msy_judging_latest(space), &made);
    }
    if (status == MESHSYNC_OK) {
        msy_judge_free(space->judge_next);
        space->judge_next = made;
        space->judge_stale = false;
    }
    return status;
}

/* Finds the changes whose authorization differs from what the log notes. */
static meshsync_status standing_look_all(struct standing_look *look, bool renewed)
{
    struct msy_replica *replica = look->replica;
    const uint8_t *self = msy_identity_public(replica->identity);
    struct msy_judge *before = look->before;
    const bool member = msy_judge_now(look->after, self).member;
    const bool was_member = before != NULL && msy_judge_now(before, self).member;
    meshsync_status status = MESHSYNC_OK;
    look->joining = look->space->row.joining && !member;
    if (look->joining) {
        status = msy_guests_find(look->after, replica->txn, look->space->number,
                                 MSY_GUESTS_EXPECTED, self);
    }
    if (status == MESHSYNC_OK && renewed) {
        /* What standing_joins() accepted follows from no judge: check it all on admission. That
         * also meets stubs of changes that were excluded long ago, which are no loss. */
        const bool all =
            member && !was_member && (look->space->row.joining || look->space->admitted);
        look->before = all ? NULL : before;
        status = standing_look_back(look);
        look->before = before;
        look->lost = look->lost && !all;
        look->space->admitted = false;
    }
    if (status == MESHSYNC_OK) {
        status = standing_look_new(look);
    }
    /* To a newcomer all guests are new, and most of their tickets have ended. */
    return status == MESHSYNC_OK && renewed && was_member ? standing_tell_late(look) : status;
}

static meshsync_status standing_settle(struct msy_replica *replica, struct msy_space_state *space)
{
    struct standing_look look = {.replica = replica, .space = space};
    meshsync_status status = standing_renew(replica, space);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        /* Until it is mended all stays as it is noted; then everything is looked at. */
        space->judge_unsure = true;
        space->judge_stale = false;
        space->noted_count = 0;
        msy_log_write(replica->log, MSY_LOG_WARN, "replica",
                      "space %u: a record about who may do what is damaged", space->number);
        return standing_put_row(replica, space->number, 0);
    }
    const bool renewed = space->judge_next != NULL;
    look.before = space->judge_unsure ? NULL : space->judge;
    look.after = renewed ? space->judge_next : space->judge;
    if (status == MESHSYNC_OK) {
        status = standing_look_all(&look, renewed);
    }
    if (status == MESHSYNC_OK) {
        status = standing_exclude(&look);
    }
    if (status == MESHSYNC_OK) {
        status = standing_tell_lost(&look);
    }
    if (status == MESHSYNC_OK) {
        status = standing_tell(&look);
    }
    if (status == MESHSYNC_OK) {
        status = standing_tell_overuse(&look);
    }
    msy_free(replica->alloc, look.devices, look.devices_cap * sizeof *look.devices);
    msy_free(replica->alloc, look.marks, look.marks_cap * sizeof *look.marks);
    if (status != MESHSYNC_OK) {
        return status;
    }
    space->noted_count = 0;
    space->judge_forked = false;
    if (renewed) {
        msy_judge_free(space->judge);
        space->judge = space->judge_next;
        space->judge_next = NULL;
        space->judged += 1;
        space->final_lsn = 0; /* A device may be back by a decision that can still be cancelled. */
    }
    if (!renewed && !look.unsure) {
        return MESHSYNC_OK;
    }
    space->judge_unsure = look.unsure || (space->judge_unsure && !renewed);
    return standing_put_row(replica, space->number, space->judge_unsure ? 0 : replica->lsn_last);
}

meshsync_status msy_standing_end(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        space->judge_stale = space->judge_stale || (space->judge_unsure && replica->mended);
        if (space->row.version == 2 && !space->erased &&
            (space->judge_stale || space->judge_next != NULL || space->noted_count > 0)) {
            status = standing_settle(replica, space);
        }
    }
    return status;
}

/* ---- During a batch ---- */

static meshsync_status standing_open(struct msy_replica *replica, struct msy_space_state *space)
{
    uint8_t key[5];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_SPACES,
                      msy_key_space(key, space->number, MSY_SPACE_ROW_ACCESS), &value);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    space->judge_unsure = status != MESHSYNC_OK || value.len != 8 || msy_get_be64(value.data) == 0;
    if (!space->judge_unsure) {
        status = msy_judge_new(replica->alloc, replica->txn, space->number, replica->verified, NULL,
                               &space->judge);
        space->judge_unsure = status == MESHSYNC_E_STORE_CORRUPT;
    }
    space->judge_stale = space->judge_unsure;
    space->judged += 1;
    return space->judge_unsure ? MESHSYNC_OK : status;
}

meshsync_status msy_standing_begin(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->spaces_count && status == MESHSYNC_OK; i++) {
        struct msy_space_state *space = &replica->spaces[i];
        if (space->row.version == 2 && !space->erased && space->judge == NULL &&
            !space->judge_stale && !space->judge_unsure) {
            status = standing_open(replica, space);
        }
    }
    return status;
}

meshsync_status msy_standing_now(struct msy_replica *replica, struct msy_space_state *space,
                                 const uint8_t device[32], struct msy_access *access)
{
    meshsync_status status = standing_renew(replica, space);
    struct msy_judge *judge = msy_judging_latest(space);
    if (status == MESHSYNC_OK) {
        const struct msy_fold_answer now = msy_judge_now(judge, device);
        *access =
            (struct msy_access){.member = now.member, .actions = now.actions, .level = now.level};
        if (now.member && now.actions == MSY_ACTIONS_ALL) {
            return MESHSYNC_OK; /* Nobody asks why. */
        }
    }
    return status == MESHSYNC_OK ? msy_access_may_by(replica->txn, space->number, device,
                                                     replica->verified, judge, access)
                                 : status;
}

void msy_standing_fini(struct msy_replica *replica, struct msy_space_state *space)
{
    msy_judge_free(space->judge);
    msy_judge_free(space->judge_next);
    msy_free(replica->alloc, space->noted, space->noted_cap * sizeof *space->noted);
    space->judge = NULL;
    space->judge_next = NULL;
    space->noted = NULL;
    space->noted_count = 0;
    space->noted_cap = 0;
}

meshsync_status msy_standing_drop(struct msy_replica *replica, struct msy_space_state *space)
{
    uint8_t key[5];
    msy_standing_fini(replica, space);
    space->judge_stale = false;
    space->judge_unsure = false;
    meshsync_status status = msy_store_del(replica->txn, MSY_TABLE_SPACES,
                                           msy_key_space(key, space->number, MSY_SPACE_ROW_ACCESS));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
