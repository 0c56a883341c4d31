/* SPDX-License-Identifier: Apache-2.0 */
/* Upgrades stores of earlier formats (docs/internals/storage.md) when they are opened. */
#ifndef MSY_STORE_FORMAT_UPGRADE_H
#define MSY_STORE_FORMAT_UPGRADE_H

#include "store/lmdb_store.h"

/*
 * Detects the format of a store and upgrades it in one atomic transaction. Call this once, before
 * any other use of the store.
 *
 * Formats 1 and 2 have separate trees for the small tables, and format 1 has no checksums in them.
 * A read-only store in these formats is read without an upgrade. Format 3 cannot be read without an
 * upgrade, so a read-only store returns E_READ_ONLY.
 */
meshsync_status msy_lmdb_upgrade(struct msy_lmdb_store *store, struct msy_alloc *alloc);

#endif
