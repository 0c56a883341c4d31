/* SPDX-License-Identifier: Apache-2.0 */
/* Watches: feeds that the loop's thread reads for the application, some events in each turn of the
 * loop. */
#ifndef MSY_NODE_WATCH_H
#define MSY_NODE_WATCH_H

#include <pthread.h>
#include <stdatomic.h>

#include "state/state.h"

struct meshsync_watch {
    struct meshsync_watch *next;
    void *handle;          /* The handle that the application has. */
    meshsync_space *space; /* Lent. */
    struct msy_feed_reader reader;
    meshsync_event_fn callback;
    void *user;
    _Atomic bool stopping; /* The watch gets no more events except END. */
    bool due;              /* The feed may have new events. */
};

struct msy_watches {
    /* Only the network's thread uses the members from here to lock. */
    struct meshsync_watch *items; /* Owned. */
    bool closing;                 /* Watches get no more events except END. */

    pthread_mutex_t lock;         /* Guards the rest. */
    struct meshsync_watch *added; /* Not yet among items; owned. */
};

meshsync_status msy_watches_init(struct msy_watches *watches);
void msy_watches_fini(struct msy_watches *watches);
/* From any thread: takes a watch, which waits until the network is started; and ends one. */
void msy_watch_start(meshsync_node *node, struct meshsync_watch *watch);
void msy_watch_stop(struct meshsync_watch *watch);
/* On the network's thread: gives some events to each watch. committed: there was a commit. True
 * when a watch has more. */
bool msy_watches_run(meshsync_node *node, bool committed);
/* Ends all watches, also those that come later, and gives each its last event. On the network's
 * thread, or without one. */
void msy_watches_end(meshsync_node *node);

#endif
