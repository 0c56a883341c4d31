/* SPDX-License-Identifier: Apache-2.0 */
/* The queries on a permission snapshot that decide whether a device may sign snapshots. */
#ifndef MSY_ACCESS_PERMISSIONS_SIGNER_H
#define MSY_ACCESS_PERMISSIONS_SIGNER_H

#include "access/permissions_snapshot.h"

/* Gets a device's permissions according to the records in the changes that `has` accepts. */
meshsync_status msy_perms_within(const struct msy_perms *perms, msy_access_has_fn has,
                                 const void *user, const uint8_t device[32],
                                 struct msy_rules_answer *answer);

/* The revocation of a stolen device. The arrays are borrowed from the permission snapshot. */
struct msy_perms_theft {
    uint64_t lsn;
    const struct msy_tip *seen; /* The version vector of the decision's author, with actor ids. */
    uint32_t seen_count;
    const struct msy_tip *valid; /* Each hash is the id of a snapshot that stays valid. */
    uint32_t valid_count;
};
/* Gets the next such revocation of `device` whose author had the rank to make it, even if it has
 * been superseded. Start with *at = 0. Returns false after the last one. */
bool msy_perms_next_theft(const struct msy_perms *perms, const uint8_t device[32], uint32_t *at,
                          struct msy_perms_theft *theft);

#endif
