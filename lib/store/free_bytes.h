/* SPDX-License-Identifier: Apache-2.0 */
/* Tells how much a store can still grow. */
#ifndef MSY_STORE_FREE_BYTES_H
#define MSY_STORE_FREE_BYTES_H

#include "store/store.h"

/* Returns the bytes that ordinary writes can add before they reach the size limit or fill the disk.
 * The reserve for deleting data is not included. Returns UINT64_MAX for a store in memory. */
uint64_t msy_store_free_bytes(struct msy_store_txn *txn);

#endif
