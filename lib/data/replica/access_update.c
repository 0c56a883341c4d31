/* SPDX-License-Identifier: Apache-2.0 */
/* Rebuilds a space's permission snapshot at the end of a batch. Also updates the exclusions
 * accordingly, and raises the related alarms. */
#include "replica/access_update.h"

#include <stdlib.h>

#include "access/permissions_append.h"
#include "access/permissions_index.h"
#include "base/error.h"
#include "replica/access_track.h"
#include "replica/common.h"
#include "replica/rebuild_leaves.h"

/* ---- Alarms ---- */

/* Raises an alarm if this device has just lost its membership. */
static meshsync_status update_alarm_revoked(struct msy_access_scan *scan)
{
    struct msy_replica *replica = scan->replica;
    const uint8_t *device = msy_identity_public(replica->identity);
    if (scan->before == NULL || !msy_perms_now(scan->before, device).member ||
        msy_perms_now(scan->after, device).member) {
        return MESHSYNC_OK;
    }
    meshsync_error *error = msy_access_scan_alarm(scan);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(error, MESHSYNC_E_REFUSED,
                   "this device is not in \"%s\" any more: its writes are excluded",
                   scan->space->row.name);
    return MESHSYNC_OK;
}

/* Raises an alarm if a ticket has admitted more devices than it allows. This can happen when
 * members admit devices during a partition. There is no way to tell which devices were intended, so
 * all of them remain members. */
static meshsync_status update_alarm_overuse(struct msy_access_scan *scan)
{
    for (uint32_t i = 0; i < scan->devices_count && scan->before != NULL; i++) {
        const uint8_t *device = scan->devices[i];
        struct msy_perms_overuse over;
        if (msy_perms_now(scan->before, device).member ||
            !msy_perms_now(scan->after, device).member ||
            !msy_perms_overuse(scan->after, device, &over)) {
            continue;
        }
        meshsync_error *error = msy_access_scan_alarm(scan);
        if (error == NULL) {
            return MESHSYNC_E_NO_MEMORY;
        }
        (void)msy_fail(error, MESHSYNC_E_REFUSED,
                       "a ticket for %llu has admitted %llu devices to \"%s\" (%016llx was "
                       "admitted by %016llx): revoke any that are unwanted",
                       (unsigned long long)over.uses, (unsigned long long)over.used,
                       scan->space->row.name, (unsigned long long)msy_get_be64(device),
                       (unsigned long long)msy_get_be64(over.admitter));
    }
    return MESHSYNC_OK;
}

meshsync_status msy_authz_alarm_guest(struct msy_replica *replica, struct msy_space_state *space,
                                      const uint8_t device[32], const char *how)
{
    const struct msy_access_scan scan = {.replica = replica, .space = space};
    meshsync_error *error = msy_access_scan_alarm(&scan);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(error, MESHSYNC_E_REFUSED, "%016llx joined \"%s\" %s",
                   (unsigned long long)msy_get_be64(device), space->row.name, how);
    return MESHSYNC_OK;
}

/* True if this device issued a guest's ticket or is an administrator. Others cannot know whether
 * the guest was expected, and cannot revoke it. */
static bool update_oversees(const struct msy_access_scan *scan, const struct msy_access *guest)
{
    const uint8_t *self = msy_identity_public(scan->replica->identity);
    uint8_t issuer[32];
    uint64_t at_ms = 0;
    return msy_perms_now(scan->after, self).level < MSY_RULES_LEVELS ||
           msy_access_author(scan->replica->txn, scan->space->number, guest->invite_lsn, issuer,
                             &at_ms) != MESHSYNC_OK ||
           memcmp(issuer, self, sizeof issuer) == 0;
}

/* Raises an alarm for each device that joined with a withdrawn or expired ticket. An unlimited
 * ticket can still admit such a device, because the device chooses the timestamp of its own member
 * record. */
