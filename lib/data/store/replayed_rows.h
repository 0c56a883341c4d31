/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a node free the journal rows that its read-only store has replayed. */
#ifndef MSY_STORE_REPLAYED_ROWS_H
#define MSY_STORE_REPLAYED_ROWS_H

#include "store/store.h"

/* Called under the store's lock once the rows are worth freeing. Returns true if it has arranged
 * for periodic calls of msy_store_trim_replayed(). */
typedef bool (*msy_store_replayed_fn)(void *user);

/* For a read-only store from msy_store_open_lmdb(). A NULL `fn` ends the calls. */
void msy_store_on_replayed(struct msy_store *store, msy_store_replayed_fn fn, void *user);
/* Calls that function if it is due. The caller holds the store's lock. */
void msy_store_notice_replayed(struct msy_store *store);
/* Frees the rows if they are unused and outdated. Returns true if it must be called again. */
bool msy_store_trim_replayed(struct msy_store *store);

#endif
