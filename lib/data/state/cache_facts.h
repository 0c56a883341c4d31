/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the facts that meshsync/cache.h reports. */
#ifndef MSY_STATE_CACHE_FACTS_H
#define MSY_STATE_CACHE_FACTS_H

#include <meshsync/cache.h>

#include "state/state.h"

struct msy_cache_listing {
    meshsync_cache_key_fn callback;
    void *user;
    meshsync_bytes path; /* The encoded key, or empty for all keys. */
    bool uncommitted;
    uint64_t since; /* An offset in the transaction's request. */
};

/* `past` is 0 for the current state, and otherwise identifies the snapshot. */
meshsync_status msy_cache_state(struct msy_view *view, const char *collection, uint64_t past,
                                meshsync_cache_state *state, meshsync_error *error);
/* Lists expiry times or uncommitted keys. */
meshsync_status msy_cache_list(struct msy_view *view, const char *collection,
                               const struct msy_cache_listing *list, meshsync_error *error);
/* Lists the keys that a request, which may be NULL, writes from list->since on. */
meshsync_status msy_cache_list_since(const struct msy_request *request, const char *collection,
                                     const struct msy_cache_listing *list, meshsync_error *error);
/* Starts a new generation. Call it in each transaction that repairs the state. */
meshsync_status msy_cache_note_repair(struct msy_store_txn *txn);

#endif
