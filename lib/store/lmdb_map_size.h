/* SPDX-License-Identifier: Apache-2.0 */
/* Address space that grows with the data, for stores of which a process has many. */
#ifndef MSY_STORE_LMDB_MAP_SIZE_H
#define MSY_STORE_LMDB_MAP_SIZE_H

#include "store/store.h"

/* Returns the map_bytes with which to open such a store. */
uint64_t msy_store_growing_map_bytes(uint64_t file_bytes);
/* Raises the map size and the size limit so that a commit of `bytes` fits, even if it copies every
 * page. The map moves, so the store must have no open transaction or background flush, and no other
 * thread may use it. Readers in other processes keep their snapshots, and grow their own maps.
 * Returns false if the process lacks address space. */
bool msy_store_grow_map(struct msy_store *store, uint64_t bytes);

#endif
