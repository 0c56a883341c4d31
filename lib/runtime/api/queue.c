/* SPDX-License-Identifier: Apache-2.0 */
/* Public functions for event queues. A queue reads a space's events from the change feed on demand,
 * so these events are never dropped. The node's own notifications are buffered in a bounded mailbox
 * (node/notifications.h). */
#include <meshsync/queue.h>

#include <errno.h>
#include <poll.h>
#include <string.h>

#include "api/check_arguments.h"
#include "api/feed.h"
#include "base/deadline.h"
#include "node/portable_version.h"
#include "system/clock.h"

struct meshsync_queue {
    struct msy_owned owned; /* Must be the first member. */
    void *handle;           /* The application's handle. */
    meshsync_node *node;
    meshsync_space *space; /* NULL if the queue has only node events. */
    struct msy_exclusive exclusive;
    struct msy_feed_reader reader;
    struct msy_events *mailbox; /* Owned. */
};

static void queue_release(struct msy_owned *owned)
{
    meshsync_queue *queue = (meshsync_queue *)(void *)owned;
    meshsync_node *node = queue->node;
    msy_handle_end(queue->handle, node->finishing);
    msy_events_close(queue->mailbox);
    if (queue->space != NULL) {
        msy_feed_fini(&queue->reader);
    }
    msy_free(&node->alloc, queue, sizeof *queue);
}

static meshsync_status queue_open_mailbox(meshsync_queue *queue,
                                          const meshsync_feed_options *options,
                                          meshsync_error *error)
{
    meshsync_node *node = queue->node;
    meshsync_feed_options full;
    meshsync_status status = msy_feed_options(options, &full, error);
    /* If the queue has no space, it uses only the `log` option. Invalid options then cause only a
     * warning, unless `log` is set. */
    if (status != MESHSYNC_OK && (queue->space != NULL || full.log != 0)) {
        return status;
    }
    if (queue->space == NULL && (status != MESHSYNC_OK || full.collection != NULL ||
                                 full.prefix.len > 0 || full.from.len > 0 || full.control != 0)) {
        msy_check_warn(node, MSY_WARN_NO_SPACE);
    }
    uint32_t flags = (queue->space != NULL ? MSY_EVENTS_COMMITS : 0u) |
                     (full.log != 0 ? MSY_EVENTS_LOGS : 0u) |
                     (node->read_only ? MSY_EVENTS_POLLING : 0u);
    return msy_events_open(&node->notices, &node->alloc, flags, &queue->mailbox, error);
}

static meshsync_status queue_open(meshsync_node *node, meshsync_space *space,
                                  const meshsync_feed_options *options, meshsync_queue **out,
                                  meshsync_error *error)
{
    meshsync_queue *queue = (meshsync_queue *)msy_new(&node->alloc, sizeof *queue);
    if (queue == NULL) {
        return msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    queue->node = node;
    queue->space = space;
    queue->owned.release = queue_release;
    meshsync_status status = queue_open_mailbox(queue, options, error);
    if (status != MESHSYNC_OK) {
        msy_free(&node->alloc, queue, sizeof *queue);
        return status;
    }
    if (space != NULL) {
        status = msy_feed_start(&queue->reader, space, options, error);
    }
    queue->handle = status == MESHSYNC_OK ? msy_handle_new(MSY_HANDLE_QUEUE, queue) : NULL;
    if (status == MESHSYNC_OK && queue->handle == NULL) {
        msy_feed_fini(&queue->reader); /* Safe for a reader that was never opened. */
        status = msy_fail(error, MESHSYNC_E_NO_MEMORY, "out of memory");
    }
    if (status != MESHSYNC_OK) {
        msy_events_close(queue->mailbox);
        msy_free(&node->alloc, queue, sizeof *queue);
        return status;
    }
    msy_events_wake(queue->mailbox); /* Events may already be pending. */
    msy_node_own(node, &queue->owned);
    *out = (meshsync_queue *)queue->handle;
    return MESHSYNC_OK;
}

meshsync_status meshsync_queue_open(meshsync_node *node, meshsync_space *space,
                                    const meshsync_feed_options *options, meshsync_queue **queue,
                                    meshsync_error *error)
{
    meshsync_status status = msy_check_given(queue, "queue", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    *queue = NULL;
    status = msy_check_node(node, &node, error);
    if (status == MESHSYNC_OK && space != NULL) {
        status = msy_check_space(space, &space, error);
    }
    if (status == MESHSYNC_OK && space != NULL && space->node != node) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "space \"%s\" belongs to another node",
                          space->name);
    }
    return status == MESHSYNC_OK ? queue_open(node, space, options, queue, error) : status;
}

