/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file fleet.h
 * @brief Fleets: reports of read-only devices, and reads across the spaces of a hub.
 *
 * A report is a short text that a device publishes about itself. It needs only the right to read,
 * and is no part of any collection. Erasing a key deletes the reports on the topic
 * "COLLECTION/KEY", and compaction then discards their text. Earlier releases replicate
 * reports without showing them. Topics that begin with "meshsync." are reserved.
 */
#ifndef MESHSYNC_FLEET_H
#define MESHSYNC_FLEET_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** The maximum length of a report's topic. */
#define MESHSYNC_TOPIC_BYTES_MAX 128
/** The maximum size of a report, with its terminating zero. */
#define MESHSYNC_REPORT_BYTES_MAX 8192

/**
 * Replace this device's report on a topic, durably. The text must be UTF-8.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_READ_ONLY  The node was opened read-only.
 * @threads Any except the network thread. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_report_set(meshsync_space *space,
                                                                    const char *topic,
                                                                    const char *text,
                                                                    meshsync_error *error);

/**
 * Get a device's report on a topic. Only a text that the device wrote itself counts.
 *
 * @param[in] index  From 0. A device that was restored or copied can have concurrent reports.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_END  There is no report with this index.
 * @threads Any. Reads the store.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_report_at(
    meshsync_space *space, const uint8_t device[MESHSYNC_NODE_ID_BYTES], const char *topic,
    uint32_t index, char text[MESHSYNC_REPORT_BYTES_MAX], meshsync_error *error);

/**
 * Open a snapshot that shows a space at the same instant as a snapshot of another space. It takes
 * no further reader slot. The two snapshots can be closed in any order.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  @p snapshot is of another node, an earlier version or a transaction.
 * @retval MESHSYNC_E_EXPIRED
 * @retval MESHSYNC_E_UNSUPPORTED  The node is simulated.
 * @threads One at a time per snapshot. Does not block.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status
meshsync_snapshot_open_beside(meshsync_snapshot *snapshot, meshsync_space *space,
                              meshsync_snapshot **opened, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
