/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the live and tagged files that a job could not get from the storage. */
#ifndef MSY_STORAGE_PACK_AUDIT_H
#define MSY_STORAGE_PACK_AUDIT_H

#include "storage/pack_map.h"

/* Judges by the refreshed map, and downloads nothing. Returns E_STORE_CORRUPT, and names the files,
 * unless all have a sound copy. */
meshsync_status msy_packs_audit(struct msy_packs *packs);
/* Ends a sync: audits the storage if this node has a reason to doubt it. */
meshsync_status msy_packs_audit_sync(struct msy_storage *storage, meshsync_error *error);
/* Implements the hook `verify`. */
meshsync_status msy_packs_verify(struct msy_packs *packs, const char *tag,
                                 meshsync_content_report *report);

#endif
