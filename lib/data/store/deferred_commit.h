/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Commits that return before they are durable, so that the next write transaction can be built
 * during the sync. That transaction sees the deferred commit. Readers see it only after its sync.
 * At most one commit is syncing: the next commit first waits for it.
 */
#ifndef MSY_STORE_DEFERRED_COMMIT_H
#define MSY_STORE_DEFERRED_COMMIT_H

#include "store/store.h"

/* Like msy_store_commit(). If the store defers the commit, it sets *ticket to a number above 0,
 * which must be passed to msy_store_await(). Otherwise *ticket is 0, and the result is final. */
meshsync_status msy_store_commit_deferred(struct msy_store_txn *txn, uint64_t *ticket);
/* Waits until a deferred commit is durable and visible. Returns E_IO if it was discarded instead;
 * all commits between it and this call have then failed too. Call outside a write transaction. */
meshsync_status msy_store_await(struct msy_store *store, uint64_t ticket);

#endif
