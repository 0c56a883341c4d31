/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that change access: creating and upgrading version 2 spaces, grants, revocations
 * and invitations. They validate their arguments and call node/grant_revoke.c and
 * node/invite_create_withdraw.c. */
#include <meshsync/access.h>

#include <string.h>

#include "api/check_arguments.h"
#include "node/decision_exchange.h"
#include "node/write_key.h"

_Static_assert(MESHSYNC_LEVEL_MAX == MSY_RULES_LEVELS - 1,
               "all levels except the one for non-administrators");

/* Begins an API call that writes to a space and may block. On entry *space is the application's
 * handle, and on success it is the space object. */
static meshsync_status decide_enter(meshsync_space **space, meshsync_error *error)
{
    meshsync_status status = msy_check_space(*space, space, error);
    return status == MESHSYNC_OK ? msy_check_enter((*space)->node, error) : status;
}

static meshsync_status decide_leave(meshsync_node *node, meshsync_status status,
                                    const meshsync_error *inner, meshsync_error *error)
{
    status = msy_check_forward(status, inner, "changing access", error);
    msy_progress_leave(&node->progress);
    return status;
}

/* The flags of enum meshsync_revoke that each kind of call accepts. */
enum {
    DECIDE_SYNC_FLAGS = MESHSYNC_REVOKE_OFFLINE | MESHSYNC_REVOKE_START,
    DECIDE_TICKET_FLAGS = MESHSYNC_REVOKE_KEEP_TICKETS | MESHSYNC_REVOKE_ALL_TICKETS,
    DECIDE_REPLACE_FLAGS = DECIDE_SYNC_FLAGS | DECIDE_TICKET_FLAGS,
    DECIDE_REVOKE_FLAGS = DECIDE_REPLACE_FLAGS | MESHSYNC_REVOKE_INVITED | MESHSYNC_REVOKE_STOLEN
};

static meshsync_status decide_check_flags(uint64_t flags, uint64_t allowed, const char *what,
                                          meshsync_error *error)
{
    if ((flags & ~allowed) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "%s: %llu has a flag that does not apply", what,
                        (unsigned long long)flags);
    }
    return (flags & DECIDE_TICKET_FLAGS) != DECIDE_TICKET_FLAGS
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "tickets cannot be both kept and withdrawn: choose one");
}

/* Like decide_enter(), for a call with flags. */
static meshsync_status decide_enter_with(meshsync_space **space, uint64_t flags, uint64_t allowed,
                                         meshsync_error *error)
{
    meshsync_status status = msy_check_space(*space, space, error);
    status = status == MESHSYNC_OK ? decide_check_flags(flags, allowed, "flags", error) : status;
    return status == MESHSYNC_OK ? msy_check_enter((*space)->node, error) : status;
}

static meshsync_status decide_check_label(const char *label, meshsync_error *error)
{
    return label == NULL || msy_label_valid(msy_key_name(label))
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "a label must be 1 to %d ASCII letters, digits, dots, dashes or "
                          "underscores, and begin with a letter or digit",
                          MESHSYNC_NAME_BYTES_MAX);
}

/* ---- Spaces ---- */

meshsync_status meshsync_space_create_with(meshsync_node *node, const char *name,
                                           const meshsync_space_plan *plan, char *key,
                                           meshsync_space **space, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_space_plan full = {.size = sizeof full};
    meshsync_space *made = NULL;
    meshsync_status status = msy_check_given(space, "space", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *space = NULL;
    if (key != NULL) {
        key[0] = '\0';
    }
    status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_name(name, "space name", error);
    }
    if (status == MESHSYNC_OK && plan != NULL) {
        status = msy_check_read_sized(plan, &full, sizeof full, "plan", error);
    }
    if (status == MESHSYNC_OK && !msy_plan_version_valid(full.version)) {
        status = msy_fail(error, MESHSYNC_E_INVALID,
                          "a space of version %llu cannot be created: omit the version, or choose "
                          "2 for a strict space or 3 for members of release 0.5",
                          (unsigned long long)full.version);
    }
    if (status == MESHSYNC_OK) {
        status = decide_check_label(full.label, error);
    }
    if (status == MESHSYNC_OK && full.label != NULL &&
        full.version == MSY_PLAN_VERSION_1_FOR_TESTS) {
        status =
            msy_fail(error, MESHSYNC_E_INVALID,
                     "a space of version 1 has no administrators, so it cannot require a label");
    }
    if (status == MESHSYNC_OK && full.compactable > 1) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "plan: compactable is neither 0 nor 1");
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_enter(node, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (full.compactable != 0 && full.version != 2) {
        msy_check_warn(node, MSY_WARN_COMPACTABLE);
    }
    status = msy_admin_create(node, name, &full, key, &made, msy_check_inner(&inner));
    *space = made != NULL ? (meshsync_space *)made->handle : NULL;
    return decide_leave(node, status, &inner, error);
}

