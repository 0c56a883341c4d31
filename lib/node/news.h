/* SPDX-License-Identifier: Apache-2.0 */
/* The progress monitor. Blocking calls wait here for a commit, for an update from a peer, or for
 * the node to close. Closing a node waits here until the last blocking call has returned. */
#ifndef MSY_NODE_NEWS_H
#define MSY_NODE_NEWS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include <meshsync/status.h>

/* The kind of progress that a caller waits for. */
enum msy_news_kind {
    MSY_NEWS_COMMITS = 0, /* A commit on this node. */
    MSY_NEWS_PEERS = 1    /* A commit, or an update on which changes peers hold. */
};

struct msy_news {
    pthread_mutex_t lock; /* Guards the members below. */
    pthread_cond_t changed;
    uint64_t version;                     /* Incremented on every signal. */
    uint32_t inside;                      /* Number of calls in progress that may block. */
    uint32_t waiting[MSY_NEWS_PEERS + 1]; /* Number of waiting callers of each kind. */
    bool closing;
};

meshsync_status msy_news_init(struct msy_news *news);
void msy_news_fini(struct msy_news *news);
/* Signals progress. Skips the wake-up if no caller waits for this kind. */
void msy_news_raise(struct msy_news *news, enum msy_news_kind kind);
/* Returns the current version. Read it before checking a condition, then pass it to
 * msy_news_wait(). */
uint64_t msy_news_version(struct msy_news *news);
/* Waits until the version differs from the given one, which may be due to progress of another kind.
 * Returns E_TIMEOUT after the deadline (monotonic ms), and E_CANCELLED if the node is closing. */
meshsync_status msy_news_wait(struct msy_news *news, enum msy_news_kind kind, uint64_t version,
                              uint64_t deadline_ms);
/* Sleeps for ms milliseconds, ignoring progress. Returns false, without further delay, if the node
 * is closing. */
bool msy_news_rest(struct msy_news *news, uint64_t ms);
/* These two bracket a call that may block. Entering returns E_CANCELLED if the node is closing. */
meshsync_status msy_news_enter(struct msy_news *news);
void msy_news_leave(struct msy_news *news);
/* msy_news_close() wakes all waiting callers; msy_news_drain() waits until all calls have left. */
void msy_news_close(struct msy_news *news);
void msy_news_drain(struct msy_news *news);
bool msy_news_closing(struct msy_news *news);

#endif
