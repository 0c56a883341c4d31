/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file storage.h
 * @brief Syncing a space through a bucket or a directory, without a server.
 *
 * Members keep the space's changes and files in the storage as encrypted objects. Tickets and read
 * keys name the storage, so devices join and sync without ever being online together. A started
 * node visits the storage by itself. The calls of this header visit it in the calling process, with
 * that process's credentials, and need no started node.
 *
 * Of meshsync_content_options, these calls use the flags, the progress callback and timeout_ms,
 * which is checked between requests. The options may be NULL.
 */
#ifndef MESHSYNC_STORAGE_H
#define MESHSYNC_STORAGE_H

#include <meshsync/cold.h>

MESHSYNC_BEGIN_DECLS

/** Size of a buffer for the URL of a storage, including the terminating zero. */
#define MESHSYNC_STORAGE_URL_BYTES_MAX 300

/**
 * A value of meshsync_erase_report.held_by: the storage may hold erased data. The report names
 * a writer that must sync or be revoked, or a device that may delete and must rewrite the storage.
 */
#define MESHSYNC_HELD_BY_STORAGE 100

/** Bits of meshsync_content_options.flags for meshsync_storage_sync(). */
typedef enum meshsync_storage_flag {
    MESHSYNC_STORAGE_RECEIVE = 16777216,  /**< Only read the storage. */
    MESHSYNC_STORAGE_NO_FILES = 33554432, /**< Transfer only changes and keys. */
    MESHSYNC_STORAGE_COMPACT = 67108864,  /**< Replace the log with one envelope now. */
    MESHSYNC_STORAGE_REPAIR = 134217728   /**< Read the whole log again, replace it, and delete its
                                               damaged envelopes. If one may have changes that this
                                               node lacks, delete nothing, and fail with
                                               MESHSYNC_REASON_ONLY_COPY. */
} meshsync_storage_flag;

