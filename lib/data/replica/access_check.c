/* SPDX-License-Identifier: Apache-2.0 */
/* Checks each intent (requested write) of a local commit against this device's permissions, and
 * builds the error message if the intent is refused. */
#include "replica/access_check.h"

#include "base/error.h"
#include "replica/access_required_rights.h"
#include "replica/access_track.h"
#include "replica/access_update.h"
#include "replica/common.h"
#include "replica/refusal_note.h"
#include "state/state.h"

/* Checks whether a peer has reported that this device is refused (access/refusal_reasons.h). If the
 * report contains a revocation with a verified signature, writes are blocked, even if the
 * revocation's dependencies are missing. An unsigned report never blocks a write. */
static meshsync_status check_refusal_note(struct msy_commit *at)
{
    struct msy_refusal_note note;
    meshsync_refusal now = {.size = sizeof now};
    meshsync_status status = msy_refusal_read(at->replica->txn, at->space->number, &note);
    at->unadmitted = at->space->row.joining || note.reason != MESHSYNC_REFUSAL_NONE;
    if (status != MESHSYNC_OK || note.seq == 0) {
        return status;
    }
    status = msy_refusal_now(at->replica, at->space, &now);
    if (now.reason == MESHSYNC_REFUSAL_REMOVED) {
        at->rights =
            (struct msy_access){.why = MSY_ACCESS_REMOVED, .level = MSY_RULES_LEVEL_OTHERS};
        return status;
    }
    note.reason = MESHSYNC_REFUSAL_NONE; /* Clear the obsolete refusal, so that later commits skip
                                            this check. */
    return status == MESHSYNC_OK ? msy_refusal_write(at->replica->txn, at->space->number, &note)
                                 : status;
}

meshsync_status msy_permit_begin(struct msy_commit *at)
{
    const uint8_t *device = msy_identity_public(at->replica->identity);
    const struct msy_access unrestricted = {.member = true, .actions = MSY_ACTIONS_ALL, .level = 0};
    const bool joining = at->space->row.joining;
    meshsync_status status = MESHSYNC_OK;
    at->rights = unrestricted;
    if (at->space->row.version >= 2 && (!joining || at->space->changes > 0)) {
        status = msy_authz_now(at->replica, at->space, device, &at->rights);
    }
    /* A device may write while it is joining or while the control records are damaged. Whether
     * these changes are authorized is decided later. */
    if (status == MESHSYNC_E_STORE_CORRUPT ||
        (status == MESHSYNC_OK && joining && at->rights.why != MSY_ACCESS_REMOVED)) {
        struct msy_perms *perms = msy_track_latest_perms(at->space);
        at->rights = unrestricted;
        if (perms != NULL) {
            at->rights.actions = msy_guests_limit(perms, device);
            at->rights.level = at->rights.actions == MSY_ACTIONS_ALL ? 0 : MSY_RULES_LEVEL_OTHERS;
        }
        status = MESHSYNC_OK;
    }
    return status == MESHSYNC_OK ? check_refusal_note(at) : status;
}

/* ---- Messages ---- */

/* Formats " by NAME on DAY" for the change at `lsn`, or an empty string if the author is
 * unknown. */
static void check_format_author(const struct msy_commit *at, uint64_t lsn,
                                char text[MSY_REFUSAL_BY_BYTES])
{
    struct msy_store_txn *txn = at->replica->txn;
    uint8_t device[32];
    uint64_t at_ms = 0;
    text[0] = 0;
    if (lsn != 0 && msy_access_author(txn, at->space->number, lsn, device, &at_ms) == MESHSYNC_OK) {
        msy_refusal_by(txn, at->space->number, device, at_ms, text);
    }
}

static meshsync_status check_not_member(const struct msy_commit *at, meshsync_error *error)
{
    meshsync_refusal now = {.size = sizeof now};
    meshsync_status status = msy_refusal_now(at->replica, at->space, &now);
    return status != MESHSYNC_OK
               ? status
               : msy_fail(error, MESHSYNC_E_REFUSED, "%s",
                          now.message[0] != 0 ? now.message : "this device is not a member");
}

/* Logs that this device is not admitted. Each reason is logged once, so that frequent writes do not
 * flood the log. */
static meshsync_status check_warn(const struct msy_commit *at)
{
    meshsync_refusal now = {.size = sizeof now};
    meshsync_status status = msy_refusal_now(at->replica, at->space, &now);
    at->space->warned = true;
    if (now.reason != MESHSYNC_REFUSAL_NONE) {
        msy_replica_log(at->replica, MSY_LOG_WARN, at->space->number, "written locally only: %s",
                        now.message);
    }
    return status;
}

static meshsync_status check_refuse(const struct msy_commit *at, const struct msy_intent *intent,
                                    const char *verb, meshsync_error *error)
{
    char by[MSY_REFUSAL_BY_BYTES];
    if (!at->rights.member) {
        return check_not_member(at, error);
    }
    check_format_author(at, at->rights.decision_lsn, by);
    if (intent->collection.len == 0) {
        return msy_fail(error, MESHSYNC_E_REFUSED,
                        "you may not %s in \"%s\"%s%s; ask an administrator", verb,
                        at->space->row.name, by[0] != 0 ? ": decided" : "", by);
    }
    return msy_fail(error, MESHSYNC_E_REFUSED,
                    "you may not %s \"%.*s\" in \"%s\"%s%s; ask an administrator", verb,
                    (int)intent->collection.len, (const char *)intent->collection.data,
                    at->space->row.name, by[0] != 0 ? ": decided" : "", by);
}

