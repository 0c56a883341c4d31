/* SPDX-License-Identifier: Apache-2.0 */
/*
 * The writer thread, which runs the replica state machine. Commits, changes from peers and
 * operations on spaces wait in its inbox. The writer applies all waiting items, in order, in one
 * store transaction, and then delivers their results. After a failed step it restarts the state
 * machine.
 *
 *          work, or the tick is due                 a blocked caller's commit
 *    BUSY <------------------------- IDLE (idle) -----------------------------> LED (idle, led)
 *    BUSY -------------------------> IDLE <------------------------------------ LED
 *
 * Only one thread at a time runs the state machine. That is either the writer thread, or a caller
 * that runs its own commit while the writer thread is idle. Such a caller is said to "lead".
 */
#ifndef MSY_NODE_WRITER_H
#define MSY_NODE_WRITER_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/limits.h"
#include "node/hash_thread.h"
#include "node/simulation.h"
#include "node/wakeup.h"
#include "node/work.h"
#include "replica/replica.h"

/* Maximum bytes and work items in the writer's inbox. Above either limit, asynchronous commits fail
 * with E_BUSY and blocking commits wait. */
#define MSY_INBOX_BYTES_MAX (64u << 20)
#define MSY_INBOX_COUNT_MAX 65536u
#define MSY_BATCH_BYTES_MAX (1u << 20)
#define MSY_GATHER_US_MAX 2000
#define MSY_WRITER_SWEEP_MS 10000

/* Intervals in ms between ticks of the replica state machine, and between sweeps for the reader
 * slots of dead processes. */
#define MSY_WRITER_TICK_MS 1000

enum { MSY_WRITER_WAKEUPS = 4 };

struct msy_writer {
    meshsync_node *node;                     /* NULL if the writer is not initialized, as in a
                                                simulation. */
    const struct msy_simulation *simulation; /* Borrowed. If not NULL, the simulator does all the
                                                work. */
    pthread_t thread;                        /* Must be joined while running is true. */
    bool running;
    atomic_bool ended; /* The thread has finished its work and is exiting. */
    atomic_int
        receive_refused; /* The "full" status with which changes from peers were last refused. A
                            sync round resets it. */
    bool checked; /* The state machine has opened the store before, so skip the content check. */
    _Atomic(pthread_t) self;         /* The thread that runs the state machine or ran it last, or
                                        0. */
    struct msy_helper_thread helper; /* Hashing thread for the state machine. */
    /* NULL if the state machine must be reopened. Only the thread that runs the state machine uses
     * the members from here to lock. */
    struct msy_replica *replica;
    struct msy_replica_effects effects;
    struct msy_replica_event *events; /* Events of the batch. Owned, as is works. */
    struct msy_work **works;
    uint32_t count;
    uint64_t id_first; /* In this batch works[i] has the id id_first + i. */
    uint64_t sweep_at_ms;
    bool quiet;        /* No batch has run since the last tick. */
    bool refused_full; /* The last failure was a batch refused by a full store or disk. */
    struct msy_clock_trust ticking;
    uint32_t last_count; /* Size and duration of the last batch. */
    uint64_t last_us;
    struct msy_replica_stats base; /* Totals from earlier instances of the state machine. */
    uint32_t wakeups_due;          /* One bit for each wakeup that has a caller with a result. */
    struct msy_wakeup wakeups[MSY_WRITER_WAKEUPS];

    pthread_mutex_t lock; /* Guards the members below. */
    pthread_cond_t filled;
    pthread_cond_t not_full;
    struct msy_work *first, **last;
    uint32_t batches; /* Number of batches taken so far. */
    uint32_t inbox_count;
    size_t inbox_bytes;
    uint32_t inbox_goal;    /* If not 0, signal `filled` when the inbox reaches this many items. */
    uint32_t inbox_waiting; /* Number of callers blocked on a full inbox. */
    bool idle;              /* The thread is waiting, so a caller may lead. */
    bool led;               /* A caller is running a batch and has exclusive use of the members
                               above lock. */
    bool thread_waiting;    /* The thread is waiting for the leading caller, and no other caller may
                               lead. */
    bool stopping;
    bool paused;            /* Backpressure: connections are not read (see msy_writer_busy()). */
    uint64_t assertions;    /* The process's count of failed assertions when the node was opened. */
    meshsync_status frozen; /* If not OK, writing has stopped and every write fails with this
                               status. */
    struct msy_replica_stats stats; /* Published after each batch. */
};

/* Initializes the writer and opens the replica state machine on the caller's thread. */
meshsync_status msy_writer_init(struct msy_writer *writer, meshsync_node *node,
                                meshsync_error *error);
meshsync_status msy_writer_start(struct msy_writer *writer, meshsync_error *error);
/* Asks the thread to stop, without blocking. The thread finishes the current batch and cancels all
 * other work. */
void msy_writer_stop(struct msy_writer *writer);
void msy_writer_join(struct msy_writer *writer);
void msy_writer_fini(struct msy_writer *writer);

enum msy_writer_put {
    MSY_WRITER_TRY = 0,   /* Fail with E_BUSY if the inbox is full. */
    MSY_WRITER_BLOCK = 1, /* Wait until the inbox has space. */
    MSY_WRITER_FORCE = 2  /* Ignore the inbox limits. Other limits bound such work. */
};
/* Puts a work item into the inbox. The writer takes ownership only if this returns OK. */
meshsync_status msy_writer_put(struct msy_writer *writer, struct msy_work *work,
                               enum msy_writer_put how);
/* Submits a work item and waits for the result, which is always stored in *answer. Always takes
 * ownership of work. */
meshsync_status msy_writer_call(struct msy_writer *writer, struct msy_work *work,
                                struct msy_answer *answer);
/* Returns true while the network must not read from its connections: from when the inbox exceeds
 * MSY_INBOX_BYTES_HIGH until it has drained to half of that. The writer then calls
 * msy_network_wake(). */
bool msy_writer_busy(struct msy_writer *writer);
/* Returns true, and joins the thread, once the thread has ended after msy_writer_stop(). */
bool msy_writer_ended(struct msy_writer *writer);
/* Returns true on the thread that runs the state machine: the writer thread or a leading caller. */
bool msy_writer_is_current(const struct msy_writer *writer);
void msy_writer_get_stats(struct msy_writer *writer, struct msy_replica_stats *stats);

#endif
