/* SPDX-License-Identifier: Apache-2.0 */
/**
 * @file secret.h
 * @brief Reading a secret in the same way as meshnode and the Python package.
 *
 * Threads: the function in this header uses no shared state.
 */
#ifndef MESHSYNC_SECRET_H
#define MESHSYNC_SECRET_H

#include <meshsync/options.h>

MESHSYNC_BEGIN_DECLS

/**
 * Convert the contents of a file, or the output of a command, to a secret.
 *
 * Text is UTF-8, or UTF-16 with a byte order mark, without a zero character. It becomes UTF-8
 * without the mark, with LF for each CRLF, and without line endings at its end. Spaces are kept.
 * Any other input is a binary secret, and is not changed.
 *
 * @param[in,out] bytes  The input, and then the secret. Wipe the whole buffer after use.
 * @param[in,out] len    The length of the input, and then that of the secret.
 *
 * @retval MESHSYNC_OK
 * @retval MESHSYNC_E_SECRET  The secret is empty, or the input is longer than the buffer. UTF-16
 *                            may fill two thirds of it.
 *
 * @threads Any. Does not block.
 * @since 0.3
 */
MESHSYNC_API MESHSYNC_NODISCARD meshsync_status meshsync_secret_normalize(
    uint8_t bytes[MESHSYNC_SECRET_BYTES_MAX], size_t *len, meshsync_error *error);

MESHSYNC_END_DECLS

#endif
