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
 *
 * With a backlog, the writer thread builds the next batch while the store syncs the previous one
 * (store/deferred_commit.h). Results are still delivered in order, each after its sync.
 *
 * The writer of a client has no state machine. It sends each batch to the folder's owner.
 */
#ifndef MSY_NODE_WRITER_GROUP_COMMIT_H
#define MSY_NODE_WRITER_GROUP_COMMIT_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/limits.h"
#include "node/background_pace.h"
#include "node/hash_thread.h"
#include "node/simulation.h"
#include "node/wakeup.h"
#include "node/work_item.h"
#include "node/writer_batch.h"
#include "node/writer_inbox.h"
#include "replica/replica.h"

/* Maximum size of the writer's inbox, in bytes. While the inbox is full, asynchronous commits fail
 * with E_BUSY and blocking commits wait. */
#define MSY_INBOX_BYTES_MAX (64u << 20)
/* Maximum number of work items in the writer's inbox. */
#define MSY_INBOX_COUNT_MAX 65536u
/* When the inbox holds more bytes than this, the node stops reading from its connections. Reading
 * resumes when the inbox has drained to half of this size. */
#define MSY_INBOX_BYTES_HIGH (16u << 20)
/* Interval between TICK events for the replica state machine, in ms. */
#define MSY_WRITER_TICK_MS 1000
/* Interval in ms at which the writer frees LMDB reader slots that belong to dead processes. */
#define MSY_WRITER_SWEEP_MS 10000
/* Maximum number of work items in one batch, that is, in one store transaction. */
#define MSY_BATCH_COUNT_MAX 4096u
/* Maximum number of ops in one batch. This limits the number of dirty store pages. */
#define MSY_BATCH_OPS_MAX 131072
/* Maximum size of one batch, in bytes. Larger batches would gain little, because writing a megabyte
 * already takes longer than a disk sync. Much larger ones would also bypass the store's journal. */
#define MSY_BATCH_BYTES_MAX (1u << 20)

enum { MSY_WRITER_WAKEUPS = 4 };

struct msy_writer {
    meshsync_node *node;                     /* NULL if the writer is not initialized, as in a
                                                simulation. */
    const struct msy_simulation *simulation; /* Borrowed. If not NULL, the simulator does all the
                                                work. */
    pthread_t thread;                        /* Must be joined if `running` is true. */
    bool running;
    atomic_bool ended; /* True if the thread has finished its work and is exiting. */
    atomic_int
        receive_refused; /* E_STORE_FULL or E_DISK_FULL if changes from peers could not be stored
                            for lack of space, or E_IO for a lost store. A sync round resets it. */
    bool checked; /* True once the state machine has been opened successfully. Reopening it then
                     skips the check of the store's content. */
    _Atomic(pthread_t) self;         /* The thread that runs the state machine or ran it last, or
                                        0. */
    struct msy_helper_thread helper; /* Hashing thread for the state machine. */
    /* The fields from here to `lock` belong to the thread that runs the state machine. */
    struct msy_replica *replica;      /* NULL if the state machine must be reopened. */
    struct msy_replica_event *events; /* The events of `batch`. Owned. */
    struct msy_writer_batch batch;    /* The batch that is being built. */
    struct msy_writer_batch syncing;  /* The previous batch, if it is not yet answered. The inbox is
                                         then not empty, so the writer does not become idle. */
    uint64_t id_first;                /* The first id of the next batch. */
    size_t batch_bytes; /* Current size limit of a batch that the writer thread takes. */
    uint64_t sweep_at_ms;
    bool quiet;        /* True if no batch has run since the last tick. */
    bool refused_full; /* True if the most recent failure was a batch that failed because the store
                          or disk was full, or was a disk error. */
    struct msy_clock_trust ticking;
    struct msy_background_pace pace;
    uint32_t last_count; /* Number of work items in the last batch. last_us is that batch's
                            duration. */
    uint64_t last_us;
    struct msy_replica_stats base; /* Statistics accumulated before the state machine was last
                                      reopened. */
    uint32_t wakeups_due;          /* Bit i is set if a result is ready for a caller that waits on
                                      wakeups[i]. */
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
    bool idle;              /* True while the writer thread is waiting for work. A caller may then
                               run its commit on its own thread. */
    bool led;               /* True while an application thread is running a batch. That thread then
                               has exclusive use of the fields above `lock`. */
    /* True while the writer thread waits for an application thread to finish a batch. No other
     * application thread may start a batch meanwhile. */
    bool thread_waiting;
    uint64_t work_at_us; /* When the next step of background work is due, or 0 if none is. */
    bool stopping;
    bool paused;            /* True while the network must not read from its connections, as
                               backpressure (see msy_writer_busy()). */
    uint64_t assertions;    /* The process's count of failed assertions when the node was opened. */
    meshsync_status frozen; /* If not OK, writing has stopped and every write fails with this
                               status. */
    struct msy_replica_stats stats; /* A copy of the statistics for other threads, updated after
                                       each batch. */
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

/* Runs the commits that are linked from `work` on the calling thread if the writer thread is idle.
 * This saves two thread wake-ups, which together take as long as a commit. Items that exceed one
 * batch are left to the writer thread. Returns false if the caller must queue the items instead. */
bool msy_writer_lead(struct msy_writer *writer, struct msy_work *work);
/* Submits a work item and waits for the result, which is always stored in *answer. Always takes
 * ownership of work. */
meshsync_status msy_writer_call(struct msy_writer *writer, struct msy_work *work,
                                struct msy_answer *answer);
/* Returns true if the thread has ended after msy_writer_stop(). In that case also joins the
 * thread. */
bool msy_writer_ended(struct msy_writer *writer);
/* Returns true if the calling thread is running the state machine. That is the writer thread, or a
 * caller that is running its own commit. */
bool msy_writer_is_current(const struct msy_writer *writer);
void msy_writer_get_stats(struct msy_writer *writer, struct msy_replica_stats *stats);

#endif
