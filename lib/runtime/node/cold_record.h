/* SPDX-License-Identifier: Apache-2.0 */
/* How a node remembers its cold tier across a restore (docs/internals/cold-tier.md). */
#ifndef MSY_NODE_COLD_RECORD_H
#define MSY_NODE_COLD_RECORD_H

#include "store/store.h"

/* This local space exists while the node has a tier. Backups have it, but not the index. */
#define MSY_COLD_RECORD "_cold"

/* This empty file exists from the restore of such a backup until the tier is found or given up. */
#define MSY_COLD_EXPECTED_FILE "cold.expected"

meshsync_status msy_cold_record_find(struct msy_store_txn *txn, bool *has_tier);

#endif
