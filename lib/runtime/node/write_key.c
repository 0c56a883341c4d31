/* SPDX-License-Identifier: Apache-2.0 */
/* Announces the revocation of a write key by repeating its grant. */
#include "node/write_key.h"

#include "node/decision_exchange.h"
#include "node/grant_revoke.h"
#include "node/node.h"

/* `name` may be NULL. */
static meshsync_status write_key_read(meshsync_space *space, const uint8_t device[32],
                                      enum msy_write_key *state, char *name, meshsync_error *error)
{
    struct msy_store_txn *txn = NULL;
    struct msy_perms *perms = NULL;
    meshsync_status status = msy_node_begin_read(space->node, &txn, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    const uint32_t number = msy_space_in(txn, space->number);
    status = msy_spaces_borrow_perms(space->node, txn, number, &perms);
    *state = status == MESHSYNC_OK ? msy_perms_write_key(perms, device) : MSY_WRITE_KEY_NONE;
    if (name != NULL && *state != MSY_WRITE_KEY_NONE) {
        status = msy_perms_read_key_name(perms, txn, number, device, name);
    }
    msy_spaces_return_perms(space->node);
    msy_node_end_read(txn);
    return status == MESHSYNC_OK ? status
                                 : msy_fail(error, status, "cannot read the rights in \"%s\": %s",
                                            space->name, meshsync_strerror(status));
}

meshsync_status msy_write_key_get(meshsync_space *space, const uint8_t device[32],
                                  enum msy_write_key *state, meshsync_error *error)
{
    return write_key_read(space, device, state, NULL, error);
}

meshsync_status msy_write_key_close(meshsync_space *space, const uint8_t device[32], uint32_t flags,
                                    meshsync_error *error)
{
    const struct msy_stakes stakes = {.takes = true};
    char name[MESHSYNC_NAME_BYTES_MAX + 1] = "";
    enum msy_write_key state = MSY_WRITE_KEY_NONE;
    meshsync_error cause = {.status = MESHSYNC_OK};
    if ((flags & (MESHSYNC_REVOKE_OFFLINE | MESHSYNC_REVOKE_STOLEN)) != 0) {
        return MESHSYNC_OK;
    }
    meshsync_status status = write_key_read(space, device, &state, name, error);
    if (status == MESHSYNC_OK && state == MSY_WRITE_KEY_VALID) {
        status = msy_decide_key(space, device, name, MSY_WRITE_KEY_ACTIONS, MESHSYNC_REVOKE_OFFLINE,
                                error);
    }
    if (status != MESHSYNC_OK || state == MSY_WRITE_KEY_NONE || state == MSY_WRITE_KEY_REVOKED) {
        return status;
    }
    status = msy_exchange_after(space, &stakes, flags, &cause);
    status = msy_exchange_store(space, status, flags, MSY_STORAGE_AFTER_DECIDING, &cause);
    if (status == MESHSYNC_E_CANCELLED) {
        return msy_fail_from(error, status, &cause, "%s", cause.message);
    }
    return status == MESHSYNC_OK
               ? status
               : msy_fail(error, MESHSYNC_E_UNREACHABLE,
                          "the write key is not revoked, because the storage or the peers do not "
                          "answer, and may have its pushes; repeat this, or exclude them by "
                          "revoking its device offline");
}
