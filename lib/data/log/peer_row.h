/* SPDX-License-Identifier: Apache-2.0 */
/* Reads what the PEERS table says about the last session with a device. */
#ifndef MSY_LOG_PEER_ROW_H
#define MSY_LOG_PEER_ROW_H

#include "log/schema.h"

/* Returns its Unix time, or 0 if the row is missing, unreadable or from a release before 0.5. */
static inline uint64_t msy_peer_session_ms(struct msy_store_txn *txn, uint32_t space,
                                           const uint8_t device[32])
{
    uint8_t key[MSY_PEER_KEY_BYTES];
    meshsync_bytes row;
    const meshsync_status status =
        msy_store_get(txn, MSY_TABLE_PEERS, msy_key_peer(key, space, device), &row);
    return status == MESHSYNC_OK && row.len % MSY_PEER_BASE_BYTES == 8
               ? msy_get_be64(row.data + row.len - 8)
               : 0;
}

#endif
