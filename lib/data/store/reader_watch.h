/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a read-only store notice that it was deleted or replaced. */
#ifndef MSY_STORE_READER_WATCH_H
#define MSY_STORE_READER_WATCH_H

#include "store/store.h"

/* From now on, msy_store_begin() returns E_STATE once the data file was deleted or replaced, or the
 * META row `id_key` has changed. Call it before other threads use the store. */
void msy_store_watch_reader(struct msy_store *store, const char *id_key, uint64_t (*now_ms)(void));

struct journaled_store;
/* The others need the store's `turn`. This one checks the files if that is due. */
bool msy_journaled_reader_is_lost(struct journaled_store *store);
/* True if a new B-tree snapshot is older than the previous one. */
bool msy_journaled_reader_went_back(struct journaled_store *store, struct msy_store_txn *rows);
/* False if a new, complete snapshot has the id of another store. */
bool msy_journaled_reader_accepts(struct journaled_store *store, struct msy_store_txn *txn);

#endif