int meshsync_queue_fd(const meshsync_queue *queue)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_queue *own = msy_handle_get(queue, MSY_HANDLE_QUEUE, &status, NULL);
    return own != NULL && msy_node_check(own->node, NULL) == MESHSYNC_OK ? own->mailbox->fd : -1;
}

static void queue_event(const meshsync_queue *queue, const struct msy_notice *notice,
                        meshsync_event *event)
{
    memset(event, 0, sizeof *event);
    event->size = sizeof *event;
    event->type = notice->type;
    event->hlc = notice->unix_ms << 16; /* 48 bits of milliseconds, 16 bits of counter. */
    memcpy(event->device, notice->device, sizeof event->device);
    if (notice->space != 0) {
        meshsync_status found =
            msy_spaces_by_number(queue->node, notice->space, &event->space, NULL);
        /* The event has no space if this node has left the space in the meantime. */
        event->space = found == MESHSYNC_OK ? (meshsync_space *)event->space->handle : NULL;
    }
    if (notice->message != NULL) {
        event->value = meshsync_value_string(notice->message);
    }
    if (notice->type == MESHSYNC_EVENT_LOG) {
        event->collection = notice->component;
        event->value.integer = notice->code;
    }
    if (notice->type == MESHSYNC_EVENT_CONTENT) {
        event->value.integer = notice->code;
    }
    if (notice->type == MESHSYNC_EVENT_GUARD) {
        event->collection = notice->component;
        event->value.integer = (int64_t)notice->number;
        event->version.len = notice->version_len;
        memcpy(event->version.bytes, notice->version, notice->version_len);
    }
    if (notice->type == MESHSYNC_EVENT_COMMITTED || notice->type == MESHSYNC_EVENT_REACHED) {
        event->lsn = notice->number;
        event->value.type = MESHSYNC_VALUE_INT;
        event->value.integer = notice->code;
        event->version.len = notice->version_len;
        memcpy(event->version.bytes, notice->version, notice->version_len);
    }
}

/* Takes an event without waiting. If there is none, returns E_END, and the queue's file descriptor
 * is no longer readable. */
static meshsync_status queue_take(meshsync_queue *queue, meshsync_event *event,
                                  meshsync_error *error)
{
    meshsync_status status = MESHSYNC_E_END;
    struct msy_notice notice;
    for (int attempt = 0; attempt < 2 && status == MESHSYNC_E_END; attempt++) {
        if (attempt == 1) {
            /* Reset the file descriptor before the final check for events, not after it. If an
             * event arrives after that check, it makes the descriptor readable again. */
            msy_events_reset(queue->mailbox);
        }
        if (msy_events_take(queue->mailbox, &notice)) {
            queue_event(queue, &notice, event);
            status = MESHSYNC_OK;
        } else if (queue->space != NULL && !atomic_load(&queue->space->erased)) {
            status = msy_feed_step(&queue->reader, queue->space, event, error);
        }
        if (status == MESHSYNC_OK && attempt == 1) {
            msy_events_wake(queue->mailbox); /* More events may be pending. */
        }
    }
    return status;
}

/* Waits until the descriptor is readable. May return OK although no event is pending. */
static meshsync_status queue_wait(const meshsync_queue *queue, uint64_t deadline_ms,
                                  meshsync_error *error)
{
    struct pollfd polled = {.fd = queue->mailbox->fd, .events = POLLIN};
    uint64_t now_ms = msy_clock_mono_ms();
    uint64_t left_ms = deadline_ms > now_ms ? deadline_ms - now_ms : 0;
    /* Wait at most 100 ms at a time, so that the caller soon notices if the node is closing. */
    int slice_ms = left_ms > 100 ? 100 : (int)left_ms;
    if (left_ms == 0) {
        return msy_fail(error, MESHSYNC_E_TIMEOUT, "no event before the timeout");
    }
    if (poll(&polled, 1, slice_ms) < 0 && errno != EINTR) {
        return msy_fail_errno(error, MESHSYNC_E_RESOURCE, errno, "queue: poll");
    }
    return msy_progress_closing(&queue->node->progress)
               ? msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing")
               : MESHSYNC_OK;
}

