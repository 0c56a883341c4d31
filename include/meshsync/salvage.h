/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file salvage.h
 * @brief Recovering a node's latest commits from a damaged journal.
 *
 * Opening a node for writing corrects one flipped bit per record. If the journal's end is lost,
 * the node opens without those commits, and logs a warning. Other damage makes opening fail with
 * MESHSYNC_E_STORE_CORRUPT until meshsync_salvage() is called.
 */
#ifndef MESHSYNC_SALVAGE_H
#define MESHSYNC_SALVAGE_H

#include <meshsync/options.h>

MESHSYNC_BEGIN_DECLS

/** The damage that was found in a node's journal since the last meshsync_salvage(). */
typedef struct meshsync_journal_damage {
    size_t size;              /**< Set this to sizeof(meshsync_journal_damage). */
    uint64_t lost_count;      /**< Lost commits of the store. Each can hold several changes. */
    uint64_t corrected_count; /**< Flipped bits and damaged blocks that were corrected. */
    char message[256];        /**< A description, or "" if there was no damage. */
} meshsync_journal_damage;

/**
 * Get the damage that was found in a node's journal.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  damage->size is not set.
 *
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_node_journal_damage(
    meshsync_node *node, meshsync_journal_damage *damage, meshsync_error *error);

/**
 * Keep all commits before the damage in the journal of the closed node in options->path, and drop
 * the later ones. If some of those are intact, the file is first copied to journal.damaged-N. The
 * call reports all damage since the previous call, and then clears that record.
 *
 * After a loss, the node is like one that was restored from a backup: its spaces have to catch up,
 * and earlier feed cursors and context tokens are void. Peers return any lost changes they have.
 *
 * @retval MESHSYNC_OK               Also if there was no damage.
 * @retval MESHSYNC_E_NOT_FOUND      The folder contains no store.
 * @retval MESHSYNC_E_STORE_LOCKED   A writer has the store open.
 * @retval MESHSYNC_E_STORE_CORRUPT  The data file is damaged, or has a part of a lost commit. Use
 *                                   meshsync_set_aside().
 *
 * @threads Any. Blocks on the disk.
 * @since 0.4
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_salvage(const meshsync_options *options,
                                                                 meshsync_journal_damage *damage,
                                                                 meshsync_error *error);

MESHSYNC_END_DECLS

#endif
