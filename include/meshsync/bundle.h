/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file bundle.h
 * @brief Replicating through files, for example by memory stick, e-mail or a one-way link.
 *
 * A bundle contains the version vector of the node that created it, and the changes that the
 * recipient lacks. If some of these were compacted, it contains a signed snapshot in their place. A
 * node verifies a bundle exactly as it verifies data from the network. A bundle can be applied any
 * number of times. Unless it is encrypted, anyone who has the file can read it.
 *
 * Bundles and backups include the bytes of files (see content.h). The functions whose names end in
 * `_with` can leave them out, and report their progress. Releases before 0.3 refuse a file that
 * includes them.
 *
 * Writing fails with MESHSYNC_E_NOT_FOUND and MESHSYNC_REASON_FILE_UNREADABLE if a current, tagged
 * or pinned file is damaged or gone, and this node was keeping it or is its author. It also fails
 * if the node wants a current file, and no peer sends it. Other files that the node lacks are
 * counted in `files_missing`. Files that no storage has are also read from pushed paths. A backup
 * lists the storage and the cold tier, and fails in the same way for a file that they do not show.
 *
 * Writing first commits the saved files of synced folders, as a tag does. If that misses the latest
 * version of a file, for example because a program is writing it, the call writes all the rest, and
 * returns MESHSYNC_E_STATE with MESHSYNC_REASON_FOLDER_INCOMPLETE. The output is then usable.
 *
 * Any path argument may also name a stream: a FIFO, a device, "/dev/stdin", "/dev/stdout" or
 * "/dev/fd/N". A terminal is refused with MESHSYNC_E_INVALID. A directory is refused with
 * MESHSYNC_E_EXISTS when writing and with MESHSYNC_E_IO when reading.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_BUNDLE_H
#define MESHSYNC_BUNDLE_H

#include <meshsync/content.h>
#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** The contents of a bundle, and the result of applying it. */
typedef struct meshsync_bundle_info {
    size_t size;                            /**< Set this to the sizeof of the struct. */
    uint64_t changes;                       /**< Number of changes in the file. */
    uint64_t bytes;                         /**< Size of the file in bytes. */
    uint64_t accepted;                      /**< Number of changes that were new to this node. */
    uint64_t duplicate;                     /**< Number of changes that this node already had. */
    uint64_t pending;                       /**< Number of changes that were not applied, because
                                                 they need earlier ones. */
    uint64_t rejected;                      /**< Number of changes rejected as forged or
                                                 malformed. */
    uint8_t space[MESHSYNC_SPACE_ID_BYTES]; /**< The space that the changes belong to. */
    uint8_t maker[MESHSYNC_NODE_ID_BYTES];  /**< The node that created the bundle. */
    uint64_t snapshots;                     /**< Number of signed snapshots whose data is in the
                                                 file. Since 0.3. */
    uint64_t installed;                     /**< Number of those that this node needed and
                                                 installed. Since 0.3. */
    uint64_t files;         /**< Number of contents written, or newly stored. Since 0.3. */
    uint64_t file_bytes;    /**< Their total size. Since 0.3. */
    uint64_t files_omitted; /**< Contents left out because of the flags, or skipped as unreferenced
                                 or unwanted. Since 0.3. */
    uint64_t files_missing; /**< Contents left out because the creator lacks them, or still wanted
                                 after applying. Since 0.3. */
    uint64_t redacted;      /**< Number of changes, outside snapshots, that have erased
                                 values. Since 0.3. */
    uint8_t digest[MESHSYNC_DIGEST_BYTES]; /**< Creating: the meshsync_digest.digest of the state
                                                that the bundle was taken from. Since 0.3. */
    uint64_t recipients; /**< Number of devices for which it is encrypted, or 0. Since 0.3. */
    uint64_t excluded;   /**< Number of changes that have no effect, because their authors lack the
                              right. They are not in `accepted` or `duplicate`. Since 0.6. */
} meshsync_bundle_info;

/** The contents (see content.h) in a backup. */
typedef struct meshsync_backup_info {
    size_t size;            /**< Set this to the sizeof of the struct. */
    uint64_t files;         /**< Number of contents in the backup. */
    uint64_t file_bytes;    /**< Their total size. */
    uint64_t files_omitted; /**< Contents left out because of the flags, or in the cold tier. */
    uint64_t files_missing; /**< Contents in use that the node lacked, or had only as cache. */
    uint64_t was_relay;     /**< 1 if the node hosted mailboxes, which a backup omits. Since 0.6. */
} meshsync_backup_info;

