/* SPDX-License-Identifier: Apache-2.0 */
/* Sends live changes (docs/internals/protocol.md, section 6). */
#ifndef MSY_SYNC_SERVE_PUSH_H
#define MSY_SYNC_SERVE_PUSH_H

#include "peer/peer.h"

struct msy_store_txn;

/* A record that is durable, or will be in a moment, as the peers see it. */
struct msy_push {
    bool early;         /* The record is not durable here yet. */
    struct msy_tip tip; /* Named by its chain. */
    bool first;         /* The change is the first of its chain. */
    bool fork_line;     /* The chain is a fork line. */
    bool has_before;
    struct msy_tip before; /* The tip after which the chain begins. */
    struct msy_actor twin; /* A fork line's sibling: a peer that holds twin holds before, too. */
    meshsync_bytes change;
    enum msy_rank rank;
    bool has_device;
    uint8_t device[MSY_DEVICE_BYTES];
};

/* Fills in what the change says of itself, but not the forks that it is part of. hash: NULL if it
 * is not known. */
meshsync_status msy_push_read(struct msy_mesh *mesh, meshsync_bytes change, const uint8_t *hash,
                              struct msy_push *item, meshsync_bytes *body);
/* Pushes the change to a peer that lacks it, if there is room and the peer wants it pushed. */
void msy_push_to(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                 struct msy_channel *channel, struct msy_push *item);
meshsync_status msy_push_on_prune(struct msy_mesh *mesh, struct msy_mesh_link *link,
                                  meshsync_bytes content);
/* Forwards verified changes, which are not durable here yet, to the peers that take them early. */
void msy_push_verified(struct msy_mesh *mesh, const struct msy_mesh_event *event);
/* Pushes the records of the log after lsn, if they are few and the peer has nobody else to ask. */
void msy_push_lacks(struct msy_mesh *mesh, struct msy_store_txn *txn, struct msy_mesh_link *link,
                    struct msy_channel *channel, struct msy_mesh_space *space, uint64_t lsn);

#endif
