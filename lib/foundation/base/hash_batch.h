/* SPDX-License-Identifier: Apache-2.0 */
/* Messages that are hashed in one batch. Callers fill in this struct, and lib/foundation/secure
 * computes the hashes. */
#ifndef MSY_BASE_HASH_BATCH_H
#define MSY_BASE_HASH_BATCH_H

#include <stddef.h>
#include <stdint.h>

enum { MSY_SHORTS = 4, MSY_SHORT_BYTES_MAX = 128, MSY_SHORT_HASH_BYTES = 32 };

struct msy_short {
    uint8_t bytes[MSY_SHORT_BYTES_MAX]; /* The start of the message. Hashing may overwrite it. */
    const uint8_t *rest;                /* The part that does not fit in `bytes`, if any. */
    size_t len;                         /* Length of the whole message. */
    uint8_t *hash;                      /* Receives the result, unless NULL. */
};

#endif
