/* SPDX-License-Identifier: Apache-2.0 */
/* Tells without a transaction whether what was read from a store is still current. */
#ifndef MSY_STORE_COMMIT_COUNT_H
#define MSY_STORE_COMMIT_COUNT_H

#include "store/store.h"

/* Returns a number that changes once a commit is visible, or 0 if another process writes. */
uint64_t msy_store_commits(struct msy_store *store);

#endif
