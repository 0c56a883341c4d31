/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file rotation.h
 * @brief Rotation of a device's key.
 *
 * A device's id is its public key, so a rotation gives the device a new id. The old key stays valid
 * in each space until an administrator replaces it. That step is not automatic, because a thief
 * with a copy of the key could otherwise evict its owner.
 */
#ifndef MESHSYNC_ROTATION_H
#define MESHSYNC_ROTATION_H

#include <meshsync/options.h>

MESHSYNC_BEGIN_DECLS

/** Whether a rotation or a discard proceeds although it loses something. */
typedef enum meshsync_rotate {
    MESHSYNC_ROTATE_IF_SAFE = 0, /**< Fail with MESHSYNC_E_STATE, and change nothing. */
    MESHSYNC_ROTATE_ANYWAY = 1   /**< Proceed. */
} meshsync_rotate;

/**
 * Give a closed node a new key, and admit that key to each of the node's spaces.
 *
 * Until the old key is replaced, an administrator ranks one level lower, a signer cannot sign, and
 * a device that is no administrator lacks any required label. meshsync_rotation_step_at() lists the
 * remaining steps. After a crash, the node opens with the old key or the new key.
 *
 * @param[in] options  As for meshsync_node_open(). The node must exist.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STORE_LOCKED  The node is open.
 * @retval MESHSYNC_E_SECRET  The secret is missing or wrong.
 * @retval MESHSYNC_E_LIMIT  The node keeps too many old keys; call meshsync_key_discard().
 * @retval MESHSYNC_E_STATE  The device is still waiting for admission to a space, or it founded a
 *     space that has no recovery key, where nobody can revoke the old key.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_key_rotate(const meshsync_options *options,
                                                                    meshsync_rotate when,
                                                                    meshsync_error *error);

/**
 * Delete the old keys of a closed node. It then cannot open envelopes that were addressed to them,
 * withdraw their tickets, or upgrade a space that one of them founded.
 *
 * @param[in]  options  As for meshsync_key_rotate().
 * @param[out] count  Receives the number of deleted keys.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_STATE  An old key is still valid in a space.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_key_discard(
    const meshsync_options *options, meshsync_rotate when, uint32_t *count, meshsync_error *error);

/** How to invalidate an old key in a space. */
typedef enum meshsync_rotation_action {
    MESHSYNC_ROTATION_REPLACE = 1, /**< A higher administrator replaces the old key. */
    MESHSYNC_ROTATION_REVOKE = 2,  /**< An administrator calls meshsync_access_revoke(). */
    MESHSYNC_ROTATION_RECOVER = 3, /**< This device calls meshsync_access_recover(). */
    MESHSYNC_ROTATION_UPGRADE = 4, /**< The founder must first upgrade the space from version 1. */
    MESHSYNC_ROTATION_IMPOSSIBLE = 5 /**< The key founded a space that has no recovery key. */
} meshsync_rotation_action;

/** An old key of this device that is still valid in a space. */
typedef struct meshsync_rotation_step {
    size_t size;                                /**< Set this to the sizeof of the struct. */
    uint8_t old_device[MESHSYNC_NODE_ID_BYTES]; /**< The old id. */
    uint64_t action;                            /**< enum meshsync_rotation_action. */
} meshsync_rotation_step;

/**
 * Get a step that remains after a rotation, by its zero-based index, oldest key first. Returns
 * MESHSYNC_E_END if @p index is past the last step.
 *
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_rotation_step_at(
    meshsync_space *space, uint32_t index, meshsync_rotation_step *step, meshsync_error *error);

/**
 * Get an id that any device of a space had before it rotated its key. Index 0 is the most recent
 * one. Returns MESHSYNC_E_END if @p index is past the device's first id.
 *
 * @threads Any. Reads the store.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_previous_at(
    meshsync_space *space, const uint8_t device[MESHSYNC_NODE_ID_BYTES], uint32_t index,
    uint8_t previous[MESHSYNC_NODE_ID_BYTES], meshsync_error *error);

/**
 * Iterate over the earlier and later ids of @p device that still have rights, in order of id.
 * For the first call, set @p other to all zeros.
 * Returns MESHSYNC_E_END after the last id, and MESHSYNC_E_REFUSED in a space of version 1.
 *
 * @threads Any. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_access_next_key(meshsync_space *space, const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                         uint8_t other[MESHSYNC_NODE_ID_BYTES], meshsync_error *error);

/**
 * Like meshsync_access_previous_at(), but get only the ids whose references now apply to @p device.
 * Use it to match a device against stored ids.
 *
 * A thief can rotate a key too. Once either key of a rotation is revoked, the new key therefore
 * inherits only if an administrator has granted a role to it or to a successor, as
 * meshsync_access_replace() and meshsync_access_recover() do.
 *
 * @threads Any. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_access_inherited_at(
    meshsync_space *space, const uint8_t device[MESHSYNC_NODE_ID_BYTES], uint32_t index,
    uint8_t previous[MESHSYNC_NODE_ID_BYTES], meshsync_error *error);

/**
 * Get the id that a device has now: the last key that inherits from @p device, or else @p device.
 * If two copies of a key were rotated, the old key stays current until an administrator replaces
 * it. The result may be a revoked key. Both arguments may be the same buffer.
 *
 * @threads Any. Reads the store.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_access_current(meshsync_space *space, const uint8_t device[MESHSYNC_NODE_ID_BYTES],
                        uint8_t current[MESHSYNC_NODE_ID_BYTES], meshsync_error *error);

MESHSYNC_END_DECLS

#endif