/**
 * Give a space a storage, and upload its changes. The next visit uploads its files. Adding the
 * current storage again writes no change.
 *
 * @param[in] url    `s3://BUCKET/PREFIX`, or a directory whose parent exists. It must be empty, or
 *                   be a storage of this space.
 * @param[in] label  The label that the space requires, with which the administrator states that
 *                   the storage meets it. NULL if the space requires none.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The URL is malformed, or @p label is not the space's label.
 * @retval MESHSYNC_E_REFUSED  This device is not an administrator, or the space has version 1.
 * @retval MESHSYNC_E_EXISTS   The URL holds other data, or the space has another storage, whose
 *                             objects were not copied to the URL.
 * @threads Any except the network thread. Blocks on the storage.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_storage_add(meshsync_space *space, const char *url, const char *label,
                     const meshsync_content_options *options, meshsync_error *error);

/**
 * Stop using the storage of a space. This node first reads its changes, and downloads the live and
 * tagged files that the node's rules keep. For a pushed path without rules of the user, those are
 * all files. A last envelope tells the other members. The objects stay, and later erasures do not
 * reach them.
 *
 * @retval MESHSYNC_E_STATE      With MESHSYNC_REASON_ONLY_COPY: the storage may have the only copy
 *     of some data, and stays in use.
 * @retval MESHSYNC_E_NOT_FOUND  The space has no storage.
 * @retval MESHSYNC_E_REFUSED    This device is not an administrator.
 * @threads Any except the network thread. Blocks on the storage.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_remove(meshsync_space *space,
                                                                        meshsync_error *error);

/**
 * Like meshsync_storage_remove(), but download nothing, as for a storage that is lost. The data
 * that only the storage has is unreadable until meshsync_storage_add() adds it again.
 *
 * @threads Any except the network thread. Blocks on the storage.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_abandon(meshsync_space *space,
                                                                         meshsync_error *error);

/**
 * Tell this node alone where it finds the space's storage, such as a disk with another mount point.
 * The node remembers the URL until the space gets another storage.
 *
 * @retval MESHSYNC_E_UNREACHABLE  There is no storage at the URL.
 * @retval MESHSYNC_E_EXISTS       The storage belongs to another space.
 * @threads Any except the network thread. Blocks on the storage.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_locate(meshsync_space *space,
                                                                        const char *url,
                                                                        meshsync_error *error);

/**
 * Visit the storage: apply the other members' changes, and upload the changes, files and keys that
 * it lacks. After a success, the device can go offline.
 *
 * @retval MESHSYNC_E_NOT_FOUND      The space has no storage.
 * @retval MESHSYNC_E_UNREACHABLE    The storage does not answer, or is not at its URL.
 * @retval MESHSYNC_E_REFUSED        This device lacks a key or a right.
 * @retval MESHSYNC_E_STORE_CORRUPT  An object is damaged or missing, so this node may be behind.
 * @retval MESHSYNC_E_STATE          With MESHSYNC_REASON_TAG_INCOMPLETE, the uploads are done, but
 *                                   a tag of this device lacks files.
 * @retval MESHSYNC_E_TIMEOUT        With MESHSYNC_REASON_SYNC_INCOMPLETE, the uploads are done, but
 *                                   this node still lacks a file that its rules want, or the
 *                                   storage lacks a live or tagged file.
 * @threads Any except the network thread. Blocks on the storage.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_sync(
    meshsync_space *space, const meshsync_content_options *options, meshsync_error *error);

/**
 * Wait until the node's own visits have uploaded its changes and their files, in all spaces. Unlike
 * meshsync_storage_sync(), this waits for no download. See also meshsync_storage_drain().
 *
 * @retval MESHSYNC_OK             No storage lacks a change.
 * @retval MESHSYNC_E_TIMEOUT      An upload needs more time.
 * @retval MESHSYNC_E_UNREACHABLE  Changes remain, and the last visit has failed.
 * @retval MESHSYNC_E_STATE        Changes remain, and the node is stopped, metered or a client.
 * @threads Any except the network thread. Blocks.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_wait(meshsync_node *node,
                                                                      uint64_t timeout_ms,
                                                                      meshsync_error *error);

/**
 * Do the wait with which meshsync_node_close() begins, and return the failure that it can only log.
 * A node that uploads by itself gets up to 20 seconds of meshsync_storage_wait(). Any other node
 * succeeds at once. The close then does not wait again. meshsync_node_close_async() never waits.
 *
 * @retval MESHSYNC_OK  Any other status means that a storage lacks changes of this node.
 * @threads Any except the network thread. Blocks.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_drain(meshsync_node *node,
                                                                       meshsync_error *error);

/**
 * Get a space back from its storage with the recovery key alone, and make this device an
 * administrator. The key is not stored. A repeat continues after a failure.
 *
 * @param[in] name   The local name for the space, by which meshsync_space_find() then finds it.
 * @param[in] label  The label that the space requires, or NULL.
 *
 * @retval MESHSYNC_E_INVALID  The name, the URL or the key is malformed.
 * @retval MESHSYNC_E_REFUSED  The storage has no keys for this recovery key.
 * @retval MESHSYNC_E_BUSY     The node is a client.
 * @threads Any except the network thread. Blocks on the storage.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_storage_recover(meshsync_node *node, const char *name, const char *url, const char *key,
                         const char *label, meshsync_error *error);

/** The storage of a space, as this node last saw it. */
typedef struct meshsync_storage_info {
    size_t size;             /**< Set this to the sizeof of the struct. */
    uint64_t unsent_changes; /**< Number of changes on this node that the storage lacks. */
    uint64_t envelopes;      /**< Number of envelopes in the log. */
    uint64_t log_bytes;      /**< Their total size. */
    uint64_t synced_ms;      /**< Unix time at which the whole log was last read, to within a
                                  minute, or 0 for never. */
    uint32_t open_tickets;   /**< Number of tickets that get new keys. */
    uint32_t unconfirmed;    /**< Number of guests that await meshsync_storage_confirm(). */
    int32_t erasure_pending; /**< 1 if the storage may hold erased data. */
    int32_t status;          /**< The meshsync_status of the last visit. Else MESHSYNC_E_BUSY while
                                  a tag's data is missing, or MESHSYNC_E_STORE_CORRUPT if the
                                  storage is known to lack files. */
    uint8_t erasure_awaits[MESHSYNC_NODE_ID_BYTES]; /**< A device that must sync, or zeros. */
    char url[MESHSYNC_STORAGE_URL_BYTES_MAX];       /**< The URL in tickets. */
    char local_url[MESHSYNC_STORAGE_URL_BYTES_MAX]; /**< The URL that this node uses. */
    char problem[MESHSYNC_ERROR_MESSAGE_BYTES_MAX]; /**< Why the last visit failed, or "". */
} meshsync_storage_info;

/**
 * Describe the storage of a space, without contacting it.
 *
 * @retval MESHSYNC_E_NOT_FOUND  The space has no storage.
 * @threads Any. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_get(meshsync_space *space,
                                                                     meshsync_storage_info *info,
                                                                     meshsync_error *error);

/**
 * Get a guest that reached the storage after its ticket had expired, or was first seen after the
 * ticket had closed otherwise. It may have backdated its join, so it gets no new keys until it is
 * confirmed or is granted a role.
 *
 * @param[out] device  Receives MESHSYNC_NODE_ID_BYTES bytes.
 *
 * @retval MESHSYNC_E_END  There are no more such guests.
 * @threads Any. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_unconfirmed_at(
    meshsync_space *space, uint32_t index, uint8_t *device, meshsync_error *error);

/**
 * Confirm such a guest, and upload the keys for it.
 *
 * @retval MESHSYNC_E_NOT_FOUND  The space has no storage, or the device is not a member.
 * @retval MESHSYNC_E_REFUSED    This device is neither an administrator nor the ticket's issuer.
 * @threads Any except the network thread. Blocks on the storage.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_confirm(meshsync_space *space,
                                                                         const uint8_t *device,
                                                                         meshsync_error *error);

/**
 * Serve a URL with the application's own functions, until this handle of the node closes. The URL
 * may have any scheme. A listing must show every object whose put has returned.
 *
 * @retval MESHSYNC_E_EXISTS  The URL is already registered.
 * @threads Any.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_storage_register(
    meshsync_node *node, const char *url, const meshsync_cold_tier *backend, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
