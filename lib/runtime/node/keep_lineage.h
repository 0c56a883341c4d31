/* SPDX-License-Identifier: Apache-2.0 */
/* Writes and deletes the lineage records of tags. */
#ifndef MSY_NODE_KEEP_LINEAGE_H
#define MSY_NODE_KEEP_LINEAGE_H

#include "node/common.h"
#include "state/kept_lineage.h"

/* Encodes the record that a new tag needs, if any. `tips` starts with the tag's encoded tips. */
meshsync_status msy_keep_draft(struct msy_store_txn *txn, uint32_t space, meshsync_bytes tips,
                               struct msy_buf *array);
/* Returns the write of a record, which borrows both arguments. */
struct msy_intent msy_keep_intent(meshsync_bytes array, uint8_t path[MESHSYNC_PATH_BYTES_MAX]);
/* Requests a record for the tagged commits that have none, and the deletion of the records that no
 * tag needs. The tags before the LSN `from` are known to need no first record. */
meshsync_status msy_keep_lineage(meshsync_space *space, uint64_t from, struct msy_request *request,
                                 meshsync_error *error);

#endif
