/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file watch.h
 * @brief The change feed, which reports every op that this node has applied, in the order of its
 *     log.
 *
 * The log order is a causal order. A program can pull events from a feed, receive them in a watch
 * callback, or take them from a queue (queue.h).
 *
 * An op on a register or a map field is delivered as what a read returns after it: a PUT of the
 * value that the rules and the view select, or a DELETE if there is none. An op that has since been
 * superseded may show its own value, if that is valid. With MESHSYNC_RULES_IGNORE, all ops are
 * delivered as they were written.
 *
 * A cursor resumes a feed exactly where the cursor was taken, even after a restart. A cursor is
 * valid only for the store that issued it. Other stores reject it, even a restored backup of the
 * same store.
 *
 * Threads: only one thread at a time may use a feed. A concurrent call returns MESHSYNC_E_STATE. A
 * concurrent meshsync_feed_close() does nothing, and the feed then stays open until its node is
 * closed. Watch callbacks run on the network thread, so they require a started node.
 */
#ifndef MESHSYNC_WATCH_H
#define MESHSYNC_WATCH_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/**
 * The collection through which `meshnode survey` exchanges its records. Feeds, diffs and undo
 * include it only if it is selected by name. Lists of collections and conflicts omit it. Since 0.3.
 */
#define MESHSYNC_SURVEY_COLLECTION "meshsync.survey"

/** Maximum size of a cursor, in bytes. */
#define MESHSYNC_CURSOR_BYTES_MAX 32
/** An opaque position in the change feed. meshsync_cursor_format() converts it to text. */
typedef struct meshsync_cursor {
    uint32_t len;                             /**< Number of bytes in use, or 0 for the beginning of
                                                   the feed. */
    uint8_t bytes[MESHSYNC_CURSOR_BYTES_MAX]; /**< Opaque content. */
} meshsync_cursor;

/**
 * Format a cursor as zero-terminated base64url text. @p out must hold 2 * MESHSYNC_CURSOR_BYTES_MAX
 * bytes. The cursor for the beginning of the feed gives an empty string.
 *
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API void meshsync_cursor_format(const meshsync_cursor *cursor, char *out);
/**
 * Parse the text that meshsync_cursor_format() produces or, since 0.4, a version from any node,
 * from which a feed may repeat events. The store is checked only when a feed is opened.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The text is not a cursor.
 * @threads Any. Does not block.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_cursor_parse(const char *text,
                                                                      meshsync_cursor *cursor,
                                                                      meshsync_error *error);

/**
 * The type of an event. Node events are delivered only by queues. Programs should ignore types that
 * they do not know.
 */
