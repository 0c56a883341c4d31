/* SPDX-License-Identifier: Apache-2.0 */
/*
 * News for blocked callers: a commit, a change of what peers hold, or the node closing. Closing a
 * node waits here until the last blocked caller has left.
 */
#ifndef MSY_NODE_NEWS_H
#define MSY_NODE_NEWS_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#include <meshsync/status.h>

/* The news that a caller waits for. */
enum msy_news_kind {
    MSY_NEWS_COMMITS = 0, /* A commit at this node. */
    MSY_NEWS_PEERS = 1    /* A commit, or a change of what peers hold. */
};

struct msy_news {
    pthread_mutex_t lock; /* Guards the rest. */
    pthread_cond_t changed;
    uint64_t version;                     /* Increases with all news. */
    uint32_t inside;                      /* Running calls that may block. */
    uint32_t waiting[MSY_NEWS_PEERS + 1]; /* The calls that wait now, for each kind. */
    bool closing;
};

meshsync_status msy_news_init(struct msy_news *news);
void msy_news_fini(struct msy_news *news);
/* Publishes news. It wakes only callers that wait for this kind. */
void msy_news_raise(struct msy_news *news, enum msy_news_kind what);
/* Read this before checking a condition, and pass the number to msy_news_wait(). */
uint64_t msy_news_version(struct msy_news *news);
/* Waits until there are news after version. May return OK for news of another kind. E_TIMEOUT after
 * the deadline (monotonic ms); E_CANCELLED when the node is closing. */
meshsync_status msy_news_wait(struct msy_news *news, enum msy_news_kind what, uint64_t version,
                              uint64_t deadline_ms);
/* Waits for so long, whatever the news. False: the node is closing. */
bool msy_news_rest(struct msy_news *news, uint64_t ms);
/* Begin and end a call that may block. E_CANCELLED when the node is closing. */
meshsync_status msy_news_enter(struct msy_news *news);
void msy_news_leave(struct msy_news *news);
/* msy_news_close() wakes all waiting callers; msy_news_drain() waits until all calls have left. */
void msy_news_close(struct msy_news *news);
void msy_news_drain(struct msy_news *news);
bool msy_news_closing(struct msy_news *news);

#endif
