/* SPDX-License-Identifier: Apache-2.0 */
/* Upgrades stores of earlier formats (docs/internals/storage.md) when they are opened. */
#ifndef MSY_STORE_UPGRADE_H
#define MSY_STORE_UPGRADE_H

#include "store/lmdb_store.h"

/* Finds the format of a store and upgrades it, in one transaction that takes effect completely or
 * not at all. Call this once, before any other function. Formats 1 and 2 have separate trees for
 * the small tables; a store opened for reading is not upgraded, and is read as it is. Format 1 has
 * no checksums in the small tables. Format 3 must be upgraded before it can be read: E_READ_ONLY if
 * the store is opened for reading. */
meshsync_status msy_lmdb_upgrade(struct msy_lmdb_store *store, struct msy_alloc *alloc);

#endif
