/* SPDX-License-Identifier: Apache-2.0 */
/* Runs watches on the network thread: reads each watch's change feed and calls the application's
 * callback. */
#include "node/watch.h"

#include "base/callback_wrappers.h"
#include "node/common.h"

/* Maximum number of events delivered to one watch per iteration of the event loop. */
#define MSY_WATCH_EVENTS_MAX 256

meshsync_status msy_watches_init(struct msy_watches *watches)
{
    return pthread_mutex_init(&watches->lock, NULL) == 0 ? MESHSYNC_OK : MESHSYNC_E_RESOURCE;
}

void msy_watches_fini(struct msy_watches *watches)
{
    (void)pthread_mutex_destroy(&watches->lock);
}

void msy_watch_start(meshsync_node *node, struct meshsync_watch *watch)
{
    struct msy_watches *watches = &node->watches;
    watch->due = true;
    (void)pthread_mutex_lock(&watches->lock);
    watch->next = watches->added;
    watches->added = watch;
    (void)pthread_mutex_unlock(&watches->lock);
    msy_network_wake(node->network);
}

void msy_watch_stop(struct meshsync_watch *watch)
{
    /* Read the network pointer first, because the network thread may free the watch as soon as
     * `stopping` is set. */
    struct msy_network *net = watch->space->node->network;
    atomic_store(&watch->stopping, true);
    msy_network_wake(net);
}

static void watch_deliver(meshsync_node *node, struct meshsync_watch *watch,
                          const meshsync_event *event)
{
    node->in_callback = true;
    msy_call_event(watch->callback, watch->user, (meshsync_node *)node->handle, event);
    node->in_callback = false;
}

static void watch_end(meshsync_node *node, struct meshsync_watch *watch)
{
    meshsync_event event = {
        .size = sizeof event, .space = watch->space->handle, .type = MESHSYNC_EVENT_END};
    msy_handle_end(watch->handle, node->watches.closing);
    watch_deliver(node, watch, &event);
    msy_feed_fini(&watch->reader);
    msy_free(&node->alloc, watch, sizeof *watch);
}

/* Delivers up to MSY_WATCH_EVENTS_MAX events to a watch, and sets watch->due if there may be more.
 * The feed reader copies each event out of the store, so no store transaction is open while the
 * application's callback runs. */
static void watch_run(meshsync_node *node, struct meshsync_watch *watch)
{
    meshsync_status status = MESHSYNC_OK;
    watch->due = false;
    for (uint32_t i = 0; status == MESHSYNC_OK && !atomic_load(&watch->stopping); i++) {
        struct msy_store_txn *txn = NULL;
        meshsync_event event = {.size = sizeof event};
        meshsync_error error;
        if (i == MSY_WATCH_EVENTS_MAX) {
            watch->due = true;
            return;
        }
        status = msy_node_begin_read(node, &txn, &error);
        if (status == MESHSYNC_OK) {
            status = msy_feed_read(&watch->reader, txn, &event, &error);
            msy_node_end_read(txn);
        }
        if (status == MESHSYNC_OK) {
            event.space = (meshsync_space *)watch->space->handle;
            watch_deliver(node, watch, &event);
        } else if (status != MESHSYNC_E_END) {
            const struct msy_log_ids ids = {.space = watch->space->id};
            msy_log_about(&node->log, MSY_LOG_ERROR, "watch", &ids, "%s", error.message);
            msy_node_notice(node, MESHSYNC_EVENT_ALARM, watch->space->number, NULL,
                            status == MESHSYNC_E_UNSUPPORTED || status == MESHSYNC_E_STATE
                                ? "a watch ended: a merge function or libmeshsync-ml is missing"
                                : "a watch ended: the log could not be read");
            atomic_store(&watch->stopping, true);
        }
    }
}

/* Moves the watches that other threads have started from watches->added to watches->items. */
static void watches_adopt(struct msy_watches *watches)
{
    (void)pthread_mutex_lock(&watches->lock);
    struct meshsync_watch *watch = watches->added;
    watches->added = NULL;
    (void)pthread_mutex_unlock(&watches->lock);
    while (watch != NULL) {
        struct meshsync_watch *next = watch->next;
        watch->next = watches->items;
        watches->items = watch;
        watch = next;
    }
}

bool msy_watches_run(meshsync_node *node, bool committed)
{
    struct meshsync_watch **at = &node->watches.items;
    bool more = false;
    if (node->watches.closing) {
        msy_watches_end(node); /* More watches may have been started in the meantime. */
        return false;
    }
    watches_adopt(&node->watches);
    while (*at != NULL) {
        struct meshsync_watch *watch = *at;
        if (committed || watch->due) {
            watch_run(node, watch);
        }
        if (atomic_load(&watch->stopping)) {
            *at = watch->next;
            watch_end(node, watch);
        } else {
            more = more || watch->due;
            at = &watch->next;
        }
    }
    return more;
}

void msy_watches_end(meshsync_node *node)
{
    struct msy_watches *watches = &node->watches;
    watches->closing = true;
    watches_adopt(watches);
    while (watches->items != NULL) {
        struct meshsync_watch *watch = watches->items;
        watches->items = watch->next;
        watch_end(node, watch);
    }
}
