/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file encryption.h
 * @brief Protecting a node's key with a secret, and encrypting its data at rest.
 *
 * A protected node needs its secret to open for writing. An encrypted node is also protected, and
 * needs its secret in every mode. The callback meshsync_options.secret supplies it. If it is
 * missing or wrong, a call returns MESHSYNC_E_SECRET and changes nothing. A lost secret cannot be
 * recovered.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_ENCRYPTION_H
#define MESHSYNC_ENCRYPTION_H

#include <meshsync/bundle.h>
#include <meshsync/options.h>

MESHSYNC_BEGIN_DECLS

/** How a node is protected. Set `size` to the size of the struct before the call. */
typedef struct meshsync_key_info {
    size_t size;           /**< sizeof(meshsync_key_info). */
    uint64_t memory_bytes; /**< The memory that Argon2id takes, or 0 if there is no secret. */
    uint32_t passes;       /**< Its number of passes, or 0. */
    int32_t cost;          /**< The enum meshsync_cost that these amount to, if protected. */
    int32_t is_protected;  /**< 1 if a secret protects the identity key. */
    int32_t is_encrypted;  /**< 1 if the data is encrypted at rest. */
    int32_t is_converting; /**< 1 if meshsync_encrypt() is running or was interrupted. */
    int32_t owner_pid;     /**< The writer's process id, 0 if there is none, or -1 if unknown. */
} meshsync_key_info;

/**
 * Find out how the node in a folder is protected. This needs no secret.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND      The folder has no identity key.
 * @retval MESHSYNC_E_STORE_CORRUPT  The key file is damaged.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_key_inspect(const char *folder,
                                                                     meshsync_key_info *info,
                                                                     meshsync_error *error);

/**
 * Like meshsync_key_inspect(), for the folder of an open node.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_key_info(meshsync_node *node,
                                                                       meshsync_key_info *info,
                                                                       meshsync_error *error);

/**
 * Set or change the secret of the node in `options->path`, which may be running. The callback is
 * asked for the existing secret, if there is one, and then for the new one, to which
 * `options->cost` applies. After a crash, one of the two works. Earlier backups and copies of the
 * key file keep the secret that they had.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_SECRET   A secret is missing, or the existing one is wrong.
 * @retval MESHSYNC_E_INVALID  The new secret is too short for MESHSYNC_COST_MINIMAL.
 * @retval MESHSYNC_E_BUSY     Another call is changing the keys, or did so meanwhile.
 * @threads Any. Blocks on Argon2id and the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_key_protect(const meshsync_options *options, meshsync_error *error);

/**
 * Remove the secret of the node in `options->path`, if it has one. The node may be running.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_SECRET  The secret is missing or wrong.
 * @retval MESHSYNC_E_STATE   The node is encrypted.
 * @retval MESHSYNC_E_BUSY    Another call is changing the keys, or did so meanwhile.
 * @threads Any. Blocks on Argon2id and the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_key_unprotect(const meshsync_options *options, meshsync_error *error);

/**
 * Encrypt the closed node in `options->path` with a new random key, whether or not it is encrypted
 * already. A protected node keeps its secret and cost. Otherwise the callback is asked for a new
 * secret, to which `options->cost` applies. The disk needs room for a copy of the data.
 *
 * After a failure or a crash the node opens with all its data, either converted or as before,
 * except that it may already need the new secret.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_SECRET        The secret is missing or wrong, or is an unlock key.
 * @retval MESHSYNC_E_STORE_LOCKED  A node has the folder open, for writing or reading.
 * @retval MESHSYNC_E_STATE         The folder has a store from meshsync_set_aside(), which would
 *     stay readable. Move or delete it first.
 * @retval MESHSYNC_E_DISK_FULL     The copy does not fit on the disk.
 * @threads Any. Blocks while the data is copied.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_encrypt(const meshsync_options *options,
                                                                 meshsync_error *error);

/** The length of an unlock key. */
#define MESHSYNC_UNLOCK_KEY_BYTES 144

/**
 * Get a key that a meshsync_secret_fn can return in place of this node's existing secret, which
 * saves running Argon2id again, for example in a worker process. Guard it like the secret. It opens
 * the node for writing until the secret is changed, and in the other modes until
 * meshsync_encrypt().
 *
 * @param[out] key  Receives MESHSYNC_UNLOCK_KEY_BYTES printable characters, with no final zero.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND  Opening the node needed no secret.
 * @threads Any, also in the child of a fork(). Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_unlock_key(meshsync_node *node,
                                                                         uint8_t *key,
                                                                         meshsync_error *error);

/**
 * Like meshsync_restore_with(), but also for the backup of a protected node. It needs the secret
 * that the node had at the time, and the restored node has the same protection.
 *
 * @param[in] target  Gives `path`, `content_path` and `secret`. With `encrypt` or `protect`, a
 *     backup that lacks that protection is refused with MESHSYNC_E_STATE.
 *
 * @retval MESHSYNC_E_SECRET  The secret is missing or wrong.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_restore_into(
    const char *file, const meshsync_options *target, const meshsync_content_options *options,
    meshsync_backup_info *info, meshsync_error *error);

/**
 * Like meshsync_shrink() on `options->path`, but also for an encrypted node.
 *
 * @retval MESHSYNC_E_SECRET  The secret is missing or wrong.
 * @threads Any. Blocks while the data in use is copied.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_shrink_with(const meshsync_options *options, uint64_t *freed_bytes, meshsync_error *error);

/**
 * Like meshsync_known_peers() on `options->path`, but also for an encrypted node.
 *
 * @retval MESHSYNC_E_SECRET  The secret is missing or wrong.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_known_peers_with(const meshsync_options *options, uint32_t *count, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
