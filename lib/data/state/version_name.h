/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Names a state with a version token, however many heads the state has.
 *
 * If no ten changes cover the state, it gets a local token, which names a position in this store's
 * log. A local token may end with a cover: the changes of a later state, for which other nodes can
 * wait.
 */
#ifndef MSY_STATE_VERSION_NAME_H
#define MSY_STATE_VERSION_NAME_H

#include "state/state.h"

/* One space as a read transaction shows it. */
struct msy_version_state {
    struct msy_store_txn *txn;
    struct msy_alloc *alloc;
    uint32_t space;
};

struct msy_local_token {
    uint8_t store[16];
    uint64_t lsn; /* The position of `last`, or 0 if that change was compacted. */
    struct msy_tip last;
    meshsync_token cover; /* May be empty. */
};

/* Returns false unless the token is a well-formed local token. `local` may be NULL. */
bool msy_local_token_read(const meshsync_token *token, struct msy_local_token *local);
/* Fails with E_NOT_FOUND unless the token names a position in this store's log. */
meshsync_status msy_local_token_check(struct msy_store_txn *txn, uint32_t space,
                                      const struct msy_local_token *local, meshsync_error *error);
/* Gets a token for the state, and the number of its heads. */
meshsync_status msy_version_name(const struct msy_version_state *state, meshsync_token *token,
                                 uint64_t *heads_count);
/* Checks whether a change of this node depends on all changes before it in the log. */
meshsync_status msy_version_is_covering(const struct msy_version_state *state,
                                        const meshsync_token *commit, bool *covers);
/* Replaces a local token of this store with the portable token `later` if only merge changes have
 * followed it. Otherwise adds `later` as its cover. */
meshsync_status msy_version_widen(const struct msy_version_state *state,
                                  const meshsync_token *later, meshsync_token *token);

#endif
