/* SPDX-License-Identifier: Apache-2.0 */
/* Removes the bytes of old records from the journal, after an erasure. */
#ifndef MSY_STORE_JOURNAL_WIPE_H
#define MSY_STORE_JOURNAL_WIPE_H

#include "store/store.h"

/* Flushes the store and empties its journal. The calling thread must have no write transaction. */
meshsync_status msy_store_wipe_journal(struct msy_store *base);

#endif
