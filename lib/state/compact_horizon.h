/* SPDX-License-Identifier: Apache-2.0 */
/* From when on a node has all of a space's history (log/compact_watermark.h), and what to tell who
 * asks for more. */
#ifndef MSY_STATE_COMPACT_HORIZON_H
#define MSY_STATE_COMPACT_HORIZON_H

#include <meshsync/status.h>

#include "state/cut.h"

/* For what needs all changes of a collection (log/compact_collections.h) from an LSN on, and what
 * was there before it. E_FORGOTTEN and others, with words. */
meshsync_status msy_since_check(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                uint64_t lsn, meshsync_error *error);
/* The same for reading at a cut. */
meshsync_status msy_since_check_cut(struct msy_store_txn *txn, uint32_t space, uint32_t collection,
                                    const struct msy_cut *cut, meshsync_error *error);

#endif
