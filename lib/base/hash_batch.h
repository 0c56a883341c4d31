/* SPDX-License-Identifier: Apache-2.0 */
/* Short messages that are hashed in one batch. Callers fill in this struct, and lib/secure computes
 * the hashes. */
#ifndef MSY_BASE_HASH_BATCH_H
#define MSY_BASE_HASH_BATCH_H

#include <stddef.h>
#include <stdint.h>

enum { MSY_SHORTS = 4, MSY_SHORT_BYTES_MAX = 128, MSY_SHORT_HASH_BYTES = 32 };

struct msy_short {
    uint8_t bytes[MSY_SHORT_BYTES_MAX]; /* The message. Hashing may overwrite the bytes after it. */
    size_t len;
    uint8_t hash[MSY_SHORT_HASH_BYTES]; /* The result. */
};

#endif
