/* SPDX-License-Identifier: Apache-2.0 */
/* Follows a device's keys back to the newest one that is a member or is revoked. */
#include "access/revoked_key.h"

meshsync_status msy_revoked_key_find(const struct msy_key_source *at, uint8_t device[32],
                                     bool *is_revoked)
{
    uint8_t key[32];
    meshsync_status status = at->perms != NULL ? MESHSYNC_OK : MESHSYNC_E_END;
    memcpy(key, device, sizeof key);
    *is_revoked = false;
    for (uint32_t i = 0; i <= MSY_SUCCESSION_LINKS_MAX && status == MESHSYNC_OK; i++) {
        struct msy_access access;
        msy_perms_why(at->perms, key, &access);
        if (access.why == MSY_ACCESS_REMOVED) {
            memcpy(device, key, sizeof key);
            *is_revoked = true;
        }
        status = access.member || *is_revoked ? MESHSYNC_E_END
                                              : msy_access_previous(at->txn, at->space, key);
    }
    return status == MESHSYNC_E_END ? MESHSYNC_OK : status;
}