/** Bits of meshsync_content_options.flags for bundles and backups. */
typedef enum meshsync_archive_flag {
    MESHSYNC_ARCHIVE_CONTENT = 65536,    /**< backup: also download the contents of a cold tier.
                                            create: include contents even with AUDIT. */
    MESHSYNC_ARCHIVE_TRUSTED = 131072,   /**< apply: as meshsync_bundle_apply_trusted(). */
    MESHSYNC_ARCHIVE_ENCRYPT = 262144,   /**< create: encrypt for the members, at most 256. The
                                            default on an encrypted node, or with a label. */
    MESHSYNC_ARCHIVE_PLAINTEXT = 524288, /**< create: do not encrypt. Refused with a label. */
    MESHSYNC_ARCHIVE_AUDIT = 1048576, /**< create: plaintext for an auditor, even with a label. */
    MESHSYNC_ARCHIVE_COMPRESS = 2097152, /**< create: compress the changes and snapshots. Since 0.5;
                                           earlier releases cannot read the bundle. */
    MESHSYNC_ARCHIVE_NO_CONTENT = 4194304, /**< create, backup: leave out contents. Since 0.6. */
    MESHSYNC_ARCHIVE_ANYWAY = 8388608 /**< create, backup: succeed without the unreadable files and
                                         the uncommitted versions. Since 0.6. */
} meshsync_archive_flag;

