/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Zeroes the bytes of the data file that belong to no row, so that deleted rows leave no trace. See
 * "Scrubbing" in docs/internals/storage.md.
 *
 * Both steps may be interrupted and repeated. One thread at a time may run them, outside a
 * transaction, while others read and write. They do nothing for a store in memory.
 */
#ifndef MSY_STORE_SCRUB_H
#define MSY_STORE_SCRUB_H

#include "store/store.h"

/* Zeroes the unused bytes within the pages of the last commit, and gets that commit's number. */
meshsync_status msy_store_scrub_used(struct msy_store *store, int folder_fd, uint64_t *commit,
                                     meshsync_error *error);
/* Then zeroes the free pages. Returns E_BUSY while a snapshot from `commit` or before is open. */
meshsync_status msy_store_scrub_free(struct msy_store *store, int folder_fd, uint64_t commit,
                                     meshsync_error *error);

#endif