static meshsync_status queue_next(meshsync_queue *queue, uint64_t timeout_ms, meshsync_event *event,
                                  meshsync_error *error)
{
    uint64_t deadline_ms = msy_clock_after(msy_clock_mono_ms(), timeout_ms);
    meshsync_status status = queue_take(queue, event, error);
    while (status == MESHSYNC_E_END) {
        status = queue_wait(queue, deadline_ms, error);
        if (status == MESHSYNC_OK) {
            status = queue_take(queue, event, error);
        }
    }
    return status;
}

meshsync_status meshsync_queue_next(meshsync_queue *queue, uint64_t timeout_ms,
                                    meshsync_event *event, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    queue = (meshsync_queue *)msy_handle_get(queue, MSY_HANDLE_QUEUE, &status, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_node_check(queue->node, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_check_given(event, "event", error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (timeout_ms > 0) {
        status = msy_node_may_wait(queue->node, false, error);
    }
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (msy_progress_enter(&queue->node->progress) != MESHSYNC_OK) {
        return msy_fail(error, MESHSYNC_E_CANCELLED, "the node is closing");
    }
    meshsync_node *node = queue->node;
    status = msy_exclusive_acquire(&queue->exclusive, "queue", error);
    if (status == MESHSYNC_OK) {
        status = queue_next(queue, timeout_ms, event, error);
        /* Clear the queue's in-use flag first, because a closing node may free the queue after
         * msy_progress_leave(). */
        msy_exclusive_release(&queue->exclusive);
    }
    msy_progress_leave(&node->progress);
    return status;
}

/* Looks up a queue handle without marking the queue as in use. For calls that do not remove events
 * from the queue. */
static meshsync_status queue_enter(meshsync_queue **queue, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    *queue = (meshsync_queue *)msy_handle_get(*queue, MSY_HANDLE_QUEUE, &status, error);
    return status == MESHSYNC_OK ? msy_node_check((*queue)->node, error) : status;
}

meshsync_status meshsync_queue_wake(meshsync_queue *queue)
{
    meshsync_status status = queue_enter(&queue, NULL);
    if (status == MESHSYNC_OK) {
        msy_events_interrupt(queue->mailbox);
    }
    return status;
}

/* ---- Commits and waits whose result is an event ---- */

static void queue_result(void *user, meshsync_status status, const meshsync_token *token,
                         const meshsync_error *error)
{
    struct msy_mail *mail = (struct msy_mail *)user;
    msy_mail_deliver(mail, status, token, error != NULL ? error->message : NULL);
}

static meshsync_status queue_expect(const meshsync_txn *handle, const meshsync_queue *queue,
                                    uint64_t number, struct msy_mail **mail, meshsync_error *error)
{
    meshsync_status status = MESHSYNC_OK;
    const meshsync_txn *txn = msy_handle_get(handle, MSY_HANDLE_TXN, &status, error);
    if (status == MESHSYNC_OK && txn->work.node != queue->node) {
        status = msy_fail(error, MESHSYNC_E_INVALID, "the queue belongs to another node");
    }
    return status == MESHSYNC_OK ? msy_mail_reserve(queue->mailbox, MESHSYNC_EVENT_COMMITTED,
                                                    number, txn->space->number, mail, error)
                                 : status;
}

meshsync_status meshsync_txn_commit_queued(meshsync_txn *txn,
                                           const meshsync_commit_options *options,
                                           meshsync_queue *queue, uint64_t number,
                                           meshsync_error *error)
{
    struct msy_mail *mail = NULL;
    meshsync_status status = queue_enter(&queue, error);
    if (status == MESHSYNC_OK) {
        status = queue_expect(txn, queue, number, &mail, error);
    }
    if (status != MESHSYNC_OK) {
        meshsync_txn_abort(txn);
        return status;
    }
    status = meshsync_txn_commit_async(txn, options, queue_result, mail, error);
    if (status != MESHSYNC_OK) {
        msy_mail_cancel(mail);
    }
    return status;
}

/* Starts an asynchronous wait for the token's version. The result arrives as a REACHED event. */
static meshsync_status queue_expect_version(meshsync_space *space, const meshsync_token *token,
                                            struct msy_wait wait, meshsync_queue *queue,
                                            uint64_t number, meshsync_error *error)
{
    struct msy_tip tips[MSY_TOKEN_TIPS_MAX];
    struct msy_mail *mail = NULL;
    meshsync_status status = msy_check_space(space, &space, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = queue_enter(&queue, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    if (space->node != queue->node) {
        return msy_fail(error, MESHSYNC_E_INVALID, "the queue belongs to another node");
    }
    status = msy_version_awaited(space, token, tips, &wait.count, error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    status = msy_mail_reserve(queue->mailbox, MESHSYNC_EVENT_REACHED, number, space->number, &mail,
                              error);
    if (status != MESHSYNC_OK) {
        return status;
    }
    wait.tips = tips;
    status = msy_wait_async(space, &wait, queue_result, mail, error);
    if (status != MESHSYNC_OK) {
        msy_mail_cancel(mail);
    }
    return status;
}

meshsync_status meshsync_wait_queued(meshsync_space *space, const meshsync_token *token, uint32_t k,
                                     uint64_t timeout_ms, meshsync_queue *queue, uint64_t number,
                                     meshsync_error *error)
{
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), timeout_ms);
    const struct msy_wait wait = {
        .k = k, .deadline_ms = deadline.at_ms, .stall_ms = deadline.stall_ms};
    return queue_expect_version(space, token, wait, queue, number, error);
}

meshsync_status meshsync_wait_peer_queued(meshsync_space *space, const meshsync_token *token,
                                          const uint8_t peer[MESHSYNC_NODE_ID_BYTES],
                                          uint64_t timeout_ms, meshsync_queue *queue,
                                          uint64_t number, meshsync_error *error)
{
    const struct msy_deadline deadline = msy_deadline_of(msy_clock_mono_ms(), timeout_ms);
    const struct msy_wait wait = {
        .k = 1, .peer = peer, .deadline_ms = deadline.at_ms, .stall_ms = deadline.stall_ms};
    meshsync_status status = msy_check_given(peer, "peer", error);
    return status == MESHSYNC_OK ? queue_expect_version(space, token, wait, queue, number, error)
                                 : status;
}

void meshsync_queue_close(meshsync_queue *queue)
{
    meshsync_status status = MESHSYNC_OK;
    queue = (meshsync_queue *)msy_handle_get(queue, MSY_HANDLE_QUEUE, &status, NULL);
    /* If another call is using the queue, do nothing. The queue is then freed when the node
     * closes. */
    if (queue != NULL && msy_node_check(queue->node, NULL) == MESHSYNC_OK &&
        msy_exclusive_acquire(&queue->exclusive, "queue", NULL) == MESHSYNC_OK) {
        msy_node_disown(queue->node, &queue->owned);
        queue_release(&queue->owned);
    }
}

meshsync_status meshsync_node_alarm(meshsync_node *node, const char *message, meshsync_error *error)
{
    meshsync_status status = msy_check_node(node, &node, error);
    status = status == MESHSYNC_OK ? msy_check_given(message, "message", error) : status;
    if (status != MESHSYNC_OK) {
        return status;
    }
    const meshsync_bytes text = msy_bytes(message, strlen(message));
    if (text.len >= MESHSYNC_ERROR_MESSAGE_BYTES_MAX || !msy_utf8_valid(text)) {
        return msy_fail(error, MESHSYNC_E_INVALID, "message must be under %d bytes of UTF-8",
                        (int)MESHSYNC_ERROR_MESSAGE_BYTES_MAX);
    }
    const struct msy_log_ids ids = {.space = NULL};
    msy_node_notice(node, MESHSYNC_EVENT_ALARM, 0, NULL, message);
    msy_log_about(&node->log, MSY_LOG_WARN, "node", &ids, "%s", message);
    return MESHSYNC_OK;
}
