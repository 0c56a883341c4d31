/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file resync.h
 * @brief Adopting a member's state after a false or void snapshot.
 */
#ifndef MESHSYNC_RESYNC_H
#define MESHSYNC_RESYNC_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Flags for meshsync_space_resync(). Since 0.5. */
enum meshsync_resync_flag {
    MESHSYNC_RESYNC_ANYWAY = 1 /**< Leave out the changes that only the discarded snapshots vouch
                                    for, and those that depend on them. */
};

/**
 * Discard this node's signed snapshots, and build the space again on one that a member holds.
 *
 * Later changes, including unsent ones, are kept. If the result differs, it atomically replaces the
 * current copy, which becomes MESHSYNC_PREVIOUS_COPY. A node that a void snapshot has stopped syncs
 * again. Try MESHSYNC_COMPACT_REBUILD first, which trusts no member and downloads nothing.
 *
 * @param[in] member      A direct peer of this node.
 * @param[in] timeout_ms  How long to wait while no download makes progress.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_CONFLICT   This node holds no snapshot, so its state depends on none.
 * @retval MESHSYNC_E_TIMEOUT    The member is not connected, or holds no other snapshot.
 * @retval MESHSYNC_E_FORGOTTEN  The member's snapshot lacks changes that are compacted here.
 * @retval MESHSYNC_E_EXISTS     There is a previous copy already.
 * @retval MESHSYNC_E_UNSUPPORTED  The node is simulated, or another process owns it.
 * @threads Any except the network thread. Blocks on the network and the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_resync(meshsync_space *space, const uint8_t member[MESHSYNC_NODE_ID_BYTES],
                      uint32_t flags, uint64_t timeout_ms, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
