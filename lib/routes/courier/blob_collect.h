/* SPDX-License-Identifier: Apache-2.0 */
/* An administrator's node drops the blobs that no file uses. */
#ifndef MSY_COURIER_BLOB_COLLECT_H
#define MSY_COURIER_BLOB_COLLECT_H

#include "courier/blob_state.h"

/* The index of contents must reflect all items of the mailbox up to the ledger's cursor. Returns
 * E_CONFLICT if uploads got in the way. An urgent collection drops blobs in a busy mailbox too.
 * Replaced and deleted files stay only if `keeps_history` is set. */
meshsync_status msy_blobs_collect(struct msy_blobs *blobs, bool is_urgent, bool keeps_history);

#endif
