/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer: the thread that runs the replica machine. Commits, changes from peers and work on
 * spaces wait for it in an inbox. The writer takes all that wait, in order, into one transaction of
 * the store, and then answers their callers. After a failed step it restarts the machine.
 *
 *          work, or the tick is due                 a blocked caller's commit
 *    BUSY <------------------------- IDLE (idle) -----------------------------> LED (idle, led)
 *    BUSY -------------------------> IDLE <------------------------------------ LED
 *
 * Only one thread at a time runs the machine: the writer's thread, or a caller that does its own
 * commit while the thread is idle ("leads").
 */
#ifndef MSY_NODE_WRITER_H
#define MSY_NODE_WRITER_H

#include <pthread.h>
#include <stdatomic.h>

#include "node/bounds.h"
#include "node/helper.h"
#include "node/simulation.h"
#include "node/wakeup.h"
#include "node/work.h"
#include "replica/replica.h"

enum { MSY_WRITER_WAKEUPS = 4 };

struct msy_writer {
    meshsync_node *node;                     /* NULL: not begun, also in a simulation. */
    const struct msy_simulation *simulation; /* Does all work instead; lent. NULL: none. */
    pthread_t thread;                        /* Must be joined while running is true. */
    bool running;
    atomic_bool ended;         /* The thread has no more work. */
    atomic_int intake_refused; /* Why changes of peers had no room; a reader may clear it. */
    bool checked; /* The store was opened before, so its content needs no further check. */
    _Atomic(pthread_t) self;         /* The thread that runs the machine, or ran it last; 0: none
                                      yet. */
    struct msy_helper_thread helper; /* The machine uses it. */
    struct msy_replica *replica;     /* Only the thread that runs the machine uses the members from
                                      here to lock. NULL: the machine must be opened again. */
    struct msy_replica_effects effects;
    struct msy_replica_event *events; /* Events of the batch; owned, like works. */
    struct msy_work **works;
    uint32_t count;
    uint64_t id_first; /* In this batch works[i] has the id id_first + i. */
    uint64_t sweep_at_ms;
    bool rests;        /* No batch since the last tick. */
    bool refused_full; /* What failed last was work, for lack of room. */
    struct msy_ticking ticking;
    uint32_t last_count; /* Size and duration of the last batch. */
    uint64_t last_us;
    struct msy_replica_stats base; /* Sums of earlier machines. */
    uint32_t wakeups_due;          /* One bit for each wakeup at which a caller has an answer. */
    struct msy_wakeup wakeups[MSY_WRITER_WAKEUPS];

    pthread_mutex_t lock; /* Guards the rest. */
    pthread_cond_t filled;
    pthread_cond_t room;
    struct msy_work *first, **last;
    uint32_t takes; /* Batches begun. */
    uint32_t inbox_count;
    size_t inbox_bytes;
    uint32_t inbox_goal;    /* Not 0: filled is signalled again when this many pieces of work
                               wait. */
    uint32_t inbox_waiting; /* Blocked callers that wait for room. */
    bool idle;              /* The thread waits, so a caller may lead. */
    bool led;               /* A caller runs a batch, and alone uses the members above lock. */
    bool turn;              /* The thread waits for the leading caller; no other caller may lead. */
    bool stopping;
    bool paused;            /* Links are not read until the inbox is half empty. */
    uint64_t assertions;    /* Failed assertions of the process when the node was opened. */
    meshsync_status frozen; /* Not OK: the node has stopped, and every write gets this status. */
    struct msy_replica_stats stats; /* Published after each batch. */
};

/* Opens the replica machine, on the caller's thread. */
meshsync_status msy_writer_init(struct msy_writer *writer, meshsync_node *node,
                                meshsync_error *error);
meshsync_status msy_writer_start(struct msy_writer *writer, meshsync_error *error);
/* Asks the thread to end. It finishes the current batch and cancels all other work. Does not
 * block. */
void msy_writer_stop(struct msy_writer *writer);
void msy_writer_join(struct msy_writer *writer);
void msy_writer_fini(struct msy_writer *writer);

enum msy_writer_put {
    MSY_WRITER_TRY = 0,   /* E_BUSY when the inbox is full. */
    MSY_WRITER_BLOCK = 1, /* Waits for room. */
    MSY_WRITER_FORCE = 2  /* Always accepted: other limits bound the amount of such work. */
};
/* Puts work into the inbox. The writer owns the work if this returns OK, else the caller keeps
 * it. */
meshsync_status msy_writer_put(struct msy_writer *writer, struct msy_work *work,
                               enum msy_writer_put how);
/* Puts work into the inbox and waits for the answer, which is always filled in. The writer always
 * takes ownership of work. */
meshsync_status msy_writer_call(struct msy_writer *writer, struct msy_work *work,
                                struct msy_answer *answer);
/* True when the inbox is so full that links must not be read, and until half of it is empty again.
 * The writer then calls msy_network_again(). */
bool msy_writer_busy(struct msy_writer *writer);
/* True when the thread has ended after msy_writer_stop(). Joins it. */
bool msy_writer_ended(struct msy_writer *writer);
/* True on the thread that runs the machine: the writer's own, or a leading caller's. */
bool msy_writer_here(const struct msy_writer *writer);
void msy_writer_get_stats(struct msy_writer *writer, struct msy_replica_stats *stats);

#endif
