/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file queue.h
 * @brief A bounded queue of events with a file descriptor. Bindings and event loops can use it
 * instead of callbacks, which run on a thread of the library.
 *
 * Threads: only one thread at a time may take events from a queue. A second call meanwhile returns
 * MESHSYNC_E_STATE. A meshsync_queue_close() meanwhile does nothing: the queue then stays until its
 * node is closed.
 */
#ifndef MESHSYNC_QUEUE_H
#define MESHSYNC_QUEUE_H

#include <meshsync/sync.h>
#include <meshsync/watch.h>
#include <meshsync/write.h>

MESHSYNC_BEGIN_DECLS

/**
 * Most node events that a queue keeps. A full queue drops new node events and then gives
 * MESHSYNC_EVENT_OVERFLOW. Events of a space are never dropped: the queue reads them from the log
 * when the program asks for them.
 */
#define MESHSYNC_QUEUE_EVENTS_MAX 65536

/**
 * Open a queue for the events of the node and of one space. Without a space (NULL) it has node
 * events only.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_queue_open(
    meshsync_node *node, meshsync_space *space, const meshsync_feed_options *options,
    meshsync_queue **queue, meshsync_error *error);

/**
 * A descriptor that is readable while events wait. Sometimes it is readable without an event;
 * meshsync_queue_next() then returns MESHSYNC_E_TIMEOUT and makes the descriptor unreadable. The
 * queue owns the descriptor: programs may only poll it.
 *
 * @threads Any.
 * @since 0.1
 */
MESHSYNC_API int meshsync_queue_fd(const meshsync_queue *queue);

/**
 * Get the next event. Its data stays valid until the next call on this queue. Returns
 * MESHSYNC_E_TIMEOUT when no event came within timeout_ms.
 *
 * @threads One at a time per queue. Blocks up to timeout_ms.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_queue_next(meshsync_queue *queue,
                                                                    uint64_t timeout_ms,
                                                                    meshsync_event *event,
                                                                    meshsync_error *error);

/**
 * End the wait of meshsync_queue_next(), or the next such wait: it returns MESHSYNC_EVENT_WOKEN
 * before all other events. Several calls before that give one event.
 *
 * @retval MESHSYNC_OK
 * @threads Any, also while another thread waits. Not while the queue is being closed. Does not
 * block.
 * @since 0.2
 */
MESHSYNC_API meshsync_status meshsync_queue_wake(meshsync_queue *queue);

/**
 * Start a commit without waiting for its result, which the queue gives as one
 * MESHSYNC_EVENT_COMMITTED. Results are never dropped; closing the queue drops those that were not
 * taken, but not the commits. The transaction ends, whatever this call returns.
 *
 * @param[in] options  NULL: durable.
 * @param[in] queue    Any queue of the same node.
 * @param[in] number   Returned with the event, as event.lsn.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY     Too many commits wait already, or the queue holds
 *                             MESHSYNC_QUEUE_EVENTS_MAX events: take some.
 * @retval MESHSYNC_E_INVALID  The queue is of another node.
 * @threads Any, also while another thread waits for the queue's events. Not while the queue is
 * being closed. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_txn_commit_queued(meshsync_txn *txn, const meshsync_commit_options *options,
                           meshsync_queue *queue, uint64_t number, meshsync_error *error);

/**
 * Do what meshsync_wait() does without blocking: the queue gives the result as one
 * MESHSYNC_EVENT_REACHED.
 *
 * @param[in] queue   Any queue of the same node.
 * @param[in] number  Returned with the event, as event.lsn.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY         Too many waits are open, or the queue is full: take some events.
 * @retval MESHSYNC_E_UNREACHABLE  The node is not started.
 * @retval MESHSYNC_E_INVALID      Not a token of this space, or the queue is of another node.
 * @threads Any, also while another thread waits for the queue's events. Not while the queue is
 * being closed. Reads the store if the token is empty.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_queued(
    meshsync_space *space, const meshsync_token *token, uint32_t k, uint64_t timeout_ms,
    meshsync_queue *queue, uint64_t number, meshsync_error *error);

/**
 * Do what meshsync_wait_peer() does without blocking. The other parameters and the errors are those
 * of meshsync_wait_queued().
 *
 * @param[in] peer  Node id of the peer. Read during the call only.
 *
 * @threads As meshsync_wait_queued().
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_wait_peer_queued(
    meshsync_space *space, const meshsync_token *token, const uint8_t peer[MESHSYNC_NODE_ID_BYTES],
    uint64_t timeout_ms, meshsync_queue *queue, uint64_t number, meshsync_error *error);

/** Release a queue. NULL is allowed. @threads One at a time per queue. @since 0.1 */
MESHSYNC_API void meshsync_queue_close(meshsync_queue *queue);

MESHSYNC_END_DECLS

#endif
