/* SPDX-License-Identifier: Apache-2.0 */
/* Pushes new changes to peers without waiting for a request (docs/internals/protocol.md, section
 * 6). */
#ifndef MSY_SYNC_SERVE_PUSH_H
#define MSY_SYNC_SERVE_PUSH_H

#include "peer/peer.h"

/* When a session's send backlog exceeds this size, changes of normal priority are announced instead
 * of pushed. */
#define MSY_PUSH_OUT_BYTES_MAX (1u << 20)

struct msy_store_txn;

/* A change to push. It is durable here, or is about to be. */
struct msy_push {
    bool early;         /* True if the change is not yet durable here. */
    struct msy_tip tip; /* If the actor has forked, tip.actor is the id of the branch. */
    bool first;         /* True if the change is the first of its actor or branch. */
    bool fork_line;     /* True if the change is on a branch of a forked actor. */
    bool has_before;
    struct msy_tip before; /* If has_before is set, the change that precedes this epoch or
                              branch. */
    struct msy_actor twin; /* The other branch of the fork. A peer with that branch also has the
                              change `before`. */
    meshsync_bytes change;
    enum msy_rank rank;
    bool has_device;
    uint8_t device[MSY_DEVICE_BYTES];
};

/* Fills in `item` from the change's header. Does not replace actor ids with the ids of fork
 * branches. If `hash` is NULL, computes the change's hash. */
meshsync_status msy_push_read(struct msy_mesh *mesh, meshsync_bytes change, const uint8_t *hash,
                              struct msy_push *item, meshsync_bytes *body);
/* Pushes the change if the peer lacks it and the limits allow it. Does nothing if the peer has
 * asked us not to push that device's changes. */
void msy_push_to(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                 struct msy_channel *channel, struct msy_push *item);
meshsync_status msy_push_on_prune(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);
/* Forwards changes that are verified but not yet durable here. Only peers that support such early
 * pushes receive them. */
void msy_push_verified(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Pushes the log records after `lsn` to a reconnecting peer, if there are only a few and the peer
 * has no other session. */
void msy_push_missing(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                      struct msy_channel *channel, struct msy_mesh_space *space, uint64_t lsn);

#endif
