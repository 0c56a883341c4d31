/* SPDX-License-Identifier: Apache-2.0 */
/* Admits the devices that joined with a limited-use ticket, and revokes the devices that joined
 * with a withdrawn ticket. In this file, a device that joined with a ticket is called a guest. */
#include "replica/access_admit.h"

#include "access/replaced_ticket.h"
#include "access/suspended_ticket.h"
#include "base/error.h"
#include "replica/access_track.h"
#include "replica/access_update.h"
#include "replica/commit.h"
#include "replica/common.h"
#include "state/state.h"

enum {
    ADMIT_HEAD_START_MS = 2000,    /* Time during which only the ticket's issuer admits a joining
                                      device. */
    ADMIT_SLOT_MS = 500,           /* Length of the time slot in which one other member may admit
                                      the device. */
    ADMIT_SLOTS = 16,              /* Number of slots. The ids of the member and the joining device
                                      select a slot. */
    ADMIT_RECORD_BYTES_MAX = 1024, /* Large enough for an access decision with an empty cutoff. */
    ADMIT_REVOKED_MAX = 1024,      /* Maximum revocations per change; the next batch does the
                                      rest. */
    ADMIT_LINKS_MAX = 16           /* Maximum number of same-user invitations to follow. */
};

/* ---- Devices of the same user ---- */

/* Replaces `device` with the first device of the same user. Each further device of a user joins
 * with a same-user invitation, so this function follows those invitations backward. */
