/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file bundle.h
 * @brief Changes in files, for nodes without a network between them: memory sticks, one-way links,
 * mail.
 *
 * A bundle holds the version of the node that made it, and the changes that another version lacks.
 * A node checks every change of a bundle like a change from the network. Bundles can be applied in
 * any order and any number of times. They are not encrypted: everybody who has the file can read
 * it.
 *
 * Wherever a path is expected, it may also name a stream: a FIFO, a device, "/dev/stdin",
 * "/dev/stdout" or "/dev/fd/N". A terminal is refused with MESHSYNC_E_INVALID, and a directory with
 * MESHSYNC_E_EXISTS (writing) or MESHSYNC_E_IO (reading).
 *
 * Threads: any function here may be called from any thread.
 */
#ifndef MESHSYNC_BUNDLE_H
#define MESHSYNC_BUNDLE_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** The content of a bundle, and the result of applying it. Set size first. */
typedef struct meshsync_bundle_info {
    size_t size;                            /**< sizeof, set by the caller. */
    uint64_t changes;                       /**< Changes in the file. */
    uint64_t bytes;                         /**< Size of the file. */
    uint64_t accepted;                      /**< Applied changes that were new here. */
    uint64_t duplicate;                     /**< Applied changes that were here already. */
    uint64_t pending;                       /**< Changes that wait for missing causes. */
    uint64_t rejected;                      /**< Changes refused as forged or malformed. */
    uint8_t space[MESHSYNC_SPACE_ID_BYTES]; /**< Space of the changes. */
    uint8_t maker[MESHSYNC_NODE_ID_BYTES];  /**< Node that made the file. */
} meshsync_bundle_info;

/**
 * Write the changes of a space that another node lacks to a new file (mode 0600). The node keeps
 * working meanwhile.
 *
 * @param[in]  file  Path of the new file.
 * @param[in]  base  Path of an earlier bundle. Changes that its maker held at that time are left
 *                   out. NULL: all changes are written. For a one-way link, give the last bundle
 *                   that this node made.
 * @param[out] info  May be NULL.
 *
 * @retval MESHSYNC_OK               Also when the other node lacks nothing: info->changes is 0.
 * @retval MESHSYNC_E_EXISTS         The file exists already.
 * @retval MESHSYNC_E_NOT_FOUND      The file @p base does not exist.
 * @retval MESHSYNC_E_INVALID        The base belongs to another space.
 * @retval MESHSYNC_E_REFUSED        Another device made the base, and this node knows that it was
 *                                   removed from the space.
 * @retval MESHSYNC_E_STORE_CORRUPT  The base is damaged or is not a bundle.
 * @retval MESHSYNC_E_STORE_VERSION  A newer version made the base.
 * @retval MESHSYNC_E_FORGOTTEN      The other node lacks changes that this one has forgotten
 *                                   (meshsync_space_compact()). Connect the two by a network once.
 * @retval MESHSYNC_E_IO             Or E_DISK_FULL; no file is left behind.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_create(meshsync_space *space,
                                                                       const char *file,
                                                                       const char *base,
                                                                       meshsync_bundle_info *info,
                                                                       meshsync_error *error);

/**
 * Write a bundle without changes. It says which changes this node holds, so that another node can
 * use it as the base of meshsync_bundle_create().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS  The file exists already.
 * @retval MESHSYNC_E_IO      Or E_DISK_FULL; no file is left behind.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_request(meshsync_space *space,
                                                                        const char *file,
                                                                        meshsync_error *error);

/**
 * Apply the changes of a bundle. The node must have the space, or have joined it with a ticket.
 * Changes accepted before a failure stay.
 *
 * @param[out] info  May be NULL. Also written when changes were rejected.
 *
 * @retval MESHSYNC_OK               Changes whose causes are missing wait; info->pending counts
 *                                   them.
 * @retval MESHSYNC_E_NOT_FOUND      The file does not exist, or this node does not have the space.
 * @retval MESHSYNC_E_STATE          This node has left the space.
 * @retval MESHSYNC_E_REFUSED        Values in it were erased: see meshsync_bundle_apply_trusted().
 *                                   No change was accepted.
 * @retval MESHSYNC_E_PROTOCOL       Some changes were refused; the others were accepted.
 * @retval MESHSYNC_E_STORE_CORRUPT  The file is damaged or is not a bundle; no change was accepted.
 * @retval MESHSYNC_E_STORE_VERSION  A newer version made the bundle; no change was accepted.
 *
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_apply(meshsync_node *node,
                                                                      const char *file,
                                                                      meshsync_bundle_info *info,
                                                                      meshsync_error *error);

/**
 * The same for a bundle in which values may be erased (meshsync/erase.h). No signature says which
 * ones are, so whoever can alter the file can take any value out of it. Digests would then differ
 * from those of other nodes.
 *
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_apply_trusted(
    meshsync_node *node, const char *file, meshsync_bundle_info *info, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
