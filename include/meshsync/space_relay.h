/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file space_relay.h
 * @brief Syncing a space through a mailbox on an untrusted relay.
 *
 * Once an administrator has added a mailbox to a space, every started node of the space stores its
 * changes there in encrypted form, and fetches those of the others. The space's tickets then name
 * the mailbox, so devices can join and sync without ever being online together.
 */
#ifndef MESHSYNC_SPACE_RELAY_H
#define MESHSYNC_SPACE_RELAY_H

#include <meshsync/sync.h>

MESHSYNC_BEGIN_DECLS

/**
 * Make a mailbox the relay of a space, in place of any earlier one. The call needs no connection.
 * Adding the space's current mailbox again writes no change.
 *
 * @param[in] ticket  The mailbox ticket from the relay's operator.
 * @param[in] label   The label that the space requires, with which the administrator states that
 *                    the relay meets it. NULL if the space requires none.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The ticket is malformed, or @p label is not the space's label.
 * @retval MESHSYNC_E_REFUSED  This device is not an administrator, or the space has version 1.
 * @retval MESHSYNC_E_EXISTS   Another space of this node uses the mailbox.
 * @retval MESHSYNC_E_LIMIT    The space has too many administrators.
 * @threads Any except the network thread. Blocks until the change is durable.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_relay_add(meshsync_space *space,
                                                                         const char *ticket,
                                                                         const char *label,
                                                                         meshsync_error *error);

/**
 * Stop using the relay of a space. A last envelope tells the other members.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The space has no relay.
 * @retval MESHSYNC_E_REFUSED    This device is not an administrator.
 * @threads Any except the network thread. Blocks until the change is durable.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_relay_remove(meshsync_space *space,
                                                                            meshsync_error *error);

/** What a node is doing with the relay of a space. Later releases may add states. */
typedef enum meshsync_space_relay_state {
    MESHSYNC_SPACE_RELAY_STOPPED = 0,     /**< The node is not started. */
    MESHSYNC_SPACE_RELAY_PAUSED = 1,      /**< The node is metered, and waits for a sync round. */
    MESHSYNC_SPACE_RELAY_CONNECTING = 2,  /**< The first exchange has not ended yet. */
    MESHSYNC_SPACE_RELAY_LIVE = 3,        /**< Connected, and the last exchange succeeded. */
    MESHSYNC_SPACE_RELAY_WAITING = 4,     /**< No member has let this device in yet. */
    MESHSYNC_SPACE_RELAY_UNREACHABLE = 5, /**< The relay does not answer. */
    MESHSYNC_SPACE_RELAY_FULL = 6,        /**< The mailbox has no room for this node's changes. */
    MESHSYNC_SPACE_RELAY_FAILED = 7       /**< Another error occurred. The node keeps trying. */
} meshsync_space_relay_state;

/** The relay of a space, as this node last saw it. */
typedef struct meshsync_space_relay {
    size_t size;             /**< Set this to the sizeof of the struct. */
    uint64_t unsent_changes; /**< Number of this node's changes that the mailbox lacks. */
    uint64_t unsent_files;   /**< Number of files here that the mailbox is not known to have. */
    uint64_t missing_files;  /**< Number of files that this node wants and has not fetched. */
    uint64_t stored_bytes;   /**< Size of the mailbox's contents. */
    uint64_t quota_bytes;    /**< Limit on that size, or 0 if it is unknown. */
    uint64_t synced_ms;      /**< End of the last exchange in Unix milliseconds, or 0 for never. */
    uint64_t in_bytes;       /**< Bytes received since the node was opened. */
    uint64_t out_bytes;      /**< Bytes sent since the node was opened. */
    uint64_t faults;         /**< How often the relay has lost, altered or repeated envelopes. */
    uint64_t fault_ms;       /**< Time of the last fault in Unix milliseconds, or 0. */
    int32_t state;           /**< enum meshsync_space_relay_state. */
    uint8_t relay[MESHSYNC_NODE_ID_BYTES];          /**< The relay's node id. */
    uint8_t mailbox[16];                            /**< The mailbox's id on that relay. */
    char address[MESHSYNC_ADDRESS_BYTES_MAX];       /**< The relay's address. */
    char problem[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< Why the last exchange failed, or "". */
    char fault[MESHSYNC_ERROR_MESSAGE_BYTES_MAX];   /**< What the last fault was, or "". */
    int32_t problem_reason;                         /**< The enum meshsync_reason of `problem`. */
    int32_t reserved;                               /**< Always 0. */
} meshsync_space_relay;

/**
 * Describe the relay of a space, without contacting it. Equal files count once, and files of up to
 * 128 bytes count only as changes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  The space has no relay.
 * @threads Any except the network thread. Waits briefly for new files to be indexed.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_relay_get(meshsync_space *space, meshsync_space_relay *relay, meshsync_error *error);

/**
 * Wait until this node has read the space's mailbox, and the relay has stored everything that the
 * node had when the call began, including files. The device can then go offline. On a metered
 * node, the call transfers the data.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND    The space has no relay.
 * @retval MESHSYNC_E_UNREACHABLE  The node is not started.
 * @retval MESHSYNC_E_TIMEOUT      The timeout expired. @p error gives the cause, if there is one.
 * @retval MESHSYNC_E_CANCELLED    The call was interrupted, or the node is closing.
 * @threads Any except the network thread. Blocks for up to timeout_ms.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_space_relay_wait(meshsync_space *space,
                                                                          uint64_t timeout_ms,
                                                                          meshsync_error *error);

MESHSYNC_END_DECLS

#endif
