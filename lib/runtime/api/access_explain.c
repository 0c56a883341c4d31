/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that report the rights of a space's devices and explain where the rights come
 * from. */
#include <meshsync/access.h>

#include <stdio.h>
#include <string.h>

#include "api/check_arguments.h"
#include "state/state.h"

enum {
    ACCESS_ALL = MESHSYNC_ACTION_READ | MESHSYNC_ACTION_WRITE | MESHSYNC_ACTION_DELETE |
                 MESHSYNC_ACTION_TAG | MESHSYNC_ACTION_INVITE
};

/* ---- Explanations ---- */

static const char *access_verb(uint64_t action)
{
    switch (action) {
    case MESHSYNC_ACTION_READ: return "read";
    case MESHSYNC_ACTION_WRITE: return "write";
    case MESHSYNC_ACTION_DELETE: return "delete";
    case MESHSYNC_ACTION_TAG: return "tag";
    case MESHSYNC_ACTION_INVITE: return "invite others";
    case MESHSYNC_ACTION_SIGN: return "sign snapshots";
    default: return "do everything";
    }
}

/* Formats the actions in the bit mask `rights` as text, for example "read, write". */
static const char *access_verbs(uint64_t rights, char *out, size_t size)
{
    size_t len = 0;
    if ((rights & ACCESS_ALL) == ACCESS_ALL) {
        return rights == ACCESS_ALL ? "do everything" : "do everything, and sign snapshots";
    }
    for (uint64_t action = 1; action <= MESHSYNC_ACTION_SIGN; action *= 2) {
        if ((rights & action) != 0) {
            len += (size_t)snprintf(out + len, size - len, "%s%s", len > 0 ? ", " : "",
                                    access_verb(action));
        }
    }
    return len > 0 ? out : "do nothing";
}

static void access_format_reason(struct msy_store_txn *txn, const meshsync_space *space,
                                 const meshsync_access *access, char *out, size_t size)
{
    static const uint8_t nobody[MESHSYNC_NODE_ID_BYTES];
    static const char *const reasons[] = {
        [MESHSYNC_ACCESS_STRANGER] = "it did not join",
        [MESHSYNC_ACCESS_UNINVITED] = "it joined with a ticket that has not reached this node yet",
        [MESHSYNC_ACCESS_LATE] = "its ticket had expired when it joined",
        [MESHSYNC_ACCESS_UNPROVEN] = "its ticket proof is invalid",
        [MESHSYNC_ACCESS_INVITED] = "it joined with a ticket, which gives all rights",
        [MESHSYNC_ACCESS_FOUNDER] = "it created the space",
        [MESHSYNC_ACCESS_RECOVERY] = "it is the recovery key",
        [MESHSYNC_ACCESS_DECIDED] = "an administrator set its rights",
        [MESHSYNC_ACCESS_REMOVED] = "an administrator removed it",
        [MESHSYNC_ACCESS_LET_IN] = "a member admitted it",
        [MESHSYNC_ACCESS_READ_KEY] = "it is a read key",
        [MESHSYNC_ACCESS_UNLABELLED] =
            "it is waiting for an administrator to grant the required label",
    };
    static const char *const decided[] = {
        [MESHSYNC_ACCESS_DECIDED] = "set its rights",
        [MESHSYNC_ACCESS_REMOVED] = "removed it",
        [MESHSYNC_ACCESS_LET_IN] = "admitted it",
    };
    char who[MSY_DEVICE_LABEL_BYTES];
    if (access->reason == MESHSYNC_ACCESS_INVITED &&
        memcmp(access->inviter, nobody, sizeof nobody) != 0) {
        (void)msy_device_label(txn, msy_space_in(txn, space->number), access->inviter, who);
        (void)snprintf(out, size, "it joined with a ticket of %s%s", who,
                       access->rights == ACCESS_ALL ? ", which gives all rights" : "");
        return;
    }
    (void)snprintf(out, size, "%s",
                   access->reason == MESHSYNC_ACCESS_CLOSED
                       ? msy_invites_why_closed(txn, space, access->ticket)
                   : access->reason == MESHSYNC_ACCESS_READ_KEY &&
                           (access->rights & MESHSYNC_ACTION_WRITE) != 0
                       ? "it is a write key"
                       : reasons[access->reason]);
    if (access->decided_ms != 0 && access->reason >= MESHSYNC_ACCESS_DECIDED &&
        access->reason <= MESHSYNC_ACCESS_LET_IN) {
        (void)msy_device_label(txn, msy_space_in(txn, space->number), access->author, who);
        (void)snprintf(out, size, "%s %s", who, decided[access->reason]);
    }
}

