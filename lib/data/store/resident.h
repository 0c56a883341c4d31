/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps work that reads much of a store from making all of it resident. */
#ifndef MSY_STORE_RESIDENT_H
#define MSY_STORE_RESIDENT_H

#include "store/store.h"

/* Belongs to one caller and one store. Starts zeroed. */
struct msy_store_resident {
    uint64_t floor_bytes; /* The least that the process has had mapped since the last release. */
    uint32_t weight;      /* Of the calls since the last measurement. */
};
/* The weight of a lookup that is likely to touch a new page. Others have 1. */
enum { MSY_RESIDENT_RANDOM = 16 };

/* Call this for each lookup or so. Whenever the process has mapped a few MiB more, it unmaps the
 * store's pages. They stay in the page cache, and all pointers into them stay valid. It also keeps
 * the memtable small for a while. Does nothing for a store that is read-only or in memory. */
void msy_store_limit_resident(struct msy_store *store, struct msy_store_resident *resident,
                              uint32_t weight);
/* For lib/data/store: measures at once, and leaves the memtable's size alone. */
struct msy_lmdb_store;
void msy_lmdb_limit_resident(const struct msy_lmdb_store *tree,
                             struct msy_store_resident *resident);

struct MDB_env;
/* Returns the memory of a new writer's empty page lists to the system, until they are used. */
void msy_lmdb_unmap_page_lists(struct MDB_env *env);

#endif
