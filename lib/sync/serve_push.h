/* SPDX-License-Identifier: Apache-2.0 */
/* Pushes new changes to peers without waiting for a request (docs/internals/protocol.md, section
 * 6). */
#ifndef MSY_SYNC_SERVE_PUSH_H
#define MSY_SYNC_SERVE_PUSH_H

#include "peer/peer.h"

/* Send backlog of a session above which changes of normal priority are announced instead of
 * pushed. */
#define MSY_PUSH_OUT_BYTES_MAX (1u << 20)

struct msy_store_txn;

/* A change to push. It is durable here, or is about to be. */
struct msy_push {
    bool early;         /* The change is not yet durable here. */
    struct msy_tip tip; /* tip.actor is the id of the change's chain. */
    bool first;         /* The change is the first of its chain. */
    bool fork_line;     /* The chain is a fork line. */
    bool has_before;
    struct msy_tip before; /* The tip after which the chain starts, if has_before is set. */
    struct msy_actor twin; /* The sibling of a fork line. A peer that has it also has `before`. */
    meshsync_bytes change;
    enum msy_rank rank;
    bool has_device;
    uint8_t device[MSY_DEVICE_BYTES];
};

/* Fills in `item` from the change's header, without resolving forks. If `hash` is NULL, it is
 * computed. */
meshsync_status msy_push_read(struct msy_mesh *mesh, meshsync_bytes change, const uint8_t *hash,
                              struct msy_push *item, meshsync_bytes *body);
/* Pushes the change if the peer lacks it, has not pruned its device, and the limits allow it. */
void msy_push_to(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                 struct msy_channel *channel, struct msy_push *item);
meshsync_status msy_push_on_prune(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);
/* Forwards verified changes that are not yet durable here to the peers that accept early pushes. */
void msy_push_verified(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Pushes the log records after `lsn` to a peer that has no other session, if they are few. */
void msy_push_missing(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                      struct msy_channel *channel, struct msy_mesh_space *space, uint64_t lsn);

#endif