/* Writes a readable explanation of the device's rights into access->words. Pass NULL as
 * `collection` to cover the whole space, and 0 as `action` to cover all actions. */
static void access_format(struct msy_store_txn *txn, const meshsync_space *space,
                          const char *collection, uint64_t action, meshsync_access *access)
{
    char device[MSY_DEVICE_LABEL_BYTES];
    char why[MSY_DEVICE_LABEL_BYTES + 96];
    char verbs[80];
    char where[MESHSYNC_NAME_BYTES_MAX + 16] = "in";
    const char *may = access->allowed != 0 || action == 0 ? "may" : "may not";
    const char *verb =
        action != 0 ? access_verb(action) : access_verbs(access->rights, verbs, sizeof verbs);
    (void)msy_device_label(txn, msy_space_in(txn, space->number), access->device, device);
    access_format_reason(txn, space, access, why, sizeof why);
    if (collection != NULL && action < MESHSYNC_ACTION_TAG) {
        (void)snprintf(where, sizeof where, "in \"%s\" of", collection);
    }
    char text[sizeof access->words + 32];
    (void)snprintf(text, sizeof text, "%s %s %s %s \"%s\": %s%s", device, may, verb, where,
                   space->name, why,
                   access->withdrawn != 0 ? "; it depends on a withdrawn ticket" : "");
    msy_text_escape(text, access->words, sizeof access->words);
}

/* ---- Reading a device's rights ---- */

static meshsync_status access_read_ticket(meshsync_node *node, struct msy_store_txn *txn,
                                          uint32_t space, meshsync_access *access)
{
    struct msy_perms *perms = NULL;
    struct msy_guests_ticket ticket;
    meshsync_status status = msy_spaces_borrow_perms(node, txn, space, &perms);
    if (status == MESHSYNC_OK && perms != NULL) {
        if (msy_guests_ticket(perms, access->device, &ticket)) {
            memcpy(access->ticket, ticket.key, sizeof access->ticket);
        }
        uint32_t index = 0;
        /* A rotated key has no ticket, but a decision names it. */
        const bool waits = access->reason == MESHSYNC_ACCESS_CLOSED ||
                           (access->reason == MESHSYNC_ACCESS_STRANGER &&
                            msy_perms_find(perms, access->device, &index) != NULL);
        if (msy_perms_label(perms)[0] != 0 && waits) {
            access->reason = MESHSYNC_ACCESS_UNLABELLED;
        }
        status = msy_guests_find(perms, txn, space, MSY_GUESTS_LATE, NULL);
        access->withdrawn = msy_guests_has(perms, MSY_GUESTS_LATE, access->device) ? 1 : 0;
        if (status == MESHSYNC_OK) {
            status = msy_perms_read_key_name(perms, txn, space, access->device, access->name);
        }
    }
    msy_spaces_return_perms(node);
    return status;
}