static meshsync_status admit_owner(struct msy_replica *replica, uint32_t space, uint8_t device[32])
{
    struct msy_query query;
    struct msy_query_invite invite;
    meshsync_status status = MESHSYNC_OK;
    const struct msy_key_source keys = {replica->txn, space,
                                        msy_track_latest_perms(msy_replica_space(replica, space))};
    struct msy_key_chain chain;
    msy_query_init(&query, replica->alloc);
    for (uint32_t i = 0; i < ADMIT_LINKS_MAX && status == MESHSYNC_OK; i++) {
        status = msy_keys_inherited(&keys, device, &chain);
        memcpy(device, chain.keys[chain.count - 1], sizeof chain.keys[0]);
        status =
            status == MESHSYNC_OK ? msy_query_read(&query, replica->txn, space, device) : status;
        if (status != MESHSYNC_OK || !query.own || !query.has_invite) {
            break;
        }
        status = msy_query_invite(replica->txn, space, query.invite, &invite);
        if (status != MESHSYNC_OK || !invite.own) {
            break;
        }
        memcpy(device, invite.author, sizeof invite.author);
    }
    msy_query_fini(&query);
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

static meshsync_status admit_same_owner(struct msy_replica *replica, uint32_t space,
                                        const uint8_t one[32], const uint8_t other[32], bool *same)
{
    uint8_t first[32];
    uint8_t second[32];
    memcpy(first, one, sizeof first);
    memcpy(second, other, sizeof second);
    meshsync_status status = admit_owner(replica, space, first);
    if (status == MESHSYNC_OK) {
        status = admit_owner(replica, space, second);
    }
    *same = memcmp(first, second, sizeof first) == 0;
    return status;
}

/* ---- Eligibility ---- */

/* A device that awaits admission. */
struct admit_guest {
    const uint8_t *device;
    uint8_t key[32]; /* Key of the invitation that the guest used. */
    struct msy_query_invite invite;
    uint32_t actions; /* Actions to grant to the guest. */
    bool rejoined;    /* True if the record for a closed ticket already makes it a member. */
    bool issued;      /* True if this device issued the ticket, under any of its keys. */
    bool narrows;     /* True if a decision of this node replaces that ticket's role. */
    bool counts;      /* True if admitting it takes one of the ticket's uses. */
    bool may;         /* True if this node may admit the joining device, now or later. */
};

static meshsync_status admit_suspended(struct msy_replica *replica, uint32_t space,
                                       const uint8_t key[32], bool *suspended)
{
    struct msy_perms_cache perms;
    msy_perms_cache_init(&perms, replica->alloc, replica->verified);
    const meshsync_status status =
        msy_ticket_suspended(&perms, replica->txn, space, key, suspended);
    msy_perms_cache_fini(&perms);
    return status;
}

static meshsync_status admit_evaluate(struct msy_replica *replica, struct msy_space_state *space,
                                      uint32_t held, struct admit_guest *guest)
{
    const uint8_t *self = msy_identity_public(replica->identity);
    const struct msy_query_invite *invite = &guest->invite;
    struct msy_access issuer = {0};
    struct msy_access own = {0};
    bool open = false;
    bool same = true;
    meshsync_status status = msy_authz_now(replica, space, invite->author, &issuer);
    if (status == MESHSYNC_OK) {
        status = msy_authz_now(replica, space, self, &own);
    }
    if (status == MESHSYNC_OK) {
        const struct msy_perms *perms = msy_track_latest_perms(space);
        open = msy_guests_authorized(perms, guest->key) &&
               (!guest->counts || (msy_perms_used(perms, guest->key) < invite->uses &&
                                   !msy_guests_withdrawn(perms, guest->key)));
    }
    if (status == MESHSYNC_OK && open && guest->counts) {
        bool suspended = false;
        status = admit_suspended(replica, space->number, guest->key, &suspended);
        open = !suspended;
    }
    if (status == MESHSYNC_OK && guest->rejoined) {
        /* The holder of a withdrawn ticket must not renew its access with a ticket of its own. */
        struct msy_perms *perms = msy_track_latest_perms(space);
        status = msy_guests_find(perms, replica->txn, space->number, MSY_GUESTS_LATE, NULL);
        open = open && !msy_guests_has(perms, MSY_GUESTS_LATE, invite->author) &&
               memcmp(invite->author, guest->device, sizeof invite->author) != 0;
    }
    if (status == MESHSYNC_OK && invite->own) {
        status = admit_same_owner(replica, space->number, self, invite->author, &same);
    }
    guest->issued = memcmp(self, invite->author, sizeof invite->author) == 0;
    if (status == MESHSYNC_OK && open && !guest->issued) {
        const struct msy_key_source keys = {replica->txn, space->number,
                                            msy_track_latest_perms(space)};
        uint8_t current[32];
        memcpy(current, invite->author, sizeof current);
        status = msy_keys_current(&keys, current);
        guest->issued = memcmp(self, current, sizeof current) == 0;
    }
    const bool own_may = own.member && (invite->own || (own.actions & MSY_ACTION_INVITE) != 0);
    /* Only an administrator's decision takes away what the closed ticket gave. */
    guest->narrows = guest->rejoined && own.level < MSY_RULES_LEVELS;
    guest->may = open && own_may && same &&
                 (guest->counts || (guest->narrows && (held & ~invite->actions) != 0));
    guest->actions = invite->actions & issuer.actions & own.actions;
    return status;
}

/* Checks whether `device` is waiting for admission, and whether this device may admit it. If so,
 * sets guest->may and fills in the rest of *guest. */
static meshsync_status admit_check(struct msy_replica *replica, struct msy_space_state *space,
                                   const uint8_t device[32], struct admit_guest *guest)
{
    struct msy_query query;
    struct msy_access access;
    *guest = (struct admit_guest){.device = device};
    meshsync_status status = msy_authz_now(replica, space, device, &access);
    /* A refused device's first member record arrives with its second, and predates the refusal. */
    if (status == MESHSYNC_OK && access.member &&
        msy_guests_replaced_ticket(msy_track_latest_perms(space), device, replica->now_ms)) {
        msy_perms_why(msy_track_latest_perms(space), device, &access);
        access.actions = msy_perms_now(msy_track_latest_perms(space), device).actions;
        guest->rejoined = access.why == MSY_ACCESS_INVITED || access.why == MSY_ACCESS_ADMITTED;
    }
    if (status != MESHSYNC_OK || (access.member && !guest->rejoined) ||
        access.why == MSY_ACCESS_REMOVED) {
        return status;
    }
    msy_query_init(&query, replica->alloc);
    status = msy_query_read(&query, replica->txn, space->number, device);
    const bool decided = query.decisions_count != 0;
    const bool waits = status == MESHSYNC_OK && (!decided || guest->rejoined) && query.has_invite;
    memcpy(guest->key, query.invite, sizeof guest->key);
    msy_query_fini(&query);
    if (!waits) {
        return status;
    }
    status = msy_query_invite(replica->txn, space->number, guest->key, &guest->invite);
    guest->counts = !decided && guest->invite.uses != 0;
    if (status == MESHSYNC_E_NOT_FOUND || (guest->counts && guest->invite.expires_ms != 0 &&
                                           replica->now_ms > guest->invite.expires_ms)) {
        return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
    }
    return status == MESHSYNC_OK
               ? admit_evaluate(replica, space, guest->rejoined ? access.actions : 0, guest)
               : status;
}

/* ---- Admission ---- */

static meshsync_status admit_grant(struct msy_replica *replica, struct msy_space_state *space,
                                   const struct admit_guest *guest)
{
    struct msy_decision decision = {.own = guest->invite.own,
                                    .has_invite = true,
                                    .actions = guest->actions,
                                    .level = MSY_RULES_LEVEL_OTHERS};
    struct msy_buf array;
    memcpy(decision.invite, guest->key, sizeof decision.invite);
    msy_buf_init(&array, replica->alloc, ADMIT_RECORD_BYTES_MAX);
    meshsync_status status = msy_decision_write(&decision, &array);
    if (status == MESHSYNC_OK) {
        const struct msy_own_record record = {"access", guest->device, msy_buf_bytes(&array), true};
        status = msy_commit_record(replica, space, &record);
    }
    msy_buf_fini(&array);
    return status;
}

/* True if this node may have treated the device as a member before this batch. */
static bool admit_knew(const struct msy_space_state *space, const uint8_t device[32])
{
    return space->perms == NULL || space->perms_unsure ||
           msy_perms_now(space->perms, device).member;
}

/* Gives a rejoined device the role of its new ticket. If its old ticket was refused, the role also
 * applies to its earlier changes, unless this node may have acknowledged them in a checkpoint. */
static meshsync_status admit_narrow(struct msy_replica *replica, struct msy_space_state *space,
                                    const struct admit_guest *guest)
{
    const struct msy_decision role = {.actions = guest->actions, .level = MSY_RULES_LEVEL_OTHERS};
    struct msy_query query;
    struct msy_request request;
    struct msy_tip tip;
    msy_query_init(&query, replica->alloc);
    msy_request_init(&request, replica->alloc);
    meshsync_status status = msy_query_read(&query, replica->txn, space->number, guest->device);
    if (status == MESHSYNC_OK &&
        (admit_knew(space, guest->device) ||
         !msy_guests_joins(msy_track_latest_perms(space), guest->device).refused)) {
        status = msy_query_cutoff(&query, replica->txn, space->number,
                                  msy_track_latest_perms(space), guest->device);
    }
    query.own = guest->invite.own;
    status = status == MESHSYNC_OK ? msy_query_put(&query, guest->device, role, &request) : status;
    status = status == MESHSYNC_OK ? msy_commit_own(replica, space, &request, &tip) : status;
    msy_request_fini(&request);
    msy_query_fini(&query);
    return status;
}

/* ---- Waiting guests ---- */

static struct msy_guest *admit_find(struct msy_replica *replica, uint32_t space,
                                    const uint8_t device[32])
{
    for (uint32_t i = 0; i < replica->guests_count; i++) {
        struct msy_guest *guest = &replica->guests[i];
        if (guest->space == space && memcmp(guest->device, device, sizeof guest->device) == 0) {
            return guest;
        }
    }
    return NULL;
}

/* Returns the time at which this node will admit the joining device, unless another member admits
 * it first. */
static uint64_t admit_due_ms(const struct msy_replica *replica, const struct admit_guest *guest)
{
    const uint8_t *self = msy_identity_public(replica->identity);
    const uint64_t turn = (msy_get_be64(self) ^ msy_get_be64(guest->device)) % ADMIT_SLOTS;
    return guest->rejoined || guest->issued
               ? replica->now_ms
               : replica->now_ms + ADMIT_HEAD_START_MS + turn * ADMIT_SLOT_MS;
}

/* Lists the devices that await admission. Call after the control records have changed. If the list
 * fills up, the remaining devices are listed after the first ones have been admitted. */
static meshsync_status admit_collect(struct msy_replica *replica, struct msy_space_state *space)
{
    const uint8_t *device = NULL;
    uint32_t at = 0;
    meshsync_status status = msy_authz_refresh(replica, space);
    while (status == MESHSYNC_OK && replica->guests_count < MSY_GUESTS_MAX &&
           (device = msy_perms_next_applicant(msy_track_latest_perms(space), &at)) != NULL) {
        struct admit_guest guest;
        if (admit_find(replica, space->number, device) == NULL) {
            status = admit_check(replica, space, device, &guest);
            if (status == MESHSYNC_OK && guest.may) {
                struct msy_guest *kept = &replica->guests[replica->guests_count++];
                *kept = (struct msy_guest){.space = space->number,
                                           .due_ms = admit_due_ms(replica, &guest)};
                memcpy(kept->device, device, sizeof kept->device);
            }
        }
    }
    return status;
}

/* ---- Guests that used a withdrawn ticket ---- */

/* Adds to `request` a record that revokes `device`, which joined with a withdrawn ticket. Also
 * raises an alarm. */
static meshsync_status admit_revoke(struct msy_replica *replica, struct msy_space_state *space,
                                    const uint8_t device[32], struct msy_request *request)
{
    const struct msy_decision out = {.revokes = true, .level = MSY_RULES_LEVEL_OTHERS};
    struct msy_query query;
    msy_query_init(&query, replica->alloc);
    meshsync_status status = msy_query_read(&query, replica->txn, space->number, device);
    /* If the device first appeared in this batch, the revocation excludes all of its changes. If
     * this node already treated the device as a member, the device's existing changes stay
     * authorized. This node may have acknowledged those changes in a checkpoint. */
    if (status == MESHSYNC_OK && admit_knew(space, device)) {
        status = msy_query_cutoff(&query, replica->txn, space->number,
                                  msy_track_latest_perms(space), device);
    }
    if (status == MESHSYNC_OK) {
        status = msy_query_put(&query, device, out, request);
    }
    msy_query_fini(&query);
    return status == MESHSYNC_OK
               ? msy_authz_alarm_guest(replica, space, device,
                                       "through a withdrawn ticket and was revoked: grant it a "
                                       "role if it should be a member")
               : status;
}

/* If this device is an administrator, revokes every device that joined with a ticket that this
 * administrator had already withdrawn. */
static meshsync_status admit_revoke_late(struct msy_replica *replica, struct msy_space_state *space)
{
    const uint8_t *self = msy_identity_public(replica->identity);
    const uint8_t *device = NULL;
    struct msy_access own;
    struct msy_request request;
    struct msy_tip tip;
    meshsync_status status = msy_authz_now(replica, space, self, &own);
    if (status != MESHSYNC_OK || !own.member || own.level >= MSY_RULES_LEVELS) {
        return status;
    }
    struct msy_perms *perms = msy_track_latest_perms(space);
    msy_request_init(&request, replica->alloc);
    status = msy_guests_find(perms, replica->txn, space->number, MSY_GUESTS_LATE_OWN, self);
    while (status == MESHSYNC_OK && request.intents_count < ADMIT_REVOKED_MAX &&
           (device = msy_guests_next(perms, MSY_GUESTS_LATE_OWN, device)) != NULL) {
        struct admit_guest guest;
        status = admit_check(replica, space, device, &guest);
        if (status == MESHSYNC_OK && !(guest.rejoined && guest.may)) {
            status = admit_revoke(replica, space, device, &request);
        }
    }
    if (status == MESHSYNC_OK && request.intents_count > 0) {
        status = msy_commit_own(replica, space, &request, &tip);
    }
    msy_request_fini(&request);
    return status;
}

/* ---- End of a batch ---- */

static bool admit_enabled(const struct msy_space_state *space)
{
    return space != NULL && space->row.version >= 2 && !space->erased && !space->row.left &&
           !space->row.joining && space->row.label[0] == 0;
}

/* Processes each waiting device whose delay has elapsed: removes the device from the list, and
 * admits it if it is still eligible. */
static meshsync_status admit_due(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = 0; i < replica->guests_count && status == MESHSYNC_OK;) {
        struct msy_guest kept = replica->guests[i];
        struct msy_space_state *space = msy_replica_space(replica, kept.space);
        struct admit_guest guest = {.may = false};
        if (admit_enabled(space) && replica->now_ms < kept.due_ms) {
            i++;
            continue;
        }
        replica->guests[i] = replica->guests[--replica->guests_count];
        if (admit_enabled(space)) {
            status = admit_check(replica, space, kept.device, &guest);
        }
        if (status == MESHSYNC_OK && guest.may) {
            status = guest.narrows ? admit_narrow(replica, space, &guest)
                                   : admit_grant(replica, space, &guest);
        }
    }
    return status;
}

meshsync_status msy_admit_pass(struct msy_replica *replica)
{
    meshsync_status status = MESHSYNC_OK;
    for (uint32_t i = msy_active_from(replica, 0);
         i < replica->spaces_count && status == MESHSYNC_OK; i = msy_active_from(replica, i + 1)) {
        struct msy_space_state *space = &replica->spaces[i];
        if (admit_enabled(space) && space->admit_controls != space->controls) {
            space->admit_controls = space->controls;
            status = admit_revoke_late(replica, space);
            status = status == MESHSYNC_OK ? admit_collect(replica, space) : status;
        }
    }
    if (status == MESHSYNC_OK && replica->guests_count > 0) {
        status = admit_due(replica);
    }
    /* If a record is damaged, no device is admitted until the record has been repaired. */
    return status == MESHSYNC_E_STORE_CORRUPT ? MESHSYNC_OK : status;
}
