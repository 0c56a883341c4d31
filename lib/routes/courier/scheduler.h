/* SPDX-License-Identifier: Apache-2.0 */
/* Gives each space that has a relay or a storage a thread of its own, so that a slow one delays no
 * other space. The scheduler starts, wakes, restarts and stops these threads. A route decides what
 * its thread does, and how long it waits. */
#ifndef MSY_COURIER_SCHEDULER_H
#define MSY_COURIER_SCHEDULER_H

#include "node/common.h"

/* The first member of a route's own struct for one space. It lasts until the node closes. */
struct msy_route_thread {
    struct msy_route_thread *next;
    struct msy_scheduler *scheduler;
    meshsync_node *node;
    uint32_t space;
    pthread_t thread;
    bool joinable, running;
    bool woken;       /* The route clears this and the next flag when it looks for work. */
    bool has_commits; /* Files and callers wake the thread too. */
};

struct msy_route_kind {
    const char *name, *thread_name;
    size_t thread_bytes; /* The size of the route's own struct, which starts as zeros. */
    bool (*is_mentioned)(struct msy_alloc *alloc, struct msy_store_txn *txn, uint32_t first);
    /* Runs until the space needs no thread, or the scheduler stops. A failure is retried. */
    meshsync_status (*serve)(struct msy_route_thread *thread);
    /* These may be NULL, and run with the lock held. */
    void (*init)(struct msy_route_thread *thread);
    void (*fini)(struct msy_route_thread *thread);
    void (*wake)(struct msy_route_thread *thread); /* Ends a wait outside msy_route_wait(). */
    void (*cancel)(struct msy_route_thread *thread);
};

struct msy_scheduler {
    const struct msy_route_kind *kind;
    meshsync_node *node;
    pthread_mutex_t lock; /* Guards the threads, including the route's own members. */
    pthread_cond_t changed;
    _Atomic bool started;
    _Atomic uint32_t running;
    struct msy_route_thread *threads;
};

meshsync_status msy_scheduler_init(struct msy_scheduler *scheduler, meshsync_node *node,
                                   const struct msy_route_kind *kind);
void msy_scheduler_start(struct msy_scheduler *scheduler);
/* Stopping takes two steps, between which a route can cancel its requests. */
void msy_scheduler_cancel(struct msy_scheduler *scheduler);
void msy_scheduler_join(struct msy_scheduler *scheduler);
void msy_scheduler_fini(struct msy_scheduler *scheduler);
/* Starts and wakes threads for the effects of a batch. NULL only wakes them. */
void msy_scheduler_changed(struct msy_scheduler *scheduler,
                           const struct msy_replica_effects *effects);

/* ---- The caller of these three holds the lock. ---- */

/* Returns NULL if the space has never had a thread. */
struct msy_route_thread *msy_scheduler_find(const struct msy_scheduler *scheduler, uint32_t space);
/* Wakes or starts the thread of a space. Returns E_UNREACHABLE unless the scheduler is started. */
meshsync_status msy_scheduler_hire(struct msy_scheduler *scheduler, uint32_t space,
                                   meshsync_error *error);
void msy_route_wake(struct msy_route_thread *thread);

/* Waits until a monotonic time, or until the scheduler stops. Returns true if it was woken. */
bool msy_route_wait(struct msy_route_thread *thread, uint64_t until_ms);

#endif
