/* SPDX-License-Identifier: Apache-2.0 */
/* A bundle's CLAIM message has the creator's join proof and earlier keys. A node that does not know
 * the creator can then decide whether to answer, as it would in a session. */
#ifndef MSY_ARCHIVE_BUNDLE_CLAIM_H
#define MSY_ARCHIVE_BUNDLE_CLAIM_H

#include "archive/bundle_file.h"

/* Appends this device's CLAIM to bundle->buf, unless it would be empty. */
meshsync_status msy_bundle_put_claim(struct msy_bundle *bundle, struct msy_store_txn *txn,
                                     uint32_t space);
/* Returns E_REFUSED unless the creator of `base` is a member, has succeeded one, or holds an open
 * ticket. With `is_for_auditor`, only a revoked device is refused. */
meshsync_status msy_bundle_check_maker(struct msy_bundle *base, const meshsync_space *space,
                                       bool is_for_auditor);

#endif
