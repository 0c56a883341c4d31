/* SPDX-License-Identifier: Apache-2.0 */
/* The size of LMDB's memory map. */
#ifndef MSY_STORE_LMDB_MAP_SIZE_H
#define MSY_STORE_LMDB_MAP_SIZE_H

#include "store/store.h"

struct MDB_env;

/* Returns the size to use for the memory map. This is `wanted`, or less if the process lacks
 * address space. The size is never reduced below 9/8 of the file size. */
uint64_t msy_lmdb_map_bytes(uint64_t wanted, uint64_t file_bytes);
/*
 * Returns a new size for a reader's memory map after the file has outgrown the map. If address
 * space allows, this is twice the larger of the file size and the current map size. The writer's
 * map size is not used, because it might not fit in this process. A failed resize would leave LMDB
 * without a map.
 */
size_t msy_lmdb_map_more(struct MDB_env *env);
/* Doubles the size of the memory map. No transaction may be open. Returns false if the map cannot
 * grow. */
bool msy_lmdb_widen(struct msy_store *store);

/* Returns the first map_bytes of a store whose address space grows with its data. */
uint64_t msy_store_growing_map_bytes(uint64_t file_bytes);
/* Raises the map size and the size limit so that a commit of `bytes` fits, even if it copies every
 * page. The map moves, so the store must have no open transaction or background flush, and no other
 * thread may use it. Readers in other processes keep their snapshots, and grow their own maps.
 * Returns false if the process lacks address space. */
bool msy_store_grow_map(struct msy_store *store, uint64_t bytes);

#endif