/**
 * Write a bundle with the changes that another node lacks. The file is created with mode 0600. The
 * node keeps working meanwhile. Releases before 0.3 cannot read a bundle that contains a snapshot.
 *
 * The bundle includes the live and tagged contents whose references are new to the other node, and
 * those that @p base names as missing. Nothing is fetched from peers.
 *
 * @param[in]  file  The path of the new file.
 * @param[in]  base  The path of an earlier bundle, or NULL to write all changes. The new bundle
 *     omits the changes that the creator of @p base already had. For a one-way link, pass the last
 *     bundle that this node created.
 * @param[out] info  Receives a summary of the bundle. May be NULL.
 *
 * @retval MESHSYNC_OK               The bundle was written. If the other node lacks nothing,
 *     info->changes is 0.
 * @retval MESHSYNC_E_EXISTS         @p file already exists.
 * @retval MESHSYNC_E_NOT_FOUND      @p base does not exist, or a file is unreadable.
 * @retval MESHSYNC_E_INVALID        @p base belongs to another space.
 * @retval MESHSYNC_E_REFUSED        @p base was created by a revoked device, or by one that is
 *     neither a known member nor the holder of an open ticket.
 * @retval MESHSYNC_E_STORE_CORRUPT  @p base is damaged or is not a bundle.
 * @retval MESHSYNC_E_STORE_VERSION  @p base has the format of a later release.
 * @retval MESHSYNC_E_FORGOTTEN      The other node lacks changes that release 0.2 compacted here,
 *     and that no signed snapshot covers yet. Call meshsync_space_compact() first.
 * @retval MESHSYNC_E_IO             Reading or writing failed. No file is left behind.
 * @retval MESHSYNC_E_DISK_FULL      The bundle does not fit. No file is left behind.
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
 * Write a request, which is a bundle without changes. It records which changes this node has and
 * which wanted contents it lacks, so that another node can pass it as the base to
 * meshsync_bundle_create().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_EXISTS     The file already exists.
 * @retval MESHSYNC_E_IO         Writing failed. No file is left behind.
 * @retval MESHSYNC_E_DISK_FULL  The request does not fit. No file is left behind.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_request(meshsync_space *space,
                                                                        const char *file,
                                                                        meshsync_error *error);

/**
 * Apply the changes in a bundle. The node must have created or joined the space. If the call fails
 * partway, the changes accepted so far are kept. If the node needs a signed snapshot from the
 * bundle, the call returns after that is installed.
 *
 * @param[out] info  Receives the counts, even if some changes were not applied. May be NULL.
 *
 * @retval MESHSYNC_OK               This node has every change of the bundle.
 * @retval MESHSYNC_E_NOT_FOUND      The file does not exist, or this node does not have the space.
 *                                   With MESHSYNC_REASON_CHANGES_PENDING: info->pending changes
 *                                   were not applied. Apply the earlier bundles, then this again.
 * @retval MESHSYNC_E_STATE          This node has left the space.
 * @retval MESHSYNC_E_PERMISSION     Writes of the bundle's creator are excluded, because it was
 *                                   revoked or lacked the right. The other changes were applied.
 * @retval MESHSYNC_E_REFUSED        The bundle contains redacted changes; see
 *                                   meshsync_bundle_apply_trusted(). No change was accepted.
 * @retval MESHSYNC_E_PROTOCOL       Some changes were rejected, and the others were accepted. Or a
 *                                   snapshot is not valid, and was not installed.
 * @retval MESHSYNC_E_DISK_FULL      There is no room to install a snapshot.
 * @retval MESHSYNC_E_BUSY           Other snapshots are being installed. Apply the bundle again.
 * @retval MESHSYNC_E_STORE_CORRUPT  The file is damaged or is not a bundle. No change was accepted.
 * @retval MESHSYNC_E_STORE_VERSION  The bundle has the format of a later release. No change was
 *                                   accepted.
 *
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.1
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_apply(meshsync_node *node,
                                                                      const char *file,
                                                                      meshsync_bundle_info *info,
                                                                      meshsync_error *error);

/**
 * Like meshsync_bundle_apply(), but also accepts changes whose values were removed (redacted) by an
 * erasure (see erase.h). Use this only for a file that you trust. Redacting a value does not
 * invalidate the signature, so anyone who can modify the file can remove any value from it. This
 * node's digest would then differ from those of other nodes.
 *
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_apply_trusted(
    meshsync_node *node, const char *file, meshsync_bundle_info *info, meshsync_error *error);

/**
 * Like meshsync_bundle_create(), with options.
 *
 * @param[in] options  The flags and the progress callback, or NULL.
 *
 * @retval MESHSYNC_E_CANCELLED  The progress callback cancelled the call. No file is left behind.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_create_with(
    meshsync_space *space, const char *file, const char *base,
    const meshsync_content_options *options, meshsync_bundle_info *info, meshsync_error *error);

/**
 * Like meshsync_bundle_apply(), with options. Both functions verify and store the contents of a
 * bundle after its changes. If that fails, the changes and the verified bytes are kept.
 *
 * @param[in] options  The flags and the progress callback, or NULL.
 *
 * @retval MESHSYNC_E_STORE_CORRUPT  The file is damaged or truncated.
 * @retval MESHSYNC_E_DISK_FULL      There is no room for a wanted content.
 * @retval MESHSYNC_E_CANCELLED      The progress callback cancelled the call.
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_apply_with(
    meshsync_node *node, const char *file, const meshsync_content_options *options,
    meshsync_bundle_info *info, meshsync_error *error);

/**
 * Create a space from a bundle, without a ticket, and apply the bundle. This lets a third party
 * verify and read an exported history (see docs/guides/access.md).
 *
 * The space is reported as left: this node is not a member and does not sync it. Unlike other left
 * spaces, it accepts further bundles. Anyone can make a bundle, so compare the space's id and
 * digest with values from a source that you trust. If applying fails partway, the space remains.
 *
 * @param[in]  name     The local name for the space.
 * @param[in]  options  As for meshsync_bundle_apply_with(), or NULL.
 * @param[out] info     Receives the counts. May be NULL.
 *
 * @retval MESHSYNC_E_INVALID    The bundle lacks the space's first change, as one with a base does.
 * @retval MESHSYNC_E_EXISTS     This node already has the space, or another space with that name.
 * @retval MESHSYNC_E_READ_ONLY  The node is read-only or a client.
 * @threads Any, but not in a callback. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_bundle_adopt(
    meshsync_node *node, const char *file, const char *name,
    const meshsync_content_options *options, meshsync_bundle_info *info, meshsync_error *error);

/**
 * Like meshsync_node_backup(), with options.
 *
 * @param[in]  options  The flags and the progress callback, or NULL.
 * @param[out] info     Receives the counts. May be NULL.
 *
 * @retval MESHSYNC_E_CANCELLED  The progress callback cancelled the call. No file is left behind.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_backup_with(
    meshsync_node *node, const char *file, const meshsync_content_options *options,
    meshsync_backup_info *info, meshsync_error *error);

/**
 * Like meshsync_restore(), with options. Both functions restore the rules, the pins and any
 * contents in the backup. The node fetches the other contents from its peers.
 *
 * @param[in]  content_path  A new directory for the contents, as in meshsync_options, or NULL
 *     to store them in @p folder.
 * @param[in]  options  The progress callback, or NULL.
 * @param[out] info     Receives the counts. May be NULL.
 *
 * @retval MESHSYNC_E_DISK_FULL  The contents do not fit. Nothing is left behind.
 * @retval MESHSYNC_E_CANCELLED  The progress callback cancelled the call. Nothing is left behind.
 * @threads Any. Blocks on the disk.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_restore_with(
    const char *file, const char *folder, const char *content_path,
    const meshsync_content_options *options, meshsync_backup_info *info, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
