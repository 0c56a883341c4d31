/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file spool.h
 * Spools: encrypted temporary files, for data that is on its way to an encrypted node and does not
 * fit in memory.
 *
 * The caller provides an empty regular file that is open for reading and writing, and a new random
 * key, and keeps track of the size. The format may change, so a spool must not be kept.
 */
#ifndef MESHSYNC_SPOOL_H
#define MESHSYNC_SPOOL_H

#include <meshsync/status.h>
#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** The size of a spool's key. @since 0.3 */
#define MESHSYNC_SPOOL_KEY_BYTES 32

/**
 * Write bytes at any offset of a spool. Writes of 64 KiB or more are the fastest.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_DISK_FULL  After this or any other failure, discard the spool.
 * @threads One at a time per spool.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_spool_write(int32_t fd, meshsync_bytes key,
                                                                     uint64_t offset,
                                                                     meshsync_bytes bytes,
                                                                     meshsync_error *error);

/**
 * Read exactly @p len bytes of a spool. Gaps between the bytes that were written read as zeros.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_IO  The file is too short or damaged, or has another key.
 * @threads Any, while no thread writes the spool.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_spool_read(int32_t fd, meshsync_bytes key,
                                                                    uint64_t offset, void *buffer,
                                                                    size_t len,
                                                                    meshsync_error *error);

MESHSYNC_END_DECLS

#endif