/* Fills in all fields of *access except `allowed` and `words`. */
static meshsync_status access_read(meshsync_node *node, struct msy_store_txn *txn, uint32_t space,
                                   const uint8_t *device, meshsync_access *access)
{
    struct msy_access answer;
    struct msy_query_origin coming;
    uint8_t author[MESHSYNC_NODE_ID_BYTES];
    meshsync_status status = msy_spaces_may(node, txn, space, device, &answer);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *access = (meshsync_access){
        .size = sizeof *access,
        .rights = (answer.actions & ACCESS_ALL) | (answer.signer ? MESHSYNC_ACTION_SIGN : 0U),
        .reason = answer.read_key && answer.member ? MESHSYNC_ACCESS_READ_KEY : (int32_t)answer.why,
        .level = answer.level < MSY_RULES_LEVELS ? answer.level : 0};
    memcpy(access->device, device, sizeof access->device);
    status = msy_device_name(txn, space, device, access->name);
    if (status == MESHSYNC_OK && answer.why == MSY_ACCESS_FOUNDER) {
        status = msy_access_genesis(txn, space, &answer.member_lsn);
    }
    if (status == MESHSYNC_OK && answer.member_lsn != 0) {
        status = msy_access_author(txn, space, answer.member_lsn, author, &access->joined_ms);
    }
    if (status == MESHSYNC_OK && answer.invite_lsn != 0) {
        status =
            msy_access_author(txn, space, answer.invite_lsn, access->inviter, &access->invited_ms);
    }
    if (status == MESHSYNC_OK && answer.decision_lsn != 0) {
        status =
            msy_access_author(txn, space, answer.decision_lsn, access->author, &access->decided_ms);
        if (status == MESHSYNC_OK) {
            status = msy_query_origin(txn, space, device, &coming);
            memcpy(access->inviter, coming.inviter, sizeof access->inviter);
            access->invited_ms = coming.invited_ms;
            access->joined_ms = coming.joined_ms;
        }
    }
    return status == MESHSYNC_OK ? access_read_ticket(node, txn, space, access) : status;
}

/* ---- Public functions ---- */

meshsync_status meshsync_access_next(meshsync_space *space, meshsync_access *access,
                                     meshsync_error *error)
{
    meshsync_access full;
    struct msy_store_txn *txn = NULL;
    memset(&full, 0, sizeof full);
    meshsync_status status = msy_check_space(space, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(access, "access", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_read_sized(access, &full, sizeof full, "access", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_access_next(txn, msy_space_in(txn, space->number), full.device);
    if (status == MESHSYNC_OK) {
        uint8_t device[MESHSYNC_NODE_ID_BYTES];
        memcpy(device, full.device, sizeof device);
        status = access_read(space->node, txn, msy_space_in(txn, space->number), device, &full);
    }
    if (status == MESHSYNC_OK) {
        full.allowed = full.rights != 0;
        access_format(txn, space, NULL, 0, &full);
    }
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "listing the devices of \"%s\": %s", space->name,
                        status == MESHSYNC_E_END ? "end of list" : meshsync_strerror(status));
    }
    return msy_check_write_sized(access, &full, sizeof full, "access", error);
}

static meshsync_status access_check(const meshsync_access_question *question, meshsync_error *error)
{
    uint8_t encoded[MESHSYNC_PATH_BYTES_MAX];
    meshsync_bytes path;
    uint64_t action = question->action;
    if (action > MESHSYNC_ACTION_SIGN || action == 0 || (action & (action - 1)) != 0) {
        return msy_fail(error, MESHSYNC_E_INVALID, "question: action %llu is not a meshsync_action",
                        (unsigned long long)action);
    }
    meshsync_status status = msy_check_given(question->device, "question: device", error);
    if (status == MESHSYNC_OK && question->collection != NULL) {
        status = msy_check_name(question->collection, "collection name", error);
    }
    if (status != MESHSYNC_OK || question->path == NULL) {
        return status;
    }
    return question->collection != NULL
               ? msy_check_path(question->path, encoded, &path, error)
               : msy_fail(error, MESHSYNC_E_INVALID, "question: a path needs a collection");
}

meshsync_status meshsync_access_explain(meshsync_space *space,
                                        const meshsync_access_question *question,
                                        meshsync_access *access, meshsync_error *error)
{
    meshsync_access full;
    meshsync_access_question asked = {.size = sizeof asked};
    struct msy_store_txn *txn = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(question, "question", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(access, "access", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_read_sized(question, &asked, sizeof asked, "question", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = access_check(&asked, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = access_read(space->node, txn, msy_space_in(txn, space->number), asked.device, &full);
    if (status == MESHSYNC_OK) {
        full.allowed = (full.rights & asked.action) != 0;
        access_format(txn, space, asked.collection, asked.action, &full);
    }
    msy_node_end_read(txn);
    if (status != MESHSYNC_OK) {
        return msy_fail(error, status, "cannot read the rights in \"%s\": %s", space->name,
                        meshsync_strerror(status));
    }
    return msy_check_write_sized(access, &full, sizeof full, "access", error);
}
