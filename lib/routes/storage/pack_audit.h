/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the live and tagged files that a job could not get from the storage. */
#ifndef MSY_STORAGE_PACK_AUDIT_H
#define MSY_STORAGE_PACK_AUDIT_H

#include "storage/pack_map.h"

/* Ends a push, whose map is refreshed. If that gives a reason for doubt, it uploads the files
 * without a sound copy from this node, its working copies, or what is left of their packs. Returns
 * E_STORE_CORRUPT, and names a version, if any stays incomplete. */
meshsync_status msy_packs_repair(struct msy_packs *packs);
/* Ends a sync: audits the storage if this node has a reason to doubt it. */
meshsync_status msy_packs_audit_sync(struct msy_storage *storage, meshsync_error *error);
/* Implements the hook `verify`. */
meshsync_status msy_packs_verify(struct msy_packs *packs, const char *tag,
                                 meshsync_content_report *report);

#endif