static meshsync_status update_alarm_late(struct msy_access_scan *scan)
{
    struct msy_replica *replica = scan->replica;
    const uint32_t space = scan->space->number;
    const uint8_t *device = NULL;
    meshsync_status status =
        msy_guests_find(scan->after, replica->txn, space, MSY_GUESTS_LATE, NULL);
    if (status == MESHSYNC_OK && msy_guests_next(scan->after, MSY_GUESTS_LATE, NULL) != NULL) {
        status = msy_guests_find(scan->before, replica->txn, space, MSY_GUESTS_LATE, NULL);
    }
    while (status == MESHSYNC_OK &&
           (device = msy_guests_next(scan->after, MSY_GUESTS_LATE, device)) != NULL) {
        if (!msy_guests_has(scan->before, MSY_GUESTS_LATE, device)) {
            status = msy_authz_alarm_guest(
                replica, scan->space, device,
                "through a withdrawn ticket: an administrator should revoke it or grant it a role");
        }
    }
    for (uint32_t i = 0; i < scan->devices_count && status == MESHSYNC_OK; i++) {
        struct msy_guests_ticket ticket;
        struct msy_access access;
        device = scan->devices[i];
        msy_perms_why(scan->after, device, &access);
        if (access.why == MSY_ACCESS_INVITED && !msy_perms_now(scan->before, device).member &&
            msy_guests_ticket(scan->after, device, &ticket) && ticket.expires_ms != 0 &&
            ticket.expires_ms < replica->now_ms && update_oversees(scan, &access)) {
            status = msy_authz_alarm_guest(replica, scan->space, device,
                                           "with a ticket that had expired when this node saw "
                                           "it: revoke it if it is unexpected");
        }
    }
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status; /* Damage is reported
                                                                         elsewhere. */
}

/*
 * Raises an alarm if an access decision excludes a change that compaction has already processed.
 * The values that the change overwrote may be lost. Only a change that release 0.2 compacted can be
 * affected, because every other compacted change is sealed.
 *
 * No alarm is raised while this node is still catching up with a compacted peer, because a later
 * decision may cancel the exclusion.
 */
