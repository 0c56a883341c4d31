/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file watch.h
 * @brief The change feed: every op that was applied here, in the order of this node's log.
 *
 * The order is causal. A cursor resumes a feed exactly where the cursor was taken, also after a
 * restart. It is valid only for the same store: other stores refuse it, and so does a store
 * restored from a backup.
 *
 * Threads: only one thread at a time may use a feed. A second call meanwhile returns
 * MESHSYNC_E_STATE. A meshsync_feed_close() meanwhile does nothing: the feed then stays until its
 * node is closed. Watch callbacks run on the network thread, so they need a started node.
 */
#ifndef MESHSYNC_WATCH_H
#define MESHSYNC_WATCH_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Largest cursor, in bytes. */
#define MESHSYNC_CURSOR_BYTES_MAX 32
/** A place in the change feed. Opaque; its text form is base64url. */
typedef struct meshsync_cursor {
    uint32_t len;                             /**< Used bytes; 0: the beginning. */
    uint8_t bytes[MESHSYNC_CURSOR_BYTES_MAX]; /**< Opaque. */
} meshsync_cursor;

/**
 * Write a cursor as base64url text. @p out must have room for 2 * MESHSYNC_CURSOR_BYTES_MAX bytes.
 * The text of the beginning is empty.
 *
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API void meshsync_cursor_format(const meshsync_cursor *cursor, char *out);
/**
 * Read a cursor from the text that meshsync_cursor_format() wrote. Whether the cursor is of this
 * store shows when a feed is opened with it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text is not a cursor.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cursor_parse(const char *text,
                                                                      meshsync_cursor *cursor,
                                                                      meshsync_error *error);

/** Type of an event. Programs should ignore types that they do not know. */
typedef enum meshsync_event_type {
    MESHSYNC_EVENT_PUT = 1,        /**< A value was written. */
    MESHSYNC_EVENT_DELETE = 2,     /**< The known values at a path were removed. */
    MESHSYNC_EVENT_ADD = 3,        /**< A number was added to a counter. */
    MESHSYNC_EVENT_RESET = 4,      /**< A counter was removed, or an undo took some of its numbers
                                      off; what is left of it is to be read. */
    MESHSYNC_EVENT_SET_ADD = 5,    /**< An element was added to a set. */
    MESHSYNC_EVENT_TOUCH = 6,      /**< A map or set was created. */
    MESHSYNC_EVENT_CLEAR = 7,      /**< All known data at and below a path was removed. */
    MESHSYNC_EVENT_OTHER = 8,      /**< An op of a kind that this version does not know. */
    MESHSYNC_EVENT_CONTROL = 9,    /**< A control record: schema, member, invitation. */
    MESHSYNC_EVENT_PEER_UP = 20,   /**< Node event: a session with a peer began (queues only). */
    MESHSYNC_EVENT_PEER_DOWN = 21, /**< Node event: a session ended (queues only). */
    MESHSYNC_EVENT_SYNCED = 22,    /**< Node event: this node has all changes of a space that a peer
                                        has. */
    MESHSYNC_EVENT_ALARM = 23,     /**< Node event: digests differ, a clock is wrong, or data is
                                        damaged. */
    MESHSYNC_EVENT_OVERFLOW = 24,  /**< Read the state again: a queue dropped events, changes
                                        that were shown do not count any more, or some were
                                        forgotten before they could be shown. */
    MESHSYNC_EVENT_END = 25,       /**< The last event of a watch. */
    MESHSYNC_EVENT_MAPPED = 26,    /**< Node event: a router now forwards connections to this node;
                                        the value is the router's address. */
    MESHSYNC_EVENT_UNMAPPED = 27,  /**< Node event: the router no longer does. */
    MESHSYNC_EVENT_MEMBER = 28,    /**< Node event: a member is now alive, suspect, dead or left. */
    MESHSYNC_EVENT_HELD = 31,      /**< Node event: this node holds back changes of a device whose
                                        clock was ahead; the value says of which device, and until
                                        when. */
    MESHSYNC_EVENT_LOG = 32,       /**< Queues with meshsync_feed_options.log: a log message. */
    MESHSYNC_EVENT_COMMITTED = 33, /**< Queues: the result of meshsync_txn_commit_queued(). */
    MESHSYNC_EVENT_WOKEN = 34,     /**< Queues: meshsync_queue_wake() was called. */
    MESHSYNC_EVENT_REACHED = 35,   /**< Queues: the result of meshsync_wait_queued() or
                                        meshsync_wait_peer_queued(). */
    MESHSYNC_EVENT_GUARD = 36,     /**< Node event: a peer removed more of a collection than its
                                        guard allows (meshsync_policy). */
    MESHSYNC_EVENT_ERASED = 37     /**< Histories only: a value was written, and erased since. */
} meshsync_event_type;

/**
 * One event. Its pointers stay valid until the callback returns, or until the next call on the feed
 * or queue.
 *
 * LOG: collection is the part of the library that speaks, value.bytes the message and value.integer
 * the enum meshsync_log_level. COMMITTED: lsn is the number that the caller gave with the commit,
 * value.integer the status that meshsync_txn_commit() would have returned, value.bytes the words of
 * its error, and version the version that the commit made. REACHED: the same for meshsync_wait(),
 * without a version. GUARD: value.integer is how much was removed, and version the last one that
 * has it: read there what is gone.
 */