typedef enum meshsync_event_type {
    MESHSYNC_EVENT_PUT = 1,        /**< A value was written, or outlived a delete. */
    MESHSYNC_EVENT_DELETE = 2,     /**< A path was deleted, or its value is in quarantine. */
    MESHSYNC_EVENT_ADD = 3,        /**< A counter was incremented or decremented. */
    MESHSYNC_EVENT_RESET = 4,      /**< A counter was deleted, or some of its increments were
                                        undone. Read the counter to get its value. */
    MESHSYNC_EVENT_SET_ADD = 5,    /**< An element was added to a set. */
    MESHSYNC_EVENT_TOUCH = 6,      /**< A map or set was created. */
    MESHSYNC_EVENT_CLEAR = 7,      /**< A path and its descendants were deleted. Data written
                                        concurrently is not affected. */
    MESHSYNC_EVENT_OTHER = 8,      /**< An op of a kind that this release does not know. */
    MESHSYNC_EVENT_CONTROL = 9,    /**< A control record was written, such as a schema, member or
                                        invitation. */
    MESHSYNC_EVENT_PEER_UP = 20,   /**< Node event: a session with a peer was established. */
    MESHSYNC_EVENT_PEER_DOWN = 21, /**< Node event: a session with a peer ended. */
    MESHSYNC_EVENT_SYNCED = 22,    /**< Node event: this node has caught up with a peer in one
                                        space. */
    MESHSYNC_EVENT_ALARM = 23,     /**< Node event: digests differ, a clock is wrong, or data is
                                        damaged. */
    MESHSYNC_EVENT_OVERFLOW = 24,  /**< Events were missed or invalidated, so read the state again.
                                        A queue dropped events, changes that were already reported
                                        turned out to be unauthorized, compaction discarded changes
                                        before they were reported, or the rules have changed. */
    MESHSYNC_EVENT_END = 25,       /**< The last event of a watch. */
    MESHSYNC_EVENT_MAPPED = 26,    /**< Node event: a router has mapped a port to this node. The
                                        value is the external address. */
    MESHSYNC_EVENT_UNMAPPED = 27,  /**< Node event: a port mapping has ended. */
    MESHSYNC_EVENT_MEMBER = 28,    /**< Node event: a mesh member's state changed to alive, suspect,
                                        dead or left. */
    MESHSYNC_EVENT_CONTENT = 29,   /**< Node event: contents have arrived, are damaged, or do not
                                        fit on the disk. The value is a message. */
    MESHSYNC_EVENT_FOLDER = 30,    /**< Node event: a synced folder needs attention, for example
                                        because of a conflict. The value is a message. */
    MESHSYNC_EVENT_HELD = 31,      /**< Node event: changes are delayed because their author's clock
                                        was ahead. The value names that device and the time at which
                                        they will be applied. */
    MESHSYNC_EVENT_LOG = 32,       /**< A log message, in a queue with meshsync_feed_options.log
                                        set. */
    MESHSYNC_EVENT_COMMITTED = 33, /**< The result of meshsync_txn_commit_queued(). */
    MESHSYNC_EVENT_WOKEN = 34,     /**< meshsync_queue_wake() was called. */
    MESHSYNC_EVENT_REACHED = 35,   /**< The result of meshsync_wait_queued() or
                                        meshsync_wait_peer_queued(). */
    MESHSYNC_EVENT_GUARD = 36,     /**< Node event: a peer deleted more keys than a collection's
                                        policy allows; see meshsync_policy. */
    MESHSYNC_EVENT_ERASED = 37,    /**< Only in histories: a value was written and has since been
                                        erased. */
    MESHSYNC_EVENT_UNUSUAL = 38    /**< Node event: the node's activity has left its weekly range;
                                        see outlook.h. The value is a message. */
} meshsync_event_type;

/**
 * One event. Its pointers are valid until the callback returns, or until the next call on the feed
 * or queue.
 *
 * Four event types use the members in special ways:
 * - LOG: `collection` is the library component that logged the message, value.bytes is the message,
 *   and value.integer is its enum meshsync_log_level.
 * - COMMITTED: `lsn` is the number that the caller passed with the commit, and `version` is the
 *   version that the commit created. value.integer is the status that meshsync_txn_commit() would
 *   have returned, and value.bytes is the error message.
 * - REACHED: like COMMITTED, but with the status of meshsync_wait() and without a version.
 * - GUARD: value.integer is the number of keys deleted, and `version` is the last version in which
 *   they can be read.
 */
typedef struct meshsync_event {
    size_t size;                            /**< The sizeof of the struct, set by the library. */
    meshsync_space *space;                  /**< The space, or NULL for a node event that concerns
                                                 no single space. */
    const char *collection;                 /**< The name of the collection, zero-terminated, or
                                                 NULL. */
    meshsync_bytes key;                     /**< The encoded path; see meshsync_entry_part(). */
    meshsync_value value;                   /**< For PUT, the value. For ADD, the increment as an
                                                 INT. For ALARM, HELD, GUARD and PEER_DOWN, a STRING
                                                 with the reason. For MAPPED and UNMAPPED, the
                                                 STRING "host:port". For MEMBER, a STRING with the
                                                 member's state. */
    uint64_t hlc;                           /**< HLC timestamp of the change or node event. hlc >>
                                                 16 is Unix milliseconds. */
    uint64_t lsn;                           /**< Position (LSN) of the change in this node's log. */
    meshsync_token version;                 /**< The version that the change created. */
    meshsync_cursor cursor;                 /**< The cursor that resumes the feed after this
                                                 event. */
    uint8_t actor[MESHSYNC_ACTOR_ID_BYTES]; /**< The actor that wrote the change. An actor is one
                                                 epoch of a device. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The device that wrote the change, or the peer of a
                                                 node event. */
    uint32_t op_index;                      /**< Index of the op within its change. */
    uint32_t ops_count;                     /**< Number of ops in the change. They become visible
                                                 atomically. */
    int32_t type;                           /**< enum meshsync_event_type. */
    int32_t local;                          /**< 1 if this node wrote the change. */
} meshsync_event;

/**
 * The starting point and filters of a feed, watch or queue. If all members are 0, all data events
 * are delivered from the beginning.
 */