static meshsync_status update_alarm_lost(struct msy_access_scan *scan)
{
    struct msy_store_txn *txn = scan->replica->txn;
    struct msy_watermark watermark = {.lsn = 0};
    bool settled = true;
    bool lost = false;
    meshsync_status status = scan->marks_count > 0
                                 ? msy_watermark_read(txn, scan->space->number, &watermark)
                                 : MESHSYNC_OK;
    for (uint32_t i = 0; i < scan->marks_count && !lost && status == MESHSYNC_OK; i++) {
        struct msy_record record;
        if (!scan->marks[i].authorized && scan->marks[i].lsn < watermark.lsn) {
            status = msy_history_record_raw(txn, scan->marks[i].lsn, &record);
            lost = status == MESHSYNC_OK && (record.flags & MSY_RECORD_EXCLUDED) == 0;
        }
    }
    if (status == MESHSYNC_OK && scan->lost) {
        struct msy_actor actor = {{0}};
        uint64_t seq = 0;
        status = msy_history_next_pending(txn, scan->space->number, &actor, &seq);
        settled = status == MESHSYNC_E_END;
        status = settled ? MESHSYNC_OK : status;
    }
    if (status != MESHSYNC_OK || !(lost || (scan->lost && settled))) {
        return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status; /* Damage is reported
                                                                             elsewhere. */
    }
    meshsync_error *error = msy_access_scan_alarm(scan);
    if (error == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    (void)msy_fail(error, MESHSYNC_E_FORGOTTEN,
                   "an access decision in \"%s\" excludes changes whose history is compacted here: "
                   "if digests differ, leave the space, erasing the local copy, and join again",
                   scan->space->row.name);
    return MESHSYNC_OK;
}

/* ---- End of a batch ---- */

static int update_order_marks(const void *a, const void *b)
{
    const struct msy_exclusion *left = (const struct msy_exclusion *)a;
    const struct msy_exclusion *right = (const struct msy_exclusion *)b;
    return left->lsn < right->lsn ? -1 : left->lsn > right->lsn;
}

static meshsync_status update_exclude(struct msy_access_scan *scan)
{
    uint32_t kept = 0;
    if (scan->marks_count == 0) {
        return MESHSYNC_OK;
    }
    qsort(scan->marks, scan->marks_count, sizeof *scan->marks, update_order_marks);
    for (uint32_t i = 0; i < scan->marks_count; i++) { /* Remove duplicates. */
        if (kept == 0 || scan->marks[kept - 1].lsn != scan->marks[i].lsn) {
            scan->marks[kept++] = scan->marks[i];
        }
    }
    meshsync_status status = msy_exclude(scan->replica, scan->space, scan->marks, kept);
    return status == MESHSYNC_OK ? msy_unreconciled_after_decision(
                                       scan->replica->txn, scan->space->number, scan->marks[0].lsn)
                                 : status;
}

/* Writes `lsn` to the space's access row in the store. Other threads rebuild their permission
 * snapshots when this row changes. An `lsn` of 0 means that the stored list of excluded changes may
 * be wrong. */
static meshsync_status update_put_row(struct msy_replica *replica, struct msy_space_state *space,
                                      uint64_t lsn)
{
    const uint8_t *self = msy_identity_public(replica->identity);
    uint8_t key[5];
    uint8_t value[8];
    msy_put_be64(value, lsn);
    replica->repaired = true; /* Force the batch to be committed. */
    memset(space->recent.member, 0, sizeof space->recent.member);
    if (lsn != 0 && msy_perms_now(space->perms, self).member) {
        memcpy(space->recent.member, self, sizeof space->recent.member);
    }
    const meshsync_status status = msy_store_put(
        replica->txn, MSY_TABLE_SPACES, msy_key_space(key, space->number, MSY_SPACE_ROW_ACCESS),
        msy_bytes(value, sizeof value), MSY_PUT_ANY);
    return status == MESHSYNC_OK
               ? msy_access_recent_save(&space->recent, replica->txn, space->number, lsn)
               : status;
}

/* Makes space->perms_next a permission snapshot that includes this batch, unless the latest
 * snapshot is up to date. Returns E_STORE_CORRUPT if a damaged record must be repaired first.
 * The end of the batch compares it with space->perms, so two snapshots take turns. */
static meshsync_status update_snapshot(struct msy_replica *replica, struct msy_space_state *space)
{
    if (!space->perms_stale && (space->perms_next != NULL || space->perms != NULL)) {
        return MESHSYNC_OK;
    }
    meshsync_status status = msy_writeset_flush_leaves(&replica->set);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (space->hidden || space->perms_unsure || space->perms_forked) {
        space->recent.count = 0;
    }
    const struct msy_perms *latest = msy_track_latest_perms(space);
    struct msy_perms *reused = space->perms_next != NULL ? space->perms_next : space->perms_spare;
    space->perms_spare = NULL;
    if (reused != NULL &&
        msy_perms_advance(reused, replica->txn, space->number, replica->verified, &space->recent)) {
        msy_perms_share_saved(reused, latest);
        space->perms_next = reused;
    } else {
        status = msy_perms_new(replica->alloc, replica->txn, space->number, replica->verified,
                               latest, &space->perms_next);
        msy_perms_free(reused);
    }
    space->perms_stale = space->perms_stale && status != MESHSYNC_OK;
    return status;
}

static bool update_is_revoked(struct msy_perms *perms, const uint8_t device[32])
{
    struct msy_access access;
    msy_perms_why(perms, device, &access);
    return access.why == MSY_ACCESS_REMOVED;
}

/* Returns the rights of a member that has joined more than once, and 0 for any other device. */
static uint32_t update_rejoined_rights(struct msy_perms *perms, const uint8_t device[32])
{
    struct msy_access access = {.actions = 0};
    if (perms != NULL && msy_guests_joins(perms, device).count > 1) {
        msy_perms_why(perms, device, &access);
    }
    return access.actions;
}

/* Reports a limited role after this device has joined again, since its tickets may differ. */
static meshsync_status update_report_role(struct msy_access_scan *scan)
{
    const uint8_t *self = msy_identity_public(scan->replica->identity);
    const uint32_t rights = update_rejoined_rights(scan->after, self);
    if (rights == 0 || rights == MSY_ACTIONS_ALL ||
        (scan->before != NULL ? update_rejoined_rights(scan->before, self) != 0
                              : !scan->space->row.joining && !scan->space->admitted)) {
        return MESHSYNC_OK;
    }
    struct msy_replica_effect *effect = msy_replica_effect(scan->replica, MSY_REPLICA_ALARM);
    if (effect == NULL) {
        return MESHSYNC_E_NO_MEMORY;
    }
    effect->space = scan->space->number;
    (void)msy_fail(&effect->error, MESHSYNC_E_STATE,
                   "this device has joined \"%s\" again, with the role %s", scan->space->row.name,
                   (rights & MSY_ACTION_WRITE) != 0 ? "writer" : "reader");
    effect->error.status = MESHSYNC_OK;
    return MESHSYNC_OK;
}

/* Finds the changes that have gained or lost authorization. */
static meshsync_status update_scan_all(struct msy_access_scan *scan, bool renewed)
{
    struct msy_replica *replica = scan->replica;
    const uint8_t *self = msy_identity_public(replica->identity);
    struct msy_perms *before = scan->before;
    const bool member = msy_perms_now(scan->after, self).member;
    const bool was_member = before != NULL && msy_perms_now(before, self).member;
    meshsync_status status = MESHSYNC_OK;
    const bool revoked = scan->space->row.joining && update_is_revoked(scan->after, self);
    scan->joining = scan->space->row.joining && !member && !revoked;
    if (scan->joining) {
        status = msy_guests_find(scan->after, replica->txn, scan->space->number,
                                 MSY_GUESTS_EXPECTED, self);
    }
    if (status == MESHSYNC_OK && renewed && !scan->old_done) {
        /* If this device has just been admitted or revoked, recheck all changes, because some were
         * authorized only provisionally. The recheck may find stubs of changes that were excluded
         * long ago. Such stubs do not mean that data was lost. */
        const bool all =
            revoked ? before == NULL || !update_is_revoked(before, self)
                    : member && !was_member && (scan->space->row.joining || scan->space->admitted);
        scan->before = all ? NULL : before;
        status = msy_access_scan_old(scan);
        scan->before = before;
        status = status == MESHSYNC_OK ? update_report_role(scan) : status;
        scan->old_done = status == MESHSYNC_OK;
        scan->lost = scan->lost && !all;
        scan->space->admitted = scan->space->admitted && status == MESHSYNC_E_BUSY;
    }
    if (status == MESHSYNC_OK) {
        status = msy_access_scan_new(scan);
    }
    /* If this device has just become a member, skip the alarm about withdrawn and expired tickets.
     * The device sees all other members for the first time, and most of their tickets have expired
     * by now. */
    return status == MESHSYNC_OK && renewed && was_member ? update_alarm_late(scan) : status;
}

meshsync_status msy_authz_scan(struct msy_access_scan *scan)
{
    struct msy_replica *replica = scan->replica;
    struct msy_space_state *space = scan->space;
    meshsync_status status = update_snapshot(replica, space);
    if (status == MESHSYNC_E_STORE_CORRUPT) {
        /* Leave the excluded changes as they are until the damaged record is repaired. Everything
         * is re-evaluated after the repair. */
        space->perms_unsure = true;
        space->perms_stale = false;
        space->unevaluated_count = 0;
        msy_replica_log(
            replica, MSY_LOG_WARN, space->number,
            "an access record of space %u is damaged: permissions are not updated until "
            "it is repaired",
            space->number);
        return update_put_row(replica, space, 0);
    }
    const bool renewed = space->perms_next != NULL;
    scan->before = space->perms_unsure ? NULL : space->perms;
    scan->after = renewed ? space->perms_next : space->perms;
    return status == MESHSYNC_OK ? update_scan_all(scan, renewed) : status;
}

meshsync_status msy_authz_finish(struct msy_access_scan *scan)
{
    struct msy_replica *replica = scan->replica;
    struct msy_space_state *space = scan->space;
    const bool renewed = space->perms_next != NULL;
    if (scan->after == NULL) { /* An access record is damaged. */
        return MESHSYNC_OK;
    }
    meshsync_status status = update_exclude(scan);
    if (status == MESHSYNC_OK) {
        status = update_alarm_lost(scan);
    }
    if (status == MESHSYNC_OK) {
        status = update_alarm_revoked(scan);
    }
    if (status == MESHSYNC_OK) {
        status = update_alarm_overuse(scan);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    space->unevaluated_count = 0;
    space->perms_forked = false;
    if (renewed) {
        space->perms_spare = space->perms;
        space->perms = space->perms_next;
        space->perms_next = NULL;
        space->perms_generation += 1;
        space->stable_lsn = 0; /* Force a recomputation, because the new snapshot may have
                                  reinstated a device. */
    }
    if (!renewed && !scan->unreadable) {
        return MESHSYNC_OK;
    }
    space->perms_unsure = scan->unreadable || (space->perms_unsure && !renewed);
    return update_put_row(replica, space, space->perms_unsure ? 0 : replica->lsn_last);
}

static meshsync_status update_space(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_access_scan scan;
    msy_access_scan_init(&scan, replica, space);
    meshsync_status status = msy_authz_scan(&scan);
    status = status == MESHSYNC_OK ? msy_authz_finish(&scan) : status;
    msy_access_scan_fini(&scan);
    return status;
}

meshsync_status msy_authz_update(struct msy_replica *replica, struct msy_space_state *space)
{
    space->perms_stale = space->perms_stale || (space->perms_unsure && replica->repaired);
    const bool due =
        space->perms_stale || space->perms_next != NULL || space->unevaluated_count > 0;
    return space->row.version >= 2 && !space->erased && due ? update_space(replica, space)
                                                            : MESHSYNC_OK;
}

meshsync_status msy_authz_end(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = msy_active_from(replica, 0);
         i < replica->spaces_count && status == MESHSYNC_OK; i = msy_active_from(replica, i + 1)) {
        struct msy_space_state *space = &replica->spaces[i];
        status = msy_authz_update(replica, space);
        if (status == MESHSYNC_OK && space->perms != NULL && !space->perms_unsure &&
            !space->erased) {
            status =
                msy_perms_save(space->perms, replica->txn, space->number, &replica->note_written);
        }
    }
    return status;
}

/* ---- A new snapshot ---- */

/* Queues the excluded change at `lsn` if it is sealed, and notes its device. */
static meshsync_status update_note_sealed(struct msy_access_scan *scan, uint64_t lsn)
{
    struct msy_replica *replica = scan->replica;
    struct msy_tip tip;
    uint8_t device[32];
    bool sealed = false;
    meshsync_status status = msy_access_scan_is_sealed(scan, lsn, &tip, &sealed);
    if (status == MESHSYNC_OK && sealed) {
        status = msy_replica_device(replica, scan->space->number, &tip.actor, device);
    }
    if (status != MESHSYNC_OK || !sealed) {
        return status;
    }
    status = msy_access_scan_add_device(scan, device);
    return status == MESHSYNC_OK ? msy_access_scan_mark(scan, lsn, true) : status;
}

meshsync_status msy_authz_seal(struct msy_replica *replica, struct msy_space_state *space)
{
    struct msy_access_scan scan;
    msy_access_scan_init(&scan, replica, space);
    uint8_t first[MSY_EXCLUDED_KEY_BYTES];
    struct msy_store_each row = {.txn = replica->txn, .table = MSY_TABLE_NAMES};
    row.prefix = msy_bytes(msy_key_excluded(first, space->number, 0).data, sizeof first - 8);
    while (msy_store_each(&row)) {
        row.status = row.key.len == sizeof first
                         ? update_note_sealed(&scan, msy_get_be64(row.key.data + row.prefix.len))
                         : MESHSYNC_E_STORE_CORRUPT;
    }
    meshsync_status status = row.status == MESHSYNC_OK ? update_exclude(&scan) : row.status;
    for (uint32_t i = 0; i < scan.devices_count && status == MESHSYNC_OK; i++) {
        status = msy_access_scan_alarm_overtaken(&scan, scan.devices[i]);
    }
    msy_access_scan_fini(&scan);
    return status;
}

/* ---- During a batch ---- */

static meshsync_status update_open(struct msy_replica *replica, struct msy_space_state *space)
{
    uint8_t key[5];
    meshsync_bytes value;
    meshsync_status status =
        msy_store_get(replica->txn, MSY_TABLE_SPACES,
                      msy_key_space(key, space->number, MSY_SPACE_ROW_ACCESS), &value);
    if (status != MESHSYNC_OK && status != MESHSYNC_E_NOT_FOUND) {
        return status;
    }
    space->perms_unsure = status != MESHSYNC_OK || value.len != 8 || msy_get_be64(value.data) == 0;
    if (!space->perms_unsure) {
        msy_access_recent_load(&space->recent, replica->txn, space->number);
        status = msy_perms_new(replica->alloc, replica->txn, space->number, replica->verified, NULL,
                               &space->perms);
        space->perms_unsure = status == MESHSYNC_E_STORE_CORRUPT;
    }
    space->perms_stale = space->perms_unsure;
    space->perms_generation += 1;
    return space->perms_unsure ? MESHSYNC_OK : status;
}

meshsync_status msy_authz_begin(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = msy_active_from(replica, 0);
         i < replica->spaces_count && status == MESHSYNC_OK; i = msy_active_from(replica, i + 1)) {
        struct msy_space_state *space = &replica->spaces[i];
        if (space->row.version >= 2 && !space->erased && space->perms == NULL &&
            !space->perms_stale && !space->perms_unsure) {
            status = update_open(replica, space);
        }
    }
    return status;
}