typedef struct meshsync_event {
    size_t size;                            /**< sizeof at the library. */
    meshsync_space *space;                  /**< Space of the event; NULL for node events that are
                                                 not about one space. */
    const char *collection;                 /**< Zero-terminated, or NULL. */
    meshsync_bytes key;                     /**< Encoded path; see meshsync_entry_part(). */
    meshsync_value value;                   /**< PUT: the value. ADD: the number added, as INT. As
                                                 STRING: the reason for ALARM, HELD, GUARD and
                                                 PEER_DOWN,
                                                 "host:port" for MAPPED and UNMAPPED, the member's
                                                 state for MEMBER. */
    uint64_t hlc;                           /**< Stamp of the change or of the node event. */
    uint64_t lsn;                           /**< Place in this node's log. */
    meshsync_token version;                 /**< Version that the change made. */
    meshsync_cursor cursor;                 /**< A feed that begins here continues after this
                                                 event. */
    uint8_t actor[MESHSYNC_ACTOR_ID_BYTES]; /**< Actor that wrote the change: one epoch of a
                                                 device. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< Device that wrote the change; for node events: the
                                                 peer. */
    uint32_t op_index;                      /**< Index of the op within its change. */
    uint32_t ops_count;                     /**< Number of ops in the change; all become visible at
                                                 once. */
    int32_t type;                           /**< enum meshsync_event_type. */
    int32_t local;                          /**< 1: this node wrote the change. */
} meshsync_event;

/**
 * Where a feed begins and what it shows. Set size first; zeros mean all events from the beginning.
 */
typedef struct meshsync_feed_options {
    size_t size;            /**< sizeof, set by the caller. */
    meshsync_cursor from;   /**< Continue after this cursor. */
    const char *collection; /**< Show only this collection; NULL: all collections. */
    int32_t from_now;       /**< 1: begin with the next new event. */
    int32_t control;        /**< 1: show control records too. */
    meshsync_bytes prefix;  /**< Show only keys that begin with these bytes. */
    int32_t log;            /**< Queues: 1: show log messages too, up to options.log_level. */
    int32_t must_exist;     /**< 1: MESHSYNC_E_NOT_FOUND if this node has no such collection. 0:
                                 wait until somebody creates it. */
} meshsync_feed_options;

/**
 * Get the cursor of now: a feed that begins there gives everything that this node does not hold
 * yet.
 *
 * @retval MESHSYNC_OK
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_cursor(meshsync_space *space,
                                                                      meshsync_cursor *cursor,
                                                                      meshsync_error *error);

/**
 * Get the cursor of a snapshot: a feed that begins there gives exactly what the snapshot does not
 * show. So a program can read the state and then follow its changes, without a gap and without an
 * event that the state has already. The snapshot of a transaction has the cursor of the state on
 * which the transaction builds.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_cursor(
    meshsync_snapshot *snapshot, meshsync_cursor *cursor, meshsync_error *error);

/**
 * Open a feed of the events of a space. The program pulls them with meshsync_feed_next().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The cursor is malformed, or of another store.
 * @retval MESHSYNC_E_NOT_FOUND  options.must_exist is 1, and there is no such collection.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_feed_open(meshsync_space *space, const meshsync_feed_options *options,
                   meshsync_feed **feed, meshsync_error *error);

/**
 * The next event.
 *
 * @param[in] timeout_ms  How long to wait for an event; 0: do not wait.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT    None came.
 * @retval MESHSYNC_E_CANCELLED  The node is closing.
 * @retval MESHSYNC_E_IN_CALLBACK  timeout_ms is not 0, and the call came from a callback of the
 *                                 node.
 * @threads One at a time per feed. Blocks up to timeout_ms.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_feed_next(meshsync_feed *feed,
                                                                   uint64_t timeout_ms,
                                                                   meshsync_event *event,
                                                                   meshsync_error *error);

/** Release a feed. NULL is allowed. @threads One at a time per feed. @since 0.1 */
MESHSYNC_API void meshsync_feed_close(meshsync_feed *feed);

/**
 * Called for each event of a watch, in feed order, on the network thread.
 *
 * The callback must not block: while it runs, the node neither sends nor receives. It may call any
 * function of this library that does not block, including meshsync_node_close_async().
 */
typedef void (*meshsync_event_fn)(void *user, meshsync_node *node, const meshsync_event *event);

/**
 * Call a function for each event of a space.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The cursor is malformed, or of another store.
 * @retval MESHSYNC_E_NOT_FOUND  options.must_exist is 1, and there is no such collection.
 * @retval MESHSYNC_E_READ_ONLY  The node was opened for reading and has no thread for callbacks:
 *                               use a feed.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_watch_start(
    meshsync_space *space, const meshsync_feed_options *options, meshsync_event_fn callback,
    void *user, meshsync_watch **watch, meshsync_error *error);

/**
 * Stop a watch. The handle is invalid at once; the callback still receives one last event,
 * MESHSYNC_EVENT_END. Closing the node stops all its watches in the same way. NULL is allowed.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API void meshsync_watch_stop(meshsync_watch *watch);

MESHSYNC_END_DECLS

#endif
