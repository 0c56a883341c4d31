/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when a store is full. Ordinary writes may use 95% of the store's size limit. The rest is
 * reserved for transactions that remove data. */
#ifndef MSY_STORE_LMDB_SIZE_LIMIT_H
#define MSY_STORE_LMDB_SIZE_LIMIT_H

#include "store/lmdb_store.h"

/* Checks that a write transaction has room for `need` more bytes. Sets txn->room_bytes to the room
 * left after those bytes. Returns E_STORE_FULL or E_DISK_FULL if the bytes do not fit. */
meshsync_status msy_lmdb_check_room(struct msy_lmdb_txn *txn, uint64_t need);
/* Estimates how many more bytes can be written before the store is full. */
uint64_t msy_lmdb_capacity(struct msy_store_txn *txn);
/* Implements msy_store_spare(). */
uint64_t msy_lmdb_spare(struct msy_store_txn *txn);
/* True if the disk can hold `bytes` more bytes without using the space set aside for deleting
 * data. */
bool msy_lmdb_has_disk(struct msy_store_txn *txn, uint64_t bytes);

#endif
