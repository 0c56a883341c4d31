/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file compact.h
 * @brief Reclaiming disk space by discarding obsolete history.
 *
 * By default a node keeps every change, so that it can show earlier versions and help its peers
 * catch up. Compaction discards obsolete changes, whose values have all been deleted or
 * overwritten. It affects only this node. Live values and tagged versions are kept.
 *
 * A node discards only changes that a signed snapshot has sealed. A signed snapshot describes the
 * state of the space at one point, and a peer that lacks discarded changes installs it instead. It
 * is unrelated to meshsync_snapshot, the read view. See docs/guides/compaction.md.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_COMPACT_H
#define MESHSYNC_COMPACT_H

#include <stddef.h>
#include <stdint.h>

#include <meshsync/options.h>
#include <meshsync/space.h>

MESHSYNC_BEGIN_DECLS

/**
 * What blocks further compaction of a space. Later releases may add values, so programs should
 * tolerate unknown ones.
 */
enum meshsync_held_by {
    MESHSYNC_HELD_BY_NOTHING = 0, /**< Nothing. All changes were examined. */
    MESHSYNC_HELD_BY_HISTORY = 1, /**< A retention period. */
    MESHSYNC_HELD_BY_TAG = 2,     /**< A tag, whose version must stay readable. */
    MESHSYNC_HELD_BY_PEER = 3,    /**< A peer that lacks changes, and for which they are a smaller
                                    download than the snapshot. */
    MESHSYNC_HELD_BY_ADMINISTRATOR = 4, /**< An administrator that has not acknowledged or signed
                                             some changes. Let it sync, or name a signer
                                             (MESHSYNC_ACTION_SIGN). */
    MESHSYNC_HELD_BY_SIGNER = 5, /**< A named signer that has not signed some changes. Let it sync,
                                      or name another. Since 0.3. */
    MESHSYNC_HELD_BY_OLD_RELEASE = 6,  /**< An administrator whose release cannot sign snapshots.
                                           Update it. Since 0.3. */
    MESHSYNC_HELD_BY_UNRECONCILED = 7, /**< This node, or every signer, received compacted changes
                                            under release 0.2 and never reconciled them. Compact on
                                            a reconciled signer, or name one. Failing that, use
                                            MESHSYNC_COMPACT_FORCE on a signer. Since 0.3. */
    MESHSYNC_HELD_BY_STUBS = 8, /**< The signers lack changes that this node compacted under release
                                     0.2. Name this node as a signer. Since 0.3. */
    MESHSYNC_HELD_BY_STOLEN = 9 /**< This node holds a void snapshot of a stolen device, and has
                                     stopped syncing. Leave the space, erasing it, and join again.
                                     Since 0.3. */
};

/** Flags for meshsync_compact_options. Since 0.3. */
enum meshsync_compact_flag {
    MESHSYNC_COMPACT_FORCE = 1,  /**< Let an unreconciled signer sign its own state. All other nodes
                                     then replace their data with it, so values may vanish or
                                     reappear. Has no effect on a reconciled node. */
    MESHSYNC_COMPACT_STATUS = 2, /**< Only report what keeps a requested snapshot from being signed,
                                      or needs an operator. This is quick, and sets only `held_by`,
                                      `held_ms`, `device` and `name`. Requires `dry_run`. */
    MESHSYNC_COMPACT_DROP_PREVIOUS = 4, /**< Only delete the version MESHSYNC_PREVIOUS_COPY
                                            (version.h), if there is one. Takes no other option. */
    MESHSYNC_COMPACT_REBUILD = 16       /**< Only build the space again from its signed changes and
                                             snapshots. If the result differs, it replaces the
                                             current copy, which becomes MESHSYNC_PREVIOUS_COPY.
                                             That fails with MESHSYNC_E_EXISTS if there is one
                                             already. Takes no other option. Since 0.5. */
};

/** Options for meshsync_space_compact(). Set unused members to zero. */
typedef struct meshsync_compact_options {
    size_t size;      /**< Set this to the sizeof of the struct. */
    uint64_t keep_ms; /**< Retention period in milliseconds. Versions younger than this stay
                           readable. 0 retains no history. */
    int32_t dry_run;  /**< 1 to discard nothing and only report what blocks compaction. */
    int32_t reserved; /**< Must be 0. */
    uint64_t flags;   /**< Bitwise OR of enum meshsync_compact_flag. Since 0.3. */
} meshsync_compact_options;

