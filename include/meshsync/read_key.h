/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file read_key.h
 * @brief Read keys, with which any number of jobs pull a path without becoming members.
 *
 * A job that uses a key adds nothing to the space, and never counts as a copy or as an
 * acknowledgement. meshsync_access_next() lists the keys with the reason MESHSYNC_ACCESS_READ_KEY.
 * See docs/guides/access.md.
 *
 * Threads: the functions in this header may be called from any thread.
 */
#ifndef MESHSYNC_READ_KEY_H
#define MESHSYNC_READ_KEY_H

#include <meshsync/types.h>

MESHSYNC_BEGIN_DECLS

/** Size of a buffer for the text of a read key, including the terminating zero. */
#define MESHSYNC_READ_KEY_BYTES_MAX 4096

/**
 * Create a read key. Like a ticket, it holds this node's addresses and the space's relay. The
 * library does not store the key.
 *
 * @param[in]  name  1 to MESHSYNC_NAME_BYTES_MAX bytes of UTF-8 without control characters. Several
 *                   keys may have the same name.
 * @param[out] text  A buffer of MESHSYNC_READ_KEY_BYTES_MAX bytes. Keep the text secret.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID  The name is invalid.
 * @retval MESHSYNC_E_REFUSED  This device is not an administrator, or the space requires a label.
 * @threads Any. Blocks on the disk.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_read_key_create(meshsync_space *space,
                                                                         const char *name,
                                                                         char *text,
                                                                         meshsync_error *error);

/**
 * Revoke all read keys and write keys with a name, and any device that the holder of one has
 * admitted.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_INVALID    The name is invalid.
 * @retval MESHSYNC_E_NOT_FOUND  No key has had this name.
 * @retval MESHSYNC_E_REFUSED    This device is not an administrator.
 * @retval MESHSYNC_E_UNREACHABLE  The keys are revoked here, but that is not delivered. Repeat the
 *     call; see meshsync_access_revoke().
 * @threads Any. Blocks on the disk and the network.
 * @since 0.5
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_read_key_revoke(meshsync_space *space,
                                                                         const char *name,
                                                                         meshsync_error *error);

MESHSYNC_END_DECLS

#endif
