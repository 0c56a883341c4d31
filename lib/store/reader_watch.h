/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a read-only store notice that it was deleted or replaced. */
#ifndef MSY_STORE_READER_WATCH_H
#define MSY_STORE_READER_WATCH_H

#include "store/store.h"

/* From now on, msy_store_begin() returns E_STATE once the data file was deleted or replaced, or the
 * META row `id_key` has changed. Call it before other threads use the store. */
void msy_store_watch_reader(struct msy_store *store, const char *id_key, uint64_t (*now_ms)(void));

#endif
