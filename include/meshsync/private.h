/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file private.h
 * @brief Private files: local state that must never go back to an earlier version.
 *
 * A private file suits one-time keys and spending limits. Unlike a local space, it has no history
 * and is not part of backups. It survives a repair, a key rotation and meshsync_encrypt(). On an
 * encrypted node, its name and its bytes are encrypted. All processes of a node see the same files.
 *
 * A name has 1 to 128 bytes. Names that begin with "meshsync." are reserved.
 */
#ifndef MESHSYNC_PRIVATE_H
#define MESHSYNC_PRIVATE_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** The maximum size of a private file. */
#define MESHSYNC_PRIVATE_BYTES_MAX (256u << 20)

/**
 * Read a private file. The bytes are durable, even if their writer was killed.
 *
 * @param[out] len  Receives the size of the file.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND
 * @retval MESHSYNC_E_LIMIT          The file has more than @p capacity bytes.
 * @retval MESHSYNC_E_STORE_CORRUPT  The file is damaged.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_private_read(meshsync_node *node,
                                                                      const char *name,
                                                                      uint8_t *buffer,
                                                                      size_t capacity, size_t *len,
                                                                      meshsync_error *error);

/**
 * Replace a private file atomically and durably. After a failure it has the old or the new bytes.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_READ_ONLY
 * @threads One at a time per name; see meshsync_private_locked(). Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_private_write(meshsync_node *node,
                                                                       const char *name,
                                                                       meshsync_bytes bytes,
                                                                       meshsync_error *error);

/** Runs while a name is locked. It may call the library and lock other names. */
typedef void (*meshsync_private_fn)(void *user);

/**
 * Call a function while no other thread or process has the same name locked.
 *
 * @retval MESHSYNC_OK      The function was called.
 * @retval MESHSYNC_E_BUSY  The name stayed locked for a minute.
 * @retval MESHSYNC_E_READ_ONLY
 * @threads Any except the network thread. Polls the interrupt handler while it waits.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_private_locked(meshsync_node *node, const char *name, meshsync_private_fn callback,
                        void *user, meshsync_error *error);

/**
 * Find out whether a node may have lost private files, because it was restored from a backup.
 *
 * @param[out] lost  Receives 0 if not, 1 if so, or 2 if the restored store was later set aside.
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_private_lost(meshsync_node *node,
                                                                      int32_t *lost,
                                                                      meshsync_error *error);

/**
 * Get a number that tells this copy of the private files from others, such as one made by `cp -a`.
 * A change of the files' owner or mode changes it too. A disk snapshot keeps it.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_IO  Also if meshsync_private_locked() was never called on the node's folder.
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_private_copy_id(meshsync_node *node,
                                                                         uint64_t *id,
                                                                         meshsync_error *error);

/** State that the processes of a node share. */
typedef struct meshsync_private_state {
    size_t size;      /**< The sizeof of the struct. */
    uint8_t *bytes;   /**< The state, which the function may change. */
    size_t len;       /**< Its length, which the function may change. 0 if it is new or damaged. */
    size_t capacity;  /**< The greatest length. */
    uint64_t opening; /**< Identifies this opening of the node, and is never 0. */
    uint64_t read_only; /**< 1 if this opening cannot commit. */
} meshsync_private_state;

/** Reads or changes a state. It may call the library, except meshsync_private_update(). */
typedef void (*meshsync_private_update_fn)(void *user, meshsync_private_state *state);

/**
 * Lock a private file of up to 64 KiB, call a function with its bytes, and store any change. This
 * works on a read-only node too. If the folder cannot be written, the node keeps the changed bytes
 * until it is closed, and meshsync_private_read() returns them.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_BUSY  The name stayed locked for a minute.
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_private_update(meshsync_node *node, const char *name, meshsync_private_update_fn callback,
                        void *user, meshsync_error *error);

/**
 * Find out whether an opening that meshsync_private_update() has named still exists.
 *
 * @param[out] is_open  Receives 0 if that node was closed or its process has ended, and else 1.
 * @threads Any. Does not block.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_private_is_open(meshsync_node *node,
                                                                         uint64_t opening,
                                                                         int32_t *is_open,
                                                                         meshsync_error *error);

MESHSYNC_END_DECLS

#endif