/* ---- Permissions required by an intent ---- */

/* Returns true if the intent invites another device of the same user, which any member may do. */
static bool check_own_invite(const struct msy_intent *intent)
{
    struct msy_decision_invite invite;
    meshsync_bytes array;
    return msy_control_array(intent->payload, &array) && msy_decision_read_invite(array, &invite) &&
           invite.own;
}

/* Checks a write to a schema, tag, policy, erasure or device name record. */
static meshsync_status check_record(const struct msy_commit *at, const struct msy_intent *intent,
                                    bool removes, meshsync_error *error)
{
    const struct msy_rules_answer own = {
        .member = at->rights.member, .actions = at->rights.actions, .level = at->rights.level};
    const uint32_t needs = msy_powers_needed(intent->collection, intent->path, removes);
    if ((msy_powers_granted(msy_track_latest_perms(at->space), own) & needs) == needs) {
        return MESHSYNC_OK;
    }
    if (needs == MSY_ACTION_READ) {
        return check_not_member(at, error);
    }
    if (needs == MSY_POWER_POLICY && own.member) {
        const struct msy_perms *perms = msy_track_latest_perms(at->space);
        const bool lenient = perms != NULL && msy_perms_lenient(perms);
        return msy_fail(error, MESHSYNC_E_REFUSED, "only an administrator of \"%s\"%s may %s",
                        at->space->row.name, lenient ? ", or a member with all rights," : "",
                        msy_control_is(intent->path, "erased")
                            ? "erase values"
                            : "change the policy of a collection");
    }
    return check_refuse(at, intent, needs == MSY_ACTION_TAG ? "change tags" : "change collections",
                        error);
}

static meshsync_status check_upgrade(const struct msy_commit *at, meshsync_error *error)
{
    const struct msy_space_row_descriptor *row = &at->space->row;
    char founder[MSY_DEVICE_LABEL_BYTES];
    return memcmp(row->founder, msy_identity_public(at->replica->identity), 32) == 0
               ? MESHSYNC_OK
               : msy_fail(
                     error, MESHSYNC_E_REFUSED,
                     "only %s can upgrade \"%s\": it founded the space, and becomes its "
                     "administrator",
                     msy_device_label(at->replica->txn, at->space->number, row->founder, founder),
                     row->name);
}

/* The node of a key is temporary, so it writes none of the records that a member keeps up. */
static bool check_key_may(uint32_t actions, const struct msy_intent *intent)
{
    return (actions & MSY_ACTION_WRITE) != 0 &&
           (intent->collection.len > 0 || msy_control_is(intent->path, "schema") ||
            msy_control_is(intent->path, "merge") ||
            (msy_control_is(intent->path, "tag") && intent->type != MSY_INTENT_DELETE));
}

meshsync_status msy_permit_check(const struct msy_commit *at, const struct msy_intent *intent,
                                 meshsync_error *error)
{
    const uint32_t actions = at->rights.member ? at->rights.actions : 0;
    const bool control = intent->collection.len == 0;
    if (at->rights.read_key && !check_key_may(actions, intent)) {
        return msy_fail(error, MESHSYNC_E_REFUSED, "%s",
                        !at->rights.member ? "the key was revoked; ask for a new one"
                        : (actions & MSY_ACTION_WRITE) != 0
                            ? "a write key can only push"
                            : "a read key cannot write; ask for a ticket");
    }
    if (!control && actions == MSY_ACTIONS_ALL) {
        return at->unadmitted && !at->space->warned ? check_warn(at) : MESHSYNC_OK;
    }
    if (control &&
        (msy_control_is(intent->path, "member") || msy_control_is(intent->path, "ahead"))) {
        return MESHSYNC_OK; /* These two kinds of control record require no permission. */
    }
    if (control && msy_control_is(intent->path, "invite")) {
        return at->rights.member && ((actions & MSY_ACTION_INVITE) != 0 || check_own_invite(intent))
                   ? MESHSYNC_OK
                   : check_refuse(at, intent, "invite others", error);
    }
    if (control && msy_control_is(intent->path, "upgrade")) {
        return check_upgrade(at, error);
    }
    if (control &&
        (msy_control_is(intent->path, "access") || msy_control_is(intent->path, "merge"))) {
        return at->rights.member ? MESHSYNC_OK : check_not_member(at, error);
    }
    struct msy_exact exact;
    bool removes = intent->type == MSY_INTENT_DELETE || intent->type == MSY_INTENT_SET_REMOVE ||
                   intent->type == MSY_INTENT_CLEAR ||
                   (intent->type == MSY_INTENT_EXACT && msy_exact_read(intent->context, &exact) &&
                    (exact.kind == MSY_OP_ERASE || exact.kind == MSY_OP_RESET));
    if (control) {
        return check_record(at, intent, removes, error);
    }
    if (!removes && (actions & MSY_ACTION_WRITE) == 0) {
        return check_refuse(at, intent, "write", error);
    }
    /* A write to a map counts as a delete too, because it may supersede values at ancestor and
     * descendant paths. */
    removes = removes || at->collection->type == MESHSYNC_MAP;
    return !removes || (actions & MSY_ACTION_DELETE) != 0
               ? MESHSYNC_OK
               : check_refuse(at, intent, "delete from", error);
}
