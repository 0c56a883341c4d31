/* SPDX-License-Identifier: Apache-2.0 */
/* Updates a permission snapshot in place after everyday access changes: a new ticket, a join, or a
 * decision about a device that has issued nothing. Its answers equal those of a new snapshot. */
#ifndef MSY_ACCESS_PERMISSIONS_APPEND_H
#define MSY_ACCESS_PERMISSIONS_APPEND_H

#include "access/permissions_snapshot.h"
#include "access/recent_changes.h"

/* Appends the recent changes that the snapshot lacks. Returns false if there are none, or if that
 * fails for any reason. The snapshot then serves only as `earlier` in msy_perms_new(). */
bool msy_perms_advance(struct msy_perms *perms, struct msy_store_txn *txn, uint32_t space,
                       struct msy_sig_cache *verified, const struct msy_access_recent *recent);
/* Enumerates the devices whose permissions may differ in a later snapshot, in any order and with
 * repetitions. `before` may be NULL. Start with *next = 0. Returns NULL at the end. */
const uint8_t *msy_perms_next_affected(const struct msy_perms *before,
                                       const struct msy_perms *after, uint32_t *next);

#endif
