/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file contact.h
 * @brief When each device was last heard of, and which devices have left a space.
 *
 * Absence never changes the rights of a device.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_CONTACT_H
#define MESHSYNC_CONTACT_H

#include <meshsync/space.h>

MESHSYNC_BEGIN_DECLS

/** What this node has stored about its contact with a device. Times are Unix milliseconds. */
typedef struct meshsync_contact {
    size_t size; /**< The library sets this to the sizeof of the struct. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The device's node id. */
    uint64_t changed_ms;  /**< The time of its last change, by its own clock, or 0 if unknown. */
    uint64_t session_ms;  /**< When it last synced directly with this node, or 0 if unknown. This
                              can lag during a session, and for a minute afterwards. */
    int32_t departed;     /**< 1 if its last change announced that it left the space. */
    int32_t reserved;     /**< Always 0. */
    uint64_t lag_changes; /**< For a device that has stopped or is unreachable: the number of this
                               node's changes that it has not acknowledged. UINT64_MAX for any other
                               device, and for one that has not synced directly with this node since
                               the node started. Since 0.6. */
} meshsync_contact;

/** Receives one contact, which is valid during the call. It must not call the library. */
typedef meshsync_status (*meshsync_contact_fn)(const meshsync_contact *contact, void *user);

/**
 * Call @p callback for each device that meshsync_access_next() lists, in the same order. A result
 * other than MESHSYNC_OK ends the list, and is returned.
 *
 * @retval MESHSYNC_OK
 * @threads Any. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_contact_list(meshsync_space *space,
                                                                      meshsync_contact_fn callback,
                                                                      void *user,
                                                                      meshsync_error *error);

/**
 * Find out whether an address from meshsync_peer_at() was given by the user or by a ticket. The
 * node dials such an address forever, whereas it spends less effort on addresses that it learned.
 *
 * @param[out] configured  Receives 1 or 0.
 *
 * @retval MESHSYNC_OK
 * @threads Any. A client reads the owner's address file.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_peer_is_configured(meshsync_node *node,
                                                                            const char *address,
                                                                            int32_t *configured,
                                                                            meshsync_error *error);

MESHSYNC_END_DECLS

#endif
