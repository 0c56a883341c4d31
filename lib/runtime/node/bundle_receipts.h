/* SPDX-License-Identifier: Apache-2.0 */
/* Remembers which of this node's changes the creators of applied bundles had. A bundle's version
 * vector is unsigned, so this may let a node leave a space, but never discard anything. */
#ifndef MSY_NODE_BUNDLE_RECEIPTS_H
#define MSY_NODE_BUNDLE_RECEIPTS_H

#include "node/other_members.h"

/* Positions in the log, up to which another member has this node's own writes. */
struct msy_bundle_receipts {
    uint64_t changes_lsn;
    uint64_t files_lsn; /* It also has the files that it wants. */
};

/* Records that `device` has the local change at `lsn`. A failure only loses that evidence. */
void msy_bundle_receipts_add(meshsync_node *node, struct msy_store_txn *txn, uint64_t lsn,
                             const uint8_t *device, bool has_files);
/* Yields zeros without evidence. */
struct msy_bundle_receipts msy_bundle_receipts_get(meshsync_node *node, struct msy_store_txn *txn,
                                                   uint32_t space,
                                                   const struct msy_other_members *members);

#endif
