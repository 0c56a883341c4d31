/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file queue.h
 * @brief A bounded event queue with a file descriptor that can be polled.
 *
 * Language bindings and event loops can use a queue instead of callbacks, which run on the
 * library's threads. A queue delivers two kinds of events. Space events come from the change feed
 * of one space. Node events report everything else, such as peers connecting and alarms.
 *
 * Threads: only one thread at a time may take events from a queue. A concurrent call returns
 * MESHSYNC_E_STATE. A concurrent meshsync_queue_close() does nothing, and the queue then stays open
 * until its node is closed.
 */
#ifndef MESHSYNC_QUEUE_H
#define MESHSYNC_QUEUE_H

#include <meshsync/sync.h>
#include <meshsync/watch.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/**
 * Maximum number of node events in a queue. A full queue drops new node events and later delivers
 * MESHSYNC_EVENT_OVERFLOW. Space events are never dropped, because the queue reads them from the
 * log on demand.
 */
#define MESHSYNC_QUEUE_EVENTS_MAX 65536

/**
 * Open a queue for the events of a node and of one of its spaces. If @p space is NULL, the queue
 * delivers only node events.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_queue_open(
    meshsync_node *node, meshsync_space *space, const meshsync_feed_options *options,
    meshsync_queue **queue, meshsync_error *error);

/**
 * Return a file descriptor that is readable while events are pending. The descriptor can also be
 * readable spuriously. meshsync_queue_next() then returns MESHSYNC_E_TIMEOUT and resets it. The
 * queue owns the descriptor, so programs may poll it but must not read or close it.
 *
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API int meshsync_queue_fd(const meshsync_queue *queue);

/**
 * Get the next event. Its data stays valid until the next call on this queue. Returns
 * MESHSYNC_E_TIMEOUT if no event arrives within @p timeout_ms.
 *
 * @threads One at a time per queue. Blocks for up to timeout_ms.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_queue_next(meshsync_queue *queue,
                                                                    uint64_t timeout_ms,
                                                                    meshsync_event *event,
                                                                    meshsync_error *error);

/**
 * Interrupt the current or next call of meshsync_queue_next(). That call returns
 * MESHSYNC_EVENT_WOKEN ahead of all other events. Repeated wakeups before the event is taken
 * produce only one event.
 *
 * @retval MESHSYNC_OK
 * @threads Any, even while another thread is waiting, but not while the queue is being closed. Does
 *     not block.
 * @since 0.2
 */
MESHSYNC_API meshsync_status meshsync_queue_wake(meshsync_queue *queue);

/**
 * Start a commit without waiting for its result. The queue delivers the result as one
 * MESHSYNC_EVENT_COMMITTED, which is never dropped on overflow. Closing the queue discards the
 * results that were not taken, but does not cancel the commits. The transaction ends whether or not
 * this call succeeds.
 *
 * @param[in] options  The options, or NULL to report when the commit is durable on this node.
 * @param[in] queue    Any queue of the same node.
 * @param[in] number   A number of the caller's choice, which is returned in the event's `lsn`.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY     Too many commits are already pending, or the queue holds
 *                             MESHSYNC_QUEUE_EVENTS_MAX events. Take some events and try again.
 * @retval MESHSYNC_E_INVALID  The queue belongs to another node.
 * @threads Any, even while another thread is waiting on the queue, but not while the queue is being
 *     closed. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_commit_queued(meshsync_txn *txn, const meshsync_commit_options *options,
                           meshsync_queue *queue, uint64_t number, meshsync_error *error);

/**
 * The non-blocking form of meshsync_wait(). The queue delivers the result as one
 * MESHSYNC_EVENT_REACHED.
 *
 * @param[in] queue   Any queue of the same node.
 * @param[in] number  A number of the caller's choice, which is returned in the event's `lsn`.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY         Too many waits are pending, or the queue is full. Take some
 *                                 events and try again.
 * @retval MESHSYNC_E_UNREACHABLE  The node is not started.
 * @retval MESHSYNC_E_INVALID      The token is malformed, or the queue belongs to another node.
 * @threads Any, even while another thread is waiting on the queue, but not while the queue is being
 *     closed. Reads the store if the token is empty.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_queued(
    meshsync_space *space, const meshsync_token *token, uint32_t k, uint64_t timeout_ms,
    meshsync_queue *queue, uint64_t number, meshsync_error *error);

/**
 * The same for one peer, as in meshsync_wait_peer(). The other parameters and the results are the
 * same as for meshsync_wait_queued().
 *
 * @param[in] peer  The peer's node id. Used only during the call.
 *
 * @threads As for meshsync_wait_queued().
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_peer_queued(
    meshsync_space *space, const meshsync_token *token, const uint8_t peer[MESHSYNC_NODE_ID_BYTES],
    uint64_t timeout_ms, meshsync_queue *queue, uint64_t number, meshsync_error *error);

/**
 * Raise an alarm about a fault that a layer above the library has found. The node logs @p message
 * as a warning, and sends MESHSYNC_EVENT_ALARM to its queues in this process.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  @p message is NULL, is not UTF-8, or does not fit a meshsync_error.
 * @threads Any. Does not block.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_alarm(meshsync_node *node,
                                                                    const char *message,
                                                                    meshsync_error *error);

/** Close a queue. NULL is a no-op. @threads One at a time per queue. @since 0.1 */
MESHSYNC_API void meshsync_queue_close(meshsync_queue *queue);

MESHSYNC_END_DECLS

#endif
