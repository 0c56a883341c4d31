/* SPDX-License-Identifier: Apache-2.0 */
/* Checks a sender's right to redact against access records that cannot be applied yet, because they
 * depend on the redacted changes (docs/internals/catching-up.md, "Redactions"). */
#ifndef MSY_ACCESS_RIGHTS_PREVIEW_H
#define MSY_ACCESS_RIGHTS_PREVIEW_H

#include "access/permissions_cache.h"

/* Appends to `evidence` the relevant parts of an unverified list of changes. Leaves out malformed
 * changes, and everything beyond a size limit. */
meshsync_status msy_preview_collect(struct msy_buf *evidence, meshsync_bytes list);
/* Sets *may if the stored records and the authentic ones in `evidence` let the device delete. */
meshsync_status msy_preview_may_delete(struct msy_perms_cache *cache, struct msy_store_txn *txn,
                                       uint32_t space, meshsync_bytes evidence,
                                       const uint8_t device[32], bool *may);

#endif
