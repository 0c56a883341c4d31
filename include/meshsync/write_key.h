/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file write_key.h
 * @brief Write keys, with which any number of jobs push without becoming members.
 *
 * A write key is a read key (read_key.h) that meshsync_workcopy_push() accepts too. It cannot
 * prune, erase, invite or change access, never counts as a copy, and delays no erasure or
 * compaction. meshsync_access_next() lists it with the reason MESHSYNC_ACCESS_READ_KEY and the
 * right to write. meshsync_read_key_revoke() revokes it, and keeps every push that has succeeded.
 * See docs/guides/access.md.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_WRITE_KEY_H
#define MESHSYNC_WRITE_KEY_H

#include <meshsync/read_key.h>

MESHSYNC_BEGIN_DECLS

/**
 * Create a write key. The arguments are those of meshsync_read_key_create().
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The name is invalid.
 * @retval MESHSYNC_E_REFUSED  This device is not an administrator, or the space requires a label,
 *                             or its version is below 4.
 * @threads Any. Blocks on the disk.
 * @since 0.6
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_write_key_create(meshsync_space *space,
                                                                          const char *name,
                                                                          char *text,
                                                                          meshsync_error *error);

MESHSYNC_END_DECLS

#endif
