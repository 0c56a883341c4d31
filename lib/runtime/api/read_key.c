/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions that create and revoke read keys and write keys. */
#include <meshsync/read_key.h>

#include <stdio.h>

#include <meshsync/access.h>
#include <meshsync/write_key.h>

#include "api/check_arguments.h"
#include "node/decision_exchange.h"

_Static_assert(MESHSYNC_READ_KEY_BYTES_MAX == MSY_TICKET_TEXT_BYTES_MAX, "the same format");

/* The message omits the name, which may be a key that was passed by mistake. */
static meshsync_status read_key_check_name(const char *name, meshsync_error *error)
{
    const meshsync_status status = msy_check_given(name, "name", error);
    return status != MESHSYNC_OK || (name[0] != '\0' && msy_device_name_valid(msy_key_name(name)))
               ? status
               : msy_fail(error, MESHSYNC_E_INVALID,
                          "the name of a key must be 1 to %d bytes of UTF-8 without control "
                          "characters, such as \"ci\"",
                          MESHSYNC_NAME_BYTES_MAX);
}

static meshsync_status read_key_create(meshsync_space *space, const char *name, bool writes,
                                       char *text, meshsync_error *error)
{
    meshsync_error inner;
    meshsync_status status = msy_check_space(space, &space, error);
    status = status == MESHSYNC_OK ? msy_check_given(text, "text", error) : status;
    status = status == MESHSYNC_OK ? read_key_check_name(name, error) : status;
    status = status == MESHSYNC_OK ? msy_check_enter(space->node, error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    text[0] = '\0';
    status = msy_invites_create_key(space, name, writes, text, msy_check_inner(&inner));
    status = msy_check_forward(status, &inner, "creating a key", error);
    msy_progress_leave(&space->node->progress);
    return status;
}

meshsync_status meshsync_read_key_create(meshsync_space *space, const char *name, char *text,
                                         meshsync_error *error)
{
    return read_key_create(space, name, false, text, error);
}

meshsync_status meshsync_write_key_create(meshsync_space *space, const char *name, char *text,
                                          meshsync_error *error)
{
    return read_key_create(space, name, true, text, error);
}

static bool read_key_is_key(meshsync_space *space, const uint8_t device[32])
{
    struct msy_store_txn *txn = NULL;
    struct msy_access access;
    if (msy_node_begin_read(space->node, &txn, NULL) != MESHSYNC_OK) {
        return false;
    }
    const bool is_key = msy_access_may(txn, msy_space_in(txn, space->number), device, NULL,
                                       &access) == MESHSYNC_OK &&
                        access.read_key;
    msy_node_end_read(txn);
    return is_key;
}

static meshsync_status read_key_deliver(meshsync_space *space, meshsync_error *error)
{
    const struct msy_stakes stakes = {.takes = true};
    meshsync_status status = msy_check_enter(space->node, error);
    if (status == MESHSYNC_OK) {
        status = msy_exchange_after(space, &stakes, 0, msy_check_inner(error));
        status = msy_exchange_store(space, status, 0, MSY_STORAGE_AFTER_DECIDING, error);
        msy_progress_leave(&space->node->progress);
    }
    return status;
}

meshsync_status meshsync_read_key_revoke(meshsync_space *space, const char *name,
                                         meshsync_error *error)
{
    meshsync_access access = {.size = sizeof access};
    meshsync_error inner;
    meshsync_space *own = NULL;
    char others[2 * MESHSYNC_NAME_BYTES_MAX] = "";
    bool found = false;
    meshsync_status status = msy_check_space(space, &own, &inner);
    status = status == MESHSYNC_OK ? read_key_check_name(name, &inner) : status;
    while (status == MESHSYNC_OK &&
           (status = meshsync_access_next(space, &access, &inner)) == MESHSYNC_OK) {
        const size_t len = strlen(others);
        if (access.reason != MESHSYNC_ACCESS_READ_KEY) {
            /* An earlier call may have failed to deliver the revocation. */
            found =
                found || (strcmp(access.name, name) == 0 && read_key_is_key(own, access.device));
            continue;
        }
        if (strcmp(access.name, name) == 0) {
            found = true;
            /* A read key has no changes to fetch first. */
            const uint32_t syncs =
                (access.rights & MESHSYNC_ACTION_WRITE) != 0 ? 0 : MESHSYNC_REVOKE_OFFLINE;
            status = meshsync_access_revoke(
                space, access.device, (meshsync_revoke)(MESHSYNC_REVOKE_INVITED | syncs), &inner);
        } else if (snprintf(others + len, sizeof others - len, "%s \"%s\"", len > 0 ? "," : "",
                            access.name) >= (int)(sizeof others - len)) {
            others[len] = '\0';
        }
    }
    if (status == MESHSYNC_E_END && !found) {
        return msy_fail(error, MESHSYNC_E_NOT_FOUND, "no valid key is named \"%s\"; %s%s", name,
                        others[0] != '\0' ? "the names include" : "there is none at all", others);
    }
    status = status == MESHSYNC_E_END ? read_key_deliver(own, &inner) : status;
    return msy_check_forward(status, &inner, "revoking a key", error);
}
