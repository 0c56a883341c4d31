/* SPDX-License-Identifier: Apache-2.0 */
/* The progress monitor. Blocking calls wait here for a commit, for an update from a peer, or for
 * the node to close. Closing a node waits here until the last blocking call has returned. */
#ifndef MSY_NODE_PROGRESS_MONITOR_H
#define MSY_NODE_PROGRESS_MONITOR_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include <meshsync/status.h>

/* The kind of progress that a caller waits for. */
enum msy_progress_kind {
    MSY_PROGRESS_COMMITS = 0, /* A commit on this node. */
    MSY_PROGRESS_PEERS = 1    /* A commit, or new information about which changes a peer has. */
};

struct msy_progress {
    _Atomic uint64_t moved_ms; /* The last call of msy_progress_moved(), or 0. */
    pthread_mutex_t lock;      /* Guards the members below. */
    pthread_cond_t changed;
    uint64_t version;                         /* Incremented on every signal. */
    uint32_t calls;                           /* Number of calls in progress that may block. */
    uint32_t waiting[MSY_PROGRESS_PEERS + 1]; /* Number of waiting callers of each kind. */
    bool closing;
};

meshsync_status msy_progress_init(struct msy_progress *news);
void msy_progress_fini(struct msy_progress *news);
/* Reports progress to waiting threads. Does not wake any thread if none is waiting for this kind of
 * progress. */
void msy_progress_signal(struct msy_progress *news, enum msy_progress_kind kind);
/* Notes that bytes of a transfer have just crossed a relay connection, in either direction, so that
 * no wait times out. Polls and heartbeats do not count. It is cheap, and any thread may call it. */
void msy_progress_moved(struct msy_progress *news);
/* Returns the progress counter. Read the counter before checking a condition, then pass the value
 * to msy_progress_wait(). */
uint64_t msy_progress_version(struct msy_progress *news);
/* Waits until the progress counter differs from `version`. Progress of any kind increments the
 * counter, so the caller must check its condition again. Returns E_TIMEOUT after the deadline
 * (monotonic ms), and E_CANCELLED if the node is closing. */
meshsync_status msy_progress_wait(struct msy_progress *news, enum msy_progress_kind kind,
                                  uint64_t version, uint64_t deadline_ms);
/* Sleeps for ms milliseconds, ignoring progress. Returns false, without further delay, if the node
 * is closing. */
bool msy_progress_sleep(struct msy_progress *news, uint64_t ms);
/* Call msy_progress_enter() before an operation that may block, and msy_progress_leave() after it.
 * msy_progress_enter() returns E_CANCELLED if the node is closing. */
meshsync_status msy_progress_enter(struct msy_progress *news);
void msy_progress_leave(struct msy_progress *news);
/* msy_progress_close() wakes all waiting callers. msy_progress_drain() waits until they have all
 * called msy_progress_leave(). */
void msy_progress_close(struct msy_progress *news);
void msy_progress_drain(struct msy_progress *news);
bool msy_progress_closing(struct msy_progress *news);

#endif
