/* SPDX-License-Identifier: Apache-2.0 */
/* Brings the index and the data files into agreement when a store is opened for writing. */
#ifndef MSY_CONTENT_STORE_RECOVER_H
#define MSY_CONTENT_STORE_RECOVER_H

#include "content_store/index.h"

/* Removes what a crash left unindexed, and forgets files that are gone. If the index is new, it
 * first hashes and indexes all files. */
meshsync_status msy_cs_recover(struct msy_cstore *store, bool is_new);

#endif
