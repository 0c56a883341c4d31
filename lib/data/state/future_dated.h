/* SPDX-License-Identifier: Apache-2.0 */
/* Recognizes the changes whose timestamps this node has accepted but not adopted. Such a timestamp
 * does not say when the change was written. It was before the changes that follow it in the log. */
#ifndef MSY_STATE_FUTURE_DATED_H
#define MSY_STATE_FUTURE_DATED_H

#include "log/log.h"

/* Gets this node's hybrid logical clock. A stored change with a later timestamp is future-dated. */
static inline meshsync_status msy_future_begins(struct msy_store_txn *txn, uint64_t *hlc)
{
    meshsync_bytes value;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_META, msy_key_name(MSY_META_HLC), &value);
    *hlc = status == MESHSYNC_OK && value.len == 8 ? msy_get_be64(value.data) : UINT64_MAX;
    return status == MESHSYNC_E_NOT_FOUND ? MESHSYNC_OK : status;
}

#endif