typedef struct meshsync_feed_options {
    size_t size;            /**< Set this to the sizeof of the struct. */
    meshsync_cursor from;   /**< Resume at this cursor. */
    const char *collection; /**< Deliver only events of this collection, or of all collections if
                                 NULL. */
    int32_t from_now;       /**< 1 to deliver only new events. Ignored if `from` is set. */
    int32_t control;        /**< 1 to deliver control records and those of libmeshsync-ml too. */
    meshsync_bytes prefix;  /**< Deliver only events for keys that begin with these bytes. */
    int32_t log;            /**< 1 to deliver log messages too, up to meshsync_options.log_level.
                                 Only queues support this. */
    int32_t must_exist;     /**< 1 to fail with MESHSYNC_E_NOT_FOUND if `collection` does not exist
                                 on this node. With 0, events start once the collection is
                                 created. */
    uint64_t excluded;      /**< 1 to deliver only the changes that have no effect because their
                                 device was not authorized to make them. Since 0.4. */
    uint64_t rules;         /**< enum meshsync_rules_use. With `control` or `excluded`, 0 means
                                 MESHSYNC_RULES_IGNORE. Since 0.6. */
} meshsync_feed_options;

/**
 * Get a cursor for the current end of the feed. A feed that starts there delivers all changes that
 * this node applies later.
 *
 * @retval MESHSYNC_OK
 * @threads Any. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_cursor(meshsync_space *space,
                                                                      meshsync_cursor *cursor,
                                                                      meshsync_error *error);

/**
 * Get the cursor that corresponds to a snapshot. A feed that starts there delivers exactly the
 * changes that the snapshot does not contain. A program can therefore read the state and then
 * follow its changes without gaps or duplicates. For a transaction's snapshot, the cursor
 * corresponds to the state without the uncommitted writes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXPIRED
 * @threads One at a time per snapshot. Reads the store.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_snapshot_cursor(
    meshsync_snapshot *snapshot, meshsync_cursor *cursor, meshsync_error *error);

/**
 * Open a feed of the events of a space. Read the events with meshsync_feed_next().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The cursor is malformed or belongs to another store.
 * @retval MESHSYNC_E_NOT_FOUND  options->must_exist is 1, and the collection does not exist.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_feed_open(meshsync_space *space, const meshsync_feed_options *options,
                   meshsync_feed **feed, meshsync_error *error);

/**
 * Get the next event of a feed.
 *
 * @param[in] timeout_ms  How long to wait for an event, or 0 to return immediately.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_TIMEOUT      No event arrived in time.
 * @retval MESHSYNC_E_CANCELLED    The node is closing.
 * @retval MESHSYNC_E_IN_CALLBACK  The call was made from a callback of the node with a nonzero
 *                                 timeout.
 * @threads One at a time per feed. Blocks for up to timeout_ms.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_feed_next(meshsync_feed *feed,
                                                                   uint64_t timeout_ms,
                                                                   meshsync_event *event,
                                                                   meshsync_error *error);

/** Close a feed. NULL is a no-op. @threads One at a time per feed. @since 0.1 */
MESHSYNC_API void meshsync_feed_close(meshsync_feed *feed);

/**
 * Receives each event of a watch, in feed order, on the network thread.
 *
 * The callback must not block, because the node neither sends nor receives while it runs. It may
 * call any non-blocking function of this library, including meshsync_node_close_async().
 */
typedef void (*meshsync_event_fn)(void *user, meshsync_node *node, const meshsync_event *event);

/**
 * Start a watch, which calls @p callback for each event of a space.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The cursor is malformed or belongs to another store.
 * @retval MESHSYNC_E_NOT_FOUND  options->must_exist is 1, and the collection does not exist.
 * @retval MESHSYNC_E_READ_ONLY  A read-only node has no thread for callbacks. Use a feed instead.
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_watch_start(
    meshsync_space *space, const meshsync_feed_options *options, meshsync_event_fn callback,
    void *user, meshsync_watch **watch, meshsync_error *error);

/**
 * Stop a watch. The handle becomes invalid immediately, but the callback still receives a final
 * MESHSYNC_EVENT_END. Closing the node stops all its watches in the same way. Passing NULL is a
 * harmless no-op.
 *
 * @threads Any. Does not block.
 * @since 0.1
 */
MESHSYNC_API void meshsync_watch_stop(meshsync_watch *watch);

MESHSYNC_END_DECLS

#endif
