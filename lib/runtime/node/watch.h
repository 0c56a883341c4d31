/* SPDX-License-Identifier: Apache-2.0 */
/* Watches. A watch is a change feed whose events the network thread delivers to an application
 * callback. Each loop iteration delivers a limited number of events. */
#ifndef MSY_NODE_WATCH_H
#define MSY_NODE_WATCH_H

#include <pthread.h>
#include <stdatomic.h>

#include "state/state.h"

struct meshsync_watch {
    struct meshsync_watch *next;
    void *handle;          /* The application's handle. */
    meshsync_space *space; /* Borrowed. */
    struct msy_feed_reader reader;
    meshsync_event_fn callback;
    void *user;
    _Atomic bool stopping; /* True if the watch is being stopped. It then receives only the END
                              event. */
    bool due;              /* True if the feed may have new events. */
};

struct msy_watches {
    /* Only the network thread uses the fields `items` and `closing`. */
    struct meshsync_watch *items; /* Owned. */
    bool closing;                 /* True if the node is closing. Watches then receive only the END
                                     event. */

    pthread_mutex_t lock;         /* Guards the members below. */
    struct meshsync_watch *added; /* Owned. New watches that have not yet been moved to the `items`
                                     list. */
};

meshsync_status msy_watches_init(struct msy_watches *watches);
void msy_watches_fini(struct msy_watches *watches);
/* msy_watch_start() takes ownership of a watch, which gets events once the network is started.
 * msy_watch_stop() asks the network thread to end it. Both may be called from any thread. */
void msy_watch_start(meshsync_node *node, struct meshsync_watch *watch);
void msy_watch_stop(struct meshsync_watch *watch);
/* Delivers events to each watch, and returns true if any watch has more events to deliver. Pass
 * true for `committed` if there was a commit since the last call. Runs on the network thread. */
bool msy_watches_run(meshsync_node *node, bool committed);
/* Ends all watches, including any started later, and delivers the END event to each. Runs on the
 * network thread, or on any thread if the network is not running. */
void msy_watches_end(meshsync_node *node);

#endif
