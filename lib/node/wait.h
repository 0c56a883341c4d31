/* SPDX-License-Identifier: Apache-2.0 */
/* Waits for versions and for peers, blocking or not, and gets the current version. */
#ifndef MSY_NODE_WAIT_H
#define MSY_NODE_WAIT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include <meshsync/sync.h>
#include <meshsync/write.h>

#include "clock/vector.h"
#include "node/news.h"

struct msy_work;

/* Commits and callers that wait for peers without blocking. */
struct msy_waits {
    /* Only the network's thread uses the members from here to due. */
    struct msy_work *works; /* Owned. */
    uint64_t at_ms;         /* The first deadline of works. */
    bool version;           /* Some wait for a version, which a commit may bring. */

    _Atomic bool due; /* What peers hold has changed. */

    pthread_mutex_t lock; /* Guards the rest. */
    bool open;            /* The network runs, so commits may wait. */
    uint32_t count;
    struct msy_work *added; /* Not yet among works; owned. */
};

/* What to wait for: this node has all tips, and k peers have each of them. */
struct msy_wait {
    const struct msy_tip *tips; /* Lent for the call. */
    uint32_t count;             /* 0: the current heads. */
    uint32_t k;
    const uint8_t *peer; /* 32 bytes, lent for the call: only this device counts, and k is 1. It may
                            be our own. NULL: all peers count. */
    bool agreed;         /* Only peers count whose digest was equal since the tips are here. */
    uint64_t deadline_ms;
};

/* Blocks. When the deadline is over, it looks once. E_TIMEOUT, E_UNREACHABLE, E_CANCELLED. */
meshsync_status msy_wait_for(meshsync_space *space, const struct msy_wait *wait,
                             meshsync_error *error);
/* The same without blocking, for one tip or more: calls back once, on the network's thread, if this
 * returns OK. Also E_BUSY. */
meshsync_status msy_wait_later(meshsync_space *space, const struct msy_wait *wait,
                               meshsync_commit_fn callback, void *user, meshsync_error *error);
/* Waits until a joined space has its first data. E_TIMEOUT, E_UNREACHABLE, E_CANCELLED. */
meshsync_status msy_wait_synced(meshsync_space *space, uint64_t deadline_ms, meshsync_error *error);
/* As msy_refusal_own(). */
meshsync_status msy_wait_refusal(meshsync_node *node, uint32_t space, meshsync_refusal *refusal);
/* If this device knows why it is not admitted, sets error to E_TIMEOUT with that message. */
bool msy_wait_explain(meshsync_node *node, uint32_t space, meshsync_error *error);
/* The heads of a space. */
meshsync_status msy_wait_heads(meshsync_space *space, struct msy_vector *heads,
                               meshsync_error *error);
/* Blocks until the node has news: OK, E_TIMEOUT or E_CANCELLED. A node opened for reading gets no
 * news, so this returns OK after a short pause and the caller looks again. */
meshsync_status msy_wait_news(meshsync_node *node, enum msy_news_kind what, uint64_t version,
                              uint64_t deadline_ms);

meshsync_status msy_waits_init(struct msy_waits *waits);
void msy_waits_fini(struct msy_waits *waits);
/* Lets commits wait for peers. Call this before the network starts. */
void msy_waits_open(struct msy_waits *waits);
/* Takes a durable commit that waits for peers, and answers it later. False: the network is not
 * started, or too many commits wait. From any thread. */
bool msy_waits_add(meshsync_node *node, struct msy_work *work);
/* On the network's thread: answers the commits whose peers have them, or whose time is over.
 * committed: there was a commit. Returns the first deadline of the others. */
uint64_t msy_waits_run(meshsync_node *node, bool committed);
/* Cancels all that wait, and takes no more. On the network's thread, or without one. */
void msy_waits_end(meshsync_node *node);

#endif
