/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file relay.h
 * @brief Hosting mailboxes, which store and forward data that this node cannot read.
 *
 * A node that has a mailbox is a relay. It serves its mailboxes on its listening addresses while it
 * is started. Each mailbox serves one space, of which the relay need not be a member. See
 * docs/guides/networks.md.
 *
 * A mailbox has a name that only the relay knows: letters, digits, '.', '_' and '-'. Functions that
 * take the name of an existing mailbox return MESHSYNC_E_NOT_FOUND if there is none. Clients and
 * read-only nodes can inspect mailboxes, and get MESHSYNC_E_READ_ONLY from the other functions.
 *
 * Threads: the functions in this header may be called from any thread, but not from a callback.
 */
#ifndef MESHSYNC_RELAY_H
#define MESHSYNC_RELAY_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Size of a buffer for a mailbox ticket, including the terminating zero. */
#define MESHSYNC_MAILBOX_TICKET_BYTES_MAX 576
/** Size of a buffer for the name of a mailbox, including the terminating zero. */
#define MESHSYNC_MAILBOX_NAME_BYTES_MAX 64
/** Smallest quota of a mailbox, in bytes. */
#define MESHSYNC_MAILBOX_QUOTA_BYTES_MIN 65536

/**
 * Create a mailbox, and optionally its first ticket; see meshsync_mailbox_ticket().
 *
 * @param[in]  quota_bytes  How much the mailbox may store. While a snapshot replaces its content,
 *                          it may take up to 2.25 times as much.
 * @param[out] ticket       A buffer of MESHSYNC_MAILBOX_TICKET_BYTES_MAX bytes, or NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS   A mailbox has this name.
 * @retval MESHSYNC_E_INVALID  The name, the quota or the address is invalid.
 * @retval MESHSYNC_E_STATE    A ticket needs an address, and the node has never listened.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_mailbox_create(meshsync_node *node, const char *name, uint64_t quota_bytes,
                        const char *address, char *ticket, meshsync_error *error);

/**
 * Issue a ticket for a mailbox, and invalidate its earlier tickets. The first device that presents
 * the ticket becomes the mailbox's only administrator, and then lists the other devices. The stored
 * data stays, so a new ticket also recovers a mailbox whose administrators are lost.
 *
 * @param[in]  address  Where devices reach this node, or NULL for its listening address.
 * @param[out] ticket   A buffer of MESHSYNC_MAILBOX_TICKET_BYTES_MAX bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  @p address is NULL, and the node has never listened.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_mailbox_ticket(meshsync_node *node,
                                                                        const char *name,
                                                                        const char *address,
                                                                        char *ticket,
                                                                        meshsync_error *error);

/**
 * Change the quota of a mailbox. A quota below the stored size deletes nothing.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_mailbox_set_quota(meshsync_node *node,
                                                                           const char *name,
                                                                           uint64_t quota_bytes,
                                                                           meshsync_error *error);

/**
 * Delete a mailbox with everything in it. The devices keep their own copies of the space.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_mailbox_delete(meshsync_node *node,
                                                                        const char *name,
                                                                        meshsync_error *error);

/**
 * Check the index of the node's mailboxes. If it is damaged, move it aside and build a new one from
 * its readable rows. The members then upload what is missing. Create any mailbox that is gone
 * afterwards again. A node without mailboxes succeeds.
 *
 * @param[out] rebuilt  Receives 1 if the index was damaged, and otherwise 0. May be NULL.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_mailbox_repair(meshsync_node *node,
                                                                        int32_t *rebuilt,
                                                                        meshsync_error *error);

/** Information about a mailbox. */
typedef struct meshsync_mailbox_info {
    size_t size;             /**< Set this to the sizeof of the struct. */
    uint64_t quota_bytes;    /**< The quota. */
    uint64_t stored_bytes;   /**< What counts against the quota, unfinished uploads included. */
    uint64_t envelopes;      /**< Number of stored envelopes. */
    uint64_t blobs;          /**< Number of stored pieces of files. */
    uint64_t written_ms;     /**< Unix time of the last upload, or 0. */
    uint32_t devices;        /**< Number of devices on the allow list; 0 until a ticket is used. */
    uint32_t administrators; /**< How many of them may replace the list and drop data. */
    uint32_t join_requests;  /**< Number of stored requests of devices that want to join. */
    uint32_t sessions;       /**< Number of open sessions. Only the node's owner counts them. */
    int32_t ticket_open;     /**< 1 if a ticket was issued and has not been used. */
    int32_t full;            /**< 1 if the quota refused an upload, and no space was freed since. */
    char name[MESHSYNC_MAILBOX_NAME_BYTES_MAX]; /**< The name. */
} meshsync_mailbox_info;

/**
 * Get information about a mailbox.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_mailbox_get_info(
    meshsync_node *node, const char *name, meshsync_mailbox_info *info, meshsync_error *error);

/**
 * Get the next mailbox in order of names. Returns MESHSYNC_E_END after the last one.
 *
 * @param[in] after  The previous name, which may be `info->name`, or "" to start.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_mailbox_next(meshsync_node *node,
                                                                      const char *after,
                                                                      meshsync_mailbox_info *info,
                                                                      meshsync_error *error);

MESHSYNC_END_DECLS

#endif
