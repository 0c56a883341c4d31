/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a store flush on a thread of its own, so that commits continue meanwhile. */
#ifndef MSY_STORE_BACKGROUND_FLUSH_H
#define MSY_STORE_BACKGROUND_FLUSH_H

#include <pthread.h>

#include "store/store.h"

/* The type of msy_thread_start(), which the core cannot call itself. */
typedef meshsync_status (*msy_store_thread_fn)(pthread_t *thread, const char *name, bool detached,
                                               void *(*run)(void *user), void *user,
                                               meshsync_error *error);

/* Call it before the first write to a store from msy_store_open_lmdb(). `bytes` limits both
 * memtables together, and 0 selects the default. A thread exists only during a flush. */
void msy_store_flush_in_background(struct msy_store *store, uint64_t bytes,
                                   msy_store_thread_fn start);
/* Like msy_store_flush(), but after sustained writes it works in the background, so that the next
 * commit need not wait. Call it repeatedly while the store is idle. */
meshsync_status msy_store_flush_idle(struct msy_store *store);
/* Lets readers keep reading after they drop their privileges. A writer creates an empty journal for
 * them to open. A privileged reader that finds none asks for a flush of each commit. */
void msy_store_share_journal(struct msy_store *store);

#endif