meshsync_status meshsync_space_upgrade(meshsync_space *space, meshsync_upgrade when,
                                       meshsync_error *error)
{
    return meshsync_space_upgrade_to(space, 2, when, error);
}

meshsync_status meshsync_space_upgrade_to(meshsync_space *space, uint64_t version,
                                          meshsync_upgrade when, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(space, &own, error); /* Report a bad handle first. */
    if (status == MESHSYNC_OK && when != MESHSYNC_UPGRADE_IF_READY &&
        when != MESHSYNC_UPGRADE_ANYWAY) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "when: %d is neither IF_READY nor ANYWAY",
                          (int)when);
    }
    if (status == MESHSYNC_OK && (version < 2 || version > MSY_SPACE_VERSION_MAX)) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "version: %llu is not 2, 3 or 4",
                          (unsigned long long)version);
    }
    if (status == MESHSYNC_OK) {
        status = decide_enter(&space, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_upgrade_space(space, (uint32_t)version, when == MESHSYNC_UPGRADE_ANYWAY,
                               msy_check_inner(&inner));
    return decide_leave(space->node, status, &inner, error);
}

/* ---- Device names ---- */

meshsync_status meshsync_access_set_name(meshsync_space *space, const char *name,
                                         meshsync_error *error)
{
    meshsync_error inner;
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(space, &own, error); /* Report a bad handle first. */
    if (status == MESHSYNC_OK) {
        status = msy_check_given(name, "name", error);
    }
    if (status == MESHSYNC_OK && !msy_device_name_valid(msy_key_name(name))) {
        status =
            msy_fail(error, MESHSYNC_E_INVALID,
                     "a device name must be at most %d bytes of UTF-8 without control characters",
                     MESHSYNC_NAME_BYTES_MAX);
    }
    if (status == MESHSYNC_OK) {
        status = decide_enter(&space, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_admin_name(space, name, msy_check_inner(&inner));
    return decide_leave(space->node, status, &inner, error);
}

/* ---- Access decisions ---- */

/* `extra` has the rights that are allowed in addition to those of a member. */
static meshsync_status decide_check_rights(uint64_t rights, uint64_t extra, const char *what,
                                           meshsync_error *error)
{
    return (rights & MESHSYNC_ACTION_READ) != 0 && (rights & (MSY_ACTIONS_ALL | extra)) == rights
               ? MESHSYNC_OK
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "%s: %llu is not a set of rights that includes read", what,
                          (unsigned long long)rights);
}

meshsync_status meshsync_access_grant(meshsync_space *space, const meshsync_grant *grant,
                                      meshsync_error *error)
{
    meshsync_error inner;
    meshsync_grant full = {.size = sizeof full};
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(space, &own, error); /* Report a bad handle first. */
    if (status == MESHSYNC_OK) {
        status = msy_check_given(grant, "grant", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(grant, &full, sizeof full, "grant", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(full.device, "grant: device", error);
    }
    if (status == MESHSYNC_OK && (full.rights != MESHSYNC_ACTION_SIGN || full.level != 0)) {
        status = decide_check_rights(full.rights, MESHSYNC_ACTION_SIGN, "grant: rights", error);
    }
    if (status == MESHSYNC_OK) {
        status = decide_check_label(full.label, error);
    }
    if (status == MESHSYNC_OK) {
        status = decide_check_flags(full.flags, DECIDE_SYNC_FLAGS, "grant: flags", error);
    }
    if (status == MESHSYNC_OK && (full.level == 1 || full.level > MESHSYNC_LEVEL_MAX)) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "grant: level %llu is not 0, or 2 to %d",
                          (unsigned long long)full.level, MESHSYNC_LEVEL_MAX);
    }
    if (status == MESHSYNC_OK) {
        status = decide_enter(&space, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    bool takes = false;
    status = msy_decide_grant(space, &full, &takes, msy_check_inner(&inner));
    status = msy_exchange_store(space, status, takes ? full.flags : MESHSYNC_REVOKE_OFFLINE,
                                MSY_STORAGE_AFTER_DECIDING, &inner);
    return decide_leave(space->node, status, &inner, error);
}

meshsync_status meshsync_access_revoke(meshsync_space *space, const uint8_t *device,
                                       meshsync_revoke what, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(device, "device", error);
    if (status == MESHSYNC_OK) {
        status = decide_check_flags((uint32_t)what, DECIDE_REVOKE_FLAGS, "what", error);
    }
    if (status == MESHSYNC_OK) {
        status = decide_enter(&space, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_write_key_close(space, device, (uint32_t)what, msy_check_inner(&inner));
    status =
        status == MESHSYNC_OK ? msy_decide_revoke(space, device, (uint32_t)what, &inner) : status;
    status = msy_exchange_store(space, status, (uint32_t)what, MSY_STORAGE_AFTER_REVOKING, &inner);
    return decide_leave(space->node, status, &inner, error);
}

meshsync_status meshsync_access_next_ticket(meshsync_space *space, const uint8_t *device,
                                            meshsync_revoke what,
                                            uint8_t id[MESHSYNC_NODE_ID_BYTES],
                                            meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(device, "device", error) : status;
    status = status == MESHSYNC_OK ? msy_check_given(id, "id", error) : status;
    if (status == MESHSYNC_OK) {
        status = decide_check_flags((uint32_t)what, DECIDE_REVOKE_FLAGS, "what", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_decide_next_ticket(space, device, (uint32_t)what, id, msy_check_inner(&inner));
    return msy_check_forward(status, &inner, "the tickets", error);
}

meshsync_status meshsync_access_replace(meshsync_space *space, const uint8_t *old_device,
                                        const uint8_t *new_device, meshsync_error *error)
{
    return meshsync_access_replace_with(space, old_device, new_device, NULL, error);
}

meshsync_status meshsync_access_replace_with(meshsync_space *space, const uint8_t *old_device,
                                             const uint8_t *new_device, const char *label,
                                             meshsync_error *error)
{
    return meshsync_access_replace_flags(space, old_device, new_device, label, 0, error);
}

meshsync_status meshsync_access_replace_flags(meshsync_space *space, const uint8_t *old_device,
                                              const uint8_t *new_device, const char *label,
                                              uint64_t flags, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(old_device, "old_device", error);
    if (status == MESHSYNC_OK) {
        status = decide_check_label(label, error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(new_device, "new_device", error);
    }
    if (status == MESHSYNC_OK) {
        status = decide_enter_with(&space, flags, DECIDE_REPLACE_FLAGS, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_decide_replace(space, old_device, new_device, label, (uint32_t)flags,
                                msy_check_inner(&inner));
    status = msy_exchange_store(space, status, flags, MSY_STORAGE_AFTER_REVOKING, &inner);
    return decide_leave(space->node, status, &inner, error);
}

meshsync_status meshsync_access_recover(meshsync_space *space, const char *key,
                                        const uint8_t *instead, meshsync_error *error)
{
    return meshsync_access_recover_with(space, key, instead, NULL, error);
}

meshsync_status meshsync_access_recover_with(meshsync_space *space, const char *key,
                                             const uint8_t *instead, const char *label,
                                             meshsync_error *error)
{
    return meshsync_access_recover_flags(space, key, instead, label, 0, error);
}

meshsync_status meshsync_access_recover_flags(meshsync_space *space, const char *key,
                                              const uint8_t *instead, const char *label,
                                              uint64_t flags, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(key, "key", error);
    if (status == MESHSYNC_OK) {
        status = decide_check_label(label, error);
    }
    if (status == MESHSYNC_OK) {
        status = decide_enter_with(&space, flags, DECIDE_REPLACE_FLAGS, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status =
        msy_decide_recover(space, key, instead, label, (uint32_t)flags, msy_check_inner(&inner));
    status = msy_exchange_store(
        space, status, flags,
        instead != NULL ? MSY_STORAGE_AFTER_REVOKING : MSY_STORAGE_AFTER_DECIDING, &inner);
    return decide_leave(space->node, status, &inner, error);
}

meshsync_status meshsync_access_invited(meshsync_space *space, const uint8_t *device,
                                        meshsync_access *access, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_access full = {.size = sizeof full};
    meshsync_space *own = NULL;
    meshsync_status status = msy_check_space(space, &own, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(device, "device", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_given(access, "access", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(access, &full, sizeof full, "access", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_decide_next_dependent(own, device, full.device, msy_check_inner(&inner));
    if (status != MESHSYNC_OK) {
        return msy_check_forward(status, &inner, "the devices", error);
    }
    uint8_t found[MESHSYNC_NODE_ID_BYTES];
    memcpy(found, full.device, sizeof found);
    const meshsync_access_question question = {
        .size = sizeof question, .device = found, .action = MESHSYNC_ACTION_READ};
    return meshsync_access_explain(space, &question, access, error);
}

/* Advances to the next older grant or revocation for the same device. If there is none, advances to
 * the newest grant or revocation for the next device. */
static meshsync_status decide_next(struct msy_store_txn *txn, uint32_t space,
                                   meshsync_decision *decision, struct msy_query_past *past)
{
    static const uint8_t none[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = MESHSYNC_E_NOT_FOUND;
    if (memcmp(decision->device, none, sizeof none) != 0) {
        status = msy_query_before(txn, space, decision->device, decision->place, past);
    }
    while (status == MESHSYNC_E_NOT_FOUND) {
        status = msy_query_next(txn, space, "access", decision->device);
        if (status == MESHSYNC_OK) {
            status = msy_query_before(txn, space, decision->device, 0, past);
        }
    }
    return status;
}

meshsync_status meshsync_decision_next(meshsync_space *space, meshsync_decision *decision,
                                       meshsync_error *error)
{
    meshsync_decision full = {.size = sizeof full};
    struct msy_query_past past = {.lsn = 0};
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(decision, "decision", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(decision, &full, sizeof full, "decision", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_node_begin_read(space->node, &txn, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = decide_next(txn, msy_space_in(txn, space->number), &full, &past);
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "listing the decisions in \"%s\": %s", space->name,
                        status == MESHSYNC_E_END ? "end of list" : meshsync_strerror(status));
    }
    memcpy(full.author, past.author, sizeof full.author);
    full.place = past.lsn;
    full.decided_ms = past.at_ms;
    full.rights = past.revokes ? 0 : past.actions | (past.signer ? MESHSYNC_ACTION_SIGN : 0U);
    full.level = past.revokes || past.level > MESHSYNC_LEVEL_MAX ? 0 : past.level;
    return msy_check_write_sized(decision, &full, sizeof full, "decision", error);
}

/* ---- Invitations ---- */

meshsync_status meshsync_invite_create(meshsync_space *space, const meshsync_invite *wish,
                                       char *text, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_invite full = {.size = sizeof full};
    meshsync_status status = msy_check_given(wish, "wish", error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(text, "text", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(wish, &full, sizeof full, "wish", error);
    }
    full.rights = full.rights == 0 ? MESHSYNC_ROLE_MEMBER : full.rights;
    if (status == MESHSYNC_OK) {
        status = decide_check_rights(full.rights, 0, "wish: rights", error);
    }
    if (status == MESHSYNC_OK && full.own > 1) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "wish: own %llu is neither 0 nor 1",
                          (unsigned long long)full.own);
    }
    if (status == MESHSYNC_OK) {
        status = decide_enter(&space, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    const struct msy_invite_spec spec = {.expires_ms = full.expires_ms,
                                         .uses = full.uses,
                                         .actions = (uint32_t)full.rights,
                                         .own = full.own == 1};
    status = msy_invites_create(space, &spec, text, msy_check_inner(&inner));
    return decide_leave(space->node, status, &inner, error);
}

static meshsync_status invite_next(meshsync_space *space, bool only_open, meshsync_invite *invite,
                                   meshsync_error *error)
{
    meshsync_error inner;
    meshsync_invite full = {.size = sizeof full};
    meshsync_status status = msy_check_space(space, &space, error);
    if (status == MESHSYNC_OK) {
        status = msy_check_given(invite, "invite", error);
    }
    if (status == MESHSYNC_OK) {
        status = msy_check_read_sized(invite, &full, sizeof full, "invite", error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_invites_next(space, only_open, &full, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "the invitations", error);
    return status == MESHSYNC_OK
               ? msy_check_write_sized(invite, &full, sizeof full, "invite", error)
               : status;
}

meshsync_status meshsync_invite_next(meshsync_space *space, meshsync_invite *invite,
                                     meshsync_error *error)
{
    return invite_next(space, false, invite, error);
}

meshsync_status meshsync_invite_next_open(meshsync_space *space, meshsync_invite *invite,
                                          meshsync_error *error)
{
    return invite_next(space, true, invite, error);
}

meshsync_status meshsync_invite_withdraw(meshsync_space *space, const uint8_t *id,
                                         meshsync_error *error)
{
    return meshsync_invite_withdraw_flags(space, id, 0, error);
}

meshsync_status meshsync_invite_withdraw_flags(meshsync_space *space, const uint8_t *id,
                                               uint64_t flags, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_given(id, "id", error);
    if (status == MESHSYNC_OK) {
        status = decide_enter_with(&space, flags, DECIDE_SYNC_FLAGS, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_invites_withdraw(space, id, (uint32_t)flags, msy_check_inner(&inner));
    status = msy_exchange_store(space, status, flags, MSY_STORAGE_AFTER_DECIDING, &inner);
    return decide_leave(space->node, status, &inner, error);
}