/** The result of meshsync_space_compact(). */
typedef struct meshsync_compact_report {
    size_t size;          /**< Set this to the sizeof of the struct. */
    uint64_t changes;     /**< Number of changes discarded. */
    uint64_t bytes;       /**< Bytes freed inside the store file. New data reuses this space, and
                               the file keeps its size until meshsync_shrink() is called. */
    uint64_t looked_at;   /**< Number of changes examined, including all that were discarded in
                               whole or in part. In a dry run, the number of changes that no earlier
                               run has examined. */
    uint64_t readable_ms; /**< Earliest time at which versions can be read, in Unix milliseconds, or
                               0 if all are readable. */
    uint64_t held_ms;     /**< The point in the history at which compaction stopped, in Unix
                               milliseconds, or 0 if nothing blocks it. Depending on held_by, this
                               is the time of the tag, the time of the first change that the device
                               lacks, or the start of the retention period. */
    int32_t held_by;      /**< What blocks further compaction: enum meshsync_held_by. */
    uint8_t device[MESHSYNC_NODE_ID_BYTES]; /**< The blocking device, or zeros. */
    char name[MESHSYNC_NAME_BYTES_MAX + 1]; /**< The name of the blocking tag, collection or device,
                                                 or "". */
    uint8_t reserved[3];                    /**< Always 0. */
    uint64_t trimmed; /**< Number of changes that were kept but had their obsolete ops removed. */
    uint64_t permanent_bytes; /**< Estimated size of the rows that no compaction removes: those of
                                   epochs, counters, collections, access, erasures and excluded
                                   changes. It is 0 until this node holds a signed snapshot.
                                   Since 0.3. */
} meshsync_compact_report;

/**
 * Discard the obsolete changes of a space, except those still needed for a tag, a peer, a
 * collection's policy or options->keep_ms. Reads and writes continue during compaction.
 *
 * Only this node discards changes. Deleted data does not reappear on any node, and peers that lack
 * changes still receive all live values. Reading a version older than report->readable_ms
 * afterwards fails with MESHSYNC_E_FORGOTTEN.
 *
 * If this node may sign the snapshot that it needs, the call does so. Otherwise it requests one
 * from the administrators or a named signer, by writing a small change called a checkpoint. If a
 * peer is connected, the call then waits up to 3 seconds for an answer, and longer once a signer is
 * known to be at work. If no snapshot arrives, the call succeeds and report->held_by says why.
 *
 * @param options  The options, or NULL to retain no history.
 * @param report   Written only on success. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID        The handle is invalid, a struct's size is not set, or the
 *     flags are invalid.
 * @retval MESHSYNC_E_UNSUPPORTED    The space is strict and not compactable.
 * @retval MESHSYNC_E_READ_ONLY      The node is read-only, which allows only a dry run.
 * @retval MESHSYNC_E_STORE_CORRUPT  A change in the log is damaged. The changes discarded so far
 *     stay discarded. A running node repairs the change from a peer.
 * @threads Any. Blocks for a few seconds per million changes, and longer while other threads
 *     commit.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_space_compact(meshsync_space *space, const meshsync_compact_options *options,
                       meshsync_compact_report *report, meshsync_error *error);

/**
 * Return the free space inside a store file to the file system, for example after compacting or
 * erasing a space. No node may have the folder open. The disk must have enough free space for a
 * copy of the data in use. Data, versions and cursors are unaffected, even after a failure or a
 * crash.
 *
 * @param[in]  folder       The node's folder.
 * @param[out] freed_bytes  Receives the number of bytes by which the file shrank. May be NULL.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_NOT_FOUND      The folder contains no store.
 * @retval MESHSYNC_E_STORE_LOCKED   A node has the folder open, for writing or reading.
 * @retval MESHSYNC_E_DISK_FULL      The copy does not fit on the disk.
 * @retval MESHSYNC_E_STORE_CORRUPT  A page is damaged.
 * @retval MESHSYNC_E_UNSUPPORTED    The data file is a symbolic link.
 * @threads Any. Blocks while the data in use is copied.
 * @since 0.2
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_shrink(const char *folder,
                                                                uint64_t *freed_bytes,
                                                                meshsync_error *error);

/**
 * Shrink the data that the node in `options->path` stored in the format of release 0.3 or earlier.
 * Table rows are then stored once instead of twice, and similar old versions of files begin to
 * share their pieces when the node next runs. New data always has this form. Afterwards, releases
 * before 0.6 refuse the node. No node may have the folder open. After a crash, all data is still
 * readable, and the call can be repeated.
 *
 * @param[in] options  The node's folder, and its secret if it is encrypted.
 * @param[in] release  "0.4", "0.5" or "0.6", which all do the same.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID        The release is another one. To return to an earlier release,
 *                                   restore the backup from before the upgrade.
 * @retval MESHSYNC_E_NOT_FOUND      The folder contains no store.
 * @retval MESHSYNC_E_SECRET         The secret is missing or wrong.
 * @retval MESHSYNC_E_STORE_LOCKED   A node has the folder open, for writing or reading.
 * @retval MESHSYNC_E_DISK_FULL      The copy does not fit on the disk.
 * @retval MESHSYNC_E_STORE_CORRUPT  The store is damaged.
 * @threads Any. Blocks while the data is converted.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_migrate(const meshsync_options *options,
                                                                 const char *release,
                                                                 meshsync_error *error);

MESHSYNC_END_DECLS

#endif