meshsync_status msy_authz_refresh(struct msy_replica *replica, struct msy_space_state *space)
{
    const meshsync_status status = update_snapshot(replica, space);
    return status == MESHSYNC_OK ? msy_writeset_flush_leaves(&replica->set) : status;
}

meshsync_status msy_authz_now(struct msy_replica *replica, struct msy_space_state *space,
                              const uint8_t device[32], struct msy_access *access)
{
    meshsync_status status = update_snapshot(replica, space);
    struct msy_perms *perms = msy_track_latest_perms(space);
    if (status == MESHSYNC_OK) {
        const struct msy_rules_answer now = msy_perms_now(perms, device);
        *access =
            (struct msy_access){.member = now.member, .actions = now.actions, .level = now.level};
        if (now.member && (now.actions & msy_guests_limit(perms, device)) == MSY_ACTIONS_ALL) {
            return MESHSYNC_OK; /* The lookup below only explains missing rights, so skip it. */
        }
    }
    return status == MESHSYNC_OK ? msy_access_may_by(replica->txn, space->number, device,
                                                     replica->verified, perms, access)
                                 : status;
}

void msy_authz_fini(struct msy_replica *replica, struct msy_space_state *space)
{
    msy_perms_free(space->perms);
    msy_perms_free(space->perms_next);
    msy_perms_free(space->perms_spare);
    msy_free(replica->alloc, space->unevaluated,
             space->unevaluated_cap * sizeof *space->unevaluated);
    space->perms = NULL;
    space->perms_next = NULL;
    space->perms_spare = NULL;
    space->recent.count = 0;
    space->unevaluated = NULL;
    space->unevaluated_count = 0;
    space->unevaluated_cap = 0;
}

meshsync_status msy_authz_drop(struct msy_replica *replica, struct msy_space_state *space)
{
    uint8_t key[5];
    msy_authz_fini(replica, space);
    space->perms_stale = false;
    space->perms_unsure = false;
    meshsync_status status = msy_store_del(replica->txn, MSY_TABLE_SPACES,
                                           msy_key_space(key, space->number, MSY_SPACE_ROW_ACCESS));
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}
