/* SPDX-License-Identifier: Apache-2.0 */
/* The rules by which the contents of a file become a secret. meshsync/secret.h states them. */
#ifndef MSY_BASE_SECRET_TEXT_H
#define MSY_BASE_SECRET_TEXT_H

#include <meshsync/options.h>

/* Converts `len` bytes in place. Returns their new length, or SIZE_MAX if they would not fit. */
size_t msy_secret_normalize(uint8_t bytes[MESHSYNC_SECRET_BYTES_MAX], size_t len);

#endif
